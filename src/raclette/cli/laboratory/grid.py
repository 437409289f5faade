"""Runs of a scenario over a grid of values and seeds, shared by `raclette sweep` and `lab testbed --over`.

`sweep` simulates; the testbed runs real processes. Each --over option is an *axis* of values, and a *cell* is one
combination of values with one seed: axes of 2 and 3 values with 5 seeds make a *plan* of 30 cells. `read_grid` makes
the plan. `run_grid` collects each cell's result, a *row*, in the output folder's *journal*, so that a sweep can resume.

A folder must not mix rows that cannot be compared. If something has changed since its rows were measured:

- The *model* (a version label of Raclette's defaults and metrics, hashed into the names of plan and cells): the old
  rows are reported, but nothing is run.
- The user's protocol, ledger or data files, whose hashes the journal has: the folder is refused.
- Only Raclette's code: the sweep goes on, with a warning.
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
# Why a folder is *frozen*: its rows are reported, but none may be added. Each completes "These runs were ...".
_EARLIER_MODEL = "measured by another version of Raclette, whose defaults and metric definitions may differ"
_UNRECORDED_CODE = "measured by a version of Raclette that did not record the custom code, which may have changed since"


@dataclass(frozen=True)
class Grid:
    """A validated sweep: the scenario `source` over the axes `over`, both as typed on the command line."""

    source: str
    over: Sequence[str]
    file: ScenarioFile
    raw: Mapping[str, Any]  # the parsed file with --set applied
    axes: Sequence[Axis]
    plan: Plan
    beyond: bool  # allows more Byzantine nodes than the protocol tolerates
    metrics: Sequence[str]  # the columns that the report draws; empty for the defaults
    labels: Mapping[str, str] = field(default_factory=dict)  # the report's names for keys and metrics
    former: Sequence[Mapping[str, Any]] = ()  # `raw` as earlier releases shipped it, to recognise their folders
    features: Sequence[str] = ()  # those that may have revisions of their own: see `read_grid`
    title: str = ""  # the report's heading

    @property
    def keys(self) -> list[str]:
        """The keys of all axes."""
        return [key for axis in self.axes for key in axis.keys]

    def scenario(self, values: Mapping[str, Any]) -> Scenario:
        """Return the scenario of the cells with these values. Raises ConfigError."""
        from raclette.lab.scenario import scenario_from, with_values

        return scenario_from(with_values(self.raw, values), beyond=self.beyond, folder=self.file.folder)

    def command(self, name: str, overrides: Sequence[str], options: Sequence[str]) -> str:
        """Return the command line that reproduces the rows, for the subcommand `name` with --set `overrides`."""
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

    `where` has a testbed's own settings, which are hashed into the plan's name. It is None for a simulation.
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
    identity = {"scenario": raw, "folder": str(opened.folder.resolve()), "beyond": beyond, **(where or {})}
    check_size(axes, seeds)
    former = [with_values(form, override_values) for form in former_forms(file, opened.raw)]

    def scenario_of(values: Mapping[str, Any]) -> Scenario:
        return scenario_from(with_values(raw, values), beyond=beyond, folder=opened.folder)

    # Validate every combination, and collect the code, files and features on which the results depend.
    protocols, ledgers, features = set(), set(), set()
    liars: set[str] = set()
    files: set[Path] = set()
    for values in combinations(axes):
        scenario = scenario_of(dict(values))
        check_columns(metrics, scenario)
        protocols.add(scenario.protocol.name)
        ledgers.add(scenario.ledger)
        liars.update(scenario.liar_kinds)
        files |= named_files(with_values(raw, dict(values)), scenario, opened.folder)
        if is_divided_among_voters(scenario):
            features.add("stake")
        if where is None:  # only a simulation has a level of detail (`fidelity`) and Byzantine nodes (`liars`)
            features |= {scenario.fidelity, *scenario.liar_kinds}
    check_axes(axes, scenario_of)
    # If only one protocol or feature changes its results, it gets a revision number instead of a new model. A suffix
    # such as ", senate 2" then changes the label only for the sweeps that use it.
    used = sorted(protocols | features)
    user_file_hashes = measured_code(protocols, ledgers, files, liars)
    current_model = MODELS[-1] + revisions_of(used)
    plan = replace(make_plan(identity, axes, seeds, current_model), code=user_file_hashes)
    title = opened.heading(str(raw.get("title") or ""), override_values)
    return Grid(file, over, opened, raw, axes, plan, beyond, metrics, display_names, former, used, title)


def run_grid(
    grid: Grid,
    directory: Path,
    work: Callable[[Plan, Journal], None],
    *,
    command: str,
    json: bool,
    skipped: Callable[[Cell, Row], list[str]] | None = None,
) -> None:
    """Let `work` run the cells missing from the journal in `directory`, then write and print the results.

    Runs that did not finish count as missing. `command` reproduces the rows. Exits with VERDICT_FAILED if a run failed
    or broke a property unexpectedly. Exits with USAGE if a frozen folder lacks runs, or the report cannot be written.
    Raises ConfigError for a folder with rows of other custom code or data.

    `skipped` returns notes on the settings that a run left out. Only a testbed gives it, so None means a simulation.
    """
    from raclette.lab.report.sweep import write_sweep_report
    from raclette.lab.sweep import Journal, write_parquet
    from raclette.lab.sweep.results import SHEET, TABLE, write_csv
    from raclette.lab.sweep.scenario import check_found

    directory = report_for(directory, sweep=True) or directory  # raises if unrelated files would be overwritten
    plan, is_earlier_model = _plan_for(directory, grid)
    header = {"plan": plan.name, "command": command, "cells": len(plan.cells)}
    why_frozen = _EARLIER_MODEL if is_earlier_model else _check_or_record_user_files(directory, header, plan)
    with Journal(directory, header) as journal:
        if not why_frozen:
            journal.forget_failures()
            if journal.files:  # the scenario names data files
                _print_table_summaries(grid, plan)
        resumed_rows = len(journal.rows)
        try:
            if not why_frozen:
                work(plan, journal)
        except KeyboardInterrupt:
            kept = f"{len(journal.rows)} of {len(plan.cells)} runs are kept in {directory}"
            interrupted(f"{kept}, and the same command goes on from there")  # exits
        rows = [journal.rows[cell.name] for cell in plan.cells if cell.name in journal.rows]
    check_found(grid.metrics, rows)  # raises for a nested metric, such as "messages.vote", that no row has
    if why_frozen:
        defaults, warnings = list[str](), [f"These {len(rows)} of {len(plan.cells)} runs were {why_frozen}."]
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
    # Only a frozen folder can lack rows here. Its failed runs count as missing too, since they cannot be repeated.
    missing = len(plan.cells) - len(rows) + (summary["failed"] if why_frozen else 0)
    if missing:
        fail(
            f"--out {directory}: its runs were {why_frozen}, so the remaining {missing} of {len(plan.cells)} are not "
            "added; give another --out to repeat all runs, or finish with the version that began them",
            USAGE,
        )
    if summary["failed"] and not json:
        errors.print("The same command repeats the failed runs.")
    if summary["failed"] or summary["broken"]:
        raise typer.Exit(VERDICT_FAILED)


def _notes(
    grid: Grid, plan: Plan, journal: Journal, skipped: Callable[[Cell, Row], list[str]] | None
) -> tuple[list[str], list[str]]:
    """Return the notes on defaults, and those on settings that had no effect in the finished runs."""
    from raclette.lab.scenario.idle_settings import gather, sweep_notes
    from raclette.lab.scenario.notes import default_notes, process_notes

    scenarios = {values: grid.scenario(dict(values)) for values in dict.fromkeys(cell.values for cell in plan.cells)}
    runs = [(cell, row) for cell in plan.cells if (row := journal.rows.get(cell.name)) and not row["error"]]
    no_effect_notes = sweep_notes(((scenarios[cell.values], row) for cell, row in runs), grid.keys)
    if skipped is not None:
        no_effect_notes += gather([(row, skipped(cell, row)) for cell, row in runs], grid.keys)
    notes_of = default_notes if skipped is None else process_notes  # simulation or testbed
    distinct_notes = dict.fromkeys(note for scenario in scenarios.values() for note in notes_of(scenario))
    return list(distinct_notes), no_effect_notes


def _check_or_record_user_files(directory: Path, header: Mapping[str, Any], plan: Plan) -> str:
    """Compare the user's files with those of the folder's finished runs, or record them if there are none.

    Returns why the folder is frozen, or "" if it is not. Raises ConfigError if a file differs.
    """
    from raclette.lab.sweep import Journal
    from raclette.sim.measured_code import changes

    with Journal(directory, header) as journal:
        journal.forget_failures()
        if not journal.rows:
            journal.set_sources(plan.code.digests)
            journal.set_files(plan.code.files)
    # `plan.code` has today's hashes, `journal` the stored ones: of code in `digests` and `sources`, of data in `files`.
    if plan.code.digests and not journal.sources:
        return _UNRECORDED_CODE
    # An old journal has no hashes of data files. They pass as unchanged, and `_origin_warnings` reports that.
    files = plan.code.files if journal.files is None else journal.files
    if changed := changes({**journal.sources, **files}, {**plan.code.digests, **plan.code.files}):
        raise ConfigError(
            f"--out {directory}: {changed} since its runs were made; give another --out to measure the new version, "
            "or undo the edit"
        )
    return ""


def _origin_warnings(journal: Journal, plan: Plan) -> Iterator[str]:
    """Yield a warning for each reason why a new sweep could give other rows than the journal's."""
    advice = "Give another --out to repeat all runs."
    if len(journal.software) > 1:
        yield f"These runs were made by different code: Raclette {', '.join(journal.software)}. {advice}"
    if journal.software and (installed := software_on_disk()) not in journal.software:
        yield f"Raclette's code has changed from {journal.software[-1]} to {installed} since these runs began. {advice}"
    if plan.code.files and journal.files is None:
        names = ", ".join(Path(path).name for path in plan.code.files)
        yield f"This folder has no hash of {names}, which may have changed since its first run. {advice}"


