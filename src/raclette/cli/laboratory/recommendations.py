"""Command `raclette lab compare --which`: protocol recommendations for several network settings."""

from collections.abc import Collection
from pathlib import Path
from typing import TYPE_CHECKING

from raclette.cli.options import refuse
from raclette.cli.output import USAGE, console, errors, fail, interrupted, print_json, print_table
from raclette.cli.progress_bars import progress_bar
from raclette.cli.results import PAGE, write_report

if TYPE_CHECKING:
    from raclette.lab.compare import Comparison
    from raclette.lab.compare.choice import Curve, Place, Trouble

# Options that do not apply to --which, and options that describe a custom network.
_ELSEWHERE = {"network", "seeds", "seconds", "ledger"}
_OWN = {"nodes", "distance", "uplink"}


def choose(
    comparison: "Comparison",
    places: "tuple[Place, ...]",
    folder: Path | None,
    *,
    command: str,
    rate: int,
    jobs: int,
    json: bool,
) -> None:
    """Measure and print the recommendations; `rate` is the required throughput, or 0. Raises ConfigError."""
    from raclette.lab.compare.choice import effort, in_order, measure_all, orders_of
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
    about = say_time(1_000 * effort(comparison, places, rate) / jobs)
    errors.print(f"this takes about {about} on {jobs} idle core{'' if jobs == 1 else 's'}", markup=False)
    total, ended = len(list(orders_of(comparison, places))), list["Curve | Trouble"]()
    with progress_bar() as progress:
        bar = progress.add_task("protocols in places", total=total)

        def heard(result: "Curve | Trouble") -> None:
            ended.append(result)
            progress.advance(bar)

        try:
            curves, troubles = measure_all(comparison, places, rate=rate, jobs=jobs, progress=heard)
        except KeyboardInterrupt:
            if not ended:
                raise
            curves, troubles = in_order(comparison, places, ended)
    unwritten = ""
    if folder is not None:
        unwritten = write_report(folder, lambda: write_page(curves, troubles, folder, rate=rate, command=command))
    if json:
        print_json(to_json(curves, troubles, rate))
    else:
        print_table("which protocol for me?", HEAD, table(curves), numbers=HEAD[2:])
        if rate:
            asked = asked_table(curves, rate)
            print_table(f"at {rate:,} transactions a second", ASKED_HEAD, asked, numbers=ASKED_HEAD[2:3])
        if troubles:
            print_table("the longest wait", TROUBLE_HEAD, trouble_table(troubles), numbers=TROUBLE_HEAD[1:])
        for line in advice(curves, troubles, rate):
            console.print(line, markup=False)
        if folder is not None and not unwritten:
            console.print(f"report: {folder / PAGE}", markup=False, soft_wrap=True)
    if unwritten:
        fail(unwritten, USAGE)
    if len(ended) < total:
        interrupted(f"{len(ended)} of {total} pieces had ended")


def places_of(typed: Collection[str], nodes: int, distance: int, uplink: int, *, full: bool) -> "tuple[Place, ...]":
    """Return the requested network settings. Raises ConfigError for options that do not apply."""
    from raclette.lab.compare.choice import MORE_PLACES, PLACES, Place

    refuse(_ELSEWHERE & set(typed), "has no effect with --which; --nodes, --distance and --uplink describe a network")
    if own := _OWN & set(typed):
        refuse(own if full else (), "has no effect with --full, which looks at places of its own")
        return (Place("in your network", nodes, distance, uplink),)
    return MORE_PLACES if full else PLACES


def only_here(typed: Collection[str]) -> None:
    """Raise ConfigError for options that require --which."""
    refuse({"distance", "uplink", "full"} & set(typed), "has no effect without --which")
