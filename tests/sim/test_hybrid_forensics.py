"""Tests of hybrid's forensics: which members a fork of the log convicts, and when it convicts none."""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from types import MappingProxyType, SimpleNamespace
from typing import Any

import pytest
from violations import found

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.node.host import HostEffect, Parcel, Transmit
from raclette.node.node import Node
from raclette.node.wire import ConsensusMessage
from raclette.primitives.errors import DecodeError
from raclette.primitives.hashing import sha256
from raclette.primitives.signing import SIGNATURE_BYTES, Claim
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.protocols.hybrid.committee_schedule import Day, Entry
from raclette.protocols.hybrid.day import nonce_of
from raclette.protocols.hybrid.engine import HybridEngine
from raclette.protocols.hybrid.evidence import decode_inner, encode_evidence, encode_inner
from raclette.protocols.hybrid.fruits import MinerRecord, body_root
from raclette.protocols.hybrid.lab.forensics import HybridForensics
from raclette.protocols.hybrid.lab.snail_watch import SnailWatch
from raclette.protocols.hybrid.messages import Daily, Signed
from raclette.protocols.hybrid.parameters import Parameters
from raclette.protocols.hybrid.records import Proof, encode_proof, encode_records
from raclette.protocols.parameters import parse_parameters
from raclette.protocols.pbft import quorum as quorums
from raclette.protocols.simplex import statements
from raclette.sim.checkers import Accountability
from raclette.sim.checkers.fork import Fork
from raclette.sim.config import SimConfig, Workload, make_genesis
from raclette.sim.faults import Crash, Impair, Partition
from raclette.sim.host import Host
from raclette.sim.liars import LiarSpec
from raclette.sim.liars.equivocate import Equivocate
from raclette.sim.simulate import Simulation, view_of

# One committee of four, of which three are a quorum and two sign an entry.
ONE_DAY = SimConfig(
    protocol="hybrid",
    nodes=4,
    accounts=20,
    workload=Workload(count=20, interval=100 * MILLISECOND, start=200 * MILLISECOND),
    parameters={"timeout_ms": 500, "block_interval_s": 1, "committee_size": 5, "stable_depth": 6, "patience": 10},
    duration=4 * SECOND,
    settle=SECOND,
)
# Committees that follow each other.
DAYS = replace(
    ONE_DAY,
    workload=Workload(count=40, interval=400 * MILLISECOND, start=200 * MILLISECOND),
    duration=20 * SECOND,
    settle=120 * SECOND,
)
LIES = LiarSpec.of("equivocate", lie_percent=100, open_percent=0)


def court(simulation: Simulation) -> Accountability:
    return next(checker for checker in simulation.checkers if isinstance(checker, Accountability))


def guilty(simulation: Simulation) -> dict[int, str]:
    crimes = court(simulation).judge.culprits()
    return {host.index: crimes[host.node_id] for host in simulation.world.hosts if host.node_id in crimes}


def with_inner(config: SimConfig, inner: str) -> SimConfig:
    return replace(config, parameters={**config.parameters, "inner": inner})


# Whole nodes that lie


@pytest.mark.slow
@pytest.mark.parametrize(("inner", "liars"), [("pbft", (0, 3)), ("simplex", (1, 2))])
def test_fork_by_two_of_four_convicts_exactly_them(inner: str, liars: tuple[int, ...]) -> None:
    simulation = Simulation(replace(with_inner(ONE_DAY, inner), liars=dict.fromkeys(liars, LIES)))
    broken = found(simulation)
    assert "agreement" in broken
    assert not {"accountability", "no-false-accusation", "certificates"} & set(broken)
    assert set(guilty(simulation)) == set(liars)
    assert "is proved against n0" in court(simulation).verdict