def _print_table_summaries(grid: Grid, plan: Plan) -> None:
    """Print once what is read from each file of latencies or links that the cells name."""
    from raclette.lab.scenario import with_values
    from raclette.lab.scenario.load import table_summaries

    points = dict.fromkeys(cell.values for cell in plan.cells)
    summaries = (table_summaries(with_values(grid.raw, dict(values)), grid.file.folder) for values in points)
    for summary in dict.fromkeys(map(tuple, summaries)):
        print_notes(summary)


def _plan_for(directory: Path, grid: Grid) -> tuple[Plan, bool]:
    """Return the plan under which the rows in `directory` are stored, and whether an earlier model measured them.

    If the folder has an earlier model's plan but no rows, that plan's file is deleted. Raises ConfigError.
    """
    from raclette.lab.sweep import Journal
    from raclette.lab.sweep.plan import earlier_plan, has_current_model, revisions_of
    from raclette.lab.sweep.results import PLAN, stored_plan

    name = stored_plan(directory)
    if name and name != grid.plan.name and (earlier := earlier_plan(grid.plan, grid.former, grid.features, name)):
        with Journal(directory, {"plan": name}) as journal:
            if journal.rows:
                # Some folders have rows of the current model under an earlier label. Their columns reveal that.
                has_same_inputs = earlier.scenario == grid.plan.scenario and not revisions_of(grid.features)
                are_rows_current = has_same_inputs and has_current_model(journal.rows.values())
                return earlier, not are_rows_current
        (directory / PLAN).unlink()
    return grid.plan, False


def _summarise(rows: Sequence[Mapping[str, Any]], resumed_rows: int, table: Path, report: Path) -> dict[str, Any]:
    """Count the runs: "failed" with an error, "broken" by an unexpected violation, or "agreed" without any."""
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
