"""Tests of the store under conditions of macOS: `fsync` stops at the drive's cache, and there is no /proc."""

import errno
import fcntl
import os
import resource
from pathlib import Path

import pytest

from raclette.primitives.errors import StoreRefused
from raclette.store import view
from raclette.store.contract import Batch, Table
from raclette.store.files import write_file
from raclette.store.rocks import RocksStore
from raclette.store.synced import read_note

F_FULLFSYNC = 51


class Drive:
    """The syncs of this process in order. `refusal` is the errno with which F_FULLFSYNC fails."""

    def __init__(self) -> None:
        self.calls: list[str] = []
        self.refusal = 0

    def fcntl(self, fd: int, command: int) -> None:
        assert command == F_FULLFSYNC
        if self.refusal:
            raise OSError(self.refusal, os.strerror(self.refusal))
        self.calls.append("full")


@pytest.fixture
def drive(monkeypatch: pytest.MonkeyPatch) -> Drive:
    drive = Drive()
    monkeypatch.setattr(fcntl, "F_FULLFSYNC", F_FULLFSYNC, raising=False)
    monkeypatch.setattr(fcntl, "fcntl", drive.fcntl)
    monkeypatch.setattr(os, "fsync", lambda fd: drive.calls.append("plain"))
    return drive


@pytest.mark.parametrize(("refusal", "kind"), [(0, "full"), (errno.ENOTSUP, "plain"), (errno.ENOTTY, "plain")])
def test_file_and_folder_get_the_strongest_sync(tmp_path: Path, drive: Drive, refusal: int, kind: str) -> None:
    drive.refusal = refusal
    write_file(tmp_path / "key", "secret")
    assert drive.calls == [kind, kind]


def put(store: RocksStore, key: bytes) -> None:
    batch = Batch()
    for table in Table:
        batch.put(table, key, b"value")
    store.write(batch)


def test_store_counts_as_synced_only_what_left_the_drives_cache(tmp_path: Path, drive: Drive) -> None:
    store = RocksStore(tmp_path / "db")
    put(store, b"first")
    drive.calls.clear()
    store.sync()
    assert drive.calls == ["full"]
    note = read_note(tmp_path / "db")
    put(store, b"second")
    drive.refusal = errno.EIO
    with pytest.raises(StoreRefused, match="input/output error"):
        store.sync()
    assert read_note(tmp_path / "db") == note
    store.close()


@pytest.mark.slow
@pytest.mark.parametrize("lacks", ["/proc", "/proc and hard links"])
def test_reader_keeps_files_that_the_writer_deletes(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, lacks: str
) -> None:
    def refuse(*_: object) -> None:
        raise OSError(errno.EXDEV, os.strerror(errno.EXDEV))

    monkeypatch.setattr(view, "_PROC_FDS", tmp_path / "absent")
    if "links" in lacks:
        monkeypatch.setattr(os, "link", refuse)
    for key in (b"a", b"b"):
        store = RocksStore(tmp_path / "db")
        put(store, key)
        store.close()
    # With few open files allowed, RocksDB opens most tables only when they are read.
    monkeypatch.setattr(resource, "getrlimit", lambda _: (64, 64))
    reader = RocksStore(tmp_path / "db", read_only=True)
    for file in (tmp_path / "db").glob("*.sst"):
        file.unlink()
    assert [[key for key, _ in reader.scan(table)] for table in Table] == [[b"a", b"b"]] * len(Table)
    reader.close()
    assert [each.name for each in tmp_path.iterdir()] == ["db"]
