"""Compiled sampling of committees, push gossip and floods.

`draw(key, counter)` is a uniform 64-bit number of the random stream `key`, and `below` scales it to a range. A
*threshold* is a probability times 2**64. The plain functions allocate the arrays that the `@compiled` ones fill.
"""

import numpy as np

from raclette.compiler.arrays.compiled import compiled
from raclette.lab.experiments.jit.draws import below, draw

_ONE = np.uint64(1)


def committees(
    key: np.uint64, share: np.uint64, adversaries: int, population: int, members: int, bounds: np.ndarray, trials: int
) -> np.ndarray:
    """Count, for each of `bounds`, the committees with at least that many adversaries.

    Members are drawn without replacement from a `population` with `adversaries`. If `population` is 0, each member is
    an adversary independently, with the probability that the threshold `share` gives.
    """
    reached = np.zeros(len(bounds), dtype=np.int64)
    _draw_committees(key, share, adversaries, population, members, bounds, trials, reached)
    return reached


@compiled
def _draw_committees(
    key: np.uint64,
    share: np.uint64,
    adversaries: int,
    population: int,
    members: int,
    bounds: np.ndarray,
    trials: int,
    reached: np.ndarray,
) -> None:
    counter = np.uint64(0)
    for _ in range(trials):
        bad = 0
        for seat in range(members):
            counter += _ONE
            value = draw(key, counter)
            if population:
                if below(value, np.uint64(population - seat)) < adversaries - bad:
                    bad += 1
            elif value < share:
                bad += 1
        for index in range(len(bounds)):
            if bad >= bounds[index]:
                reached[index] += 1


def push_rounds(key: np.uint64, nodes: int) -> int:
    """Return the rounds until all nodes are informed, if each informed node pushes to a random other per round."""
    return _push(key, np.zeros(nodes, dtype=np.bool_), np.zeros(nodes, dtype=np.int64))


@compiled
def _push(key: np.uint64, knows: np.ndarray, order: np.ndarray) -> int:
    """Run push gossip; `order` lists the informed nodes."""
    nodes = len(knows)
    counter = np.uint64(0)
    knows[0] = True
    count = 1
    rounds = 0
    others = np.uint64(nodes - 1)
    while count < nodes:
        rounds += 1
        for sender_index in range(count):
            counter += _ONE
            receiver = below(draw(key, counter), others)
            if receiver >= order[sender_index]:  # skip the sender itself
                receiver += 1
            if not knows[receiver]:
                knows[receiver] = True
                order[count] = receiver
                count += 1
    return rounds


def flood_depth(key: np.uint64, nodes: int, degree: int) -> tuple[int, int]:
    """Return the hops and nodes of a flood from node 0, if each node opens `degree` random bidirectional links."""
    ends = np.zeros((nodes * degree, 2), dtype=np.int64)
    offsets = np.zeros(nodes + 1, dtype=np.int64)
    _link(key, degree, ends, offsets)
    peers = np.zeros(2 * nodes * degree, dtype=np.int64)
    return _flood(ends, offsets, offsets[:-1].copy(), peers, np.full(nodes, -1, dtype=np.int64), np.zeros_like(offsets))


@compiled
def _link(key: np.uint64, degree: int, ends: np.ndarray, offsets: np.ndarray) -> None:
    """Draw each link's two `ends`; set `offsets[node]` to where the node's peers begin in the adjacency list."""
    nodes = len(offsets) - 1
    counter = np.uint64(0)
    for node in range(nodes):
        for link in range(degree):
            counter += _ONE
            peer = below(draw(key, counter), np.uint64(nodes - 1))
            if peer >= node:
                peer += 1
            ends[node * degree + link, 0] = node
            ends[node * degree + link, 1] = peer
            offsets[node + 1] += 1
            offsets[peer + 1] += 1
    for node in range(nodes):
        offsets[node + 1] += offsets[node]


@compiled
def _flood(
    ends: np.ndarray,
    offsets: np.ndarray,
    next_free: np.ndarray,
    peers: np.ndarray,
    depth: np.ndarray,
    queue: np.ndarray,
) -> tuple[int, int]:
    """Build the adjacency list `peers`, then search breadth-first from node 0; return (hops, nodes reached).

    `next_free[node]` is where the node's next peer is written. `depth` is -1 for a node that is not reached yet.
    """
    for edge in range(len(ends)):
        a, b = ends[edge, 0], ends[edge, 1]
        peers[next_free[a]] = b
        next_free[a] += 1
        peers[next_free[b]] = a
        next_free[b] += 1
    depth[0] = 0
    head, tail = 0, 1
    while head < tail:
        node = queue[head]
        head += 1
        for index in range(offsets[node], offsets[node + 1]):
            peer = peers[index]
            if depth[peer] < 0:
                depth[peer] = depth[node] + 1
                queue[tail] = peer
                tail += 1
    return depth[queue[tail - 1]], tail
