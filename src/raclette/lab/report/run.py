"""The HTML report of a scenario: summary, metrics, figures and settings.

A scenario is simulated once for each seed. A run's `fidelity` says what was simulated: whole nodes, only their
consensus engines ("engine"), or a *race* of miners without a network ("instant"). *Liars* are Byzantine nodes. A
protocol is `final_by_work` if its blocks become final by proof of work and not by votes. A *card* (`Fact`) shows one
metric at the top of the page.
"""

import json
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from raclette.explorer.film.texts import what_broke
from raclette.lab.figures import Figure
from raclette.lab.figures.amounts import say, say_time
from raclette.lab.report.chain_figures import block_tree, growth, waiting, waits
from raclette.lab.report.committee_figures import seats_by_day, stake_and_leaders
from raclette.lab.report.committees import committee_tables, committees_of
from raclette.lab.report.document import Document, Fact
from raclette.lab.report.names import capital
from raclette.lab.report.race_figures import depths, earnings, successes
from raclette.lab.report.run_analysis import follow
from raclette.lab.report.run_summary import answer as answer_of
from raclette.lab.report.spread_figures import propagation, region_map
from raclette.lab.report.traffic_figures import messages, node_map, revenue, volume
from raclette.lab.report.violations import first_of_each
from raclette.protocols import declaration_of
from raclette.sim.record import RunRecord

# Runs listed one by one; the JSON beside the page holds all.
RUNS_SHOWN = 50
# Maximum number of cards if the scenario does not name its own metrics.
CARDS_MAX = 6
_DEFAULT_CARDS = {
    "mined": ("height", "stale-rate", "deepest-reorg", "block-interval"),
    "voted": ("transactions", "latency-p50", "latency-p99", "finality-p50", "messages-per-block", "evidence"),
    "race": ("share", "revenue", "gain", "honest-stale"),
    "double spends": ("share", "success-rate", "deepest-reorg", "honest-stale"),
}


@dataclass(frozen=True)
class Run:
    """One run's report (`SimReport.to_json()`) and record."""

    report: Mapping[str, Any]
    record: RunRecord

    @property
    def seed(self) -> int:
        """The run's seed."""
        return self.record.seed


def write_run_report(
    runs: Sequence[Run],
    directory: Path,
    *,
    title: str,
    scenario: str = "",
    replay: str = "",
    notes: Sequence[str] = (),
    replay_of: Callable[[int], str] | None = None,
    answer: Sequence[str] = (),
    metrics: Sequence[str] = (),
) -> Path:
    """Write `report.html`, `figures/` and `runs.json` into `directory`, and return the page's path.

    `scenario` is the file's text, `replay` the command that repeats it and `replay_of` that for one seed. `answer`
    replaces the generated summary; `metrics` select the cards. Raises OSError, and ValueError without runs.
    """
    if not runs:
        raise ValueError("a report needs at least one run")
    drawn = _record_to_draw(runs)
    document = Document(title)
    # `follow` analyses a record, and `answer_of` turns the results into the summary's sentences.
    document.answer(answer or answer_of([run.report for run in runs], [follow(run.record) for run in runs]))
    for note in notes:
        document.text(note)
    numbers = _measure(runs)
    document.facts(list(_facts(runs, numbers, metrics)))
    _violations(document, runs)
    if replay_of is not None:
        document.command("See it happen, step by step:", f"{replay_of(drawn.seed)} --explore")
    first, more = _figures(runs, drawn)
    for figure in first:
        document.figure(figure)
    for table in committee_tables(committees_of(drawn), drawn.seed):
        document.section(table.title)
        document.text(table.note)
        document.table(table.head, table.rows)
    with document.folded("More figures"):
        for figure in more:
            document.figure(figure)
    with document.folded("All numbers"):
        document.table(("quantity", "value", "", "theory", "name in files"), list(_rows(numbers)))
    with document.folded("Settings, and how to run it again"):
        document.pairs(_settings(runs))
        if replay:
            document.code(replay)
        if scenario:
            document.code(scenario)
    directory.mkdir(parents=True, exist_ok=True)
    (directory / "runs.json").write_text(
        json.dumps([dict(run.report) for run in runs], indent=1) + "\n", encoding="utf-8", newline="\n"
    )
    return document.write(directory)


# Numbers


def _measure(runs: Sequence[Run]) -> dict[str, dict[str, Any]]:
    """Summarise all metrics over the runs, with their theoretical values.

    Each entry has `mean`, `unit`, the 95 % interval `low` to `high`, the number of `runs` that measured it, the number
    `of` all runs, and `published` if a formula predicts it.
    """
    # Imported late: `metrics` imports this package.
    from raclette.lab.scenario.metrics import measure, summarise

    race = runs[0].record.fidelity == "instant"
    # A run that raised an exception has no height. With no names given, `measure` returns all metrics.
    completed = [run for run in runs if "height" in run.report]
    summaries = summarise([measure((), run.report, run.record, race=race) for run in completed])
    for entry in summaries.values():
        entry["of"] = len(runs)
    for name, value in runs[0].report.get("attack", {}).get("published", {}).items():
        if name in summaries:
            summaries[name]["published"] = value
    return summaries


