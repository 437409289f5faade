"""Tests that every checker fires in a run that breaks its property, and stays quiet in one that does not."""

from collections.abc import Callable, Iterable
from dataclasses import dataclass, field, replace
from hashlib import sha256
from types import SimpleNamespace
from typing import Any, cast

import pytest
from stub import StubNode
from test_sim_audit import GENESIS, LEDGER, REWARD, TRANSFERS, FakeView, as_view, make_chain

from raclette.chain.header import Header
from raclette.lab.mutants.planting import without_self_checks
from raclette.node import sync_handler
from raclette.node.gate import _TrueClaims
from raclette.node.host import Accepted
from raclette.node.node import Node
from raclette.node.pool import transactions
from raclette.node.pool.transactions import TransactionHandler
from raclette.node.view import NodeView
from raclette.primitives.errors import PeerFault, SelfCheckFailed
from raclette.primitives.signing import Claim, Verifier
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.protocols.pbft import quorum as quorums
from raclette.protocols.pbft import views
from raclette.protocols.pbft.evidence import encode_evidence
from raclette.protocols.pbft.finality import Finality
from raclette.protocols.pbft.messages import NewView, Prepare
from raclette.protocols.pbft.ordering import Ordering
from raclette.protocols.pbft.statement import Statement
from raclette.protocols.pbft.view_change import ViewChanging
from raclette.sim.checkers import (
    Audit,
    BoundedViews,
    ExactlyOnce,
    LeftBehind,
    Liveness,
    MemoryBounds,
    NoHonestBan,
    RunChecker,
    Subject,
    Supply,
    Validity,
)
from raclette.sim.checkers.bounded_views import CALM_NS, views_max
from raclette.sim.checkers.memory import Size
from raclette.sim.config import SimConfig, Workload, make_genesis
from raclette.sim.faults import Crash, CutLink, Impair, Partition, SlowProcessor
from raclette.sim.liars import LiarSpec
from raclette.sim.replay import Property, Replayer, ReplayFailed
from raclette.sim.settings import Setting
from raclette.sim.simulate import Simulation, view_of
from raclette.sim.topology import full_mesh
from raclette.sim.world import World, WorldSetup
from raclette.store.contract import Batch, Table

QUICK = SimConfig(
    nodes=4,
    accounts=10,
    workload=Workload(count=20, interval=50 * MILLISECOND, start=200 * MILLISECOND),
    parameters={"view_timeout_ms": 300, "view_timeout_cap_ms": 1_200},
    duration=3 * SECOND,
    settle=20 * SECOND,
)


def small_world(nodes: int = 3) -> World:
    return World(WorldSetup(graph=full_mesh(nodes)), StubNode)


def fake_subject(
    view: Any, config: SimConfig = QUICK, submitted: Callable[[bytes], bool] = lambda raw: True
) -> Subject:
    """A run in which every node shows `view`."""
    replayer = Replayer(GENESIS, LEDGER, lambda header: REWARD, LEDGER.decode)
    return Subject(config, GENESIS, lambda host: cast(NodeView, view), replayer, submitted, lambda world: "")


def found(simulation: Simulation) -> dict[str, list[str]]:
    """What each checker found."""
    out: dict[str, list[str]] = {}
    for checker in simulation.checkers:
        for violation in checker.violations:
            out.setdefault(checker.name, []).append(violation.detail)
    return out


# One audit, three verdicts

GENESIS_HEAD: Header = make_chain([])[1]


@dataclass
class HeadedView(FakeView):
    """With a head."""

    head: Header = field(default_factory=lambda: GENESIS_HEAD)


def verdicts(view: FakeView, head: Header, submitted: Callable[[bytes], bool] = lambda raw: True) -> list[str]:
    audit = Audit(fake_subject(HeadedView(view.genesis, view.headers, view.blocks, head), submitted=submitted))
    checkers: list[RunChecker] = [Validity(audit), ExactlyOnce(audit), Supply(audit)]
    world = small_world()
    world.hosts[1].honest = False
    for checker in checkers:
        checker.finish(world)
    return [violation.checker for checker in checkers for violation in checker.violations]


def test_a_good_chain_breaks_none_of_the_three() -> None:
    assert verdicts(*make_chain([TRANSFERS[:5], TRANSFERS[5:]])) == []


