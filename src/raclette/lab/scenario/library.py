"""The built-in scenarios in `raclette/lab/scenarios`."""

from functools import lru_cache
from importlib.resources import files
from typing import NamedTuple

from raclette.primitives.defaults import DEFAULT_PROTOCOL
from raclette.primitives.errors import ConfigError
from raclette.primitives.spelling import did_you_mean
from raclette.primitives.text import parse_toml

_SUFFIX = ".toml"
# Number of nodes to list for a scenario at instant fidelity: the attacking pool and two groups of honest miners.
RACE_NODES = 3


class Entry(NamedTuple):
    """Summary of a built-in scenario."""

    name: str
    title: str
    protocol: str
    nodes: int
    fidelity: str  # what is simulated: "full" nodes, only each consensus "engine", or an "instant" mining race
    expect: str  # the expected result: "holds", or "violates: <checker>"


@lru_cache(maxsize=1)
def scenario_names() -> tuple[str, ...]:
    """Return the sorted names."""
    folder = files("raclette.lab") / "scenarios"
    return tuple(sorted(item.name.removesuffix(_SUFFIX) for item in folder.iterdir() if item.name.endswith(_SUFFIX)))


def library_text(name: str) -> str:
    """Return the scenario's TOML. Raises ConfigError for an unknown name."""
    if name not in scenario_names():
        raise ConfigError(
            f"{name}: no such scenario; {did_you_mean(name, scenario_names())}`raclette scenarios` lists them all"
        )
    return (files("raclette.lab") / "scenarios" / f"{name}{_SUFFIX}").read_text("utf-8")


def library() -> list[Entry]:
    """Return all entries, sorted by name."""
    entries = []
    for name in scenario_names():
        raw = parse_toml(library_text(name))
        protocol = raw.get("protocol", DEFAULT_PROTOCOL)
        # The files are not validated here, so the defaults of `Scenario` are repeated.
        entries.append(
            Entry(
                name,
                raw.get("title", ""),
                protocol if isinstance(protocol, str) else protocol.get("name", DEFAULT_PROTOCOL),
                RACE_NODES if raw.get("fidelity") == "instant" else raw.get("nodes", 4),
                raw.get("fidelity", "full"),
                raw.get("expect", "holds"),
            )
        )
    return entries
