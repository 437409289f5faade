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

from raclette.chain.address_index import MET, SENT, Mention, row_of
from raclette.live import compaction
from raclette.primitives.hashing import keccak256
from raclette.store import stats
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
    monkeypatch.setattr(compaction, "CHECK_INTERVAL_S", 0.001)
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


def follow(store, view, looks):
    async def story():
        task = compaction.Compaction(SimpleNamespace(view=view, failure=None), store)
        task.start()
        await until(lambda: view.looks >= looks, "the looks at the chain")
        await task.stop()

    asyncio.run(story())


def size_after(store, view, looks):
    follow(store, view, looks)
    assert [key for key, _ in store.scan(Table.BODIES)] == KEYS[:1]
    return bytes_on_disk(store, Table.BODIES)


def test_space_of_deleted_bodies_is_freed_once_pruning_rests(store):
    assert size_after(store, View(100, 200), looks=5) < 200_000


def test_nothing_is_rewritten_while_pruning_catches_up(store):
    assert size_after(store, View(*range(1, 5_000)), looks=5) > 4_000_000


def test_nothing_is_rewritten_without_room_for_the_rows_that_stay(store, monkeypatch):
    monkeypatch.setattr(shutil, "disk_usage", lambda _: SimpleNamespace(free=compaction.RESERVE_BYTES + 50_000))
    with capture_logs() as logged:
        assert size_after(store, View(200), looks=5) > 4_000_000
    assert [(line["event"], line["table"]) for line in logged] == [("compaction-waits", "bodies")]


def test_space_is_freed_once_there_is_room_without_further_pruning(store, monkeypatch):
    view = View(200)
    monkeypatch.setattr(
        shutil,
        "disk_usage",
        lambda _: SimpleNamespace(free=0 if view.looks < 4 else compaction.RESERVE_BYTES + 200_000),
    )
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
        assert done == [Table.BODIES]

    monkeypatch.setattr(store, "key_ranges", lambda files: [(b"\xff", None), (None, b"\xff")])
    monkeypatch.setattr(store, "compact", held)
    asyncio.run(story())
    assert size_after(store, View(200), looks=3) < 200_000


def test_pass_that_frees_nothing_is_logged_and_not_repeated(store, monkeypatch):
    monkeypatch.setattr(store, "compact", lambda table, start, stop: None)
    with capture_logs() as logged:
        size_after(store, View(200), looks=9)
    assert [(line["event"], line["table"]) for line in logged] == [("compaction-freed-nothing", "bodies")]


@pytest.mark.parametrize("sample", [50, 50_000])
def test_table_is_rewritten_once_a_third_is_pruned_over_several_runs(tmp_path, monkeypatch, sample):
    monkeypatch.setattr(compaction, "CHECK_INTERVAL_S", 0.001)
    monkeypatch.setattr(stats, "SAMPLE_ROWS", sample)
    keys, passes = [os.urandom(32) for _ in range(1_000)], []
    with closing(RocksStore(tmp_path)) as store:
        store.write(Batch(*((Table.BODIES, key, os.urandom(2_000)) for key in keys)))
        store.compact(Table.BODIES, None, None)
    for first in range(0, 480, 120):
        with closing(RocksStore(tmp_path)) as store, capture_logs() as logged:
            store.write(Batch(*((Table.BODIES, key, None) for key in keys[first : first + 120])))
            follow(store, View(first + 120), looks=4)
        passes.append(logged)
    assert list(map(len, passes)) == [0, 0, 1, 0]
    assert passes[2][0]["kept_bytes"] <= 2 * passes[2][0]["freed_bytes"]


@pytest.mark.parametrize(("pruned", "events"), [(300, []), (360, ["compacted"])])
def test_large_index_with_mentions_is_rewritten_once_a_third_is_pruned(tmp_path, monkeypatch, pruned, events):
    def rows_of(blocks):
        for number in range(blocks):
            transaction = keccak256(number.to_bytes(4))
            yield transaction, os.urandom(36)
            for kind in (SENT, MET):
                yield row_of(Mention(kind, transaction[:20]), number, 0), b""

    monkeypatch.setattr(compaction, "CHECK_INTERVAL_S", 0.001)
    monkeypatch.setattr(stats, "SAMPLE_ROWS", 50)
    with closing(RocksStore(tmp_path)) as store, capture_logs() as logged:
        store.write(Batch(*((Table.INDEX, key, value) for key, value in rows_of(1_000))))
        store.compact(Table.INDEX, None, None)
        store.write(Batch(*((Table.INDEX, key, None) for key, _ in rows_of(pruned))))
        follow(store, View(pruned), looks=4)
    assert [line["event"] for line in logged] == events
