"""Advice, tables and report page of `raclette lab compare --which`.

The command helps a user choose a protocol. `choice.py` measures the candidates; this module ranks them and words the
result, naming no winner where the measurements are too uncertain. Its inputs are:

- `rate`: the transactions per second that the user expects. With 0, protocols are ranked by their idle latency.
- A `Curve` for each protocol and *place* (simulated network). Its `loads` are points of rate and latency, from idle up
  to the *limit*, the highest sustained rate (`peak_rate`). If there are none, `why` has the reason. `asked` is the
  point at `rate`; None if no rate was given, or if it was not sustained or is above the limit.
- `Trouble`s: a protocol's longest wait for finality when the leader crashes (`died_ms`) or equivocates (`lied_ms`).

Most runs simulate only *engines*, the consensus state machines, instead of whole nodes.

`say` formats a number with its unit, and `listed` joins names as in a sentence.
"""

from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from math import inf
from pathlib import Path
from typing import Any

import orjson

from raclette.lab.compare import timeouts
from raclette.lab.compare.choice import (
    CPU_RATE_LIMIT,
    FAULT_RUN_S,
    LOAD_RESOLUTION,
    MINED_LOAD_FRACTIONS,
    Curve,
    Load,
    Place,
    Trouble,
)
from raclette.lab.compare.choice_picture import draw
from raclette.lab.compare.ranking import Leaders, leaders
from raclette.lab.figures.amounts import say
from raclette.lab.report.document import Document
from raclette.lab.report.names import capital, listed
from raclette.lab.report.statistics import Estimate, single
from raclette.primitives.units import SECOND
from raclette.protocols import find_protocol
from raclette.sim.config import Workload

# Latencies that differ by less than this factor count as equal, however narrow their intervals are.
TIE = 1.05
# Column headings of `table`, `asked_table`, `best_table` and `trouble_table`.
HEAD = ("network", "protocol", "idle latency", "latency at the limit", "transactions/s", "limited by")
ASKED_HEAD = ("network", "protocol", "latency at your rate", "measured on")
BEST_HEAD = ("network", "lowest latency", "highest throughput")
TROUBLE_HEAD = ("protocol", "leader crashes", "leader equivocates", "timeout")


def advice(curves: Sequence[Curve], troubles: Sequence[Trouble], rate: float = 0) -> Iterator[str]:
    """Yield sentences on each place's best protocols at `rate` per second, CPU limits, faults and failed runs."""
    places = list(dict.fromkeys(curve.place for curve in curves if curve.loads))
    best, wins = _most_often_fastest(curves, places, rate)
    if len(places) > 1 and best:
        yield f"{_winner_sentence(best, wins, len(places))}."
    for place in places:
        latency, throughput = _best_in(place, curves, rate)
        load = f" at {_format_rate(rate)} transactions/s" if rate else ""
        yield f"{capital(place.name)}: lowest latency{load}: {latency}; highest throughput: {throughput}."
        yield from _undecided_sentences(place, curves, rate)
    if places:
        yield _cpu_sentence(curves)
    yield from _caveats(curves)
    if troubles:
        yield trouble_conditions(troubles)
    yield from _fault_sentences(troubles, best, "crashes", lambda trouble: trouble.died_ms)
    yield from _fault_sentences(troubles, best, "equivocates", lambda trouble: trouble.lied_ms)
    names = dict.fromkeys(curve.protocol for curve in curves)
    if mined := [name for name in names if find_protocol(name).seals]:  # `seals`: blocks are mined
        yield f"Open membership by proof of work: {listed(mined)}."
    for curve in curves:
        if not curve.loads:
            yield f"Not measured: {curve.protocol}, {curve.place.name}: {curve.why}."
    for trouble in troubles:
        if trouble.why:
            yield f"Not measured: {trouble.protocol} with a faulty leader: {trouble.why}."


