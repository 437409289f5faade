"""Messages of the ballot protocol, in which miners propose candidate blocks and stakeholders elect one.

A miner sends a `Candidate`, voters answer with a `Vote`, and `Elected` announces the winner. `Ballots` and `Question`
repair losses. `height` and `number` both mean the candidate's block number; a height may take several rounds, from 0.
Only votes are signed. The other messages need no author: they rest on votes or proof of work, or assert nothing.

Each message lists its *claims*: the (signer, digest, signature) triples that the node verifies before the engine sees
it. A `certificate` is the encoded set of votes that elected a block, and `proof` holds the claims of those votes, which
the decoder (`ballot.codec`) derives from it, so a peer cannot make the two differ. Valid signatures do not yet prove an
election: the engine still counts the votes. BAL-n are rules of spec/ballot.md.
"""

from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import ClassVar

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.primitives.errors import Misuse
from raclette.primitives.signing import Claim, digest_of

_DOMAIN = "raclette/ballot/vote"


def vote_digest(chain_id: int, height: int, round_number: int, block_hash: bytes) -> bytes:
    """Return the 32 bytes that a vote signs (BAL-17). The block hash commits to the parent."""
    return digest_of(_DOMAIN, chain_id, height, round_number, block_hash)


@dataclass(frozen=True, slots=True)
class Vote:
    """One voter's vote for a candidate at (height, round). The voter is the claim's author.

    The claim's digest must be the `vote_digest` of these fields. A blank vote names the candidates' parent instead.
    """

    height: int
    round: int
    block_hash: bytes
    claim: Claim
    kind: ClassVar[str] = "vote"

    @property
    def voter(self) -> bytes:
        """The voter's node id."""
        return self.claim.author

    def claims(self) -> tuple[Claim, ...]:
        """Return the voter's signature."""
        return (self.claim,)


@dataclass(frozen=True, slots=True)
class Ballots:
    """Retransmitted votes of one height. Unlike a certificate's, they need not elect anything."""

    votes: tuple[Vote, ...]
    kind: ClassVar[str] = "ballots"

    def claims(self) -> tuple[Claim, ...]:
        """Return every voter's signature."""
        return tuple(vote.claim for vote in self.votes)


@dataclass(frozen=True, slots=True)
class Candidate:
    """A mined block that stands for election, with its parent's certificate (BAL-12).

    `certificate` and `proof` are empty if the parent is genesis, which needs no election. The body travels separately:
    `block` is None after decoding, until the node has the body and calls `with_block`.
    """

    header: Header
    certificate: bytes
    proof: tuple[Claim, ...]
    block: Block | None = None
    kind: ClassVar[str] = "candidate"

    def claims(self) -> tuple[Claim, ...]:
        """Return the signatures in the parent's certificate."""
        return self.proof

    def vouched(self, certificate_of: Callable[[bytes], bytes]) -> Candidate:
        """Return a copy for encoding, with the parent's certificate that this node has stored, if any (BAL-12)."""
        return replace(self, certificate=certificate_of(self.header.parent_hash), proof=())

    def with_block(self, block: Block) -> Candidate:
        """Return a copy with the body attached. Raises Misuse if it belongs to another header."""
        if block.hash != self.header.hash:
            raise Misuse("with_block got the wrong block; pass the block whose header this message contains")
        return replace(self, block=block)


@dataclass(frozen=True, slots=True)
class Elected:
    """Election result. Unlike in `Candidate`, the certificate is that of the named block itself, and never empty."""

    number: int
    block_hash: bytes
    certificate: bytes
    proof: tuple[Claim, ...]
    kind: ClassVar[str] = "elected"

    def claims(self) -> tuple[Claim, ...]:
        """Return the voters' signatures."""
        return self.proof


@dataclass(frozen=True, slots=True)
class Question:
    """Request for the missing certificate of an elected block's ancestor; answered with `Elected` or not at all."""

    number: int
    block_hash: bytes
    kind: ClassVar[str] = "question"

    def claims(self) -> tuple[Claim, ...]:
        """Return no signatures: anyone may ask, since answers are rate-limited."""
        return ()
