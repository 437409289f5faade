"""Tests of `no-quorum` on whole nodes: a due block that does not come is reported, and a quiet or slow chain is not."""

from collections.abc import Container
from dataclasses import replace
from types import SimpleNamespace
from typing import Any

import pytest

from raclette.engine.events import Gathered, Received, Sealed
from raclette.node.health.condition_rules import RULES
from raclette.node.health.conditions import Conditions
from raclette.node.node import Node
from raclette.primitives.units import HOUR, SECOND
from raclette.protocols import PROTOCOLS
from raclette.protocols.hybrid.log import Log
from raclette.protocols.mining_patience import mining_report
from raclette.sim import config
from raclette.sim.config import SimConfig, Workload
from raclette.sim.faults import Crash, Fault
from raclette.sim.faults.clock import SkewClock
from raclette.sim.simulate import Simulation
from raclette.sim.wrapped_engine import bare_engine

MINED = {"nakamoto": {"block_interval_s": 1}, "ballot": {"block_interval_s": 1, "window_ms": 1_000}}
VOTED = [name for name in PROTOCOLS if name not in MINED]
BOARD = {"id": "board", "question": "Who?", "choices": ["Ann", "Bo"], "voters": "alloc"}
FOLLOWER, NODES = 4, 5


def network(protocol: str, seconds: int, *faults: Fault, **parameters: Any) -> SimConfig:
    """Return four validators or miners and a follower, without clients."""
    if protocol in MINED:
        parameters = {"mine_empty": False, **MINED[protocol], **parameters}
    idle = SimConfig(protocol, nodes=NODES, observers=1, workload=Workload(count=0), parameters=parameters)
    return replace(idle, faults=faults, duration=seconds * SECOND, settle=0)


def with_deadline(settings: SimConfig, seconds: int, monkeypatch: pytest.MonkeyPatch) -> SimConfig:
    """Return the network with a ledger that needs a block so many seconds after genesis."""
    settings = replace(settings, ledger="poll")
    ledger = type(Simulation(settings).world.hosts[0].node.ledger)
    monkeypatch.setattr(ledger, "next_deadline", lambda self, state: config.EPOCH_S + seconds)
    return settings


def stalls(settings: SimConfig, deaf: Container[int] = (), follower_offset: int = 0) -> list[str]:
    """Return for each node a + where `no-quorum` began and a - where it ended.

    In the seconds of `deaf`, links stay up, but engines get no messages and no nonces.
    """
    engine = type(bare_engine(Simulation(settings).world.hosts[0].node).engine)
    handle = engine.handle

    def handle_unless_deaf(self: Any, event: Any) -> Any:
        is_lost = world.kernel.now // SECOND in deaf and isinstance(event, Received | Gathered | Sealed)
        return () if is_lost else handle(self, event)

    watched: dict[Node, Conditions] = {}
    found, looked = [""] * NODES, -1
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(engine, "handle", handle_unless_deaf)
        simulation = Simulation(settings)
        world = simulation.world
        for _ in simulation.steps():
            if world.kernel.now // SECOND == looked:
                continue
            looked = world.kernel.now // SECOND
            for host in (host for host in world.hosts if host.alive):
                offset = follower_offset if host.index == FOLLOWER else 0
                facts = replace(host.node.view.facts(), now=world.kernel.now, clock_offset=offset)
                for condition, ended in watched.setdefault(host.node, Conditions(RULES)).look(facts):
                    if condition.name == "no-quorum":
                        found[host.index] += "-" if ended else "+"
    assert looked >= settings.duration // SECOND - 2
    return found


@pytest.mark.slow
@pytest.mark.parametrize("protocol", list(PROTOCOLS))
def test_overdue_idle_block_is_a_stall_until_it_comes(protocol: str) -> None:
    deaf = range(30, 170) if protocol in MINED else range(3, 45)
    assert stalls(network(protocol, deaf.stop + 35, idle_interval_ms=1_000), deaf) == ["+-"] * NODES


@pytest.mark.slow
@pytest.mark.parametrize("protocol", list(MINED))
def test_block_is_always_due_where_miners_never_pause(protocol: str) -> None:
    assert stalls(network(protocol, 130, mine_empty=True), range(25, 999)) == ["+"] * NODES


