"""Checker `sync-serving`: each answer is the one that `node.sync.messages` specifies, and so is each locator.

In tests of sync against scripted peers, those peers answer through this module. It calls the real serving code and
compares the result with an independent model. A *locator* lists hashes of the client's chain, newest first.
"""

from collections.abc import Sequence
from functools import cache
from itertools import accumulate
from typing import cast

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.contract import ChainView
from raclette.lab.hunt.catching_up.meetings.blocks import GENESIS, StoredBlocks
from raclette.node.sync import Bodies, GetBodies, GetHeaders, Headers, serve
from raclette.primitives.randomness import Random
from raclette.sim.harness.checker import Violation

SERVING = "sync-serving"
# The limits of one answer, and the bytes that each item counts towards `BYTES_MAX` beyond its own size.
HEADERS_MAX, BODIES_MAX, BYTES_MAX, ITEM_OVERHEAD_BYTES = 512, 32, 2 << 20, 48
# The number of hashes at the start of a locator before its gaps begin.
_CONSECUTIVE_HASHES = 10


def served_headers(chain: StoredBlocks, request: GetHeaders, pruned_below: int) -> Headers:
    """Return the node's answer from a chain whose blocks start at the height `pruned_below`. Raises Violation."""
    answer = serve.serve_headers(cast(ChainView, chain), request, first=pruned_below)
    items = [
        (header, chain.certificate(header.hash))
        for header in _expected_headers(chain, request, pruned_below)[: min(request.count, HEADERS_MAX)]
    ]
    if answer != (
        request.request,  # the request's id
        _prefix_that_fits(items, [len(header.encoded) + len(proof) for header, proof in items]),
    ):
        served, expected = ([header.number for header, _ in rows] for rows in (answer.items, items))
        Violation(
            SERVING, f"a node that keeps blocks from {pruned_below} on serves headers {served} of {expected}"
        ).report()
    return answer


def _expected_headers(chain: StoredBlocks, request: GetHeaders, pruned_below: int) -> list[Header]:
    """Return the headers on the way to the target that follow the client's block; none if the first is pruned."""
    # An empty target means the server's head. `chain.branch` lists the canonical headers by height.
    target = chain.header(request.target) if request.target else chain.head
    if target is None:
        return []
    path = chain.path_to(target) if request.target else chain.branch
    # The highest canonical block on the path. If the client has that block or a later one of the path, continue there.
    fork = next(height for height in reversed(range(len(path))) if path[height] is chain.canonical(height))
    if known_heights := [height for height in range(fork, len(path)) if path[height].hash in request.locator]:
        return path[known_heights[-1] + 1 :]
    # Otherwise continue after the locator's newest canonical block, or after the fork if that is lower.
    heights = {header.hash: height for height, header in enumerate(chain.branch)}
    common = next((min(heights[block_hash], fork) for block_hash in request.locator if block_hash in heights), None)
    return [] if common is None or common + 1 < pruned_below else path[common + 1 :]


def served_bodies(bodies: dict[bytes, bytes], request: GetBodies) -> Bodies:
    """Return the node's answer from these encoded bodies, each as one transaction. Raises Violation."""
    rows = serve.encoded_bodies(bodies.get, request)
    items = [(block_hash, bodies[block_hash]) for block_hash in request.hashes[:BODIES_MAX] if block_hash in bodies]
    if tuple(rows) != (expected := _prefix_that_fits(items, [len(body) for _, body in items])):
        Violation(
            SERVING, f"a node serves {len(rows)} bodies; expected are the first {len(expected)} that it has"
        ).report()
    return Bodies(request.request, tuple((block_hash, (body,)) for block_hash, body in rows))


def _prefix_that_fits[T](items: Sequence[T], sizes: Sequence[int]) -> tuple[T, ...]:
    """Return the longest prefix of `items` that fits into one answer; the first is sent even if it is too large."""
    fit = sum(total <= BYTES_MAX for total in accumulate(size + ITEM_OVERHEAD_BYTES for size in sizes))
    return tuple(items[: max(1, fit)])


def expected_locator(chain: StoredBlocks, leading_hashes: Sequence[bytes]) -> tuple[bytes, ...]:
    """Return the `leading_hashes`, then canonical hashes from the head down, then the hash of genesis."""
    dense = max(1, _CONSECUTIVE_HASHES - len(leading_hashes))
    # After the last dense depth, `dense - 1`, the gaps are 2, 4, 8, ...; they add up to `(4 << step) - 2`.
    depths = [*range(dense), *(dense - 3 + (4 << step) for step in range(len(chain.branch).bit_length()))]
    height = chain.head.number
    return (*leading_hashes, *(chain.branch[height - depth].hash for depth in depths if depth < height), GENESIS.hash)


@cache
def _long_branch() -> list[Block]:
    blocks = [GENESIS]
    for number in range(1, HEADERS_MAX + 3):
        blocks.append(Block(Header(blocks[-1].hash, number, timestamp=0)))
    return blocks


def probe_limits(random: Random) -> None:
    """Ask for more items than an answer may have, and for some that fill it to the byte. Raises Violation."""
    chain = StoredBlocks(_long_branch())
    headers, hashes = chain.branch[1:], tuple(chain.blocks)
    # 1 is the request's id.
    header_request, body_request = GetHeaders(1, (GENESIS.hash,), count=HEADERS_MAX + 1), GetBodies(1, hashes)
    bodies = dict.fromkeys(hashes, b"body")
    served_headers(chain, header_request, pruned_below=0)
    served_bodies(bodies, body_request)
    for count in (1, random.between(2, BODIES_MAX - 1)):
        for excess in (0, 1):
            # Pad the first item so that `count` items fill an answer exactly, or exceed it by one byte.
            room = BYTES_MAX + excess - count * ITEM_OVERHEAD_BYTES
            chain.certificates[headers[0].hash] = bytes(room - sum(len(one.encoded) for one in headers[:count]))
            bodies[hashes[0]] = bytes(room - (count - 1) * len(b"body"))
            served_headers(chain, header_request._replace(count=count + 1), pruned_below=0)
            served_bodies(bodies, body_request)
