"""Server side of sync: answers requests for headers and bodies from the local chain, within size limits.

A *locator* lists block hashes of the client's chain, newest first, so that the server can find their last common block.
*Canonical* blocks are those on the branch of our head; others are on a *side branch*. Each header is sent with its
*certificate*, the proof of its finality, which may be empty.

For example, the target is 9' on a side branch that leaves our chain after block 7, and the last common block is 5. The
answer is 6, 7, 8', 9'. Limits cut it at the end, and the client asks again for the rest.
"""

from collections.abc import Callable, Iterable, Iterator
from itertools import chain as joined
from itertools import islice

from raclette.chain.header import EncodedHeader, Header
from raclette.engine.contract import ChainView
from raclette.node.sync.messages import (
    ANSWER_BYTES_MAX,
    BODIES_PER_REQUEST_MAX,
    HEADERS_PER_REQUEST_MAX,
    LOCATOR_MAX,
    Bodies,
    GetBodies,
    GetHeaders,
    Headers,
)

# (first block number, count) -> canonical headers with their certificates.
type ReadHeaders = Callable[[int, int], Iterable[tuple[Header | EncodedHeader, bytes]]]

# The most blocks that the server walks back from a target on a side branch. If it meets neither a canonical block nor
# one of the locator by then, the answer is empty.
SIDE_BRANCH_MAX = 1_024
# Bytes allowed for each item's hash and length on the wire.
ITEM_OVERHEAD = 48


def make_locator(chain: ChainView, *first: bytes) -> tuple[bytes, ...]:
    """Return the hashes `first`, then canonical ones from the head down: ten in a row, doubling steps, and genesis.

    This is the client's side. `first` are blocks to continue from in preference to the head; they count among the ten.
    Genesis always ends the list, so that two nodes of one chain have a block in common.
    """
    hashes = list(first)
    number, step = chain.head.number, 1
    while number > 0 and len(hashes) < LOCATOR_MAX - 1:
        header = chain.canonical(number)
        if header is not None:
            hashes.append(header.hash)
        if len(hashes) >= 10:
            step *= 2
        number -= step
    hashes.append(chain.genesis.hash)
    return tuple(hashes)


def serve_headers(chain: ChainView, ask: GetHeaders, read: ReadHeaders | None = None, first: int = 0) -> Headers:
    """Answer `ask`; empty if we lack the target, share no block with the client, or it needs one below `first`.

    `first` is our lowest block that is not pruned. `read` replaces the reader of canonical headers: with
    `Chain.encoded_headers` they stay encoded, which saves most of the time, but the answer can then only be sent.
    """
    target = chain.header(ask.target) if ask.target else chain.head  # an empty target means our head
    if target is None:
        return Headers(ask.request, ())
    client_hashes = set(ask.locator[:LOCATOR_MAX])
    side = _side_branch(chain, target, client_hashes)
    # The answer is the canonical blocks from `start` to `last`, and then the side branch. `anchor` is the block below
    # the side branch, or else the target. If the client has it, no canonical block is needed.
    anchor = side[-1].parent_hash if side else target.hash
    start, last = 0, -1  # an empty range
    if anchor not in client_hashes:
        # Send the canonical blocks after the last common one (number `fork`), up to the anchor (header `base`). The
        # anchor is unknown or not canonical only if `_side_branch` gave up, at a missing header or at its limit.
        base = chain.header(anchor)
        fork = None if base is None or not _is_canonical(chain, base) else _fork_number(chain, ask.locator, base.number)
        if base is None or fork is None or fork + 1 < first:
            return Headers(ask.request, ())
        start, last = fork + 1, base.number
    count = min(ask.count, HEADERS_PER_REQUEST_MAX)
    canonical = (read or _decoding_reader(chain))(start, min(count, last - start + 1))
    side_items = ((header, chain.certificate(header.hash)) for header in reversed(side))
    items: list[tuple[Header, bytes]] = []
    bytes_left = ANSWER_BYTES_MAX
    for header, certificate in islice(joined(canonical, side_items), count):
        bytes_left -= len(header.encoded) + len(certificate) + ITEM_OVERHEAD
        if bytes_left < 0 and items:  # the first is sent whatever its size, or the client could never get past it
            break
        items.append((header, certificate))  # type: ignore[arg-type]  # an EncodedHeader suffices for sending
    return Headers(ask.request, tuple(items))


def _decoding_reader(chain: ChainView) -> ReadHeaders:
    """Return the default reader of canonical headers, which decodes each one."""

    def read(number: int, count: int) -> Iterator[tuple[Header, bytes]]:
        headers = (chain.canonical(height) for height in range(number, number + count))
        return ((header, chain.certificate(header.hash)) for header in headers if header is not None)

    return read


def _is_canonical(chain: ChainView, header: Header) -> bool:
    canonical = chain.canonical(header.number)
    return canonical is not None and canonical.hash == header.hash


def _side_branch(chain: ChainView, target: Header, client_hashes: set[bytes]) -> list[Header]:
    """Return the headers from `target` back to (excluding) the first block that is canonical or the client's."""
    side: list[Header] = []
    header: Header | None = target
    while header is not None and len(side) < SIDE_BRANCH_MAX:
        if header.hash in client_hashes or _is_canonical(chain, header):
            break
        side.append(header)
        header = chain.header(header.parent_hash)
    return side


def _fork_number(chain: ChainView, locator: tuple[bytes, ...], max_number: int) -> int | None:
    """Return the number of the newest canonical block of `locator`, capped at `max_number`; None if it has none."""
    for block_hash in locator[:LOCATOR_MAX]:
        header = chain.header(block_hash)
        if header is not None and _is_canonical(chain, header):
            # A client with a canonical block above `max_number` has its ancestors too, so it needs none of them.
            return min(header.number, max_number)
    return None


def serve_bodies(chain: ChainView, ask: GetBodies) -> Bodies:
    """Answer `ask` with what we have, in its order, as far as it fits."""
    blocks = (chain.block(block_hash) for block_hash in ask.hashes[:BODIES_PER_REQUEST_MAX])
    sized = ((block.hash, block.transactions, sum(map(len, block.transactions))) for block in blocks if block)
    return Bodies(ask.request, tuple(_fitting(sized)))


def encoded_bodies(read: Callable[[bytes], bytes | None], ask: GetBodies) -> list[tuple[bytes, bytes]]:
    """Like `serve_bodies`, but return undecoded (hash, body) pairs. `read` gives a body, or None if unknown."""
    bodies = ((block_hash, read(block_hash)) for block_hash in ask.hashes[:BODIES_PER_REQUEST_MAX])
    return list(_fitting((block_hash, body, len(body)) for block_hash, body in bodies if body is not None))


def _fitting[T](items: Iterable[tuple[bytes, T, int]]) -> Iterator[tuple[bytes, T]]:
    """Yield (hash, body) for the first (hash, body, size) items that fit into an answer; the first always fits."""
    bytes_left = ANSWER_BYTES_MAX
    for block_hash, body, size in items:
        # The cap lets even an oversized item pass while the answer is still empty.
        if bytes_left < min(size + ITEM_OVERHEAD, ANSWER_BYTES_MAX):
            return
        bytes_left -= size + ITEM_OVERHEAD
        yield block_hash, body
