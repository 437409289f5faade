"""Tests of mining on request, and of how the heights that peers claim affect a miner."""

import pytest
from cluster import START, Cluster

from raclette.chain.genesis import Genesis, even_alloc
from raclette.chain.header import NONCE_BYTES
from raclette.chain.presets import SAMPLE_BALANCE
from raclette.engine.effects import Seal, SetTimer
from raclette.ledgers.bank.samples import sample_transfers
from raclette.node.host import Connected, Delivered, Fired, HostEffect, NodeStarted, NonceFound
from raclette.node.node import Node, NodeConfig
from raclette.node.wire import Status, encode_status
from raclette.primitives.errors import Refused
from raclette.primitives.signing import Ed25519Signer, Ed25519Verifier
from raclette.primitives.units import SECOND
from raclette.store.memory import MemoryStore


class Miner:
    """One nakamoto node on virtual time. Any nonce is good enough."""

    def __init__(self, *, mine_empty: bool = True, active: bool = True, on_request: bool = True) -> None:
        self.genesis = Genesis(
            "nakamoto",
            "bank",
            protocol_parameters={"difficulty_rule": "fixed", "initial_difficulty": 1, "mine_empty": mine_empty},
            alloc=even_alloc(3, SAMPLE_BALANCE),
            timestamp=START // SECOND,
        )
        signer = Ed25519Signer(b"m" * 32)
        config = NodeConfig(self.genesis, signer, b"m" * 20, active=active, mines_on_request=on_request)
        self.node = Node(config, MemoryStore())
        self.now = START + SECOND
        self.timers: dict[str, int] = {}
        self.sought: Seal | None = None
        self.take(self.node.handle(NodeStarted(self.now)))

    def take(self, effects: tuple[HostEffect, ...]) -> None:
        """Carry out what concerns a miner."""
        for effect in effects:
            if isinstance(effect, SetTimer):
                self.timers[effect.name] = self.now + effect.delay
            elif isinstance(effect, Seal):
                self.sought = effect

    def wait(self, seconds: int = 3) -> None:
        """Let timers fire, in order. A search takes longer than that."""
        until = self.now + seconds * SECOND
        while due := [(at, name) for name, at in self.timers.items() if at <= until]:
            self.now, name = min(due)
            del self.timers[name]
            self.take(self.node.handle(Fired(self.now, name)))
        self.now = until

    def find(self) -> None:
        """End the search with a found nonce."""
        assert self.sought is not None
        header, self.sought = self.sought.header, None
        self.take(self.node.handle(NonceFound(self.now, header.sealed_with(bytes(NONCE_BYTES)))))

    def request(self) -> None:
        self.take(self.node.request_block(self.now))

    def hear(self, peer: int, height: int) -> None:
        """Deliver a peer's claim of a chain of this height and weight, which it never serves."""
        node_id = bytes([peer]) * 32
        if node_id not in self.node.links:
            self.take(self.node.handle(Connected(self.now, node_id)))
        head = self.node.chain.genesis.hash if height == 0 else node_id
        frame = encode_status(Status(head, height, height, 0))
        self.take(self.node.handle(Delivered(self.now, node_id, self.node.gate.open(frame, Ed25519Verifier()))))


def test_node_that_mines_on_request_makes_one_block_with_what_waits() -> None:
    miner = Miner()
    miner.wait()
    assert miner.sought is None
    assert miner.node.view.consensus()["mining"] is False
    raws = sample_transfers(4, 1, miner.genesis.chain_id, accounts=3)
    for raw in raws:
        miner.take(miner.node.submit(miner.now, miner.node.decode(raw)))
    miner.request()
    assert miner.node.view.consensus()["mining"] is True
    miner.wait()
    miner.find()
    head = miner.node.chain.head
    assert head.number == 1
    assert miner.node.view.block(head.hash).transactions == tuple(raws)  # type: ignore[union-attr]
    miner.wait(20)
    assert miner.sought is None, "one request is one block"


def test_a_requested_block_may_be_empty_though_the_chain_has_no_empty_ones() -> None:
    miner = Miner(mine_empty=False, on_request=False)
    miner.wait()
    assert miner.sought is None
    miner.request()
    miner.wait(20)
    miner.find()
    assert miner.node.chain.head.number == 1
    miner.wait(20)
    assert miner.sought is None


def test_request_for_a_block_is_refused_where_it_makes_none() -> None:
    with pytest.raises(Refused, match="does not mine") as refused:
        Miner(active=False).request()
    assert refused.value.reason == "not-active"
    with pytest.raises(Refused, match="pbft makes blocks by votes"):
        Cluster().start(0).node(0).request_block(START)


def test_claims_of_many_peers_neither_stop_a_miner_nor_make_it_say_that_it_is_behind() -> None:
    miner = Miner()
    miner.hear(1, 0)
    for peer in range(2, 30):
        miner.hear(peer, 10**9)
    assert miner.node.view.facts().highest == 0
    assert miner.node.view.syncing() is None
    miner.request()
    miner.wait()
    assert miner.sought is not None


def test_miner_waits_for_what_its_only_peer_claims_until_that_has_failed_to_show_it() -> None:
    miner = Miner()
    miner.hear(1, 1_000)
    assert miner.node.view.facts().highest == 1_000
    with pytest.raises(Refused, match="still fetching"):
        miner.request()
    miner.wait(10)
    miner.hear(1, 1_000)
    miner.request()
