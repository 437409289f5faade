"""Tests of simulated power loss, which drops any unsynced pages: the database opens and keeps all synced writes."""

import os
import shutil
from pathlib import Path

import pytest

from raclette.exams.store import batch_of, check_power_cuts
from raclette.primitives.errors import StoreDamaged
from raclette.primitives.randomness import Random
from raclette.store.contract import Store, Table
from raclette.store.memory import MemoryStore
from raclette.store.rocks import RocksStore
from raclette.store.synced import FILE_NAME
from raclette.store.wal import log_files

PAGE = 4096


class MemoryDisk:
    """The simulator's disk: a MemoryStore with its crash model."""

    def __init__(self) -> None:
        self.store = MemoryStore(crash_model=True)

    def start(self) -> Store:
        self.store = self.store.crash(self.store.unsynced)
        return self.store

    def cut_power(self, random: Random) -> None:
        self.store = self.store.crash(random)


class WatchedStore(RocksStore):
    """Remembers how long its logs were when they were last synced."""

    def __init__(self, path: Path) -> None:
        super().__init__(path)
        self.note_at_start = (path / FILE_NAME).read_bytes()
        self.safe = {log.name: log.stat().st_size for log in log_files(path)}

    def sync(self) -> None:
        super().sync()
        self.safe = {log.name: log.stat().st_size for log in log_files(self.path)}


class PageCache:
    """A folder whose unsynced pages are lost one by one."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.store: WatchedStore | None = None
        self.mangled = 0

    def start(self) -> Store:
        self.store = WatchedStore(self.folder)
        return self.store

    def cut_power(self, random: Random) -> None:
        assert self.store is not None
        left = self.folder.with_name("left")
        shutil.copytree(self.folder, left)
        self.store.close()
        shutil.rmtree(self.folder)
        left.rename(self.folder)
        for log in log_files(self.folder):
            self.lose_pages(log, self.store.safe.get(log.name, 0), random)
        if random.chance(1, 2):
            (self.folder / FILE_NAME).write_bytes(self.store.note_at_start)

    def lose_pages(self, log: Path, safe: int, random: Random) -> None:
        data = bytearray(log.read_bytes())
        whole = bytes(data)
        for start in range(safe // PAGE * PAGE, len(data), PAGE):
            if random.chance(1, 4):
                begin, end = max(start, safe), min(start + PAGE, len(data))
                data[begin:end] = bytes(end - begin) if random.chance(2, 3) else random.bytes(end - begin)
        if random.chance(1, 3):
            del data[safe + random.below(len(data) - safe + 1) :]
        self.mangled += data != whole
        log.write_bytes(data)


@pytest.mark.parametrize("lost", ["the log", "half of the log", "what is in the log", "CURRENT"])
def test_missing_synced_vote_is_reported_as_damage(tmp_path: Path, lost: str) -> None:
    store = RocksStore(tmp_path / "db")
    store.write(batch_of((Table.CONSENSUS, b"vote", b"for block 7")))
    store.sync()
    db = tmp_path / "found"
    shutil.copytree(tmp_path / "db", db)
    store.close()
    [log] = log_files(db)
    match lost:
        case "the log":
            log.unlink()
        case "half of the log":
            os.truncate(log, log.stat().st_size // 2)
        case "what is in the log":
            log.write_bytes(bytes(log.stat().st_size))
        case "CURRENT":
            (db / "CURRENT").unlink()
    for _ in range(2):  # and refusing changes nothing, so that it is refused again
        with pytest.raises(StoreDamaged, match=r"missing.*A validator loses the record of its votes"):
            RocksStore(db)


@pytest.mark.slow
def test_a_power_cut_takes_no_synced_batch_and_the_store_opens(tmp_path: Path) -> None:
    check_power_cuts(MemoryDisk(), seed=1, cuts=100)
    disk = PageCache(tmp_path / "db")
    check_power_cuts(disk, seed=1)
    assert disk.mangled > 5
