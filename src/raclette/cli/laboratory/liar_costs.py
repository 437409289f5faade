"""Command `raclette lab compare --liars`: what one faulty validator costs each voting protocol.

`compare` parses the options and calls this module; `lab.compare.liar_costs` does the simulating.
"""

from pathlib import Path
from typing import TYPE_CHECKING

import typer

from raclette.cli.options import given, refuse, typed
from raclette.cli.output import USAGE, VERDICT_FAILED, console, fail, interrupted, print_json
from raclette.cli.progress_bars import progress_bar
from raclette.cli.results import PAGE, write_report
from raclette.cli.tables import print_table

if TYPE_CHECKING:
    from raclette.lab.compare import Comparison

_INAPPLICABLE_OPTIONS = {"which", "full", "network", "seeds", "warm_up", "depth"}
# The options whose defaults differ with --liars, each with its field of `Setup`.
_FIELD_BY_OPTION = {
    "nodes": "nodes",
    "distance": "distance_ms",
    "uplink": "uplink_mbit_s",
    "rate": "rate",
    "seconds": "seconds",
}


def compare_liars(
    context: typer.Context, comparison: Comparison, liars: str, folder: Path | None, *, jobs: int, json: bool
) -> None:
    """Measure and print the table; exit with 1 unless its results hold. Raises ConfigError."""
    from raclette.lab.compare.liar_costs import Cell, Setup, plan, run_cells
    from raclette.lab.compare.liar_costs_report import LEGEND, Results

    options = given(context)
    refuse(_INAPPLICABLE_OPTIONS & options, "has no effect with --liars; remove it")
    setup = Setup(
        liars=tuple(kind.strip() for kind in liars.split(",")),
        protocols=comparison.protocols if context.params["protocols"] else (),
        seed=comparison.first_seed,
        ledger=comparison.ledger,
        parameters=comparison.parameters,
        **{field: context.params[option] for option, field in _FIELD_BY_OPTION.items() if option in options},
    )
    runs = plan(setup)
    finished: dict[tuple[str, str], Cell] = {}
    with progress_bar() as progress:
        bar = progress.add_task("cells", total=len(runs))
        try:
            for cell in run_cells(runs, jobs):
                finished[cell.protocol, cell.case] = cell
                progress.advance(bar)
        except KeyboardInterrupt:
            if not finished:
                raise
    results = Results(setup, [finished[run.protocol, run.case] for run in runs if (run.protocol, run.case) in finished])
    write_error = ""
    if folder is not None:
        write_error = write_report(folder, lambda: results.write_page(folder, command=typed(context)))
    if json:
        print_json(results.to_json())
    else:
        print_table(LEGEND, results.head(), results.rows())
        for line in (*results.answer(), *results.method()):
            console.print(line, markup=False)
        if folder is not None and not write_error:
            console.print(f"report: {folder / PAGE}", markup=False, soft_wrap=True)
    if write_error:
        fail(write_error, USAGE)
    if len(finished) < len(runs):
        interrupted(f"{len(finished)} of {len(runs)} cells had ended")
    if not results.holds:
        raise typer.Exit(VERDICT_FAILED)
