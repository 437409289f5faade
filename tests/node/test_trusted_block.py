"""Tests of a node with a trusted block, beside a removed validator that has signed another past."""

from functools import cache, partial
from types import SimpleNamespace
from unittest.mock import patch

import cluster
import pytest
from sync_world import GENESIS, TinyChain, extend
from term_cluster import TermCluster

from raclette.node import trusted_block, wire
from raclette.node.host import Misbehaved
from raclette.node.node import NodeConfig
from raclette.node.sync import GetHeaders, serve_headers
from raclette.node.trusted_block import PastProof, TrustedBlock
from raclette.primitives.errors import ConfigError, PeerFault, StoreRefused
from raclette.primitives.randomness import Random
from raclette.primitives.units import MILLISECOND, SECOND

REMOVED, HEIR, NEW = 0, 1, 2
PROTOCOLS = ["pbft", "simplex", "hotstuff", "mysticeti"]
pytestmark = pytest.mark.slow


class Disputed(TermCluster):
    """A cluster in which a frame that fails the gate costs its sender score, as in a host."""

    def inject(self, index, peer, frame):
        try:
            super().inject(index, peer, frame)
        except PeerFault as fault:
            self._do(index, self.node(index).handle(Misbehaved(self.now, self.ids[peer], fault.reason)))


def two_pasts(protocol):
    """Return a stopped network whose founder has signed a longer, false past since its removal; and a true block."""
    false = TermCluster(protocol, 1, 3).start(REMOVED)
    for _ in range(8):
        false.settle()
    net = Disputed(protocol, 1, 3).start(REMOVED, HEIR)
    net.change([HEIR])
    for _ in range(3):
        net.settle()
    net.run(3_000)
    final = net.node(HEIR).chain.finalized
    assert false.node(REMOVED).chain.canonical(final.number).hash != final.hash
    for index in (REMOVED, HEIR):
        net.crash(index, keep=10**6)
    net.stores[REMOVED] = false.stores[REMOVED]
    net.keep = lambda sender, receiver, sent: NEW in (sender, receiver)
    return net, TrustedBlock(final.number, final.hash)


def start_trusting(net, trusted, index=NEW):
    with patch.object(cluster, "NodeConfig", partial(NodeConfig, trusted=trusted)):
        return net.start(index).node(index)


@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_node_imports_only_the_past_of_its_trusted_block(protocol, monkeypatch):
    monkeypatch.setattr(trusted_block, "HEADERS_PER_REQUEST_MAX", 2)
    net, trusted = two_pasts(protocol)
    net.start(REMOVED)
    node = start_trusting(net, trusted)
    net.run(5_000)
    assert (node.chain.head.number, node.view.syncing() is None) == (0, False)
    net.start(HEIR)
    net.run_until(lambda: node.awaited is None)
    assert node.chain.canonical(trusted.number).hash == trusted.hash
    assert net.term(NEW).record.validators == (net.ids[HEIR],)
    assert node.view.peers()[sorted(net.ids[:2]).index(net.ids[HEIR])].score == 0


def test_node_without_a_trusted_block_takes_the_false_past_and_then_refuses_to_start():
    net, trusted = two_pasts("pbft")
    net.start(REMOVED, NEW)
    net.run_until(lambda: net.node(NEW).chain.finalized.number >= trusted.number)
    net.crash(NEW, keep=10**6)
    with pytest.raises(StoreRefused, match="has followed a false past"):
        start_trusting(net, trusted)


@pytest.mark.parametrize("lie", ["other-headers", "silence"])
def test_proof_turns_from_a_lying_peer_to_the_next(lie):
    net, trusted = two_pasts("pbft")
    liar = net.start(REMOVED).node(REMOVED)
    honest = liar.quotas._handlers[trusted_block.GetHeaders]
    liar.quotas._handlers[trusted_block.GetHeaders] = lambda peer, ask: (
        lie == "silence" or honest(peer, ask._replace(target=b""))
    )
    node = start_trusting(net, trusted)
    net.run(2_000)
    assert not node.sync.proof.is_proven
    net.start(HEIR)
    net.run_until(lambda: node.awaited is None, 300_000)
    assert node.chain.canonical(trusted.number).hash == trusted.hash


