"""Runs of a scenario over a grid of values and seeds, shared by `raclette sweep` and `lab testbed --over`.

An *axis* is one --over option: scenario keys with their values. A *cell* is one combination of values with one seed,
and its result is a *row*. The *plan* lists all cells. The *journal* stores finished rows in the output folder, so that
an interrupted sweep can resume.

A folder must not mix rows that cannot be compared. So the names of plans and cells are hashes that include the *model*,
a version of Raclette's defaults and metric definitions. The journal also has hashes of the user's code and data files.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

import typer

from raclette.cli.output import USAGE, VERDICT_FAILED, errors, fail, interrupted, print_json, print_pairs, remark
from raclette.cli.results import PAGE, report_for, write_report
from raclette.cli.summaries import print_notes
from raclette.cli.values import read_values
from raclette.primitives.errors import ConfigError
from raclette.system.shell import command_line
from raclette.version import software_on_disk

if TYPE_CHECKING:
    from raclette.lab.scenario import Scenario, ScenarioFile
    from raclette.lab.sweep import Axis, Cell, Journal, Plan
    from raclette.lab.sweep.results import Row

SHOWN_ERRORS_MAX = 5
_EARLIER = "measured by another version of Raclette, whose defaults and metric definitions may differ"
_UNRECORDED = "measured by a version of Raclette that did not record the custom code, which may have changed since"


@dataclass(frozen=True)
class Grid:
    """A validated sweep: the scenario `source` over the axes `over`, both as typed on the command line.

    `raw` is the parsed scenario file with --set applied. `former` holds its forms in earlier releases, by which old
    folders are recognised. `is_revised` says that a feature in use gives other results than when the current model was
    introduced (`lab.sweep.plan.REVISIONS`). `beyond` allows more Byzantine nodes than the protocol tolerates.

    For the report, `metrics` are the columns to draw (empty for the defaults), `labels` are display names of keys and
    metrics, and `title` is the heading.
    """

    source: str
    over: Sequence[str]
    file: "ScenarioFile"
    raw: Mapping[str, Any]
    axes: "Sequence[Axis]"
    plan: "Plan"
    beyond: bool
    metrics: Sequence[str]
    labels: Mapping[str, str] = field(default_factory=dict)
    former: Sequence[Mapping[str, Any]] = ()
    is_revised: bool = False
    title: str = ""

    @property
    def keys(self) -> list[str]:
        """The keys of all axes."""
        return [key for axis in self.axes for key in axis.keys]

    def scenario(self, values: Mapping[str, Any]) -> "Scenario":
        """Return the scenario of the cells with these values. Raises ConfigError."""
        from raclette.lab.scenario import scenario_from, with_values

        return scenario_from(with_values(self.raw, values), beyond=self.beyond, folder=self.file.folder)

    def command(self, name: str, overrides: Sequence[str], options: Sequence[str]) -> str:
        """Return the command that reproduces the rows."""
        words = ["raclette", *name.split(), self.source]
        for axis in self.over:
            words += ["--over", axis]
        for pair in overrides:
            words += ["--set", pair]
        for metric in self.metrics:
            words += ["--metric", metric]
        for key, label in self.labels.items():
            words += ["--label", f"{key}={label}"]
        return command_line([*words, *options, *(["--beyond"] if self.beyond else [])])


def read_grid(
    file: str,
    over: Sequence[str],
    overrides: Sequence[str],
    seeds: Sequence[int],
    *,
    beyond: bool,
    metrics: Sequence[str] = (),
    where: Mapping[str, Any] | None = None,
    labels: Sequence[str] = (),
) -> Grid:
    """Build a grid from --over and --set. Raises ConfigError before anything runs.

    `where` holds further settings that affect the rows and so identify the sweep.
    """
    from raclette.lab.scenario import open_scenario, scenario_from, with_values
    from raclette.lab.scenario.metrics import METRICS
    from raclette.lab.scenario.named_files import named_files
    from raclette.lab.scenario.stake import is_divided_among_voters
    from raclette.lab.sweep import make_plan, parse_axis
    from raclette.lab.sweep.axes import parse_labels
    from raclette.lab.sweep.plan import MODELS, check_size, combinations, former_forms, revisions_of
    from raclette.lab.sweep.scenario import check_axes, check_columns
    from raclette.sim.measured_code import measured_code

    opened = open_scenario(file)
    override_values, axes = read_values(overrides), [parse_axis(text) for text in over]
    keys = [key for axis in axes for key in axis.keys]
    for key in keys:
        if key in override_values:
            raise ConfigError(f"--set {key}: also given in --over; use only one of them")
    display_names = parse_labels(labels, [*keys, *(metrics or [*METRICS, "agreed"])])
    raw = with_values(opened.raw, override_values)
    # Only a testbed, which runs real processes instead of a simulation, gives `where`.
    identity = {"scenario": raw, "folder": str(opened.folder.resolve()), "beyond": beyond, **(where or {})}
    check_size(axes, seeds)
    former = [with_values(form, override_values) for form in former_forms(file, opened.raw)]

    def scenario_of(values: Mapping[str, Any]) -> "Scenario":
        return scenario_from(with_values(raw, values), beyond=beyond, folder=opened.folder)

    # Validate every combination, and collect the code, files and features on which the results depend.
    protocols, ledgers, features = set(), set(), set()
    files: set[Path] = set()
    for values in combinations(axes):
        scenario = scenario_of(dict(values))
        check_columns(metrics, scenario)
        protocols.add(scenario.protocol.name)
        ledgers.add(scenario.ledger)
        files |= named_files(with_values(raw, dict(values)), scenario, opened.folder)
        if is_divided_among_voters(scenario):
            features.add("stake")
        if where is None:  # simulated: a testbed has no fidelity and no liars
            features |= {scenario.fidelity, *(group.kind for group in scenario.liars)}
    check_axes(axes, scenario_of)
    # `revisions` is a suffix for the model's name. It is empty unless one of these has changed its results since.
    revisions = revisions_of([*protocols, *features])
    code = measured_code(protocols, ledgers, files)
    plan = replace(make_plan(identity, axes, seeds, MODELS[-1] + revisions), code=code)
    title = opened.heading(str(raw.get("title") or ""), override_values)
    return Grid(file, over, opened, raw, axes, plan, beyond, metrics, display_names, former, bool(revisions), title)


def run_grid(
    grid: Grid,
    directory: Path,
    work: "Callable[[Plan, Journal], None]",
    *,
    command: str,
    json: bool,
    skipped: "Callable[[Cell, Row], list[str]] | None" = None,
) -> None:
    """Let `work` run the cells missing from the journal in `directory`, then write and print the results.

    Runs that did not finish count as missing. `command` reproduces the rows. Exits with VERDICT_FAILED if a run failed
    or broke a property unexpectedly. A folder with other defaults or unrecorded custom code is only reported; if it
    lacks runs, the exit code is USAGE. Raises ConfigError for a folder with rows of other custom code or data.
    A testbed gives `skipped`, which returns notes on what a run left out.
    """
    from raclette.lab.report.sweep import write_sweep_report
    from raclette.lab.sweep import Journal, write_parquet
    from raclette.lab.sweep.results import SHEET, TABLE, write_csv
    from raclette.lab.sweep.scenario import check_found

    directory = report_for(directory, sweep=True) or directory  # raises if unrelated files would be overwritten
    plan, is_earlier = _plan_for(directory, grid)
    header = {"plan": plan.name, "command": command, "cells": len(plan.cells)}
    # A caveat is the reason why the folder's rows are only reported, and no new runs may be added.
    caveat = _EARLIER if is_earlier else _check_custom_code(directory, header, plan)
    with Journal(directory, header) as journal:
        if not caveat:
            journal.forget_failures()
            if journal.files:
                _print_table_summaries(grid, plan)
        resumed_rows = len(journal.rows)
        try:
            if not caveat:
                work(plan, journal)
        except KeyboardInterrupt:
            kept = f"{len(journal.rows)} of {len(plan.cells)} runs are kept in {directory}"
            interrupted(f"{kept}, and the same command goes on from there")
        rows = [journal.rows[cell.name] for cell in plan.cells if cell.name in journal.rows]
    check_found(grid.metrics, rows)  # raises for a nested metric, such as "messages.vote", that no row has
    if caveat:
        defaults, warnings = list[str](), [f"These {len(rows)} of {len(plan.cells)} runs were {caveat}."]
    else:
        defaults, warnings = _notes(grid, plan, journal, skipped)
    warnings += _origin_warnings(journal, plan)
    for warning in warnings:
        errors.print(warning, markup=False, soft_wrap=True)

    def write() -> None:
        write_parquet(rows, directory / TABLE)
        write_csv(rows, directory / SHEET)
        write_sweep_report(
            rows,
            grid.axes,
            directory,
            title=grid.title,
            metrics=grid.metrics,
            scenario=grid.file.text,
            replay=command,
            labels=grid.labels,
            notes=[*warnings, *defaults],
        )

    write_error = write_report(directory, write, again=True)  # `again`: replace the old report without a note
    summary = _summarise(rows, resumed_rows, directory / TABLE, directory / PAGE)
    if json:
        print_json(summary)
    else:
        _show(summary)
    if write_error:
        fail(write_error, USAGE)
    # With a caveat nothing was run, so absent and failed runs both remain to be done.
    if missing := len(plan.cells) - len(rows) + (summary["failed"] if caveat else 0):
        fail(
            f"--out {directory}: its runs were {caveat}, so the remaining {missing} of {len(plan.cells)} are not "
            "added; give another --out to repeat all runs, or finish with the version that began them",
            USAGE,
        )
    if summary["failed"] and not json:
        errors.print("The same command repeats the failed runs.")
    if summary["failed"] or summary["broken"]:
        raise typer.Exit(VERDICT_FAILED)


def _notes(
    grid: Grid, plan: "Plan", journal: "Journal", skipped: "Callable[[Cell, Row], list[str]] | None"
) -> tuple[list[str], list[str]]:
    """Return the notes on defaults, and those on settings that had no effect in the finished runs."""
    from raclette.lab.scenario.idle_settings import gather, sweep_notes
    from raclette.lab.scenario.notes import default_notes, process_notes

    scenarios = {values: grid.scenario(dict(values)) for values in dict.fromkeys(cell.values for cell in plan.cells)}
    runs = [(cell, row) for cell in plan.cells if (row := journal.rows.get(cell.name)) and not row["error"]]
    no_effect_notes = sweep_notes(((scenarios[cell.values], row) for cell, row in runs), grid.keys)
    if skipped is not None:
        no_effect_notes += gather([(row, skipped(cell, row)) for cell, row in runs], grid.keys)
    notes_of = default_notes if skipped is None else process_notes
    return list(dict.fromkeys(note for scenario in scenarios.values() for note in notes_of(scenario))), no_effect_notes


def _check_custom_code(directory: Path, header: Mapping[str, Any], plan: "Plan") -> str:
    """Compare the user's files with those of the folder's finished runs, or record them if there are none.

    Returns why the folder takes no further rows, or "". Raises ConfigError if a file differs.
    """
    from raclette.lab.sweep import Journal
    from raclette.sim.measured_code import changes

    with Journal(directory, header) as journal:
        journal.forget_failures()
        if not journal.rows:
            journal.set_sources(plan.code.digests)
            journal.set_files(plan.code.files)
    # `digests` and `sources` are hashes of the user's code; `files` are hashes of data files.
    if plan.code.digests and not journal.sources:
        return _UNRECORDED
    # An old journal has no hashes of data files. They pass as unchanged, and `_origin_warnings` reports that.
    files = plan.code.files if journal.files is None else journal.files
    if changed := changes({**journal.sources, **files}, {**plan.code.digests, **plan.code.files}):
        raise ConfigError(
            f"--out {directory}: {changed} since its runs were made; give another --out to measure the new version, "
            "or undo the edit"
        )
    return ""


def _origin_warnings(journal: "Journal", plan: "Plan") -> Iterator[str]:
    """Yield a warning for each reason why a new sweep could give other rows than the journal's."""
    advice = "Give another --out to repeat all runs."
    if len(journal.software) > 1:
        yield f"These runs were made by different code: Raclette {', '.join(journal.software)}. {advice}"
    if journal.software and (installed := software_on_disk()) not in journal.software:
        yield f"Raclette's code has changed from {journal.software[-1]} to {installed} since these runs began. {advice}"
    if plan.code.files and journal.files is None:
        names = ", ".join(Path(path).name for path in plan.code.files)
        yield f"This folder has no hash of {names}, which may have changed since its first run. {advice}"


