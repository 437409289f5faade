"""What holds for the tests of every room."""

from pathlib import Path

import pytest
from hypothesis import HealthCheck, settings
from hypothesis.internal.conjecture import providers

from raclette.chain.compiled_functions import hash_quickly
from raclette.primitives.gc_tuning import collect_seldom

HERE = Path(__file__).parent

# However slow the machine, the same examples give the same answer; `--hypothesis-profile search` draws new ones.
settings.register_profile("same", deadline=None, suppress_health_check=[HealthCheck.too_slow], derandomize=True)
settings.register_profile("search", settings.get_profile("same"), derandomize=False)
settings.load_profile("same")


def pytest_sessionstart() -> None:
    """Hypothesis would parse all of Raclette for constants to draw: it takes seconds in each worker, and then examples
    depend on which modules a worker has imported."""
    if settings.get_current_profile_name() == "same":
        providers.is_local_module_file = lambda path: False


def pytest_collection(session: pytest.Session) -> None:
    """In a fresh clone the first process that reads a file compiles it for all: each begins somewhere else."""
    worker = getattr(session.config, "workerinput", None)
    if worker and session.config.args == [HERE.name]:
        rooms = sorted(str(path) for path in HERE.iterdir() if path.is_dir() or path.match("test_*.py"))
        first = int(worker["workerid"].removeprefix("gw")) * len(rooms) // worker["workercount"]
        session.config.args = rooms[first:] + rooms[:first]


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    items.sort(key=lambda item: item.path)


def pytest_collection_finish() -> None:
    """An eighth of the suite's time otherwise goes into looking for garbage, and a part into hashes."""
    collect_seldom()
    hash_quickly()
