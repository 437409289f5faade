"""Base class of forgers for protocols with numbered replicas."""

from abc import ABC, abstractmethod
from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from raclette.chain.block import Block
from raclette.engine.message import Message
from raclette.node.host import Transmit
from raclette.node.node import Node
from raclette.primitives.randomness import Random
from raclette.sim.liars.forging.craft import send_directly, spoilt


class NumberedForger(ABC):
    """Forger of replica number `me`, which is None for a node without a vote."""

    def __init__(self, node: Node, me: int | None) -> None:
        self.node = node
        self.me = me
        self.hashes: dict[bytes, None] = {}

    def wrap(self, peers: Sequence[bytes], message: Message) -> Transmit:
        """Encode a message as the inner node would."""
        return send_directly(self.node, peers, message)

    def is_ours(self, message: Message) -> bool:
        """Return whether this replica is the message's author and does not merely relay it."""
        return getattr(message, "sender", self.me) == self.me

    @abstractmethod
    def signed(self, message: Message) -> Message | None:
        """Sign `message` again; return None if this replica cannot sign it."""

    def with_block(self, proposal: Any, block: Block) -> Message | None:
        """Return the proposal with another block, signed."""
        return self.signed(replace(proposal, header=block.header, block=block))

    def with_spoilt_block(self, proposal: Any, random: Random) -> Message | None:
        """Return the proposal with one header field changed, signed."""
        if proposal.block is None:
            return None
        hashes = tuple(self.hashes)
        known = {"timestamp": (), "number": (), "gas_used": (), "parent_hash": hashes, "state_root": ()}
        return self.with_block(proposal, spoilt(proposal.block, known, random))
