"""Tests that a validator's handshake does not wait for the connections of its neighbours."""

import asyncio
import socket
from unittest.mock import patch

import pytest
from live_stubs import address_of, transport_for, until
from waiting import run_steadily

from raclette.exams.transport import Listener
from raclette.live import addresses
from raclette.live.transport import listener
from raclette.live.transport.contract import PeerAddress
from raclette.live.transport.limits import TransportLimits
from raclette.primitives.units import HOUR


class KnowsValidator(Listener):
    def __init__(self, validator):
        super().__init__()
        self.validator = validator

    def is_validator(self, peer):
        return peer == self.validator

    def usefulness(self, peer):
        return 0


@pytest.mark.parametrize("known_by", ["127.0.0.1", "localhost", "its last link"])
@pytest.mark.parametrize("limit", ["rate", "connections", "handshakes"])
def test_validator_links_while_its_network_has_used_up_a_limit(known_by, limit, monkeypatch):
    # Let all of 127.0.0.0/8 be one network, and let the neighbour be a second address in it.
    monkeypatch.setattr(
        listener, "network_of", lambda ip, is_alone=False: addresses.network_of(ip, is_alone=True) if is_alone else "lo"
    )
    monkeypatch.setattr(listener, "HANDSHAKES_PER_SECOND", 0)
    monkeypatch.setattr(listener, "HANDSHAKE_SECONDS", 3_600)
    monkeypatch.setattr(listener, "HANDSHAKES_BURST", 4 if limit == "rate" else 100)
    limits = TransportLimits(
        handshake_timeout=HOUR, inbound_per_ip_max=1, handshakes_max=1 if limit == "handshakes" else 64
    )

    async def knock(node):
        """Open a silent connection, which the node takes for one from 127.0.0.9."""
        loop, before = asyncio.get_running_loop(), node.handshakes + node.counters.refusals.total()
        with patch.object(listener, "network_of", lambda ip, is_alone=False: "127.0.0.9" if is_alone else "lo"):
            connection = socket.socket()
            connection.setblocking(False)
            await loop.sock_connect(connection, ("127.0.0.1", node.port))
            await until(lambda: node.handshakes + node.counters.refusals.total() > before, "its arrival")
        return connection

    async def story():
        node, validator = transport_for(1, limits=limits), transport_for(2)
        await node.start(KnowsValidator(validator.node_id))
        if known_by == "its last link":
            await validator.start(Listener())
            validator.want(address_of(node))
        else:
            node.want(PeerAddress(validator.node_id, known_by, node.port))  # a wrong port: only inbound links succeed
        await until(lambda: "127.0.0.1" in node._listener.validator_ips, "the validator's address")
        node._dialer._tasks.get(validator.node_id, asyncio.Future()).cancel()
        await validator.stop()
        await until(lambda: not node.links() and not node._listener._per_network, "the end of all connections")
        node._listener._rate_buckets.clear()
        node.counters.refusals.clear()
        knocks = []
        while not node.counters.refusals:
            knocks.append(await knock(node))
        validator = transport_for(2)
        await validator.start(Listener())
        validator.want(address_of(node))
        await until(lambda: node.live_link(validator.node_id), "the validator's link")
        for connection in knocks:
            connection.close()
        await asyncio.gather(node.stop(), validator.stop())

    run_steadily(story())
