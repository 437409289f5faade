"""Command `raclette lab explore`: exhaustive search of a small network's schedules up to a deviation bound.

A *schedule* fixes the order of messages, timeouts and faults in a run. A *deviation* is a departure from the fault-free
("calm") schedule. A *mutant* is a known bug, planted to test the search. The search itself is in `lab.explore`.
"""

from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from raclette.cli.commands import examples
from raclette.cli.laboratory.hunt import Jobs, Mutant, Protocol, Without, distinct, replay_run, show_choices
from raclette.cli.options import given, refuse
from raclette.cli.output import VERDICT_FAILED, Json, console, interrupted, one_line_errors, print_json, remark
from raclette.cli.progress_bars import progress_bar
from raclette.cli.results import folder_for
from raclette.primitives.defaults import DEFAULT_PROTOCOL

if TYPE_CHECKING:
    from raclette.lab.explore import ExploreReport
    from raclette.lab.explore.search import Search


@examples(
    f"raclette lab explore {DEFAULT_PROTOCOL}",
    "raclette lab explore simplex --deviations 2",
    f"raclette lab explore {DEFAULT_PROTOCOL} --minutes 10 --json",
    f"raclette lab explore {DEFAULT_PROTOCOL} --replay explore-{DEFAULT_PROTOCOL}/replay.json",
    "raclette lab explore simplex --mutant X3",
    f"raclette lab explore {DEFAULT_PROTOCOL} --deviations 1 --without liveness",
)
@one_line_errors
def explore(
    context: typer.Context,
    protocol: Protocol,
    deviations: Annotated[
        int, typer.Option(min=0, help="Maximum deviations; 0: increase the bound until time runs out.")
    ] = 0,
    minutes: Annotated[
        float, typer.Option(min=0, help="Time limit (default: one minute, unless --deviations is given).")
    ] = 0.0,
    mutant: Mutant = "",
    without: Without = None,
    jobs: Jobs = 0,
    replay: Annotated[str, typer.Option(help="Run exactly the schedule in this replay file.")] = "",
    out: Annotated[
        Path | None, typer.Option(help="Folder for replay, transcript and diagram; default: explore-PROTOCOL.")
    ] = None,
    json: bool = Json,
) -> None:
    """Try every schedule of a small network with a bounded number of deviations from the fault-free one.

    A late message or early timeout counts once; a crash between two effects, a loss or a lie counts twice. Fewer
    deviations are tried first, so findings are minimal. Exit code 0 if nothing was found; 1 for a finding, or if the
    search is inconclusive: it did not complete --deviations (at least one), or a violation did not replay. With a
    mutant planted: 0 if it was caught, 1 if not.
    """
    from raclette.lab.explore import ExploreConfig
    from raclette.lab.explore import explore as run
    from raclette.lab.hunt import HuntConfig

    out = folder_for(out)
    if replay:
        refuse(given(context) & {"minutes", "deviations", "jobs"}, "has no effect with --replay, which is one run")
        if replay.isdecimal():
            replay = f"./{replay}"  # a bare number would be read as a seed, which explorations do not have
        ExploreConfig(protocol, without=distinct(without)).validate()
        replay_run(
            HuntConfig(protocol, seeds=1, mutant=mutant, out=out, without=distinct(without)),
            replay,
            playback=None,
            command="",
            json=json,
        )
        return
    config = ExploreConfig(
        protocol=protocol,
        deviations=deviations,
        seconds=60 * minutes if minutes or deviations else 60.0,  # --deviations alone gives 0: no time limit
        mutant=mutant,
        jobs=jobs,
        out=out,
        keep=out is not None or not mutant,  # a planted bug's finding is saved only with --out
        without=distinct(without),
    )
    with progress_bar(elapsed=True) as progress:
        bar = progress.add_task(protocol, total=1.0)

        def on_progress(search: Search) -> None:
            caption = f"{protocol}, {search.level} deviations: {len(search.seen):,} states"
            progress.update(bar, completed=search.share, description=caption)

        report = run(config, on_progress)
    if json:
        print_json(report.to_json())
    else:
        _show(report)
    if report.ended == "interrupted":
        interrupted(f"{report.seen:,} states had been explored")
    # With a planted bug, success means finding a violation; without one, it means finding none.
    if report.caught != bool(mutant) or report.inconclusive:
        raise typer.Exit(VERDICT_FAILED)


def _show(report: ExploreReport) -> None:
    """Print the result. `report.plan` is the failing schedule, if any, and `report.breach` its violation."""
    mutant, seconds = report.config.mutant, f"{report.seconds:,.0f} s"
    show_choices((), report.config.without)
    for bound, states in enumerate(report.states):
        scope = f"every schedule with at most {bound} deviations" if bound else "the calm schedule"
        console.print(f"{scope}: nothing broke, {states:,} states", markup=False)
    if report.ended in ("time", "memory"):
        remark(
            "cut short", f"by {report.ended}, with {report.seen:,} states of {len(report.states)} deviations", "yellow"
        )
    if report.inconclusive:
        remark("inconclusive", f"after {seconds}: {report.inconclusive}", "red")
    elif report.plan is None:
        remark(
            "nothing found", f"in {seconds}" + f": {mutant} was not caught" * bool(mutant), "red" if mutant else "green"
        )
    else:
        remark("found", f"with {report.plan.weight} deviations, in {seconds}", "green" if mutant else "red")
        remark("broken", report.breach, "red")
        for line in report.plan.describe():
            console.print(f"    {line}", markup=False)
    if report.unwritten:
        console.print(f"  not written: {report.unwritten}", markup=False, soft_wrap=True)
    if report.folder:
        console.print(f"  in {report.folder}: replay.json, transcript.txt, diagram.svg", markup=False)
    if report.unconfirmed:  # violations that did not recur in their replay
        remark("not confirmed:", f"{len(report.unconfirmed)}, the first {report.unconfirmed[0]}", "yellow")


__all__ = ["explore"]
