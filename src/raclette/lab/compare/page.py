"""The results of `raclette lab compare` as tables, figures and an HTML page.

Each protocol runs in four *cases*: "calm" (no fault), "crash", "liar" (a Byzantine node, whose behaviour is its *lie*)
and "partition". Clients submit transactions (the *load*), and the report shows how soon they became final.

- A `Row` is one run. It *held* if no invariant was violated and no final block reverted, and it *recovered* if all its
  transactions became final. Its *pause* is the longest time in which a transaction waited and none became final.
- A `Summary` combines the seeds of one protocol and case. Its `estimates` map a *quantity*, the name of a field of
  `Row`, to its mean with a confidence interval. A quantity is absent unless every seed measured it.

`write_page` joins sentences (`answer`, `caveats`, `method`), `figures` and tables (`costs`, `trouble`).
"""

from collections.abc import Iterator, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

import orjson

from raclette.lab.compare import timeouts
from raclette.lab.compare.plan import CASES, Comparison, parameters_of
from raclette.lab.compare.ranking import QUESTIONS, format_mean, rank
from raclette.lab.compare.run import PERCENTS, QUANTITIES, Row, Summary, summarise
from raclette.lab.figures import Axis, Bars, Dots, Figure, Line
from raclette.lab.figures.amounts import say
from raclette.lab.report.document import Document
from raclette.lab.report.names import capital, counted, listed
from raclette.lab.report.statistics import Estimate
from raclette.ledgers import DEFAULT_LEDGER

COSTS_HEAD = (
    "protocol",
    "final by",  # such as "certificate" or "depth 6"
    "submission to finality, median",
    "99th percentile",
    "transactions a second",
    "messages a block",
    "data a block",
    "messages a transaction",
    "data a transaction",
)
TROUBLE_HEAD = (
    "protocol",
    "case",
    "held",
    "final",
    "longest pause",
    "timeout",
    "submission to finality, median",
    "99th percentile",
    "proofs of misbehaviour",
    "remark",
)
# With fewer blocks than this during the load, the report warns that throughput and traffic are unreliable.
STEADY_BLOCKS = 5
# The label of each case in a figure's legend.
_CASE_LABELS = {
    "calm": "nothing wrong",
    "crash": "leader down",
    "liar": "one node that lies",
    "partition": "the network in two halves",
}


def costs(summaries: Sequence[Summary]) -> list[tuple[str, ...]]:
    """Return the rows below `COSTS_HEAD`: each protocol's latency and traffic without faults."""
    names = (
        "latency_p50_ms",
        "latency_p99_ms",
        "throughput",
        "messages_per_block",
        "bytes_per_block",
        "messages_per_transaction",
        "bytes_per_transaction",
    )
    # Only the median latency is shown with its confidence interval.
    return [
        (summary.protocol, summary.finality, *(format_mean(summary, name, interval=name == names[0]) for name in names))
        for summary in summaries
        if summary.case == "calm"
    ]


def trouble(summaries: Sequence[Summary]) -> list[tuple[str, ...]]:
    """Return the rows below `TROUBLE_HEAD`: how each protocol fared in each case."""
    return [
        (
            summary.protocol,
            summary.case,
            f"{summary.held} of {summary.runs}",
            f"{summary.final} of {summary.submitted}",  # transactions, summed over the seeds
            format_mean(summary, "pause_s", interval=True),
            timeouts.cell(summary.timeout_ms, summary.timeout_parameter),  # after which a leader is replaced
            format_mean(summary, "latency_p50_ms"),
            format_mean(summary, "latency_p99_ms"),
            str(summary.evidence),  # the most that one node held in any run
            remark(summary),
        )
        for summary in summaries
    ]


def answer(summaries: Sequence[Summary]) -> Iterator[str]:
    """Yield the rankings by latency, messages and pauses, and how many runs held."""
    if not any(summary.final for summary in summaries):
        yield "Nothing became final."
    else:
        for question in QUESTIONS:
            yield from rank(summaries, question)
    broken = sum(summary.runs - summary.held for summary in summaries)
    runs = counted(sum(summary.runs for summary in summaries), "run")
    yield (f"Something broke in {broken} of {runs}: see the remarks." if broken else f"Everything held in {runs}.")


def caveats(rows: Sequence[Row]) -> Iterator[str]:
    """Yield warnings about unreliable numbers: loads that were too short, and runs that were cut off."""
    calm = (row for row in rows if row.case == "calm" and row.blocks is not None)  # None: not measured
    if short := dict.fromkeys(row.protocol for row in calm if (row.blocks or 0) < STEADY_BLOCKS):
        yield (
            f"The load was too short to measure the throughput and traffic of {listed(list(short))} reliably: a run "
            f"made fewer than {STEADY_BLOCKS} blocks under load. Raise --seconds."
        )
    # `virtual_s` is the simulated duration of the whole run. `say` formats an amount with its unit.
    if ends_s := [row.virtual_s for row in rows if not row.recovered and row.virtual_s]:
        yield f"{counted(len(ends_s), 'run')} ended with waiting transactions, after at least {say(min(ends_s), 's')}."


