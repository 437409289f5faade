"""Advice, tables and report page of `raclette compare --which`."""

from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import Any

import orjson

from raclette.lab.compare import timeouts
from raclette.lab.compare.choice import PROCESSOR, STEP, Curve, Load, Place, Trouble
from raclette.lab.compare.choice_picture import draw
from raclette.lab.figures.amounts import say
from raclette.lab.report.document import Document
from raclette.lab.report.names import capital, listed
from raclette.protocols import find_protocol

# Latencies that differ by less than this factor count as equal, however narrow their intervals are.
TIE = 1.05
HEAD = ("place", "protocol", "final after, idle", "at its limit", "transactions a second")
TROUBLE_HEAD = ("protocol", "the leader dies", "the leader lies", "timeout")


def advice(curves: Sequence[Curve], troubles: Sequence[Trouble], rate: float = 0) -> Iterator[str]:
    """Yield sentences on each place's best protocols at `rate` per second, CPU limits, faults and failed runs."""
    places = list(dict.fromkeys(curve.place for curve in curves if curve.loads))
    best, times = _most_often(curves, places, rate)
    if len(places) > 1 and best:
        yield f"{listed(best)} {_are(best)} fastest, or about as fast, in {times} of {len(places)} places."
    for place in places:
        here = [curve for curve in curves if curve.place == place and curve.loads]
        yield _in(place, *_soonest(here, rate), here, rate)
    if places:
        yield _processor(curves, places)
    yield from _after(troubles, best, "dies", lambda trouble: trouble.died_ms)
    yield from _after(troubles, best, "lies", lambda trouble: trouble.lied_ms)
    names = dict.fromkeys(curve.protocol for curve in curves)
    if mined := [name for name in names if find_protocol(name).seals]:
        yield f"For open membership by proof of work, the choice is {listed(mined)}."
    for curve in curves:
        if not curve.loads:
            yield f"Not measured: {curve.protocol}, {curve.place.name}: {curve.why}."
    for trouble in troubles:
        if trouble.why:
            yield f"Not measured: {trouble.protocol} with a faulty leader: {trouble.why}."


def _soonest(curves: Sequence[Curve], rate: float) -> tuple[list[str], list[Load]]:
    """Return the fastest protocol at `rate` and those that the measurement does not separate from it, with their loads.

    Both lists are empty if no protocol carries that rate.
    """
    known = [(curve.protocol, load) for curve in curves if curve.loads and (load := curve.load_at(rate)) is not None]
    known.sort(key=lambda pair: pair[1].latency_ms)
    tied = [(name, load) for name, load in known if _is_tied(known[0][1], load)]
    return [name for name, _ in tied], [load for _, load in tied]


def _is_tied(best: Load, other: Load) -> bool:
    return other.latency_ms <= TIE * best.latency_ms or other.bounds[0] <= best.bounds[1]


def _in(place: Place, soon: list[str], loads: Sequence[Load], curves: Sequence[Curve], rate: float) -> str:
    limit = max(curve.most for curve in curves)
    # Limits are searched in steps, so those within a step of the highest are not ranked.
    strong = [curve for curve in curves if curve.most >= (1 - STEP) * limit]
    amount = _range([_about(speed) for speed in sorted(curve.most for curve in strong)])
    verb = "carries most" if len(strong) == 1 else "carry most, about equally"
    most = f"{listed([curve.protocol for curve in strong])} {verb}, {amount} transactions a second"
    if not soon:
        return f"{capital(place.name)}: no protocol carries {_about(rate)} transactions a second; {most}."
    load = f" at {_about(rate)} a second" if rate else ""
    rank = "is fastest" if len(soon) == 1 else "are about as fast"
    after = _range([say(each.latency_ms, "ms") for each in loads])
    return f"{capital(place.name)}: {listed(soon)} {rank}{load}, final after {after}; {most}."


def _range(ascending: Sequence[str]) -> str:
    return ascending[0] if ascending[0] == ascending[-1] else f"{ascending[0]} to {ascending[-1]}"


def _processor(curves: Sequence[Curve], places: Sequence[Place]) -> str:
    """Describe the limit of one core, and the fastest protocols at that load."""
    most: dict[str, float] = {}
    for curve in curves:
        if curve.loads:
            most[curve.protocol] = max(most.get(curve.protocol, 0), curve.most)
    weak = [name for name, speed in most.items() if speed < PROCESSOR]
    below = f"; {listed(weak)} {'carries' if len(weak) == 1 else 'carry'} less everywhere" if weak else ""
    best, times = _most_often(curves, places, PROCESSOR)
    then = (
        f" Under such load {listed(best)} {_are(best)} fastest, or about as fast, in {times} of {len(places)} places."
    )
    then = then if best and len(places) > 1 else ""
    return f"One core executes about {_about(PROCESSOR)} transactions a second, whatever the protocol{below}.{then}"


