"""Command `raclette lab compare --which`: protocol recommendations for several network settings.

`compare` parses the options and calls this module. A `Place` is a network setting: nodes, latency and bandwidth. A
`Curve` is one protocol's latency under rising load in one place. A `Trouble` holds a protocol's longest waits when a
node crashes or equivocates.
"""

from collections.abc import Collection
from pathlib import Path
from typing import TYPE_CHECKING

from raclette.cli.options import refuse
from raclette.cli.output import USAGE, console, errors, fail, interrupted, print_json
from raclette.cli.progress_bars import progress_bar
from raclette.cli.results import PAGE, write_report
from raclette.cli.tables import print_table

if TYPE_CHECKING:
    from raclette.lab.compare import Comparison
    from raclette.lab.compare.choice import Curve, Place, Trouble

# Options that do not apply to --which, and options that describe a custom network.
_INAPPLICABLE_OPTIONS = {"network", "seeds", "seconds", "ledger"}
_NETWORK_OPTIONS = {"nodes", "distance", "uplink"}


def recommend(
    comparison: Comparison,
    places: tuple[Place, ...],
    folder: Path | None,
    *,
    command: str,
    rate: int,
    jobs: int,
    json: bool,
) -> None:
    """Measure and print the recommendations; `rate` is the required throughput, or 0. Raises ConfigError."""
    from raclette.lab.compare.choice import effort, in_order, measure_all, tasks_of
    from raclette.lab.compare.choice_report import (
        ASKED_HEAD,
        HEAD,
        TROUBLE_HEAD,
        advice,
        asked_table,
        table,
        to_json,
        trouble_table,
        write_page,
    )
    from raclette.lab.figures.amounts import say_time

    comparison.validate()
    cpu_seconds = effort(comparison, places, rate)
    estimate = say_time(milliseconds=1_000 * cpu_seconds / jobs)
    errors.print(f"this takes about {estimate} on {jobs} idle core{'' if jobs == 1 else 's'}", markup=False)
    total = len(list(tasks_of(comparison, places)))
    finished = list["Curve | Trouble"]()
    with progress_bar() as progress:
        bar = progress.add_task("protocols in places", total=total)

        def on_result(result: Curve | Trouble) -> None:
            finished.append(result)
            progress.advance(bar)

        try:
            curves, troubles = measure_all(comparison, places, rate=rate, jobs=jobs, progress=on_result)
        except KeyboardInterrupt:
            if not finished:
                raise
            curves, troubles = in_order(comparison, places, finished)
    write_error = ""
    if folder is not None:
        write_error = write_report(folder, lambda: write_page(curves, troubles, folder, rate=rate, command=command))
    if json:
        print_json(to_json(curves, troubles, rate))
    else:
        print_table("which protocol for me?", HEAD, table(curves), numbers=HEAD[2:-1])
        if rate:
            rows_at_rate = asked_table(curves, rate)
            print_table(f"at {rate:,} transactions a second", ASKED_HEAD, rows_at_rate, numbers=ASKED_HEAD[2:3])
        if troubles:
            print_table("the longest wait", TROUBLE_HEAD, trouble_table(troubles), numbers=TROUBLE_HEAD[1:])
        for line in advice(curves, troubles, rate):
            console.print(line, markup=False)
        if folder is not None and not write_error:
            console.print(f"report: {folder / PAGE}", markup=False, soft_wrap=True)
    if write_error:
        fail(write_error, USAGE)
    if len(finished) < total:
        interrupted(f"{len(finished)} of {total} measurements had ended")


def network_settings(
    given_options: Collection[str], nodes: int, distance: int, uplink: int, *, full: bool
) -> tuple[Place, ...]:
    """Return the requested network settings. Raises ConfigError for options that do not apply."""
    from raclette.lab.compare.choice import MORE_PLACES, PLACES, Place

    refuse(
        _INAPPLICABLE_OPTIONS & set(given_options),
        "has no effect with --which; --nodes, --distance and --uplink describe a network",
    )
    if network_options := _NETWORK_OPTIONS & set(given_options):
        refuse(network_options if full else (), "has no effect with --full, which uses a fixed list of networks")
        return (Place("in your network", nodes, distance, uplink),)
    return MORE_PLACES if full else PLACES


def refuse_which_options(given_options: Collection[str]) -> None:
    """Raise ConfigError for options that require --which or --liars."""
    refuse({"full"} & set(given_options), "has no effect without --which")
    refuse({"distance", "uplink"} & set(given_options), "has no effect without --which or --liars")
