"""Boundary values of protocol parameters, derived from their pydantic model, for randomised tests."""

from collections.abc import Mapping
from functools import cache
from typing import Any

from pydantic import BaseModel, ValidationError

from raclette.primitives.randomness import Random

# Small values at which divisions leave a remainder.
SMALL_VALUES = (1, 2, 3, 5, 7, 11)
# Parameters constrain each other, so a random combination may be invalid and has to be drawn again.
DRAW_ATTEMPTS = 40


@cache
def boundary_values(model: type[BaseModel]) -> Mapping[str, tuple[Any, ...]]:
    """Return the boundary values to try, by name, for each integer, boolean or enumerated parameter."""
    schemas = model.model_json_schema()["properties"]
    by_name = {name: _values_of(schema) for name, schema in schemas.items()}
    return {name: values for name, values in by_name.items() if values}


def _values_of(schema: Mapping[str, Any]) -> tuple[Any, ...]:
    """Return the values for one parameter's JSON schema; for an integer, ascending and near its limits and default."""
    if "enum" in schema:
        return tuple(schema["enum"])
    if schema.get("type") == "boolean":
        return (False, True)
    if schema.get("type") != "integer":
        return ()
    default = schema.get("default", 0)
    # Where the schema sets no limit, 0 and 2**32 stand in, widened if necessary to include the default.
    low, high = schema.get("minimum", min(0, default)), schema.get("maximum", max(1 << 32, default))
    values = (low, low + 1, low + 2, *SMALL_VALUES, default - 1, default, default + 1, high // 2, high - 1, high)
    return tuple(sorted({value for value in values if low <= value <= high}))


def draw_parameters(
    model: type[BaseModel], given: Mapping[str, Any], random: Random, most: int, fixed: tuple[str, ...] = ()
) -> dict[str, Any]:
    """Return the parameters `given` with up to `most` of them set to random boundary values.

    Those named in `fixed` stay as they are. If the model rejects all `DRAW_ATTEMPTS` draws, nothing is changed.
    """
    values = boundary_values(model)
    names = [name for name in values if name not in fixed]
    for _ in range(DRAW_ATTEMPTS):
        chosen = random.sample(names, random.between(1, min(most, len(names))))
        drawn = {**given, **{name: random.choice(values[name]) for name in chosen}}
        if accepts(model, drawn):
            return drawn
    return dict(given)


def extreme_parameters(model: type[BaseModel], given: Mapping[str, Any], *, highest: bool) -> dict[str, Any]:
    """Return `given` with every parameter at its lowest or highest value, as far as the model accepts."""
    extreme = dict(given)
    # Two passes: a later parameter may constrain an earlier one.
    for name, values in 2 * list(boundary_values(model).items()):
        changed = {**extreme, name: values[-1 if highest else 0]}
        if accepts(model, changed):
            extreme = changed
    return extreme


def accepts(model: type[BaseModel], parameters: Mapping[str, Any]) -> bool:
    """Return whether the model accepts these parameters."""
    try:
        model.model_validate(dict(parameters))
    except ValidationError:
        return False
    return True


__all__ = ["accepts", "boundary_values", "draw_parameters", "extreme_parameters"]
