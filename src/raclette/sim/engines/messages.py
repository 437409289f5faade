"""Message types at engine fidelity, where the simulator runs consensus engines without whole nodes."""

from dataclasses import dataclass
from enum import Enum
from typing import Any, NamedTuple

from raclette.chain.block import Block
from raclette.engine.vote_counting import VoteInfo


class Policy(Enum):
    """Delivery policy for a kind of message (see `delivery`)."""

    EVERY = "every"  # the engine receives each copy
    FIRST = "first"  # it receives only the first copy with the same content
    QUORUM = "quorum"  # votes are held back, and delivered together when their count reaches a threshold


@dataclass(slots=True)
class Envelope:
    """An engine's message, or a block request or response, with the data that is the same for all receivers."""

    sender: int  # the index of the node that sent it first
    message: Any
    kind: str
    size: int  # in bytes, with the frame's overhead and any block body
    content: int  # 63 bits of the hash of the message, or of the requested block
    pair: tuple[bytes, Any]  # (the sender's node id, the message)
    policy: Policy = Policy.EVERY
    ballot: VoteInfo | None = None  # set for a vote that is counted under `Policy.QUORUM`
    gossip: bool = False  # whether it is flooded to all nodes
    # Whether the sender is its author, and neighbours relay it to nodes without a link to the sender.
    is_word: bool = False


class BlockRequest(NamedTuple):
    """Request for a block and the ancestors that the sender lacks."""

    block_hash: bytes


class BlockResponse(NamedTuple):
    """Blocks with their certificates, oldest first; none if the sender lacks the requested block."""

    block_hash: bytes
    blocks: tuple[tuple[Block, bytes], ...]


# Bytes of a request, and of a response besides its blocks: one hash and a kind.
REQUEST_BYTES = 40
# Blocks in one answer; an engine that lacks more asks again.
ANSWER_BLOCKS_MAX = 64
