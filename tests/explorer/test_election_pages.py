"""Tests of how the explorer shows the elections of `ballot`: known candidates, replaced winners and the tree."""

import re
from dataclasses import replace
from types import SimpleNamespace

import pytest
from test_consensus_pages import Visitor

from raclette.primitives.units import SECOND
from raclette.protocols.ballot import DECLARATION
from raclette.rpc.methods.raclette import block_votes
from raclette.rpc.parameter_types import KNOWN_BLOCK
from raclette.sim.config import SimConfig, Workload
from raclette.sim.faults import Partition
from raclette.sim.simulate import Simulation, view_of


def forked_view():
    """Return the view of a node whose half of the network lost its branch after a partition."""
    split = Partition(SECOND, ((0, 1), (2, 3)), 30 * SECOND)
    run = Simulation(SimConfig("ballot", seed=5, faults=(split,), duration=50 * SECOND, workload=Workload(count=1)))
    run.run()
    return max(map(view_of, run.world.hosts), key=lambda view: len(replaced_in(view)))


def replaced_in(view):
    return [header for header in view.beside() if view.certificate(header.hash)]


def crowd(view, monkeypatch, count):
    """Give every block of the chain `count` rivals without votes."""
    chain = [view.canonical(number) for number in range(1, view.head.number + 1)]
    rivals = [replace(header, gas_used=1 + place) for header in chain for place in range(count)]
    monkeypatch.setattr(view, "beside", lambda: rivals)


def wide_tree(page):
    return re.search(r'(?s)<svg class="tree on-wide".*?</svg>', page)[0]


@pytest.mark.slow
def test_replaced_winner_is_shown_with_its_votes():
    view = forked_view()
    visitor, replaced = Visitor(view), replaced_in(view)
    assert any(view.canonical(header.number - 1).hash != header.parent_hash for header in replaced), "no deep fork"
    for header in replaced:
        for place in (header.number, f"0x{header.hash.hex()}"):
            told = visitor.read(f"block/{place}")
            assert re.search(rf"{header.hash.hex()[-4:]}[^%]* was elected, then replaced ?, with [1-9]", told), told
            assert not re.search(r"with 0 %|Votes: none|the most votes", told)
    visitor.read("consensus")
    assert wide_tree(visitor.page).count("elected, then replaced") == len(replaced)


@pytest.mark.slow
def test_pages_count_known_candidates_and_claim_no_others(monkeypatch):
    run = Simulation(SimConfig("ballot", seed=5, blocks=4, duration=SECOND, workload=Workload(count=1)))
    run.run()
    view = view_of(run.world.hosts[0])
    visitor, heights = Visitor(view), view.head.number

    crowd(view, monkeypatch, 0)
    assert "This node knows 1 candidate at this height; others may be missing" in visitor.read("block/2")
    assert "has not split" not in visitor.read("consensus")
    assert wide_tree(visitor.page).count(">?<") == heights

    crowd(view, monkeypatch, 70)
    told = visitor.read("block/2")
    assert "This node knows 71 candidates at this height; others may be missing" in told
    assert "70 lost, with no vote that this node knows" in told
    visitor.read("consensus")
    tree = wide_tree(visitor.page)
    assert tree.count(">×70<") == heights
    assert len(set(re.findall(r'<rect class="\w+" x="\d+" y="(\d+)"', tree))) == 2, "the chain, and one row of stacks"


@pytest.mark.slow
def test_consensus_page_names_the_side_blocks_and_signatures_that_it_leaves_out(monkeypatch):
    run = Simulation(SimConfig("pbft", seed=5, blocks=4, workload=Workload(count=3)))
    run.run()
    view = view_of(run.world.hosts[0])
    visitor = Visitor(view)
    crowd(view, monkeypatch, 1)
    monkeypatch.setattr("raclette.explorer.pages.consensus.BESIDE_MAX", 1)
    monkeypatch.setattr("raclette.explorer.pages.consensus.SIGNATURES_MAX", 1)
    monkeypatch.setattr("raclette.explorer.pages.consensus.VOTERS_MAX", 3)
    told = visitor.read("consensus")
    assert f"Older side blocks that are not drawn: {view.head.number - 1}." in told
    assert "The table has 3 of 4 nodes." in told
    assert visitor.page.count('<th class="n"><a') == 1, "a block whose signatures were not read has no column"


@pytest.mark.slow
def test_consensus_page_shows_that_one_heavy_voter_outweighs_three():
    split = Partition(SECOND, ((0, 1, 2), (3,)), 30 * SECOND)
    stakes = tuple(coins * 10**18 for coins in (100, 100, 200, 600))
    settings = {"accounts": 4, "balances": stakes, "faults": (split,), "workload": Workload(count=1)}
    run = Simulation(SimConfig("ballot", seed=5, duration=50 * SECOND, **settings))
    run.run()
    visitor = Visitor(view_of(run.world.hosts[0]))
    text = visitor.read("consensus")
    assert re.search(r"latest contested election.* 60 % .*was elected with 60 %.*then replaced ?, with 40 %", text)
    assert "No election is final, even with all votes, since this chain's quorum of 1/3 is below 2/3" in text
    tree = wide_tree(visitor.page)
    assert {"60 %", "40 %"} <= set(re.findall(r">([^<]+)</text>", tree))
    drawn = re.findall(r'Block (\d+), not final</title><rect class="open" x="(\d+)"', tree)
    left_to_right = [number for number, _ in sorted(drawn, key=lambda block: int(block[1]))]
    assert left_to_right == re.findall(r'title="Block (\d+)"', visitor.page)


@pytest.mark.parametrize(
    ("quorum", "by_stake", "is_final", "rule"),
    [
        ("1/3", False, False, "more than 1/3 of the voters have voted, the heaviest candidate is elected."),
        ("3/5", True, False, "if it has more than 3/5 of all weight itself"),
        ("4/6", True, True, "An elected block is final"),
    ],
)
def test_election_rules_follow_the_chains_parameters(quorum, by_stake, is_final, rule):
    rules = DECLARATION.election_rules({"quorum": quorum, "by_stake": by_stake})
    assert rules.is_final == is_final
    assert any(rule in explanation for _, explanation in rules.steps)


@pytest.mark.slow
def test_miner_without_a_vote_has_one_name_on_its_page_and_in_rpc(monkeypatch):
    run = Simulation(SimConfig("ballot", seed=5, blocks=2, duration=SECOND, workload=Workload(count=1)))
    run.run()
    view, miner = view_of(run.world.hosts[0]), b"m" * 32
    block, read_header = view.canonical(1), view.header
    rival = replace(block, extra_data=miner[:8] + block.extra_data[8:], beneficiary=b"a" * 20)
    monkeypatch.setattr(view, "beside", lambda: [rival])
    monkeypatch.setattr(view, "header", lambda wanted: rival if wanted == rival.hash else read_header(wanted))
    host = {"links": [{"node_id": miner.hex(), "name": "ben"}]}
    context = SimpleNamespace(view=view, backend=SimpleNamespace(host_info=lambda: host))
    assert block_votes(context, KNOWN_BLOCK.read("0x1"))["candidates"][-1]["miner"]["name"] == "ben"
    assert "by ben" in Visitor(view, host).read("block/1")
    host.clear()
    assert block_votes(context, KNOWN_BLOCK.read("0x1"))["candidates"][-1]["beneficiary"] == "0x" + "61" * 20
    assert "by 0x6161" in Visitor(view, host).read("block/1")
