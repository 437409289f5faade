"""Reading of `network.latencies` from a table of one-way latencies between regions."""

from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

from raclette.lab.scenario.section import ScenarioError
from raclette.lab.scenario.values import parse_duration, show_duration
from raclette.primitives.errors import ConfigError
from raclette.primitives.spelling import quoted
from raclette.primitives.tables import Reading, Table, at_line, collect, listing, parse_table
from raclette.primitives.text import TextError
from raclette.store.paths import parse_path
from raclette.store.table_files import read_table

# From a region, to a region, nanoseconds.
Latency = tuple[str, str, int]

_FROM, _TO = ("from", "source", "src"), ("to", "target", "destination", "dst")
_UNITS = ("ns", "us", "ms", "s")
_KEY = "network.latencies"


def with_latencies(raw: Mapping[str, Any], folder: Path) -> tuple[Mapping[str, Any], list[str]]:
    """Replace a file name in `network.latencies` with the file's matrix; also return the file's summary.

    `network.regions` defaults to the file's regions in their order. Raises ScenarioError.
    """
    network = raw.get("network")
    if not isinstance(network, Mapping) or not isinstance(network.get("latencies"), str):
        return raw, []
    try:
        found = read_table(folder / parse_path(network["latencies"], folder), latencies_in)
    except OSError as error:
        said = f"{quoted(network['latencies'])}: {error.strerror}; accepted is a matrix, or the name of a table"
        raise ScenarioError(_KEY, said) from None
    except ConfigError as error:
        raise ScenarioError(_KEY, str(error)) from None
    times = {(a, b): time for a, b, time in found.items}
    listed = list(dict.fromkeys(a for a, _ in times))
    regions = network.get("regions", listed)
    if not isinstance(regions, (list, tuple)) or not all(isinstance(region, str) for region in regions):
        raise ScenarioError("network.regions", f"{quoted(regions)}; accepted is a list of names")
    if unknown := [region for region in regions if region not in listed]:
        said = f"{network['latencies']} has no region {quoted(unknown[0])}; it has {listing(listed)}"
        raise ScenarioError(_KEY, said)
    unused = [region for region in listed if region not in regions]
    matrix = [[f"{times[a, b]}ns" for b in regions] for a in regions]
    summary = found.summary + [f"  not in network.regions, and not used: {listing(unused)}"] * bool(unused)
    return {**raw, "network": {**network, "regions": regions, "latencies": matrix}}, summary


def latencies_in(text: str) -> Reading[Latency]:
    """Parse one-way latencies: a row for each ordered pair of regions, or a matrix. Raises TextError."""
    table = parse_table(text, _names_pairs, _is_time)
    entries = _from_pairs(table) if _names_pairs(table.names) else _from_matrix(table)
    found = collect(
        "latency value",
        ((line, latency[:2], latency) for line, latency in entries),
        table.remarks,
        lambda latency: f"{latency[0]} to {latency[1]} {show_duration(latency[2])}",
    )
    pairs = {latency[:2] for latency in found.items}
    regions = dict.fromkeys(region for latency in found.items for region in latency[:2])
    if missing := next(((a, b) for a in regions for b in regions if (a, b) not in pairs), None):
        said = f"has no latency from {quoted(missing[0])} to {quoted(missing[1])}"
        raise TextError(f"{said}; accepted is one for each direction, and one within each region")
    return found


def _names_pairs(names: list[str]) -> bool:
    return any(name in _FROM for name in names) and any(name in _TO for name in names)


def _is_time(cell: str) -> bool:
    return cell.rstrip("numis ").replace(".", "").replace(",", "").isdecimal()


def _from_pairs(table: Table) -> Iterator[tuple[int, Latency]]:
    source, target = table.column(_FROM), table.column(_TO)
    column, unit = table.column_with_unit(("latency", "delay"), _UNITS)
    if source is None or target is None or column is None:
        raise table.error("no column of one-way latencies; accepted is the header from,to,latency (ms)")
    for row in table.rows:
        with at_line(row.line):
            time = parse_duration(table.number(row, column, unit))
        yield row.line, (table.cell(row, source), table.cell(row, target), time)


def _from_matrix(table: Table) -> Iterator[tuple[int, Latency]]:
    """Read a row for each source and a column for each target; the corner may name the unit."""
    header = table.header
    if header is None or not all(header.cells[1:]):
        raise table.error("no header; accepted is from,to,latency (ms), or a matrix with the regions' names")
    corner = table.names[0].split()
    if {"rtt", "ping", "round"} & set(corner):
        raise table.error(f"{quoted(header.cells[0])} names round trips; accepted are one-way latencies")
    unit = next((word for word in corner if word in _UNITS), "")
    for row in table.rows:
        for column, target in enumerate(header.cells[1:], 1):
            with at_line(row.line):
                time = parse_duration(table.number(row, column, unit))
            yield row.line, (table.cell(row, 0), target, time)
