"""Parallel execution of a measurement's runs, with a check that all of them use the same code.

`MeasuredCode` is a fingerprint of the user's custom protocols, ledgers and data files, taken before the first run.
Checking it around each run keeps results from before and after an edit from being mixed.
"""

from collections.abc import Callable, Iterator
from functools import partial

from raclette.lab.workers import Died, each
from raclette.sim.measured_code import MeasuredCode


def run_with_code_check[Item, Result](code: MeasuredCode, run: Callable[[Item], Result], item: Item) -> Result:
    """Return `run(item)`. Raises ConfigError if this process's code differs from `code` before or after the run."""
    code.confirm()
    result = run(item)
    code.confirm()
    return result


def each_run[Item, Result](
    code: MeasuredCode, run: Callable[[Item], Result], items: list[Item], jobs: int
) -> Iterator[tuple[Item, Result | Died]]:
    """Yield each item with its result, or with `Died` if its worker died, from up to `jobs` processes.

    All runs stay in this process if a worker could not load the same code from files (`code.processes` decides that).
    Raises ConfigError if a fingerprinted file is edited meanwhile.
    """
    return each(partial(run_with_code_check, code, run), items, code.processes(min(jobs, len(items))))
