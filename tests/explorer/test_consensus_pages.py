"""Tests of the explorer's consensus pages on simulated chains: why a block is final, and its signers."""

import asyncio
import re
from html import unescape
from types import SimpleNamespace

import pytest

from raclette.chain.presets import sample_key
from raclette.explorer import Explorer
from raclette.explorer.finality_reasons import catch_up_probability
from raclette.explorer.stopwatch import Stopwatch
from raclette.node.host import Accepted, NewFinal
from raclette.primitives.units import SECOND
from raclette.rpc.config import RpcLimits
from raclette.rpc.http.site import PageRequest
from raclette.rpc.lookup import Lookup
from raclette.rpc.table import Context
from raclette.sim.config import SimConfig, Workload
from raclette.sim.liars import LiarSpec
from raclette.sim.simulate import Simulation, view_of


class Visitor:
    """Client of a simulated node's explorer."""

    def __init__(self, view, host=(), **settings):
        backend = SimpleNamespace(view=view, host_info=lambda: {"name": "node-0", **dict(host)})
        self._context = Context(backend, RpcLimits(), Lookup(), None)
        self._explorer = Explorer(**settings)

    def read(self, place):
        page = asyncio.run(self._explorer.answer(PageRequest(place, {}, self._context)))
        self.page = page.body.decode()
        assert page.status == 200, self.page
        return re.sub(r"\s+", " ", unescape(re.sub(r"<[^>]*>", " ", self.page)))


def run(protocol, node=0, **settings):
    simulation = Simulation(SimConfig(protocol=protocol, nodes=4, seed=5, workload=Workload(count=3), **settings))
    assert simulation.run().agreed
    return Visitor(view_of(simulation.world.hosts[node]))


@pytest.mark.slow
@pytest.mark.parametrize("protocol", ["pbft", "simplex", "hotstuff", "mysticeti", "senate"])
def test_a_block_is_final_because_a_quorum_signed_it(protocol):
    visitor = run(protocol)
    told = visitor.read("block/1")
    assert "Why it is final" in told
    assert told.count("has signed") >= 3
    told = visitor.read("consensus")
    assert "Signatures" in told
    # No leader was replaced; regular rotation does not count.
    assert ("Leaders replaced so far 0" in told) is (protocol in ("pbft", "simplex", "hotstuff"))
    assert ("Current leader" in told) is (protocol != "mysticeti")


@pytest.mark.slow
@pytest.mark.parametrize(("protocol", "witness"), [("hotstuff", 1), ("mysticeti", 0)])
def test_explorer_names_an_equivocator_with_the_proof(protocol, witness):
    """In hotstuff only leaders receive votes, so not every node holds the proof."""
    told = run(protocol, witness, liars={3: LiarSpec("equivocate", (("lie_percent", 100),))}).read("consensus")
    assert "signed two conflicting messages. Its own signatures prove it" in told


@pytest.mark.slow
def test_elected_block_shows_its_rivals_and_their_voters():
    visitor = run("ballot", blocks=4, duration=SECOND)
    told = visitor.read("block/2")
    assert re.search(r"This node knows \d+ candidates? at this height", told), told
    assert re.search(r"\(this one\) by (node-0|[0-9a-f]{8}) .*node-0", told), told
    assert re.search(r"was elected with \d[\d.]* % of all voters. weight.*node-0 \(25 %\)", told), told
    assert "100 %" in visitor.read("consensus")


@pytest.mark.slow
def test_hybrid_block_is_judged_by_the_committee_of_its_day():
    """Two of the four nodes sign the block, which is that committee's quorum."""
    told = run("hybrid").read("block/1")
    assert "The committee of its day has agreed" in told
    assert "2 are needed" in told


@pytest.mark.slow
def test_senate_pages_show_leader_stakes_and_seats():
    stakes = tuple(share * 10**24 for share in (1, 2, 3, 4))
    visitor = run("senate", parameters={"seats": 100, "seat_draw": "residual"}, accounts=4, balances=stakes)
    for place, text in (("block/1", "of 100 seats; 67 are needed"), ("consensus", "Block Leader Director")):
        told = visitor.read(place)
        assert "node-0 1,000,000.00 10.0% 10 10.0%" in told
        assert text in told


@pytest.mark.slow
def test_hybrid_pages_show_elections_and_handovers(monkeypatch):
    parameters = {"block_interval_s": 1, "committee_size": 4, "stable_depth": 2, "election_interval": 4}
    visitor = run("hybrid", parameters=parameters, duration=40 * SECOND)
    last = re.search(r" 2 1-4 .*? (\d+) handed over", visitor.read("consensus"))[1]
    told = visitor.read(f"block/{last}")
    assert "This block ends day 2" in told
    assert "Mined blocks 1-4 each gave their miner a seat" in told
    monkeypatch.setattr("raclette.protocols.hybrid.report.DAYS_MAX", 1)
    assert "day 1 is not among them" in visitor.read("block/1")
    assert "genesis" not in visitor.read("consensus")


@pytest.mark.slow
def test_explorer_shows_configured_and_registered_account_names():
    simulation = Simulation(SimConfig(nodes=4, seed=5, workload=Workload(count=3)))
    simulation.run()
    visitor = Visitor(view_of(simulation.world.hosts[0]), names={sample_key(1).address: "alice"})
    assert "alice sample-86" in visitor.read("block/2")
    assert "alice" in visitor.read(f"account/0x{sample_key(1).address.hex()}")
    assert "Registered name sample-1" in visitor.read(f"account/0x{sample_key(1).address.hex()}")


