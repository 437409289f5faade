"""The HTML report of a scenario: summary, metrics, figures and settings.

A scenario is simulated once for each seed, so the runs share their settings, which are read from the first. Metrics
are estimated over all runs. The chief ones appear as *cards* (`Fact`) at the top of the page, and all in a table.
Cards and figures depend on the kind of scenario:

- A *race* (`fidelity` "instant"): an attacker and honest miners, without a network.
- Mining (`final_by_work`) or voting on a network of whole nodes, or of bare consensus engines (`fidelity` "engine").

*Liars* are Byzantine nodes, and *stale* blocks are those off the main chain. `say` formats a number with its unit.
"""

import json
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from raclette.explorer.film.texts import what_broke
from raclette.lab.figures import Figure
from raclette.lab.figures.amounts import say, say_time
from raclette.lab.report.chain_figures import (
    block_tree,
    growth_figure,
    latency_scatter_figure,
    wait_distributions_figure,
)
from raclette.lab.report.committee_figures import seats_by_day, stake_and_leaders
from raclette.lab.report.committees import committee_tables, committees_of
from raclette.lab.report.document import Document, Fact
from raclette.lab.report.names import capital
from raclette.lab.report.race_figures import double_spend_figure, earnings_figure, reorg_depths_figure
from raclette.lab.report.run_analysis import analyse_run
from raclette.lab.report.run_summary import summarise_runs
from raclette.lab.report.spread_figures import delay_by_region_figure, propagation_figure
from raclette.lab.report.traffic_figures import (
    attack_revenue_figure,
    bytes_figure,
    messages_by_node_figure,
    messages_figure,
)
from raclette.lab.report.violations import first_violations_per_checker
from raclette.protocols import declaration_of
from raclette.sim.record import RunRecord

# Most runs in the list of seeds and in the table of violations; `runs.json` holds all.
RUNS_SHOWN = 50
# Maximum number of cards if the scenario does not name its own metrics.
CARDS_MAX = 6
# Keys of `METRICS` for each kind of scenario. "double spends" is a race whose attacker tries to revert payments.
_DEFAULT_CARDS = {
    "mined": ("height", "stale-rate", "deepest-reorg", "block-interval"),
    "voted": ("transactions", "latency-p50", "latency-p99", "finality-p50", "messages-per-block", "evidence"),
    "race": ("share", "revenue", "gain", "honest-stale"),
    "double spends": ("share", "success-rate", "deepest-reorg", "honest-stale"),
}


@dataclass(frozen=True)
class Run:
    """One run: `report` has its totals (`SimReport.to_json()`), and `record` its timeline of blocks and traffic."""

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
    replaces the generated summary at the top, and `notes` are paragraphs below it. `metrics` select the cards.
    Raises OSError, and ValueError without runs.
    """
    if not runs:
        raise ValueError("a report needs at least one run")
    shown_record = _record_to_draw(runs)
    document = Document(title)
    document.answer(answer or summarise_runs([run.report for run in runs], [analyse_run(run.record) for run in runs]))
    for note in notes:
        document.text(note)
    summaries = _summarise_metrics(runs)
    document.facts(list(_cards(runs, summaries, metrics)))
    _add_violations(document, runs)
    if replay_of is not None:
        document.command("See it happen, step by step:", f"{replay_of(shown_record.seed)} --explore")
    main, collapsed = _figures(runs, shown_record)
    for figure in main:
        document.figure(figure)
    for table in committee_tables(committees_of(shown_record), shown_record.seed):
        document.section(table.title)
        document.text(table.note)
        document.table(table.head, table.rows)
    with document.folded("More figures"):
        for figure in collapsed:
            document.figure(figure)
    with document.folded("All numbers"):  # the untitled column has the confidence interval
        document.table(("quantity", "value", "", "theory", "name in files"), list(_metric_rows(summaries)))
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


def _summarise_metrics(runs: Sequence[Run]) -> dict[str, dict[str, Any]]:
    """Summarise all metrics over the runs, with their theoretical values.

    Each entry has `mean`, `unit`, the 95 % interval `low` to `high`, the number of `runs` that measured it, the number
    `of` all runs, and `published`, the theoretical value, if there is one. Without an interval, its ends are None.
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


def _cards(runs: Sequence[Run], summaries: Mapping[str, Mapping[str, Any]], metrics: Sequence[str]) -> Iterator[Fact]:
    """Yield cards for the scenario's metrics, or for the defaults of its kind."""
    from raclette.lab.scenario.metrics import METRICS

    record = runs[0].record
    kind = "mined" if declaration_of(record.protocol).final_by_work else "voted"
    if record.fidelity == "instant":
        kind = "double spends" if "success-rate" in summaries else "race"
    # Evidence of misbehaviour gets a card only if there are liars.
    defaults = [name for name in _DEFAULT_CARDS[kind] if name != "evidence" or record.liars]
    chosen = [name for name in metrics or defaults if name in summaries]  # only those that some run measured
    for name in chosen if metrics else chosen[:CARDS_MAX]:
        entry = summaries[name]
        remark = f"theory: {say(entry['published'], entry['unit'])}" if "published" in entry else ""
        if interval := _interval_text(entry):
            remark = f"{interval}{f'; {remark}' if remark else ''}"
        yield Fact(capital(METRICS[name].called), say(entry["mean"], entry["unit"]), remark)


