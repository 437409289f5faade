"""The times at which phases of timed elections end, so that an idle chain makes one block for each.

A *timed* election ends its phases by the *chain's time*, the greatest block timestamp so far, in seconds since 1970.
That time advances only with a block. One record of the ledger's state lists the deadlines:

    0x0c "deadlines"    -> RLP [time, ...], ascending, one entry for each phase; each change drops past times

Only a chain with the genesis parameter `deadlineBlocks` has the record. Other chains store only the latest deadline,
and keep making blocks until then.
"""

from collections.abc import Iterable

from raclette.chain.ledger import StateReader, StateWriter
from raclette.chain.state_records import decodes_record
from raclette.ledgers.poll.limits import NEVER
from raclette.ledgers.poll.records import read_time
from raclette.primitives import rlp
from raclette.primitives.rlp import bytes_to_int, int_to_bytes

_KEY = b"\x0cdeadlines"


def start_deadlines(state: StateWriter) -> None:
    """Create the record in the state of genesis."""
    state.set(_KEY, rlp.encode([]))


@decodes_record  # reports a malformed record as StoreDamaged
def read_deadlines(state: StateReader) -> list[int]:
    """Return the ends that the chain's time has not reached, earliest first."""
    record, time = state.get(_KEY), read_time(state)
    ends = [] if record is None else map(bytes_to_int, rlp.decode_list(record))
    return [end for end in ends if end > time]


def change_deadlines(state: StateWriter, *, add: Iterable[int] = (), remove: int | None = None) -> None:
    """Add ends of phases, and remove one that will not come. Does nothing on a chain without the record.

    `remove` is the former end of an election that was closed early, extended or cancelled.
    """
    if state.get(_KEY) is None:
        return
    ends = read_deadlines(state)
    if remove in ends:
        ends.remove(remove)
    # Skip times that have passed, including the 0 of an absent phase, and `NEVER`, which marks a phase without end.
    ends += [end for end in add if read_time(state) < end < NEVER]
    state.set(_KEY, rlp.encode([int_to_bytes(end) for end in sorted(ends)]))
