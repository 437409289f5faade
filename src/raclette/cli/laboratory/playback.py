"""Options `--explore` and `--page`: playback of a run in the browser, from a self-contained HTML file.

`raclette sim` and `raclette hunt` use them. A `FilmRecorder` collects the log entries of a run, and a `Film` is the
recording that the page plays.
"""

import os
import sys
import webbrowser
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from raclette.cli.output import console
from raclette.cli.progress_bars import progress_bar
from raclette.cli.results import file_for
from raclette.primitives.errors import ConfigError

if TYPE_CHECKING:
    from raclette.explorer.film import Film, FilmRecorder
    from raclette.sim.log import Entry

Explore = Annotated[
    bool, typer.Option("--explore", help="Open the run in the browser: play, rewind and compare two nodes' views.")
]
Page = Annotated[
    Path | None, typer.Option(help="Write what --explore shows into this file (HTML), which opens offline.")
]
# Marker near the top of every page that Raclette writes.
_GENERATOR_MARKER = b'name="generator" content="Raclette"'
_TOP_BYTES = 1_000


class PlaybackFile:
    """Output file of a playback page. Created before the run, so that an unwritable path fails early."""

    def __init__(self, path: Path, *, opens: bool) -> None:
        """Raise ConfigError if the path is unwritable or holds an unrelated file."""
        file_for(path, "--page")
        if path.is_file() and path.stat().st_size and _GENERATOR_MARKER not in path.read_bytes()[:_TOP_BYTES]:
            raise ConfigError(f"--page {path}: the file exists and was not written by Raclette; choose another name")
        self.path = path
        self._should_open = opens
        self._opened = False

    def show(self, film: Film) -> None:
        """Write the page, and open it if requested and a browser exists. Raises OSError."""
        from raclette.explorer.film import draw_film

        self.path.write_text(draw_film(film), encoding="utf-8", newline="\n")
        self._opened = self._should_open and has_browser() and webbrowser.open(self.path.absolute().as_uri())

    def print_path(self) -> None:
        """Print the page's path."""
        hint = (
            "" if self._opened or not self._should_open else " (there is no browser here: open it where there is one)"
        )
        console.print(f"page: {self.path}{hint}", markup=False, soft_wrap=True)


def playback_file_for(name: str, page: Path | None, *, explore: bool) -> PlaybackFile | None:
    """Return the page's output, `name`.html by default, or None if no page was requested."""
    return PlaybackFile(page or Path(f"{name}.html"), opens=explore) if explore or page is not None else None


def has_browser() -> bool:
    """Return whether a graphical browser is likely; a text browser would hide the terminal output."""
    return sys.platform in ("darwin", "win32") or any(
        os.environ.get(name) for name in ("DISPLAY", "WAYLAND_DISPLAY", "BROWSER")
    )


@contextmanager
def filming(also: Callable[[Entry], None] | None = None, *, blocks: int = 0) -> Iterator[FilmRecorder]:
    """Yield a recorder for a simulation and show its height in a progress bar. `also` receives the same entries."""
    from raclette.explorer.film import FilmRecorder

    with progress_bar(elapsed=True) as progress:
        bar = progress.add_task("simulating", total=blocks or None)  # `blocks`: the expected height, or 0

        def on_entry(entry: Entry) -> None:
            if also is not None:
                also(entry)
            if entry.what == "head" and not progress.disable:
                progress.update(bar, completed=entry.detail["height"])

        yield FilmRecorder(on_entry)