@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_newcomer_approves_and_votes_once_it_has_the_trusted_block(protocol):
    net = TermCluster(protocol, 1, 2).start(0)
    net.settle()
    net.run(3_000)
    final = net.node(0).chain.finalized
    net.approve(net.record([0, 1]), 0)
    start_trusting(net, TrustedBlock(final.number, final.hash), 1)
    net.await_term(1)
    net.settle()
    net.audit()


def test_only_validator_makes_no_block_below_its_trusted_one():
    net = TermCluster("pbft", 1, 1)
    node = start_trusting(net, TrustedBlock(5, b"t" * 32), 0)
    net.pay()
    net.run(5_000)
    assert node.chain.head.number == 0


@pytest.mark.parametrize("text", ["5", "5:0x12", f"-1:{'ab' * 32}", f"0x{'ab' * 32}"])
def test_trusted_block_needs_number_and_hash(text):
    with pytest.raises(ConfigError, match="write NUMBER:HASH"):
        TrustedBlock.parse(text)


def test_trusted_block_is_refused_without_terms():
    with pytest.raises(ConfigError, match="nakamoto does not support a trusted block"):
        trusted_block.check_applies("nakamoto")


class Statuses(dict):
    """Stand-in for a node's links: each peer's status."""

    status = dict.get


def prove_past(ms_per_header, validators, limit_s=600, honest_round_trip_ms=0):
    """Return the seconds of a proof of 20,000 blocks, and the headers sent.

    Only peers called "honest…" have those blocks. Those called "empty…" answer with nothing, in the time of one header.
    A "sprinter" sends its last thousand headers singly, just in time. A "quitter" sends four, singly, and then none.
    """
    true, false = long_past(b"true"), long_past(b"false")
    out, events, sent = SimpleNamespace(now=0), {}, []

    def transmit(peers, lane, frame, kind):
        (peer,), asked = peers, wire.parse(frame).get_headers
        request = GetHeaders(asked.request, tuple(asked.locator), asked.count)
        answer = serve_headers(true if peer.startswith(b"honest") else false, request)
        if peer.startswith(b"empty"):
            answer = answer._replace(items=())
        if peer.startswith(b"quitter"):
            answer = answer._replace(items=answer.items[: int(answer.items[0][0].number < 5)])
        pace = ms_per_header[peer]
        if peer.startswith(b"sprinter") and answer.items[0][0].number > 19_000:
            answer, pace = answer._replace(items=answer.items[:1]), 9_000
        sent.append(len(answer.items))
        ms = max(len(answer.items), 1) * pace + honest_round_trip_ms * (b"honest" in peer)
        events[peer] = (
            out.now + round(ms * MILLISECOND),
            partial(proof.answered, peer, answer),
        )

    out.transmit, out.cancel_timer = transmit, lambda owner, name: events.pop(name, None)
    out.set_timer = lambda owner, name, delay: events.update({name: (out.now + delay, partial(proof.fired, name))})
    links = Statuses.fromkeys(ms_per_header, SimpleNamespace(height=true.head.number, first=0))
    trusted = TrustedBlock(true.head.number, true.head.hash)
    seats = validators if isinstance(validators, dict) else dict.fromkeys(validators, 1)
    proof = PastProof(trusted, TinyChain(), out, links, Random(1), lambda: seats, lambda: None)
    proof.look()
    while not proof.is_proven and out.now < limit_s * SECOND:
        out.now, action = events.pop(min(events, key=lambda name: events[name][0]))
        action()
    return out.now / SECOND, sum(sent)


@cache
def long_past(salt):
    return TinyChain(extend(GENESIS, 20_000, salt=salt, transactions=0))


@pytest.mark.parametrize("liar_is_validator", [False, True])
def test_proof_does_not_wait_for_a_peer_that_sends_invented_headers_just_in_time(liar_is_validator):
    """The liar's own attempt would last for 100 s."""
    seconds, _ = prove_past({b"liar": 5, b"honest": 0.25}, {b"honest", *[b"liar"] * liar_is_validator})
    assert seconds < 16


def test_attempts_that_end_just_in_time_do_not_postpone_the_added_validators():
    """If the peers only took turns, the honest one would wait for over 40 s."""
    liars = {b"empty %d" % number: 9_900 for number in range(8)}
    seconds, _ = prove_past({**liars, b"honest": 0.25}, {b"empty 6", b"empty 7", b"honest"})
    assert seconds < 30


