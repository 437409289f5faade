"""Parsing of typed values: settings as KEY=VALUE, and data that is signed with exactly the typed characters."""

import re
from collections.abc import Sequence
from contextlib import suppress
from decimal import Decimal, InvalidOperation
from typing import Any

import orjson

from raclette.primitives.errors import ConfigError
from raclette.primitives.spelling import bare, parse_number
from raclette.primitives.text import TextError, parse_json, parse_toml, repeated_key

# First characters of JSON values other than numbers and literals, which could also be plain text.
_STARTS = ("{", "[", '"')
# Levels of lists and objects that orjson writes.
_DEPTH_MAX = 254
_INTEGER = re.compile(r"-?\d+")
_INTEGERS = range(-(2**63), 2**64)
# A JSON number or literal that a ledger action takes as such; one with an exponent may be a hash.
_SCALAR = re.compile(r"-?(?:0|[1-9]\d*)(?:\.\d+)?|true|false|null")
# Line ends and marks that a file or an editor adds around a line.
_ENDS = "\r\n\ufeff"
_LASTING = re.compile(r"(\d{1,9})\s*(s|sec|seconds?|m|min|minutes?|h|hours?|d|days?)")
_SECONDS = {"s": 1, "m": 60, "h": 3_600, "d": 86_400}


def data_of(text: str) -> Any:
    """Parse `text` as JSON if it starts like an object, list or string; else return it as text.

    Raises ConfigError for invalid JSON, or JSON that would lose digits or keys.
    """
    plain = bare(text)
    if not plain.startswith(_STARTS):
        return text.strip(_ENDS)
    try:
        return _parsed(plain)
    except TextError as wrong:
        as_text = orjson.dumps(plain[:40] + ("…" if len(plain) > 40 else "")).decode()
        raise ConfigError(
            f"{wrong.said}; text that begins with {plain[0]} is written as JSON, in double quotes: {as_text}"
        ) from None


def argument_of(text: str) -> Any:
    """Parse an argument of an action or query like `data_of`; a lone number, true, false or null is also JSON."""
    plain = bare(text)
    try:
        return _parsed(plain) if _SCALAR.fullmatch(plain) else data_of(text)
    except ConfigError:
        if plain.startswith(_STARTS):
            raise
        return plain  # a number that JSON would round: with all its digits


def text_of(value: Any) -> str:
    """Format a value so that `data_of` reads it back."""
    is_plain = isinstance(value, str) and not value.startswith(_STARTS)
    return value if is_plain else orjson.dumps(value).decode()


def _parsed(text: str) -> Any:
    """Parse JSON. Raises TextError if it is invalid, ConfigError if it cannot be kept exactly."""
    value = parse_json(text, _object, _DEPTH_MAX, _number, _constant)
    try:
        orjson.dumps(value)
    except TypeError:  # half a character, as "\ud83d"
        raise ConfigError("a text in it is not valid Unicode: it has an unpaired surrogate") from None
    return value


def _object(pairs: Sequence[tuple[str, Any]]) -> dict[str, Any]:
    found = dict(pairs)
    if len(found) < len(pairs):
        raise ConfigError(f"the key {repeated_key(pairs)!r:.60} is given twice in one object")
    return found


def _number(digits: str) -> int | float:
    """Parse a number. Raises ConfigError if it would lose digits."""
    if _INTEGER.fullmatch(digits):
        if len(digits) < 25 and int(digits) in _INTEGERS:
            return int(digits)
    else:
        with suppress(InvalidOperation):  # an exponent that even Decimal does not hold
            if Decimal(repr(float(digits))) == Decimal(digits):
                return float(digits)
    raise ConfigError(f"the number {digits:.60} would lose digits: write it as text, in double quotes")


def _constant(name: str) -> Any:
    raise ConfigError(f"{name} is not a JSON number")


def read_values(pairs: Sequence[str]) -> dict[str, Any]:
    """Parse KEY=VALUE pairs with `read_value`. Raises ConfigError."""
    values: dict[str, Any] = {}
    for pair in pairs:
        key, equals, text = pair.partition("=")
        if not (key.strip() and equals):
            raise ConfigError(f"--set {pair}: accepted is KEY=VALUE")
        if key.strip() in values:
            raise ConfigError(f"--set {key.strip()}: is given twice")
        values[key.strip()] = read_value(text)
    return values


def read_parameters(pairs: Sequence[str]) -> dict[str, Any]:
    """Parse a protocol's parameters, also in a scenario's spelling `protocol.KEY=VALUE`. Raises ConfigError."""
    return read_values([pair.removeprefix("protocol.") for pair in pairs])


def read_value(text: str) -> Any:
    """Parse a value as a number, else as TOML, else as plain text."""
    number = parse_number(text)
    if number is not None:
        return number
    try:
        return parse_toml(f"x = {text}")["x"]
    except TextError:
        return text.strip()


def seconds_in(text: str) -> int | None:
    """Return the seconds of a time such as "90min" or "7days"; None for any other text."""
    found = _LASTING.fullmatch(text.strip().lower())
    return int(found[1]) * _SECONDS[found[2][0]] if found else None
