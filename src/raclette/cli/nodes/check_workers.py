"""Worker processes and progress bar of the verification in `raclette db check` and `raclette db restore`.

Each worker opens the database read-only and verifies ranges of blocks. If one dies, fails or finds the database
changed, the command verifies the remaining ranges itself, so the result never depends on the workers.
"""

import pickle
import tempfile
from collections.abc import Callable, Generator, Mapping
from contextlib import closing
from dataclasses import dataclass
from functools import cached_property, partial
from hashlib import sha256
from itertools import islice
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from raclette.chain.verify_blocks import CheckPlan, RangeReport, Reports, VerifyRange, split, verify_in_turn
from raclette.cli.output import errors
from raclette.node.database_check import CheckedChain, range_verifier
from raclette.primitives.errors import StoreRefused
from raclette.store.contract import Reader, Table
from raclette.store.rocks import RocksStore
from raclette.store.view import View
from raclette.system.usage import usable_cores

if TYPE_CHECKING:
    from rich.progress import Progress

# Starting a worker takes about as long as verifying this many ranges of empty blocks.
RANGES_PER_WORKER_MIN = 10
# Each worker has its own interpreter and database cache, and a machine with many cores may grant little memory.
DEFAULT_WORKERS_MAX = 4
# Workers read the pickled `OpenChain` from this file. If it were passed as an argument, a large genesis would block the
# command at the start of each worker until that worker had read it.
_OPEN_CHAIN_FILE = "open-chain"

Jobs = Annotated[
    int | None,
    typer.Option(
        "--jobs",
        min=1,
        help=f"Processes that verify blocks (default: one per core, up to {DEFAULT_WORKERS_MAX}, on a long chain).",
    ),
]
OpenChain = Callable[[RocksStore], CheckedChain]


def plan_check(
    store: RocksStore, open_chain: OpenChain, rows_max: Mapping[Table, int], jobs: int | None, progress: Progress
) -> CheckPlan:
    """Return a plan that uses `jobs` processes and adds a bar to `progress`.

    `open_chain` must be picklable, since the workers call it too. `rows_max` has upper bounds of the tables' row
    counts, which save counting them.
    """
    bar, shown_stage = progress.add_task("opening the chain", total=None), ""

    def show(stage: str, done: int, total: int | None) -> None:
        nonlocal bar, shown_stage
        if stage != shown_stage:  # each stage has its own speed
            progress.remove_task(bar)
            bar, shown_stage = progress.add_task(f"verifying {stage}", total=total, completed=done), stage
        progress.update(bar, completed=done)

    return CheckPlan(verify_ranges=partial(_verify_ranges, store, open_chain, jobs), progress=show, rows_max=rows_max)


def _verify_ranges(
    store: RocksStore, open_chain: OpenChain, jobs: int | None, verify: VerifyRange, numbers: range
) -> Reports:
    """Split the block `numbers` into ranges, and yield their reports in order. `verify` does what workers do not."""
    ranges_per_worker = 1 if jobs else RANGES_PER_WORKER_MIN
    worker_limit = jobs or min(usable_cores(), DEFAULT_WORKERS_MAX)
    # Use only as many workers as there are ranges for.
    worker_count = len(list(islice(split(numbers), ranges_per_worker * worker_limit))) // ranges_per_worker
    if worker_count > 1:
        from raclette.lab.workers import WorkerDied

        try:
            with closing(_from_workers(store, open_chain, worker_count, numbers)) as reports:
                for verified_range, report in reports:
                    yield report
                    numbers = numbers[len(verified_range) :]  # the blocks that remain if the workers fail
        except (WorkerDied, StoreRefused, OSError) as error:
            errors.print(f"continuing in one process: {error}", markup=False, soft_wrap=True)
    yield from verify_in_turn(verify, numbers)


def _from_workers(
    store: RocksStore, open_chain: OpenChain, worker_count: int, numbers: range
) -> Generator[tuple[range, RangeReport]]:
    """Yield each range with its report, in order. Raises WorkerDied, StoreRefused, OSError."""
    from raclette.lab.workers import WorkerDied, Workers

    buffered: dict[range, RangeReport] = {}  # reports that arrived ahead of their turn
    # A read-only store creates a scratch folder, a `View`. Killed workers cannot remove theirs, so they create them
    # inside this one, which the command removes.
    with closing(View(store.path)) as view:
        (view.folder / _OPEN_CHAIN_FILE).write_bytes(pickle.dumps(open_chain))
        worker = _Worker(store.path, view.folder, _fingerprint(store))
        # `embedded` starts new interpreters, since a fork would inherit RocksDB's locks without its threads.
        with Workers(worker.verify, worker_count, embedded=True) as workers:
            answers = workers.run(split(numbers))
            for next_range in split(numbers):
                while next_range not in buffered:
                    finished_range, answer = next(answers)
                    if not isinstance(answer, RangeReport):
                        raise WorkerDied(f"blocks {finished_range[-1]:,} to {finished_range[0]:,}: {answer}")
                    buffered[finished_range] = answer
                yield next_range, buffered.pop(next_range)


def _fingerprint(store: Reader) -> bytes:
    """Return a digest that changes when a node adds, finalises, indexes or prunes a block."""
    digest = sha256()
    for key, value in store.scan(Table.META):
        digest.update(key + value)
    return digest.digest()


@dataclass
class _Worker:
    """The state of a worker process, which keeps the database open until it is killed."""

    database: Path
    scratch: Path
    fingerprint: bytes

    def verify(self, numbers: range) -> RangeReport | str:
        """Return the report of a range, or why there is none."""
        try:
            return self._verifier(numbers)
        except Exception as error:  # if the range is the cause, the command meets the error again
            return str(error) or type(error).__name__

    @cached_property
    def _verifier(self) -> VerifyRange:
        tempfile.tempdir = str(self.scratch)  # the read-only store creates its scratch folder there
        store = RocksStore(self.database, read_only=True)
        if _fingerprint(store) != self.fingerprint:
            raise StoreRefused(
                "a running node has changed the database during the check; stop the node so that the check can use "
                "all cores"
            )
        # The command that started this worker has written the file, into its own temporary folder.
        open_chain: OpenChain = pickle.loads((self.scratch / _OPEN_CHAIN_FILE).read_bytes())
        return range_verifier(open_chain(store))
