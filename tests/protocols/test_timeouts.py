"""Tests of adaptive leader timeouts: they grow with outages and delay, and shrink once blocks are final again."""

from dataclasses import replace
from statistics import median

import pytest
from payment_latency import measure
from worlds import StoryWorld

from raclette.engine.message import Message, carries_block
from raclette.lab.hunt.engines.latency import Conditions, PaymentRun
from raclette.lab.hunt.engines.lies import Plan
from raclette.lab.hunt.engines.withheld_certificates import WITHHELD_CERTIFICATE
from raclette.primitives.units import MILLISECOND
from raclette.protocols.committee import Committee
from raclette.protocols.pbft.messages import NewView, Prepare, PrePrepare, ViewChange
from raclette.protocols.timeouts import SLOW_MAX, STALLED_MAX, Patience
from raclette.sim.harness.adapter import find_adapter
from raclette.sim.harness.replica import Replica


@pytest.mark.long
@pytest.mark.parametrize(
    ("protocol", "unit", "base", "lost"),
    [("pbft", "view_timeout", 100, "commit"), ("simplex", "delta", 40, "vote")],
)
def test_timeout_resets_within_a_few_blocks_after_long_outage(protocol: str, unit: str, base: int, lost: str) -> None:
    """Dozens of leaders were given up, though the cap is reached after two."""
    world = StoryWorld(protocol, **{f"{unit}_ms": base, f"{unit}_cap_ms": 4 * base})
    world.withhold(lost)
    world.submit(b"before")
    world.run_for(30 * 4 * base)
    assert all(replica.engine.status()[f"{unit}_ms"] == 4 * base for replica in world.replicas)
    world.heal()
    for number in range(4):
        world.submit(b"after %d" % number)
        assert world.run_until(lambda: world.included_everywhere(world.submitted), 40 * base)
    assert all(replica.engine.status()[f"{unit}_ms"] == base for replica in world.replicas)


@pytest.mark.slow
@pytest.mark.parametrize(("protocol", "unit", "base"), [("pbft", "view_timeout", 2_000), ("simplex", "delta", 500)])
def test_timeout_stays_long_enough_for_slow_messages(protocol: str, unit: str, base: int) -> None:
    """With hops of a second a decision takes three, and the timeouts that genesis gives are shorter."""
    world = StoryWorld(protocol, **{f"{unit}_ms": base, f"{unit}_cap_ms": 16 * base})
    world.delay = (1_000, 1_000)
    waits = []
    for number in range(8):
        world.submit(b"payment %d" % number)
        before = world.elapsed_ms
        assert world.run_until(lambda: world.included_everywhere(world.submitted), 60_000)
        waits.append(world.elapsed_ms - before)
        world.run_for(5_000)
    assert median(waits) == 3_000


@pytest.mark.slow
def test_faulty_primaries_cannot_raise_the_cap_of_view_timeouts() -> None:
    """Four of 13 lead the first views, show their blocks to too few, and hand the votes over again when it is late."""
    faulty = range(4)
    world = StoryWorld("pbft", 13, liars=faulty, checkers=(), view_timeout_ms=400, view_timeout_cap_ms=400)
    votes: dict[tuple[int, int], Prepare] = {}
    repeated = 0

    def overhear(replica: Replica, message: Message) -> None:
        nonlocal repeated
        if isinstance(message, Prepare) and message.sender not in faulty:
            votes[message.sender, message.view] = message
        elif isinstance(message, ViewChange) and message.sender not in faulty:
            for vote in votes.values():
                for receiver in world.replicas:
                    repeated += 1
                    world.tell(replica, receiver, vote)

    def twist(replica: Replica, message: Message) -> dict[int, list[Message]] | None:
        if isinstance(message, PrePrepare):
            return {place: [] for place in range(9, 13)}
        return None if isinstance(message, ViewChange | NewView) else {place: [] for place in range(13)}

    world.overhear, world.twist = overhear, twist
    world.submit(b"payment")
    assert world.run_until(lambda: world.included_everywhere(world.submitted), 10_000)
    assert repeated
    assert {replica.engine.status()["view_timeout_ms"] for replica in world.replicas} == {400}


@pytest.mark.slow
@pytest.mark.parametrize(("protocol", "unit"), [("pbft", "view_timeout"), ("simplex", "delta"), ("hotstuff", "delta")])
@pytest.mark.parametrize(("hop_ms", "offline"), [(250, ()), (1_000, (1,))])
def test_cap_rises_if_a_hop_exceeds_it(protocol: str, unit: str, hop_ms: int, offline: tuple[int, ...]) -> None:
    parameters = {f"{unit}_ms": 100, f"{unit}_cap_ms": 100}
    conditions = Conditions(hop_ms=hop_ms, offline=offline, payments=1, parameters=parameters)
    assert measure(protocol, conditions, limit_ms=70 * hop_ms).unfinished == 0


