"""Execution of one fixture file in a worker process.

This is not part of `__main__`, which a worker that is not forked cannot import.

A *fixture* is a JSON file of Ethereum's official tests. A *machine* is one of Raclette's EVM interpreters: "plain" runs
as Python, and "native" is compiled.
"""

import time
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from raclette.chain.compiled_functions import enable_compiled_functions
from raclette.lab.ethereum.block_cases import block_cases
from raclette.lab.ethereum.guard_pages import fence
from raclette.lab.ethereum.reading import tests_in
from raclette.lab.ethereum.state_cases import state_cases
from raclette.lab.ethereum.transaction_cases import transaction_cases
from raclette.lab.ethereum.verdict import Case
from raclette.ledgers.evm.machines import MachineFactory, machine_called
from raclette.system.signals import alarm

# The JSON key that identifies each kind of fixture.
_KINDS = {"post": state_cases, "blocks": block_cases, "txbytes": transaction_cases}


class Task(NamedTuple):
    """A fixture file, and how to select and run its cases."""

    path: Path
    machine: str
    every: int  # run only each n-th of the selected cases
    only: str  # select the cases with this text in their name
    seconds: float  # CPU time limit for one case
    fence: str | None = None  # put guard pages "before" or "after" the native machine's memory regions
    without: tuple[str, ...] = ()  # skip the cases with one of these texts in their name


class Report(NamedTuple):
    """Results of one file. A failure is (case name, error); `forks` are those under which the EVM ran."""

    passed: int
    failures: list[tuple[str, str]]
    seconds: float
    forks: frozenset[str] = frozenset()
    skipped: int = 0


class _TooSlow(Exception):
    pass


def _cases_in(path: Path) -> Iterator[Case]:
    for name, test in tests_in(path):
        for key, cases in _KINDS.items():
            if key in test:
                yield from cases(name, test)


def run(task: Task) -> Report:
    """Run the cases of one file."""
    if task.fence:
        fence(task.fence)  # applies to this whole process from now on
    if task.machine == "native":
        enable_compiled_functions()  # also test the compiled trie; runs of the plain machine test the Python one
    make_machine, began = machine_called(task.machine), time.process_time()
    passed, failures = 0, []
    try:
        chosen = [case for case in _cases_in(task.path) if task.only in case.name]
    except ValueError as error:
        return Report(passed=0, failures=[("", f"cannot be read: {error}")], seconds=0)
    not_skipped = [case for case in chosen if not any(text in case.name for text in task.without)]
    skipped, chosen = len(chosen) - len(not_skipped), not_skipped[task.every - 1 :: task.every]
    for case in chosen:
        failure = _run_case(case, make_machine, task.seconds)
        if failure is None:
            passed += 1
        else:
            failures.append((case.name, failure))
    forks = frozenset(case.fork for case in chosen if case.fork)
    return Report(passed, failures, time.process_time() - began, forks, skipped)


def _run_case(case: Case, make_machine: MachineFactory, seconds: float) -> str | None:
    """Run a case within its CPU time limit; return an error text, or None if it passes."""
    try:
        with alarm(seconds, _TooSlow, counts_cpu=True):
            return case.run(make_machine)
    except _TooSlow:
        return f"not done after {seconds:g} s"
    except Exception as error:  # count it as a failure and continue
        return f"{type(error).__name__}: {error}"