def _facts(runs: Sequence[Run], numbers: Mapping[str, Mapping[str, Any]], metrics: Sequence[str]) -> Iterator[Fact]:
    """Yield cards for the scenario's metrics, or for the defaults of its kind."""
    from raclette.lab.scenario.metrics import METRICS

    record = runs[0].record
    kind = "mined" if declaration_of(record.protocol).final_by_work else "voted"
    if record.fidelity == "instant":
        kind = "double spends" if "success-rate" in numbers else "race"
    usual = [name for name in _DEFAULT_CARDS[kind] if name != "evidence" or record.liars]
    chosen = [name for name in metrics or usual if name in numbers]
    for name in chosen if metrics else chosen[:CARDS_MAX]:
        entry = numbers[name]
        remark = f"theory: {say(entry['published'], entry['unit'])}" if "published" in entry else ""
        if spread := _interval_text(entry):
            remark = f"{spread}{f'; {remark}' if remark else ''}"
        yield Fact(capital(METRICS[name].called), say(entry["mean"], entry["unit"]), remark)


def _interval_text(entry: Mapping[str, Any]) -> str:
    """Describe the 95 % interval of several runs, and say if some runs had no measurement."""
    low, high = ("" if entry[end] is None else say(entry[end], entry["unit"]) for end in ("low", "high"))
    parts = [f"95 % interval: {low} to {high}"] if low != high else []
    if parts and entry["runs"] == 2:  # Student's factor is then 12.7
        parts = ["mean of two runs, too few for a useful interval"]
    if entry["runs"] < entry["of"]:
        parts.append(f"measured in only {entry['runs']} of {entry['of']} runs")
    return "; ".join(parts)


def _rows(numbers: Mapping[str, Mapping[str, Any]]) -> Iterator[tuple[str, ...]]:
    from raclette.lab.scenario.metrics import METRICS

    for name, entry in numbers.items():
        theory = say(entry["published"], entry["unit"]) if "published" in entry else ""
        yield capital(METRICS[name].called), say(entry["mean"], entry["unit"]), _interval_text(entry), theory, name


def _violations(document: Document, runs: Sequence[Run]) -> None:
    """Add a table of each checker's first violations. A negative time or node means that a violation has none."""
    broken = [run for run in runs if not run.report["agreed"]]  # "agreed": no checker found a violation
    rows = [
        (
            run.seed,
            what_broke(violation["checker"]),
            "-" if violation["time_ms"] < 0 else say_time(violation["time_ms"]),
            "-" if violation["node"] < 0 else f"node {violation['node']}",
            violation["detail"],
        )
        for run in broken[:RUNS_SHOWN]
        for violation in first_of_each(run.report["violations"])[0]
    ]
    with document.folded("What broke, when and where"):
        document.table(("seed", "what broke", "at", "where", "how"), rows)


def _settings(runs: Sequence[Run]) -> dict[str, Any]:
    first = runs[0].report
    race = runs[0].record.fidelity == "instant"
    settings = {
        "Protocol": first["protocol"],
        "Nodes": "none: miners race without a network" if race else f"{first['nodes']:,}",
        "Network": "" if race else first["network"],
        "Liars": ", ".join(dict.fromkeys(first.get("liars", {}).values())),
        "Seeds": ", ".join(str(run.seed) for run in runs[:RUNS_SHOWN]),
        "Digest of the run" if len(runs) == 1 else "Digest of the first run": first["digest"],
    }
    return {name: value for name, value in settings.items() if value}


# Figures


def main_figures(*runs: Run) -> list[Figure]:
    """Return the figures that the report of these runs shows first."""
    first, more = _figures(runs, _record_to_draw(runs))
    return first or more


def _record_to_draw(runs: Sequence[Run]) -> RunRecord:
    """Return the record with the most stale blocks, for the figures of a single run."""
    return min((run.record for run in runs), key=lambda record: (-len(record.stale()), record.seed))


def _figures(runs: Sequence[Run], drawn: RunRecord) -> tuple[list[Figure], list[Figure]]:
    """Return the main figures and the collapsed ones."""
    records = [run.record for run in runs]
    reports = [run.report for run in runs]

    def alone(figure: Figure | None) -> Figure | None:
        """Name the seed in the caption if there are several runs."""
        if figure is None or len(runs) == 1:
            return figure
        return replace(figure, caption=f"{figure.caption} This is seed {drawn.seed}.")

    first: list[Figure | None]
    more: list[Figure | None] = []
    tree = alone(block_tree(drawn))
    if drawn.fidelity == "instant":
        won = successes(reports)
        first, more = [won or earnings(runs), depths(reports)], [tree]
    elif declaration_of(drawn.protocol).final_by_work:
        spread = [propagation(records), region_map(records)] if drawn.fidelity == "engine" else []
        first = [*spread, revenue(records), tree, alone(growth(drawn)) if drawn.faults else None]
        more = [messages(records), volume(records), waiting(records)]
    else:
        cost, grown = [messages(records), volume(records)], alone(growth(drawn))
        if drawn.faults or drawn.liars:
            first, more = [alone(waits(drawn))], [waiting(records), *cost]
            (first if drawn.faults else more).append(grown)
        else:
            first, more = [waiting(records), *cost], [grown]
        # Show the tree only after a reorganisation, not for proposals that merely got no votes.
        reorganised = any(change.removed and drawn.honest[change.node] for change in drawn.heads)
        committees = alone(stake_and_leaders(drawn) or seats_by_day(drawn))
        first, more = [*first, tree if reorganised else None, committees], [*more, alone(node_map(drawn))]
    return [figure for figure in first if figure is not None], [figure for figure in more if figure is not None]
