"""Flood detection for relayed transactions: counts each peer's refused ones.

A peer's state may be a block older or newer than ours. So a transaction counts in full only if it is invalid on our
last few states and on the peer's head. A penalty is refunded if later blocks make the transactions valid.
"""

from collections.abc import Callable, Iterable
from dataclasses import dataclass, field

from raclette.chain.ledger import Transaction
from raclette.primitives.units import SECOND

# Rejected minus useful transactions that a peer may send between two sweeps. Recovering a signature costs 60 us, so
# this is half a percent of a core; honest peers stay far below it.
WORTHLESS_MAX = 1_000
# This many count as one if they only conflict with pooled ones: when an account pays through two nodes, their pools
# differ, by ten thousand at most.
RIVALS_LIKE_ONE = 10
# A peer is blamed at most this often: within it the block may arrive that makes its transactions possible.
BLAME_INTERVAL = 1 * SECOND
# Rejected transactions kept per peer for rechecking: those with the lowest hashes, which a sender cannot choose.
SAMPLE = 8


@dataclass(slots=True)
class _Account:
    """One peer's refused minus useful transactions since the last sweep, in rivals. `faults` are refundable."""

    worthless: int = 0
    blamed_at: int | None = None
    faults: int = 0
    sample: dict[bytes, Transaction] = field(default_factory=dict)


class RelayedTransactions:
    """Accounts of all peers that have sent worthless transactions of late."""

    def __init__(self) -> None:
        self._accounts: dict[bytes, _Account] = {}

    def __contains__(self, peer: bytes) -> bool:
        return peer in self._accounts

    def count(self, now: int, peer: bytes, useful: int, rivals: int, impossible: Iterable[Transaction]) -> bool:
        """Count one frame's useful (new and gossiped on) and refused transactions; return whether to penalise."""
        refused = {transaction.hash: transaction for transaction in impossible}
        worthless = rivals + RIVALS_LIKE_ONE * (len(refused) - useful)
        account = self._accounts.get(peer)
        if account is None:
            if worthless <= 0:
                return False
            account = self._accounts[peer] = _Account()
        account.worthless = max(0, account.worthless + worthless)
        if refused:
            lowest = sorted(account.sample | refused)[:SAMPLE]
            account.sample = {item: account.sample.get(item) or refused[item] for item in lowest}
        if account.worthless <= WORTHLESS_MAX * RIVALS_LIKE_ONE:
            return False
        if account.blamed_at is not None and now - account.blamed_at < BLAME_INTERVAL:
            return False
        account.worthless, account.blamed_at = 0, now
        account.faults += 1
        return True

    def cleared(self, is_possible: Callable[[Transaction], bool]) -> list[tuple[bytes, int]]:
        """Return the peers whose sampled transactions are valid on the new head, with the faults to refund."""
        found = []
        for peer, account in self._accounts.items():
            if account.faults and 2 * sum(map(is_possible, account.sample.values())) > len(account.sample):
                found.append((peer, account.faults))
        for peer, _ in found:
            del self._accounts[peer]
        return found

    def sweep(self) -> None:
        """Reset all counts."""
        self._accounts.clear()