def _most_often(curves: Sequence[Curve], places: Sequence[Place], rate: float) -> tuple[list[str], int]:
    """Return the protocols that are fastest in the most places, and the number of those places."""
    found = (_soonest([curve for curve in curves if curve.place == place], rate)[0] for place in places)
    wins = Counter(name for names in found for name in names)
    times = max(wins.values(), default=0)
    return [name for name, count in wins.items() if count == times], times


def _after(
    troubles: Sequence[Trouble], best: Sequence[str], what: str, wait_of: Callable[[Trouble], float | None]
) -> Iterator[str]:
    """Describe the waits after a leader fault: the shortest, and those of the `best` protocols."""
    waits = sorted((wait, trouble.protocol) for trouble in troubles if (wait := wait_of(trouble)) is not None)
    if waits:
        timeout = {trouble.protocol: timeouts.beside(trouble.timeout_ms) for trouble in troubles}
        told = [f"{say(wait, 'ms')} with {name}{timeout[name]}" for wait, name in waits if name in (waits[0][1], *best)]
        yield f"When the leader {what}, the longest wait is {listed(told)}."
    if stuck := [trouble.protocol for trouble in troubles if wait_of(trouble) is None and not trouble.why]:
        yield f"When the leader {what}, some transactions were not final in the end with {listed(stuck)}."


def _are(names: Sequence[str]) -> str:
    return "is" if len(names) == 1 else "are"


def _about(speed: float) -> str:
    """Format with two significant digits."""
    return f"{float(f'{speed:.2g}'):,.0f}"


def _latency(load: Load) -> str:
    """Format the latency, with its interval unless that disappears in rounding."""
    value, (low, high) = say(load.latency_ms, "ms"), (say(bound, "ms") for bound in load.bounds)
    if load.growing:
        return f"at least {value}"
    return value if low == high else f"{value} [{low}, {high}]"


def table(curves: Sequence[Curve]) -> list[tuple[str, ...]]:
    """Return a row of text for each place and protocol."""
    return [
        (
            curve.place.name,
            curve.protocol,
            _latency(curve.loads[0]) if curve.loads else "-",
            _latency(curve.loads[-1]) if curve.loads else "-",
            _about(curve.most) if curve.loads else "-",
        )
        for curve in curves
    ]


def trouble_table(troubles: Sequence[Trouble]) -> list[tuple[str, ...]]:
    """Return the longest waits as rows of text."""
    return [
        (
            each.protocol,
            *("-" if wait is None else say(wait, "ms") for wait in (each.died_ms, each.lied_ms)),
            timeouts.cell(each.timeout_ms, each.timeout_parameter),
        )
        for each in troubles
    ]


def to_json(curves: Sequence[Curve], troubles: Sequence[Trouble], rate: float = 0) -> dict[str, Any]:
    """Return advice and measurements for JSON."""
    return {
        "advice": list(advice(curves, troubles, rate)),
        "processor": PROCESSOR,
        "curves": [curve.to_json() for curve in curves],
        "troubles": [trouble.to_json() for trouble in troubles],
    }


def write_page(
    curves: Sequence[Curve], troubles: Sequence[Trouble], directory: Path, *, rate: float = 0, command: str = ""
) -> Path:
    """Write `report.html`, `choice.svg` and `choice.json`; return the page's path. Raises OSError."""
    document = Document("Which protocol for me?", "How soon transactions are final, against how many come")
    document.answer(list(advice(curves, troubles, rate)))
    picture = draw(curves, troubles)
    document.drawing(picture)
    with document.folded("All numbers, and how they came about"):
        document.text(
            "The protocols' own engines order transactions over modelled wires, with their defaults and without a "
            "ledger. Each transaction has 250 bytes and travels ahead of the block that names it. Processors take no "
            "time: the line in the figure is what one core executes. Where blocks have no certificate, one counts as "
            "final when it lies as deep as usual. Latency is the mean from submission to finality, without the first "
            "quarter of a run; runs are extended while it grows. Brackets and error bars are 95 % confidence intervals "
            "from batches of one run."
        )
        document.table(HEAD, table(curves))
        document.text("The longest that a transaction waited among ten replicas, of which one died or lied.")
        document.table(TROUBLE_HEAD, trouble_table(troubles))
        if command:
            document.code(command)
    directory.mkdir(parents=True, exist_ok=True)
    text = orjson.dumps(to_json(curves, troubles, rate), option=orjson.OPT_INDENT_2 | orjson.OPT_APPEND_NEWLINE)
    (directory / "choice.json").write_bytes(text)
    (directory / "choice.svg").write_text(picture, encoding="utf-8")
    return document.write(directory)
