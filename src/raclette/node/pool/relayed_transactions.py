"""Flood detection for relayed transactions: counts those of each peer that the mempool has refused.

A peer's state may be a block older or newer than ours, so the caller (`transactions.py`) distinguishes three kinds:

- An *impossible* transaction is invalid on our last few states and on the peer's head. It counts in full.
- A *rival* is refused although it is valid on one of them, as when it conflicts with a pooled one. It counts a tenth.
- A *useful* transaction is new, and was gossiped on. It cancels an impossible one.

The caller runs the timer, and applies the penalties and refunds. It calls `count` for a message, `cleared` when new
blocks may have made refused transactions valid, and `sweep` every 10 s, after which no earlier penalty is refunded.
"""

from collections.abc import Callable, Iterable
from dataclasses import dataclass, field

from raclette.chain.ledger import Transaction
from raclette.primitives.units import SECOND

# A peer is penalised if, between two sweeps, its impossible transactions exceed its useful ones by more than this.
# Recovering their senders (60 us each) takes half a percent of a core. Honest peers stay far below it.
WORTHLESS_MAX = 1_000
# This many rivals count as one impossible transaction. Honest peers send rivals too: when an account pays through two
# nodes, their pools differ, by ten thousand transactions at most.
RIVALS_PER_IMPOSSIBLE = 10
# The least time between two penalties of a peer. Meanwhile the block may arrive that makes its transactions valid.
PENALTY_INTERVAL = 1 * SECOND
# How many of a peer's impossible transactions are kept, for `cleared` to check again. The sample has those with the
# lowest hashes, so it does not depend on the order in which the peer sends them.
SAMPLE_SIZE = 8


@dataclass(slots=True)
class _Tally:
    """One peer's counts since the last sweep."""

    # The weighted balance, in rivals (WORTHLESS_MAX is in impossible transactions). Each penalty resets it. It is never
    # negative, so a peer cannot save up useful transactions for a later flood.
    worthless: int = 0
    # The time (ns) of the last penalty, and the number of penalties. The time is None exactly while that number is 0.
    blamed_at: int | None = None
    faults: int = 0
    # Impossible transactions by hash; see SAMPLE_SIZE. A penalty does not reset it.
    sample: dict[bytes, Transaction] = field(default_factory=dict)


class RelayedTransactions:
    """The tallies of the peers that have sent refused transactions since the last sweep."""

    def __init__(self) -> None:
        self._tallies: dict[bytes, _Tally] = {}

    def __contains__(self, peer: bytes) -> bool:
        return peer in self._tallies

    def count(self, now: int, peer: bytes, useful: int, rivals: int, impossible: Iterable[Transaction]) -> bool:
        """Count the transactions of one message; return whether to penalise the peer."""
        impossible_by_hash = {transaction.hash: transaction for transaction in impossible}
        worthless = rivals + RIVALS_PER_IMPOSSIBLE * (len(impossible_by_hash) - useful)
        tally = self._tallies.get(peer)
        if tally is None:
            if worthless <= 0:
                return False
            tally = self._tallies[peer] = _Tally()
        tally.worthless = max(0, tally.worthless + worthless)
        if impossible_by_hash:
            lowest = sorted(tally.sample | impossible_by_hash)[:SAMPLE_SIZE]
            tally.sample = {tx_hash: tally.sample.get(tx_hash) or impossible_by_hash[tx_hash] for tx_hash in lowest}
        if tally.worthless <= WORTHLESS_MAX * RIVALS_PER_IMPOSSIBLE:
            return False
        # The balance is kept, so the first message after the interval can still bring the penalty.
        if tally.blamed_at is not None and now - tally.blamed_at < PENALTY_INTERVAL:
            return False
        tally.worthless, tally.blamed_at = 0, now
        tally.faults += 1
        return True

    def cleared(self, is_possible: Callable[[Transaction], bool]) -> list[tuple[bytes, int]]:
        """Forget each penalised peer most of whose sample has become valid; return (peer, penalties to refund)."""
        refunds = []
        for peer, tally in self._tallies.items():
            # An empty sample has no majority, so penalties for rivals alone are not refunded.
            if tally.faults and 2 * sum(map(is_possible, tally.sample.values())) > len(tally.sample):
                refunds.append((peer, tally.faults))
        for peer, _ in refunds:
            del self._tallies[peer]
        return refunds

    def sweep(self) -> None:
        """Reset all counts."""
        self._tallies.clear()
