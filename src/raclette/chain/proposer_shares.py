"""Merging of several proposers' transactions into one block, in turns if they do not all fit.

`Chain.build` uses this for protocols that agree on an order of proposals before they make a block. A transaction's
*share* is the fraction of a block that it takes, by bytes, count or gas, whichever is largest.
"""

from collections import Counter
from collections.abc import Callable, Iterable

from raclette.chain.ledger import Transaction
from raclette.chain.limits import ChainLimits
from raclette.primitives.errors import Refused

# A block's capacity as a fixed-point number.
WHOLE = 1 << 32


def fair_order(
    proposed: Iterable[tuple[bytes, int]], decode: Callable[[bytes], Transaction], gas_limit: int, limits: ChainLimits
) -> list[Transaction]:
    """Decode (transaction, proposer) pairs and order them for a block, dropping undecodable and repeated ones.

    The order is kept if all fit. Otherwise the proposer that has used the least space goes first, since invalid
    transactions also take space and could crowd out other proposers.
    """
    # Summed shares by proposer: `offered` of all its transactions, ignoring gas; `used` of the decoded ones.
    offered: Counter[int] = Counter()
    used: Counter[int] = Counter()
    # (the proposer's used share up to and including the transaction, transaction).
    ranked: list[tuple[int, Transaction]] = []
    for raw, proposer in proposed:
        share = max(len(raw) * WHOLE // limits.bytes_max, WHOLE // limits.transactions_max)
        offered[proposer] += share
        # Skip whatever exceeds one block per proposer before decoding it, since decoding costs most.
        if offered[proposer] > WHOLE:
            continue
        try:
            transaction = decode(raw)
        except Refused:
            continue
        used[proposer] += max(share, transaction.gas * WHOLE // max(1, gas_limit))
        ranked.append((used[proposer], transaction))
    if used.total() > WHOLE:
        ranked.sort(key=lambda pair: pair[0])
    return list({transaction.raw: transaction for _, transaction in ranked}.values())
