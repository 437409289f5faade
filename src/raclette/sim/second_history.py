"""A second certified history, made with the keys of the validators of genesis, and the peer that serves it.

This is a long-range attack: validators sign another past, whose certificates are valid. `checkers/trust.py` stages it
against a node whose operator has named a *trusted block*. Before such a node imports anything, it asks a peer for the
*proof of the past*: the headers that link its own last final block to the trusted one (`node/trusted_block.py`). A
*liar* is a Byzantine node, and a *frame* is an encoded message.
"""

from collections.abc import Sequence
from dataclasses import replace
from typing import Literal, NamedTuple, cast

from raclette.chain.header import Header
from raclette.chain.ledger import Transaction
from raclette.node import wire
from raclette.node.config import NodeConfig
from raclette.node.host import Connected, Delivered, HostEffect, Lane, NodeEvent, Transmit
from raclette.node.node import Node
from raclette.node.sync import GetHeaders, Headers
from raclette.node.trusted_block import FIRST_REQUEST
from raclette.primitives.signing import Signer, Verifier
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.sim.liars import Liar
from raclette.sim.network import Frame
from raclette.sim.topology import full_mesh
from raclette.sim.world import World, WorldSetup
from raclette.store.memory import MemoryStore

# How a liar answers a request for the proof of the past: not at all, with the true headers, with false ones, or with
# false ones below the trusted header.
type Answer = Literal["none", "true", "false", "spliced"]
# Virtual time between two polls of `make_history`, and after which it gives up.
_SLICE_NS, _MAKING_NS_MAX = 100 * MILLISECOND, 10 * SECOND


class History(NamedTuple):
    """The `store` of a node that has followed a history, and the `frames` that it received meanwhile."""

    store: MemoryStore
    frames: Sequence[Frame] = ()


def make_history(
    follower: NodeConfig, signers: Sequence[Signer], transactions: Sequence[Transaction], verifier: Verifier, epoch: int
) -> History:
    """Run a separate simulation in which `signers` finalise a block 1, after these transactions were submitted.

    Clocks start at `epoch` (ns since 1970). The result is the history of node 0, which has the config `follower`.
    """
    configs = [follower, *(replace(follower, signer=signer, active=True) for signer in signers)]
    setup = WorldSetup(full_mesh(len(configs)), epoch=epoch)
    world = World(setup, lambda index, store: Node(configs[index], store), verifier)
    frames: list[Frame] = []

    def record_frame(frame: Frame) -> Sequence[Frame]:
        if frame.receiver == 0 and frame.kind != "status":
            frames.append(frame)
        return (frame,)

    world.tamper = record_frame  # this hook sees each frame on arrival
    # Let the links come up.
    world.run_until(2 * _SLICE_NS)
    for transaction in transactions:
        world.submit(1, transaction)
    while not cast(Node, world.hosts[0].node).chain.finalized.number and world.kernel.now < _MAKING_NS_MAX:
        world.run_until(world.kernel.now + _SLICE_NS)
    return History(world.hosts[0].store, frames)


class SecondHistory(Liar):
    """Byzantine peer that advertises a height above the trusted block, but serves the second history.

    `node` holds that history. `true` has the real chain's headers from block 0 to the trusted block.
    """

    def __init__(self, node: Node, frames: Sequence[Frame], true: Sequence[Header], answers: list[Answer]) -> None:
        """Answer successive requests for the proof as `answers` says; the last entry repeats."""
        super().__init__(node)
        self._node, self._frames, self._true_headers, self._answers = node, frames, true, answers

    def handle(self, event: NodeEvent) -> tuple[HostEffect, ...]:
        """Answer requests for the proof of the past, and repeat the history's frames to a new peer."""
        if isinstance(event, Delivered):
            query = event.parcel.content
            # Request ids from `FIRST_REQUEST` on are those of the proof.
            if isinstance(query, GetHeaders) and query.request >= FIRST_REQUEST:
                return self._answer_proof_request(event.peer, query)
        effects = super().handle(event)
        if isinstance(event, Connected):
            effects += tuple(
                Transmit((event.peer,), Lane(frame.lane), frame.payload, frame.kind) for frame in self._frames
            )
        return effects

    def alter_effects(self, now: int, effects: tuple[HostEffect, ...]) -> tuple[HostEffect, ...]:
        """Rewrite the node's outgoing status messages to claim twice the length of the true chain."""
        height = 2 * len(self._true_headers)
        status = wire.encode_status(wire.Status(self._node.chain.head.hash, height, weight=height, finalized=height))
        return tuple(
            effect._replace(frame=status) if isinstance(effect, Transmit) and effect.kind == "status" else effect
            for effect in effects
        )

    def _answer_proof_request(self, peer: bytes, query: GetHeaders) -> tuple[HostEffect, ...]:
        answer = self._answers.pop(0) if len(self._answers) > 1 else self._answers[0]
        # The locator lists hashes of blocks that the requester has.
        start = next((header.number for header in self._true_headers if header.hash in query.locator), None)
        if answer == "none" or start is None:
            return ()
        headers = list(self._true_headers[start:])
        # Replace the headers after the common one with those of the second history, or invented ones beyond its end.
        # "spliced" keeps the last header, which is the trusted one.
        false_end = len(headers) - 1 if answer == "spliced" else len(headers)
        for index in range(1, false_end) if answer != "true" else ():
            made_up = replace(headers[index], parent_hash=headers[index - 1].hash, timestamp=0)
            headers[index] = self._node.chain.canonical(made_up.number) or made_up
        # The answer begins after the common header, and has no certificates.
        proof = Headers(query.request, tuple((header, b"") for header in headers[1:][: query.count]))
        return (Transmit((peer,), Lane.BLOCKS, wire.encode_headers(proof), "headers"),)
