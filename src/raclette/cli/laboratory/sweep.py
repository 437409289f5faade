"""`raclette sweep`: one scenario over a grid of values and seeds.

A *cell* is one combination of values with one seed. The `Plan` lists all cells, and the `Journal` stores the results of
the finished ones. `grid` builds the plan and writes the report; this module runs the cells in the simulator.
"""

from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from raclette.cli.commands import examples
from raclette.cli.extras import DRAWING, need
from raclette.cli.laboratory.grid import read_grid, run_grid
from raclette.cli.laboratory.scenarios import Beyond, Set
from raclette.cli.output import Json, one_line_errors
from raclette.cli.progress_bars import progress_bar
from raclette.primitives.errors import ConfigError

if TYPE_CHECKING:
    from raclette.lab.sweep import Journal, Plan


@examples(
    "raclette sweep nakamoto-selfish --over attacker.share=0.1:0.45:8 --over nodes=6,10 --seeds 50",
    "raclette sweep selfish-race --over attacker.share=0.1:0.45:8 --over gamma=0,0.5,1 --seeds 50",
    "raclette sweep tx-rate --over nodes=4,7,10 --over network.model=lan,wan --seeds 20 --out latency",
    "raclette sweep mine.toml --over workload.rate=1:1000:4:log --scheduler tcp://head:8786",
)
@one_line_errors
def sweep(
    file: Annotated[str, typer.Argument(help="A scenario file, or the name of one: see `raclette scenarios`.")],
    over: Annotated[
        list[str] | None,
        typer.Option(
            metavar="KEY=VALUES",
            help="A key and its values: a,b,c or first:last:count or first:last:count:log; repeatable. To vary keys "
            "together: x,y=1:10,2:20.",
        ),
    ] = None,
    put: Set = None,
    seeds: Annotated[int, typer.Option(min=1, help="Seeds per combination, starting at --first.")] = 10,
    first: Annotated[int, typer.Option(min=0, help="The first seed.")] = 1,
    beyond: Beyond = False,
    out: Annotated[
        Path | None,
        typer.Option(help="Folder for the results and the report (default: sweep-NAME). Finished runs in it are kept."),
    ] = None,
    metric: Annotated[
        list[str] | None, typer.Option(help="Column of the results to draw; default: the usual ones. Repeatable.")
    ] = None,
    label: Annotated[
        list[str] | None,
        typer.Option(metavar="KEY=TEXT", help="Name of a key or metric in figures and sentences. Repeatable."),
    ] = None,
    scheduler: Annotated[
        str | None, typer.Option(metavar="ADDRESS", help="Address of a running Dask scheduler: tcp://HOST:PORT.")
    ] = None,
    workers: Annotated[
        int | None,
        typer.Option(min=0, help="Number of worker processes (default: one per core). 0: run in this process."),
    ] = None,
    json: bool = Json,
) -> None:
    """Run a scenario over every combination of values, with many seeds each, on all cores or on a cluster.

    The same command resumes after an interruption, and repeats failed runs. Writes a table with a row for each run
    (Parquet and CSV) and a report. Exit code 1 if a run failed or broke a property that the scenario does not expect
    to break.
    """
    from raclette.lab.sweep import run_sweep
    from raclette.lab.sweep.scenario import run_scenario_cell

    if scheduler is not None and workers is not None:
        raise ConfigError("--workers: has no effect with --scheduler, which has its own workers; remove --workers")
    need("pyarrow", *DRAWING, *(["distributed"] if scheduler is not None else []))  # raises unless installed
    grid = read_grid(
        file,
        over or [],
        put or [],  # the values of --set
        range(first, first + seeds),
        beyond=beyond,
        metrics=metric or (),
        labels=label or (),
    )

    def run_missing_cells(plan: Plan, journal: Journal) -> None:
        with progress_bar() as progress:
            bar = progress.add_task("runs", total=len(plan.cells), completed=len(journal.rows))
            run_sweep(
                plan,
                journal,
                run_scenario_cell,
                scheduler=scheduler,
                workers=workers,
                progress=lambda _: progress.advance(bar),
            )

    # The command line that reproduces these results.
    command = grid.command("sweep", put or [], ["--seeds", str(seeds), "--first", str(first)])
    run_grid(grid, out or Path(f"sweep-{grid.file.name}"), run_missing_cells, command=command, json=json)
