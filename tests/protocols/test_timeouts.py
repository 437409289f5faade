"""Tests of adaptive leader timeouts: they grow with outages and delay, and shrink once blocks are final again."""

from statistics import median

import pytest
from worlds import StoryWorld

from raclette.engine.message import Message
from raclette.protocols.committee import Committee
from raclette.protocols.pbft.messages import NewView, Prepare, PrePrepare, ViewChange
from raclette.protocols.timeouts import SLOW_MAX, Patience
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
