"""The scenarios that come with the package: files of `raclette/lab/scenarios`, by name."""

from functools import lru_cache
from importlib.resources import files
from typing import NamedTuple

from raclette.primitives.defaults import DEFAULT_PROTOCOL
from raclette.primitives.errors import ConfigError
from raclette.primitives.spelling import did_you_mean
from raclette.primitives.text import parse_toml

_SUFFIX = ".toml"
# Of miners, at instant fidelity, which has no nodes.
GROUPS = 3


class Entry(NamedTuple):
    """A line of the list. `expect` is what its runs should find."""

    name: str
    title: str
    protocol: str
    nodes: int
    fidelity: str
    expect: str


@lru_cache(maxsize=1)
def scenario_names() -> tuple[str, ...]:
    """Every name, sorted."""
    folder = files("raclette.lab") / "scenarios"
    return tuple(sorted(item.name.removesuffix(_SUFFIX) for item in folder.iterdir() if item.name.endswith(_SUFFIX)))


def library_text(name: str) -> str:
    """The file. Raises ConfigError that lists the names."""
    if name not in scenario_names():
        raise ConfigError(
            f"{name}: no such scenario; {did_you_mean(name, scenario_names())}all of them: raclette scenarios"
        )
    return (files("raclette.lab") / "scenarios" / f"{name}{_SUFFIX}").read_text("utf-8")


def library() -> list[Entry]:
    """The list, by name."""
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
