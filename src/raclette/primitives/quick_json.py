"""Fast path for large JSON, such as a genesis with a million accounts: four times as fast as `text.parse_json`."""

from itertools import chain
from typing import Any

import orjson

_KINDS = frozenset((dict, list, str, int, bool, type(None)))


def parse_quickly(text: str, depth_max: int) -> Any:
    """Return what `text.parse_json` would return, or None if that parser must decide.

    That is so for errors, escapes, fractions, numbers beyond 64 bits and duplicate keys (found by counting quotes).
    """
    if "\\" in text:
        return None
    try:
        data = orjson.loads(text)
    except ValueError:
        return None
    texts = count_texts(data, depth_max)
    return data if texts is not None and 2 * texts == text.count('"') else None


def count_texts(value: Any, depth_max: int) -> int | None:
    """Count the keys and strings in `value`; None for a float, a non-JSON type or more than `depth_max` levels.

    Scalars count as one level.
    """
    texts, level = 0, [value]
    for _ in range(depth_max):
        kinds = list(map(type, level))
        if not _KINDS.issuperset(kinds):
            return None
        objects = [part for part in level if type(part) is dict]
        lists = [part for part in level if type(part) is list]
        texts += kinds.count(str) + sum(map(len, objects))
        level = [*chain.from_iterable(map(dict.values, objects)), *chain.from_iterable(lists)]
        if not level:
            return texts
    return None
