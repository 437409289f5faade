"""Tests of the worker pool: results, isolated worker deaths, and exit with the parent process."""

import multiprocessing
import os
import select
import signal
import sys
import time

import pytest

from raclette.lab.workers import Died, Workers, each
from raclette.primitives.errors import ConfigError

# Seconds after which a worker that should have gone is called left behind; it takes milliseconds.
GONE_S = 20


def halve(number: int) -> int:
    """Refuses what is odd."""
    if number == 6:
        os.kill(os.getpid(), signal.SIGKILL)
    if number % 2:
        raise ConfigError(f"{number}: accepted are even numbers")
    return number // 2


@pytest.mark.slow
def test_results_come_with_their_items_and_a_killed_worker_costs_one() -> None:
    found = dict(each(halve, [2, 4, 6, 8, 10], 2))
    assert {item: result for item, result in found.items() if item != 6} == {2: 1, 4: 2, 8: 4, 10: 5}
    assert isinstance(found[6], Died)
    assert "killed, perhaps out of memory" in str(found[6])


def test_worker_config_error_is_raised_in_parent() -> None:
    with pytest.raises(ConfigError, match="3: accepted are even numbers"):
        list(each(halve, [2, 3], 2))


def _uses_plain_streams(_: object) -> bool:
    return sys.stdout is sys.__stdout__ and sys.stderr is sys.__stderr__


def test_worker_does_not_write_through_the_wrappers_of_its_parent(capsys: pytest.CaptureFixture[str]) -> None:
    assert not _uses_plain_streams(None)
    with Workers(_uses_plain_streams, 1) as workers:
        assert list(workers.run(iter([1]))) == [(1, True)]


def _keep_two_busy(written: int) -> None:
    with Workers(time.sleep, 2) as workers:
        os.write(written, b"!")
        list(workers.run(iter([3_600, 3_600])))


def test_workers_exit_when_parent_is_killed() -> None:
    """A surviving worker would hold the other end of the pipe open."""
    read, written = os.pipe()
    parent = multiprocessing.get_context("fork").Process(target=_keep_two_busy, args=(written,))
    parent.start()
    os.close(written)
    assert os.read(read, 1) == b"!"
    parent.kill()
    parent.join()
    assert select.select([read], [], [], GONE_S)[0]
    assert os.read(read, 1) == b""
    os.close(read)
