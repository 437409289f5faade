"""Conversion of a program's arguments into the values of a scenario file. All functions raise ConfigError.

`lab.tables` passes the arguments of `run_scenario` and `run_sweep` through here, so that numpy values, ranges, sets and
paths become plain TOML types. Throughout, `given` is the caller's unchecked value, and `name` labels it in errors. An
*axis* is a scenario key with the values that a sweep tries for it.
"""

import os
from collections.abc import Iterable, Mapping, Set
from decimal import Decimal
from itertools import islice
from numbers import Integral, Real
from reprlib import repr as short
from typing import Any

from raclette.lab.scenario.model import SEED_MAX, SEEDS_MAX
from raclette.lab.sweep.axes import VALUES_MAX, Axis, parse_axis
from raclette.primitives.errors import ConfigError

# Maximum nesting depth of a value, which also stops the recursion into a value that contains itself. It serves as the
# limit on the length of a list of axes too.
DEPTH_MAX = 16


def read_source(given: Any) -> str:
    """Return a scenario's name or path as text."""
    if not isinstance(given, str | os.PathLike):
        raise ConfigError(f"name_or_file: {short(given)}; accepted is a scenario's name, or the path of a file")
    return os.fsdecode(given)


def whole_number(name: str, given: Any, least: int = 0, most: int = SEED_MAX) -> int:
    """Return a Python or numpy integer as an `int`, after checking that it lies from `least` to `most`."""
    if isinstance(given, bool) or not isinstance(given, Integral) or not least <= int(given) <= most:
        limit = f"from {least} to {most:,}" if most < SEED_MAX else f"of at least {least}, below 2**63"
        raise ConfigError(f"{name}: {short(given)}; accepted is a whole number {limit}")
    return int(given)


def read_seeds(given: Any, first: int) -> list[int]:
    """Return the seeds in the collection `given`. A number means that many consecutive seeds, starting at `first`."""
    if not _is_collection(given):
        return list(range(first, first + whole_number("seeds (a count, or a list)", given, 1, SEEDS_MAX)))
    seeds = [whole_number(f"seeds[{i}]", seed) for i, seed in enumerate(_bounded_list("seeds", given, SEEDS_MAX))]
    if not seeds or len(set(seeds)) < len(seeds):
        raise ConfigError(f"seeds: {short(seeds)}; give a list of one or more different seeds")
    return seeds


def read_overrides(given: Any) -> dict[str, Any]:
    """Return the overrides by dotted path. A nested mapping overrides only its own keys, not the whole TOML table."""
    if given is not None and not isinstance(given, Mapping):
        raise ConfigError(f'overrides: {short(given)}; accepted is a mapping, such as {{"nodes": 7}}')
    return _flatten("overrides", _to_toml_types("overrides", given or {}), "")


def read_axes(given: Any) -> list[Axis]:
    """Return the axes of a mapping from keys to values, or of texts in the syntax of `raclette sweep --over`."""
    if isinstance(given, str):
        texts = [given]
    else:
        texts = _bounded_list("over", given, count_max=DEPTH_MAX) if _is_collection(given) else []
    try:
        if isinstance(given, Mapping) and given:
            return [_make_axis(key, values) for key, values in _flatten("over", given, "").items()]
        if texts and all(isinstance(text, str) for text in texts):
            return [parse_axis(text) for text in texts]
    except ConfigError as error:
        # `parse_axis` names the option "--over"; in Python the argument is called "over".
        raise ConfigError(str(error).removeprefix("--")) from None
    raise ConfigError(f'over: {short(given)}; accepted is a mapping of keys to values, such as {{"nodes": [4, 7]}}')


