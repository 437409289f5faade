"""Conversion of simulated faults to and from JSON, so that a run can be stored and replayed.

    {"kind": "impair", "at": 1000000000, "lasting": 500000000, "loss_ppm": 100000}

The keys are the fields of the fault's class, and times are in nanoseconds. A field with a default may be left out.
"""

from collections.abc import Mapping
from dataclasses import MISSING, fields
from typing import Any, Literal, get_args, get_origin, get_type_hints

from raclette.primitives.errors import ConfigError
from raclette.primitives.spelling import accepted_are
from raclette.sim.faults.clock import DriftClock, SkewClock, SkipTime
from raclette.sim.faults.contract import Fault
from raclette.sim.faults.disk import FullDisk, SlowDisk
from raclette.sim.faults.network import CutLink, Impair, LoseFrames, Partition, SlowLink
from raclette.sim.faults.processes import (
    Churn,
    Crash,
    Join,
    Move,
    OldMachine,
    Pause,
    Restore,
    SignAgain,
    SlowProcessor,
    Standstill,
)

_CLASSES: tuple[Any, ...] = (
    Crash,
    Pause,
    Churn,
    Partition,
    CutLink,
    Impair,
    SlowLink,
    SkewClock,
    DriftClock,
    SlowDisk,
    FullDisk,
    Standstill,
    SlowProcessor,
    Join,
    LoseFrames,
    SkipTime,
    Restore,
    OldMachine,
    SignAgain,
    Move,
)
FAULTS: Mapping[str, type[Fault]] = {cls.kind: cls for cls in _CLASSES}
# Fields that may be below zero.
_SIGNED_FIELDS = frozenset({"skew", "drift_ppm"})


def fault_to_json(fault: Fault) -> dict[str, Any]:
    """Return the fault as a JSON object without default values."""
    out: dict[str, Any] = {"kind": fault.kind}
    for field in fields(fault):  # type: ignore[arg-type]
        value = getattr(fault, field.name)
        if field.default is MISSING or value != field.default:
            out[field.name] = _tuples_to_lists(value)
    return out


def _tuples_to_lists(value: Any) -> Any:
    return [_tuples_to_lists(item) for item in value] if isinstance(value, tuple) else value


def fault_from_json(data: Any, path: str = "faults", nodes: int | None = None) -> Fault:
    """Parse a fault, checking node numbers against `nodes` if given. Raises ConfigError that names the key."""
    kind = data.get("kind") if isinstance(data, Mapping) else None
    cls = FAULTS.get(kind) if isinstance(kind, str) else None
    if cls is None:
        raise ConfigError(f"{path}.kind: {kind!r} is unknown; {accepted_are(str(kind), FAULTS)}")
    hints = get_type_hints(cls)
    field_by_name = {field.name: field for field in fields(cls)}  # type: ignore[arg-type]
    arguments: dict[str, Any] = {}
    for key, value in data.items():
        if key == "kind":
            continue
        if key not in field_by_name:
            raise ConfigError(f"{path}.{key}: unknown; {accepted_are(str(key), field_by_name)}")
        arguments[key] = _parse_value(value, hints[key], f"{path}.{key}", signed=key in _SIGNED_FIELDS)
    for name, field in field_by_name.items():
        if name not in arguments and field.default is MISSING:
            raise ConfigError(f"{path}.{name}: missing")
    fault = cls(**arguments)
    if nodes is not None and not all(0 <= node < nodes for node in fault.involved):
        raise ConfigError(
            f"{path}: names a node beyond {nodes - 1}, the last node of this run; accepted are 0 to {nodes - 1}"
        )
    return fault


def _parse_value(value: Any, hint: Any, path: str, *, signed: bool = False) -> Any:
    """Convert a JSON value to the type `hint`, or raise ConfigError. Only a `signed` integer may be negative."""
    if get_origin(hint) is tuple:
        if not isinstance(value, list | tuple):
            raise ConfigError(f"{path}: {value!r}; accepted is a list")
        item_type = get_args(hint)[0]
        return tuple(_parse_value(item, item_type, f"{path}[{index}]") for index, item in enumerate(value))
    if get_origin(hint) is Literal:
        if value not in get_args(hint):
            raise ConfigError(f"{path}: {value!r}; accepted are {', '.join(get_args(hint))}")
        return value
    if hint is bool:
        if not isinstance(value, bool):
            raise ConfigError(f"{path}: {value!r}; accepted are true and false")
        return value
    if isinstance(value, bool) or not isinstance(value, int) or (value < 0 and not signed):
        raise ConfigError(f"{path}: {value!r}; accepted are integers{'' if signed else ' of at least 0'}")
    return value
