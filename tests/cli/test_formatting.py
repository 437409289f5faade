"""Tests of the text that names the current leader, for the status of every protocol."""

from typing import Any

import pytest

from raclette.cli.formatting import whose_turn
from raclette.exams.protocols import world_of
from raclette.protocols import PROTOCOLS


@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_whose_turn_knows_the_status_of_each_protocol_with_and_without_a_seat(protocol: str) -> None:
    world = world_of(protocol)
    world.boot()
    status: dict[str, Any] = dict(world[0].engine.status())
    assert isinstance(whose_turn(status, {}), str)
    if "own_seats" in status:
        assert whose_turn(status | {"own_seats": 0}, {})
        assert whose_turn(status | {"own_seats": 0, "leader": None}, {})
