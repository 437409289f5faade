"""Tests that the hunt varies every genesis parameter and includes committees too small to tolerate a liar."""

import pytest

from raclette.engine.parameter_bounds import accepts, boundary_values
from raclette.lab.hunt.boundary_values.run_schedule import draw_borders
from raclette.lab.hunt.engines.draw import draw_swarm
from raclette.lab.hunt.engines.schedule import fitted
from raclette.lab.hunt.nodes.draw import draw_config
from raclette.protocols import PROTOCOLS, find_protocol
from raclette.protocols.pbft import Parameters
from raclette.sim.harness.adapter import find_adapter


@pytest.mark.slow
@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_every_parameter_of_the_model_is_drawn_in_running_worlds_and_at_its_ends(protocol: str) -> None:
    model, adapter = find_protocol(protocol).parameters, find_adapter(protocol)
    schedules = [fitted(adapter, draw_swarm(adapter, seed), lambda schedule: schedule) for seed in range(400)]
    ids = [bytes((0xA0, number)) * 16 for number in range(10)]
    lived: dict[str, set[str]] = {}
    for schedule in schedules:
        given = adapter.parameters(schedule.parameters, ids[: schedule.nodes])
        assert accepts(model, given), given
        for name, value in given.items():
            lived.setdefault(name, set()).add(str(value))
    # No engine reads `renewal`: it has meaning only at a border, where the tactic `routines` sets it.
    names = set(model.model_fields) - {"renewal"}
    assert names <= set(lived)
    assert {schedule.nodes for schedule in schedules} >= {1, 2, 3, 4, 5, 7, 10}
    asked = {name for seed in range(12) for case in draw_borders(protocol, seed).cases for name in case.parameters}
    assert names - {"validators", "faults"} <= asked


@pytest.mark.slow
@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_full_node_schedules_draw_unusual_parameters(protocol: str) -> None:
    """Those of chains on which nothing happens have seeds of their own."""
    configs = [draw_config(protocol, seed).config for seed in range(250)]
    for config in configs:
        config.validate()
    lived = {name for config in configs for name in config.parameters}
    odd = set(find_adapter(protocol).odd_values) - {"idle_interval_ms", "mine_empty"}
    assert odd
    assert odd <= lived


def test_the_ends_of_a_range_are_among_the_values_worth_trying() -> None:
    values = boundary_values(Parameters)
    assert {1, 2, 4_095, 4_096} <= set(values["checkpoint_interval"])
    assert values["alternate"] == (False, True)
    assert "validators" not in values
