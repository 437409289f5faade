"""The trace of a run: a rolling hash, equal for two runs if and only if the same things happened in the same order.

Every envelope is folded in with its fate when it is sent, and every event when an engine hears it. So the hash says
when each copy arrives and what came of it, though a kernel need not look at each copy by itself.
"""

from collections.abc import Callable, Sequence
from hashlib import blake2b
from struct import Struct, pack
from sys import byteorder

# Encodes (time, node, kind or size, content) of an event or a message.
row = Struct("<4q").pack


def integers(values: Sequence[int]) -> bytes:
    """Encode signed 64-bit integers."""
    return pack(f"<{len(values)}q", *values)


# Does what `integers` does, for a buffer of them.
words: Callable[[memoryview], bytes] = memoryview.tobytes if byteorder == "little" else integers


def new_trace() -> blake2b:
    """Return an empty trace, to be updated with the results of `row`, `integers` and `words`."""
    return blake2b(digest_size=32)