def _interval_text(entry: Mapping[str, Any]) -> str:
    """Describe the 95 % interval of several runs, and say if some runs had no measurement."""
    low, high = ("" if entry[end] is None else say(entry[end], entry["unit"]) for end in ("low", "high"))
    parts = [f"95 % interval: {low} to {high}"] if low != high else []
    if parts and entry["runs"] == 2:  # the interval would span 12.7 standard errors each way (Student's t)
        parts = ["mean of two runs, too few for a useful interval"]
    if entry["runs"] < entry["of"]:
        parts.append(f"measured in only {entry['runs']} of {entry['of']} runs")
    return "; ".join(parts)


def _metric_rows(summaries: Mapping[str, Mapping[str, Any]]) -> Iterator[tuple[str, ...]]:
    from raclette.lab.scenario.metrics import METRICS

    for name, entry in summaries.items():
        theory = say(entry["published"], entry["unit"]) if "published" in entry else ""
        yield capital(METRICS[name].called), say(entry["mean"], entry["unit"]), _interval_text(entry), theory, name


def _add_violations(document: Document, runs: Sequence[Run]) -> None:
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
        for violation in first_violations_per_checker(run.report["violations"])[0]  # [1] counts the omitted ones
    ]
    with document.folded("What broke, when and where"):  # adds nothing if there are no rows
        document.table(("seed", "what broke", "at", "where", "how"), rows)


def _settings(runs: Sequence[Run]) -> dict[str, Any]:
    first = runs[0].report
    race = runs[0].record.fidelity == "instant"
    settings = {
        "Protocol": first["protocol"],
        "Nodes": "none: miners race without a network" if race else f"{first['nodes']:,}",
        "Network": "" if race else first["network"],
        "Liars": ", ".join(dict.fromkeys(first.get("liars", {}).values())),  # each behaviour once
        "Seeds": ", ".join(str(run.seed) for run in runs[:RUNS_SHOWN]),
        "Digest of the run" if len(runs) == 1 else "Digest of the first run": first["digest"],
    }
    return {name: value for name, value in settings.items() if value}


# Figures


def main_figures(*runs: Run) -> list[Figure]:
    """Return the figures that the report of these runs shows first."""
    main, collapsed = _figures(runs, _record_to_draw(runs))
    return main or collapsed


def _record_to_draw(runs: Sequence[Run]) -> RunRecord:
    """Return the record with the most stale blocks, for the figures of a single run."""
    return min((run.record for run in runs), key=lambda record: (-len(record.stale()), record.seed))


def _figures(runs: Sequence[Run], shown_record: RunRecord) -> tuple[list[Figure], list[Figure]]:
    """Return the main figures and the collapsed ones, which differ for races, mining and voting.

    Figures of a single run use `shown_record`. A figure function returns None if it has nothing to show.
    """
    records = [run.record for run in runs]
    reports = [run.report for run in runs]

    def with_seed(figure: Figure | None) -> Figure | None:
        """Name the seed in the caption if there are several runs."""
        if figure is None or len(runs) == 1:
            return figure
        return replace(figure, caption=f"{figure.caption} This is seed {shown_record.seed}.")

    main: list[Figure | None]
    collapsed: list[Figure | None] = []
    tree = with_seed(block_tree(shown_record))
    if shown_record.fidelity == "instant":
        double_spends = double_spend_figure(reports)
        main, collapsed = [double_spends or earnings_figure(runs), reorg_depths_figure(reports)], [tree]
    elif declaration_of(shown_record.protocol).final_by_work:
        propagation = (
            [propagation_figure(records), delay_by_region_figure(records)] if shown_record.fidelity == "engine" else []
        )
        main = [
            *propagation,
            attack_revenue_figure(records),
            tree,
            with_seed(growth_figure(shown_record)) if shown_record.faults else None,
        ]
        collapsed = [messages_figure(records), bytes_figure(records), wait_distributions_figure(records)]
    else:
        traffic, chain_growth = (
            [messages_figure(records), bytes_figure(records)],
            with_seed(growth_figure(shown_record)),
        )
        # A disturbed run leads with its course over time, and an undisturbed one with distributions and traffic.
        if shown_record.faults or shown_record.liars:
            main, collapsed = (
                [with_seed(latency_scatter_figure(shown_record))],
                [wait_distributions_figure(records), *traffic],
            )
            (main if shown_record.faults else collapsed).append(chain_growth)
        else:
            main, collapsed = [wait_distributions_figure(records), *traffic], [chain_growth]
        # Show the tree only after a reorganisation, not for proposals that merely got no votes. `heads` lists all
        # changes of a node's head, and `removed` counts the blocks that one reverted.
        reorganised = any(change.removed and shown_record.honest[change.node] for change in shown_record.heads)
        committees = with_seed(stake_and_leaders(shown_record) or seats_by_day(shown_record))
        main, collapsed = (
            [*main, tree if reorganised else None, committees],
            [*collapsed, with_seed(messages_by_node_figure(shown_record))],
        )
    return [figure for figure in main if figure is not None], [figure for figure in collapsed if figure is not None]
