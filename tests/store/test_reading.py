"""Tests of read-only access to a database: it changes no file, and is consistent beside a running writer."""

from pathlib import Path
from threading import Event, Thread

import pytest

from raclette.exams.store import batch_of
from raclette.primitives.randomness import Random
from raclette.store.contract import Table
from raclette.store.database import open_existing, open_store
from raclette.store.stats import check_table, table_stats

GENESIS = bytes(32)


def test_reading_changes_no_file_and_needs_no_right_to_write(tmp_path: Path) -> None:
    db = tmp_path / "db"
    store = open_store(db, 7, GENESIS)
    store.write(batch_of((Table.STATE, b"key", b"value")))
    store.close()
    before = {file: (file.read_bytes(), file.stat().st_mtime_ns) for file in db.iterdir()}
    for file in db.iterdir():
        file.chmod(0o444)
    db.chmod(0o555)
    try:
        reader, _ = open_existing(db)
        assert reader.get(Table.STATE, b"key") == b"value"
        assert all(check_table(reader, table).damage is None for table in Table)
        reader.close()
        assert {file: (file.read_bytes(), file.stat().st_mtime_ns) for file in db.iterdir()} == before
    finally:
        db.chmod(0o755)


@pytest.mark.slow
def test_reader_sees_an_intact_database_beside_a_busy_writer(tmp_path: Path) -> None:
    store = open_store(tmp_path / "db", 7, GENESIS)
    value, done = Random(1).bytes(3000), Event()

    def write() -> None:
        number = 0
        while not done.is_set():
            store.write(batch_of(*((Table.META, (number + i).to_bytes(8), value) for i in range(100))))
            number = (number + 100) % 1000

    writer = Thread(target=write)
    writer.start()
    try:
        for _ in range(10):
            reader, _ = open_existing(tmp_path / "db")
            assert len(table_stats(reader)) == len(Table)
            assert all(check_table(reader, table).damage is None for table in Table)
            reader.close()
    finally:
        done.set()
        writer.join()
        store.close()
