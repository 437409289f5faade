"""Fast path for large JSON, such as a genesis file with a million accounts.

It uses orjson, and is four times as fast as `parse_json` in `primitives/text.py`. It declines all input on which the
two might differ, and leaves error messages to the slower parser.
"""

from itertools import chain
from typing import Any

import orjson

_ACCEPTED_TYPES = frozenset((dict, list, str, int, bool, type(None)))


def parse_quickly(text: str, depth_max: int) -> Any:
    """Return the parsed JSON, or None if the caller must fall back to `parse_json`.

    It returns None for syntax errors, escapes, floats, integers beyond 64 bits, duplicate keys, and more than
    `depth_max` levels.
    """
    if "\\" in text:
        return None
    try:
        data = orjson.loads(text)
    except ValueError:
        return None
    string_count = count_strings(data, depth_max)
    # Without escapes, each string has exactly two quotes. Any further quotes mean that orjson has silently dropped a
    # duplicate key.
    return data if string_count is not None and 2 * string_count == text.count('"') else None


def count_strings(value: Any, depth_max: int) -> int | None:
    """Count the keys and strings in `value`; None for a float, a non-JSON type or more than `depth_max` levels.

    Scalars count as one level. Floats are declined because orjson also returns one for an integer beyond 64 bits.
    """
    string_count, level = 0, [value]
    for _ in range(depth_max):
        types = list(map(type, level))
        if not _ACCEPTED_TYPES.issuperset(types):
            return None
        objects = [item for item in level if type(item) is dict]
        lists = [item for item in level if type(item) is list]
        string_count += types.count(str) + sum(map(len, objects))
        level = [*chain.from_iterable(map(dict.values, objects)), *chain.from_iterable(lists)]
        if not level:
            return string_count
    return None
