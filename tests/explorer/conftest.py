"""Fixture for the explorer tests: a development chain with one payment and one token contract."""

import pytest
from dev_world import World


@pytest.fixture
def world():
    world = World()
    world.paid = world.send(to=world.accounts[1], value=hex(25 * 10**17))
    world.token, world.interface = world.create("Token", "<b>Cheese</b>", "CHS")
    yield world
    world.close()
