"""Median of the last timestamps: a clock that a minority of the hash power cannot move."""

from raclette.chain.header import Header
from raclette.engine.contract import Lookup
from raclette.primitives.errors import InvalidHeader

# A timestamp must exceed the median of this many blocks, which a minority of the work cannot control (Bitcoin).
MEDIAN_SPAN = 11
# Size of the process-wide cache of medians by block hash. A hash fixes all ancestors, so an entry holds for every node
# of a simulation. A median is needed both to validate a block's children and to mine on it.
MEDIANS_MAX = 4_096
_medians: dict[bytes, int] = {}


def median_time_past(header: Header, lookup: Lookup) -> int:
    """Return the median timestamp (s) of `header` and up to ten ancestors.

    Of an even number of timestamps, the later middle one counts. Raises InvalidHeader if `lookup` lacks an ancestor.
    """
    cached = _medians.get(header.hash)
    if cached is not None:
        return cached
    tip_hash = header.hash
    times = [header.timestamp]
    while len(times) < MEDIAN_SPAN and header.number > 0:
        ancestor = lookup(header.parent_hash)
        if ancestor is None:
            raise InvalidHeader("ancestor-unknown", f"block {header.number - 1} is missing below {header.number}")
        header = ancestor
        times.append(header.timestamp)
    if len(_medians) >= MEDIANS_MAX:
        _medians.clear()
    median = _medians[tip_hash] = sorted(times)[len(times) // 2]
    return median
