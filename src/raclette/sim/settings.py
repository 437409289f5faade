"""Overrides of simulated nodes' `NodeConfig`, for example to shrink a limit so that a short run reaches it.

`Setting("limits.flush_blocks", 2, node=0)` in `SimConfig.settings` gives node 0 `config.limits.flush_blocks == 2`.
`SimConfig` validates its settings with `check_settings`, and the simulator calls `with_settings` when it builds a node.
Every integer, Boolean or duration field, also of nested dataclasses, can be set unless it is in `_EXCLUDED_FIELDS`.
"""

from collections.abc import Iterable
from dataclasses import dataclass, fields, is_dataclass, replace
from typing import Any

from raclette.node.config import NodeConfig
from raclette.primitives.errors import ConfigError
from raclette.primitives.spelling import accepted_are
from raclette.primitives.units import Nanoseconds

# The `Setting.node` that selects every node. `check_settings` relies on its being just below the first index, 0.
ALL_NODES = -1
# Names of fields, at any depth, that cannot be set. The simulator itself chooses the first three,
# and a node overwrites `limits.history_depth` with `NodeConfig.history`.
_EXCLUDED_FIELDS = ("genesis", "byzantine", "results_may_differ", "history_depth")
# Settings that must be at least 1: the blocks per write of the state, and the locally built blocks that are cached.
_NONZERO_PATHS = ("limits.flush_blocks", "limits.built_max")
# Limits that sync no longer has. Scenarios and replay files of 0.27 and earlier may name them, to no effect.
RETIRED_SETTINGS = frozenset(
    {"sync.fetches_max", "sync.fetches_at_once", "sync.fetch_pause"}
    | {"sync.orphans_max", "sync.orphan_bytes_max", "sync.orphans_per_peer", "sync.orphan_age"}
)


@dataclass(frozen=True, slots=True)
class Setting:
    """An override of one field in the `NodeConfig` of the node with the index `node`, or of all nodes.

    `name` is a field, or a dotted path such as "mempool.count_max". `value` is in nanoseconds for a duration. For a
    Boolean field, 0 means False and any other value True.
    """

    name: str
    value: int
    node: int = ALL_NODES

    def __str__(self) -> str:
        return f"{self.name}={self.value}" + ("" if self.node == ALL_NODES else f" at n{self.node:02d}")


def setting_names(holder: Any = NodeConfig, types: tuple[object, ...] = (int, bool, Nanoseconds)) -> list[str]:
    """Return the dotted paths of the fields with these `types` in the dataclass `holder` and those nested in it.

    `holder` is a class. Its annotations are compared as objects, so `int | None` or a quoted "int" does not match
    `int`. Nor does `Nanoseconds`, an annotated `int`; callers can thus ask for durations alone.
    """
    names = []
    for field in fields(holder):
        if field.name in _EXCLUDED_FIELDS:
            continue
        if field.type in types:
            names.append(field.name)
        elif is_dataclass(field.type):
            names += [f"{field.name}.{name}" for name in setting_names(field.type, types)]
    return names


def check_settings(settings: Iterable[Setting], nodes: int) -> None:
    """Raise ConfigError for an unknown name or node, or a value that is too low. `nodes` is the number of nodes."""
    for index, setting in enumerate(settings):
        names = setting_names()
        if setting.name not in names and setting.name not in RETIRED_SETTINGS:
            raise ConfigError(f"settings[{index}].name: {setting.name!r}; {accepted_are(setting.name, names)}")
        if not ALL_NODES <= setting.node < nodes:
            raise ConfigError(f"settings[{index}].node: {setting.node}; accepted are 0 to {nodes - 1}")
        lowest = 1 if setting.name in _NONZERO_PATHS else 0
        if setting.value < lowest:
            raise ConfigError(f"settings[{index}].value: {setting.value}; accepted are {lowest} and more")


def with_settings(config: NodeConfig, settings: Iterable[Setting], node: int) -> NodeConfig:
    """Return `config` with this node's settings applied, leaving the original as is. A field's last setting wins."""
    for setting in settings:
        if setting.node in (ALL_NODES, node) and setting.name not in RETIRED_SETTINGS:
            config = _replaced(config, setting.name, setting.value)
    return config


def _replaced(config: Any, path: str, value: int) -> Any:
    """Return a copy of a dataclass with the field at the dotted `path` set to `value`."""
    name, _, rest = path.partition(".")
    current = getattr(config, name)
    # At the path's end, converting to the current value's type turns 0 or 1 into a bool where the field is one.
    updated = _replaced(current, rest, value) if rest else type(current)(value)
    return replace(config, **{name: updated})
