"""Checker `sync-serving`: each answer is the one that `node.sync.messages` specifies, and so is each locator."""

from collections.abc import Sequence
from functools import cache
from itertools import accumulate
from typing import TypeVar, cast

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.contract import ChainView
from raclette.lab.hunt.catching_up.meetings.blocks import GENESIS, StoredBlocks
from raclette.node.sync import Bodies, GetBodies, GetHeaders, Headers, serve
from raclette.primitives.randomness import Random
from raclette.sim.harness.checker import Violation

T = TypeVar("T")

SERVING = "sync-serving"
# The limits that peers rely on, and the bytes that an item counts beyond its own.
HEADERS_MAX, BODIES_MAX, BYTES_MAX, OVERHEAD = 512, 32, 2 << 20, 48
# The newest hashes of a locator have no gaps.
_DENSE = 10


def served_headers(chain: StoredBlocks, ask: GetHeaders, first: int) -> Headers:
    """Return the node's answer from a chain that is pruned below `first`. Raises Violation."""
    answer = serve.serve_headers(cast(ChainView, chain), ask, first=first)
    items = [
        (header, chain.certificate(header.hash)) for header in _due(chain, ask, first)[: min(ask.count, HEADERS_MAX)]
    ]
    if answer != (ask.request, _fitting(items, [len(header.encoded) + len(proof) for header, proof in items])):
        got, due = ([header.number for header, _ in rows] for rows in (answer.items, items))
        Violation(SERVING, f"a node that keeps blocks from {first} on serves headers {got} of {due}").report()
    return answer


def _due(chain: StoredBlocks, ask: GetHeaders, first: int) -> list[Header]:
    """Return the headers on the way to the target that follow the client's block; none if the first is pruned."""
    target = chain.header(ask.target) if ask.target else chain.head
    if target is None:
        return []
    path = chain.path_to(target) if ask.target else chain.branch
    fork = next(place for place in reversed(range(len(path))) if path[place] is chain.canonical(place))
    if beside := [place for place in range(fork, len(path)) if path[place].hash in ask.locator]:
        return path[beside[-1] + 1 :]
    heights = {header.hash: place for place, header in enumerate(chain.branch)}
    common = next((min(heights[one], fork) for one in ask.locator if one in heights), None)
    return [] if common is None or common + 1 < first else path[common + 1 :]


def served_bodies(bodies: dict[bytes, bytes], ask: GetBodies) -> Bodies:
    """Return the node's answer from these encoded bodies, each as one transaction. Raises Violation."""
    rows = serve.encoded_bodies(bodies.get, ask)
    items = [(one, bodies[one]) for one in ask.hashes[:BODIES_MAX] if one in bodies]
    if tuple(rows) != (due := _fitting(items, [len(body) for _, body in items])):
        Violation(SERVING, f"a node serves {len(rows)} bodies; expected are the first {len(due)} that it has").report()
    return Bodies(ask.request, tuple((one, (body,)) for one, body in rows))


def _fitting(items: Sequence[T], sizes: Sequence[int]) -> tuple[T, ...]:
    fit = sum(total <= BYTES_MAX for total in accumulate(size + OVERHEAD for size in sizes))
    return tuple(items[: max(1, fit)])


def expected_locator(chain: StoredBlocks, first: Sequence[bytes]) -> tuple[bytes, ...]:
    """Return `first`, hashes from the head with doubling gaps once there are ten, and genesis."""
    dense = max(1, _DENSE - len(first))
    depths = [*range(dense), *(dense - 3 + (4 << step) for step in range(len(chain.branch).bit_length()))]
    height = chain.head.number
    return (*first, *(chain.branch[height - depth].hash for depth in depths if depth < height), GENESIS.hash)


@cache
def _long_branch() -> list[Block]:
    blocks = [GENESIS]
    for number in range(1, HEADERS_MAX + 3):
        blocks.append(Block(Header(blocks[-1].hash, number, 0)))
    return blocks


def probe_limits(random: Random) -> None:
    """Ask for more items than an answer may have, and for some that fill it to the byte. Raises Violation."""
    chain = StoredBlocks(_long_branch())
    headers, hashes = chain.branch[1:], tuple(chain.blocks)
    for_headers, for_bodies = GetHeaders(1, (GENESIS.hash,), HEADERS_MAX + 1), GetBodies(1, hashes)
    bodies = dict.fromkeys(hashes, b"body")
    served_headers(chain, for_headers, 0)
    served_bodies(bodies, for_bodies)
    for count in (1, random.between(2, BODIES_MAX - 1)):
        for excess in (0, 1):
            room = BYTES_MAX + excess - count * OVERHEAD
            chain.certificates[headers[0].hash] = bytes(room - sum(len(one.encoded) for one in headers[:count]))
            bodies[hashes[0]] = bytes(room - (count - 1) * len(b"body"))
            served_headers(chain, for_headers._replace(count=count + 1), 0)
            served_bodies(bodies, for_bodies)