def test_an_unsent_transaction_breaks_validity_and_nothing_else() -> None:
    assert verdicts(*make_chain([TRANSFERS[:5]]), submitted=lambda raw: raw != TRANSFERS[2]) == ["validity"]


def test_a_repeated_transaction_breaks_exactly_once_and_nothing_else() -> None:
    assert verdicts(*make_chain([TRANSFERS[:5], TRANSFERS[:1]])) == ["exactly-once"]


def test_money_from_nowhere_breaks_supply(monkeypatch: pytest.MonkeyPatch) -> None:
    """A ledger whose state roots are right about money that should not be there."""

    def check(self: Replayer, *_: Any) -> None:
        raise ReplayFailed("supply", "supply is off by 5 units")

    monkeypatch.setattr(Replayer, "check", check)
    assert verdicts(*make_chain([TRANSFERS[:5]])) == ["supply"]


def test_the_audit_counts_the_money(monkeypatch: pytest.MonkeyPatch) -> None:
    view, head = make_chain([TRANSFERS[:5]])
    replayer = Replayer(GENESIS, LEDGER, lambda header: REWARD, LEDGER.decode)
    monkeypatch.setattr(replayer, "_supply", replayer._supply - 5)
    with pytest.raises(ReplayFailed, match="supply is off by 5 units") as caught:
        replayer.check(as_view(view), head, lambda raw: True)
    broken: Property = caught.value.broken
    assert broken == "supply"


# Liveness, in time and in views


def test_what_is_missing_at_the_end_breaks_liveness() -> None:
    world = small_world()
    idle, busy = (
        Liveness(lambda host: as_view(FakeView(GENESIS_HEAD, {}, {})), lambda w: "3 heads"),
        Liveness(lambda host: as_view(FakeView(GENESIS_HEAD, {}, {})), lambda w: ""),
    )
    for checker in (idle, busy):
        checker.finish(world)
    assert [violation.detail for violation in idle.violations] == ["3 heads"]
    assert busy.violations == []


class Restless:
    """Shows a view number and a final block that a test sets."""

    def __init__(self) -> None:
        self.number = 0
        _, self.finalized = make_chain([])

    def consensus(self) -> dict[str, int]:
        return {"view": self.number}


def test_a_protocol_that_changes_views_for_ever_breaks_its_bound() -> None:
    config = replace(QUICK, faults=(Impair(0, SECOND, loss_ppm=1),))
    view, world = Restless(), small_world()
    checker = BoundedViews(fake_subject(view, config), views_max=3)
    world.kernel.now = SECOND - 1
    view.number = 50
    checker.look(world)
    world.kernel.now = SECOND
    for number in (100, 103):
        view.number = number
        checker.look(world)
    assert checker.violations == []
    view.number = 104
    checker.look(world)
    checker.look(world)
    assert [violation.detail for violation in checker.violations] == [
        "4 undecided views since height 0; the limit is 3"
    ]


def test_every_decision_begins_the_count_anew() -> None:
    view, world = Restless(), small_world()
    checker = BoundedViews(fake_subject(view), views_max=3)
    _, head = make_chain([[]])
    for number in (0, 3):
        view.number = number
        checker.look(world)
    view.finalized = head
    for number in (3, 6):
        view.number = number
        checker.look(world)
    assert checker.violations == []
    assert checker.most == 3


