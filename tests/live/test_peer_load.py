"""Tests that a node shows each peer's load, and names a flooding validator but none that relays for it."""

import re
from types import SimpleNamespace

import pytest
import uvloop
from live_stubs import StubHost, address_of, transport_for, until

from raclette.chain.genesis import Genesis
from raclette.live.host import HostSettings, LiveHost
from raclette.live.peer_load import AVERAGE_SECONDS, Load, PeerLoads
from raclette.node.host import Lane
from raclette.node.node import Node, NodeConfig
from raclette.primitives.signing import Ed25519Signer
from raclette.primitives.units import SECOND
from raclette.store.memory import MemoryStore


def test_share_follows_the_recent_load_and_a_reconnection_does_not_make_it_negative():
    loads = PeerLoads()
    for second in range(100):
        loads.sample(1.0, {b"peer": Load(0.8 * second, 0.5 * second)})
    assert loads.shares == {b"peer": pytest.approx((0.8, 0.5), abs=0.01)}
    loads.sample(3 * AVERAGE_SECONDS, {b"peer": Load()})
    assert loads.shares == {b"peer": pytest.approx((0, 0))}


@pytest.mark.slow
def test_status_names_the_author_of_a_flood_and_not_its_bridge():
    flooder, bridge = StubHost(2), StubHost(3)
    signers = [Ed25519Signer(bytes([number]) * 32) for number in (1, 2, 3, 4)]
    genesis = Genesis(
        "pbft", "bank", protocol_parameters={"validators": [f"0x{one.public_key.hex()}" for one in signers]}
    )
    node, liar = (Node(NodeConfig(genesis, signer, bytes(20)), MemoryStore()) for signer in signers[:2])
    core, transport, clock = liar.engine.inner.core, transport_for(1), SimpleNamespace(now=1_700_000_000 * SECOND)
    options = {"decode": node.decode, "view": node.view, "settings": HostSettings(gate_threads=0)}
    host = LiveHost(node, transport, node.store, clock=lambda: clock.now, **options)

    async def story():
        for one in (host, flooder.host, bridge.host):
            await one.start()
        for sender in (flooder, bridge):
            sender.transport.want(address_of(transport))
        await until(lambda: len(node.links) == 2, "both links")
        await until(lambda: flooder.transport.links() and bridge.transport.links(), "their other ends")
        for number in range(400):
            frame = liar.intake.frame(core.own_commit(0, 10**6 + number, bytes(32), core.me), public=False)
            (flooder, bridge)[number % 2].transport.send((node.node_id,), Lane.CONSENSUS, frame, "commit")
        await until(lambda: host.received["commit"] == 400, "the flood")
        # Let each second of the host's clock repeat that load, scaled so that the flooder takes half a core.
        used = host.scheduler.cpu_seconds()
        factor = 0.5 / used[flooder.id].total
        for second in range(30):
            clock.now += SECOND
            scaled = {peer: Load(*(part * factor * second for part in load)) for peer, load in used.items()}
            host.scheduler.cpu_seconds = scaled.copy
            host.watch.check()
        info = host.host_info()
        for one in (host, flooder.host, bridge.host):
            await one.stop()
        return info

    info = uvloop.run(story())
    (detail,) = (one["detail"] for one in info["conditions"] if one["name"] == "faulty-validator")
    assert re.fullmatch(rf'validator {flooder.id.hex()[:16]} "node 2" floods [^;]* 4\d % of a core', detail)
    assert all(
        link["cpu_percent"] and link["bytes_received"] > 200 * 64 and link["bytes_sent"] for link in info["links"]
    )
