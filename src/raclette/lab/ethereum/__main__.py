"""Runner for Ethereum's test fixtures: reports how many cases an EVM implementation passes."""

# A "machine" is one of Raclette's two EVM interpreters: "plain" runs as Python, "native" is compiled to machine code.
import argparse
import sys
from collections.abc import Iterator, Sequence
from pathlib import Path

from raclette.lab.ethereum.case_files import Report, Task, run
from raclette.lab.ethereum.guard_pages import SIDES
from raclette.lab.ethereum.reading import FORKS
from raclette.lab.workers import Died, each
from raclette.ledgers.evm.forks import NEWEST
from raclette.ledgers.evm.machines import MACHINES
from raclette.ledgers.evm.native.machine import kernels
from raclette.primitives.errors import CodeUnavailable
from raclette.store.files import visible
from raclette.system.shell import quote
from raclette.system.usage import usable_cores

# Most failures printed.
_FAILURES_SHOWN = 20


def _options(arguments: Sequence[str] | None) -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="python -m raclette.lab.ethereum", description=__doc__)
    parser.add_argument("folders", type=Path, nargs="+", metavar="FOLDER", help="folder of fixtures, or one file")
    parser.add_argument("--machine", choices=MACHINES, default="plain")
    parser.add_argument("--every", type=int, default=1, metavar="N", help="run only every N-th case")
    parser.add_argument("--only", default="", metavar="TEXT", help="run only cases whose name contains TEXT")
    parser.add_argument(
        "--without", action="append", default=[], metavar="TEXT", help="skip cases whose name contains TEXT"
    )
    parser.add_argument("--seconds", type=float, default=60, help="processor time that a case may take")
    parser.add_argument("--fence", choices=SIDES, help="put a guard page before or after each memory region")
    parser.add_argument("--jobs", type=int, default=usable_cores(), help="number of worker processes")
    return parser.parse_args(arguments)


def _run_files(tasks: list[Task], jobs: int) -> Iterator[tuple[Path, Report]]:
    """Yield each file with its report and print progress. Ctrl-C stops early."""
    try:
        # `each` runs the tasks in worker processes, and yields `Died` in place of the result of a crashed worker.
        for done, (task, report) in enumerate(each(run, tasks, jobs), 1):
            if isinstance(report, Died):
                report = Report(passed=0, failures=[("", str(report))], seconds=0)
            outcome = f"{report.passed} passed, {len(report.failures)} failed, {report.seconds:.1f} s"
            print(f"{done}/{len(tasks)} {task.path.name}: {outcome}", file=sys.stderr, flush=True)
            yield task.path, report
    except KeyboardInterrupt:
        return


def _files_in(folder: Path) -> set[Path]:
    """Return the fixture files below `folder`, also gzipped ones but no hidden ones; or itself if it is a file."""
    return {folder} if folder.is_file() else {path for path in visible(folder, "**/*.json*") if path.is_file()}


def main(arguments: Sequence[str] | None = None) -> int:
    """Run the cases. Return 1 if one failed, 2 if a folder has none or the machine is missing, 130 after Ctrl-C."""
    options = _options(arguments)
    try:
        if options.machine == "native":
            kernels()  # load the compiled code now, to fail before any worker starts
    except CodeUnavailable as error:
        print(f"the native machine cannot run: {error}")
        return 2
    files = {folder: _files_in(folder) for folder in options.folders}
    # Largest files first, to keep all cores busy until the end.
    paths = sorted(set[Path]().union(*files.values()), key=lambda path: (-path.stat().st_size, path))
    settings = options.machine, options.every, options.only, options.seconds, options.fence, tuple(options.without)
    tasks = [Task(path, *settings) for path in paths]
    reports = list(_run_files(tasks, options.jobs))
    failures = [(path, *failure) for path, report in reports for failure in report.failures]
    for path, name, message in failures[:_FAILURES_SHOWN]:
        rerun_command = f"make evm-tests MACHINE={options.machine} FOLDER={quote(str(path))} ONLY={quote(name)}"
        print(f"\n{name}\n  {message[:500]}\n  {rerun_command}")
    passed = sum(report.passed for _, report in reports)
    total = passed + len(failures)
    print(f"\n{passed} of {total} cases passed on the {options.machine} machine")
    if skipped := sum(report.skipped for _, report in reports):
        print(f"{skipped} cases skipped: {', '.join(options.without)}")
    if len(reports) < len(tasks):
        print(f"interrupted after {len(reports)} of {len(tasks)} files")
        return 130
    if total and not any(FORKS.get(fork) == NEWEST for _, report in reports for fork in report.forks):
        print(f"note: no case ran under {NEWEST.name.title()}, the fork that new chains use")
    with_cases = {path for path, report in reports if report.passed or report.failures}
    empty = [folder for folder, folder_files in files.items() if not folder_files & with_cases]
    for folder in empty:
        print(f"no cases in {folder}")
    return 2 if empty else int(bool(failures))


if __name__ == "__main__":
    sys.exit(main())
