"""Shared pytest fixtures of the ledger tests."""

from functools import partial

import pytest
from evm_world import World

from raclette.ledgers.evm.machines import MACHINES


@pytest.fixture(params=MACHINES)
def world(request):
    """Provide a factory of EVM test worlds, once for each EVM implementation: all must give the same results."""
    return partial(World, request.param)