@pytest.mark.slow
@pytest.mark.parametrize("inner", ["pbft", "simplex"])
def test_liar_without_conflicting_entries_is_convicted_by_inner_protocol(
    monkeypatch: pytest.MonkeyPatch, inner: str
) -> None:
    """Each liar signs entries for one side only, so that no two of them contradict each other. What it tells itself it
    keeps to itself: proofs and snail blocks of its own. Of six seats two sign an entry: on each side one liar and an
    honest member beside the one that counts (HYB-22)."""
    alter_effects = Equivocate.alter_effects
    first: list[Equivocate] = []

    def told(self: Equivocate, now: int, effect: HostEffect) -> Sequence[HostEffect]:
        said = alter_effects(self, now, (effect,))
        if not isinstance(effect, Transmit) or effect.kind not in ("logged", "entry"):
            return said
        if effect.kind == "logged":
            return ()
        first.append(self)
        to_right = first[0] is not self
        entry = self.frames.open(effect.frame)
        if to_right and isinstance(entry, Signed) and entry.entry.block_hash not in self._rivals:
            return ()  # a rival of which the right knows nothing
        return [each for each in said if isinstance(each, Transmit) and (set(each.peers) <= self.right) == to_right]

    def for_one_side(self: Equivocate, now: int, effects: tuple[HostEffect, ...]) -> tuple[HostEffect, ...]:
        return tuple(each for effect in effects for each in told(self, now, effect))

    monkeypatch.setattr(Equivocate, "alter_effects", for_one_side)
    liars = dict.fromkeys((0, 3), LIES)
    shares = (0, 1, 1, 0, 1, 1)
    simulation = Simulation(replace(with_inner(ONE_DAY, inner), nodes=6, liars=liars, hash_shares=shares))
    broken = found(simulation)
    assert "agreement" in broken
    assert "accountability" not in broken
    crimes = guilty(simulation)
    assert set(crimes) == {0, 3}
    assert [crime for crime in crimes.values() if "entries" in crime or "day 1" not in crime] == []


@pytest.mark.slow
def test_report_names_the_convicted_nodes() -> None:
    report = Simulation(replace(ONE_DAY, liars=dict.fromkeys((0, 3), LIES))).run()
    assert "is proved against" in report.verdict
    assert {"n00", "n03"} == {word for word in ("n00", "n01", "n02", "n03") if word in report.verdict}
    assert Simulation(ONE_DAY).run().verdict == ""


@pytest.mark.slow
@pytest.mark.parametrize("inner", ["pbft", "simplex"])
def test_fork_by_too_small_inner_quorum_convicts_no_node(monkeypatch: pytest.MonkeyPatch, inner: str) -> None:
    """Two halves of an honest committee, each of which orders: the code is wrong, whatever the snail chain does. Of
    three members each has the two signatures beside its own that HYB-22 asks for."""
    kind = quorums.Committee if inner == "pbft" else statements.Committee
    make = kind.__init__

    def too_few(self: Any, *arguments: Any, **turns: bool) -> None:
        make(self, *arguments, **turns)
        self.quorum = self.size // 2

    monkeypatch.setattr(kind, "__init__", too_few)
    halves = Partition(0, ((0, 2, 4), (1, 3, 5)), lasting=3 * SECOND)
    simulation = Simulation(replace(with_inner(ONE_DAY, inner), nodes=6, duration=3 * SECOND, faults=(halves,)))
    broken = found(simulation)
    assert "agreement" in broken
    assert broken["accountability"] == [
        "a fork at height 1 is proved against no node; expected proof against the owners of 2 seats of its day"
    ]


@pytest.mark.slow
def test_fork_of_snail_chain_convicts_no_node_and_verdict_says_why() -> None:
    """A partition that lasts: each half closes the day of four that cannot order, and elects a committee of its own."""
    parameters = {**ONE_DAY.parameters, "committee_size": 4, "stable_depth": 2, "patience": 3}
    load = Workload(count=40, interval=500 * MILLISECOND, start=200 * MILLISECOND)
    halves = Partition(2 * SECOND, ((0, 1), (2, 3)), lasting=36 * SECOND)
    simulation = Simulation(
        replace(ONE_DAY, seed=2, parameters=parameters, workload=load, duration=40 * SECOND, faults=(halves,))
    )
    broken = found(simulation)
    assert "agreement" in broken
    assert "accountability" not in broken
    assert guilty(simulation) == {}
    assert "an assumption of the protocol failed" in court(simulation).verdict
    assert "disagree about stable snail block" in court(simulation).verdict


