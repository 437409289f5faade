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
def run_progress(title: str) -> Iterator["Callable[[Simulation], Simulation]"]:
    """Show that a run lasts. Yield a function that adds the progress of a simulation, and returns that simulation."""
    with waiting_line(title) as say:

        def follow(simulation: "Simulation") -> "Simulation":
            began = time.monotonic()
            if say is not None:
                simulation.on_slice = lambda: say(f"{title}: {_described(simulation, time.monotonic() - began)}")
            return simulation

        yield follow


def _described(simulation: "Simulation", seconds: float) -> str:
    virtual, done = f"{simulation.world.kernel.now / SECOND:,.1f} s of virtual time", simulation.progress
    if done == 1:
        return f"{virtual}; the network settles"
    return f"{virtual}, {done:.0%}; about {format_duration(seconds * (1 - done) / done)} left" if done else virtual