@pytest.mark.slow
def test_explorer_shows_a_peers_name_as_unverified_beside_the_address():
    simulation = Simulation(SimConfig(ledger="data", nodes=4, seed=5, workload=Workload(count=3)))
    simulation.run()
    ann, disputed, third = (f"0x{sample_key(number).address.hex()}" for number in range(3))
    claims = {"ben": disputed, "cem": disputed, "Alice": third, "dee": None}
    peers = [{"name": name, "account": account} for name, account in claims.items()]
    host = {"tracker": {"name": "ann", "account": ann, "peers": peers}}
    visitor = Visitor(view_of(simulation.world.hosts[0]), host, names={bytes(19) + b"1": "alice"})
    assert "ann 0xb583E3…392a wrote" in visitor.read("txs")
    assert re.findall(r'"Unverified: a peer[^>]*>(\w+)', visitor.page) == ["ann"]
    assert "Announced by ben cem unverified" in visitor.read(f"address/{disputed}")
    assert "Alice" not in visitor.read(f"address/{third}")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("ledger", "verb"), [("bank", "pay"), ("coins", "pay"), ("poll", "vote"), ("data", "write"), ("evm", "call")]
)
def test_explorer_shows_a_failed_receipt_of_any_ledger_as_failed(ledger, verb, monkeypatch):
    """Sample workloads do not fail, so the view reports each receipt as failed."""
    visitor = run("pbft", ledger=ledger)
    view = visitor._context.view
    receipts = view.receipts
    monkeypatch.setattr(view, "receipts", lambda block: [one._replace(succeeded=False) for one in receipts(block)])
    monkeypatch.setattr(view, "in_memory", lambda block: None)
    visitor.read("txs")
    digests = re.findall(r'href="/explorer/tx/(\w+)"', visitor.page)
    assert visitor.page.count(">failed<") == len(digests) > 0
    assert ("unpaid" in visitor.page) is (ledger in ("bank", "evm"))
    assert re.search(f"Transaction failed .* tried to {verb} ", visitor.read(f"tx/{digests[0]}"))


def test_stopwatch_measures_time_from_acceptance_to_finality():
    clock = iter([1.0, 3.5, 4.0]).__next__
    watch = Stopwatch(clock)
    sent = SimpleNamespace(hash=b"a")
    watch.on_notice(Accepted(sent), None)
    block = SimpleNamespace(header=SimpleNamespace(number=7))
    view = SimpleNamespace(finalized=SimpleNamespace(number=6), locate={b"a": block}.get)
    watch.on_notice(NewFinal(None), view)
    assert watch.seconds is None
    view.finalized.number = 7
    watch.on_notice(NewFinal(None), view)
    assert watch.seconds == 3.0


@pytest.mark.slow
def test_mined_block_shows_its_reversal_risk():
    visitor = run("nakamoto", blocks=6, duration=SECOND)
    assert "with 25 % of the hash power" in visitor.read("block/1")
    assert "Hashes for a block" in visitor.read("consensus")


@pytest.mark.slow
def test_work_that_secures_a_block_is_the_sum_of_the_difficulties(monkeypatch):
    visitor = run("nakamoto", blocks=6, duration=SECOND, parameters={"difficulty_rule": "ema", "half_life_s": 20})
    view = visitor._context.view
    work = [view.canonical(number).difficulty for number in range(2, view.head.number + 1)]
    assert len(set(work)) > 1
    assert f"some {sum(work):,} hashes" in visitor.read("block/2")
    monkeypatch.setattr("raclette.explorer.finality_reasons.WORK_BLOCKS_MAX", 3)
    assert f"more than {sum(work[:3]):,} hashes" in visitor.read("block/2")


def test_the_chance_to_undo_a_block_is_that_of_the_paper():
    """Nakamoto 2008, section 11: its table for a tenth and for three tenths of the hash power."""
    published = {
        (0.1, 1): 0.2045873,
        (0.1, 5): 0.0009137,
        (0.1, 10): 0.0000012,
        (0.3, 5): 0.1773523,
        (0.3, 50): 0.0000006,
    }
    for (share, confirmations), chance in published.items():
        assert abs(catch_up_probability(share, confirmations) - chance) < 1e-7


@pytest.mark.slow
@pytest.mark.parametrize(
    ("ledger", "place", "told"),
    [
        ("coins", "", "Payment"),
        ("poll", "elections", "have voted"),
        ("data", "entries", "each signed by its author"),
        ("evm", "", "Method"),
    ],
)
def test_explorer_pages_work_for_every_ledger(ledger, place, told):
    visitor = run("pbft", ledger=ledger)
    assert told in visitor.read(place)
    seen, waiting = set(), [place]
    while waiting and len(seen) < 60:
        link = waiting.pop(0)
        if link not in seen:
            seen.add(link)
            if link not in ("tokens", "contracts"):  # a simulated node has no address index
                visitor.read(link)
            waiting += re.findall(r'href="/explorer/([^"?]*)"', visitor.page)


@pytest.mark.parametrize("share", [0.1, 0.25, 0.4])
def test_chance_of_replacing_a_deep_block_stays_negligible(share):
    assert all(catch_up_probability(share, confirmations) < 1e-9 for confirmations in (700, 1_200, 10_000))
