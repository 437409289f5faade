"""Overrides of simulated nodes' `NodeConfig` (`SimConfig.settings`); all else is as in a deployed node."""

from collections.abc import Iterable
from dataclasses import dataclass, fields, is_dataclass, replace
from typing import Any

from raclette.node.config import NodeConfig
from raclette.primitives.errors import ConfigError
from raclette.primitives.spelling import accepted_are
from raclette.primitives.units import Nanoseconds

ALL_NODES = -1
# Fields that cannot be overridden: the simulator sets `genesis` and `byzantine`, `lean_gossip` has no effect, and the
# field `history` supersedes `history_depth`.
_NO_SETTINGS = ("genesis", "byzantine", "lean_gossip", "history_depth")
# Settings with which a chain cannot work at 0.
_POSITIVE = ("limits.flush_blocks", "limits.built_max")


@dataclass(frozen=True, slots=True)
class Setting:
    """A whole number or switch (0 or 1) in the `NodeConfig` of one node, or of all.

    `name` is a field, or a path such as "mempool.count_max".
    """

    name: str
    value: int
    node: int = ALL_NODES

    def __str__(self) -> str:
        return f"{self.name}={self.value}" + ("" if self.node == ALL_NODES else f" at n{self.node:02d}")


def setting_names(holder: Any = NodeConfig, types: tuple[object, ...] = (int, bool, Nanoseconds)) -> list[str]:
    """Return the dotted paths of the fields with these `types` in the dataclass `holder` and those nested in it."""
    names = []
    for field in fields(holder):
        if field.name in _NO_SETTINGS:
            continue
        if field.type in types:
            names.append(field.name)
        elif is_dataclass(field.type):
            names += [f"{field.name}.{name}" for name in setting_names(field.type, types)]
    return names


def check_settings(settings: Iterable[Setting], nodes: int) -> None:
    """Raise ConfigError for an unknown name or node, or a value that is too low."""
    for index, setting in enumerate(settings):
        if setting.name not in (names := setting_names()):
            raise ConfigError(f"settings[{index}].name: {setting.name!r}; {accepted_are(setting.name, names)}")
        if not ALL_NODES <= setting.node < nodes:
            raise ConfigError(f"settings[{index}].node: {setting.node}; accepted are 0 to {nodes - 1}")
        if setting.value < (lowest := 1 if setting.name in _POSITIVE else 0):
            raise ConfigError(f"settings[{index}].value: {setting.value}; accepted are {lowest} and more")


def with_settings(config: NodeConfig, settings: Iterable[Setting], node: int) -> NodeConfig:
    """Return `config` with the settings that apply to this node; a later one wins."""
    for setting in settings:
        if setting.node in (ALL_NODES, node):
            config = _replaced(config, setting.name, setting.value)
    return config


def _replaced(config: Any, path: str, value: int) -> Any:
    """Return a copy of a dataclass with the field at the dotted `path` set to `value`, cast to the field's type."""
    name, _, rest = path.partition(".")
    current = getattr(config, name)
    return replace(config, **{name: _replaced(current, rest, value) if rest else type(current)(value)})
