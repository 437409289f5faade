"""HotStuff-2 message types.

`@message` makes a frozen dataclass whose encoding follows from its fields. A `Word` is a signed message with a field
`round`, here the view; a `BlockWord` also carries a block. A `Note` is unsigned. A `Quorum[X]` is a certificate: one
message X (its `word`) with the signatures of a quorum. HS-n are rules of spec/hotstuff.md.
"""

from raclette.chain.header import Header
from raclette.protocols.kit import BlockWord, Hash, Note, Quorum, Word, message


@message
class Vote(Word):
    """HS-4: a vote, sent to this view's leader and the next. `below` is the view of the proposal's certificate."""

    # Fewer votes than a quorum have no effect, so they may be delivered in one batch.
    needs_quorum = True
    block_hash: Hash
    below: int


@message
class Proposal(BlockWord):
    """HS-5: the leader's block. `below` certifies its parent, and is None if that is the chain's starting block."""

    below: Quorum[Vote] | None


@message
class Again(Word):
    """HS-6: re-proposal of the certified block, which finalises it when there is nothing new to order."""

    # Tells protocol-independent code that this is a proposal, although it carries no block.
    proposes = True
    below: Quorum[Vote]

    @property
    def refers_to(self) -> Vote:
        """The vote from which protocol-independent code reads this message's block."""
        return self.below.word


@message
class Timeout(Word):
    """HS-7: the view has timed out at the sender."""


@message
class Standpoint(Note):
    """HS-8: the sender's highest vote certificate and last timeout certificate."""

    high: Quorum[Vote] | None
    timeouts: Quorum[Timeout] | None


@message
class Decision(Note):
    """HS-9: a proof of finality: certificates of two consecutive views, which finalise the first one's block.

    If `second` certifies a child of that block, `child` is its header; if it certifies the same block, None.
    """

    first: Quorum[Vote]
    second: Quorum[Vote]
    child: Header | None

    @property
    def refers_to(self) -> Vote:
        """The vote from which protocol-independent code reads this message's view and block."""
        return self.first.word
