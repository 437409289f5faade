"""Tests of the permission `connect` and of `[network] allow`, with nodes and a tracker on loopback."""

import json
from contextlib import AsyncExitStack

import pytest
import uvloop
from waiting import until

from raclette.chain.genesis import Genesis, even_alloc
from raclette.chain.presets import sample_key
from raclette.chain.transaction import sign_transaction
from raclette.ledgers.permissions import PERMISSIONS_ADDRESS, Change, format_subject
from raclette.live.config import NodeConfigFile, TrackerConfigFile
from raclette.live.keyfile import load_or_create_key
from raclette.live.process import open_process, open_tracker
from raclette.live.transport.genesis_source import contact
from raclette.primitives.errors import PeerFault
from raclette.primitives.signing import Ed25519Signer
from raclette.primitives.units import SECOND
from raclette.protocols.terms import approve

pytestmark = pytest.mark.slow
ADMIN = sample_key(0)


class Network(AsyncExitStack):
    """Nodes by number; node 0 is the only validator."""

    def __init__(self, folder, restricted=True):
        super().__init__()
        self.folder, self.nodes, self.nonce = folder, {}, 0
        self.seeds = [load_or_create_key(folder / str(number) / "node.key") for number in range(4)]
        self.ids = [Ed25519Signer(seed).public_key for seed in self.seeds]
        section = {"permissions": {"admin": [format_subject(ADMIN.address)], "connect": []}}
        self.genesis = Genesis(
            "pbft",
            "bank",
            protocol_parameters={"validators": [format_subject(self.ids[0])]},
            ledger_parameters=section if restricted else {},
            alloc=even_alloc(1, 10**18),
        )
        (folder / "genesis.json").write_text(json.dumps(self.genesis.to_json()))

    async def start(self, number, *peers, **network):
        files = {"data_dir": self.folder / str(number), "genesis": self.folder / "genesis.json"}
        network |= {"listen": "127.0.0.1:0", "peers": [str(self.nodes[peer].address) for peer in peers]}
        config = NodeConfigFile.model_validate({"node": {"name": f"n{number}", **files}, "network": network})
        self.nodes[number] = await self.enter_async_context(open_process(config))
        return self.nodes[number]

    async def start_tracker(self, **network):
        files = {"data_dir": self.folder / "tracker", "genesis": self.folder / "genesis.json"}
        config = TrackerConfigFile.model_validate({"tracker": files, "network": {"listen": "127.0.0.1:0", **network}})
        return (await self.enter_async_context(open_tracker(config))).transport

    async def change(self, grants, *numbers):
        data = Change(grants, ("connect",), tuple(self.ids[number] for number in numbers)).encode()
        raw = sign_transaction(
            ADMIN, chain_id=self.genesis.chain_id, nonce=self.nonce, to=PERMISSIONS_ADDRESS, data=data
        )
        self.nonce += 1
        name = await self.nodes[0].host.submit(raw)
        await until(lambda: self.nodes[0].node.view.locate(name), "the change")

    def linked(self, number):
        return sorted(self.ids.index(peer) for peer in self.nodes[number].node.links)

    async def refusal(self, number, by):
        """Wait until node `by` has refused node `number`; return what the latter was told."""
        told = lambda: self.nodes[number].transport.obstacles().get(self.ids[by], "")  # noqa: E731
        await until(lambda: told().startswith("refused-not-permitted"), "the refusal")
        return told()

    async def level(self, number):
        await until(lambda: self.nodes[number].node.view.head == self.nodes[0].node.view.head, "the same head")


def test_node_is_refused_then_admitted_then_dropped(tmp_path):
    async def run():
        async with Network(tmp_path) as network:
            first = await network.start(0)
            await network.start(1, 0)
            command = f"raclette permissions grant 0x{network.ids[1].hex()} connect"
            assert (await network.refusal(1, by=0)).endswith(command)
            with pytest.raises(PeerFault, match=command):
                await contact("127.0.0.1", first.transport.port, network.seeds[1])

            await network.change(True, 1, 2)
            await network.level(1)
            assert (await contact("127.0.0.1", first.transport.port, network.seeds[1])).first.size
            # Node 2 has only genesis, which does not name its one peer.
            await network.start(2, 1)
            await network.level(2)

            await network.change(False, 1, 0)
            await network.refusal(1, by=0)
            assert network.linked(0) == []
            assert first.node.penalties.score(network.ids[1]) == 0

    uvloop.run(run())


def test_configured_peer_is_dropped_once_revoked_and_allow_overrides(tmp_path):
    async def run():
        async with Network(tmp_path) as network:
            await network.start(1)
            await network.start(2)
            await network.start(0, 1, 2, allow=[network.ids[2].hex()])
            await until(lambda: network.linked(0) == [1, 2], "both links")
            await network.change(False, 1, 2)
            await until(lambda: network.linked(0) == [2], "the end of one link")
            await network.change(True, 3)
            await network.level(2)
            assert network.nodes[1].node.view.head.number < 2

    uvloop.run(run())


def test_proposed_validator_is_admitted_and_a_removed_one_leaves_after_the_handover(tmp_path):
    async def run():
        async with Network(tmp_path) as network:
            first = await network.start(0)
            await network.start(1, 0)
            await network.refusal(1, by=0)
            record = first.node.view.terms().current.successor({network.ids[1]: 1})
            approval = approve(record, Ed25519Signer(network.seeds[0]), first.host.now() // SECOND)
            first.host.apply_effects(first.node.submit_approvals(first.host.now(), approval))
            second = network.nodes[1]
            await until(lambda: all(one.node.view.terms().current.number for one in (first, second)), "term 1")
            assert second.transport.admission(network.ids[0], None) == ""
            await network.change(False, 0)
            await until(lambda: network.linked(1) == [], "the end of the link")

    uvloop.run(run())


def test_tracker_introduces_nodes_but_admits_none_to_the_chain(tmp_path):
    async def run():
        async with Network(tmp_path) as network:
            tracker = await network.start_tracker()
            address = f"{tracker.node_id.hex()}@127.0.0.1:{tracker.port}"
            with pytest.raises(PeerFault, match="name a node"):
                await contact("127.0.0.1", tracker.port, network.seeds[1])
            first = await network.start(0, tracker=address)
            await until(lambda: first.tracker.joined, "the first member")
            assert first.transport.admission(tracker.node_id, first.transport.hello.role)
            await network.change(True, 1)
            await network.start(1, tracker=address)
            await network.start(2, tracker=address)
            await network.level(1)
            await network.refusal(2, by=0)
            assert network.nodes[2].node.view.head.number == 0

    uvloop.run(run())


def test_allow_restricts_node_and_tracker_of_an_open_chain(tmp_path):
    async def run():
        async with Network(tmp_path, restricted=False) as network:
            tracker = await network.start_tracker(allow=[network.ids[1].hex()])
            assert (await contact("127.0.0.1", tracker.port, network.seeds[1])).is_tracker
            with pytest.raises(PeerFault, match=r"network\.allow"):
                await contact("127.0.0.1", tracker.port, network.seeds[2])
            await network.start(0, allow=[network.ids[1].hex()])
            assert (await network.start(1, 0)).transport.admission is None
            await network.start(2, 0)
            assert (await network.refusal(2, by=0)).endswith(f"add 0x{network.ids[2].hex()} to network.allow")
            await until(lambda: network.linked(0) == [1], "the allowed link")

    uvloop.run(run())
