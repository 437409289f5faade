"""The trace of a simulated run: a rolling hash that is equal if the same things happened in the same order.

A message is hashed when it is sent, with its arrival time or loss at each receiver. An event is hashed when a consensus
engine handles it. The hash thus covers every copy of a message, even in the fast kernel (the compiled simulator), which
does not handle each copy singly.
"""

from collections.abc import Callable, Sequence
from hashlib import blake2b
from struct import Struct, pack
from sys import byteorder

# Encodes an event as (time, node, kind, content), or a message as (time, sender, size, content). The content is a
# number that identifies it, such as 63 bits of a hash.
encode_event = Struct("<4q").pack


def encode_integers(values: Sequence[int]) -> bytes:
    """Encode signed 64-bit integers."""
    return pack(f"<{len(values)}q", *values)


# Encodes a buffer of native 64-bit integers, with the same result as `encode_integers`.
encode_buffer: Callable[[memoryview], bytes] = memoryview.tobytes if byteorder == "little" else encode_integers


def new_trace() -> blake2b:
    """Return an empty trace, to be updated with the results of the encoders above."""
    return blake2b(digest_size=32)
