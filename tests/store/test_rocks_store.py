"""Tests of the RocksDB store: the store exam, reopening, chain identity, locking, and detection of damage."""

import errno
import itertools
import os
import resource
import shutil
import subprocess
import sys
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from rocksdict import Options

from raclette.exams.store import batch_of, check_store
from raclette.primitives.errors import Misuse, StoreDamaged, StoreRefused
from raclette.primitives.randomness import Random
from raclette.store.contract import Batch, Table
from raclette.store.database import FORMAT_KEY, FORMAT_VERSION, open_existing, open_store
from raclette.store.failures import store_failure
from raclette.store.rocks import RocksStore

GENESIS = bytes(range(32))
FLIP = 0xFF


@pytest.mark.slow
def test_the_rocks_store_passes_the_exam(tmp_path: Path) -> None:
    count = itertools.count()
    check_store(lambda: RocksStore(tmp_path / str(next(count))))


def fill(path: Path, count: int = 3000) -> None:
    """Random values in STATE (keys are numbers), an identity in META; closed, so everything is in table files."""
    random, batch = Random(seed=5), Batch()
    for number in range(count):
        batch.put(Table.STATE, number.to_bytes(4, "big"), random.bytes(64))
    store = open_store(path, 7, GENESIS)
    store.write(batch)
    store.close()


def test_what_was_written_is_there_after_reopening(tmp_path: Path) -> None:
    fill(tmp_path / "db", 100)
    store = open_store(tmp_path / "db", 7, GENESIS)
    assert len(list(store.scan(Table.STATE))) == 100
    store.close()


@pytest.mark.slow
def test_closing_releases_scans_and_snapshots_so_that_it_can_be_opened_again(tmp_path: Path) -> None:
    fill(tmp_path / "db", 100)
    store = RocksStore(tmp_path / "db")
    scan, snapshot = store.scan(Table.STATE), store.snapshot()
    snapshot_scan = snapshot.scan(Table.STATE)
    next(scan)
    next(snapshot_scan)
    store.close()
    RocksStore(tmp_path / "db").close()
    uses: list[Callable[[], object]] = [
        lambda: next(scan),
        lambda: next(snapshot_scan),
        lambda: snapshot.get(Table.STATE, b"k"),
        lambda: store.get(Table.STATE, b"k"),
        lambda: store.scan(Table.STATE),
        lambda: store.write(batch_of((Table.STATE, b"k", b"v"))),
        store.sync,
        store.snapshot,
    ]
    for use in uses:
        with pytest.raises(Misuse):
            use()


@pytest.mark.slow
def test_a_database_of_another_chain_is_refused(tmp_path: Path) -> None:
    fill(tmp_path / "db", 1)
    with pytest.raises(StoreRefused, match="holds chain 7, not chain 8"):
        open_store(tmp_path / "db", 8, GENESIS)
    with pytest.raises(StoreRefused, match=f"genesis {GENESIS.hex()}, not {bytes(32).hex()}"):
        open_store(tmp_path / "db", 7, bytes(32))
    open_store(tmp_path / "db", 7, GENESIS).close()


def test_a_newer_format_is_refused(tmp_path: Path) -> None:
    store = open_store(tmp_path / "db", 7, GENESIS)
    store.write(batch_of((Table.META, FORMAT_KEY, (FORMAT_VERSION + 1).to_bytes(4, "big"))))
    store.close()
    with pytest.raises(StoreRefused, match="newer than this version reads"):
        open_store(tmp_path / "db", 7, GENESIS)


def test_a_database_with_unknown_tables_is_refused(tmp_path: Path) -> None:
    store = open_store(tmp_path / "db", 7, GENESIS)
    store._db.create_column_family("tomorrow", Options(raw_mode=True)).close()
    store.close()
    with pytest.raises(StoreRefused, match=r"does not know \(tomorrow\)"):
        open_store(tmp_path / "db", 7, GENESIS)


def test_records_without_an_identity_are_not_ours(tmp_path: Path) -> None:
    store = RocksStore(tmp_path / "db")
    store.write(batch_of((Table.PEERS, b"k", b"v")))
    store.close()
    with pytest.raises(StoreRefused, match="not a Raclette database"):
        open_store(tmp_path / "db", 7, GENESIS)


@pytest.mark.slow
def test_a_locked_database_is_refused_in_this_process_and_in_another(tmp_path: Path) -> None:
    store = open_store(tmp_path / "db", 7, GENESIS)
    with pytest.raises(StoreRefused, match="in use by another process"):
        open_store(tmp_path / "db", 7, GENESIS)
    code = f"from raclette.store.database import open_store; open_store({str(tmp_path / 'db')!r}, 7, bytes(range(32)))"
    other = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True)
    store.close()
    assert other.returncode == 1
    assert f"StoreRefused: {tmp_path / 'db'}: in use by another process" in other.stderr


