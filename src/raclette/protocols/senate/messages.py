"""The immutable messages of the senate protocol (spec/senate.md).

Senate is proof of stake with PBFT's voting, run for one height at a time:

1. The stakeholders (*holders*) draw lottery tickets, and announce them (`Entry`).
2. Those with the best tickets (*directors*) each build a block (`Candidate`).
3. Voting *seats* are drawn by stake; their owners are the *senators*. The round's leader, a senator, picks a block
   (`Proposal`). A quorum of seats for `Prepare` *locks* it, and one for `Commit` makes it final (`Committed`).
4. If a round stalls, a quorum for `Timeout` starts the next, whose leader must propose their highest lock, if any.

The node verifies a message's `claims()` before the engine sees it. A `Claim` is a signature with its author and digest;
a `Lot` is the same for an output of a verifiable random function (VRF). Fields that several messages have:

- `sender` is the author's node id, and `claim` the author's signature. Its seats are read from the chain's state.
- `proof` holds all claims of the message, including `claim` if it has one.
- `block` is the body of `header`. It travels separately, and is None until `with_block` attaches it.
- `kind` is the name of the message's type.
"""

from dataclasses import dataclass, replace
from typing import ClassVar, NamedTuple

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.primitives.signing import Claim, Lot
from raclette.protocols.certified import ElectedDecided

# Pairs of (node id, signature), sorted by node id.
Votes = tuple[tuple[bytes, bytes], ...]


class Lock(NamedTuple):
    """PREPAREs of a quorum of seats for `block_hash` in `round`: (node, signature), nodes ascending and distinct."""

    round: int
    block_hash: bytes
    votes: Votes


class Excuse(NamedTuple):
    """One TIMEOUT inside a justification: enough to verify its signature, without the votes of its lock."""

    sender: bytes
    lock_rank: int  # the lock's round plus 1, or 0 without a lock
    lock_hash: bytes  # the locked block's hash, or b"" without a lock
    signature: bytes


class Justification(NamedTuple):
    """Proof that `round` may begin: TIMEOUTs of a quorum of seats for the previous round."""

    round: int
    excuses: tuple[Excuse, ...]  # sorted by sender
    lock: Lock | None  # of the highest round that an excuse names; None if none has a lock


@dataclass(frozen=True, slots=True)
class Entry:
    """ENTRY: a holder's ticket in the directors' lottery of this height."""

    height: int
    # The height's shared random value, from which each holder's VRF derives its ticket.
    seed: bytes
    sender: bytes
    ticket: Lot
    kind: ClassVar[str] = "entry"

    def claims(self) -> tuple[Claim, ...]:
        """Return the ticket's VRF proof."""
        return (self.ticket,)


@dataclass(frozen=True, slots=True)
class Candidate:
    """A director's block."""

    header: Header
    sender: bytes
    claim: Claim
    lots: tuple[Lot, Lot]  # the director's ticket, and its draw for the next height's seed
    block: Block | None = None
    kind: ClassVar[str] = "candidate"

    def claims(self) -> tuple[Claim, ...]:
        """Return the director's signature, its ticket and the lot for the next seed."""
        return (self.claim, *self.lots)

    def with_block(self, block: Block) -> Candidate:
        """Return a copy with the block body attached."""
        return replace(self, block=block)


@dataclass(frozen=True, slots=True)
class Proposal:
    """A round leader's proposal of a director's block, with a justification above round 0.

    `director_signature` is copied from the `Candidate`; it is b"" if the block is that of the justification's lock.
    """

    round: int
    header: Header
    justification: Justification | None
    director_signature: bytes
    sender: bytes
    claim: Claim
    proof: tuple[Claim, ...]
    block: Block | None = None
    kind: ClassVar[str] = "proposal"

    def claims(self) -> tuple[Claim, ...]:
        """Return the signatures of leader and director, the header's two lots, and the justification's signatures."""
        return self.proof

    def with_block(self, block: Block) -> Proposal:
        """Return a copy with the block body attached."""
        return replace(self, block=block)


@dataclass(frozen=True, slots=True)
class Vote:
    """Base of `Prepare` and `Commit`: a senator's vote for a block at (height, round)."""

    height: int
    round: int
    block_hash: bytes
    sender: bytes
    claim: Claim
    kind: ClassVar[str] = "vote"

    def claims(self) -> tuple[Claim, ...]:
        """Return the author's signature."""
        return (self.claim,)


@dataclass(frozen=True, slots=True)
class Prepare(Vote):
    """PREPARE: the sender has validated the proposal."""

    kind: ClassVar[str] = "prepare"


@dataclass(frozen=True, slots=True)
class Commit(Vote):
    """COMMIT: the sender is locked on the block, which a quorum has prepared."""

    kind: ClassVar[str] = "commit"


@dataclass(frozen=True, slots=True)
class Timeout:
    """TIMEOUT: the sender stops voting in this round and shows its lock of the latest round, if it has any."""

    height: int
    round: int
    lock: Lock | None
    sender: bytes
    claim: Claim
    proof: tuple[Claim, ...]
    kind: ClassVar[str] = "timeout"

    def claims(self) -> tuple[Claim, ...]:
        """Return the author's signature and those of the lock."""
        return self.proof

    @property
    def excuse(self) -> Excuse:
        """This TIMEOUT in the form that a justification holds."""
        rank, lock_hash = (self.lock.round + 1, self.lock.block_hash) if self.lock is not None else (0, b"")
        return Excuse(self.sender, rank, lock_hash, self.claim.signature)


@dataclass(frozen=True, slots=True)
class RoundChange:
    """Justification of the current round, for a lagging node."""

    height: int
    justification: Justification
    proof: tuple[Claim, ...]
    kind: ClassVar[str] = "round-change"

    def claims(self) -> tuple[Claim, ...]:
        """Return the signatures of the TIMEOUTs and the lock."""
        return self.proof


@dataclass(frozen=True, slots=True)
class Committed(ElectedDecided):
    """Announcement of a block with a quorum of COMMITs; the claims begin with the director's lots.

    `Decided` supplies the fields: the header, its encoded certificate, and the signatures in that certificate.
    """

    kind: ClassVar[str] = "committed"


@dataclass(frozen=True, slots=True)
class Inquiry:
    """INQUIRY: a stalled node's request for the final block of this height."""

    height: int
    kind: ClassVar[str] = "inquiry"

    def claims(self) -> tuple[Claim, ...]:
        """Return no signatures: a request decides nothing."""
        return ()


type SenateMessage = Entry | Candidate | Proposal | Prepare | Commit | Timeout | RoundChange | Committed | Inquiry
