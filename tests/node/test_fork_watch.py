"""Tests of the comparison with one peer: borders, resets, missing certificates, pruning and lies."""

from dataclasses import replace

import pytest
from term_cluster import TermCluster

from raclette.chain.limits import ChainLimits, Retention
from raclette.exams.store import batch_of
from raclette.node import fork_watch, sync_handler, wire
from raclette.node.fork_watch import FORK_REQUESTS, Finding
from raclette.node.health.fork_facts import fork_of
from raclette.node.host import Misbehaved
from raclette.node.rival_certificates import Signers, judge_signers
from raclette.node.sync import serve_headers
from raclette.primitives.errors import PeerFault
from raclette.primitives.units import HOUR
from raclette.store.contract import Table

VALIDATOR, SHOP = 0, 3
PROTOCOLS = ["pbft", "simplex", "hotstuff", "mysticeti"]
pytestmark = pytest.mark.slow


class History(TermCluster):
    """Validators and a follower. Equal steps give equal blocks; frames are refused as by a host."""

    def __init__(self, protocol, steps, founders=1, **more):
        super().__init__(protocol, founders, 4, **more)
        self.start(*range(founders), SHOP)
        for step in steps.split():
            if step == "pay":
                self.settle()
                self.paid.clear()  # they may be pruned
            elif step == "border":
                self.change(dict.fromkeys(range(founders), 2))
            elif step == "reset":
                term = self.term(VALIDATOR)
                border = term.reset_at(self.node(VALIDATOR).chain.finalized, term.record.seats)
                for index in self.running:
                    self.reset(index, border)
            self.run(2_000)

    def inject(self, index, peer, frame):
        assert not self.node(index).refuses(self.ids[peer], frame)
        try:
            super().inject(index, peer, frame)
        except PeerFault as fault:
            self._do(index, self.node(index).handle(Misbehaved(self.now, self.ids[peer], fault.reason)))

    def meet(self, other):
        """Replace the follower by that of the other history."""
        for net in (self, other):
            net.crash(SHOP, keep=10**6)
        self.stores[SHOP], self.now = other.stores[SHOP], max(self.now, other.now)
        return self.start(SHOP)

    def finding(self, index, peer):
        return self.node(index).sync.forks.findings.get(self.ids[peer])

    def is_forked(self, index):
        node = self.node(index)
        return fork_of(node.sync.forks.findings, node.engine, node.node_id).prevails

    def requests(self, index):
        frames = (sent.frame for sender, sent in self.sent if sender == index and sent.kind == "get-headers")
        return sum(wire.parse(frame).get_headers.request in FORK_REQUESTS for frame in frames)


def diverged(shared=1, own=3, **more):
    common, rest = "pay " * shared, "pay " * own
    return History("pbft", f"{common} wait {rest}", **more).meet(History("pbft", common + rest, **more))


@pytest.mark.parametrize(
    ("ours", "theirs", "signers"),
    [
        ("pay border", "pay pay pay pay pay", Signers.IN_CHARGE),
        ("pay pay pay pay pay", "border pay", Signers.IN_CHARGE),
        ("border pay", "pay border pay", Signers.IN_CHARGE),
        ("pay reset pay", "pay pay pay pay", Signers.IN_CHARGE),
        ("reset pay", "pay pay", Signers.SUPERSEDED),
        ("reset pay pay", "border", Signers.SUPERSEDED),
    ],
)
@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_histories_with_different_terms_are_compared_where_they_part(protocol, ours, theirs, signers):
    net = History(protocol, f"pay wait {ours}", 3).meet(History(protocol, f"pay {theirs}", 3)).run(20_000)
    assert net.finding(VALIDATOR, SHOP).signers is signers
    assert (net.is_forked(VALIDATOR), net.is_forked(SHOP)) == (False, True)
    assert net.notes("fault") == []


def test_keys_of_an_ended_term_prove_nothing_above_its_border():
    node, chain = History("pbft", "border pay").node(SHOP), History("pbft", "pay pay").node(SHOP).chain
    header = chain.canonical(2)
    judged = [
        judge_signers(node.engine, header, chain.certificate(header.hash), node.chain.canonical(n)) for n in (1, 2)
    ]
    assert judged == [Signers.IN_CHARGE, Signers.UNENTITLED]


def test_superseded_certificates_of_validators_make_no_node_forked():
    node = History("pbft", "").node(SHOP)
    findings = dict.fromkeys(node.engine.validators(), Finding(2, Signers.SUPERSEDED))
    assert not fork_of(findings, node.engine, node.node_id).prevails


