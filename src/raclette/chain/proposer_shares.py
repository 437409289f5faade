"""Merging of several proposers' transactions into one block, in turns if they do not all fit."""

from collections import Counter
from collections.abc import Callable, Iterable

from raclette.chain.ledger import Transaction
from raclette.chain.limits import ChainLimits
from raclette.primitives.errors import Refused

# A block's capacity as a fixed-point number.
WHOLE = 1 << 32


def in_turn(
    proposed: Iterable[tuple[bytes, int]], decode: Callable[[bytes], Transaction], gas_limit: int, limits: ChainLimits
) -> list[Transaction]:
    """Decode (transaction, proposer) pairs and order them for a block, dropping undecodable ones.

    The order is kept if all fit. Otherwise the proposer that has used the least space goes first, since invalid
    transactions also take space and could crowd out other proposers.
    """
    held: Counter[int] = Counter()
    taken: Counter[int] = Counter()
    found: list[tuple[int, Transaction]] = []
    for raw, proposer in proposed:
        part = max(len(raw) * WHOLE // limits.bytes_max, WHOLE // limits.transactions_max)
        held[proposer] += part
        # Before it is decoded, which costs most.
        if held[proposer] > WHOLE:
            continue
        try:
            transaction = decode(raw)
        except Refused:
            continue
        taken[proposer] += max(part, transaction.gas * WHOLE // max(1, gas_limit))
        found.append((taken[proposer], transaction))
    if taken.total() > WHOLE:
        found.sort(key=lambda one: one[0])
    return list({transaction.raw: transaction for _, transaction in found}.values())
