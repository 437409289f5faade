"""Tests of validators that have a reset, but not its block (spec/terms.md, TERM-43)."""

import pytest
from term_cluster import TermCluster

from raclette.node.consensus.lost_record import waive
from raclette.protocols.terms import Border
from raclette.sim.checkers.stored_rows import copy_of

pytestmark = [pytest.mark.slow, pytest.mark.parametrize("protocol", ["pbft", "simplex", "hotstuff", "mysticeti"])]
ALL_WRITES = 1 << 30
SURVIVOR, RESTORED = 3, (0, 1, 2)


def roll_back_a_quorum(protocol: str, *, across_border: bool = False) -> tuple[TermCluster, Border]:
    """Return stopped validators, of which only the survivor has the last blocks, and its reset."""
    cluster = TermCluster(protocol, 4, 4).start().run(100)
    cluster.settle()
    copies = {index: copy_of(cluster.run(100).stores[index]) for index in RESTORED}
    if across_border:
        cluster.change({0: 1, 1: 1, 2: 2, 3: 1})
    cluster.settle()
    reset = Border(cluster.run(100).node(SURVIVOR).view.finalized, cluster.record(range(4)))
    for index in range(4):
        cluster.crash(index, ALL_WRITES)
    for index, store in copies.items():
        waive(store, None)
        cluster.stores[index] = store
    return cluster, reset


@pytest.mark.parametrize("given", ["before the start", "before two starts", "while it runs"])
def test_quorum_signs_nothing_until_it_has_the_block_of_its_reset(protocol: str, given: str) -> None:
    cluster, reset = roll_back_a_quorum(protocol, across_border=given == "before two starts")
    for index in RESTORED:
        if given == "before two starts":
            cluster.start(index, resets=(reset,)).crash(index, ALL_WRITES)
        if given == "while it runs":
            cluster.start(index).reset(index, reset)
        else:
            cluster.start(index, resets=(reset,))
    nodes = [cluster.node(index) for index in RESTORED]
    before = [(node.chain.head, node.votes_cast) for node in nodes]
    cluster.pay()
    cluster.run(10_000)
    assert [(node.chain.head, node.votes_cast) for node in nodes] == before
    assert nodes[0].links.is_silent(nodes[1].node_id)
    cluster.start(SURVIVOR, resets=(reset,)).await_term(reset.record.number)
    cluster.settle()
    assert all(node.signs for node in nodes)
    cluster.audit()


@pytest.mark.parametrize("resets_anew", [False, True])
def test_quorum_signs_again_without_the_file_of_a_reset_whose_block_is_lost(protocol: str, resets_anew: bool) -> None:
    cluster, lost = roll_back_a_quorum(protocol, across_border=True)
    cluster.start(*RESTORED, resets=(lost,)).run(1_000)
    anew = Border(cluster.node(0).view.finalized, cluster.record(RESTORED))
    for index in RESTORED:
        cluster.crash(index, ALL_WRITES)
    cluster.paid.clear()
    cluster.start(*RESTORED, resets=(anew,) if resets_anew else ()).settle()
    cluster.audit()
