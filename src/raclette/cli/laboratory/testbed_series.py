"""`raclette lab testbed --over`: runs on real processes one after the other, over a grid of values and seeds.

It reuses the simulator's sweep (`run_sweep`), but starts real nodes for each run. Say that one --over option varies the
number of nodes over 4 and 7, with three seeds. The option is an *axis*, and 4 and 7 are its *points*. The `Plan` has
six *cells*, one for each run. A cell's result is a *row*; the `Journal` stores the rows, so that a series can resume.

Real processes *skip* the parts of a scenario that they cannot reproduce. `not_done` lists these, which depend on:

- `emulates`: whether the nodes run in network namespaces, which can add delays, loss and partitions.
- `neighbours`: the policy by which the tracker, the peer discovery server, assigns each node its peers.
"""

import asyncio
import tempfile
import time
from collections.abc import Callable, Coroutine, Iterable, Mapping
from contextlib import ExitStack
from pathlib import Path
from typing import TYPE_CHECKING, Any

from raclette.cli.progress_bars import progress_bar
from raclette.lab.testbed.namespaces import Namespaces
from raclette.lab.testbed.skipped import applied, not_done
from raclette.primitives.errors import ConfigError, RacletteError
from raclette.primitives.units import SECOND
from raclette.store.times import format_time

if TYPE_CHECKING:
    from raclette.cli.laboratory.grid import Grid
    from raclette.lab.sweep import Axis, Cell, Journal, Plan
    from raclette.lab.sweep.results import Row
    from raclette.lab.testbed.run import RunResult
    from raclette.sim.config import SimConfig

type RunOnce = Callable[[SimConfig, Path, Path | None], Coroutine[Any, Any, RunResult]]
"""`run(config, folder, profiles)`: one run, whose files go into `folder`. `profiles` is None for no profiling."""

# Seconds to start and stop a network, until a run has shown how long it takes.
DEFAULT_OVERHEAD_S = 5.0
DAY_S = 86_400


class Series:
    """Runs the cells of a grid that have no result yet.

    `keep` is the folder for the runs' files (default: temporary), and `profiles` the folder for profiler output. In
    both, each cell gets a subfolder: `run-1` and so on.
    """

    def __init__(self, grid: Grid, run: RunOnce, *, keep: Path | None = None, profiles: Path | None = None) -> None:
        self._grid, self._run = grid, run
        self._keep, self._profiles = keep, profiles
        # Each cell's position in the grid's plan, counted from 1.
        self._run_numbers = {(cell.values, cell.seed): number for number, cell in enumerate(grid.plan.cells, 1)}
        self._forecast = Forecast({cell.name: self._seconds(cell) for cell in grid.plan.cells})
        self._set_status: Callable[[str], None] = lambda text: None  # `work` connects it to the progress bar

    def work(self, plan: Plan, journal: Journal) -> None:
        """Execute the runs in sequence; an error becomes a row and the series continues."""
        from raclette.lab.sweep import run_sweep

        # `plan` has the grid's cells in the same order, but under other names if an earlier release began the series.
        # The journal uses the names of `plan`, and the forecast those of the grid.
        for stored, cell in zip(plan.cells, self._grid.plan.cells, strict=True):
            if stored.name in journal.rows:
                self._forecast.forget(cell.name)
        with progress_bar() as progress:
            bar = progress.add_task("", total=len(plan.cells), completed=len(journal.rows))
            self._set_status = lambda text: progress.update(bar, description=text)
            # With `workers=0`, this process calls `run_cell` itself.
            run_sweep(plan, journal, self.run_cell, workers=0, progress=lambda _: progress.advance(bar))

    def run_cell(self, given: Mapping[str, Any], values: tuple[tuple[str, Any], ...], seed: int) -> Row:
        """Run one cell; return those columns of `raclette sweep` that can be measured from outside the nodes.

        `values` has the cell's (setting, value) pairs. `given`, the input that `run_sweep` passes to all cells, is
        unused, since the grid has the scenario. The column "agreed" says whether all checked properties held.
        """
        number = self._run_numbers[values, seed]
        cell = self._grid.plan.cells[number - 1]
        cell_text = ", ".join(f"{key}={value}" for key, value in (*values, ("seed", seed)))
        self._set_status(f"{cell_text}; the last run ends about {clock(time.time() + self._forecast.left())}")
        began = time.monotonic()
        try:
            return self._row(number, values, seed)
        except RacletteError as error:
            return {"error": str(error) or type(error).__name__, "agreed": False}
        finally:
            self._forecast.took(cell.name, time.monotonic() - began)

    def _row(self, number: int, values: tuple[tuple[str, Any], ...], seed: int) -> Row:
        """Run the cell with this run number on real processes, and return its measurements."""
        from raclette.lab.scenario.metrics import measure
        from raclette.lab.sweep.scenario import row_of

        scenario = self._grid.scenario(dict(values))
        profiles = None
        with ExitStack() as stack:
            if self._keep is not None:
                folder = self._keep / f"run-{number}"
            else:
                folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="raclette-testbed-")))
            if self._profiles is not None:
                profiles = self._profiles / f"run-{number}"
            result = asyncio.run(self._run(_config(self._grid, values, seed), folder, profiles))
        row = row_of(scenario, result.report, measure(scenario.metrics, result.report, result.record))
        return row if profiles is None else {**row, "profiles": str(profiles)}

    def skipped(self, neighbours: str, cell: Cell, row: Row) -> list[str]:
        """Return a note for each part of the scenario that a finished run left out."""
        config = _config(self._grid, cell.values, cell.seed)
        # The column "wires" says how the run's nodes were connected. A row with an "error" lacks it.
        omissions = not_done(config, neighbours, emulates=row["wires"] == Namespaces.name)
        return [f"Not done: {each.what}: {each.why}." for each in omissions]

    def _seconds(self, cell: Cell) -> float:
        """Return the scenario's duration in seconds, extended to the end of its last fault and of its workload."""
        from raclette.sim.faults import quiet_from

        config = _config(self._grid, cell.values, cell.seed)
        return max(config.duration, quiet_from(config.faults), config.workload.end(config.seed)) / SECOND


