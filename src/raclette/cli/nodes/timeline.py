"""Timestamped progress lines for a command of several steps, with a status line while a step takes long."""

import threading
import time
from collections.abc import Callable

from rich.live import Live
from rich.text import Text

from raclette.cli.output import console

# Seconds without output after which the status line is printed, or redrawn on a terminal.
SILENCE_S = 1.5


class Timeline:
    """Context manager that prints events and, from its own thread, the status of a step. `quiet` prints nothing.

    On a terminal the status is one line that vanishes; in a pipe or file each update is a line of its own.
    """

    def __init__(self, quiet: bool) -> None:
        self._quiet = quiet
        self._start = self._last_output_at = time.perf_counter()
        self._status: Callable[[], str] = lambda: "starting"
        self._lock, self._ended = threading.Lock(), threading.Event()
        self._thread = threading.Thread(target=self._keep_reporting, name="timeline", daemon=True)
        self._live = Live(Text(), console=console, auto_refresh=False, transient=True)

    def __enter__(self) -> Timeline:
        if not self._quiet:
            if console.is_interactive:
                self._live.start()
            self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._ended.set()
        if not self._quiet:
            self._thread.join()
            self._live.stop()

    def print_event(self, text: str, style: str = "") -> None:
        """Print an event."""
        if not self._quiet:
            with self._lock:
                self._live.update(Text(), refresh=self._live.is_started)
                console.print(self._stamp_line(text, style), soft_wrap=True)

    def set_status(self, status: str | Callable[[], str]) -> None:
        """Set the status of the current step; a function is called on the timeline's thread."""
        self._status = (lambda: status) if isinstance(status, str) else status

    def _keep_reporting(self) -> None:
        while not self._ended.wait(self._last_output_at + SILENCE_S - time.perf_counter()):
            with self._lock:
                if time.perf_counter() - self._last_output_at < SILENCE_S:
                    continue
                line = self._stamp_line(f"… {self._status()}", "dim")
                if self._live.is_started:
                    self._live.update(line, refresh=True)
                else:
                    console.print(line, soft_wrap=True)

    def _stamp_line(self, text: str, style: str) -> Text:
        """Prefix the text with the elapsed time, and restart the wait for the next status line."""
        self._last_output_at = time.perf_counter()
        return Text.assemble((f"{self._last_output_at - self._start:6.1f} s", "dim"), "  ", (text, style))
