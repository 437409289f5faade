"""The axes of a sweep: the scenario keys that `raclette sweep --over` varies, and their values.

An axis is written `key=0.1:0.45:8` (eight values, ends included), `key=1:1000:4:log`, or `key=0,0.5,1`. Several keys
can be *linked* on one axis: `a,b=1:10,2:20` has the two *points* a = 1 with b = 10, and a = 2 with b = 20.

Ranges are computed in decimals, not in binary floats, so that 0.1:0.45:8 is exactly 0.1, 0.15, ... 0.45. Stored runs
are named by a hash of their values, which must be the same on every machine.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from decimal import Decimal
from functools import cached_property

from raclette.primitives.errors import ConfigError
from raclette.primitives.spelling import accepted_are, bare, parse_decimal, parse_number

type Value = int | float | str | bool
# More values on one axis are probably a typing error.
VALUES_MAX = 100_000
# Significant digits of interpolated values; few enough to hide rounding errors.
_DIGITS = 12


@dataclass(frozen=True)
class Axis:
    """The values of one scenario key, given by its dotted path. `linked` keys change with it, value by value."""

    key: str
    values: tuple[Value, ...]
    linked: tuple[Axis, ...] = ()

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
    key, _, values_text = text.partition("=")
    # `bare` strips surrounding white space and invisible characters.
    key, values_text = bare(key), bare(values_text)
    if values_text.startswith("[") and values_text.endswith("]"):  # a TOML list is accepted too
        values_text = values_text[1:-1]
    if not (key and values_text and all(map(bare, values_text.split(",")))):
        raise ConfigError(f"--over {text}: accepted is key=first:last:count, key=first:last:count:log or key=a,b,c")
    if "," in key:
        return _parse_linked_axis(text, [bare(part) for part in key.split(",")], values_text)
    parts = values_text.split(":")
    values = (
        _expand_range(text, parts) if len(parts) > 1 else [parse_value(bare(part)) for part in values_text.split(",")]
    )
    if len(set(map(repr, values))) != len(values):  # by `repr`, since 1 == 1.0 == True
        raise ConfigError(f"--over {text}: a value occurs twice")
    return Axis(key, tuple(values))


def _parse_linked_axis(text: str, keys: Sequence[str], values_text: str) -> Axis:
    """Parse the points of several linked keys. `text` is the whole argument, for errors."""
    if not all(keys):
        raise ConfigError(
            f"--over {text}: a key is empty; expected a name on each side of every comma, as in a,b=1:10,2:20"
        )
    points = []
    for point in values_text.split(","):
        parts = [bare(part) for part in point.split(":")]
        if len(parts) != len(keys) or not all(parts):
            raise ConfigError(
                f"--over {text}: {point.strip()!r} is not one value for each of the {len(keys)} keys; "
                "expected colons between the values of a point and commas between points, as in a,b=1:10,2:20"
            )
        points.append(tuple(map(parse_value, parts)))
    if len(set(points)) != len(points):
        raise ConfigError(f"--over {text}: the same combination of values occurs twice; remove one")
    # Transpose the points into one axis for each key, and link the others to the first.
    first, *others = map(Axis, keys, zip(*points, strict=True), strict=True)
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


def _expand_range(text: str, parts: Sequence[str]) -> list[Value]:
    """Expand the `parts` of first:last:count[:log]. `text` is the whole argument, for errors."""
    first, last = map(parse_decimal, parts[:2])
    count = parse_number(parts[2]) if len(parts) > 2 else None
    is_logarithmic = [bare(part).lower() for part in parts[3:]] == ["log"]
    if first is None or last is None or count is None or count != int(count) or (parts[3:] and not is_logarithmic):
        raise ConfigError(
            f"--over {text}: write a range as first:last:count or first:last:count:log; first and last are numbers "
            "such as 0.5, and count is the number of values"
        )
    count = int(count)
    if not 2 <= count <= VALUES_MAX:
        raise ConfigError(f"--over {text}: count is {count}; accepted are 2 to {VALUES_MAX}")
    if is_logarithmic and min(first, last) <= 0:
        raise ConfigError(f"--over {text}: both ends of a logarithmic range must be above 0")
    has_integer_ends = first == first.to_integral_value() and last == last.to_integral_value()
    values: list[Value] = []
    for i in range(count):
        fraction = Decimal(i) / (count - 1)
        value = first * (last / first) ** fraction if is_logarithmic else first + (last - first) * fraction
        # `adjusted() + 1` is the number of digits before the decimal point.
        rounded = round(value, _DIGITS - max(0, value.adjusted() + 1)) if value else value
        values.append(int(rounded) if has_integer_ends and rounded == rounded.to_integral_value() else float(rounded))
    return values