@pytest.mark.slow
@pytest.mark.parametrize("inner", ["pbft", "simplex"])
def test_loss_and_restarts_during_handovers_convict_no_node(inner: str) -> None:
    storm = (
        Impair(SECOND // 2, 2 * SECOND, loss_ppm=300_000, duplicate_ppm=200_000),
        Crash(3 * SECOND, 1, lasting=2 * SECOND),
        Crash(9 * SECOND, 2, lasting=4 * SECOND),
    )
    simulation = Simulation(replace(with_inner(DAYS, inner), seed=4, faults=storm))
    assert found(simulation) == {}
    judge = court(simulation).judge
    assert isinstance(judge, HybridForensics)
    assert len(judge.snail.days) >= 2
    assert judge.snail.broken == ""
    assert judge.snail.late == {}
    assert judge._entries
    assert guilty(simulation) == {}


@pytest.mark.slow
def test_snail_watch_ignores_node_with_wiped_disk() -> None:
    """With an empty disk it mines on genesis until it has caught up."""
    wiped = Crash(2 * SECOND, 0, wipe=True, lasting=SECOND)
    simulation = Simulation(replace(ONE_DAY, faults=(wiped,), settle=20 * SECOND))
    assert found(simulation) == {}
    judge = court(simulation).judge
    assert isinstance(judge, HybridForensics)
    assert set(judge.snail._samples) == {1, 2, 3}


@pytest.mark.slow
def test_inner_evidence_verifies_only_under_its_own_election() -> None:
    """It names the day's election (HYB-39); with another election it convicts no node."""
    liar = LiarSpec.of("equivocate", lie_percent=100, open_percent=100)
    simulation = Simulation(replace(DAYS, seed=1, liars={3: liar}))
    assert found(simulation) == {}
    records = [one for host in simulation.world.hosts if host.honest for one in view_of(host).evidence()]
    proofs = {one["reason"]: bytes.fromhex(one["proof"][2:]) for one in records}
    inner_reasons = [
        reason for reason in proofs if reason.startswith("equivocation-") and reason != "equivocation-entry"
    ]
    judge = court(simulation).judge
    assert isinstance(judge, HybridForensics)
    verifier = simulation.world.verifier
    for proof in proofs.values():
        readings = judge.convict(proof)
        assert sum(all(verifier.holds(claim) for claim in reading) for reading in readings) == 1
    with pytest.raises(DecodeError, match="expected 5"):
        judge.convict(b"\xc0")
    election, inner = decode_inner(proofs[inner_reasons[0]])
    assert election in judge.snail.days
    with pytest.raises(DecodeError, match="no honest node ran an inner engine"):
        judge.convict(encode_inner(bytes(32), inner))


@pytest.mark.slow
def test_a_message_that_one_node_cannot_read_is_opened_by_the_next(monkeypatch: pytest.MonkeyPatch) -> None:
    """What an inner engine says is closed to those who do not run it; the world must not remember that for others."""
    parameters = {**ONE_DAY.parameters, "validators": 3}
    simulation = Simulation(replace(ONE_DAY, parameters=parameters))
    world = simulation.world
    world.run_until(SECOND)
    member, stranger = world.hosts[1].node, world.hosts[3].node
    assert isinstance(member, Node)
    assert isinstance(member.engine, HybridEngine)
    run = member.engine.run
    assert run is not None
    said: list[bytes] = []
    transmit = world.transmit

    def overheard(host: Host, effect: Transmit) -> None:
        said.append(effect.frame)
        transmit(host, effect)

    monkeypatch.setattr(world, "transmit", overheard)
    world.run_until(2 * SECOND)

    def inner_of(node: Any, frame: bytes) -> Any:
        parcel = world.open_frame(node, frame)
        content = parcel.content if isinstance(parcel, Parcel) else None
        return content.message if isinstance(content, ConsensusMessage) else None

    world._opened.clear()
    read = [(inner_of(stranger, frame), inner_of(member, frame)) for frame in dict.fromkeys(said)]
    daily = [pair for pair in read if isinstance(pair[0], Daily)]
    assert daily
    assert all(first.inner is None and second.inner is not None for first, second in daily)


# Forensics on hand-made statements

NAMES = [sha256(b"member %d" % number) for number in range(4)]
ELECTION, NEXT_ELECTION = sha256(b"election"), sha256(b"the next one")
FIRST = Day(1, 0, ELECTION, tuple(NAMES))
SECOND_DAY = Day(2, 9, NEXT_ELECTION, tuple(NAMES))


def judge_of_two_days() -> HybridForensics:
    judge = HybridForensics(make_genesis(ONE_DAY, NAMES))
    judge.snail.days |= {day.snail_hash: day for day in (FIRST, SECOND_DAY)}
    return judge


def block(number: int, day: Day, beneficiary: int, mark: bytes = b"") -> Header:
    return Header(
        parent_hash=bytes(32),
        number=number,
        timestamp=0,
        beneficiary=bytes([beneficiary]) * 20,
        mix_hash=mark or day.snail_hash,
        nonce=nonce_of(day.number),
    )


def certificate(header: Header, day: Day, signers: list[bytes]) -> bytes:
    entry = day.entry(header.number, header.hash, ends=header.mix_hash != day.snail_hash)
    return encode_proof(Proof(entry, tuple((node_id, bytes(64)) for node_id in sorted(signers))))


def said(entry: Entry, signer: bytes) -> ConsensusMessage:
    return ConsensusMessage(Signed(entry, Claim(signer, bytes(32), bytes(64))), None, False)


def hear(judge: HybridForensics, *contents: ConsensusMessage) -> None:
    for content in contents:
        judge.hear(content)
    judge.looked(forked=False)


def fork_at(height: int, honest: list[bytes]) -> Fork:
    return Fork(height, lambda: (), frozenset(honest))


def test_two_entries_for_one_place_convict_and_for_two_elections_do_not() -> None:
    judge = judge_of_two_days()
    ones = [FIRST.entry(5, sha256(b"a"), ends=False), FIRST.entry(5, sha256(b"b"), ends=False)]
    hear(judge, *(said(entry, NAMES[0]) for entry in ones))
    hear(judge, said(ones[0], NAMES[1]), said(SECOND_DAY.entry(5, sha256(b"b"), ends=False), NAMES[1]))
    hear(judge, said(ones[0], NAMES[2]), said(ones[0], NAMES[2]), said(ones[1]._replace(number=6), NAMES[2]))
    assert judge.culprits() == {NAMES[0]: "two entries for block 5 of day 1"}


def test_false_end_of_day_convicts_and_explains_fork_of_two_days() -> None:
    """Two of four record a false stop behind block 4; day 2 goes on there, and the others with day 1."""
    judge = judge_of_two_days()
    parent, here, there = block(4, FIRST, 0), block(5, FIRST, 1), block(5, SECOND_DAY, 2)
    judge.certified(parent, certificate(parent, FIRST, NAMES[:3]))
    judge.certified(here, certificate(here, FIRST, NAMES[:2]))
    judge.certified(there, certificate(there, SECOND_DAY, NAMES[2:]))
    stop = FIRST.entry(4, parent.hash, ends=True)
    hear(judge, *(said(stop, name) for name in NAMES[2:]))
    assert judge.culprits() == {
        NAMES[2]: "two entries for block 4 of day 1",
        NAMES[3]: "an entry that belies block 4 of day 1",
    }
    assert judge.lacking(fork_at(5, NAMES[:2])) == ""
    assert judge.remark(fork_at(5, NAMES[:2])) == ""


def test_signers_of_unordered_block_are_suspected_and_not_convicted() -> None:
    judge = judge_of_two_days()
    here, there = block(5, FIRST, 1), block(5, FIRST, 2)
    judge.certified(here, certificate(here, FIRST, NAMES[:2]))
    judge.certified(there, certificate(there, FIRST, NAMES[2:]))
    assert judge.culprits() == {}
    assert judge.lacking(fork_at(5, NAMES[:2])) == ""
    assert "suspected, without proof" in judge.remark(fork_at(5, NAMES[:2]))
    # If each proof had an honest signer, the inner protocol would have to convict a member.
    both = fork_at(5, NAMES[1:3])
    assert judge.lacking(both) == "against the owners of 2 seats of its day"
    assert judge.remark(both) == ""


def test_fork_proof_needs_enough_seats_not_members() -> None:
    heavy = Day(1, 0, ELECTION, (NAMES[0], NAMES[0], NAMES[1], NAMES[2]))
    for day, lacking in ((FIRST, "against the owners of 2 seats of its day"), (heavy, "")):
        judge = judge_of_two_days()
        judge.snail.days[ELECTION] = day
        here, there = block(5, day, 1), block(5, day, 2)
        judge.certified(here, certificate(here, day, [NAMES[0], NAMES[1]]))
        judge.certified(there, certificate(there, day, [NAMES[0], NAMES[2]]))
        assert set(judge.culprits()) == {NAMES[0]}
        assert judge.lacking(fork_at(5, NAMES[1:])) == lacking


def test_fork_of_days_without_false_stop_blames_assumption_or_code() -> None:
    judge = judge_of_two_days()
    here, there = block(5, FIRST, 1), block(5, SECOND_DAY, 2)
    judge.certified(here, certificate(here, FIRST, NAMES))
    judge.certified(there, certificate(there, SECOND_DAY, NAMES))
    assert judge.culprits() == {}
    assert judge.lacking(fork_at(5, NAMES)) == ""
    assert "not recorded in time" in judge.remark(fork_at(5, NAMES))
    judge.snail.late[here.hash] = "n00 took it though day 1 was cut"
    assert judge.lacking(fork_at(5, NAMES)) == "against any member, and n00 took it though day 1 was cut"


def test_statements_after_snail_chain_broke_convict_no_node() -> None:
    judge = judge_of_two_days()
    ones = [FIRST.entry(5, sha256(b"a"), ends=False), FIRST.entry(5, sha256(b"b"), ends=False)]
    hear(judge, *(said(entry, NAMES[0]) for entry in ones))
    judge.hear(said(ones[0], NAMES[1]))
    judge.snail.broken = "n00 and n01 disagree about stable snail block 7"
    hear(judge, said(ones[1], NAMES[1]))
    assert set(judge.culprits()) == {NAMES[0]}


def test_two_entries_are_evidence_and_nothing_else_is() -> None:
    judge = judge_of_two_days()
    first, second = (
        Signed(FIRST.entry(5, sha256(name), ends=False), Claim(NAMES[0], bytes(32), bytes(64))) for name in (b"a", b"b")
    )
    ((one, other),) = judge.convict(encode_evidence(first, second))
    assert one.author == other.author == NAMES[0]
    assert one.digest != other.digest
    with pytest.raises(DecodeError):
        judge.convict(encode_evidence(first, first))


# The snail chain as honest nodes see it


def snail_chain(miners: str, records: Mapping[int, Entry] = MappingProxyType({})) -> Any:
    """Build a snail chain with one block for each letter of `miners`, which records entries at these heights."""
    blocks = [Block(Header(bytes(32), 0, 0))]
    for number, miner in enumerate(miners, 1):
        proof = Proof(records[number], ((NAMES[0], bytes(SIGNATURE_BYTES)),)) if number in records else None
        body = encode_records(MinerRecord(sha256(miner.encode()), bytes(32), 0), proof, (), ())
        blocks.append(Block(Header(blocks[-1].hash, number, 0, transactions_root=body_root(body)), body))
    return SimpleNamespace(head=blocks[-1].header, block={one.hash: one for one in blocks}.get, chain_id=1)


def engine_on(snail: Any, log: Mapping[int, Header] = MappingProxyType({})) -> Any:
    chain = SimpleNamespace(canonical=log.get, finalized=SimpleNamespace(number=max(log, default=0)))
    return SimpleNamespace(snail=SimpleNamespace(chain=snail), core=SimpleNamespace(chain=chain))


def watch() -> SnailWatch:
    names = ["0x" + name.hex() for name in NAMES]
    given = {"validators": names, "stable_depth": 3, "patience": 2, "committee_size": 4}
    return SnailWatch(parse_parameters(Parameters, given))


def test_a_reorganisation_of_what_was_stable_is_noticed_and_a_shallow_one_is_not() -> None:
    watched = watch()
    watched.sample(0, engine_on(snail_chain("abcd")))
    watched.sample(0, engine_on(snail_chain("abxyz")))
    assert watched.broken == ""
    watched.sample(0, engine_on(snail_chain("apqrst")))
    assert watched.broken == "n00 and n00 disagree about stable snail block 3"


def test_two_nodes_that_disagree_about_what_is_stable_are_noticed() -> None:
    watched = watch()
    watched.sample(0, engine_on(snail_chain("abc")))
    watched.sample(1, engine_on(snail_chain("xy")))
    assert watched.broken == ""
    watched.sample(2, engine_on(snail_chain("xyz")))
    assert watched.broken == "n02 and n00 disagree about stable snail block 1"


@pytest.mark.parametrize(
    ("height", "recorded_at", "late"),
    [(8, 0, False), (9, 0, True), (9, 7, False), (9, 8, True), (13, 0, True), (13, 11, False)],
)
def test_snail_watch_names_node_that_takes_unrecorded_block_after_the_cut(
    height: int, recorded_at: int, late: bool
) -> None:
    """Day 2 is elected at snail block 4, so day 1 is cut at 4 + 3 + 2, and closed at 11."""
    header, watched = block(5, FIRST, 1), watch()
    snail = snail_chain("a" * height, {recorded_at: FIRST.entry(5, header.hash, ends=False)})
    watched.sample(0, engine_on(snail))
    watched.sample(0, engine_on(snail, {5: header}))
    assert (header.hash in watched.late) == late


def test_days_are_learned_from_what_is_stable() -> None:
    watched = watch()
    watched.sample(0, engine_on(snail_chain("abcde")))
    assert [day.seats for day in watched.days.values()] == [tuple(NAMES)]
    watched.sample(0, engine_on(snail_chain("abcdef")))
    assert [day.seats for day in watched.days.values()][1:] == [tuple(sha256(name.encode()) for name in "abcd")]
