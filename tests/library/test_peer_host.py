"""Tests of the interfaces on which a peer listens."""

import pytest

from raclette import Peer, Tracker


@pytest.mark.parametrize(("options", "is_open"), [({}, True), ({"host": "127.0.0.1"}, False)])
def test_peer_opens_all_interfaces_like_its_tracker_unless_it_has_a_host(options, is_open):
    with Tracker("0.0.0.0", 0) as tracker, Peer("ann", tracker=("127.0.0.1", tracker.address[1]), **options) as peer:
        peer.connect()
        assert peer._links.transport.finds_address == is_open
