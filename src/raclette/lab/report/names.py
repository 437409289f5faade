"""Display names and units of metrics and scenario keys, and helpers for sentences.

A *scenario key* is the dotted path of a simulation's setting, and a *column* the name of one of its results. The unit
"0 to 1" marks a fraction, which reports show as a percentage.
"""

# Columns of results that are metrics under another name.
_METRIC_BY_COLUMN = {"p50_ms": "latency-p50", "p99_ms": "latency-p99"}
# (display name, unit) of the columns that are not in `scenario.metrics.METRICS`.
_OTHER_COLUMNS = {
    "virtual_ms": ("time that passed in the run", "ms"),
    "events": ("events of the simulation", ""),
    "crashes": ("power cuts", ""),
    "submitted": ("transactions sent", ""),
    "agreed": ("everything held", ""),
    "state_root": ("state root", ""),
    "events_per_virtual_s": ("events in a second of the run", ""),
}
# Ends of other columns' names, and the units that they mean; the longest come first.
_UNIT_BY_SUFFIX = {"_per_s": "1/s", "_percent": "%", "_ms": "ms", "_s": "s"}
# The units of metrics that labels show. Other units add nothing to the metric's display name (`called`).
_SHOWN_UNITS = frozenset({"ms", "s", "%", "1/s", "0 to 1", "bytes"})
# Labels and units of scenario keys whose names are not self-explanatory.
_KEYS = {
    "attacker.share": ("attacker's share", "0 to 1"),
    "attacker.blocks": ("length of the race", "blocks"),
    "protocol.name": ("protocol", ""),
    "network.model": ("network", ""),
    "stop.blocks": ("length of the run", "blocks"),
    "topology.fan_out": ("neighbours of a node without a vote", ""),
    "topology.degree": ("neighbours of a node", ""),
    "workload.block_bytes": ("block size", "bytes"),
    "workload.count": ("transactions sent", ""),
    "workload.rate": ("load", "transactions/s"),
}


def key_and_unit(key: str) -> tuple[str, str]:
    """Return a scenario key in words, and its unit: `protocol.block_interval_s` gives "block interval" and "s"."""
    if key in _KEYS:
        return _KEYS[key]
    units = _UNIT_BY_SUFFIX | {"_bytes": "bytes"}
    ending = next((ending for ending in units if key.endswith(ending)), "")
    words = key.removesuffix(ending).removeprefix("protocol.").removeprefix("attacker.")
    return words.replace(".", " ").replace("_", " "), units.get(ending, "")


def split_label(label: str) -> tuple[str, str]:
    """Return the name and the unit of a label such as "block size (kB)". The unit may be missing."""
    name, bracket, unit = label.rpartition(" (")
    return (name, unit[:-1]) if bracket and unit.endswith(")") else (label, "")


def name_and_unit(column: str) -> tuple[str, str]:
    """Return a result column's display name and its unit, which may be empty."""
    # Imported late: `metrics` imports this package.
    from raclette.lab.scenario.metrics import METRICS

    metric = METRICS.get(_METRIC_BY_COLUMN.get(column, column))
    if metric is not None:
        return metric.called, metric.unit if metric.unit in _SHOWN_UNITS else ""
    if column in _OTHER_COLUMNS:
        return _OTHER_COLUMNS[column]
    ending = next((ending for ending in _UNIT_BY_SUFFIX if column.endswith(ending)), "")
    return column.removesuffix(ending).replace("_", " "), _UNIT_BY_SUFFIX.get(ending, "")


def named(column: str) -> str:
    """Return a label such as "median time to finality (ms)"."""
    name, unit = name_and_unit(column)
    return f"{name} ({unit})" if unit else name


def capital(text: str) -> str:
    """Capitalise the first letter."""
    return text[:1].upper() + text[1:]


def counted(number: int, what: str) -> str:
    """Format as "1 run" or "2,000 runs"."""
    return f"{number:,} {what}{'' if number == 1 else 's'}"


def listed(parts: list[str]) -> str:
    """Join as "a, b and c"."""
    return " and ".join([", ".join(parts[:-1]), parts[-1]] if len(parts) > 1 else parts)