def test_a_database_can_be_read_beside_the_process_that_writes(tmp_path: Path) -> None:
    store = open_store(tmp_path / "db", 7, GENESIS)
    store.write(batch_of((Table.STATE, b"k", b"v")))
    beside, identity = open_existing(tmp_path / "db")
    assert (identity.chain_id, identity.genesis_hash) == (7, GENESIS)
    assert beside.get(Table.STATE, b"k") == b"v"
    beside.close()
    store.close()


def test_nothing_is_created_where_only_reading_was_asked(tmp_path: Path) -> None:
    with pytest.raises(StoreRefused, match="no database here"):
        open_existing(tmp_path / "absent")
    assert not (tmp_path / "absent").exists()


def test_a_file_in_the_way_is_refused(tmp_path: Path) -> None:
    (tmp_path / "db").write_text("not a directory")
    with pytest.raises(StoreRefused, match="db: "):
        open_store(tmp_path / "db", 7, GENESIS)


def flip(path: Path, where: float) -> None:
    """Invert one byte at a fraction of the file's length."""
    data = bytearray(path.read_bytes())
    data[int(len(data) * where)] ^= FLIP
    path.write_bytes(data)


def state_file(db: Path) -> Path:
    return max(db.glob("*.sst"), key=lambda path: path.stat().st_size)


@pytest.mark.slow
def test_a_damaged_table_file_is_reported_by_get_and_scan_with_table_and_key(tmp_path: Path) -> None:
    fill(tmp_path / "db")
    flip(state_file(tmp_path / "db"), 0.3)
    store = open_store(tmp_path / "db", 7, GENESIS)
    with pytest.raises(StoreDamaged, match="table state"):
        list(store.scan(Table.STATE))
    snapshot = store.snapshot()
    with pytest.raises(StoreDamaged, match="table state"):
        list(snapshot.scan(Table.STATE, reverse=True))
    keys = [number.to_bytes(4, "big") for number in range(3000)]
    with pytest.raises(StoreDamaged, match="table state"):
        store.get_many(Table.STATE, keys)
    for reader in (store, snapshot):
        with pytest.raises(StoreDamaged, match="table state, key 0000"):
            [reader.get(Table.STATE, key) for key in keys]
    store.close()


@pytest.mark.parametrize("victim", ["table", "CURRENT", "MANIFEST-*"])
def test_a_missing_or_damaged_file_is_damage_not_an_empty_database(tmp_path: Path, victim: str) -> None:
    db = tmp_path / "db"
    fill(db)
    if victim == "table":
        state_file(db).unlink()
    else:
        # An old manifest may still lie about: damage the one in use, which is the newest.
        flip(max(db.glob(victim)), 0.4)
    with pytest.raises(StoreDamaged, match=r"db: Corruption"):
        open_store(db, 7, GENESIS)


@pytest.mark.slow
def test_a_record_of_the_manifest_with_a_wrong_length_is_damage_and_not_the_end(tmp_path: Path) -> None:
    """RocksDB would open the database as it was before that record, and delete what came later."""
    db, _ = crashed_copy(tmp_path, 3)
    manifest = max(db.glob("MANIFEST-*"))
    whole, start, records = manifest.read_bytes(), 0, 0
    while start < len(whole):
        length = int.from_bytes(whole[start + 4 : start + 6], "little")
        for wrong in (length + 0x4000, 0xFFFF, len(whole) - start):
            manifest.write_bytes(whole[: start + 4] + wrong.to_bytes(2, "little") + whole[start + 6 :])
            for read_only in (True, False):
                with pytest.raises(
                    StoreDamaged, match=rf"copy: .*{manifest.name}: the record at byte {start} has a wrong"
                ):
                    RocksStore(db, read_only=read_only)
        start, records = start + 7 + length, records + 1
    assert records > len(Table)
    manifest.write_bytes(whole + whole[:20])  # a crash while the next one was written
    store = RocksStore(db)
    assert len(list(store.scan(Table.STATE))) == 3
    store.close()


def crashed_copy(tmp_path: Path, values: int, *, synced: bool = False) -> tuple[Path, Path]:
    """A directory as kill -9 leaves it: records in the write-ahead log only. Returns it and its log file."""
    store = open_store(tmp_path / "db", 7, GENESIS)
    for number in range(values):
        store.write(batch_of((Table.CONSENSUS, bytes((number,)), bytes(100)), (Table.STATE, bytes((number,)), b"x")))
    if synced:
        store.sync()
    shutil.copytree(tmp_path / "db", tmp_path / "copy")
    store.close()
    return tmp_path / "copy", max((tmp_path / "copy").glob("*.log"), key=lambda path: path.stat().st_size)