def _rank_by_latency(place: Place, curves: Sequence[Curve], rate: float) -> tuple[Leaders, dict[str, Load]]:
    """Rank the protocols that carry `rate` in a place by their latency; also return their loads.

    The ranking has the `best` names, and the `undecided` ones, which are not clearly beaten either; fastest first.
    """
    place_curves = [curve for curve in curves if curve.place == place and curve.loads]
    loads = {curve.protocol: load for curve in place_curves if (load := curve.asked if rate else curve.loads[0])}
    # `bounds` is the confidence interval. A latency that was still growing when its run ended has no upper bound.
    latencies = {
        name: Estimate(load.latency_ms, load.bounds[0], inf if load.growing else load.bounds[1])
        for name, load in loads.items()
    }
    return leaders(latencies, tie=TIE), loads


def _undecided_sentences(place: Place, curves: Sequence[Curve], rate: float) -> Iterator[str]:
    """Name the protocols whose latency is too uncertain to be called the lowest or a higher one."""
    ranking, loads = _rank_by_latency(place, curves, rate)
    if ranking.undecided:
        values = listed([f"{_format_latency(loads[name])} for {name}" for name in ranking.undecided])
        yield f"Undecided, {place.name}: the latency is too uncertain to rank, with {values}."


def _best_in(place: Place, curves: Sequence[Curve], rate: float) -> tuple[str, str]:
    """Name the protocols with the lowest latency at `rate` and those with the highest throughput, with the values."""
    ranking, loads = _rank_by_latency(place, curves, rate)
    latency = "undecided" if loads else "none was seen to sustain this load"
    if ranking.best:
        # Without `low_ms`, a latency is formatted without its interval.
        values = _format_range([_format_latency(replace(loads[name], low_ms=None)) for name in ranking.best])
        others = f", with {len(ranking.undecided)} undecided" if ranking.undecided else ""
        latency = f"{listed(ranking.best)} ({values}){others}"
    limits = {curve.protocol: curve.peak_rate for curve in curves if curve.place == place and curve.loads}
    # Limits are found only to within the fraction `LOAD_RESOLUTION`, so those that close to the highest are tied.
    # `leaders` prefers low values, hence the reciprocal; `single` makes an estimate without an interval.
    highest = leaders({name: single(1 / limit) for name, limit in limits.items()}, tie=1 / (1 - LOAD_RESOLUTION)).best
    amount = _format_range([_format_rate(limits[name]) for name in reversed(highest)])
    winners = [curve for curve in curves if curve.place == place and curve.protocol in highest]
    return latency, f"{listed([curve.protocol for curve in winners])} ({amount} transactions/s){_limits_text(winners)}"


def _limits_text(curves: Sequence[Curve]) -> str:
    """Say what limits these curves' throughput, as a clause to append; empty if that is unknown."""
    by_limit: dict[str, list[str]] = {}
    for curve in curves:
        if curve.limited_by:
            by_limit.setdefault(curve.limited_by, []).append(curve.protocol)
    if len(by_limit) == 1:
        return f", limited by {next(iter(by_limit))}"
    return "".join(f"; {listed(names)} limited by {limit}" for limit, names in by_limit.items())


def _format_range(ascending: Sequence[str]) -> str:
    return ascending[0] if ascending[0] == ascending[-1] else f"{ascending[0]} to {ascending[-1]}"


def _caveats(curves: Sequence[Curve]) -> Iterator[str]:
    """Name the protocols that were not loaded to their limit, and those of which only engines ran at the rate."""
    # `by_depth`: a block is final once enough blocks follow it. Such protocols run at fixed fractions of capacity.
    if mined := dict.fromkeys(curve.protocol for curve in curves if curve.by_depth):
        percentage = f"{100 * MINED_LOAD_FRACTIONS[-1]:.0f} %"
        yield f"The loads of {listed(list(mined))} end at {percentage} of what full blocks carried in one run."
    if names := dict.fromkeys(curve.protocol for curve in curves if curve.asked and not curve.asked.whole_nodes):
        yield f"At that rate only the engines of {listed(list(names))} ran; whole nodes can be slower."


