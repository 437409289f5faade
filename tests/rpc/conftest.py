"""Shared pytest fixture of the RPC tests: a fresh server for each test that requests it."""

from collections.abc import Iterator

import pytest
from rpc_world import World, serve


@pytest.fixture
def world() -> Iterator[World]:
    yield from serve()