@pytest.mark.parametrize(("agreed", "is_forked"), [(1, True), (2, False)])
def test_follower_among_followers_is_forked_unless_one_has_its_block(agreed, is_forked):
    node = History("pbft", "").node(SHOP)
    findings = {b"rival": Finding(2, Signers.IN_CHARGE), b"other": Finding(agreed)}
    assert fork_of(findings, node.engine, node.node_id).prevails is is_forked


@pytest.mark.parametrize("shared", range(12))
def test_search_finds_the_first_block_that_differs(shared, monkeypatch):
    monkeypatch.setattr(fork_watch, "SAMPLES", 3)
    net = diverged(shared, 12 - shared).run(15_000)
    assert net.finding(SHOP, VALIDATOR) == Finding(shared + 1, Signers.IN_CHARGE)
    assert net.requests(SHOP) <= 4


def test_pruned_nodes_compare_the_blocks_that_both_keep():
    limits = ChainLimits(flush_blocks=1, retention=Retention(keep_min=8, headers_below=1, round_blocks=1))
    net = diverged(30, keep_blocks=8, history=4, limits=limits).run(15_000)
    assert net.node(SHOP).chain.canonical(1) is None
    assert net.finding(SHOP, VALIDATOR) == net.finding(VALIDATOR, SHOP) == Finding(31, Signers.IN_CHARGE)


def test_descendant_proves_blocks_without_a_certificate(monkeypatch):
    monkeypatch.setattr(fork_watch, "HEADERS_PER_REQUEST_MAX", 2)
    net = diverged(own=5)
    shop = net.node(SHOP)
    shop.store.write(batch_of(*((Table.CERTIFICATES, shop.chain.canonical(n).hash, b"") for n in range(2, 6))))
    net.run(15_000)
    assert (net.finding(VALIDATOR, SHOP), net.requests(VALIDATOR)) == (Finding(2, Signers.IN_CHARGE), 3)


@pytest.mark.parametrize(
    ("theirs", "count"), [(3, fork_watch.HEADERS_PER_REQUEST_MAX), (4, fork_watch.HEADERS_WHILE_BEHIND - 1)]
)
def test_node_that_may_be_catching_up_asks_for_few_uncertified_headers(theirs, count):
    net = History("pbft", "pay wait pay pay pay").meet(History("pbft", "pay " * (1 + theirs)))
    shop = net.node(SHOP)
    shop.store.write(batch_of((Table.CERTIFICATES, shop.chain.canonical(2).hash, b"")))
    net.run(15_000)
    frames = (sent.frame for sender, sent in net.sent if sender == VALIDATOR and sent.kind == "get-headers")
    assert (
        max(one.count for one in (wire.parse(frame).get_headers for frame in frames) if one.request in FORK_REQUESTS)
        == count
    )
    assert net.finding(VALIDATOR, SHOP) == Finding(2, Signers.IN_CHARGE)


@pytest.mark.parametrize("lie", ["bare", "forged", "unlinked"])
def test_claim_without_a_valid_certificate_changes_nothing(lie, monkeypatch):
    monkeypatch.setattr(fork_watch, "REQUESTS_MAX", 2)
    net = diverged()
    chain, true = net.node(SHOP).chain, net.node(VALIDATOR).chain

    def headers(number, count):
        header = chain.canonical(number)
        if lie == "forged":
            return [(replace(header, timestamp=1), chain.certificate(header.hash))]
        if lie == "unlinked" and number > 2:
            return true.encoded_headers(number, count)
        return [(header, b"")]

    def serve(served, ask, read, first):
        return serve_headers(served, ask, headers if served is chain else read, first)

    monkeypatch.setattr(sync_handler, "serve_headers", serve)
    net.run(30_000)
    assert net.notes("fork-found") == [{"peer": net.ids[0].hex(), "number": 2, "hash": chain.canonical(2).hash.hex()}]
    assert 0 < net.requests(VALIDATOR) <= 2


def test_comparison_is_repeated_after_a_lost_answer():
    net = diverged()
    net.keep = lambda sender, receiver, sent: sent.kind != "headers"
    assert (net.run(30_000).finding(SHOP, VALIDATOR), net.requests(SHOP)) == (None, 1)
    net.keep = lambda sender, receiver, sent: True
    assert net.run(15_000).is_forked(SHOP)


def test_nodes_on_one_history_send_no_request():
    net = History("pbft", "pay " * 10).run(60_000)
    assert (net.requests(VALIDATOR), net.requests(SHOP), net.finding(SHOP, VALIDATOR)) == (0, 0, Finding(10))


def test_absent_follower_is_forgotten_and_absent_validator_is_not():
    net = diverged().run(15_000)
    net.unlink(VALIDATOR, SHOP)
    net.sleep(HOUR)
    net.run(10_000)
    assert net.finding(VALIDATOR, SHOP) is None
    assert net.is_forked(SHOP)