def test_the_bound_on_views_follows_from_the_timeouts_and_the_committee() -> None:
    ids = [sha256(b"%d" % i).digest() for i in range(7)]
    genesis = make_genesis(replace(QUICK, nodes=7), ids)
    # 300 ms double twice to 1,200 ms, of which the calm takes four; two of seven may lie.
    assert -(-CALM_NS // (1_200 * MILLISECOND)) == 4
    assert views_max(genesis) == 2 + 4 + 2 + 3


# Forks and accountability


@pytest.mark.slow
def test_a_fork_by_conspirators_is_proved_against_them() -> None:
    spec = LiarSpec.of("equivocate", lie_percent=100, open_percent=0)
    simulation = Simulation(replace(QUICK, liars={0: spec, 3: spec}, settle=SECOND))
    simulation.run()
    broken = found(simulation)
    assert "agreement" in broken
    assert not {"accountability", "certificates", "no-false-accusation"} & set(broken)


def test_fork_by_wrong_quorum_convicts_no_node(monkeypatch: pytest.MonkeyPatch) -> None:
    """Two halves of an honest network, each of them a quorum: no signature contradicts another."""
    make = quorums.Committee.__init__

    def too_few(self: quorums.Committee, *arguments: Any, **turns: bool) -> None:
        make(self, *arguments, **turns)
        self.quorum = self.size // 2

    monkeypatch.setattr(quorums.Committee, "__init__", too_few)
    halves = Partition(0, ((0, 1), (2, 3)), lasting=3 * SECOND)
    simulation = Simulation(replace(QUICK, faults=(halves,), settle=SECOND))
    simulation.run()
    broken = found(simulation)
    assert "agreement" in broken
    assert broken["accountability"] == ["a fork at height 1 is proved against no node; expected proof against 2"]
    assert "signatures of only 2 of 4 validators" in broken["certificates"][0]


@pytest.mark.slow
def test_an_honest_node_that_is_convicted_breaks_accountability(monkeypatch: pytest.MonkeyPatch) -> None:
    """A replica that forgets what it committed to when the view changes: Castro & Liskov 1999, 4.4 forbids it."""
    start = ViewChanging.start

    def forgetfully(self: ViewChanging, view: int) -> None:
        held, self.core.prepared = self.core.prepared, None
        start(self, view)
        self.core.prepared = held

    monkeypatch.setattr(ViewChanging, "start", forgetfully)
    config = replace(QUICK, faults=(Crash(SECOND, 0, lasting=SECOND),))
    with pytest.raises(SelfCheckFailed, match="no lower lock"):
        Simulation(config).run()
    with without_self_checks():
        simulation = Simulation(config)
        simulation.run()
    details = found(simulation)["accountability"]
    assert all(detail.startswith("an honest node is convicted: committed in view 0") for detail in details)


@pytest.mark.slow
def test_a_view_that_starts_beside_what_was_prepared_is_found(monkeypatch: pytest.MonkeyPatch) -> None:
    """The new primary starts from genesis, whatever the VIEW-CHANGEs show: a block may be committed twice."""
    config = replace(QUICK, faults=(Crash(SECOND, 0, lasting=SECOND),), settle=SECOND)
    simulation = Simulation(config)
    simulation.run()
    assert found(simulation) == {}
    checker: Any = next(checker for checker in simulation.checkers if checker.name == "new-views")
    assert len(checker.invariant.seen) >= 3

    def from_genesis(self: ViewChanging, message: NewView) -> views.Base:
        return views.Base(0, self.core.chain.genesis.hash, None)

    monkeypatch.setattr(ViewChanging, "choose", from_genesis)
    simulation = Simulation(config)
    simulation.run()
    assert "starts view 1 from height 0, prepared is height" in found(simulation)["new-views"][0]


@pytest.mark.slow
def test_new_view_with_a_single_view_change_is_found(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(ViewChanging, "proves", lambda self, message: True)
    lies = {3: LiarSpec.of("forge", refused_percent=0, every_ms=50)}
    simulation = Simulation(replace(QUICK, liars=lies, settle=SECOND))
    simulation.run()
    assert any("by the word of 1 of 4" in detail for detail in found(simulation)["new-views"])


# Evidence, bans and memory bounds


@pytest.mark.slow
def test_an_equivocation_that_leaves_no_evidence_is_found(monkeypatch: pytest.MonkeyPatch) -> None:
    lies = replace(QUICK, liars={2: LiarSpec.of("equivocate", lie_percent=100, open_percent=100)})
    simulation = Simulation(lies)
    simulation.run()
    assert found(simulation) == {}
    monkeypatch.setattr(Ordering, "_accuse", lambda self, earlier, later: None)
    simulation = Simulation(lies)
    simulation.run()
    assert set(found(simulation)) == {"evidence"}
    assert "heard two prepares of replica 2 for view 0, height 1" in found(simulation)["evidence"][0]


def run_with_evidence(proof: Callable[[Simulation], bytes], accused: int) -> Simulation:
    """A run at whose end node 0 finds `proof` against `accused` among its evidence."""
    simulation = Simulation(QUICK)
    for _ in simulation.steps():
        pass
    node = simulation.world.hosts[0].node
    assert isinstance(node, Node)
    batch = Batch()
    held = proof(simulation)
    key = simulation.world.hosts[accused].node_id + sha256(held).digest()
    batch.put(Table.EVIDENCE, key, b"equivocation-prepare\0" + held)
    node.store.write(batch)
    simulation.finish()
    return simulation


def two_prepares(simulation: Simulation, signer: int) -> bytes:
    """By replica 1, signed by `signer`."""
    committee = simulation._any_honest().engine.core.committee  # type: ignore[attr-defined]
    sign = simulation._signers[signer]
    votes = []
    for block in (b"\1" * 32, b"\2" * 32):
        digest = committee.prepare_digest(Statement(0, 1, block))
        claim = SimpleNamespace(signature=sign.sign(digest))
        votes.append(Prepare(0, 1, block, 1, cast(Any, claim)))
    return encode_evidence(*votes)


@pytest.mark.slow
def test_evidence_against_an_honest_node_is_found() -> None:
    broken = found(run_with_evidence(lambda simulation: two_prepares(simulation, 1), accused=1))
    assert broken == {"no-false-accusation": ["n00 holds evidence of equivocation-prepare against an honest node"]}


@pytest.mark.slow
def test_evidence_that_convicts_another_node_is_found() -> None:
    broken = found(run_with_evidence(lambda simulation: two_prepares(simulation, 1), accused=3))
    assert "evidence of equivocation-prepare convicts a node other than the accused" in broken["no-false-accusation"]


@pytest.mark.slow
def test_invalid_evidence_is_found() -> None:
    forged = found(run_with_evidence(lambda simulation: two_prepares(simulation, 2), accused=1))
    assert "evidence of equivocation-prepare has an invalid signature" in forged["no-false-accusation"]
    empty = found(run_with_evidence(lambda simulation: b"", accused=1))
    assert any(" is invalid: " in detail for detail in empty["no-false-accusation"])


def test_a_validator_that_lost_its_disk_may_be_accused() -> None:
    subject = fake_subject(None, replace(QUICK, faults=(Crash(SECOND, 1, wipe=True, lasting=SECOND),)))
    assert subject.forgetful == {1}


@pytest.mark.slow
def test_an_honest_node_that_is_banned_by_another_is_found() -> None:
    simulation = Simulation(QUICK)
    world = simulation.world
    world.run_until(SECOND)
    node = world.hosts[0].node
    assert isinstance(node, Node)
    node.penalties.fault(world.hosts[2].node_id, "equivocation", proven=True)
    checker = next(checker for checker in simulation.checkers if isinstance(checker, NoHonestBan))
    checker.look(world)
    world.run_until(2 * SECOND)
    checker.look(world)
    assert [violation.node for violation in checker.violations] == [2]
    assert "banned by n00 for 300 s (equivocation 1)" in checker.violations[0].detail


@pytest.mark.slow
def test_every_measure_has_a_limit_and_an_excess_is_found_once() -> None:
    simulation = Simulation(QUICK)
    simulation.world.run_until(SECOND)
    subject = Subject(QUICK, simulation.genesis, view_of, cast(Any, None), lambda raw: True, lambda world: "")
    honest = MemoryBounds(subject)
    honest.look(simulation.world)
    assert honest.violations == []
    assert {"mempool.bytes", "gossip.0.seen", "pbft.slots", "gate.claims"} <= set(honest.most)
    assert all(size.limit > 0 for size in honest.most.values())
    greedy = MemoryBounds(subject, [lambda node: [Size("hoard", 11, 10)]])
    greedy.look(simulation.world)
    simulation.world.kernel.now += 2 * SECOND
    greedy.look(simulation.world)
    assert [violation.detail for violation in greedy.violations] == ["hoard is 11, above the limit of 10"] * 4


def test_only_checkers_that_need_messages_are_listeners() -> None:
    simulation = Simulation(QUICK)
    names = {cast(RunChecker, listener).name for listener in simulation.world.listeners}
    assert names == {"accountability", "evidence", "memory", "sync-requests"}


@pytest.mark.slow
def test_periodic_timers_reports_a_stopped_timer_and_a_long_period(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sync_handler, "REPEAT_INTERVAL", 60 * SECOND)
    monkeypatch.setattr(transactions, "SWEEP_INTERVAL", SECOND // 10)
    monkeypatch.setattr(TransactionHandler, "fired", lambda *_: None)
    simulation = Simulation(QUICK)
    simulation.run()
    late, stopped = found(simulation)["periodic-timers"][:2]
    assert late.startswith("its timer sync/repeat is due in ")
    assert stopped == "its timer transactions/sweep has stopped"


@pytest.mark.slow
def test_certificates_excuses_only_blocks_too_deep_for_their_own(monkeypatch: pytest.MonkeyPatch) -> None:
    """A late observer's only peer shows just its head's certificate."""
    config = replace(
        QUICK,
        nodes=6,
        observers=2,
        liars={5: LiarSpec.of("false-history", every=100, percent=0)},
        faults=(Crash(1, 4, "lose", 3 * SECOND), *(CutLink(3 * SECOND, 4, other, 7 * SECOND) for other in range(4))),
    )
    simulation = Simulation(replace(config, settings=(Setting("sync.descendants_max", 1),)))
    simulation.run()
    assert not found(simulation)
    finalize_one = Finality._finalize_one

    def without_certificate(self: Any, step: Header, descendants: tuple[Header, ...], proof: Any) -> None:
        finalize_one(self, step, descendants * 100, proof)

    monkeypatch.setattr(Finality, "_finalize_one", without_certificate)
    simulation = Simulation(config)
    simulation.run()
    assert "has no valid certificate" in found(simulation)["certificates"][0]


# Catching up after downtime


def left_behind(heights: Callable[[int, int], int]) -> list[int]:
    """Nodes found behind where, `seconds` after one was away from 1 s to 31 s, node `index` has this height."""
    away = (Crash(SECOND, 1, "clean", 30 * SECOND), SlowProcessor(0, 1, 100 * SECOND, times=9))
    subject = fake_subject(None, replace(QUICK, nodes=3, faults=away))
    world = small_world()

    def view_of(host: Any) -> Any:
        return SimpleNamespace(head=SimpleNamespace(number=heights(host.index, world.kernel.now // SECOND - 31)))

    checker = LeftBehind(replace(subject, view_of=view_of))
    for _ in range(70):
        world.run_until(world.kernel.now + SECOND)
        checker.look(world)
    return [violation.node for violation in checker.violations]


def test_left_behind_reports_only_a_node_that_never_catches_up() -> None:
    assert left_behind(lambda node, seconds: 1_000 + 5 * seconds if node != 1 or seconds > 15 else 100) == []
    assert left_behind(lambda node, seconds: 1_000 + 5 * seconds if node != 1 else 900 + 5 * seconds) == [1]


def test_a_gate_that_remembers_statements_without_their_signatures_is_found_out(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """No liar is needed: messages that all nodes have received are replayed with one signature bit changed."""

    def check(self: _TrueClaims, claims: Iterable[Claim], verifier: Verifier) -> None:
        for author, digest, signature in claims:
            if (author, digest) not in self._young and not verifier.holds(Claim(author, digest, signature)):
                raise PeerFault("bad-signature", "")
            self._young.add((author, digest))

    def gates() -> str:
        simulation = Simulation(replace(QUICK, workload=replace(QUICK.workload, count=2), duration=SECOND))
        simulation.run()
        return " ".join(found(simulation).get("true-signatures", ()))

    assert gates() == ""
    monkeypatch.setattr(_TrueClaims, "check", check)
    assert "its gate accepted prepare with one signature bit" in gates()


def test_hasty_clients_do_not_resubmit_accepted_transactions(monkeypatch: pytest.MonkeyPatch) -> None:
    """So a node that drops an accepted transaction is found. A payee may also spend at once, at another node."""
    hasty = replace(QUICK, workload=replace(QUICK.workload, count=8, hasty=True), duration=SECOND, settle=4 * SECOND)
    report = Simulation(hasty).run()
    assert (report.transactions, report.violations) == (8, [])
    assert report.refused["insufficient-funds"] > 0
    monkeypatch.setattr(TransactionHandler, "submit", lambda self, transaction: self._out.emit(Accepted(transaction)))
    simulation = Simulation(hasty)
    simulation.run()
    assert "are not executed" in found(simulation)["liveness"][0]
