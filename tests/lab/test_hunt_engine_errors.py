"""Tests of the errors that the tactic `nodes` injects into engines."""

import json
import re
from typing import Any

import pytest

from raclette.engine.events import Event, Received
from raclette.lab.hunt.nodes import NodeSchedule, play
from raclette.lab.hunt.nodes.engine_errors import LASTING, TRANSIENT, EngineError
from raclette.lab.mutants.registry import find_mutant
from raclette.primitives.errors import ConfigError
from raclette.primitives.units import SECOND
from raclette.protocols.pbft.engine import PbftEngine
from raclette.sim.config import SimConfig, Workload
from raclette.sim.liars import LiarSpec
from raclette.sim.simulate import simulate

LIAR = 3


def failing(how: str, payments: int = 8, network: str = "lan") -> NodeSchedule:
    load = Workload(count=payments, interval=SECOND // 2)
    liars = {LIAR: LiarSpec.of("delay")} if how in LASTING else {}
    config = SimConfig(
        protocol="pbft", nodes=5, observers=1, network=network, workload=load, liars=liars, settle=60 * SECOND
    )
    return NodeSchedule(config, (EngineError(how, LIAR if liars else 4, times=payments),))


@pytest.mark.slow
@pytest.mark.parametrize("how", [*TRANSIENT, *LASTING])
def test_nodes_settle_after_injected_engine_errors(how: str) -> None:
    outcome = play(failing(how), "nodes")
    assert outcome.breaches == ()
    assert outcome.happened["engine-errors"] > 0


@pytest.mark.slow
def test_injected_errors_show_a_bug_of_the_engine_restart() -> None:
    with find_mutant("pbft", "R32").plant():
        assert "no-honest-ban" in play(failing("buffered", 40, "wan"), "nodes").checkers


@pytest.mark.slow
def test_error_that_is_not_injected_fails_the_run(monkeypatch: pytest.MonkeyPatch) -> None:
    handle = PbftEngine.handle

    def fail(self: PbftEngine, event: Event) -> Any:
        if isinstance(event, Received):
            raise OverflowError
        return handle(self, event)

    monkeypatch.setattr(PbftEngine, "handle", fail)
    breach = play(failing("after"), "nodes").breaches[0]
    assert breach.checker == "no-engine-error"
    assert re.search(r"^OverflowError: .* > test_hunt_engine_errors.py:\d+ fail\)$", breach.detail)

    chosen = SimConfig(workload=Workload(count=1), checkers=("agreement",), duration=2 * SECOND, settle=0)
    assert {found["checker"] for found in simulate(chosen).violations} == {"no-engine-error"}


def test_replay_keeps_engine_errors_and_refuses_unknown_ones() -> None:
    schedule = failing("buffered")
    values = json.loads(json.dumps(schedule.to_json()))
    assert NodeSchedule.from_json("pbft", values, "schedule") == schedule
    assert schedule.with_parts(schedule.errors).errors == ()  # without its liar
    values["engine_errors"][0]["how"] = "never"
    with pytest.raises(ConfigError, match=r"schedule.engine_errors.0.how: 'never'; accepted are before, after"):
        NodeSchedule.from_json("pbft", values, "schedule")