def method(comparison: Comparison) -> str:
    """Return the sentences that explain the warm-up, the brackets and the dashes."""
    warm_up = f"Latency, throughput and traffic exclude the first {comparison.warm_up_s} s of load (--warm-up). "
    window = "Throughput and traffic end with the load; throughput counts executions, final or not. "
    intervals = (
        f"Numbers are means of {comparison.seeds} seeds, with 95 % confidence intervals in brackets."
        if comparison.seeds > 1
        else "One seed gives no confidence intervals; use --seeds 3 to get them."
    )
    return f"{warm_up if comparison.warm_up_s else ''}{window}{intervals} A dash: not measured."


def remark(summary: Summary) -> str:
    """Describe the lie, violations and reverted blocks."""
    parts = []
    if summary.lie:
        parts.append(f"lie: {summary.lie}")
    if summary.beyond:  # text that is empty if the protocol claims to tolerate this liar
        parts.append("more faults than the protocol tolerates")
    if summary.violated:
        parts.append(f"violated: {summary.violated}")
    if summary.reverted:
        parts.append(f"{summary.reverted} final blocks reverted")
    return "; ".join(parts)


def figures(summaries: Sequence[Summary], seeds: int) -> list[Figure]:
    """Return the figures of latency, its distribution, pauses, messages and bytes."""
    seeds_note = f"Mean of {seeds} runs with 95 % confidence intervals." if seeds > 1 else "One run, so no intervals."
    calm = [summary for summary in summaries if summary.case == "calm"]
    timeouts_s = {
        summary.protocol: summary.timeout_ms / 1_000 for summary in summaries if summary.timeout_ms is not None
    }
    # The arguments of a figure: name, title, x axis, y axis, layers (data series), caption.
    drawn = [
        Figure(
            "latency",
            "How long until a transaction is final",
            Axis("protocol"),
            Axis("submission to finality, median", "log", unit="ms"),
            _layers_by_case(summaries, "latency_p50_ms"),
            f"Half of the transactions submitted after the warm-up were final after that time. {seeds_note}",
            wide=True,
            footnotes=_omission_notes(summaries, "latency_p50_ms"),
        ),
        Figure(
            "distribution",
            "Distribution of latency while nothing goes wrong",
            Axis("percentile", limits=(0, 100)),
            Axis("submission to finality", "log", unit="ms"),
            [
                # `quantiles` maps each percentile to its estimated latency.
                Line(summary.protocol, list(summary.quantiles), *_columns(list(summary.quantiles.values())))
                for summary in calm
                if summary.quantiles
            ],
            f"A line ends early where the remaining transactions did not become final. {seeds_note}",
            wide=True,
        ),
        Figure(
            "pause",
            "How long nothing became final",
            Axis("protocol"),
            Axis("longest pause", "log", unit="s"),
            [
                *_layers_by_case(summaries, "pause_s"),
                Dots("leader timeout (a setting)", list(timeouts_s), list(timeouts_s.values())),
            ],
            f"The longest time in which a transaction waited and none became final. {seeds_note}",
            wide=True,
            footnotes=_omission_notes(summaries, "pause_s"),
        ),
        _traffic_figure(calm, "messages", "Messages sent", seeds_note),
        _traffic_figure(calm, "bytes", "Data sent", seeds_note),
    ]
    # Drop the series of bars or dots (a subclass of `Bars`) that have no data, and then the figures without a series.
    drawn = [
        replace(figure, layers=[layer for layer in figure.layers if not isinstance(layer, Bars) or layer.labels])
        for figure in drawn
    ]
    return [figure for figure in drawn if figure.layers]


def _columns(estimates: Sequence[Estimate]) -> tuple[list[float], list[float], list[float]]:
    """Return the means and the lower and upper ends of their error bars; no ends unless every estimate has them."""
    values = [estimate.value for estimate in estimates]
    if not all(estimate.has_interval for estimate in estimates):
        return values, [], []
    return values, [max(0.0, estimate.low) for estimate in estimates], [estimate.high for estimate in estimates]


def _is_drawn(summary: Summary, quantity: str) -> bool:
    """Return whether the quantity was measured in full, which a pause is not if some run never recovered."""
    return quantity in summary.estimates and not summary.is_lower_bound(quantity)


