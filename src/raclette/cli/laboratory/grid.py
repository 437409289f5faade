"""Runs of a scenario over a grid of values and seeds, shared by `raclette sweep` and `lab testbed --over`."""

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
    """The scenario `source` over the axes `over`, both as typed.

    `plan` has a cell for every combination of values and seed. `metrics` are the columns to draw; empty for the
    defaults. `labels` name keys and metrics in the report. `former` are earlier forms of `raw`. `is_revised`: the
    results of a part that it uses have changed since the last model (`REVISIONS`). `title` heads the report.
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

    def command(self, name: str, put: Sequence[str], options: Sequence[str]) -> str:
        """Return the command that reproduces the rows."""
        words = ["raclette", *name.split(), self.source]
        for axis in self.over:
            words += ["--over", axis]
        for pair in put:
            words += ["--set", pair]
        for metric in self.metrics:
            words += ["--metric", metric]
        for key, label in self.labels.items():
            words += ["--label", f"{key}={label}"]
        return command_line([*words, *options, *(["--beyond"] if self.beyond else [])])


def read_grid(
    file: str,
    over: Sequence[str],
    put: Sequence[str],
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
    put_in, axes = read_values(put), [parse_axis(text) for text in over]
    keys = [key for axis in axes for key in axis.keys]
    for key in keys:
        if key in put_in:
            raise ConfigError(f"--set {key}: also given in --over; use only one of them")
    named = parse_labels(labels, [*keys, *(metrics or [*METRICS, "agreed"])])
    raw = with_values(opened.raw, put_in)
    given = {"scenario": raw, "folder": str(opened.folder.resolve()), "beyond": beyond, **(where or {})}
    check_size(axes, seeds)
    former = [with_values(form, put_in) for form in former_forms(file, opened.raw)]

    def scenario_of(values: Mapping[str, Any]) -> "Scenario":
        return scenario_from(with_values(raw, values), beyond=beyond, folder=opened.folder)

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
    revisions = revisions_of([*protocols, *features])
    code = measured_code(protocols, ledgers, files)
    plan = replace(make_plan(given, axes, seeds, MODELS[-1] + revisions), code=code)
    title = opened.heading(str(raw.get("title") or ""), put_in)
    return Grid(file, over, opened, raw, axes, plan, beyond, metrics, named, former, bool(revisions), title)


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

    directory = report_for(directory, sweep=True) or directory
    plan, is_earlier = _plan_for(directory, grid)
    header = {"plan": plan.name, "command": command, "cells": len(plan.cells)}
    caveat = _EARLIER if is_earlier else _check_own_code(directory, header, plan)
    with Journal(directory, header) as journal:
        if not caveat:
            journal.forget_failures()
            if journal.files:
                _tell_tables(grid, plan)
        before = len(journal.rows)
        try:
            if not caveat:
                work(plan, journal)
        except KeyboardInterrupt:
            kept = f"{len(journal.rows)} of {len(plan.cells)} runs are kept in {directory}"
            interrupted(f"{kept}, and the same command goes on from there")
        rows = [journal.rows[cell.name] for cell in plan.cells if cell.name in journal.rows]
    check_found(grid.metrics, rows)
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

    unwritten = write_report(directory, write, again=True)
    found = _result(rows, before, directory / TABLE, directory / PAGE)
    if json:
        print_json(found)
    else:
        _show(found)
    if unwritten:
        fail(unwritten, USAGE)
    if missing := len(plan.cells) - len(rows) + (found["failed"] if caveat else 0):
        fail(
            f"--out {directory}: its runs were {caveat}, so the remaining {missing} of {len(plan.cells)} are not "
            "added; give another --out to repeat all runs, or finish with the version that began them",
            USAGE,
        )
    if found["failed"] and not json:
        errors.print("The same command repeats the failed runs.")
    if found["failed"] or found["broken"]:
        raise typer.Exit(VERDICT_FAILED)


def _notes(
    grid: Grid, plan: "Plan", journal: "Journal", skipped: "Callable[[Cell, Row], list[str]] | None"
) -> tuple[list[str], list[str]]:
    """Return the notes on defaults, and those on settings that had no effect in the finished runs."""
    from raclette.lab.scenario.idle_settings import gather, sweep_notes
    from raclette.lab.scenario.notes import default_notes, process_notes

    scenarios = {values: grid.scenario(dict(values)) for values in dict.fromkeys(cell.values for cell in plan.cells)}
    runs = [(cell, row) for cell in plan.cells if (row := journal.rows.get(cell.name)) and not row["error"]]
    idle = sweep_notes(((scenarios[cell.values], row) for cell, row in runs), grid.keys)
    if skipped is not None:
        idle += gather([(row, skipped(cell, row)) for cell, row in runs], grid.keys)
    notes_of = default_notes if skipped is None else process_notes
    return list(dict.fromkeys(note for scenario in scenarios.values() for note in notes_of(scenario))), idle


def _check_own_code(directory: Path, header: Mapping[str, Any], plan: "Plan") -> str:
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
    if plan.code.digests and not journal.sources:
        return _UNRECORDED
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


def _tell_tables(grid: Grid, plan: "Plan") -> None:
    """Print once what is read from each file of latencies or links that the cells name."""
    from raclette.lab.scenario import with_values
    from raclette.lab.scenario.load import table_summaries

    points = dict.fromkeys(cell.values for cell in plan.cells)
    found = (table_summaries(with_values(grid.raw, dict(values)), grid.file.folder) for values in points)
    for summary in dict.fromkeys(map(tuple, found)):
        print_notes(summary)


def _plan_for(directory: Path, grid: Grid) -> "tuple[Plan, bool]":
    """Return the plan that names the rows in `directory`, and whether its model is an earlier one.

    Raises ConfigError.
    """
    from raclette.lab.sweep import Journal
    from raclette.lab.sweep.plan import earlier_plan, has_current_model
    from raclette.lab.sweep.results import PLAN, stored_plan

    name = stored_plan(directory)
    if name and name != grid.plan.name and (earlier := earlier_plan(grid.plan, grid.former, name)):
        with Journal(directory, {"plan": name}) as journal:
            if journal.rows:
                is_same = earlier.scenario == grid.plan.scenario and not grid.is_revised
                return earlier, not (is_same and has_current_model(journal.rows.values()))
        (directory / PLAN).unlink()
    return grid.plan, False


def _result(rows: Sequence[Mapping[str, Any]], before: int, table: Path, report: Path) -> dict[str, Any]:
    failed = [row for row in rows if row["error"]]
    return {
        "runs": len(rows),
        "run_before": before,
        "failed": len(failed),
        "broken": sum(1 for row in rows if not row["error"] and not row["as_expected"]),
        "broken_as_expected": sum(1 for row in rows if not row["agreed"] and row.get("as_expected")),
        "agreed": sum(1 for row in rows if row["agreed"]),
        "table": str(table),
        "report": str(report),
        "errors": [row["error"].strip().splitlines()[-1] for row in failed[:SHOWN_ERRORS_MAX]],
    }


def _show(found: Mapping[str, Any]) -> None:
    print_pairs("", {key.replace("_", " "): value for key, value in found.items() if key != "errors"})
    for error in found["errors"]:
        remark("failed", error, "red")
