"""Axes of a sweep as its report shows them: their names in words, their order, and which one is x.

A *sweep* runs a scenario over combinations of settings, and gives one *row* of settings and results for each run. An
axis varies one scenario *key* (a setting's dotted path), and may have linked keys that change in step with it.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from raclette.lab.figures import Axis
from raclette.lab.report.names import key_and_unit, listed, split_label
from raclette.lab.scenario.values import in_common_unit
from raclette.lab.sweep.axes import Axis as SweepAxis
from raclette.lab.sweep.axes import Value
from raclette.lab.sweep.results import Row

# One value for each axis of a sweep, or for each key of one axis.
type Coordinates = tuple[Value, ...]
# A numeric axis is logarithmic if its ends differ by this factor and half of its values lie in its first tenth.
_LOG_SPAN = 100


def format_value(value: Value) -> str:
    """Return an axis value as sentences and legends write it."""
    if isinstance(value, bool):
        return "yes" if value else "no"
    return f"{value:.6g}" if isinstance(value, float) else str(value)


def position_on(axis: SweepAxis, row: Mapping[str, Any]) -> Value:
    """Return the row's position on the axis, which is the value of the axis' first key.

    If that key has the same value at several positions, return a text with the values of all its keys.
    """
    if axis.repeats:
        return ", ".join(format_value(row[key]) for key in axis.keys)
    value: Value = row[axis.key]
    return value


@dataclass(frozen=True)
class Dimension:
    """One axis of a sweep, with a name and a unit for each of its keys.

    `settings` maps each position (see `position_on`) to the values of the keys, in ascending order if it is numeric.
    """

    axis: SweepAxis
    names: Sequence[tuple[str, str]]
    settings: Mapping[Value, Coordinates]

    @property
    def name(self) -> str:
        """The display names of the axis' keys, joined into one phrase."""
        return listed([name for name, _ in self.names])

    @property
    def values(self) -> list[Value]:
        """The positions on the axis, in order."""
        return list(self.settings)

    @property
    def numeric(self) -> bool:
        """Whether its positions are numbers; Booleans do not count as numbers."""
        return all(type(value) in (int, float) for value in self.settings)

    def drawn(self) -> Axis:
        """Return a figure's axis for this dimension. If it is numeric, the label gives the range of each linked key."""
        first, *others = (f"{name} ({unit})" if unit else name for name, unit in self.names)
        if not self.numeric or not others:
            label = ", ".join([first, *others])
        else:
            low, high = self.settings[self.values[0]], self.settings[self.values[-1]]
            ranges = zip(others, low[1:], high[1:], strict=True)
            label = (
                f"{first}, with {listed([f'{name} {format_value(a)} to {format_value(b)}' for name, a, b in ranges])}"
            )
        if not self.numeric:
            return Axis(label)
        numbers = [float(value) for value in self.settings]
        is_log = 0 < _LOG_SPAN * numbers[0] <= numbers[-1] and 10 * numbers[len(numbers) // 2] <= numbers[-1]
        whole = not is_log and all(type(value) is int for value in self.settings)
        return Axis(label, "log" if is_log else "linear", whole=whole)

    def tick(self, value: Value) -> str:
        """Return the values of all keys at a position."""
        return ", ".join(map(self.short, self.settings.get(value, (value,))))

    def short(self, value: Value) -> str:
        """Format a key's value. A long fraction gets three digits, or more if it would look like another value."""
        if not isinstance(value, float) or float(f"{value:.5g}") == value:
            return format_value(value)
        others = {part for place in self.settings.values() for part in place if isinstance(part, float)} - {value}
        # Begin with enough digits for the integer part, to avoid an exponent.
        for digits in range(max(3, len(str(int(abs(value))))), 6):
            if (text := f"{value:.{digits}g}") not in {f"{other:.{digits}g}" for other in others}:
                return text
        return format_value(value)

    def say(self, value: Value) -> str:
        """Return a position with its names: "block interval = 10 s"."""
        parts = zip(self.names, self.settings.get(value, (value,)), strict=False)
        return ", ".join(f"{name} = {self.short(part)}{_suffix(unit)}" for (name, unit), part in parts)


def _suffix(unit: str) -> str:
    """Return the unit as it follows a number. The unit "0 to 1" marks a plain fraction, and is not written."""
    return f" {unit}" if unit and unit != "0 to 1" else ""


def with_numeric_durations(
    rows: Sequence[Row], axes: Sequence[SweepAxis], labels: Mapping[str, str]
) -> tuple[Sequence[Row], list[SweepAxis], dict[str, str]]:
    """Return copies of the arguments in which durations such as "500ms" are numbers, with the unit in the label."""
    converted, new_labels = list(axes), dict(labels)
    for position, axis in enumerate(axes):
        try:
            numbers, unit = in_common_unit(axis.values)
        except ValueError:  # not an axis of durations
            continue
        if len(set(numbers)) < len(numbers):  # "1s" and "1000ms" would count the same seeds twice in one point
            continue
        number_of = dict(zip(axis.values, numbers, strict=True))
        rows = [row | {axis.key: number_of[row[axis.key]]} for row in rows]
        converted[position] = replace(axis, values=tuple(numbers))
        new_labels[axis.key] = f"{_name_and_unit(axis.key, labels)[0]} ({unit})"
    return rows, converted, new_labels


def _name_and_unit(key: str, labels: Mapping[str, str]) -> tuple[str, str]:
    return split_label(labels[key]) if key in labels else key_and_unit(key)


def dimensions(axes: Sequence[SweepAxis], labels: Mapping[str, str]) -> list[Dimension]:
    """Return the axes with x first; `labels` replace the default names of keys.

    The first axis with several values is x if it is numeric. Otherwise x is the numeric axis with the most values, if
    there is one; the last wins a tie.
    """
    all_axes = [_dimension(axis, labels) for axis in axes]
    varied = [each for each in all_axes if len(each.settings) > 1]
    if not varied:
        return all_axes
    numeric = [each for each in reversed(varied) if each.numeric]
    x = varied[0] if varied[0].numeric or not numeric else max(numeric, key=lambda each: len(each.settings))
    return [x, *(each for each in all_axes if each is not x)]


def _dimension(axis: SweepAxis, labels: Mapping[str, str]) -> Dimension:
    names = [_name_and_unit(key, labels) for key in axis.keys]
    settings = {position_on(axis, dict(pairs)): tuple(value for _, value in pairs) for pairs in axis.settings()}
    if Dimension(axis, names, settings).numeric:
        settings = {value: settings[value] for value in sorted(settings, key=float)}
    return Dimension(axis, names, settings)


def format_coordinates(axes: Sequence[Dimension], coordinates: Coordinates) -> str:
    """Return a combination of positions with their names."""
    return ", ".join(each.say(value) for each, value in zip(axes, coordinates, strict=True))
