"""Configuration for all tests: Hypothesis profiles, order, speed settings, and the list of tests to mark as slow."""

import os
import random
import time
from collections.abc import Iterator
from pathlib import Path

import pytest
from findings import finding, findings_mode  # noqa: F401
from hypothesis import HealthCheck, settings
from hypothesis.internal.conjecture import providers
from jinja2 import FileSystemBytecodeCache
from process_state import restore_process_state  # noqa: F401

from raclette.chain.compiled_functions import enable_compiled_functions
from raclette.explorer import rendering
from raclette.primitives.gc_tuning import collect_only_new, collector_paused
from raclette.system.limits import raise_limit

# readline exports these to pytest's workers, and a console that finds them at its creation keeps that size for good.
os.environ.pop("COLUMNS", None)
os.environ.pop("LINES", None)

HERE = Path(__file__).parent
# A test without one of these marks is listed if it takes more CPU seconds, those of its child processes included.
COSTLY_MARKS, FAST_CPU_S = {"slow", "long", "end_to_end"}, 1.0

# Deterministic examples without deadlines, for slow machines too; `--hypothesis-profile search` draws new ones.
settings.register_profile("same", deadline=None, suppress_health_check=[HealthCheck.too_slow], derandomize=True)
settings.register_profile("search", settings.get_profile("same"), derandomize=False)
settings.load_profile("same")


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--shuffle", type=int, metavar="SEED", help="run the tests in the random order of this seed")
    modes = ("replay", "renew", "search")
    parser.addoption("--findings", choices=modes, default="replay", help="use of replay files: see tests/findings.py")


def pytest_configure() -> None:
    """Raise the limit of open files as the commands do: macOS allows only 256 by default."""
    raise_limit()


def pytest_sessionstart() -> None:
    """Stop Hypothesis from parsing Raclette for constants: it costs seconds and makes examples depend on imports."""
    if settings.get_current_profile_name() == "same":
        providers.is_local_module_file = lambda path: False


@pytest.hookimpl(wrapper=True)
def pytest_collection(session: pytest.Session):
    """Start each worker's collection at another folder, so that in a fresh clone each file is compiled only once.

    Garbage collection is paused meanwhile, since nearly all that is imported and collected stays until the end.
    """
    worker = getattr(session.config, "workerinput", None)
    if worker and session.config.args == [HERE.name]:
        rooms = sorted({str(HERE / file.relative_to(HERE).parts[0]) for file in HERE.rglob("test_*.py")})
        first = int(worker["workerid"].removeprefix("gw")) * len(rooms) // worker["workercount"]
        session.config.args = rooms[first:] + rooms[:first]
    with collector_paused():
        return (yield)


@pytest.hookimpl(wrapper=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]):
    """Give all workers the same order. The longest tests come first, so that no worker ends the run alone."""
    if config.getoption("--findings") != "replay":
        items[:] = [item for item in items if "findings_mode" in item.fixturenames]
    items.sort(key=lambda item: (not any(map(item.get_closest_marker, ("end_to_end", "timeout"))), item.path))
    yield
    if (seed := config.getoption("--shuffle")) is not None:
        random.Random(seed).shuffle(items)


def pytest_collection_finish() -> None:
    """Reduce garbage collection (an eighth of the suite's time otherwise) and enable compiled hashing."""
    os.environ.pop("PYTEST_ADDOPTS", None)  # this run's options are not for the runs that tests start
    collect_only_new()
    enable_compiled_functions()


@pytest.fixture(scope="session", autouse=True)
def _compile_templates_once(tmp_path_factory: pytest.TempPathFactory) -> Iterator[None]:
    """Share compiled templates between the explorers of this process: each would compile all of them."""
    make, cache = rendering.make_environment, FileSystemBytecodeCache(str(tmp_path_factory.mktemp("templates")))
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(rendering, "make_environment", lambda: make().overlay(bytecode_cache=cache))
        yield


def cpu_seconds(clock=time.process_time, times=os.times) -> float:
    """The defaults keep the clocks that tests replace."""
    return clock() + times().children_user + times().children_system


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item: pytest.Item):
    before = cpu_seconds()
    yield
    seconds = cpu_seconds() - before
    if seconds > FAST_CPU_S and not COSTLY_MARKS & {mark.name for mark in item.iter_markers()}:
        item.user_properties.append(("cpu_seconds", seconds))


def pytest_terminal_summary(terminalreporter) -> None:
    """List the tests that should be marked as slow. Their time depends on the machine, so it fails nothing."""
    costs = {report.nodeid: dict(report.user_properties) for report in terminalreporter.stats.get("passed", ())}
    if slow := sorted(((cost["cpu_seconds"], name) for name, cost in costs.items() if "cpu_seconds" in cost)):
        terminalreporter.section(f"over {FAST_CPU_S:g} s of CPU: mark as slow, unless it compiled or imported once")
        for seconds, name in reversed(slow):
            terminalreporter.line(f"{seconds:5.1f} s  {name}")
