"""PBFT message types, all immutable. codec.py encodes them, and spec/pbft.md has the protocol's rules.

A *view* is the reign of one leader, the *primary*, and spans many heights (block numbers). The primary proposes a block
in a `PrePrepare`. A quorum of `Prepare`s for it is a *prepared certificate*, and a quorum of `Commit`s makes it final,
which `Committed` announces. A quorum of `CheckpointVote`s makes a checkpoint *stable*, so that older votes can be
dropped. `ViewChange` and `NewView` replace the primary, and `Status` recovers lost messages.

A `Claim` is a signature with its author and digest. The node verifies all `claims()` of a message before the engine
sees it. The field `claim` is the author's own signature; `proof` has that one and all nested ones. `sender` is the
author's replica number, not the delivering peer. These classes check nothing: whoever builds a message must keep
`claim` and `proof` in step with its other fields, as the codec does.
"""

from dataclasses import dataclass, field
from typing import ClassVar

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.primitives.signing import Claim
from raclette.protocols.certified import Decided
from raclette.protocols.pbft.quorum import Certificate
from raclette.protocols.pbft.statement import Statement


@dataclass(frozen=True, slots=True)
class Vote:
    """Base of the two *phases*, PREPARE and COMMIT. The first three fields are those of `Statement`, in its order."""

    view: int
    height: int
    block_hash: bytes
    sender: int
    claim: Claim
    # (sender, signature), built once and shared by the certificates of all replicas in a process.
    signed: tuple[int, bytes] = field(init=False, repr=False, compare=False)
    kind: ClassVar[str] = "vote"

    def __post_init__(self) -> None:
        object.__setattr__(self, "signed", (self.sender, self.claim.signature))  # the class is frozen

    @property
    def statement(self) -> Statement:
        """The signed fields. Two votes of a phase have equal statements exactly if their claims have equal digests."""
        return Statement(self.view, self.height, self.block_hash)

    def claims(self) -> tuple[Claim, ...]:
        """Return the author's signature."""
        return (self.claim,)


@dataclass(frozen=True, slots=True)
class Prepare(Vote):
    """PREPARE: the sender accepts the primary's proposal."""

    kind: ClassVar[str] = "prepare"
    is_deciding_vote: ClassVar[bool] = False


@dataclass(frozen=True, slots=True)
class Commit(Vote):
    """COMMIT: the sender holds a prepared certificate for the block."""

    kind: ClassVar[str] = "commit"


@dataclass(frozen=True, slots=True)
class PrePrepare:
    """PRE-PREPARE: the primary's PREPARE with the proposed block attached.

    `claim` is that PREPARE's signature. It also binds the block: it signs the header's hash, which commits to the body.
    """

    view: int
    header: Header
    sender: int
    claim: Claim
    # The codec encodes only the header, so this is None until the node attaches the body with `with_block`.
    block: Block | None = None
    kind: ClassVar[str] = "pre-prepare"

    @classmethod
    def of(cls, vote: Prepare, header: Header, block: Block | None = None) -> PrePrepare:
        """Return the proposal that consists of the primary's PREPARE and the header that it names."""
        return cls(vote.view, header, vote.sender, vote.claim, block)

    def claims(self) -> tuple[Claim, ...]:
        """Return the primary's signature."""
        return (self.claim,)

    def with_block(self, block: Block) -> PrePrepare:
        """Return a copy with the block body attached."""
        return type(self)(self.view, self.header, self.sender, self.claim, block)  # unchecked: it must match `header`

    @property
    def vote(self) -> Prepare:
        """The primary's PREPARE in it."""
        return Prepare(self.view, self.header.number, self.header.hash, self.sender, self.claim)


@dataclass(frozen=True, slots=True)
class CheckpointVote:
    """CHECKPOINT: the sender has executed all blocks up to this one."""

    height: int
    block_hash: bytes
    sender: int
    claim: Claim
    kind: ClassVar[str] = "checkpoint"

    def claims(self) -> tuple[Claim, ...]:
        """Return the author's signature."""
        return (self.claim,)


@dataclass(frozen=True, slots=True)
class ViewChange:
    """VIEW-CHANGE: the sender has left all views below `view`.

    It shows the sender's stable checkpoint and its prepared certificate of highest (view, height), if it has them.
    """

    view: int
    checkpoint: Certificate | None
    prepared: Certificate | None
    sender: int
    claim: Claim
    proof: tuple[Claim, ...]
    kind: ClassVar[str] = "view-change"

    def claims(self) -> tuple[Claim, ...]:
        """Return the author's signature and those of both certificates."""
        return self.proof


@dataclass(frozen=True, slots=True)
class NewView:
    """NEW-VIEW: the primary's proof that a quorum moved to `view`.

    Each replica derives from the VIEW-CHANGEs the block that the view's first proposal must extend.
    """

    view: int
    view_changes: tuple[ViewChange, ...]
    sender: int
    claim: Claim
    proof: tuple[Claim, ...]
    kind: ClassVar[str] = "new-view"

    def claims(self) -> tuple[Claim, ...]:
        """Return the primary's signature and all contained ones, without duplicates."""
        return self.proof


@dataclass(frozen=True, slots=True)
class Committed(Decided):
    """Proof that a block is final, not a vote. `Decided` supplies header and certificate, a quorum of COMMITs."""

    kind: ClassVar[str] = "committed"


@dataclass(frozen=True, slots=True)
class Status:
    """STATUS: unsigned progress report to direct peers, which answer with what the sender lacks."""

    view: int
    # False during a view change: the sender has left the earlier views, but still waits to enter `view`.
    active: bool
    # Heights of the sender's last final block, of the last block it accepted in the view, and of its low watermark.
    # It has dropped the votes up to `low`, normally its stable checkpoint, and votes only in a window above that.
    final: int
    tip: int
    low: int
    kind: ClassVar[str] = "status"

    def claims(self) -> tuple[Claim, ...]:
        """Return no signatures: a false status only costs a bounded answer."""
        return ()


type PbftMessage = PrePrepare | Prepare | Commit | CheckpointVote | ViewChange | NewView | Committed | Status
