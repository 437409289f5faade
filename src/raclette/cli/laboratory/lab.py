"""Commands `raclette lab list`, `lab run` and `lab all`: experiments that reproduce results of published papers.

An `Experiment` (package `lab.experiments`) tests a paper's `claim`, given in prose, by simulation. Its `Result` has
figures (charts), notes and rows. Each `Row` compares one simulated value with up to two references: the published one,
and our own evaluation of the theory, which only the JSON shows. The row's verdict is:

- "pass" if the value is within an absolute tolerance of each reference, or respects one that is a bound;
- "fail" otherwise, which fails the whole experiment;
- "unjudged" if there is no reference. This never fails a command.

`run` and `all_` share `_run_experiment`. `raclette.lab` is imported inside functions, so `--help` need not load it.
`@one_line_errors` turns ConfigError and KeyboardInterrupt into a message and an exit code.
"""

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer

from raclette.cli.commands import examples
from raclette.cli.extras import DRAWING, need
from raclette.cli.output import (
    VERDICT_FAILED,
    Json,
    console,
    describe_os_error,
    errors,
    fail,
    interrupted,
    one_line_errors,
    print_json,
    remark,
)
from raclette.cli.progress_bars import progress_bar
from raclette.cli.results import folder_for
from raclette.cli.tables import print_table
from raclette.primitives.errors import ConfigError

if TYPE_CHECKING:
    from raclette.lab.experiments import Experiment, Result, Row


Quick = Annotated[bool, typer.Option("--quick", help="Fewer points and draws: seconds instead of a minute.")]
Seed = Annotated[int, typer.Option(min=0, help="The same seed gives the same rows within a release.")]
Out = Annotated[Path | None, typer.Option(help="Write each figure into this folder, as HTML, PNG and CSV.")]

# The headings of `_cells`. "at" holds the parameter values at which the quantity was measured.
_COLUMNS = ("quantity", "at", "simulated", "published", "tolerance", "verdict")


@examples("raclette lab list", "raclette lab list selfish", "raclette lab list --json")
@one_line_errors
def list_(
    experiment: Annotated[str | None, typer.Argument(help="Show this experiment with its parameters.")] = None,
    json: bool = Json,
) -> None:
    """List the experiments with the papers they reproduce, or one of them with the parameters it takes."""
    if experiment is None:
        _print_experiments(json)
    else:
        _print_experiment(experiment, json)


@examples(
    "raclette lab run double-spend",
    "raclette lab run double-spend --set q=0.2 --set z=5 --json",
    "raclette lab run selfish --set alpha=0.35 --set gamma=0.25 --out figures",
)
@one_line_errors
def run(
    experiment: Annotated[str, typer.Argument(help="Name of the experiment: see `raclette lab list`.")],
    chosen: Annotated[
        list[str] | None, typer.Option("--set", metavar="NAME=VALUE", help="A parameter; lists are comma-separated.")
    ] = None,
    quick: Quick = False,
    seed: Seed = 1,
    out: Out = None,
    json: bool = Json,
) -> None:
    """Run one experiment. Exit code 1 if a simulated value is further from its reference than the stated tolerance."""
    from raclette.lab.experiments import find

    definition = find(experiment)
    overrides = _parse_overrides(chosen or [])
    document = _run_experiment(definition, overrides, quick=quick, seed=seed, out=_check_output(out), json=json)
    if json:
        print_json(document)
    if document["verdict"] == "fail":
        raise typer.Exit(VERDICT_FAILED)


@examples("raclette lab all --quick", "raclette lab all --out figures --json")
@one_line_errors
def all_(quick: Quick = False, seed: Seed = 1, out: Out = None, json: bool = Json) -> None:
    """Run every experiment with its defaults. Exit code 1 if any fails."""
    from raclette.lab.experiments import experiments

    out, documents, all_finished = _check_output(out), list[dict[str, Any]](), True
    try:
        for experiment in experiments():
            documents.append(_run_experiment(experiment, {}, quick=quick, seed=seed, out=out, json=json))
    except KeyboardInterrupt:
        all_finished = False  # still report the experiments that have ended
    failed = [document["id"] for document in documents if document["verdict"] == "fail"]
    if json:
        unless_failed = "pass" if all_finished else "unjudged"
        print_json({"verdict": "fail" if failed else unless_failed, "experiments": documents})
    else:
        print_table("", ("experiment", "rows", "verdict"), ((d["id"], len(d["rows"]), d["verdict"]) for d in documents))
    # `interrupted` and `fail` both exit, so the exit code of an interruption takes precedence.
    if not all_finished:
        interrupted(f"{len(documents)} of {len(experiments())} experiments had ended")
    if failed:
        fail(f"does not hold: {', '.join(failed)}")


def _check_output(out: Path | None) -> Path | None:
    """Return `out`, without creating it. Raises ConfigError if it is not writable or an optional package is missing."""
    need("numpy", *(DRAWING if out is not None else ()))  # DRAWING: the packages that figures need
    return folder_for(out)


def _print_experiments(json: bool) -> None:
    from raclette.lab.experiments import experiments

    if json:
        print_json([describe(experiment) for experiment in experiments()])
        return
    rows = [(e.id, e.title, ", ".join(p.name for p in e.parameters)) for e in experiments()]
    print_table("", ("experiment", "title", "parameters"), rows)
    console.print("Parameters, papers and bounds of one: raclette lab list NAME. Run it: raclette lab run NAME.")


def _print_experiment(name: str, json: bool) -> None:
    from raclette.lab.experiments import find
    from raclette.lab.experiments.reference import text_of

    experiment = find(name)
    if json:
        print_json(describe(experiment))
        return
    _print_headline(experiment)
    rows = [(p.name, text_of(p.default), p.meaning, p.accepted) for p in experiment.parameters]
    print_table("", ("parameter", "default", "meaning", "accepted"), rows)