def test_many_light_liars_do_not_take_all_added_attempts():
    liars = {b"empty %d" % number: 9_900 for number in range(12)}
    seconds, _ = prove_past({**liars, b"honest": 0.25}, {**dict.fromkeys(liars, 1), b"honest": 40})
    assert seconds < 30


@pytest.mark.parametrize("are_validators", [False, True])
def test_proof_on_a_slow_line_throws_no_headers_away(are_validators):
    """One answer with all that a request may ask for would take 20 s."""
    peers = {b"honest %d" % number: 40 for number in range(6)}
    seconds, headers = prove_past(peers, list(peers) * are_validators, limit_s=900)
    assert seconds == 800
    assert headers - 20_000 < 20_000 / trusted_block.REST_FACTOR + len(peers) * 128


def test_proof_does_not_wait_for_a_dripping_peer_if_no_validator_is_known():
    seconds, _ = prove_past({b"liar": 200, b"honest": 0.25}, ())
    assert seconds < 30


@pytest.mark.parametrize("is_validator", [False, True])
def test_liar_that_sprints_and_then_drips_does_not_outlast_the_rest_of_the_others(is_validator):
    """The honest peer needs 400 s, and its first attempt earns it a rest of 82 s or more."""
    seconds, _ = prove_past({b"sprinter": 1, b"honest": 20}, {b"honest", *[b"sprinter"] * is_validator})
    assert seconds < 450


@pytest.mark.parametrize("validators", [[b"honest"], [b"honest", b"liar"]])
def test_invented_headers_do_not_end_the_overdue_attempt_of_a_validator(validators):
    assert prove_past({b"honest": 20, b"liar": 1}, validators)[0] == 400


def test_liars_that_fail_in_turn_do_not_keep_slower_validators_from_theirs():
    """Each liar's attempt takes 20 s, so that the honest ones are asked beside it, and lose."""
    peers = {b"liar": 1, b"stranger": 1, b"honest 1": 2, b"honest 2": 2}
    assert prove_past(peers, [b"liar", b"honest 1", b"honest 2"])[0] < 20 + 20 + 40 + 5


def test_silent_validator_does_not_double_the_wait_of_other_peers():
    """Its timeouts double, and would add up to 150 s before the fourth other peer's turn."""
    peers = {b"empty": 10**6, **{b"empty %d" % number: 1 for number in range(3)}, b"honest": 0.25}
    assert prove_past(peers, [b"empty"])[0] < 60


@pytest.mark.parametrize(("liar_ms", "round_trip_ms"), [(3.5, 400), (30, 600)])
def test_round_trip_does_not_hide_that_a_validator_is_faster(liar_ms, round_trip_ms):
    """The honest one needs at most 25 s, and the liar at least 70 s."""
    peers = {b"liar": liar_ms, b"honest": 0.01}
    assert prove_past(peers, list(peers), honest_round_trip_ms=round_trip_ms)[0] < 10 + 25


def test_added_attempt_takes_over_from_a_main_one_that_fails():
    peers = {b"quitter": 5_000, b"honest 1": 5, b"honest 2": 5}
    seconds, headers = prove_past(peers, list(peers))
    assert (seconds, headers < 1.15 * 20_000) == (110, True)


def test_dripping_validator_lets_only_one_of_equally_slow_validators_go_on():
    peers = {b"liar": 200, **{b"honest %d" % number: 10 for number in range(4)}}
    seconds, headers = prove_past(peers, list(peers))
    assert (seconds, headers < 1.15 * 20_000) == (210, True)


def test_heavy_liar_whose_attempts_fail_leaves_draws_to_a_light_validator():
    seats = {b"liar": 1, b"empty": 1_000, b"honest": 1}
    assert prove_past({b"liar": 200, b"empty": 1, b"honest": 0.25}, seats)[0] < 30


def test_proof_among_equally_slow_validators_sends_few_headers_twice():
    peers = {b"honest %d" % number: 4 for number in range(3)}
    seconds, headers = prove_past(peers, peers)
    assert seconds == 80
    assert headers < 1.05 * 20_000
