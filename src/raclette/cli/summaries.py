"""Prints remarks that accompany a command's result, such as summaries and previews."""

from collections.abc import Iterable

from raclette.cli.output import errors, readable


def print_notes(lines: Iterable[str]) -> None:
    """Print lines on standard error, so that the command's result stays alone on standard output."""
    for line in lines:
        errors.print(readable(line), markup=False, soft_wrap=True)
