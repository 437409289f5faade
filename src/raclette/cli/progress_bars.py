"""Progress bars on standard error, shown only on a terminal. `--json` keeps them, as it affects standard output."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING

from raclette.cli.output import errors

if TYPE_CHECKING:
    from rich.progress import Progress


def progress_bar(*, elapsed: bool = False, wanted: bool = True) -> Progress:
    """Return a transient progress bar that shows the time left, or the time `elapsed` if no end is known."""
    from rich.progress import (
        BarColumn,
        MofNCompleteColumn,
        Progress,
        TextColumn,
        TimeElapsedColumn,
        TimeRemainingColumn,
    )

    clock = TimeElapsedColumn() if elapsed else TimeRemainingColumn()
    columns = (TextColumn("{task.description}"), BarColumn(), MofNCompleteColumn(), clock)
    return Progress(*columns, console=errors, transient=True, disable=not wanted or not errors.is_terminal)


@contextmanager
def waiting_line(text: str) -> Iterator[Callable[[str], None] | None]:
    """Show the elapsed time beside a text. Yield the function that replaces the text; None without a terminal."""
    if not errors.is_terminal:
        yield None
        return
    from rich.progress import Progress, TextColumn, TimeElapsedColumn

    columns = TimeElapsedColumn(), TextColumn("{task.description}", markup=False)
    with Progress(*columns, console=errors, transient=True, refresh_per_second=4, redirect_stdout=False) as line:
        task = line.add_task(text, total=None)
        yield lambda later: line.update(task, description=later)
