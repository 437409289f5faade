"""Request and response messages of block synchronisation, and their limits.

A node that lacks blocks requests their headers first, and then their bodies. `request` is a number that the client
chooses and the answer repeats. A *certificate* is a quorum's proof that a block is final.
"""

from typing import NamedTuple

from raclette.chain.header import Header
from raclette.primitives.units import MEBIBYTE

# Headers in one answer: about 600 bytes each, 300 KiB in all.
HEADERS_PER_REQUEST_MAX = 512
# Bodies in one answer. Small blocks travel many at once; for large ones the byte limit below decides.
BODIES_PER_REQUEST_MAX = 32
# The most hashes in a locator (see `GetHeaders`): ten consecutive ones, and then doubling steps over 2**54 blocks.
LOCATOR_MAX = 64
# The size limit of an answer, half that of a network message. The first item is sent even if it is larger. A short
# answer is not penalised, and the client requests the rest again, so it need not know sizes beforehand.
ANSWER_BYTES_MAX = 2 * MEBIBYTE


class GetHeaders(NamedTuple):
    """Ask for up to `count` headers after the newest block of `locator` that the server has on the way to `target`.

    `locator`: block hashes of the client's chain, newest first, thinning out. `target`: a block hash, or empty for the
    server's head.
    """

    request: int
    locator: tuple[bytes, ...]
    count: int  # type: ignore[assignment]  # hides tuple.count, which is not needed here
    target: bytes = b""


class Headers(NamedTuple):
    """Consecutive headers, oldest first, each with its certificate (empty if the server has none)."""

    request: int
    items: tuple[tuple[Header, bytes], ...]


class GetBodies(NamedTuple):
    """Ask for the bodies of blocks, or instead for the `results` of one (`node.result_requests`)."""

    request: int
    hashes: tuple[bytes, ...]
    results_of: bytes = b""


class Bodies(NamedTuple):
    """Pairs of (block hash, raw transactions) for the requested blocks that the server has, as many as fit."""

    request: int
    items: tuple[tuple[bytes, tuple[bytes, ...]], ...]
    results: bytes = b""
