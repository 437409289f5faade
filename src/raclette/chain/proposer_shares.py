"""Merging of several proposers' transactions into one block, in turns if they do not all fit.

`Chain.build` uses this for protocols that agree on an order of proposals before they make a block. A transaction's
*share* is the fraction of a block that it takes, by bytes, count or gas, whichever is largest.
"""

from collections import Counter
from collections.abc import Callable, Iterable

from raclette.chain.ledger import Transaction
from raclette.chain.limits import ChainLimits
from raclette.primitives.errors import Refused

# The share of a whole block. Shares are fixed-point numbers, in which this stands for 1.
FULL_BLOCK = 1 << 32


def fair_order(
    proposed: Iterable[tuple[bytes, int]], decode: Callable[[bytes], Transaction], gas_limit: int, limits: ChainLimits
) -> list[Transaction]:
    """Decode (transaction, proposer) pairs and order them for a block, dropping undecodable and repeated ones.

    The order is kept if all fit. Otherwise the proposer that has used the least space goes first, since invalid
    transactions also take space and could crowd out other proposers.
    """
    # Each proposer's total share. `offered` covers all its transactions but not their gas, which is known only after
    # decoding. `used` covers the decoded ones, with their gas.
    offered: Counter[int] = Counter()
    used: Counter[int] = Counter()
    # (the proposer's used share up to and including the transaction, transaction).
    ranked: list[tuple[int, Transaction]] = []
    for raw, proposer in proposed:
        share = max(len(raw) * FULL_BLOCK // limits.bytes_max, FULL_BLOCK // limits.transactions_max)
        offered[proposer] += share
        # Skip whatever exceeds one block per proposer before decoding it, since decoding costs most.
        if offered[proposer] > FULL_BLOCK:
            continue
        try:
            transaction = decode(raw)
        except Refused:
            continue
        used[proposer] += max(share, transaction.gas * FULL_BLOCK // max(1, gas_limit))
        ranked.append((used[proposer], transaction))
    if used.total() > FULL_BLOCK:
        ranked.sort(key=lambda pair: pair[0])
    return list({transaction.raw: transaction for _, transaction in ranked}.values())
