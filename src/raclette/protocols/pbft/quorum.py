"""PBFT committee, the digests that replicas sign, and quorum certificates."""

from functools import lru_cache
from typing import NamedTuple

from raclette.primitives.signing import digest_of
from raclette.protocols import committee

# Cached: a replica needs the same digest for its own vote and for every other replica's.
_digest_of_vote = lru_cache(maxsize=256)(digest_of)


class Committee(committee.Committee):
    """Committee with PBFT's primary rotation and message digests (PBFT-1, PBFT-75)."""

    __slots__ = ()

    def primary(self, view: int) -> int:
        """Return the primary of `view`: round robin by seats (PBFT-2, PBFT-75)."""
        return self.turns[view % self.seats]

    def prepare_digest(self, view: int, height: int, block_hash: bytes) -> bytes:
        """Return the digest that a PREPARE or PRE-PREPARE signs (PBFT-3)."""
        return _digest_of_vote("raclette/pbft/prepare", self.chain_id, view, height, block_hash)

    def commit_digest(self, view: int, height: int, block_hash: bytes) -> bytes:
        """Return the digest that a COMMIT signs."""
        return _digest_of_vote("raclette/pbft/commit", self.chain_id, view, height, block_hash)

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
    """A quorum over one (view, height, hash): prepared, committed or, with view 0, checkpointed.

    `votes` are (replica number, signature), numbers ascending and distinct: the codec can express nothing else.
    """

    view: int
    height: int
    block_hash: bytes
    votes: tuple[tuple[int, bytes], ...]

    @property
    def rank(self) -> tuple[int, int]:
        """PBFT-32: certificates are compared by view first, then by height."""
        return (self.view, self.height)