@pytest.mark.slow
@pytest.mark.parametrize("protocol", list(PROTOCOLS))
@pytest.mark.parametrize("reason", ["transaction", "height", "deadline", "none"])
def test_stall_needs_a_reason_for_a_block(protocol: str, reason: str, monkeypatch: pytest.MonkeyPatch) -> None:
    settings = network(protocol, 90 if protocol in MINED else 60)
    if reason == "transaction":
        settings = replace(settings, workload=Workload(count=1, start=SECOND))
    elif reason == "deadline":
        settings = with_deadline(settings, 3, monkeypatch)
    elif reason == "height":
        monkeypatch.setattr(config, "sample_parameters", lambda *_: {"elections": [BOARD | {"closes": 9}]})
        settings = replace(settings, ledger="poll")
    expected = "" if reason == "none" else "+"
    # The miners of a new chain are still searching.
    assert stalls(settings, range(999)) == ["" if protocol in MINED else expected] * FOLLOWER + [expected]


@pytest.mark.slow
@pytest.mark.parametrize("protocol", VOTED)
def test_block_that_fell_due_during_an_outage_is_awaited_from_the_start(protocol: str) -> None:
    outage = [Crash(SECOND, node, "clean", 130 * SECOND) for node in range(NODES)]
    assert stalls(network(protocol, 175, *outage, idle_interval_ms=60_000), range(999)) == ["+"] * NODES


@pytest.mark.slow
@pytest.mark.parametrize("protocol", list(PROTOCOLS))
def test_restarts_within_a_long_idle_interval_are_no_stall(protocol: str) -> None:
    restarts = [Crash((45 + 3 * node) * SECOND, node, "clean", SECOND) for node in range(FOLLOWER)]
    restarts.append(Crash(145 * SECOND, FOLLOWER, "clean", SECOND))
    assert stalls(network(protocol, 200, *restarts, idle_interval_ms=70_000)) == [""] * NODES


@pytest.mark.slow
@pytest.mark.parametrize("protocol", ["pbft", "senate"])
@pytest.mark.parametrize("reason", ["interval", "deadline"])
def test_block_that_is_due_only_by_a_wrong_clock_is_no_stall(
    protocol: str, reason: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    faults = SkewClock(SECOND, FOLLOWER, 48 * SECOND, HOUR), Crash(2 * SECOND, FOLLOWER, "clean", SECOND)
    settings = network(protocol, 95, *faults, idle_interval_ms=600_000 if reason == "interval" else 0)
    if reason == "deadline":
        settings = with_deadline(settings, 600, monkeypatch)
    assert stalls(settings, follower_offset=HOUR) == [""] * NODES
    # Without the peers' clocks, the report ends when the clock is corrected.
    assert stalls(settings)[FOLLOWER] == "+-"


@pytest.mark.slow
def test_hybrid_blocks_that_are_ordered_but_not_signed_are_a_stall(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Log, "_sign", lambda log, entry: None)
    assert stalls(network("hybrid", 50, idle_interval_ms=5_000)) == ["+"] * NODES


@pytest.mark.parametrize(
    ("times", "changes", "seconds"),
    [
        ([1] * 20, {}, 150),
        ([600] * 20, {}, 18_000),
        ([5] * 20 + [86_400], {}, 150),
        ([10] * 20, {"difficulty": 16}, 4_800),
        ([86_400] * 20, {"mines_empty": False}, 3_600),
        ([], {}, 3_600),
        ([], {"is_searching": False}, 150),
    ],
)
def test_patience_follows_the_pace_of_the_miners(times: list[int], changes: dict[str, Any], seconds: int) -> None:
    headers = [
        SimpleNamespace(number=index + 1, parent_hash=index - 1, timestamp=sum(times[:index]), difficulty=1)
        for index in range(len(times) + 1)
    ]
    chain = SimpleNamespace(head=headers[-1], header=headers.__getitem__)
    report = mining_report(chain, 5 * SECOND, **{"mines_empty": True, "is_searching": True, **changes})
    assert report.patience == seconds * SECOND
