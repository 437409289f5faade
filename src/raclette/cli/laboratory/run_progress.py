"""The progress of a single simulation in a terminal: its virtual time, and an estimate of the real time left."""

import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING

from raclette.cli.formatting import format_duration
from raclette.cli.progress_bars import waiting_line
from raclette.primitives.units import SECOND

if TYPE_CHECKING:
    from raclette.sim.simulate import Simulation


@contextmanager
def run_progress(title: str) -> Iterator[Callable[[Simulation], Simulation]]:
    """Show a status line with `title` while the context lasts.

    Yields a function that makes a simulation report its progress on that line, and returns the same simulation.
    """
    with waiting_line(title) as set_text:

        def follow(simulation: Simulation) -> Simulation:
            began = time.monotonic()
            if set_text is not None:  # None without a terminal
                simulation.on_slice = lambda: set_text(
                    f"{title}: {_describe_progress(simulation, time.monotonic() - began)}"
                )
            return simulation

        yield follow


def _describe_progress(simulation: Simulation, elapsed_s: float) -> str:
    virtual, fraction_done = f"{simulation.world.kernel.now / SECOND:,.1f} s of virtual time", simulation.progress
    if fraction_done == 1:
        return f"{virtual}; the network settles"
    return (
        f"{virtual}, {fraction_done:.0%}; about {format_duration(elapsed_s * (1 - fraction_done) / fraction_done)} left"
        if fraction_done
        else virtual
    )
