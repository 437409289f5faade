"""Execution of a sweep's *cells* (single runs) on local cores or an existing dask scheduler.

A *sweep* runs one scenario for many parameter values and seeds; its `Plan` lists the cells. Each cell gives a `Row`, a
dict of columns, which the `Journal` writes to disk at once, so an interrupted sweep can resume. An exception or a dead
worker gives an error row and no retry within the call (on dask, set `distributed.scheduler.allowed-failures: 0`).

Each worker thread has one cell at a time, which bounds the number of futures and the loss from a crash. A cluster's
threads are counted every second, since a batch system adds and removes them.

Rows are comparable only if they come from the same code, yet workers come and go, and files are edited. So a worker
wraps each `run_cell` in checks, whose failure stops the sweep and leaves no row:

- `_run_if_same_code`, on dask only, compares Raclette's own version, `software()`.
- `_run_with_own_code` compares the user's code and data files with their hashes in `plan.code`.
"""

import logging
import pickle
import time
import traceback
from collections.abc import Callable, Iterator, Mapping, Sequence
from concurrent.futures import CancelledError
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from itertools import islice
from queue import Empty, SimpleQueue
from typing import Any

from raclette.lab.sweep.plan import Cell, Plan
from raclette.lab.sweep.results import Journal, Row, join_values_and_results
from raclette.lab.workers import Died, Workers
from raclette.primitives.errors import ConfigError, RacletteError
from raclette.sim.measured_code import MeasuredCode
from raclette.system.usage import usable_cores
from raclette.version import UNIDENTIFIED, software

# Seconds to wait for the scheduler.
CONNECT_S = 20
# Seconds between two counts of a cluster's threads.
RECOUNT_S = 1.0

RunCell = Callable[[Mapping[str, Any], tuple[tuple[str, Any], ...], int], Row]
"""`run(scenario, values, seed)` gives the results with these (dotted key, value) pairs set. It must be picklable."""


class SchedulerGone(RacletteError):
    """The scheduler stopped, or cannot be reached any more. What has finished is kept."""


@dataclass(frozen=True)
class _OtherCode:
    """A worker's answer in place of a row, if the user's code there is not the planned one."""

    difference: str


_Answer = Row | _OtherCode


@contextmanager
def connect_to_scheduler(scheduler: str) -> Iterator[Any]:
    """Yield a dask `Client` of the scheduler at that address. Raises ConfigError."""
    from distributed import Client

    with _silence_loggers(("distributed", "distributed.client")):
        try:
            client = Client(scheduler, timeout=CONNECT_S)
        except (OSError, ValueError) as error:
            raise ConfigError(f"--scheduler {scheduler}: {error}") from None
        with client:
            yield client


@contextmanager
def _silence_loggers(names: Sequence[str]) -> Iterator[None]:
    """Silence these loggers: dask logs a traceback for each reconnection attempt."""
    loggers = [logging.getLogger(name) for name in names]
    levels = [logger.level for logger in loggers]
    for logger in loggers:
        logger.setLevel(logging.CRITICAL)
    try:
        yield
    finally:
        for logger, level in zip(loggers, levels, strict=True):
            logger.setLevel(level)


def run_sweep(
    plan: Plan,
    journal: Journal,
    run: RunCell,
    *,
    scheduler: str | None = None,
    workers: int | None = None,
    progress: Callable[[Row], None] | None = None,
) -> None:
    """Run the cells that the journal lacks, calling `progress` with each saved row.

    Without a `scheduler`, use `workers` processes (None: one per core; 0: this process). Raises SchedulerGone, and
    ConfigError for a worker with other code.
    """
    missing = [cell for cell in plan.cells if cell.name not in journal.rows]

    def save_row(row: _Answer) -> None:
        if isinstance(row, _OtherCode):
            raise _changed_files_error(plan.code, row, on_cluster=scheduler is not None)
        journal.add(row)
        if progress is not None:
            progress(row)

    if not missing:
        return
    if scheduler is None:
        for row in _run_locally(plan, missing, run, usable_cores() if workers is None else workers):
            save_row(row)
        return
    # This sends nothing. It warns if the code depends on objects that exist only in this process.
    plan.code.send_to("the workers of dask")
    try:
        with connect_to_scheduler(scheduler) as client:
            _run_on_cluster(client, plan, missing, run, save_row)
    except CancelledError:
        kept = f"{len(journal.rows)} of {len(plan.cells)} runs are kept in {journal.directory}"
        raise SchedulerGone(
            f"the scheduler at {scheduler} has gone; {kept}, and the same command goes on from there"
        ) from None


def _run_locally(plan: Plan, cells: Sequence[Cell], run: RunCell, workers: int) -> Iterator[_Answer]:
    work = partial(_run_with_own_code, plan.code, run, plan.scenario)
    # `tie_to_process` only returns why workers could not load the same code from files, or "". If several
    # workers are wanted, `processes` warns of that reason, and raises ConfigError if Raclette's files were edited.
    count = plan.code.processes(min(workers, len(cells)))
    if not workers or plan.code.tie_to_process():
        yield from map(work, cells)
        return
    with Workers(work, count) as processes:
        for cell, row in processes.run(iter(cells)):
            yield _error_row(cell, f"KilledWorker: {row}") if isinstance(row, Died) else row


