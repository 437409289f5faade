"""Execution of one cell of a scenario's sweep, and validation of axes and columns.

An *axis* is a scenario key with the values to try, and a *cell* is one combination of values under one seed. Its
results form a *row* of named columns. *Checkers* watch the simulation and report violations of invariants.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import fields
from pathlib import Path
from typing import Any

from raclette.lab.scenario import Scenario, run_seed, scenario_from, with_values
from raclette.lab.scenario.metrics import metrics_of
from raclette.lab.sweep.axes import Axis, Value
from raclette.lab.sweep.results import Row, flat
from raclette.primitives.errors import ConfigError
from raclette.primitives.spelling import accepted_are
from raclette.sim.simulate import SimReport

# Scenario keys that are ignored when checking whether an axis changes the run.
_IGNORED_KEYS = {"title", "about", "variables", "seeds"}
# Columns that tell the runs apart, or say how they ended.
_RESERVED_COLUMNS = {"cell", "error", "agreed", "as_expected", "violated"}


def run_scenario_cell(inputs: Mapping[str, Any], values: tuple[tuple[str, Any], ...], seed: int) -> Row:
    """Run `inputs["scenario"]` with `values` under `seed`, and return its row. Raises ScenarioError.

    `inputs["scenario"]` is the parsed TOML, `inputs["folder"]` the base of its relative paths, and `inputs["beyond"]`
    allows more Byzantine nodes than the protocol tolerates.
    """
    folder = Path(inputs["folder"])
    scenario = scenario_from(with_values(inputs["scenario"], dict(values)), beyond=inputs["beyond"], folder=folder)
    outcome = run_seed(scenario, seed, folder)
    return row_of(scenario, outcome.report, outcome.numbers)


def row_of(scenario: Scenario, report: Mapping[str, Any], metrics: Mapping[str, float]) -> Row:
    """Flatten a run into a row of verdicts, metrics and the fields of its report.

    `agreed` means that all checkers passed, and `as_expected` that only those failed which the scenario expects to.
    `violated` has the first finding of each failed checker.
    """
    first_findings: dict[str, str] = {}
    for violation in report["violations"]:
        first_findings.setdefault(violation["checker"], violation["detail"])
    row: Row = {
        "agreed": bool(report["agreed"]),
        "as_expected": set(first_findings) <= set(scenario.expected_violations),
        "violated": "; ".join(f"{checker}: {detail}" for checker, detail in first_findings.items()),
    }
    # `flat` gives nested fields dotted names, such as "messages.vote".
    return row | dict(metrics) | {key: value for key, value in flat(report).items() if key not in ("seed", "agreed")}


def check_axes(axes: Sequence[Axis], scenario_of: Callable[[Mapping[str, Value]], Scenario]) -> None:
    """Raise ConfigError for an axis that does not change the run, or whose name a sweep needs for its verdicts."""
    for key in (key for axis in axes for key in axis.keys if key in _RESERVED_COLUMNS):
        raise ConfigError(
            f"--over {key}: the sweep's table of results already has a column of that name; "
            "give the variable another name"
        )
    # `settings()` lists an axis's points, each as (key, value) pairs, since one axis may vary several keys together.
    first_point = dict(pair for axis in axes for pair in axis.settings()[0])
    for axis in axes:
        # Compare the axis's first two points, with every other axis at its first.
        runs = [
            scenario_of(first_point | dict(pairs)).model_dump(exclude=_IGNORED_KEYS) for pairs in axis.settings()[:2]
        ]
        if len(runs) > 1 and runs[0] == runs[1]:
            raise ConfigError(
                f"--over {','.join(axis.keys)}: changes nothing in a run, so vary another key; "
                "the seeds are chosen with --seeds and --first"
            )


def check_columns(names: Sequence[str], scenario: Scenario) -> None:
    """Raise ConfigError for a name that is neither a metric of the scenario nor a field of the report."""
    # At instant fidelity a run is a mining race without a network, which has other metrics.
    measured = scenario.metrics or metrics_of(race=scenario.fidelity == "instant")
    reported = [field.name for field in fields(SimReport) if field.type not in ("str", str)]
    for name in names:
        _check_column(name, name.partition(".")[0], list(dict.fromkeys((*measured, *reported))))


def check_found(names: Sequence[str], rows: Iterable[Row]) -> None:
    """Raise ConfigError for a nested column ("messages.vote") that no row has."""
    columns = {name for row in rows for name, value in row.items() if isinstance(value, (int, float))}
    for name in names if columns else ():
        if "." in name:
            _check_column(name, name, sorted(columns))


def _check_column(name: str, sought: str, known: Sequence[str]) -> None:
    """Raise ConfigError about the metric `name` unless `sought`, which is that name or its first part, is known."""
    if sought not in known:
        raise ConfigError(f"--metric {name}: no run reports this metric; {accepted_are(name, known)}")
