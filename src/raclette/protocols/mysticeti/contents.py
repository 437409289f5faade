"""Contents of a Mysticeti replica's next *vertex*, its proposal for a round: references and transactions.

Every replica proposes in every round and knows all pending transactions. To avoid duplicates, each account is assigned
to one replica at a time. `core` is the replica's engine: `core.unreferenced` has the vertices to which none refers yet,
and `core.pending_vertices` those with transactions that are not ordered yet. MYS-n are rules of spec/mysticeti.md.
"""

from collections.abc import Iterator
from typing import TYPE_CHECKING

from raclette.chain.block import Block
from raclette.primitives.hashing import sha256
from raclette.protocols.mysticeti.messages import PARENTS_MAX, Ref

if TYPE_CHECKING:
    from raclette.protocols.mysticeti.engine import MysticetiEngine

# MYS-12: rounds for which one replica proposes the transactions of the same accounts; then the next one does.
ROUNDS_PER_TURN = 8


def parents(core: MysticetiEngine, previous_round: int) -> tuple[Ref, ...]:
    """Return the references for a vertex of round `previous_round + 1`, at most one per author and round.

    The references are the vertices of `previous_round`, and older vertices to which nothing refers yet. Both leave out
    vertices that peers would have to fetch from us at length (MYS-25).
    """
    by_round_and_author = {(previous_round, ref.author): ref for ref in core.pace.eligible_parents(previous_round)}
    for ref in core.availability.late_parents(ref for ref in core.unreferenced if ref.round < previous_round):
        if len(by_round_and_author) < PARENTS_MAX:
            by_round_and_author.setdefault((ref.round, ref.author), ref)
    return tuple(by_round_and_author[key] for key in sorted(by_round_and_author))


def transactions(core: MysticetiEngine, round: int) -> tuple[bytes, ...]:
    """Return the waiting transactions of the accounts assigned to this replica in `round` (MYS-12)."""
    size, turn = core.committee.size, round // ROUNDS_PER_TURN
    # Any author could list all transactions in vertices that come too late to be ordered. So only our own vertices
    # reserve theirs, and those of our accounts' previous proposer in its turn.
    reserving = (
        vertex.block
        for ref, vertex in core.pending_vertices.items()
        if ref.author == core.me or ((ref.author + 1) % size == core.me and ref.round // ROUNDS_PER_TURN == turn - 1)
    )
    bodies = (*reserving, *_just_finalised(core))
    proposed = frozenset(tx_hash for body in bodies if body is not None for tx_hash in body.transaction_hashes)

    def is_ours(account: bytes) -> bool:
        # `core.me` is this replica's number, from 0 to `size` - 1.
        return (int.from_bytes(sha256(account)[:8], "big") + turn) % size == core.me

    # The mempool's transactions, except those proposed already and those whose sender is assigned to another replica.
    return core.chain.waiting(proposed, is_ours)


def _just_finalised(core: MysticetiEngine) -> Iterator[Block]:
    """Yield the blocks that became final in this event. Their transactions leave the mempool only after it."""
    block_hash = core.final.hash
    for _ in range(core.final.number - core.chain.finalized.number):
        if (block := core.chain.block(block_hash)) is None:
            return
        yield block
        block_hash = block.parent_hash


def is_due(core: MysticetiEngine) -> bool:
    """Return whether the chain wants a block although no transaction waits for any replica."""
    # `has_pending` holds if a block on the last final one would have a transaction, or is due without any. The second
    # call lists the waiting transactions of all accounts.
    return core.chain.has_pending(core.final) and not core.chain.waiting(frozenset(), lambda account: True)
