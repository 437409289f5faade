"""PBFT committee, the digests that replicas sign, and quorum certificates.

The *committee* is the numbered list of replicas. A replica's voting weight is its number of *seats*, and the inherited
`turns` lists the primaries of one rotation, one entry per seat. A *statement* is the (view, height, block hash) that a
vote signs. PBFT-n are rules of spec/pbft.md.
"""

from functools import lru_cache
from typing import NamedTuple

from raclette.primitives.signing import digest_of
from raclette.protocols import committee
from raclette.protocols.pbft.statement import Statement

# Cached: a replica needs the same digest for its own vote and for every other replica's.
_digest_of_vote = lru_cache(maxsize=256)(digest_of)


class Committee(committee.Committee):
    """Committee with PBFT's primary rotation and message digests (PBFT-1, PBFT-75)."""

    __slots__ = ()

    def primary(self, view: int) -> int:
        """Return the primary of `view`: round robin by seats (PBFT-2, PBFT-75)."""
        return self.turns[view % self.seats]

    def prepare_digest(self, statement: Statement) -> bytes:
        """Return the digest that a PREPARE or PRE-PREPARE signs (PBFT-3)."""
        return _digest_of_vote("raclette/pbft/prepare", self.chain_id, *statement)

    def commit_digest(self, statement: Statement) -> bytes:
        """Return the digest that a COMMIT signs."""
        return _digest_of_vote("raclette/pbft/commit", self.chain_id, *statement)

    def checkpoint_digest(self, height: int, block_hash: bytes) -> bytes:
        """Return the digest that a CHECKPOINT signs. The block hash commits to the state."""
        return _digest_of_vote("raclette/pbft/checkpoint", self.chain_id, height, block_hash)

    def view_change_digest(self, content: bytes) -> bytes:
        """Return the digest that a VIEW-CHANGE signs, certificates included."""
        return digest_of("raclette/pbft/view-change", self.chain_id, content)

    def new_view_digest(self, view: int, signatures: bytes) -> bytes:
        """Return the digest that a NEW-VIEW signs. The VIEW-CHANGEs are represented by their signatures."""
        return digest_of("raclette/pbft/new-view", self.chain_id, view, signatures)


class Certificate(NamedTuple):
    """A quorum over one statement: prepared, committed or, with view 0, checkpointed.

    `votes` are (replica number, signature) pairs with distinct, ascending numbers, as the wire format requires.
    """

    statement: Statement
    votes: tuple[tuple[int, bytes], ...]

    @property
    def view(self) -> int:
        """The view of the votes."""
        return self.statement.view

    @property
    def height(self) -> int:
        """The height of the certified block."""
        return self.statement.height

    @property
    def block_hash(self) -> bytes:
        """The hash of the certified block."""
        return self.statement.block_hash

    @property
    def rank(self) -> tuple[int, int]:
        """PBFT-32: certificates are compared by view first, then by height."""
        return (self.statement.view, self.statement.height)
