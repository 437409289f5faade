"""Configuration for all tests: Hypothesis profiles, collection order and speed settings."""

from pathlib import Path

import pytest
from hypothesis import HealthCheck, settings
from hypothesis.internal.conjecture import providers

from raclette.chain.compiled_functions import enable_compiled_functions
from raclette.primitives.gc_tuning import collect_seldom

HERE = Path(__file__).parent

# Deterministic examples without deadlines, for slow machines too; `--hypothesis-profile search` draws new ones.
settings.register_profile("same", deadline=None, suppress_health_check=[HealthCheck.too_slow], derandomize=True)
settings.register_profile("search", settings.get_profile("same"), derandomize=False)
settings.load_profile("same")


def pytest_sessionstart() -> None:
    """Stop Hypothesis from parsing Raclette for constants: it costs seconds and makes examples depend on imports."""
    if settings.get_current_profile_name() == "same":
        providers.is_local_module_file = lambda path: False


def pytest_collection(session: pytest.Session) -> None:
    """Start each worker's collection at another folder, so that in a fresh clone each file is compiled only once."""
    worker = getattr(session.config, "workerinput", None)
    if worker and session.config.args == [HERE.name]:
        rooms = sorted(str(path) for path in HERE.iterdir() if path.is_dir() or path.match("test_*.py"))
        first = int(worker["workerid"].removeprefix("gw")) * len(rooms) // worker["workercount"]
        session.config.args = rooms[first:] + rooms[:first]


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    items.sort(key=lambda item: item.path)


def pytest_collection_finish() -> None:
    """Reduce garbage collection (an eighth of the suite's time otherwise) and enable compiled hashing."""
    collect_seldom()
    enable_compiled_functions()