def _print_table_summaries(grid: Grid, plan: "Plan") -> None:
    """Print once what is read from each file of latencies or links that the cells name."""
    from raclette.lab.scenario import with_values
    from raclette.lab.scenario.load import table_summaries

    points = dict.fromkeys(cell.values for cell in plan.cells)
    summaries = (table_summaries(with_values(grid.raw, dict(values)), grid.file.folder) for values in points)
    for summary in dict.fromkeys(map(tuple, summaries)):
        print_notes(summary)


def _plan_for(directory: Path, grid: Grid) -> "tuple[Plan, bool]":
    """Return the plan under which the rows in `directory` are stored, and whether an earlier model measured them.

    If the folder has an earlier model's plan but no rows, that plan's file is deleted. Raises ConfigError.
    """
    from raclette.lab.sweep import Journal
    from raclette.lab.sweep.plan import earlier_plan, has_current_model
    from raclette.lab.sweep.results import PLAN, stored_plan

    name = stored_plan(directory)
    if name and name != grid.plan.name and (earlier := earlier_plan(grid.plan, grid.former, name)):
        with Journal(directory, {"plan": name}) as journal:
            if journal.rows:
                # Rows under an earlier plan's name may still be current, which their columns reveal.
                is_same = earlier.scenario == grid.plan.scenario and not grid.is_revised
                return earlier, not (is_same and has_current_model(journal.rows.values()))
        (directory / PLAN).unlink()
    return grid.plan, False


def _summarise(rows: Sequence[Mapping[str, Any]], resumed_rows: int, table: Path, report: Path) -> dict[str, Any]:
    """Summarise the rows. A run has "failed" if it ended in an error, and "agreed" if it violated no property."""
    failed = [row for row in rows if row["error"]]
    return {
        "runs": len(rows),
        "run_before": resumed_rows,
        "failed": len(failed),
        "broken": sum(1 for row in rows if not row["error"] and not row["as_expected"]),
        "broken_as_expected": sum(1 for row in rows if not row["agreed"] and row.get("as_expected")),
        "agreed": sum(1 for row in rows if row["agreed"]),
        "table": str(table),
        "report": str(report),
        "errors": [row["error"].strip().splitlines()[-1] for row in failed[:SHOWN_ERRORS_MAX]],
    }


def _show(summary: Mapping[str, Any]) -> None:
    print_pairs("", {key.replace("_", " "): value for key, value in summary.items() if key != "errors"})
    for error in summary["errors"]:
        remark("failed", error, "red")