def _run_on_cluster(
    client: Any, plan: Plan, missing: list[Cell], run: RunCell, save_row: Callable[[_Answer], None]
) -> None:
    """Keep one cell submitted for each worker thread until all are done, and pass each answer to `save_row`."""
    from distributed import KilledWorker

    scenario = dict(plan.scenario)
    waiting = iter(missing)
    running: dict[Any, Cell] = {}  # by dask future
    finished: SimpleQueue[Any] = SimpleQueue()  # futures, put here by dask's callback thread
    threads, recount_at = 0, 0.0
    while True:
        if time.monotonic() >= recount_at:
            threads, recount_at = _count_threads(client), time.monotonic() + RECOUNT_S
        # Submit a cell for each idle thread, and one even without workers, so that an adaptive cluster starts one.
        for cell in islice(waiting, max(0, max(threads, 1) - len(running))):
            call = _pickled_call(_run_if_same_code, software(), plan.code, run, scenario, cell)
            # `pure=False` gives the task a new key. With a known key, dask could return another sweep's result.
            future = client.submit(pickle.loads, call, retries=0, pure=False)
            running[future] = cell
            future.add_done_callback(finished.put)
        if not running:
            return
        try:
            future = finished.get(timeout=RECOUNT_S)
        except Empty:
            continue
        if future.cancelled():
            # Only dask cancels futures, when it loses the scheduler.
            raise CancelledError
        cell, error = running.pop(future), future.exception()
        # `run_cell` catches the run's own exceptions, so any other error means that the run could not start.
        if error is not None and not isinstance(error, KilledWorker):
            raise _worker_version_error(client, error)
        save_row(future.result() if error is None else _error_row(cell, f"KilledWorker: {error}"))
        if error is not None:
            # Recount at once. Otherwise the next cell would queue behind another, on a worker that may die too.
            recount_at = 0.0


def _count_threads(client: Any) -> int:
    """Return the number of worker threads now. Raises CancelledError if the scheduler has gone."""
    if client.status != "running":
        raise CancelledError
    try:
        return int(sum(client.nthreads().values()))
    except OSError:
        raise CancelledError from None


def _pickled_call(function: Callable[..., object], *arguments: object) -> bytes:
    """Return bytes for which `pickle.loads` returns `function(*arguments)`.

    Dask passes them on unread, so a worker that lacks the function fails only this task, and the scheduler needs no
    Raclette.
    """
    from distributed.protocol.pickle import dumps

    class Call:
        def __reduce__(self) -> tuple[Callable[..., object], tuple[object, ...]]:
            return function, arguments

    return bytes(dumps(Call()))


def _run_if_same_code(
    expected_software: str, code: MeasuredCode, run: RunCell, scenario: Mapping[str, Any], cell: Cell
) -> _Answer:
    if software() != expected_software:
        raise ConfigError(f"it has Raclette {software()}")
    return _run_with_own_code(code, run, scenario, cell)


def _run_with_own_code(code: MeasuredCode, run: RunCell, scenario: Mapping[str, Any], cell: Cell) -> _Answer:
    """Run the cell, and check before and afterwards that the user's files are still the planned ones."""
    if difference := code.difference():
        return _OtherCode(difference)
    row = run_cell(run, scenario, cell)
    if difference := code.difference():  # the run may have imported an edited file
        return _OtherCode(difference)
    return row


def _changed_files_error(code: MeasuredCode, answer: _OtherCode, *, on_cluster: bool) -> ConfigError:
    """Explain a mismatch of the user's files: if the local ones still match the plan, a remote worker has others."""
    if on_cluster and not code.difference():
        return ConfigError(
            f"--scheduler: a worker has other custom code or data ({answer.difference}); expected the same files as "
            "here: code in its working directory or $RACLETTE_PATH, data at the same path. Restart the workers with "
            "them; the same command then resumes the sweep"
        )
    return ConfigError(
        f"a file was edited during the sweep ({answer.difference}); undo the edit and repeat the command to resume, "
        "or give another --out to measure the new version"
    )


def _worker_version_error(client: Any, error: BaseException) -> ConfigError:
    """Describe the workers with other code, after one has failed to start a cell with `error`."""
    # Each worker's address maps to its version, or to the exception raised while it imported `software`.
    versions = client.run(pickle.loads, _pickled_call(software), on_error="return")
    # The wording goes by the answer's type. The import fails without Raclette, and in the old release `UNIDENTIFIED`.
    templates = {ModuleNotFoundError: f"Raclette {UNIDENTIFIED} or none", str: "Raclette {}"}
    mismatches = [
        f"worker {address} has {templates[type(answer)].format(answer)}"
        for address, answer in sorted(versions.items())
        if type(answer) in templates and answer != software()
    ]
    more = f" ({len(mismatches)} of {len(versions)} workers differ)" if len(mismatches) > 1 else ""
    problem = mismatches[0] + more if mismatches else f"a worker cannot start a run ({type(error).__name__}: {error})"
    return ConfigError(
        f"--scheduler: {problem}; expected Raclette {software()}, as here. Install it and restart the workers; "
        "the same command then resumes the sweep"
    )


def run_cell(run: RunCell, scenario: Mapping[str, Any], cell: Cell) -> Row:
    """Run a cell and return its row; the column "error" has the traceback of an exception, or else ""."""
    try:
        results = run(scenario, cell.values, cell.seed)
    except Exception:
        return _error_row(cell, traceback.format_exc())
    # A result with the name of an identifying column is kept as `result.NAME`.
    return join_values_and_results(_identifying_columns(cell), {"error": ""} | results)


def _identifying_columns(cell: Cell) -> Row:
    return {"cell": cell.name, **dict(cell.values), "seed": cell.seed}


def _error_row(cell: Cell, why: str) -> Row:
    """Return the row of a failed run. "agreed" is the column that says whether all checks held."""
    return _identifying_columns(cell) | {"error": why, "agreed": False}