def _make_axis(key: Any, given: Any) -> Axis:
    """Build an axis. A tuple of keys varies together, and each of its points has one value for each key."""
    keys = key if isinstance(key, tuple) else (key,)
    if not keys or not all(isinstance(each, str) for each in keys):
        raise ConfigError(f"over: the key {short(key)} must be a string, or a tuple of strings")
    name = ",".join(keys)
    if isinstance(given, str):
        return parse_axis(f"{name}={given}")
    values = _to_toml_types(f"over {name}", given)
    if not isinstance(values, list) or not values:
        raise ConfigError(f"over {name}: {short(given)}; accepted is a list of at least one value")
    points = values if isinstance(key, tuple) else [[value] for value in values]
    for value, point in zip(values, points, strict=True):
        if not isinstance(point, list) or len(point) != len(keys) or any(isinstance(v, list | dict) for v in point):
            raise ConfigError(f"over {name}: {short(value)}; give one number, string or boolean for each key")
    if len(set(map(tuple, points))) < len(points):
        raise ConfigError(f"over {name}: a value occurs twice")
    # Transpose the points into one axis for each key, and link the others to the first.
    first, *others = map(Axis, keys, zip(*points, strict=True), strict=True)
    return Axis(first.key, first.values, tuple(others))


def _flatten(name: str, tree: Mapping[Any, Any], prefix: str) -> dict[Any, Any]:
    """Flatten nested mappings: {"stop": {"blocks": 5}} gives {"stop.blocks": 5}."""
    if prefix.count(".") > DEPTH_MAX:
        raise ConfigError(f"{name} {prefix[:-1]}: is nested deeper than {DEPTH_MAX} levels")
    flat: dict[Any, Any] = {}
    for key, value in tree.items():
        path = f"{prefix}{key}" if prefix else key
        # An empty table is a single value, and so is `seeds = {first, count}`.
        is_table = isinstance(value, Mapping) and value and path != "seeds"
        for leaf_path, leaf in (_flatten(name, value, f"{path}.") if is_table else {path: value}).items():
            if leaf_path in flat:
                raise ConfigError(f"{name} {leaf_path}: is given twice")
            flat[leaf_path] = leaf
    return flat


def _to_toml_types(name: str, value: Any, depth: int = 0) -> Any:
    """Return the value in the types of TOML. Floats keep 15 digits, so that 0.1 + 0.2 is 0.3."""
    if depth > DEPTH_MAX:
        raise ConfigError(f"{name}: is nested deeper than {DEPTH_MAX} levels")
    if isinstance(value, Real | Decimal) and not isinstance(value, Integral):
        # A numpy float is converted through its string, so that the float32 0.35 does not become 0.349999994.
        return float(f"{float(str(value) if hasattr(value, 'dtype') else value):.15g}")
    if getattr(value, "shape", None) == ():  # a numpy scalar
        value = value.item()
    if isinstance(value, bool | int | float | str):
        return value
    if isinstance(value, os.PathLike):
        # A path object is relative to the working directory, whereas a string is relative to the scenario's folder.
        return os.path.abspath(value)
    if isinstance(value, Mapping):
        for key in value:
            if not isinstance(key, str):
                raise ConfigError(f"{name}: the key {short(key)} must be a string")
        return {
            key: _to_toml_types(f"{name}{'.' if depth else ' '}{key}", item, depth + 1) for key, item in value.items()
        }
    if _is_collection(value):
        return [
            _to_toml_types(f"{name}[{i}]", item, depth + 1)
            for i, item in enumerate(_bounded_list(name, value, VALUES_MAX))
        ]
    raise ConfigError(
        f'{name}: {short(value)}; accepted are numbers, booleans, texts (such as "2s", or the name of a protocol\'s '
        "module), paths, and lists and mappings of them"
    )


def _is_collection(value: Any) -> bool:
    """Return whether the value converts to a list. Text, mappings and numpy scalars do not."""
    is_scalar = isinstance(value, str | bytes | Mapping) or getattr(value, "shape", None) == ()
    return isinstance(value, Iterable) and not is_scalar


def _bounded_list(name: str, given: Iterable[Any], count_max: int) -> list[Any]:
    """Return the items as a list; refuse more than `count_max`. A set is sorted, numbers first, to be repeatable."""
    items = list(islice(given, count_max + 1))
    if len(items) > count_max:
        raise ConfigError(f"{name}: {short(given)}; accepted are at most {count_max:,} values")
    return (
        sorted(items, key=lambda item: (0, item) if isinstance(item, Real) else (1, str(item)))
        if isinstance(given, Set)
        else items
    )
