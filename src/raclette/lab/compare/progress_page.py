"""Latencies with slow hops and offline members: as a table, as figures, and in compare-protocols.md.

`raclette lab progress --json | python -m raclette.lab.compare.progress_page`, run in the repository, replaces the
tables of that page. With files of such JSON as arguments, it joins their results.

A `Latency` is the result of one run of `progress.py`. A *hop* is the delay of one message. A *committee* is a
combination of protocol, number of members and number of offline members; it has one run for each hop length.
"""

import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import orjson

from raclette.lab.compare.docs_page import renew_block
from raclette.lab.compare.progress import PACE_BLOCKS, PACE_HOPS, PAYMENTS, Latency
from raclette.lab.figures import Axis, Figure, Line
from raclette.lab.figures.amounts import say_time
from raclette.lab.report.document import Document

PAGE = Path("docs/study/compare-protocols.md")
FAILED = "failed"
METHOD = (
    f"Each cell is one run with {PAYMENTS} payments, {PACE_HOPS} hops apart, but at least a second, or {PACE_BLOCKS} "
    "block times for miners. Every message takes exactly one hop, as does the payment, and offline members never "
    "start. Parameters are the defaults unless --set changes them, so timeouts must adapt to the network. Engines run "
    "over modelled links, without a ledger or CPU time. A payment counts when half of the members that "
    "are online have made it final, or have it six blocks deep where blocks have no certificate. There is no "
    "warm-up: adaptation time is included. A wait that the run's end cut off is given as "
    '"over" its length.'
)


def head_of(latencies: Sequence[Latency]) -> tuple[str, ...]:
    """Return the column headings."""
    return ("protocol", "members", "offline", *(say_time(hop) for hop in _hops(latencies)))


def rows_of(latencies: Sequence[Latency]) -> list[tuple[str, ...]]:
    """Return a row for each committee; each cell has the median and the longest latency."""
    groups: dict[tuple[str, int, int], dict[int, Latency]] = {}
    for latency in latencies:
        groups.setdefault((latency.protocol, latency.nodes, latency.offline), {})[latency.hop_ms] = latency
    return [
        (protocol, str(nodes), str(offline), *(_cell(by_hop.get(hop)) for hop in _hops(latencies)))
        for (protocol, nodes, offline), by_hop in groups.items()
    ]


def _hops(latencies: Sequence[Latency]) -> list[int]:
    return sorted({latency.hop_ms for latency in latencies})


def _cell(latency: Latency | None) -> str:
    """Format a run as "median / longest". If it ended with a payment still waiting, give that wait (`over_ms`)."""
    if latency is None:
        return ""
    if latency.median_ms is None or latency.longest_ms is None:
        return FAILED if latency.over_ms is None else f"over {say_time(latency.over_ms)}"
    median, longest = say_time(latency.median_ms), say_time(latency.longest_ms)
    return median if median == longest else f"{median} / {longest}"


def to_json(latencies: Sequence[Latency]) -> dict[str, Any]:
    """Return the latencies for JSON."""
    return {"latencies": [latency.to_json() for latency in latencies]}


def figures_of(latencies: Sequence[Latency]) -> list[Figure]:
    """Draw median latency by message delay, for each size with and without offline members."""
    figures = []
    for nodes, is_offline in dict.fromkeys((latency.nodes, latency.offline > 0) for latency in latencies):
        lines: dict[str, list[tuple[int, float]]] = {}
        for run in latencies:
            if run.nodes == nodes and (run.offline > 0) == is_offline and run.median_ms is not None:
                lines.setdefault(run.protocol, []).append((run.hop_ms, run.median_ms))
        who = "as many offline as each protocol tolerates" if is_offline else "all online"
        figures.append(
            Figure(
                name=f"progress-{nodes}-{'offline' if is_offline else 'online'}",
                title=f"{nodes} members, {who}",
                x=Axis("one hop", "log", unit="ms"),
                y=Axis("median latency of a payment", "log", unit="ms"),
                layers=[Line(name, [x for x, _ in line], [y for _, y in line]) for name, line in lines.items()],
            )
        )
    return figures


def write_page(latencies: Sequence[Latency], directory: Path, *, command: str = "") -> Path:
    """Write `report.html`, its figures and `progress.json`; return the page's path. Raises OSError."""
    document = Document("How long does a payment take on a slow network?", "Constant delays, and offline members")
    if stuck := [latency for latency in latencies if latency.median_ms is None]:
        document.verdict(
            holds=False, text=f"{len(stuck)} of {len(latencies)} runs failed, or ended before every payment was final."
        )
    else:
        document.verdict(holds=True, text=f"All payments became final in all {len(latencies)} runs.")
    for figure in figures_of(latencies):
        document.figure(figure)
    document.text("Median and longest latency for each length of a hop.")
    document.table(head_of(latencies), rows_of(latencies))
    document.text(METHOD)
    if command:
        document.code(command)
    directory.mkdir(parents=True, exist_ok=True)
    text = orjson.dumps(to_json(latencies), option=orjson.OPT_INDENT_2 | orjson.OPT_APPEND_NEWLINE)
    (directory / "progress.json").write_bytes(text)
    return document.write(directory)


def markdown(latencies: Sequence[Latency]) -> str:
    """Return the method and one table for each set of measured delays, so that no cell is empty."""
    committees: dict[tuple[str, int, int], list[Latency]] = {}
    for latency in latencies:
        committees.setdefault((latency.protocol, latency.nodes, latency.offline), []).append(latency)
    tables: dict[tuple[int, ...], list[Latency]] = {}
    for runs in committees.values():
        tables.setdefault(tuple(_hops(runs)), []).extend(runs)
    lines = [METHOD]
    for runs in tables.values():
        head = head_of(runs)
        lines += ["", f"| {' | '.join(head)} |", f"|{'---|' + '---:|' * (len(head) - 1)}"]
        lines += [f"| {' | '.join((f'`{row[0]}`', *row[1:]))} |" for row in rows_of(runs)]
    return "\n".join(lines)


if __name__ == "__main__":
    texts = [Path(name).read_bytes() for name in sys.argv[1:]] or [sys.stdin.buffer.read()]
    joined = [Latency(**latency) for text in texts for latency in orjson.loads(text)["latencies"]]
    order = list(dict.fromkeys(latency.protocol for latency in joined))
    tables = markdown(sorted(joined, key=lambda one: (order.index(one.protocol), one.nodes, one.offline)))
    renew_block(PAGE, "progress", tables)  # rewrites that generated block of the file