def _layer(kind: type[Bars], name: str, summaries: Sequence[Summary], quantity: str) -> Bars:
    """Return a series of bars or dots, with one value of `quantity` for each protocol."""
    drawn = [summary for summary in summaries if _is_drawn(summary, quantity)]
    return kind(
        name, [summary.protocol for summary in drawn], *_columns([summary.estimates[quantity] for summary in drawn])
    )


def _layers_by_case(summaries: Sequence[Summary], quantity: str) -> list[Bars]:
    return [
        _layer(Dots, _CASE_LABELS[case], [summary for summary in summaries if summary.case == case], quantity)
        for case in CASES
    ]


def _omission_notes(summaries: Sequence[Summary], quantity: str) -> list[str]:
    missing = [f"{summary.protocol} ({summary.case})" for summary in summaries if not _is_drawn(summary, quantity)]
    return [f"Not drawn, since transactions were not final in the end: {listed(missing)}."] if missing else []


def _traffic_figure(calm: Sequence[Summary], name: str, title: str, seeds_note: str) -> Figure:
    """Draw the traffic per block and per transaction. `name`, "messages" or "bytes", selects the quantities."""
    layers = [_layer(Bars, f"for each {what}", calm, f"{name}_per_{what}") for what in ("block", "transaction")]
    caption = (
        f"What the nodes sent under load in calm runs, divided by that time's blocks and transactions. {seeds_note}"
    )
    axis = Axis("data", unit="bytes") if name == "bytes" else Axis(name)
    return Figure(name, title, Axis("protocol"), axis, layers, caption, wide=True)


def to_json(comparison: Comparison, rows: Sequence[Row]) -> dict[str, Any]:
    """Return settings, summaries and runs for JSON."""
    return {
        "protocols": list(comparison.protocols),
        "nodes": comparison.nodes,
        "network": comparison.network,
        "ledger": comparison.ledger,
        "seeds": list(range(comparison.first_seed, comparison.first_seed + comparison.seeds)),
        "seconds": comparison.seconds,
        "warm_up_s": comparison.warm_up_s,
        "percents": list(PERCENTS),
        "rate": comparison.rate,
        "depth": comparison.depth,  # the blocks on top that make a block without a certificate final
        "parameters": {name: parameters_of(comparison, name) for name in comparison.protocols},
        "units": dict(QUANTITIES),
        "cases": dict(CASES),
        "notes": list(caveats(rows)),
        "summary": [summary.to_json() for summary in summarise(rows)],
        "runs": [row.to_json() for row in rows],
    }


def _parameters(rows: Sequence[Row]) -> list[tuple[str, str, str]]:
    """Return each distinct (protocol, parameter, value) of the runs."""
    return list(dict.fromkeys((row.protocol, key, value) for row in rows for key, value in row.parameters))


def write_page(comparison: Comparison, rows: Sequence[Row], directory: Path, *, command: str = "") -> Path:
    """Write `report.html`, `figures/` and `comparison.json`; return the page's path. Raises OSError."""
    summaries = summarise(rows)
    sent = "transfers" if comparison.ledger == DEFAULT_LEDGER else f"transactions of {comparison.ledger}"
    load = f"{comparison.rate} {sent} a second for {comparison.seconds} s"
    document = Document("Protocols side by side", f"{comparison.nodes} nodes, network {comparison.network}, {load}")
    document.answer([*answer(summaries), *caveats(rows)])
    document.text(method(comparison))
    for figure in figures(summaries, comparison.seeds):
        document.figure(figure)
    with document.folded("All numbers"):
        document.text(
            "Times run from a client's first submission to finality at the first honest node. Protocols with "
            "certificates are final by certificate; the others when they say so, or by depth, which is a bet that no "
            "better branch appears. Held: no checker objected, and nothing final was reverted."
        )
        document.pairs({capital(case): meaning for case, meaning in CASES.items()})
        document.table(COSTS_HEAD, costs(summaries))
        document.table(TROUBLE_HEAD, trouble(summaries))
    with document.folded("Settings, and how to run it again"):
        if command:
            document.code(command)
        document.text("Whole nodes ran in the simulator with these parameters.")
        document.table(("protocol", "parameter", "value"), _parameters(rows))
        document.table(("protocol", "case", "seed", "digest"), [(r.protocol, r.case, r.seed, r.digest) for r in rows])
    write_numbers(comparison, rows, directory)
    return document.write(directory)


def write_numbers(comparison: Comparison, rows: Sequence[Row], directory: Path) -> None:
    """Write only `comparison.json`. Raises OSError."""
    directory.mkdir(parents=True, exist_ok=True)
    text = orjson.dumps(to_json(comparison, rows), option=orjson.OPT_INDENT_2 | orjson.OPT_APPEND_NEWLINE)
    (directory / "comparison.json").write_bytes(text)
