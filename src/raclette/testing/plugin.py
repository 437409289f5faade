"""Plugin for pytest: the fixture `chain`, and chains that are restored when a scope ends.

pytest loads this module wherever Raclette is installed, so it uses only what every pytest and pluggy have, and does
nothing until a test makes a chain. The rest is in `restorer`.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import TYPE_CHECKING

import pytest

if TYPE_CHECKING:
    from raclette.testing.chain import Chain

_RESTORER_PLUGIN = "raclette.testing.keeper"
# Plugin managers of the runs in progress: one, unless a test runs tests.
_runs: list[pytest.PytestPluginManager] = []


@pytest.fixture(scope="session")
def chain() -> Iterator[Chain]:
    """Provide a chain for contracts with ten funded accounts. A test's changes are undone after it."""
    from raclette.testing.chain import Chain

    with Chain() as chain:
        yield chain


def pytest_configure(config: pytest.Config) -> None:
    """Record the start of a run."""
    _runs.append(config.pluginmanager)


def pytest_unconfigure(config: pytest.Config) -> None:
    """Record the end of a run. pytest also calls this if another plugin prevented `pytest_configure`."""
    if config.pluginmanager in _runs:
        _runs.remove(config.pluginmanager)


def keep_chains() -> None:
    """Restore chains in the current run from now on; fail the test if pytest is too old. Every new chain calls this."""
    if _runs and not _runs[-1].has_plugin(_RESTORER_PLUGIN):
        import pluggy

        # The hooks are wrappers of the kind that pluggy 1.2 introduced.
        for module, minimum in ((pytest, (7, 0)), (pluggy, (1, 2))):
            version = tuple(map(int, re.findall(r"\d+", module.__version__)[:2]))
            if version and version < minimum:
                old = f"{module.__name__} {module.__version__}"
                pytest.fail(f"{old} is too old for Raclette's chains: pip install 'pytest>=8'", pytrace=False)
        from raclette.testing.restorer import ChainRestorer

        _runs[-1].register(ChainRestorer(), _RESTORER_PLUGIN)
