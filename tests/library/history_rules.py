"""The four kinds of rule in histories, and the values that programs draw for them."""

from collections.abc import Callable
from random import Random
from types import SimpleNamespace
from typing import NamedTuple


def unique_key(record, past):
    return "key" not in record.value or not past.has("key", record.value["key"])


def earlier_record(record, past):
    return "after" not in record.value or past.has("id", record.value["after"])


def stock(record, past):
    return _in_stock(earlier.value for earlier in past) + record.value.get("change", 0) >= 0


def _in_stock(values):
    return sum(value.get("change", 0) for value in values)


def _draw_key(random, known):
    return {"key": max((value.get("key", 0) for value in known), default=0) + random.choice((0, 1, 1))}


def _draw_reference(random, known):
    return {"after": known[-1]["id"] if known and random.random() < 0.85 else "missing"}


def _draw_change(random, known):
    left = _in_stock(known)
    return {"change": random.choice((-left, -left, -left - 1, -1, 2) if left > 0 else (3, 3, -1))}


class _Past(list):
    def has(self, field, value):
        return any(record.value.get(field) == value for record in self)


class Kind(NamedTuple):
    """A rule, the fields to draw after some known values, and whether one value can make another invalid."""

    rule: Callable | None
    draw: Callable[[Random, list[dict]], dict]
    are_rivals: Callable[[dict, dict], bool] = lambda one, other: False

    def allows(self, value, earlier):
        """Return the verdict that is due after the `earlier` values, without using the library."""
        past = _Past(SimpleNamespace(value=one) for one in earlier)
        return value not in earlier and (self.rule is None or self.rule(SimpleNamespace(value=value), past))


KINDS = {
    "none": Kind(None, lambda random, known: {}),
    "key": Kind(unique_key, _draw_key, lambda one, other: "key" in one and one["key"] == other.get("key")),
    "earlier": Kind(earlier_record, _draw_reference),
    "stock": Kind(stock, _draw_change, lambda one, other: max(one.get("change", 0), other.get("change", 0)) < 0),
}
