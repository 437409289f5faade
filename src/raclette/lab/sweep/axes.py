"""What a sweep varies: `key=0.1:0.45:8` (eight values, ends included), `key=1:1000:4:log`, or `key=0,0.5,1`.

Several keys follow one axis as `a,b=1:10,2:20`: first a = 1 with b = 10, then a = 2 with b = 20.

Values are made in decimals, not in binary floats, so that 0.1:0.45:8 is 0.1, 0.15, ... 0.45 and a cell has the same
name on every machine.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from decimal import Decimal
from functools import cached_property
from typing import TypeAlias

from raclette.primitives.errors import ConfigError
from raclette.primitives.spelling import accepted_are, bare, parse_decimal, parse_number

Value: TypeAlias = int | float | str | bool
# More values on one axis are probably a typing error.
VALUES_MAX = 100_000
# Significant digits of interpolated values; few enough to hide rounding errors.
_DIGITS = 12


@dataclass(frozen=True)
class Axis:
    """The values of one scenario key, given by its dotted path. `linked` keys change with it, value by value."""

    key: str
    values: tuple[Value, ...]
    linked: tuple["Axis", ...] = ()

    @property
    def keys(self) -> tuple[str, ...]:
        """Its own key, then the linked ones."""
        return (self.key, *(axis.key for axis in self.linked))

    @cached_property
    def repeats(self) -> bool:
        """Whether a value of `key` occurs twice, so that only the linked keys tell the points apart."""
        return bool(self.linked) and len(set(self.values)) < len(self.values)

    def settings(self) -> list[tuple[tuple[str, Value], ...]]:
        """Return the keys and values of each point."""
        points = zip(self.values, *(axis.values for axis in self.linked), strict=True)
        return [tuple(zip(self.keys, point, strict=True)) for point in points]


def parse_axis(text: str) -> Axis:
    """Parse an argument of `--over`. Raises ConfigError."""
    key, _, right = text.partition("=")
    key, right = bare(key), bare(right)
    if right.startswith("[") and right.endswith("]"):  # a list as the scenario itself would have it
        right = right[1:-1]
    if not (key and right and all(map(bare, right.split(",")))):
        raise ConfigError(f"--over {text}: accepted is key=first:last:count, key=first:last:count:log or key=a,b,c")
    if "," in key:
        return _linked(text, [bare(part) for part in key.split(",")], right)
    parts = right.split(":")
    values = _range(text, parts) if len(parts) > 1 else [parse_value(bare(part)) for part in right.split(",")]
    if len(set(map(repr, values))) != len(values):
        raise ConfigError(f"--over {text}: a value occurs twice")
    return Axis(key, tuple(values))


def _linked(text: str, keys: Sequence[str], right: str) -> Axis:
    if not all(keys):
        raise ConfigError(f"--over {text}: a key is empty; expected a,b=1:10,2:20")
    points = []
    for point in right.split(","):
        parts = [bare(part) for part in point.split(":")]
        if len(parts) != len(keys) or not all(parts):
            raise ConfigError(
                f"--over {text}: {point.strip()!r} is not one value for each of the {len(keys)} keys; "
                "expected colons between the values of a point and commas between points, as in a,b=1:10,2:20"
            )
        points.append(tuple(map(parse_value, parts)))
    if len(set(points)) != len(points):
        raise ConfigError(f"--over {text}: a point occurs twice; expected different points")
    first, *others = map(Axis, keys, zip(*points, strict=True))
    return Axis(first.key, first.values, tuple(others))


def parse_labels(texts: Sequence[str], known: Sequence[str]) -> dict[str, str]:
    """Parse `KEY=TEXT` pairs. Raises ConfigError for an empty text, or for a key that is not in `known`."""
    labels = {}
    for text in texts:
        key, _, label = (part.strip() for part in text.partition("="))
        if not label:
            raise ConfigError(f'--label {text}: no text; expected KEY=TEXT, such as "nodes=number of replicas"')
        if key not in known:
            raise ConfigError(f"--label {key}: neither a key of --over nor a metric; {accepted_are(key, known)}")
        labels[key] = label
    return labels


def parse_value(text: str) -> Value:
    """Parse a number or boolean; return other text unchanged."""
    if text in ("true", "false"):
        return text == "true"
    number = parse_number(text)
    return text if number is None else number


def _range(text: str, parts: Sequence[str]) -> list[Value]:
    first, last = map(parse_decimal, parts[:2])
    count = parse_number(parts[2]) if len(parts) > 2 else None
    by_factor = [bare(part).lower() for part in parts[3:]] == ["log"]
    if first is None or last is None or count is None or count != int(count) or (parts[3:] and not by_factor):
        raise ConfigError(
            f"--over {text}: accepted are numbers as first:last:count or first:last:count:log; decimals follow a "
            "point, and count says how many values"
        )
    count = int(count)
    if not 2 <= count <= VALUES_MAX:
        raise ConfigError(f"--over {text}: count is {count}; accepted are 2 to {VALUES_MAX}")
    if by_factor and min(first, last) <= 0:
        raise ConfigError(f"--over {text}: a logarithmic range has positive ends")
    whole = first == first.to_integral_value() and last == last.to_integral_value()
    values: list[Value] = []
    for i in range(count):
        share = Decimal(i) / (count - 1)
        value = first * (last / first) ** share if by_factor else first + (last - first) * share
        rounded = round(value, _DIGITS - max(0, value.adjusted() + 1)) if value else value
        values.append(int(rounded) if whole and rounded == rounded.to_integral_value() else float(rounded))
    return values