def refuse_skipped_axes(grid: Grid, neighbours: str, *, emulates: bool) -> None:
    """Raise ConfigError for an axis whose values differ only in what processes skip."""
    if axis := skipped_axis(grid, emulates=emulates):
        configs = (_config(grid, cell.values, cell.seed) for cell in grid.plan.cells)
        # Keyed by the reason, so that each is given once.
        reasons = {each.why: each.what for one in configs for each in not_done(one, neighbours, emulates=emulates)}
        explanation = "; ".join(f"{what}: {why}" for why, what in reasons.items())
        raise ConfigError(
            f"--over {','.join(axis.keys)}: a testbed of real processes ignores this setting, so different values "
            "give the same run"
            f"{f' (not done: {explanation})' if explanation else ''}; simulate them with `raclette sweep`"
        )


def skipped_axis(grid: Grid, *, emulates: bool) -> Axis | None:
    """Return an axis whose variation would be lost on real processes, or None.

    That is the case if all its points give the same real run, or if two points that differ in the simulator do.
    `applied` reduces a config to what real processes reproduce.
    """
    configs = [(dict(cell.values), _config(grid, cell.values, cell.seed)) for cell in grid.plan.cells]
    for axis in grid.axes:
        # For each point of the axis, the configs of all cells that have this point.
        configs_by_point = [
            [config for values, config in configs if all(values[key] == value for key, value in point)]
            for point in axis.settings()
        ]
        # Count the points that differ, in the simulator and on real processes. `repr` makes the lists hashable.
        simulated_count = len({repr(group) for group in configs_by_point})
        real_count = len({repr([applied(config, emulates=emulates) for config in group]) for group in configs_by_point})
        if len(configs_by_point) > 1 and (real_count == 1 or real_count < simulated_count):
            return axis
    return None


def _config(grid: Grid, values: Iterable[tuple[str, Any]], seed: int) -> SimConfig:
    """Return the configuration of one cell's run."""
    from raclette.lab.scenario import resolve, to_config

    return to_config(resolve(grid.scenario(dict(values)), seed), grid.file.folder)


class Forecast:
    """Estimate of a series' remaining time: scenario durations plus the mean overhead so far."""

    def __init__(self, planned: Mapping[str, float]) -> None:
        """Take each run's scenario duration in seconds, by name."""
        self._planned_s = dict(planned)  # only the runs that have not finished
        self._overheads_s: list[float] = []  # for each finished run, its real duration minus the planned one

    def forget(self, name: str) -> None:
        """Drop a run that was completed earlier."""
        self._planned_s.pop(name, None)

    def took(self, name: str, seconds: float) -> None:
        """Record the duration of a finished run."""
        self._overheads_s.append(seconds - self._planned_s.pop(name))

    def left(self) -> float:
        """Return the seconds until the last run ends, if the next starts now."""
        overhead_s = sum(self._overheads_s) / len(self._overheads_s) if self._overheads_s else DEFAULT_OVERHEAD_S
        return max(0.0, sum(self._planned_s.values()) + overhead_s * len(self._planned_s))


def clock(moment: float) -> str:
    """Format a local time of day, with the date if it is more than a day ahead."""
    return format_time(moment, "%H:%M" if moment - time.time() < DAY_S else "%H:%M on %d %B", zone=None)
