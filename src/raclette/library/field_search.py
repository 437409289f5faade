"""Implements `History.has`: finds stored JSON values by a top-level field, compared with `==`.

An index maps a *term*, the hash of a (field, value) pair, to candidate state keys. Each candidate is then read and
compared, so a hash collision cannot change the answer.
"""

from collections.abc import Iterator
from itertools import starmap
from typing import Any

import orjson

from raclette.chain.ledger import StateReader
from raclette.chain.state_index import Indexer, candidates_in
from raclette.chain.state_records import decodes_record
from raclette.ledgers.data.records import ENTRY_KEY_BYTES, ENTRY_PREFIX, data_in


@decodes_record
def has_field(state: StateReader, field: str, value: Any) -> bool:
    """Return whether an entry is a dictionary whose `field` equals the decoded JSON `value`. Raises StoreDamaged."""
    for key in candidates_in(state, _BY_FIELD, _term(field, value)):
        record = state.get(key)
        if record is not None and (field, value) in _fields(record).items():
            return True
    return False


def _fields(record: bytes) -> dict[str, Any]:
    value = orjson.loads(data_in(record))
    return value if isinstance(value, dict) else {}


def _terms(record: bytes) -> Iterator[int]:
    return starmap(_term, _fields(record).items())


def _term(field: str, value: Any) -> int:
    """Return a hash that is equal for equal values of a field, within this process.

    All values are hashed as text, since authors could choose numbers whose own hashes collide. There is no recursion,
    so that building an index needs no more stack than using it.
    """
    if isinstance(value, str):
        return hash((field, value))
    tokens: list[object] = []
    stack = [value]
    while stack:
        part = stack.pop()
        if isinstance(part, dict):
            names = sorted(part)
            tokens.append(names)
            stack += map(part.get, names)
        elif isinstance(part, list):
            tokens.append([len(part)])
            stack += part
        elif isinstance(part, (bool, float)) and part == int(part):
            tokens.append(int(part))  # 1, 1.0 and True are equal
        else:
            tokens.append(part)
    return hash(repr((field, tokens)))


_BY_FIELD = Indexer(ENTRY_PREFIX, ENTRY_KEY_BYTES, _terms)
