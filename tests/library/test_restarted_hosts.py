"""Tests of a peer whose named host restarts with another key."""

import pytest
from waiting import PATIENCE_S, eventually

from raclette import Peer
from raclette.library.background_loop import NotConnected

pytestmark = pytest.mark.slow


@pytest.fixture
def bob():
    with Peer("bob", wait=True) as peer:
        yield peer
        peer.close(timeout=0)


def refusals(peer, reason):
    return peer._links.transport.counters.refusals[reason]


def test_peer_follows_each_new_key_of_its_host_and_delivers_there(bob, capsys):
    with Peer("ann") as ann:
        bob.connect(*ann.address, timeout=PATIENCE_S)
    with Peer("ann", port=ann.address[1], active=False) as ann:
        assert ann.wait(bob.add_data("brie"))
    with Peer("ann", port=ann.address[1], active=False) as ann:
        assert bob.add_data("tomme")
        bob.close(timeout=PATIENCE_S)
        assert len(ann.get_data()) == 2
    assert "leaves with" not in capsys.readouterr().err


def test_peer_finds_its_host_after_another_chain_had_the_port(bob):
    with Peer("ann") as ann:
        bob.connect(*ann.address, timeout=PATIENCE_S)
    with Peer("eve", port=ann.address[1], parameters={"difficulty_rule": "fixed"}):
        eventually(lambda: refusals(bob, "refused-wrong-genesis") or refusals(bob, "refused-wrong-chain"), "a refusal")
    with Peer("ann", port=ann.address[1]) as ann:
        eventually(lambda: ann.peers, "the new link")


@pytest.mark.parametrize("pins", [(True,), (False, True), (True, False)])
def test_link_with_a_node_id_refuses_another_key_and_names_the_remedy(bob, pins, capsys):
    with Peer("ann") as ann:
        for host, is_pinned in zip(("127.0.0.1", "localhost"), pins, strict=False):
            bob.connect(host, ann.address[1], ann.node_id if is_pinned else None, timeout=PATIENCE_S)
    with Peer("ann", port=ann.address[1]) as ann:
        # Four dials take longer than the interval at which a peer looks for a new key.
        eventually(lambda: refusals(bob, "wrong-peer") >= 4, "four refused dials")
        assert bob.get_data() == bob.peers == []
        assert "call `connect` with its new node id" in capsys.readouterr().err
        assert bob.connect(*ann.address, ann.node_id, timeout=PATIENCE_S) == "ann"


def test_peer_stops_following_a_host_that_it_disconnects_or_pins(bob):
    with Peer("ann") as ann, Peer("cem") as cem:
        for host in (ann, cem):
            bob.connect(*host.address, timeout=PATIENCE_S)
    watches = list(bob._links._named._watches.values())
    bob.disconnect("ann")
    with pytest.raises(NotConnected):
        bob.connect(*cem.address, bytes(range(32)), timeout=0.1)
    assert [watch.done() for watch in watches] == [True, True]
