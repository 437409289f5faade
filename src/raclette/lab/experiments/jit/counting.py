"""Compiled sampling of committees, push gossip and floods."""

import numpy as np

from raclette.compiler.arrays.compiled import compiled
from raclette.lab.experiments.jit.draws import below, draw

_ONE = np.uint64(1)


def committees(
    key: np.uint64, share: np.uint64, adversaries: int, population: int, members: int, bounds: np.ndarray, trials: int
) -> np.ndarray:
    """Count, for each of `bounds`, the committees with at least that many adversaries.

    Members are drawn without replacement from a `population` with `adversaries`; if it is 0, by the threshold `share`.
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
        for teller in range(count):
            counter += _ONE
            told = below(draw(key, counter), others)
            if told >= order[teller]:
                told += 1
            if not knows[told]:
                knows[told] = True
                order[count] = told
                count += 1
    return rounds


def flood_depth(key: np.uint64, nodes: int, degree: int) -> tuple[int, int]:
    """Return the hops and nodes of a flood from node 0, if each node opens `degree` random bidirectional links."""
    ends = np.zeros((nodes * degree, 2), dtype=np.int64)
    place = np.zeros(nodes + 1, dtype=np.int64)
    _link(key, degree, ends, place)
    peers = np.zeros(2 * nodes * degree, dtype=np.int64)
    return _flood(ends, place, place[:-1].copy(), peers, np.full(nodes, -1, dtype=np.int64), np.zeros_like(place))


@compiled
def _link(key: np.uint64, degree: int, ends: np.ndarray, place: np.ndarray) -> None:
    """Draw the links; `place[node]` is where the node's peers begin in a list of all."""
    nodes = len(place) - 1
    counter = np.uint64(0)
    for node in range(nodes):
        for link in range(degree):
            counter += _ONE
            peer = below(draw(key, counter), np.uint64(nodes - 1))
            if peer >= node:
                peer += 1
            ends[node * degree + link, 0] = node
            ends[node * degree + link, 1] = peer
            place[node + 1] += 1
            place[peer + 1] += 1
    for node in range(nodes):
        place[node + 1] += place[node]


@compiled
def _flood(
    ends: np.ndarray, place: np.ndarray, row: np.ndarray, peers: np.ndarray, depth: np.ndarray, queue: np.ndarray
) -> tuple[int, int]:
    """Fill the list of peers from `row` on, then go from node to node."""
    for edge in range(len(ends)):
        a, b = ends[edge, 0], ends[edge, 1]
        peers[row[a]] = b
        row[a] += 1
        peers[row[b]] = a
        row[b] += 1
    depth[0] = 0
    head, tail = 0, 1
    while head < tail:
        node = queue[head]
        head += 1
        for index in range(place[node], place[node + 1]):
            peer = peers[index]
            if depth[peer] < 0:
                depth[peer] = depth[node] + 1
                queue[tail] = peer
                tail += 1
    return depth[queue[tail - 1]], tail
