"""Fixture that gives each test its own development chain."""

import pytest
from dev_world import World


@pytest.fixture
def world():
    world = World()
    yield world
    world.close()