def trouble_conditions(troubles: Sequence[Trouble]) -> str:
    """Describe the runs with a faulty leader."""
    # `beyond` is non-empty if one Byzantine node (a *liar*) already exceeds the protocol's fault bound.
    over_tolerance = [trouble.protocol for trouble in troubles if trouble.beyond]
    excess = f" One liar is more than {listed(over_tolerance)} can tolerate there." if over_tolerance else ""
    # A run lasts `FAULT_RUN_S` seconds, and the crash its middle third.
    return (
        f"Faults were run on whole nodes with {troubles[0].place}, at one transaction a second. Under mining, the "
        f"faulty leader is just one miner. Its crash lasted {FAULT_RUN_S // 3} s, and a client tried "
        f"another node after {Workload().patience // SECOND} s.{excess}"
    )


def _cpu_sentence(curves: Sequence[Curve]) -> str:
    """State the assumed throughput of one CPU core, and name the protocols that never reach it."""
    peak_rates: dict[str, float] = {}
    for curve in curves:
        if curve.loads:
            peak_rates[curve.protocol] = max(peak_rates.get(curve.protocol, 0), curve.peak_rate)
    below_cpu_limit = [name for name, speed in peak_rates.items() if speed < CPU_RATE_LIMIT]
    below = (
        f"; {listed(below_cpu_limit)} {'stays' if len(below_cpu_limit) == 1 else 'stay'} below that in every network"
        if below_cpu_limit
        else ""
    )
    return f"Assumed, not simulated: one core executes {_format_rate(CPU_RATE_LIMIT)} transactions/s{below}."


def _most_often_fastest(curves: Sequence[Curve], places: Sequence[Place], rate: float) -> tuple[list[str], int]:
    """Return the protocols that are fastest in the most places, and the number of those places."""
    wins = Counter(name for place in places for name in _rank_by_latency(place, curves, rate)[0].best)
    most_wins = max(wins.values(), default=0)
    return [name for name, count in wins.items() if count == most_wins], most_wins


def _fault_sentences(
    troubles: Sequence[Trouble], best: Sequence[str], fault: str, wait_of: Callable[[Trouble], float | None]
) -> Iterator[str]:
    """Describe the longest wait after a leader fault, for the quickest protocol and those with the `best` latency."""
    waits = sorted((wait, trouble.protocol) for trouble in troubles if (wait := wait_of(trouble)) is not None)
    if waits:
        timeout = {trouble.protocol: timeouts.timeout_suffix(trouble.timeout_ms) for trouble in troubles}
        _, quickest = waits[0]
        phrases = [f"{say(wait, 'ms')} with {name}{timeout[name]}" for wait, name in waits if name in (quickest, *best)]
        yield f"When the leader {fault}, the longest wait is {listed(phrases)}."
    # A wait of None without an error (`why`) means that a transaction was still not final after `virtual_s` seconds.
    if stuck := [trouble for trouble in troubles if wait_of(trouble) is None and not trouble.why]:
        names = listed([trouble.protocol for trouble in stuck])
        end = say(min(trouble.virtual_s or 0 for trouble in stuck), "s")
        yield f"When the leader {fault}, some transactions were not final with {names} after a run of {end}."


def _winner_sentence(names: list[str], wins: int, places: int) -> str:
    verb = "has" if len(names) == 1 else "have"
    return f"{listed(names)} {verb} the lowest latency, alone or tied, in {wins} of {places} networks"


def _format_rate(speed: float) -> str:
    """Format with two significant digits."""
    return f"{float(f'{speed:.2g}'):,.0f}"


def _format_latency(load: Load) -> str:
    """Format the latency, with its interval unless that disappears in rounding."""
    value, (low, high) = say(load.latency_ms, "ms"), (say(bound, "ms") for bound in load.bounds)
    if load.growing:
        return f"at least {value}"
    return value if low == high else f"{value} [{low}, {high}]"


