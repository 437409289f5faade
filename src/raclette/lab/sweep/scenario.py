"""Execution of one cell of a scenario's sweep, and validation of axes and columns."""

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

# Keys that do not distinguish the runs of a sweep.
_WORDS = {"title", "about", "variables", "seeds"}
# Columns that tell the runs apart, or say how they ended.
_VERDICTS = {"cell", "error", "agreed", "as_expected", "violated"}


def run_scenario_cell(given: Mapping[str, Any], values: tuple[tuple[str, Any], ...], seed: int) -> Row:
    """Run `given["scenario"]` with `values` under `seed`, and return its row. Raises ScenarioError."""
    folder = Path(given["folder"])
    scenario = scenario_from(with_values(given["scenario"], dict(values)), beyond=given["beyond"], folder=folder)
    outcome = run_seed(scenario, seed, folder)
    return row_of(scenario, outcome.report, outcome.numbers)


def row_of(scenario: Scenario, report: Mapping[str, Any], metrics: Mapping[str, float]) -> Row:
    """Flatten a run into a row. `violated`: each checker's first finding; `as_expected`: no unexpected one failed."""
    found: dict[str, str] = {}
    for violation in report["violations"]:
        found.setdefault(violation["checker"], violation["detail"])
    row: Row = {
        "agreed": bool(report["agreed"]),
        "as_expected": set(found) <= set(scenario.expected_violations),
        "violated": "; ".join(f"{checker}: {detail}" for checker, detail in found.items()),
    }
    return row | dict(metrics) | {key: value for key, value in flat(report).items() if key not in ("seed", "agreed")}


def check_axes(axes: Sequence[Axis], scenario_of: Callable[[Mapping[str, Value]], Scenario]) -> None:
    """Raise ConfigError for an axis that does not change the run, or whose name a sweep needs for its verdicts."""
    for key in (key for axis in axes for key in axis.keys if key in _VERDICTS):
        raise ConfigError(f"--over {key}: a sweep has a column of that name; give the variable another name")
    first = dict(pair for axis in axes for pair in axis.settings()[0])
    for axis in axes:
        runs = [scenario_of(first | dict(pairs)).model_dump(exclude=_WORDS) for pairs in axis.settings()[:2]]
        if len(runs) > 1 and runs[0] == runs[1]:
            raise ConfigError(
                f"--over {','.join(axis.keys)}: changes nothing in a run; the seeds are --seeds and --first"
            )


def check_columns(names: Sequence[str], scenario: Scenario) -> None:
    """Raise ConfigError for a name that is neither a metric of the scenario nor a field of the report."""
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
    if sought not in known:
        raise ConfigError(f"--metric {name}: no run has it; {accepted_are(name, known)}")
