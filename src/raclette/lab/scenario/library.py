"""The built-in scenarios in `raclette/lab/scenarios`."""

from functools import lru_cache
from importlib.resources import files
from typing import NamedTuple

from raclette.primitives.defaults import DEFAULT_PROTOCOL
from raclette.primitives.errors import ConfigError
from raclette.primitives.spelling import did_you_mean
from raclette.primitives.text import parse_toml

_SUFFIX = ".toml"
# Miner groups, which the list shows as the nodes of instant fidelity.
GROUPS = 3


class Entry(NamedTuple):
    """Summary of a built-in scenario."""

    name: str
    title: str
    protocol: str
    nodes: int
    fidelity: str
    expect: str


@lru_cache(maxsize=1)
def scenario_names() -> tuple[str, ...]:
    """Return the sorted names."""
    folder = files("raclette.lab") / "scenarios"
    return tuple(sorted(item.name.removesuffix(_SUFFIX) for item in folder.iterdir() if item.name.endswith(_SUFFIX)))


def library_text(name: str) -> str:
    """Return the scenario's TOML. Raises ConfigError for an unknown name."""
    if name not in scenario_names():
        raise ConfigError(
            f"{name}: no such scenario; {did_you_mean(name, scenario_names())}all of them: raclette scenarios"
        )
    return (files("raclette.lab") / "scenarios" / f"{name}{_SUFFIX}").read_text("utf-8")


def library() -> list[Entry]:
    """Return all entries, sorted by name."""
    found = []
    for name in scenario_names():
        raw = parse_toml(library_text(name))
        protocol = raw.get("protocol", DEFAULT_PROTOCOL)
        found.append(
            Entry(
                name,
                raw.get("title", ""),
                protocol if isinstance(protocol, str) else protocol.get("name", DEFAULT_PROTOCOL),
                GROUPS if raw.get("fidelity") == "instant" else raw.get("nodes", 4),
                raw.get("fidelity", "full"),
                raw.get("expect", "holds"),
            )
        )
    return found
