"""Tests that a node gives the space of pruned blocks back without further writes."""

import asyncio
import os
import shutil
import threading
from contextlib import closing
from types import SimpleNamespace

import pytest
from structlog.testing import capture_logs
from waiting import until

from raclette.live import compaction
from raclette.store.contract import Batch, Table
from raclette.store.rocks import RocksStore
from raclette.store.stats import bytes_on_disk

pytestmark = pytest.mark.slow
KEYS = [bytes([byte]) * 32 for byte in range(40)]


class View:
    """A chain of 5,000 blocks whose first block takes the given values, one for each look, and then stays."""

    def __init__(self, *firsts):
        self._firsts, self.looks = firsts, 0
        self.finalized = SimpleNamespace(number=5_000)

    @property
    def first(self):
        self.looks += 1
        return self._firsts[min(self.looks, len(self._firsts)) - 1]


@pytest.fixture
def store(tmp_path, monkeypatch):
    """A database with 4 MB of bodies, of which all but one are deleted."""
    monkeypatch.setattr(compaction, "LOOK_SECONDS", 0.001)
    monkeypatch.setattr(compaction, "REST", 0)
    batch = Batch()
    for key in KEYS:
        batch.put(Table.BODIES, key, os.urandom(100_000))
    with closing(RocksStore(tmp_path)) as first:
        first.write(batch)
    batch = Batch()
    batch.delete_all(Table.BODIES, KEYS[1:])
    with closing(RocksStore(tmp_path)) as second:
        second.write(batch)
        yield second


def size_after(store, view, looks):
    async def story():
        task = compaction.Compaction(SimpleNamespace(view=view, failure=None), store)
        task.start()
        await until(lambda: view.looks >= looks, "the looks at the chain")
        await task.stop()

    asyncio.run(story())
    assert [key for key, _ in store.scan(Table.BODIES)] == KEYS[:1]
    return bytes_on_disk(store, Table.BODIES)


def test_space_of_deleted_bodies_is_freed_once_pruning_rests(store):
    assert size_after(store, View(100, 200), looks=5) < 200_000


def test_nothing_is_rewritten_while_pruning_catches_up(store):
    assert size_after(store, View(*range(1, 5_000)), looks=5) > 4_000_000


def test_nothing_is_rewritten_without_room_for_a_copy(store, monkeypatch):
    monkeypatch.setattr(shutil, "disk_usage", lambda _: SimpleNamespace(free=compaction.RESERVE_BYTES + 1_000_000))
    with capture_logs() as logged:
        assert size_after(store, View(200), looks=5) > 4_000_000
    assert [(line["event"], line["table"]) for line in logged] == [("compaction-waits", "bodies")]


def test_space_is_freed_once_there_is_room_without_further_pruning(store, monkeypatch):
    view = View(200)
    monkeypatch.setattr(shutil, "disk_usage", lambda _: SimpleNamespace(free=0 if view.looks < 4 else 1 << 40))
    assert size_after(store, view, looks=6) < 200_000


def test_stop_waits_for_one_step_and_the_next_start_does_the_rest(store, monkeypatch):
    begun, may_end, done, compact = threading.Event(), threading.Event(), [], store.compact

    def held(table, start, stop):
        begun.set()
        may_end.wait(60)
        compact(table, start, stop)
        done.append(table)

    async def story():
        task = compaction.Compaction(SimpleNamespace(view=View(200), failure=None), store)
        task.start()
        await until(begun.is_set, "the first step")
        asyncio.get_running_loop().call_soon(may_end.set)
        await task.stop()
        assert done == [Table.HEADERS]

    monkeypatch.setattr(compaction, "TABLES", (Table.HEADERS, Table.BODIES))
    monkeypatch.setattr(store, "compact", held)
    asyncio.run(story())
    assert size_after(store, View(200), looks=3) < 200_000
