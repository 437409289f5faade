"""Dictionaries that forget their oldest entry, for tables that peers can fill."""

from collections import OrderedDict


def remember[K, T](cache: OrderedDict[K, T], key: K, value: T, max_entries: int) -> None:
    """Store an entry, and evict the oldest if there are too many. Storing a key again does not make it younger."""
    cache[key] = value
    if len(cache) > max_entries:
        cache.popitem(last=False)