def _print_headline(experiment: Experiment) -> None:
    remark(experiment.id, experiment.title, "bold")  # a label, its text and a style
    console.print(experiment.claim, markup=False)
    console.print("; ".join(map(str, experiment.papers)), markup=False, style="dim")


def describe(experiment: Experiment) -> dict[str, Any]:
    """Describe an experiment for JSON. "low" and "high" bound a parameter; "list" says if it takes several values."""
    return {
        "id": experiment.id,
        "title": experiment.title,
        "claim": experiment.claim,
        "papers": [{"source": paper.source, "section": paper.section} for paper in experiment.papers],
        "parameters": [
            {"name": p.name, "meaning": p.meaning, "default": p.default, "low": p.low, "high": p.high, "list": p.many}
            for p in experiment.parameters
        ],
    }


def _parse_overrides(pairs: Sequence[str]) -> dict[str, str]:
    """Split the arguments of `--set`. `Experiment.settings` checks the names and parses the values later."""
    overrides: dict[str, str] = {}
    for pair in pairs:
        name, equals, value = pair.partition("=")
        if not equals or not name or not value:
            raise ConfigError(f"--set {pair}: write the parameter as NAME=VALUE")
        if name.strip() in overrides:
            raise ConfigError(f"--set {name.strip()}: is given twice")
        overrides[name.strip()] = value
    return overrides


def _run_experiment(
    experiment: Experiment, overrides: Mapping[str, str], *, quick: bool, seed: int, out: Path | None, json: bool
) -> dict[str, Any]:
    """Run an experiment, write its figures, print its table unless `json`, and return its JSON document.

    A figure that cannot be written is reported, but does not change the verdict. Ctrl-C is raised again with the
    progress as its message.
    """
    settings = experiment.settings(overrides, seed=seed, quick=quick)
    with progress_bar() as bars:
        bar = bars.add_task(experiment.id, total=1.0)
        try:
            # This runs the simulation, which calls back with the fraction done and its current activity.
            result = experiment.result(
                settings, lambda done, what: bars.update(bar, completed=done, description=f"{experiment.id}: {what}")
            )
        except KeyboardInterrupt:
            raise KeyboardInterrupt(f"{bars.tasks[0].percentage:.0f} % of {experiment.id} were done") from None
    files, write_error = _draw(experiment, result, out)
    if not json:
        _show(experiment, result, files)
    if write_error:
        errors.print(f"not written: {write_error}", markup=False, soft_wrap=True)
    return {
        "id": experiment.id,
        "title": experiment.title,
        "papers": [str(paper) for paper in experiment.papers],
        "parameters": dict(settings.values),
        "seed": seed,
        "quick": quick,
        "verdict": result.verdict,
        "rows": [row.to_json() for row in result.rows],
        "notes": list(result.notes),
        "figures": [str(path) for path in files],
    }


def _draw(experiment: Experiment, result: Result, out: Path | None) -> tuple[list[Path], str]:
    """Write the figures, unless `out` is None; return the files written and an error message, empty on success."""
    from raclette.lab.figures import write_figure

    files: list[Path] = []
    # Each figure's HTML page also shows the table of rows. There the verdict moves from the last column to the third,
    # where it is visible on a narrow page too.
    head, *rows = ((*cells[:2], cells[-1], *cells[2:-1]) for cells in (_COLUMNS, *map(_cells, result.rows)))
    try:
        if out is not None:
            for figure in result.figures:
                files += write_figure(
                    figure,
                    out,
                    head=head,
                    rows=rows,
                    title=experiment.title,
                    answer=[experiment.claim, _conclusion(result)],
                )
    except OSError as error:
        return files, describe_os_error(error)
    return files, ""


def _conclusion(result: Result) -> str:
    """Return the sentence that follows the claim on a figure's page, saying whether the results bear it out."""
    judged = [row for row in result.rows if row.verdict != "unjudged"]
    failed = [row for row in judged if row.verdict == "fail"]
    if not judged:
        return f"{len(result.rows)} values were simulated; no reference has any to compare them with."
    if not failed:
        return f"That holds here: all {len(judged)} values that were simulated agree with their references."
    return f"Not here: {len(failed)} of {len(judged)} values that were simulated contradict their references."


def _show(experiment: Experiment, result: Result, files: Sequence[Path]) -> None:
    _print_headline(experiment)
    print_table("", _COLUMNS, map(_cells, result.rows), numbers=_COLUMNS[2:5])  # `numbers`: right-aligned columns
    for note in result.notes:
        console.print(note, markup=False, style="dim")
    for path in files:
        console.print(f"wrote {path}", markup=False, soft_wrap=True)
    passed, failed = (sum(row.verdict == verdict for row in result.rows) for verdict in ("pass", "fail"))
    colour = "red" if failed else "green"
    console.print(f"[{colour}]{passed} hold, {failed} fail[/{colour}], of {len(result.rows)} rows\n")


def _cells(row: Row) -> tuple[str, ...]:
    at = ", ".join(f"{name} {value:g}" for name, value in row.parameters.items())
    # `relation` is "at least" or "at most" if the reference is a bound, and otherwise empty.
    published = "-" if row.published is None else f"{row.relation} {row.published:,.6g}".lstrip()
    # Flag references that we computed ourselves, or whose source is unchecked.
    published += f" ({row.origin})" if row.origin in ("own", "unchecked") else ""
    return row.quantity, at, f"{row.simulated:,.6g}", published, f"{row.tolerance:.2g}", row.verdict
