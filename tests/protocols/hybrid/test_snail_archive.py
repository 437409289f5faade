"""Tests of the archive of old snail blocks (HYB-5), with few blocks in memory."""

import shutil
from collections.abc import Iterator
from functools import partial
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest
from solo_node import FIRST_BLOCK, GENESIS, Solo, open_folder
from test_hybrid_strangers import IDS, STRANGER, Lone, accused, answer, logged, sent
from test_hybrid_world import engines, simulate

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.effects import Effect, Persist
from raclette.engine.events import Event, Pending
from raclette.node.database_check import examine, open_subject
from raclette.primitives.errors import StoreDamaged
from raclette.primitives.units import SECOND
from raclette.protocols.hybrid import snail_archive
from raclette.protocols.hybrid.committee_schedule import Day, Schedule
from raclette.protocols.hybrid.day import nonce_of
from raclette.protocols.hybrid.log import Log
from raclette.protocols.hybrid.messages import SnailBlock, SnailBlocks, SnailQuestion
from raclette.protocols.hybrid.snail import RECORD
from raclette.protocols.hybrid.snail_archive import BLOCK, DAY, END, NUMBER
from raclette.protocols.hybrid.snail_chain import SnailChain
from raclette.protocols.nakamoto.seal import HashSeal
from raclette.sim.config import SimConfig
from raclette.sim.faults import Crash
from raclette.store.contract import FORMAT_FIRST, FORMAT_WITH_ARCHIVE, Batch, Store, Table
from raclette.store.database import read_identity
from raclette.store.memory import MemoryStore

pytestmark = pytest.mark.slow

RECENT = 6


