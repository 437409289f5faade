"""Contents of a replica's next vertex: references, and the transactions that are its turn to propose."""

from typing import TYPE_CHECKING

from raclette.primitives.hashing import sha256
from raclette.protocols.mysticeti.messages import PARENTS_MAX, Ref

if TYPE_CHECKING:
    from raclette.protocols.mysticeti.engine import MysticetiEngine

# MYS-12: rounds for which one replica proposes the transactions of the same accounts; then the next one does.
TURN = 8


def parents(core: "MysticetiEngine", here: int) -> tuple[Ref, ...]:
    """Return the references for a new vertex: round `here` and unreferenced older ones, one per author and round."""
    first = {(here, ref.author): ref for ref in core.pace.timely(here)}
    for ref in core.loose:
        if ref.round < here and len(first) < PARENTS_MAX:
            first.setdefault((ref.round, ref.author), ref)
    return tuple(first[place] for place in sorted(first))


def transactions(core: "MysticetiEngine", round: int) -> tuple[bytes, ...]:
    """Return the waiting transactions of the accounts assigned to this replica in `round` (MYS-12)."""
    size, turn = core.committee.size, round // TURN
    bodies = (vertex.block for vertex in core.cargo.values())
    under_way = frozenset(one for body in bodies if body is not None for one in body.transaction_hashes)

    def is_ours(account: bytes) -> bool:
        return (int.from_bytes(sha256(account)[:8], "big") + turn) % size == core.me

    return core.chain.waiting(under_way, is_ours)


def is_due(core: "MysticetiEngine") -> bool:
    """Return whether the chain wants a block although no transaction waits for any replica."""
    return core.chain.has_pending(core.final) and not core.chain.waiting(frozenset(), lambda account: True)
