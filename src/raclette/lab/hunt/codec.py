"""Small frozen dataclasses as JSON and back, with errors that name the key.

Tuples are lists in JSON, and a field at its default is left out. A field that holds a dataclass, or a tuple of them, is
nested and always written. A member of a family (a step, a fault) also has "kind", its name in the family; the field
that holds such members has the metadata `{FAMILY: {name: class}}`.

The hunt stores schedules in replay files in this form. A *family* is a tagged union of dataclasses. `path` is the
dotted location of a value in the file, for error messages.
"""

from collections.abc import Mapping
from dataclasses import MISSING, Field, fields, is_dataclass
from functools import partial
from typing import Any, get_args, get_origin

from raclette.primitives.errors import ConfigError

FAMILY = "family"


def write(value: Any, kind: str = "") -> dict[str, Any]:
    """Convert a dataclass to a JSON object."""
    json_object: dict[str, Any] = {"kind": kind} if kind else {}
    for field in fields(value):
        field_value = getattr(value, field.name)
        if FAMILY in field.metadata:
            kinds = {cls: name for name, cls in field.metadata[FAMILY].items()}
            json_object[field.name] = [write(item, kinds[type(item)]) for item in field_value]
        elif field_value != field.default or _item_class(field) is not None or is_dataclass(field.type):
            json_object[field.name] = _to_json_value(field_value)
    return json_object


def _item_class(field: Field[Any]) -> Any:
    """Return X for a field of type `tuple[X, ...]` where X is a dataclass; None for any other field."""
    item = get_args(field.type)[0] if get_origin(field.type) is tuple else None
    return item if is_dataclass(item) else None


def _to_json_value(value: Any) -> Any:
    if is_dataclass(value):
        return write(value)
    if isinstance(value, tuple):
        return [_to_json_value(item) for item in value]
    if isinstance(value, Mapping):
        return {str(key): _to_json_value(item) for key, item in value.items()}
    return value


def read[T](cls: type[T], values: Any, path: str) -> T:
    """Invert `write`, ignoring "kind". Raises ConfigError for a non-object or an unknown, missing or mistyped key."""
    if not isinstance(values, Mapping):
        raise ConfigError(f"{path}: must be a JSON object")
    fields_by_name = {field.name: field for field in fields(cls)}  # type: ignore[arg-type]
    given = {key: value for key, value in values.items() if key != "kind"}
    for key in given:
        if key not in fields_by_name:
            raise ConfigError(f"{path}.{key}: unknown; accepted are {', '.join(fields_by_name)}")
    for name, field in fields_by_name.items():
        if name not in given and field.default is MISSING and field.default_factory is MISSING:
            raise ConfigError(f"{path}.{name}: missing")
    return cls(**{key: _read_field(fields_by_name[key], value, f"{path}.{key}") for key, value in given.items()})


def _read_field(field: Field[Any], value: Any, path: str) -> Any:
    if isinstance(field.type, type) and is_dataclass(field.type):
        return read(field.type, value, path)
    family, item_class = field.metadata.get(FAMILY), _item_class(field)
    if family is None and item_class is None:
        return _read_plain_value(field.type, value, path)
    if not isinstance(value, list | tuple):
        raise ConfigError(f"{path}: must be a list")
    reader = partial(read_one_of, family) if family else partial(read, item_class)
    return tuple(reader(element, f"{path}.{index}") for index, element in enumerate(value))


def read_one_of[T](family: Mapping[str, type[T]], values: Any, path: str) -> T:
    """Read a member of a family by its "kind". Raises ConfigError."""
    kind = values.get("kind") if isinstance(values, Mapping) else values
    if not isinstance(kind, str) or kind not in family:
        raise ConfigError(f"{path}.kind: {kind!r} is unknown; accepted are {', '.join(family)}")
    return read(family[kind], values, path)


def _read_plain_value(annotation: Any, value: Any, path: str) -> Any:
    """Convert lists to tuples, and check plain values, also inside lists and objects, against the annotation."""
    name = annotation if isinstance(annotation, str) else getattr(annotation, "__name__", str(annotation))
    arguments = get_args(annotation)
    if name.startswith("tuple"):
        if not isinstance(value, list | tuple):
            raise ConfigError(f"{path}: {value!r} is not a list")
        # One type for each item: `tuple[X, ...]` repeats X, `tuple[X, Y]` lists them, and a bare `tuple` allows any.
        item_types = arguments[:1] * len(value) if ... in arguments else arguments or (Any,) * len(value)
        if len(item_types) != len(value):
            raise ConfigError(f"{path}: {value!r} must have exactly {len(item_types)} items")
        return _lists_to_tuples(
            [_read_plain_value(item_types[index], item, f"{path}.{index}") for index, item in enumerate(value)]
        )
    if name in ("Mapping", "dict"):
        if not isinstance(value, Mapping):
            raise ConfigError(f"{path}: {value!r} is not a JSON object")
        for key, item in value.items() if arguments else ():
            _read_plain_value(arguments[1], item, f"{path}.{key}")
    expected_type = {"int": int, "str": str, "bool": bool}.get(name)
    if expected_type is not None and (
        not isinstance(value, expected_type) or (expected_type is int and isinstance(value, bool))
    ):
        description = {"int": "an integer", "str": "a string", "bool": "true or false"}[name]
        raise ConfigError(f"{path}: {value!r} is not {description}")
    return value


def _lists_to_tuples(value: Any) -> Any:
    return tuple(_lists_to_tuples(item) for item in value) if isinstance(value, list | tuple) else value