@pytest.fixture(autouse=True)
def few_in_memory(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("raclette.protocols.hybrid.snail_chain.RECENT_BLOCKS", RECENT)
    monkeypatch.setattr(snail_archive, "CACHED_MAX", 4)


class Journaled(Lone):
    """An engine whose writes are listed in order."""

    def __init__(self, *arguments: Any, **parameters: Any) -> None:
        self.writes: list[Persist] = []
        super().__init__(*arguments, **parameters)

    def feed(self, event: Event) -> list[Effect]:
        effects = super().feed(event)
        self.writes += [effect for effect in effects if isinstance(effect, Persist)]
        return effects


def flat(schedule: Schedule) -> list[object]:
    """Return a schedule's fields and its latest end in comparable form."""
    past = schedule.past
    fields = [*schedule[:-1], *((past.day, past.end) if past is not None else ())]
    return [(one.number, one.elected, one.snail_hash, one.seats) if isinstance(one, Day) else one for one in fields]


def answers(chain: SnailChain) -> list[object]:
    """Return what the chain answers about each block and day of the head's branch."""
    found: list[object] = [chain.locator()]
    for block in chain.blocks_after((), b""):
        depth = chain.head.number - block.number
        assert (chain.depth_of(block.hash), chain.canonical(block.number)) == (depth, block.header)
        found.append((block, chain.work(block.hash), chain.signatures_in(block.hash), flat(chain.schedule(depth))))
    schedule = chain.schedule()
    for day in schedule.days():
        elected, looked_up, end = (
            chain.elected_at(day.snail_hash),
            schedule.find(day.number),
            schedule.end_of(day.number),
        )
        assert elected is not None
        assert looked_up is not None
        found.append((elected.seats, looked_up.snail_hash, end, end and chain.recorded_proof(day, end.number)))
    return found


def restarts(lone: Lone, records: dict[bytes, bytes], writes: list[Persist]) -> Iterator[Lone]:
    """Yield an engine restarted after each of these writes."""
    lone.records = dict(records)
    for key, value in writes:
        if value is None:
            lone.records.pop(key, None)
        else:
            lone.records[key] = value
        yield Lone(STRANGER, before=lone)


def unarchived(records: dict[bytes, bytes]) -> int:
    return sum(key.startswith(RECORD) for key in records)


def problems(store: Store) -> list[str]:
    return list(examine(open_subject(store, GENESIS, FIRST_BLOCK)))


def teach(here: Lone, there: Lone) -> list[Effect]:
    newest = there.mine()[-1]
    here.now = there.now = max(here.now, there.now)
    return answer(there, here, here.hear(IDS[1], SnailBlock(newest, ())))


@pytest.mark.parametrize(
    "parameters",
    [{"election_interval": 3}, {"fruits": 3, "freshness": 4, "inner": "simplex"}],
)
def test_archive_changes_no_answer_of_nodes_that_crash_and_sync_from_genesis(
    monkeypatch: pytest.MonkeyPatch, parameters: dict[str, Any]
) -> None:
    seconds = 130 if "fruits" in parameters else 45
    faults = (
        Crash((seconds - 20) * SECOND, 1, "clean", lasting=4 * SECOND),
        Crash(1, 3, lasting=(seconds - 10) * SECOND, wipe=True),
    )

    # The archive's writes would otherwise delay a frame, and so lead to other blocks.
    monkeypatch.setattr("test_hybrid_world.SimConfig", partial(SimConfig, fsync_us=0))

    def run() -> list[SnailChain]:
        story = simulate(nodes=4, committee=3, seconds=seconds, count=10, faults=faults, **parameters)
        assert story.result.violations == []
        assert len({engine.log.final for engine in engines(story)}) == 1
        return [engine.snail.chain for engine in engines(story)]

    archived = run()
    monkeypatch.setattr("raclette.protocols.hybrid.snail_chain.RECENT_BLOCKS", 10_000)
    for chain, whole in zip(archived, run(), strict=True):
        assert len(chain) < len(whole) - 10
        assert answers(chain) == answers(whole)
        chain.check_archive()


def test_archive_keeps_recorded_complaints() -> None:
    lone = Lone()
    lone.engine._complain(lone.engine.day)
    lone.now = lone.engine.core.now = lone.now + 20 * SECOND
    lone.engine._complain(lone.engine.day)
    lone.mine(RECENT + 1)
    assert Lone(before=lone).engine.snail.chain.schedule(RECENT).complaints == {IDS[0]}


def test_node_switches_between_branches_that_fork_in_the_archive() -> None:
    here, there, first = Lone(IDS[0]), Lone(IDS[3]), Lone(IDS[2])
    first.mine(9)
    for lone in (here, there):
        teach(lone, first)
    first.mine(80)
    teach(here, first)
    there.mine(90)
    for winner in (there, first):
        assert accused(teach(here, winner)) == []
        here = Lone(before=here)
        assert answers(here.engine.snail.chain) == answers(winner.engine.snail.chain)
        assert unarchived(here.records) <= 2 * RECENT
        first.mine(20)


def test_node_follows_a_heavier_branch_that_is_shorter_than_its_archive(monkeypatch: pytest.MonkeyPatch) -> None:
    """Blocks that come faster than the target have more work."""
    rule = {"difficulty_rule": "asert", "block_interval_s": 10, "half_life_s": 40}
    monkeypatch.setattr(HashSeal, "holds", lambda *_: True)
    here, there = Lone(IDS[0], **rule), Lone(IDS[1], **rule)
    for _ in range(60):
        here.now += 9 * SECOND
        here.mine()
    there.mine(34)
    teach(here, there)
    assert here.engine.snail.chain.head.number == 35
    assert answers(here.engine.snail.chain) == answers(there.engine.snail.chain)
    here.mine(30)
    here.engine.snail.chain.check_archive()


def test_crash_after_any_write_of_a_deep_reorganisation_leaves_a_whole_branch() -> None:
    here, there = Journaled(IDS[0]), Lone(IDS[1])
    here.mine(16)
    there.mine(17)
    records, work = dict(here.records), here.engine.snail.chain.work(here.engine.snail.chain.head.hash)
    here.writes.clear()
    teach(here, there)
    assert sum(key.startswith(NUMBER) and value is None for key, value in here.writes) == 16 - RECENT
    for again in restarts(here, records, here.writes):
        chain = again.engine.snail.chain
        assert chain.work(chain.head.hash) >= work
        work = chain.work(chain.head.hash)
        chain.check_archive()
    assert answers(chain) == answers(there.engine.snail.chain)


def test_crash_after_any_write_of_the_first_archiving_loses_no_block(monkeypatch: pytest.MonkeyPatch) -> None:
    with monkeypatch.context() as earlier_version:
        earlier_version.setattr("raclette.protocols.hybrid.snail_chain.RECENT_BLOCKS", 10_000)
        old, other = Lone(IDS[0]), Lone(IDS[1])
        side = other.mine(2)
        old.mine(24)
        for block in side:
            old.hear(IDS[1], SnailBlock(block, ()))
    new = Journaled(STRANGER, before=old)
    assert unarchived(new.records) == RECENT
    finished = dict(new.records)
    for again in restarts(new, old.records, new.writes):
        assert again.records == finished
    assert answers(again.engine.snail.chain) == answers(old.engine.snail.chain)
    assert [again.engine.snail.chain.block(block.hash) for block in side] == side


def test_start_fills_a_gap_that_ends_the_index_early() -> None:
    lone = Lone()
    lone.mine(30)
    whole = dict(Lone(STRANGER, before=lone).records)
    del lone.records[NUMBER + (4).to_bytes(8, "big")]
    assert Lone(STRANGER, before=lone).records == whole


def test_request_for_an_archived_side_branch_is_answered_with_the_heads() -> None:
    here, there = Lone(IDS[0]), Lone(IDS[1])
    side, own = there.mine(12), here.mine(14)
    for block in side:
        here.hear(IDS[1], SnailBlock(block, ()))

    def served(*locator: bytes) -> list[object]:
        (page,) = sent(here.hear(STRANGER, SnailQuestion(locator, side[-1].hash)), SnailBlocks)
        assert isinstance(page, SnailBlocks)
        return list(page.blocks)

    assert served(side[7].hash) == side[8:]
    assert served(side[6].hash) == own


def test_database_of_version_0_2_0_is_archived_at_the_first_start(tmp_path: Path) -> None:
    """That version wrote the folder with `Solo.mine(120)`."""
    shutil.unpack_archive(Path(__file__).parent / "snail_of_0.2.0.tar.xz", tmp_path)
    folder = tmp_path / "snail"
    store = open_folder(folder)
    written = {key: value for key, value in store.scan(Table.CONSENSUS) if key.startswith(RECORD)}
    assert problems(store) == []
    solo = Solo(store, 120)
    assert {RECORD + block.hash: block.encoded for block in solo.snail.blocks_after((), b"")} == written
    assert (solo.snail.head.number, solo.node.chain.finalized.number) == (120, 29)
    assert unarchived(dict(store.scan(Table.CONSENSUS))) == RECENT
    store.close()
    store = open_folder(folder)
    solo = Solo(store, 120)
    solo.mine(140)
    assert solo.node.chain.finalized.number == 34
    assert problems(store) == []
    store.close()


def test_format_rises_with_the_first_archived_block(tmp_path: Path) -> None:
    store = open_folder(tmp_path)
    solo, formats = Solo(store), []
    for height in (RECENT, RECENT + 1):
        solo.mine(height)
        identity = read_identity(store, tmp_path)
        formats.append(identity and identity.format)
    store.close()
    assert formats == [FORMAT_FIRST, FORMAT_WITH_ARCHIVE]


class CountedStore(MemoryStore):
    """A store that counts the rows read from the table `consensus`."""

    rows = 0

    def get(self, table: Table, key: bytes) -> bytes | None:
        self.rows += table is Table.CONSENSUS
        return super().get(table, key)

    def scan(self, table: Table, *bounds: Any, **more: Any) -> Iterator[tuple[bytes, bytes]]:
        for row in super().scan(table, *bounds, **more):
            self.rows += table is Table.CONSENSUS
            yield row


def test_start_and_engine_restart_read_no_more_of_a_longer_chain() -> None:
    store = CountedStore()
    solo, rows = Solo(store), []
    for height in (60, 240):
        solo.mine(height)
        store.rows = 0
        solo = Solo(store, height)
        solo.node.restart_engine(Pending(solo.now))
        solo.node._drain_inbox()
        rows.append(store.rows)
        assert (solo.snail.head.number, len(solo.snail)) == (height, RECENT + 1)
    # The searches for the index's end and for earlier days take logarithmic time.
    assert rows[1] <= rows[0] + 20


def test_proof_of_an_old_day_is_found_without_reading_later_blocks() -> None:
    store = CountedStore()
    solo = Solo(store)
    solo.mine(200)
    day = solo.snail.schedule().find(2)
    store.rows = 0
    assert solo.snail.recorded_proof(day, 2).entry.number == 2
    assert store.rows < 60
    solo.snail._archive._tree_blocks.clear()
    assert solo.snail.recorded_proof(day, 3) is None
    assert solo.snail._archive._tree_blocks == {}, "the day's blocks are read once"


def test_recheck_of_a_held_block_reads_no_days_after_the_one_that_it_names(monkeypatch: pytest.MonkeyPatch) -> None:
    lone = Lone(STRANGER)
    lone.mine(300)
    header = Header(parent_hash=STRANGER, number=10**6, timestamp=1, nonce=nonce_of(2))
    lone.hear(IDS[1], logged(lone, Block(header), day=2))
    assert lone.engine.log.held_count == 1
    read = Mock(wraps=lone.engine.snail.archive.get)
    monkeypatch.setattr(lone.engine.snail.archive, "get", read)
    lone.engine.log.on_proved_block(IDS[1], *lone.engine.log._held[header.hash][1:])
    assert read.call_count <= 10


def test_snail_block_reads_few_days_of_a_long_stall(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Log, "may_sign", lambda *_: False)
    store = CountedStore()
    solo, rows = Solo(store), []
    for height in (150, 600):
        solo.mine(height)
        store.rows = 0
        solo.mine(height + 12)
        rows.append(store.rows)
    engine: Any = solo.node.engine
    assert (engine.log.final.number, engine.day.number) == (0, solo.snail.schedule(1).past.day.number + 1)
    assert rows[1] < 2 * rows[0]


@pytest.mark.parametrize("kind", [BLOCK, DAY, END, NUMBER])
def test_check_finds_changed_and_missing_records_of_the_archive(kind: bytes) -> None:
    store = MemoryStore()
    Solo(store).mine(40)
    assert problems(store) == []
    key, value = list(store.scan(Table.CONSENSUS, kind))[2]
    assert key.startswith(kind)
    for wrong in (value[:-1] + bytes((value[-1] ^ 1,)), b"\xff", None):
        batch = Batch()
        batch.delete(Table.CONSENSUS, key) if wrong is None else batch.put(Table.CONSENSUS, key, wrong)
        store.write(batch)
        try:
            found = problems(store)
        except StoreDamaged as damage:  # a record that the start reads
            found = [damage.what]
        assert "table consensus" in found[0]
