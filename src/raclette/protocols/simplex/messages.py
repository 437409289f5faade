"""The immutable messages of Simplex (spec/simplex.md).

An *iteration* is one leader's turn. It ends with a *notarization*: a quorum of votes for the leader's block, or for the
*dummy* block, which skips the iteration. A vote's `phase` names the certificate that it counts towards.

A notarized block is not yet final: its iteration may have a notarized dummy too. It becomes final with a quorum of
FINALIZEs, which rules that out, since no honest replica sends both FINALIZE and DUMMY in one iteration. Skipped
iterations add no block, so an iteration is not a height.

A `Claim` is a signature with its author and digest. The node verifies all `claims()` of a message before the engine
sees it, and a field `proof` holds them precomputed. `sender` is the author's replica number, not the delivering peer.
"""

from dataclasses import dataclass, replace
from typing import ClassVar

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.primitives.signing import Claim
from raclette.protocols.certified import Decided
from raclette.protocols.simplex.statements import DUMMY_HASH, Certificate, Phase, iteration_of


@dataclass(frozen=True, slots=True)
class Vote:
    """Base of VOTE, DUMMY and FINALIZE: one replica's signed statement. Only the subclasses have a `phase`."""

    iteration: int
    block_hash: bytes
    sender: int
    claim: Claim
    kind: ClassVar[str] = "statement"
    phase: ClassVar[Phase]

    def claims(self) -> tuple[Claim, ...]:
        """Return the author's signature."""
        return (self.claim,)


@dataclass(frozen=True, slots=True)
class BlockVote(Vote):
    """VOTE: the leader proposed this block, and it extends a notarized chain."""

    kind: ClassVar[str] = "vote"
    phase: ClassVar[Phase] = Phase.NOTARIZED


@dataclass(frozen=True, slots=True)
class DummyVote(Vote):
    """DUMMY: the iteration timed out, and the sender will not finalize it. `block_hash` is DUMMY_HASH."""

    kind: ClassVar[str] = "dummy"
    phase: ClassVar[Phase] = Phase.DUMMY


@dataclass(frozen=True, slots=True)
class FinalizeVote(Vote):
    """FINALIZE: the block is notarized, and the sender never votes DUMMY in its iteration."""

    kind: ClassVar[str] = "finalize"
    phase: ClassVar[Phase] = Phase.FINALIZED


VOTES: dict[Phase, type[Vote]] = {kind.phase: kind for kind in (BlockVote, DummyVote, FinalizeVote)}


def make_vote(phase: Phase, iteration: int, block_hash: bytes, sender: int, claim: Claim) -> Vote:
    """Build a vote of the class for `phase`. A DUMMY ignores `block_hash`, so its `claim` must sign DUMMY_HASH."""
    return VOTES[phase](iteration, DUMMY_HASH if phase is Phase.DUMMY else block_hash, sender, claim)


@dataclass(frozen=True, slots=True)
class Proposal:
    """The leader's block and its vote for it, with certificates for the parent and the skipped iterations."""

    header: Header
    sender: int
    claim: Claim
    certificates: tuple[Certificate, ...]
    proof: tuple[Claim, ...]  # `claim`, and one claim for each vote in `certificates`
    # The body travels separately, so this is None until the node attaches it with `with_block`.
    block: Block | None = None
    kind: ClassVar[str] = "proposal"

    def claims(self) -> tuple[Claim, ...]:
        """Return the leader's signature and those of the notarizations."""
        return self.proof

    def with_block(self, block: Block) -> Proposal:
        """Return a copy with the block body attached."""
        return replace(self, block=block)

    @property
    def iteration(self) -> int:
        """The proposal's iteration; the codec rejects headers without one."""
        return iteration_of(self.header)

    @property
    def vote(self) -> BlockVote:
        """The leader's VOTE. `claim` signs an ordinary VOTE, so it counts towards the notarization as it is."""
        return BlockVote(self.iteration, self.header.hash, self.sender, self.claim)


@dataclass(frozen=True, slots=True)
class Notarized:
    """Relayed notarization of a block or of the dummy, which moves replicas past the certificate's iteration."""

    certificate: Certificate
    proof: tuple[Claim, ...]
    kind: ClassVar[str] = "notarization"

    @property
    def refers_to(self) -> Certificate:
        """The part from which protocol-independent code reads this message's iteration and block."""
        return self.certificate

    def claims(self) -> tuple[Claim, ...]:
        """Return the quorum's signatures."""
        return self.proof


@dataclass(frozen=True, slots=True)
class Finalized(Decided):
    """Announcement of a final block. `Decided` supplies the header and the certificate, a quorum of FINALIZEs."""

    kind: ClassVar[str] = "finalized"


@dataclass(frozen=True, slots=True)
class Status:
    """STATUS: unsigned progress report to direct peers, which answer with what the sender lacks.

    All fields are iterations of the sender: `iteration` is its current one, and `final` that of its last final block.
    `gap` is the first after `final` for which it has no notarization; it equals `iteration` if none is missing.
    """

    iteration: int
    final: int
    gap: int
    kind: ClassVar[str] = "status"

    def claims(self) -> tuple[Claim, ...]:
        """Return no signatures: a false status only costs a bounded answer."""
        return ()


type SimplexMessage = Proposal | Vote | Notarized | Finalized | Status
