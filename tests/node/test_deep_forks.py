"""Tests of proof-of-work nodes: deep forks, the start of mining, and the cost of header requests."""

from collections import deque
from dataclasses import replace

import pytest

from raclette.chain.genesis import Genesis, even_alloc
from raclette.chain.header import Header
from raclette.chain.presets import SAMPLE_BALANCE
from raclette.node import wire
from raclette.node.host import (
    Connected,
    Delivered,
    Drop,
    Fired,
    HostEffect,
    NodeStarted,
    NonceFound,
    Seal,
    SetTimer,
    Transmit,
)
from raclette.node.node import Node, NodeConfig
from raclette.node.sync import GetHeaders
from raclette.primitives.hashing import sha256
from raclette.primitives.signing import Ed25519Signer, Ed25519Verifier
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.protocols.nakamoto import IdealSeal
from raclette.protocols.nakamoto.engine import LIGHT_FORK_MAX
from raclette.protocols.nakamoto.message import BlockAnnouncement
from raclette.store.memory import MemoryStore

START_S = 1_700_000_000
SEAL = IdealSeal(b"deep forks")
HEIGHT = LIGHT_FORK_MAX + 10


class Net:
    """Nodes with instant message delivery; the test mines the blocks and advances the time."""

    def __init__(self, nodes: int, **config: int) -> None:
        genesis = Genesis(
            protocol="nakamoto",
            ledger="bank",
            protocol_parameters={"difficulty_rule": "fixed"},
            alloc=even_alloc(2, SAMPLE_BALANCE),
            timestamp=START_S,
        )
        self.now = START_S * SECOND
        self.effects: list[HostEffect] = []
        self.sought: dict[int, Header] = {}
        # Allowed (sender, receiver) pairs; None allows all.
        self.links: set[tuple[int, int]] | None = None
        self.timers: list[dict[str, int]] = [{} for _ in range(nodes)]
        self.nodes: list[Node] = []
        for place in range(nodes):
            signer = Ed25519Signer(sha256(b"deep forks %d" % place))
            settings = NodeConfig(genesis, signer, bytes(20), seal_check=SEAL, **config)  # type: ignore[arg-type]
            self.nodes.append(Node(settings, MemoryStore()))
            self.carry(place, self.nodes[place].handle(NodeStarted(self.now)))

    def link(self, one: int, other: int) -> None:
        places = ((one, other), (other, one))
        greetings = [self.nodes[here].handle(Connected(self.now, self.nodes[there].node_id)) for here, there in places]
        self.carry(one, greetings[0])
        self.carry(other, greetings[1])

    def carry(self, place: int, effects: tuple[HostEffect, ...]) -> None:
        places = {node.node_id: number for number, node in enumerate(self.nodes)}
        waiting = deque((place, effect) for effect in effects)
        while waiting:
            sender, effect = waiting.popleft()
            self.effects.append(effect)
            if isinstance(effect, Seal):
                self.sought[sender] = effect.header
            if isinstance(effect, SetTimer):
                self.timers[sender][effect.name] = self.now + effect.delay
            for peer in effect.peers if isinstance(effect, Transmit) else ():
                if self.links is not None and (sender, places[peer]) not in self.links:
                    continue
                node = self.nodes[places[peer]]
                parcel = node.gate.open(effect.frame, Ed25519Verifier())
                told = node.handle(Delivered(self.now, self.nodes[sender].node_id, parcel))
                waiting.extend((places[peer], one) for one in told)

    def run(self, ms: int) -> None:
        """Let time pass."""
        until = self.now + ms * MILLISECOND
        while True:
            due = [(at, place, name) for place, own in enumerate(self.timers) for name, at in own.items()]
            at, place, name = min(due, default=(until + 1, 0, ""))
            if at > until:
                self.now = until
                return
            self.now = max(self.now, at)
            del self.timers[place][name]
            self.carry(place, self.nodes[place].handle(Fired(self.now, name)))

    def mine(self, place: int, blocks: int) -> Header:
        """Let a node mine `blocks` blocks, one a second; return the last header."""
        for _ in range(blocks):
            self.run(1_000)
            header = SEAL.seal(self.sought[place])
            self.carry(place, self.nodes[place].handle(NonceFound(self.now, header)))
        return header


def test_node_leaves_a_block_far_below_its_head_to_sync() -> None:
    net = Net(3)
    net.link(1, 2)
    best = net.mine(1, HEIGHT)
    assert net.nodes[2].chain.head == best
    held = len(net.nodes[2].engine._tree)
    # The new miner does not know the chain and receives nothing.
    net.links = {(0, 1), (1, 2), (2, 1)}
    net.link(0, 1)
    cheap = net.mine(0, 1)
    assert net.nodes[0].chain.head == cheap
    for node in net.nodes[1:]:
        assert node.chain.header(cheap.hash) is None
        assert len(node.engine._tree) == held
    assert not any(isinstance(effect, Drop) for effect in net.effects)


def test_node_adopts_a_branch_from_far_below_that_outweighs_its_own() -> None:
    net = Net(2)
    net.mine(0, HEIGHT)
    best = net.mine(1, HEIGHT + 5)
    net.link(0, 1)
    net.run(5_000)
    assert net.nodes[0].chain.head == best
    best = net.mine(1, 1)
    assert net.nodes[0].chain.head == best


def test_miner_that_expects_peers_starts_after_the_first_status() -> None:
    net = Net(2, listen_first=10 * SECOND)
    net.run(5_000)
    assert net.sought == {}
    net.link(0, 1)
    assert set(net.sought) == {0, 1}


def test_miner_that_finds_no_peer_begins_by_itself() -> None:
    net = Net(1, listen_first=10 * SECOND)
    net.run(9_999)
    assert net.sought == {}
    net.run(1)
    assert set(net.sought) == {0}


@pytest.mark.parametrize("beside", [False, True])
def test_node_charges_peers_for_futile_searches_of_side_branches(beside: bool) -> None:
    net = Net(2)
    net.mine(0, 3)
    branch = net.nodes[0].chain.head
    net.mine(1, 4)
    net.link(0, 1)
    net.run(1_000)
    chain = net.nodes[0].chain
    assert not chain.is_canonical(branch)
    target = branch if beside else chain.head
    frame = wire.encode_get_headers(GetHeaders(1, (bytes(32),), 1, target.hash))
    for _ in range(200):
        parcel = net.nodes[0].gate.open(frame, Ed25519Verifier())
        net.nodes[0].handle(Delivered(net.now, net.nodes[1].node_id, parcel))
    assert ("flood" in net.nodes[0].penalties.counts()) is beside


def test_node_does_not_request_the_parent_of_a_header_without_work() -> None:
    net = Net(2)
    net.link(0, 1)
    node, peer = net.nodes
    real = SEAL.seal(Header(bytes(32), 9, START_S, difficulty=1 << 20))
    for header, asks in ((replace(real, nonce=bytes(8)), False), (real, True)):
        frame = peer.intake.frame(BlockAnnouncement(header), public=True)
        told = node.handle(Delivered(net.now, peer.node_id, node.gate.open(frame, Ed25519Verifier())))
        assert any(isinstance(effect, Transmit) and effect.kind == "get-headers" for effect in told) is asks
        assert node.penalties.counts() == {"proof-of-work": 1}
