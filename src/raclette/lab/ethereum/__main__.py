"""Runner for Ethereum's test fixtures: reports how many cases an EVM implementation passes."""

import argparse
import os
import signal
import sys
import time
from collections.abc import Iterator, Sequence
from itertools import islice
from pathlib import Path
from shlex import quote
from typing import NamedTuple

from raclette.lab.ethereum.block_cases import block_cases
from raclette.lab.ethereum.guard_pages import SIDES, fence
from raclette.lab.ethereum.reading import tests_in
from raclette.lab.ethereum.state_cases import state_cases
from raclette.lab.ethereum.transaction_cases import transaction_cases
from raclette.lab.ethereum.verdict import Case
from raclette.lab.workers import Died, each
from raclette.ledgers.evm.machines import MACHINES, MachineFactory, machine_called

# The JSON key that identifies each kind of fixture.
_KINDS = {"post": state_cases, "blocks": block_cases, "txbytes": transaction_cases}
# Most failures printed.
_SHOWN = 20


class Task(NamedTuple):
    """A fixture file, of whose cases with `only` in the name each `every`-th runs, with a CPU limit of `seconds`."""

    path: Path
    machine: str
    every: int
    only: str
    seconds: float


class Report(NamedTuple):
    """Results of one file. A failure is (case name, error)."""

    passed: int
    failures: list[tuple[str, str]]
    seconds: float


class _TooSlow(Exception):
    pass


def _cases_in(path: Path) -> Iterator[Case]:
    for name, test in tests_in(path):
        for key, cases in _KINDS.items():
            if key in test:
                yield from cases(name, test)


def _give_up(*_: object) -> None:
    raise _TooSlow


def run(task: Task) -> Report:
    """Run the cases of one file."""
    make, began = machine_called(task.machine), time.process_time()
    passed, failures = 0, []
    signal.signal(signal.SIGPROF, _give_up)
    try:
        chosen = [case for case in _cases_in(task.path) if task.only in case.name]
    except ValueError as error:
        return Report(0, [("", f"cannot be read: {error}")], 0)
    for case in islice(chosen, task.every - 1, None, task.every):
        wrong = _judge(case, make, task.seconds)
        if wrong is None:
            passed += 1
        else:
            failures.append((case.name, wrong))
    return Report(passed, failures, time.process_time() - began)


def _judge(case: Case, make: MachineFactory, seconds: float) -> str | None:
    try:
        signal.setitimer(signal.ITIMER_PROF, seconds)
        try:
            return case.run(make)
        finally:
            signal.setitimer(signal.ITIMER_PROF, 0)
    except _TooSlow:
        return f"not done after {seconds:g} s"
    except Exception as error:  # count it as a failure and continue
        return f"{type(error).__name__}: {error}"


def _options(arguments: Sequence[str] | None) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m raclette.lab.ethereum", description=__doc__)
    parser.add_argument("folder", type=Path, help="folder of test fixtures, or one fixture file")
    parser.add_argument("--machine", choices=MACHINES, default="plain")
    parser.add_argument("--every", type=int, default=1, metavar="N", help="run each N-th case only")
    parser.add_argument("--only", default="", metavar="TEXT", help="run cases with this in their name")
    parser.add_argument("--seconds", type=float, default=60, help="processor time that a case may take")
    parser.add_argument("--fence", choices=SIDES, help="put a guard page before or after each memory region")
    parser.add_argument("--jobs", type=int, default=os.cpu_count() or 1, help="processes")
    return parser.parse_args(arguments)


def _work_off(tasks: list[Task], jobs: int) -> Iterator[tuple[Path, Report]]:
    """Yield each file with its report and print progress. Ctrl-C stops early."""
    try:
        for done, (task, report) in enumerate(each(run, tasks, jobs), 1):
            if isinstance(report, Died):
                report = Report(0, [("", str(report))], 0)
            outcome = f"{report.passed} passed, {len(report.failures)} failed, {report.seconds:.1f} s"
            print(f"{done}/{len(tasks)} {task.path.name}: {outcome}", file=sys.stderr, flush=True)
            yield task.path, report
    except KeyboardInterrupt:
        return


def main(arguments: Sequence[str] | None = None) -> int:
    """Run the cases. Return 1 if one failed, 2 if there are none, 130 after Ctrl-C."""
    options = _options(arguments)
    if options.fence:
        fence(options.fence)
    files = [options.folder] if options.folder.is_file() else options.folder.rglob("*.json*")
    # Largest files first, to keep all cores busy until the end.
    paths = sorted(files, key=lambda path: (-path.stat().st_size, path))
    tasks = [Task(path, options.machine, options.every, options.only, options.seconds) for path in paths]
    reports = list(_work_off(tasks, options.jobs))
    failures = [(path, *failure) for path, report in reports for failure in report.failures]
    for path, name, wrong in failures[:_SHOWN]:
        again = f"make evm-tests MACHINE={options.machine} FOLDER={quote(str(path))} ONLY={quote(name)}"
        print(f"\n{name}\n  {wrong[:500]}\n  {again}")
    passed = sum(report.passed for _, report in reports)
    total = passed + len(failures)
    print(f"\n{passed} of {total} cases passed" if total else f"no cases in {options.folder}")
    if len(reports) < len(tasks):
        print(f"interrupted after {len(reports)} of {len(tasks)} files")
        return 130
    return 2 if not total else int(bool(failures))


if __name__ == "__main__":
    sys.exit(main())
