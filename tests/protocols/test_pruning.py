"""Test for each protocol that simulated nodes which prune agree, restart, serve late nodes and keep a flat database."""

from collections import Counter
from collections.abc import Callable
from dataclasses import replace
from typing import Any

import pytest
from short_windows import shorten

from raclette import PROTOCOLS, SimConfig
from raclette.node.database_check import CheckedChain, examine
from raclette.node.health.health_facts import facts_of
from raclette.node.node import Node
from raclette.primitives.units import SECOND
from raclette.sim.config import Workload
from raclette.sim.settings import Setting
from raclette.sim.simulate import Simulation
from raclette.sim.world import make_signatures
from raclette.store.contract import Table

HYBRID = {"committee_size": 2, "stable_depth": 2, "block_interval_s": 1}
CASES: list[tuple[str, dict[str, Any]]] = [
    *((name, {}) for name in PROTOCOLS if name not in ("nakamoto", "ballot", "hybrid")),
    ("nakamoto", {"block_interval_s": 1}),
    ("ballot", {"block_interval_s": 1, "quorum": "2/3", "window_ms": 300, "claim_bound_ms": 100}),
    ("hybrid", HYBRID),
]
MORE_CASES = [
    ("nakamoto", {"block_interval_s": 1, "finality_depth": 12, "difficulty_rule": "ema"}),
    ("ballot", {"block_interval_s": 1, "window_ms": 300, "claim_bound_ms": 100}),
    ("hybrid", {**HYBRID, "fruits": 2, "freshness": 4}),
]
# Nodes 0 and 1 vote. Node 2 comes late, but in time; node 3 comes when its peers have pruned what it needs.
LATE, TOO_LATE = 2, 3


def rows_of(node: Node) -> Counter[str]:
    """Count the rows by table, without the days of `hybrid`, which stay, and the kept transactions' index rows.

    Blocks get fuller once the stranded node runs: clients repeat elsewhere what they have sent to it.
    """
    chain, stays = node.chain, (b"~archive/snail/day/", b"~archive/snail/end/")
    rows = Counter(table.value for table in Table for key, _ in node.store.scan(table) if not key.startswith(stays))
    kept = (chain.block(chain.canonical(number).hash) for number in range(chain.first, chain.head.number + 1))
    rows[Table.INDEX.value] -= sum(len(block.transactions) for block in kept)
    return rows


def run(protocol: str, parameters: dict[str, Any], keep: int, span: int) -> None:
    """Run until `span` headers are pruned, restart both voters, and run for twice `span` blocks more."""
    seconds = 4 * keep + 12 * span
    workload = Workload(count=seconds, interval=SECOND)
    config = SimConfig(
        protocol, nodes=4, observers=2, accounts=2, parameters=parameters, workload=workload, checkers=("supply",)
    )
    settings = (Setting("keep_blocks", keep), Setting("history", min(keep, 256)))
    world = Simulation(replace(config, settings=settings)).world
    hosts = world.hosts

    def run_until(holds: Callable[[Node], bool], index: int = 0) -> Node:
        while not holds(hosts[index].node):
            assert world.kernel.now < seconds * SECOND
            world.run_until(world.kernel.now + SECOND)
        return hosts[index].node

    world.run_until(1)
    for index in (LATE, TOO_LATE):
        world.crash(index)
    run_until(lambda node: node.chain.head.number >= keep // 2)
    world.restart(LATE)
    if protocol == "hybrid":  # the snail chain keeps RECENT_BLOCKS more than the log, and so grows for longer
        run_until(lambda node: node.engine.snail.chain.lowest_parent > 0)
    young = rows_of(run_until(lambda node: node.chain.kept.header >= span))
    began = hosts[0].node.chain.head.number
    # All have pruned when the voters and the late node restart.
    for index in (0, 1, LATE):
        world.crash(index, "tear")
    for index in range(4):
        world.restart(index)
    node = run_until(lambda node: node.chain.head.number >= began + 2 * span)
    grown = {table: count for table, count in (rows_of(node) - young).items() if count > span}
    assert grown == {}
    final = node.chain.finalized
    for index in (0, 1, LATE):
        other = run_until(lambda node: node.chain.finalized.number >= final.number, index)
        assert other.view.canonical(final.number) == final
        assert span < other.chain.first <= other.chain.finalized.number + 1 - keep
        assert {peer.score for peer in other.view.peers()} == {0}
    assert list(examine(CheckedChain(node.chain, node.store, node.engine), make_signatures(config.seed))) == []
    if protocol == "hybrid":
        assert node.engine.snail.chain.canonical(span) is None
    stranded = hosts[TOO_LATE].node
    assert facts_of(stranded).offered > span
    assert {(peer.score, peer.first > span) for peer in stranded.view.peers()} == {(0, True)}


@pytest.mark.parametrize(
    ("protocol", "parameters"),
    [
        *(pytest.param(*case, marks=pytest.mark.slow) for case in CASES),
        *(pytest.param(*case, marks=pytest.mark.long) for case in MORE_CASES),
    ],
)
def test_pruning_nodes_stay_flat(protocol: str, parameters: dict[str, Any], monkeypatch: pytest.MonkeyPatch) -> None:
    # `nakamoto` with finality reads 140 headers below the final block.
    below = 140 if "finality_depth" in parameters else 16
    shorten(monkeypatch, keep_min=16, round_blocks=4, headers_below=below)
    monkeypatch.setattr("raclette.protocols.hybrid.snail_chain.RECENT_BLOCKS", 16)
    # `senate` reads the state 24 blocks back.
    run(protocol, parameters, 24, 100 if "fruits" in parameters else 40)


@pytest.mark.long
@pytest.mark.timeout(900)
@pytest.mark.parametrize(("protocol", "parameters"), CASES)
def test_pruning_at_the_real_minimum(protocol: str, parameters: dict) -> None:
    run(protocol, parameters, 2_048, 400)