def table(curves: Sequence[Curve]) -> list[tuple[str, ...]]:
    """Return a row of `HEAD` for each place and protocol."""
    return [
        (
            curve.place.name,
            curve.protocol,
            _format_latency(curve.loads[0]) if curve.loads else "-",
            _format_latency(curve.loads[-1]) if curve.loads else "-",
            _format_rate(curve.peak_rate) if curve.loads else "-",
            curve.limited_by or "-",
        )
        for curve in curves
    ]


def asked_table(curves: Sequence[Curve], rate: float = 0) -> list[tuple[str, ...]]:
    """Return a row of `ASKED_HEAD` for each measured curve: its latency at `rate`, or why there is none."""

    def cells(curve: Curve) -> tuple[str, str]:
        if (load := curve.asked) is None:
            return f"above the {int(curve.peak_rate):,}/s measured" if rate > curve.peak_rate else "not sustained", "-"
        return _format_latency(load), "whole nodes" if load.whole_nodes else "engines"

    return [(curve.place.name, curve.protocol, *cells(curve)) for curve in curves if curve.loads]


def best_table(curves: Sequence[Curve], rate: float = 0) -> list[tuple[str, ...]]:
    """Return a row of `BEST_HEAD` for each network in which a protocol was measured."""
    return [
        (f"{place.name} ({place.delay_ms} ms, {place.mbit_s:,} Mbit/s)", *_best_in(place, curves, rate))
        for place in dict.fromkeys(curve.place for curve in curves if curve.loads)
    ]


def trouble_table(troubles: Sequence[Trouble]) -> list[tuple[str, ...]]:
    """Return a row of `TROUBLE_HEAD` for each protocol; a wait is "-" if its run failed or left a transaction open."""
    return [
        (
            trouble.protocol,
            *("-" if wait is None else say(wait, "ms") for wait in (trouble.died_ms, trouble.lied_ms)),
            timeouts.cell(trouble.timeout_ms, trouble.timeout_parameter),
        )
        for trouble in troubles
    ]


def to_json(curves: Sequence[Curve], troubles: Sequence[Trouble], rate: float = 0) -> dict[str, Any]:
    """Return advice and measurements for JSON."""
    return {
        "advice": list(advice(curves, troubles, rate)),
        "best": best_table(curves, rate),
        "processor": CPU_RATE_LIMIT,
        "curves": [curve.to_json() for curve in curves],
        "troubles": [trouble.to_json() for trouble in troubles],
    }


def write_page(
    curves: Sequence[Curve], troubles: Sequence[Trouble], directory: Path, *, rate: float = 0, command: str = ""
) -> Path:
    """Write `report.html`, `choice.svg` and `choice.json`; return the page's path. Raises OSError."""
    document = Document("Choose a protocol", "Time to finality by load")
    document.answer(list(advice(curves, troubles, rate)))
    picture = draw(curves, troubles)
    document.drawing(picture)
    with document.folded("All results, and the method"):
        document.text(
            "For the curves, the protocols' engines order transactions over modelled links, without a "
            "ledger. Each transaction has 250 bytes and travels ahead of the block that names it. CPU time is not "
            "modelled: the figure's line is an assumed rate of one core. A block without a certificate counts as "
            "final at --depth. Latency is the mean from submission to finality, without the first "
            "quarter of a run; runs of engines with certificates are extended while it grows. Brackets and error bars "
            "are 95 % confidence intervals from batches of one run."
        )
        document.table(HEAD, table(curves))
        if rate:
            document.table(ASKED_HEAD, asked_table(curves, rate))
        if troubles:
            document.text(f"Longest wait of a transaction. {trouble_conditions(troubles)}")
            document.table(TROUBLE_HEAD, trouble_table(troubles))
        if command:
            document.code(command)
    directory.mkdir(parents=True, exist_ok=True)
    text = orjson.dumps(to_json(curves, troubles, rate), option=orjson.OPT_INDENT_2 | orjson.OPT_APPEND_NEWLINE)
    (directory / "choice.json").write_bytes(text)
    (directory / "choice.svg").write_text(picture, encoding="utf-8", newline="\n")
    return document.write(directory)
