"""The runs of one measurement, each with the same code, in as many processes as that code allows."""

from collections.abc import Callable, Iterator
from functools import partial

from raclette.lab.workers import Died, Item, Result, each
from raclette.sim.measured_code import MeasuredCode


def run_confirmed(code: MeasuredCode, run: Callable[[Item], Result], item: Item) -> Result:
    """Return `run(item)`. Raises ConfigError if this process has other code before it or after it."""
    code.confirm()
    result = run(item)
    code.confirm()
    return result


def each_run(
    code: MeasuredCode, run: Callable[[Item], Result], items: list[Item], jobs: int
) -> Iterator[tuple[Item, Result | Died]]:
    """Yield each item with its result, from up to `jobs` processes. Raises ConfigError after an edit."""
    return each(partial(run_confirmed, code, run), items, code.processes(min(jobs, len(items))))