def test_a_torn_last_record_of_the_log_is_dropped_whole(tmp_path: Path) -> None:
    db, log = crashed_copy(tmp_path, 50)
    with log.open("r+b") as file:
        file.truncate(log.stat().st_size - 20)
    store = open_store(db, 7, GENESIS)
    assert [key[0] for key, _ in store.scan(Table.CONSENSUS)] == list(range(49))
    assert [key[0] for key, _ in store.scan(Table.STATE)] == list(range(49))
    store.close()


@pytest.mark.slow
def test_damage_in_a_synced_place_of_the_log_is_refused_because_a_vote_could_be_behind_it(tmp_path: Path) -> None:
    db, log = crashed_copy(tmp_path, 50, synced=True)
    flip(log, 0.5)
    for _ in range(2):  # and refusing changes nothing, so that it is refused again
        with pytest.raises(
            StoreDamaged, match=rf"{log.name}: .*checksum mismatch.*A validator loses the record of its votes"
        ):
            open_store(db, 7, GENESIS)


def test_a_batch_that_is_not_bytes_is_a_misuse(tmp_path: Path) -> None:
    store = RocksStore(tmp_path / "db")
    with pytest.raises(Misuse):
        store.write(batch_of((Table.STATE, "text", b"v")))  # type: ignore[arg-type]
    store.close()


IO = "IO error: While appending to file: /data/db/000004.log: "


@pytest.mark.parametrize(
    ("text", "kind"),
    [
        (IO + os.strerror(errno.EDQUOT), StoreRefused),
        (IO + "Too many open files", StoreRefused),
        (IO + "Read-only file system", StoreRefused),
        (IO + "No space left on device", StoreRefused),
        (IO + "Input/output error", StoreRefused),
        (IO + "Stale file handle", StoreRefused),
        ("Corruption: Can't access /000012.sst: " + IO + "Too many open files", StoreRefused),
        ("[Errno 24] Too many open files: '/data/db/CURRENT'", StoreRefused),
        ("Operation timed out: Timeout waiting to lock key", StoreRefused),
        ("Corruption: block checksum mismatch in /data/Too many open files/000012.sst", StoreDamaged),
        ("Corruption: Can't access /000012.sst: " + IO + "No such file or directory", StoreDamaged),
        (IO + "No such file or directory", StoreDamaged),
    ],
)
def test_store_tells_refusals_of_the_system_from_damage(text: str, kind: type[Exception]) -> None:
    failure = store_failure("/data/db", text)
    assert type(failure) is kind
    assert ("move the database away and keep it" in str(failure)) == (kind is StoreDamaged)


def is_open(fd: int) -> bool:
    try:
        os.fstat(fd)
    except OSError:
        return False
    return True


@pytest.mark.slow
def test_store_opens_after_the_system_allows_more_open_files(tmp_path: Path) -> None:
    fill(tmp_path / "db")
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    used = max(filter(is_open, range(min(soft, 4_096))))
    for more in (2, 9, 20):
        resource.setrlimit(resource.RLIMIT_NOFILE, (used + more, hard))
        try:
            open_store(tmp_path / "db", 7, GENESIS).close()
        except StoreRefused as refusal:
            assert "too many open files" in str(refusal)  # noqa: PT017
        finally:
            resource.setrlimit(resource.RLIMIT_NOFILE, (soft, hard))
    store = open_store(tmp_path / "db", 7, GENESIS)
    assert sum(1 for _ in store.scan(Table.STATE)) == 3000
    store.close()


def test_closing_does_not_hide_why_a_write_failed(tmp_path: Path) -> None:
    store = open_store(tmp_path / "db", 7, GENESIS)
    soft, hard = resource.getrlimit(resource.RLIMIT_FSIZE)
    resource.setrlimit(resource.RLIMIT_FSIZE, (50_000, hard))
    try:
        with pytest.raises(StoreRefused, match="no larger file"):
            store.write(batch_of((Table.BODIES, b"large", bytes(100_000))))
        store.close()
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, (soft, hard))


def test_threads_that_share_a_snapshot_do_not_disturb_each_other(tmp_path: Path) -> None:
    store = RocksStore(tmp_path / "db")
    keys = [number.to_bytes(2, "big") for number in range(2_000)]
    store.write(batch_of(*((Table.STATE, key, key) for key in keys)))
    snapshot = store.snapshot()

    def look(first: int) -> bool:
        found = (next(iter(snapshot.scan(Table.STATE, key))) for key in keys[first::7])
        return list(found) == [(key, key) for key in keys[first::7]]

    interval = sys.getswitchinterval()
    sys.setswitchinterval(1e-6)
    try:
        with ThreadPoolExecutor(4) as threads:
            assert all(threads.map(look, range(7)))
    finally:
        sys.setswitchinterval(interval)
        store.close()