@pytest.mark.slow
@pytest.mark.parametrize(("protocol", "unit"), [("pbft", "view_timeout"), ("simplex", "delta"), ("hotstuff", "delta")])
def test_cap_rises_if_only_blocks_are_slow(protocol: str, unit: str) -> None:
    """Every replica has left a turn when its proposal arrives, so none votes."""
    world = StoryWorld(protocol, **{f"{unit}_ms": 100, f"{unit}_cap_ms": 100})

    def delays(sender: Replica, receiver: Replica, message: Message) -> bool:
        if carries_block(message):
            world.at(500 * MILLISECOND, world.arrival(sender, receiver, message))
        return carries_block(message)

    world.drops = delays
    world.submit(b"payment")
    assert world.run_until(lambda: world.included_everywhere(world.submitted), 6_000)


@pytest.mark.slow
def test_senate_cap_rises_if_a_hop_exceeds_it() -> None:
    """The first height takes dozens of rounds, and the next ones keep its timer."""
    world = StoryWorld("senate", round_timeout_ms=100, round_timeout_cap_ms=100)
    world.delay = (125, 125)
    for number, hops in enumerate((200, 40, 40)):
        world.submit(b"payment %d" % number)
        assert world.run_until(lambda: world.included_everywhere(world.submitted), hops * 125)


@pytest.mark.slow
@pytest.mark.parametrize(("nodes", "liars"), [(4, (1,)), (7, (1, 4)), (7, (4, 6)), (7, (2, 3)), (10, (1, 4, 7))])
def test_withheld_certificates_do_not_lengthen_delta_of_hotstuff(nodes: int, liars: tuple[int, ...]) -> None:
    adapter, parameters = find_adapter("hotstuff"), {"delta_ms": 500, "delta_cap_ms": 500 * (1 if nodes == 7 else 16)}
    plain = Conditions(nodes, 10, (), 8, 2_000 * len(liars), parameters).schedule(adapter, 1)
    plans = (Plan(0, 0, liar, WITHHELD_CERTIFICATE) for liar in liars)
    run = PaymentRun(replace(plain, liars=liars, steps=(*plain.steps, *plans)), adapter)
    run.run(2_000 * (2 * len(liars) + 2))
    assert run.waits.result().unfinished == 0
    for replica in run.world.alive:
        assert replica.engine.turns_lost == sum(view % nodes in liars for view in range(1, replica.engine.round))
        assert (replica.engine.delta.since, replica.engine.delta.ceiling_ms) == (0, parameters["delta_cap_ms"])


@pytest.mark.slow
def test_hotstuff_replica_with_short_delta_votes_after_its_timeout() -> None:
    """Replica 0 restarts with the base Delta after the others have adapted, and a quorum needs it."""
    world = StoryWorld("hotstuff", delta_ms=50, delta_cap_ms=50_000)
    world.delay = (400, 400)
    for number in range(2):
        world.submit(b"before %d" % number)
        assert world.run_until(lambda: world.included_everywhere(world.submitted), 60_000)
    for place in (0, 1):
        world.crash(place)
    world.restart(0)
    view_ms = 4 * world[2].engine.delta_ms
    assert view_ms >= 4 * 4 * world[0].engine.delta_ms
    for number in range(3):
        world.submit(b"after %d" % number)
        assert world.run_until(lambda: world.included_everywhere(world.submitted), 4 * view_ms)


def test_cap_rises_without_evidence_after_many_turns() -> None:
    patience = Patience(Committee([bytes((number,)) * 32 for number in range(4)], 1), 100, 100)
    for _ in range(2):
        patience.on_final()
        for turn in range(2 * STALLED_MAX - 1):
            patience.lengthen(turn)
    assert patience.ms == 100
    patience.lengthen(2 * STALLED_MAX)
    assert patience.ms == 200


def test_delay_is_confirmed_by_more_than_f_leaders_until_a_block_is_quick() -> None:
    patience = Patience(Committee([bytes((number,)) * 32 for number in range(7)], 1), 100, 200)
    assert [patience.confirms_delay(leader) for leader in (1, 2, 1, 2, 3)] == [False, False, False, False, True]
    patience.on_turn(1, 1)
    patience.on_final()
    assert patience.confirms_delay(1)
    patience.on_final()
    assert not patience.confirms_delay(1)


def test_cap_rises_only_after_one_honest_leader_has_lost_a_turn_as_long() -> None:
    committee = Committee([bytes((number,)) * 32 for number in range(7)], 1)
    patience = Patience(committee, 100, 200)
    patience.on_lost(1, 1)
    patience.lengthen(2)
    for turn, leader in ((1, 1), (2, 2), (3, 3), (2, 2), (3, 3)):
        patience.on_lost(turn, leader)
        assert patience.ceiling_ms == 200
    patience.on_lost(4, 4)
    assert patience.ceiling_ms == 400
    patience.on_final()
    assert (patience.ms, patience.ceiling_ms) == (100, 200)


def test_slow_leader_cannot_keep_the_timeout_long() -> None:
    patience = Patience(Committee([bytes((number,)) * 32 for number in range(4)], 1), 100, 10_000)
    patience.lengthen(1)
    finals = 0
    while patience.ms > 100:
        patience.on_turn(199, 200)
        patience.on_final()
        finals += 1
    assert finals == SLOW_MAX
