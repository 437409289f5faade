"""Command `raclette lab progress`: payment latency with slow links and offline members.

A *hop* is the one-way delay of a message. Each *case* is one simulated network, measured by `lab.compare.progress`.
"""

from pathlib import Path
from typing import Annotated

import typer

from raclette.cli.commands import examples
from raclette.cli.extras import DRAWING, need
from raclette.cli.options import typed
from raclette.cli.output import USAGE, VERDICT_FAILED, Json, console, fail, one_line_errors, print_json
from raclette.cli.progress_bars import progress_bar
from raclette.cli.results import PAGE, report_for, write_report
from raclette.cli.tables import print_table
from raclette.cli.values import read_values
from raclette.primitives.defaults import DEFAULT_PROTOCOL
from raclette.primitives.errors import ConfigError
from raclette.primitives.spelling import parse_number
from raclette.system.usage import usable_cores

NODES_MAX, HOP_MAX_MS = 100, 60_000


@examples(
    f"raclette lab progress {DEFAULT_PROTOCOL}",
    "raclette lab progress hotstuff simplex --nodes 7 --hops 100,2000",
    "raclette lab progress simplex --set delta_ms=500 --out slow",
)
@one_line_errors
def progress(
    context: typer.Context,
    protocols: Annotated[list[str] | None, typer.Argument(help="Protocol names (default: all built-in).")] = None,
    nodes: Annotated[str, typer.Option("--nodes", "-n", help="Committee sizes, comma-separated.")] = "4,10,31",
    hops: Annotated[str, typer.Option(help="One-way latencies in ms, comma-separated.")] = "5,50,200,1000,5000,20000",
    put: Annotated[
        list[str] | None, typer.Option("--set", metavar="KEY=VALUE", help="A parameter of the protocol; repeatable.")
    ] = None,
    out: Annotated[Path | None, typer.Option(help="Write a report with figures and numbers into this folder.")] = None,
    jobs: Annotated[int, typer.Option(min=0, help="Processes; 0: one for each core.")] = 0,
    json: bool = Json,
) -> None:
    """Measure the time to finality of payments with slow messages and permanently offline members.

    Each committee is measured with all members online, and with as many offline as the protocol tolerates. Exit code 1
    if a payment was not final when its run ended.
    """
    from raclette.lab.compare.progress import Latency, cases_of, measure_all
    from raclette.lab.compare.progress_page import head_of, rows_of, to_json, write_page
    from raclette.protocols import PROTOCOLS

    folder = report_for(out)
    if folder is not None:
        need(*DRAWING)  # fail before the runs if the plotting packages are missing
    overrides = read_values(put or [])
    if overrides and len(protocols or ()) != 1:
        raise ConfigError("--set works only with one protocol; name exactly one, or remove --set")
    names = list(dict.fromkeys(protocols or PROTOCOLS))
    cases = list(
        cases_of(
            names,
            _parse_numbers("--nodes", nodes, NODES_MAX),
            _parse_numbers("--hops", hops, HOP_MAX_MS),
            dict.fromkeys(names, overrides),
        )
    )
    with progress_bar() as bar:
        task = bar.add_task("networks", total=len(cases))

        def on_result(latency: Latency) -> None:
            bar.advance(task)

        latencies = measure_all(cases, jobs=jobs or usable_cores(), progress=on_result)
    # If the report cannot be written, the results are still printed before the command fails.
    write_error = ""
    if folder is not None:
        write_error = write_report(folder, lambda: write_page(latencies, folder, command=typed(context)))
    if json:
        print_json(to_json(latencies))
    else:
        columns = head_of(latencies)
        title = "latency of a payment, median / longest, by the time that a message takes"
        print_table(title, columns, rows_of(latencies), numbers=columns[1:])
        # Print each distinct reason why a run has no result.
        for why in dict.fromkeys(latency.why for latency in latencies if latency.why):
            console.print(why, markup=False, soft_wrap=True)
        if folder is not None and not write_error:
            console.print(f"report: {folder / PAGE}", markup=False, soft_wrap=True)
    if write_error:
        fail(write_error, USAGE)
    if any(latency.median_ms is None for latency in latencies):
        raise typer.Exit(VERDICT_FAILED)


def _parse_numbers(option: str, text: str, maximum: int) -> list[int]:
    """Parse comma-separated integers into a sorted list. Raises ConfigError."""
    parsed = [parse_number(part) for part in text.split(",")]
    numbers = [number for number in parsed if isinstance(number, int) and 1 <= number <= maximum]
    if len(numbers) < len(parsed):
        raise ConfigError(f"{option} {text}: accepted are whole numbers from 1 to {maximum:,}, separated by commas")
    return sorted(set(numbers))
