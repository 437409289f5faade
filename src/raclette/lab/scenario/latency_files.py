"""Reading of a scenario's `network.latencies` from a file, such as CSV, of one-way latencies between regions.

`primitives.tables` splits the text into a `Table`. The result is a `Reading`: the parsed `items`, and a `summary` in
lines that tell the user what was read. `raw` is the scenario's parsed TOML, before validation.
"""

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

# (source region, target region, latency in ns)
Latency = tuple[str, str, int]

# Accepted headings of the source and target columns.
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
        reading = read_table(folder / parse_path(network["latencies"], folder), latencies_in)
    except OSError as error:
        message = f"{quoted(network['latencies'])}: {error.strerror}; give a matrix, or the name of a table file"
        raise ScenarioError(_KEY, message) from None
    except ConfigError as error:
        raise ScenarioError(_KEY, str(error)) from None
    latencies_ns = {(source, target): time for source, target, time in reading.items}
    file_regions = list(dict.fromkeys(source for source, _ in latencies_ns))
    regions = network.get("regions", file_regions)
    if not isinstance(regions, (list, tuple)) or not all(isinstance(region, str) for region in regions):
        raise ScenarioError("network.regions", f"{quoted(regions)}; accepted is a list of names")
    if unknown := [region for region in regions if region not in file_regions]:
        message = f"{network['latencies']} has no region {quoted(unknown[0])}; it has {listing(file_regions)}"
        raise ScenarioError(_KEY, message)
    unused = [region for region in file_regions if region not in regions]
    matrix = [[f"{latencies_ns[source, target]}ns" for target in regions] for source in regions]
    summary = reading.summary + ([f"  not in network.regions, and not used: {listing(unused)}"] if unused else [])
    return {**raw, "network": {**network, "regions": regions, "latencies": matrix}}, summary


def latencies_in(text: str) -> Reading[Latency]:
    """Parse one-way latencies: a row for each ordered pair of regions, or a matrix. Raises TextError."""
    # The two predicates tell a header row from a row of data.
    table = parse_table(text, is_header=_has_pair_columns, is_item=_is_time)
    entries = _from_pairs(table) if _has_pair_columns(table.names) else _from_matrix(table)
    # `collect` takes (line, key, item), and rejects a pair of regions that has two different latencies. The other
    # arguments are for its messages and summary.
    reading = collect(
        "latency value",
        ((line, (source, target), (source, target, time)) for line, (source, target, time) in entries),
        table.remarks,
        lambda latency: f"{latency[0]} to {latency[1]} {show_duration(latency[2])}",
    )
    pairs = {(source, target) for source, target, _ in reading.items}
    regions = dict.fromkeys(region for source, target, _ in reading.items for region in (source, target))
    if missing := next(((a, b) for a in regions for b in regions if (a, b) not in pairs), None):
        message = f"has no latency from {quoted(missing[0])} to {quoted(missing[1])}"
        raise TextError(f"{message}; give a latency for each direction, and one within each region")
    return reading


def _has_pair_columns(names: list[str]) -> bool:
    return any(name in _FROM for name in names) and any(name in _TO for name in names)


def _is_time(cell: str) -> bool:
    """Return whether the cell looks like a duration. The stripped letters are those of ns, us, ms, s and min."""
    return cell.rstrip("numis ").replace(".", "").replace(",", "").isdecimal()


def _from_pairs(table: Table) -> Iterator[tuple[int, Latency]]:
    """Yield (line number, latency) from a table with one row for each ordered pair of regions."""
    source, target = table.column(_FROM), table.column(_TO)
    column, unit = table.column_with_unit(("latency", "delay"), _UNITS)
    if source is None or target is None or column is None:
        raise table.error("no column of one-way latencies; use the header from,to,latency (ms)")
    for row in table.rows:
        with at_line(row.line):
            # `number` returns the cell's text, with the heading's unit appended if the cell has none.
            time = parse_duration(table.number(row, column, unit))
        yield row.line, (table.cell(row, source), table.cell(row, target), time)


def _from_matrix(table: Table) -> Iterator[tuple[int, Latency]]:
    """Read a row for each source and a column for each target; the top left cell may name the unit."""
    header = table.header
    if header is None or not all(header.cells[1:]):
        raise table.error("no header; use the header from,to,latency (ms), or a matrix with the regions' names")
    corner = table.names[0].split()  # `names` are the header's cells, normalised
    if {"rtt", "ping", "round"} & set(corner):
        raise table.error(f"{quoted(header.cells[0])} means round-trip times; give one-way latencies instead")
    unit = next((word for word in corner if word in _UNITS), "")
    for row in table.rows:
        for column, target in enumerate(header.cells[1:], 1):
            with at_line(row.line):
                time = parse_duration(table.number(row, column, unit))
            yield row.line, (table.cell(row, 0), target, time)
