"""Nested engines: the interface through which an outer engine controls the blocks of an inner BFT engine.

An *engine* is a consensus protocol's state machine. A *frame* is the outer engine as the inner one sees it, and a
*mark* is the data that the outer engine puts into each block's header.

The outer engine elects a committee (by proof of work, say) and starts a new inner engine for each committee's period.
Each inner engine gets its own view of the chain (`ChainView`), with its own chain id, first block and pending
transactions. Votes and certificates do not carry over to the next period, and undecided blocks must be proposed again.
Reconfiguring a running engine instead would need a separate design and proof for each BFT protocol. A member that wins
several seats casts one weighted vote: separate identities would multiply its messages and signatures.

The mark is in `mix_hash` and nonce: every header has them, BFT chains leave them at zero, and every vote covers them. A
syncing node could not verify a mark that is only in messages, and a new header field would burden all chains.

The frames of honest nodes may disagree for a while. A frame that cannot judge a block yet raises `NotYet`. The inner
engine then keeps the proposal and asks again at each event until the leader times out, so a mark that stays undecidable
wastes one leader's turn. When the outer engine learns something new, it must send the inner one an event (such as
`Pending`) to trigger that retry. All nodes must eventually agree on a block that `wanted` asked for, and a definite
rejection must be the same at every node.
"""

from typing import NamedTuple, Protocol

from raclette.chain.block import Block
from raclette.chain.header import ZERO_NONCE, Header
from raclette.primitives.errors import InvalidHeader
from raclette.primitives.hashing import ZERO_HASH


class Mark(NamedTuple):
    """The outer engine's header fields: 32 and 8 bytes."""

    mix_hash: bytes = ZERO_HASH
    nonce: bytes = ZERO_NONCE


UNMARKED = Mark()


class Frame(Protocol):
    """The outer engine as the inner one sees it. It is called during event handling and must not change the caller."""

    def mark(self, parent: Header, now: int) -> Mark:
        """Return the mark of a new block on `parent`. `now` is the event's time in nanoseconds."""

    def check(self, header: Header, parent: Header, now: int) -> None:
        """Check the mark of an otherwise valid header. Raises InvalidHeader("header-seal"), NotYet if undecidable."""

    def worth(self, block: Block) -> bool:
        """Return whether the block is allowed, empty or not; the same at every node. Raises NotYet if it is early."""

    def wanted(self, parent: Header) -> bool:
        """Return whether a block on `parent` is wanted without pending transactions. Called at every event."""


class StandaloneFrame:
    """The frame of an engine that is not nested: zero marks, and no empty blocks."""

    def mark(self, parent: Header, now: int) -> Mark:
        return UNMARKED

    def check(self, header: Header, parent: Header, now: int) -> None:
        if header.mix_hash != ZERO_HASH or header.nonce != ZERO_NONCE:
            raise InvalidHeader("header-seal", "a block of this protocol carries no proof of work")

    def worth(self, block: Block) -> bool:
        return bool(block.transactions)

    def wanted(self, parent: Header) -> bool:
        return False


ALONE = StandaloneFrame()

__all__ = ["ALONE", "UNMARKED", "Frame", "Mark", "StandaloneFrame"]
