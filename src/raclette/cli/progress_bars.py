"""Progress bars on standard error, shown only on a terminal. `--json` keeps them, as it affects standard output."""

from typing import TYPE_CHECKING

from raclette.cli.output import errors

if TYPE_CHECKING:
    from rich.progress import Progress


def progress_bar(*, elapsed: bool = False, wanted: bool = True) -> "Progress":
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
