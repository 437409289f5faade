"""Dictionaries that forget their oldest entry, for tables that peers can fill."""

from collections import OrderedDict
from typing import TypeVar

K = TypeVar("K")
T = TypeVar("T")


def remember(cache: OrderedDict[K, T], key: K, value: T, max_entries: int) -> None:
    """Store an entry, and evict the oldest if there are too many. Storing a key again does not make it younger."""
    cache[key] = value
    if len(cache) > max_entries:
        cache.popitem(last=False)
