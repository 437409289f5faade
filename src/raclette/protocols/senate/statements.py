"""Digests that senate nodes sign or use as VRF input, and the header's extra data.

Each digest is bound to the chain, to height and round where they apply, and to a domain per kind of statement, so a
signature cannot be replayed elsewhere. Nothing is verified here: the node verifies each `Lot` and each `Claim` (a
signature with its author and digest). SENATE-n are rules of spec/senate.md.

- A *lot* is an output of a verifiable random function (VRF) with its proof. *Alpha* is RFC 9381's name for the input.
- A *ticket* is the lot that a stakeholder draws from a height's *seed*, to compete for building that block.
- A *director* has a winning ticket and builds a *candidate* block. Its second lot determines the next height's seed.
- The *senate* is the height's committee, drawn by stake. Each round's *leader*, a member, proposes one candidate.
"""

from collections.abc import Sequence
from typing import NamedTuple

from raclette.chain.header import Header
from raclette.primitives import rlp
from raclette.primitives.hashing import sha256
from raclette.primitives.immutable import Immutable
from raclette.primitives.rlp import as_bytes
from raclette.primitives.signing import LOT_BYTES, NODE_ID_BYTES, Claim, Lot, digest_of


class Extra(NamedTuple):
    """SENATE-18: a header's `extra_data`: director, seed, VRF lots for ticket and next seed, and senate hash."""

    director: bytes  # its node id
    seed: bytes  # of this block's own height; the engine checks that it is `seed_after(parent)`
    ticket: bytes
    next_lot: bytes  # the hash of its output is the next height's seed
    senate_root: bytes  # from `Statements.senate_root`; a plain hash, not a Merkle root

    def encode(self) -> bytes:
        """Return the RLP (394 bytes)."""
        return rlp.encode(list(self))


def read_extra(header: Header) -> Extra:
    """Decode a header's extra data. Raises DecodeError."""
    director, seed, ticket, next_lot, root = rlp.decode_list(header.extra_data, 5)
    return Extra(
        as_bytes(director, NODE_ID_BYTES),
        as_bytes(seed, 32),
        as_bytes(ticket, LOT_BYTES),
        as_bytes(next_lot, LOT_BYTES),
        as_bytes(root, 32),
    )


class Statements(Immutable):
    """Digest functions of one chain. Pure."""

    __slots__ = ("chain_id", "genesis_hash")

    def __init__(self, chain_id: int, genesis_hash: bytes) -> None:
        self.chain_id = chain_id
        self.genesis_hash = genesis_hash

    # --- lots -----------------------------------------------------------------------------------------------------

    def seed_after(self, header: Header) -> bytes:
        """Return the seed of the height above `header` (SENATE-13). Raises DecodeError."""
        if header.number == 0:  # genesis has no director, and so no lot
            return digest_of("raclette/senate/first-seed", self.chain_id, self.genesis_hash)
        # The empty author and input are placeholders: only verifying needs them, for which `lots` supplies them.
        return sha256(Lot(b"", b"", read_extra(header).next_lot).output)

    def ticket_alpha(self, height: int, seed: bytes) -> bytes:
        """Return the VRF input for tickets (SENATE-14). It omits the parent hash, which its director could grind."""
        return digest_of("raclette/senate/ticket", self.chain_id, height, seed)

    def seed_alpha(self, height: int, seed: bytes) -> bytes:
        """Return the VRF input for the next seed, which the director cannot influence."""
        return digest_of("raclette/senate/seed", self.chain_id, height, seed)

    def lots(self, header: Header) -> tuple[Lot, Lot]:
        """Return a header's lots for the ticket and the next seed. Raises DecodeError."""
        extra = read_extra(header)
        return (
            Lot(extra.director, self.ticket_alpha(header.number, extra.seed), extra.ticket),
            Lot(extra.director, self.seed_alpha(header.number, extra.seed), extra.next_lot),
        )

    def senate_root(self, owners: Sequence[tuple[bytes, int]]) -> bytes:
        """Return the hash of the (node id, number of seats) pairs, which the caller must have sorted by node id."""
        return digest_of("raclette/senate/root", self.chain_id, *(part for owner in owners for part in owner))

    # --- signatures -----------------------------------------------------------------------------------------------

    def candidate_digest(self, height: int, block_hash: bytes) -> bytes:
        """Return the digest that a director signs, which binds its ticket to its block."""
        return digest_of("raclette/senate/candidate", self.chain_id, height, block_hash)

    def proposal_digest(self, height: int, round_number: int, block_hash: bytes, reason: bytes = b"") -> bytes:
        """Return the digest that a leader signs.

        `reason` is the hash of the TIMEOUT quorum that justifies the round, and empty in round 0 (SENATE-24).
        """
        return digest_of("raclette/senate/proposal", self.chain_id, height, round_number, block_hash, reason)

    def vote_digest(self, phase: str, height: int, round_number: int, block_hash: bytes) -> bytes:
        """Return the digest of a vote; `phase` is `Prepare.kind` or `Commit.kind` (SENATE-3)."""
        return digest_of("raclette/senate/" + phase, self.chain_id, height, round_number, block_hash)

    def timeout_digest(self, height: int, round_number: int, lock_rank: int, lock_hash: bytes) -> bytes:
        """Return the digest of a TIMEOUT; `lock_rank` is 1 + the round of the signer's locked block, or 0 for none."""
        # A signer *locks* a block on a quorum of PREPAREs. `lock_hash` is that block's hash, and empty at rank 0.
        return digest_of("raclette/senate/timeout", self.chain_id, height, round_number, lock_rank, lock_hash)

    def claims(self, digest: bytes, votes: Sequence[tuple[bytes, bytes]]) -> tuple[Claim, ...]:
        """Return one claim over `digest` per (node, signature)."""
        return tuple(Claim(node, digest, signature) for node, signature in votes)
