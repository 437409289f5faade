"""Test for each protocol that a node's memory, and the records that it loads at a start, do not grow with the chain."""

from collections import Counter, deque
from collections.abc import Iterator
from functools import partial
from typing import Any

import pytest

from raclette import PROTOCOLS, SimConfig
from raclette.gossip.seen import SeenSet
from raclette.node.consensus.engine_records import load_records
from raclette.node.node import Node
from raclette.primitives.units import SECOND
from raclette.protocols.nakamoto.forkchoice import BlockTree
from raclette.sim.config import Workload
from raclette.sim.simulate import Simulation

# Heights of the two samples. The first is above the blocks for which the chain and the engines keep state.
YOUNG, OLD = 160, 256
# One item more for every so many blocks counts as growth.
BLOCKS_PER_ITEM = 3
# Limits of caches that take thousands of blocks to fill, and the limit that they get here.
LIMITS = (
    "chain.archive.HEADERS_CACHED_MAX",
    "node.consensus.consensus_gossip.STATEMENTS_MAX",
    "node.consensus.self_checks.SIGNATURES_MAX",
    "node.consensus.self_checks.VOTES_MAX",
    "node.decode_cache.GENERATION",
    "node.gate.CLAIMS_REMEMBERED",
    "protocols.hybrid.snail_archive.CACHED_MAX",
    "protocols.hybrid.snail_chain.RECENT_BLOCKS",
    "protocols.nakamoto.rules.CHECKED_MAX",
    "protocols.pbft.codec.ALIKE_MAX",
    "protocols.pbft.codec.AWAITED_VOTES_MAX",
)
SMALL = 8
PARAMETERS: dict[str, dict[str, Any]] = {
    "nakamoto": {"block_interval_s": 1},
    # With finality; without it, lost candidates stay until there are `ChainLimits.side_blocks_max`.
    "ballot": {"block_interval_s": 1, "quorum": "2/3", "window_ms": 300, "claim_bound_ms": 100},
    "hybrid": {"committee_size": 2, "stable_depth": 2, "block_interval_s": 1},
}


def attributes(value: object) -> Iterator[tuple[str, object]]:
    slots = [name for kind in type(value).__mro__ for name in getattr(kind, "__slots__", ())]
    return ((name, getattr(value, name, None)) for name in (*getattr(value, "__dict__", ()), *slots))


def sizes(node: Node) -> Counter[str]:
    """Count the objects and items that a node refers to, by the class and attribute that holds them."""
    counts = Counter({"records": len(load_records(node.store))})
    # The simulator's signer and seal check are shared by all nodes.
    seen = {id(node.store), id(node.config), *map(id, vars(node.config).values())}
    queue: deque[tuple[object, str]] = deque([(node, "node")])
    while queue:
        value, holder = queue.popleft()
        if id(value) in seen:
            continue
        seen.add(id(value))
        if isinstance(value, dict | list | set | frozenset | deque):
            counts[holder] += len(value)
            queue.extend((item, holder) for item in (value.values() if isinstance(value, dict) else value))
        elif isinstance(value, tuple):
            queue.extend((item, holder) for item in value)
        if type(value).__module__.startswith("raclette"):
            kind = type(value).__name__
            counts[kind] += 1
            queue.extend((held, f"{kind}.{name}") for name, held in attributes(value))
    return counts


def growth(protocol: str) -> dict[str, tuple[int, int]]:
    """Return the sizes that grow between two ages of a chain with payments."""
    workload = Workload(count=2 * OLD, interval=SECOND)
    parameters = PARAMETERS.get(protocol, {})
    config = SimConfig(protocol, nodes=2, accounts=2, parameters=parameters, workload=workload, checkers=("agreement",))
    world, samples = Simulation(config).world, []
    node = world.hosts[0].node
    assert isinstance(node, Node)
    for height in (YOUNG, OLD):
        while node.chain.head.number < height:
            assert world.kernel.now < 4 * OLD * SECOND, "the chain does not grow"
            world.run_until(world.kernel.now + SECOND // 10)
        samples.append(sizes(node))
    young, old = samples
    return {name: (young[name], old[name]) for name in old if old[name] - young[name] > (OLD - YOUNG) / BLOCKS_PER_ITEM}


@pytest.mark.slow
@pytest.mark.parametrize("protocol", list(PROTOCOLS))
def test_node_is_no_larger_on_an_older_chain(protocol: str, monkeypatch: pytest.MonkeyPatch) -> None:
    for limit in LIMITS:
        monkeypatch.setattr(f"raclette.{limit}", SMALL)
    monkeypatch.setattr("raclette.protocols.nakamoto.engine.BlockTree", partial(BlockTree, window=SMALL))
    monkeypatch.setattr("raclette.gossip.tree.SeenSet", lambda _, age: SeenSet(3 * SMALL, age))
    assert growth(protocol) == {}


@pytest.mark.slow
def test_comparison_finds_snail_blocks_that_stay_in_memory_and_records() -> None:
    assert {"SnailChain._tree_blocks", "records"} <= set(growth("hybrid"))
