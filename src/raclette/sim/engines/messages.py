"""Message types at engine fidelity."""

from dataclasses import dataclass
from enum import Enum
from typing import Any, NamedTuple

from raclette.chain.block import Block
from raclette.engine.vote_counting import VoteInfo


class Policy(Enum):
    """Delivery policy for a kind of message (see `delivery`)."""

    EVERY = "every"
    FIRST = "first"
    QUORUM = "quorum"


@dataclass(slots=True)
class Envelope:
    """An engine's message with the data that is the same for all receivers.

    `content` is 63 bits of its hash; `size` includes overhead and block body; `pair` is (sender's id, message).
    `ballot` is set for counted votes, `is_word` for messages that are relayed to nodes without a link to the sender
    (`delivery.VoteForwarding`).
    """

    sender: int
    message: Any
    kind: str
    size: int
    content: int
    pair: tuple[bytes, Any]
    policy: Policy = Policy.EVERY
    ballot: VoteInfo | None = None
    gossip: bool = False
    is_word: bool = False


class BlockRequest(NamedTuple):
    """Request for a block and the ancestors that the sender lacks."""

    block_hash: bytes


class BlockResponse(NamedTuple):
    """Blocks with their certificates, oldest first; none if the sender lacks the requested block."""

    block_hash: bytes
    blocks: tuple[tuple[Block, bytes], ...]


# Bytes of a request, and of a response besides its blocks: one hash and a kind.
QUESTION_BYTES = 40
# Blocks in one answer; an engine that lacks more asks again.
ANSWER_BLOCKS_MAX = 64
