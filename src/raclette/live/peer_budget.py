"""CPU budgets for peers, accounted by IP network (IPv4 /24, IPv6 /64).

The transport limits bytes and frames, but a request of 40 bytes can take milliseconds. So each frame's CPU time is
charged to its sender's network, since further keys and addresses within one network cost an attacker nothing.

Each account is a leaky bucket: its *debt* drains by `share` CPU seconds per second, and is over budget above `burst`.
Debt survives a reconnect. Frames over budget wait in a background queue (`frame_checks`), which gets a fixed share of
one core and is not charged.
"""

from collections.abc import Callable
from dataclasses import dataclass

# Accounts kept at most; those charged longest ago are forgotten first.
ACCOUNTS_MAX = 4_096
# The account of all networks together.
_ALL = ""


@dataclass(frozen=True, slots=True)
class BudgetLimits:
    """The limits of the budgets. Bursts are CPU seconds, and shares are fractions of one core."""

    # The share of the background queue, for all networks that are over budget.
    background_share: float = 0.25
    # For one network. The burst covers a few hundred ordinary frames, or one batch of headers.
    network_burst: float = 0.010
    network_share: float = 0.05
    # For all networks together. The burst is so short that a payment that waits behind it is not noticeably delayed.
    total_burst: float = 0.020
    total_share: float = 0.15


class PeerBudget:
    """Accounts by network. Not thread-safe."""

    def __init__(self, limits: BudgetLimits, clock: Callable[[], float]) -> None:
        """Use the monotonic `clock`, which returns seconds."""
        self.limits = limits
        self._clock = clock
        # Network -> debt in seconds and the time of its last update, ordered by last charge.
        self._debts: dict[str, tuple[float, float]] = {}

    def __len__(self) -> int:
        return len(self._debts)

    def is_spent(self, network: str) -> bool:
        """Return whether this network, or all together, are over budget."""
        limits = self.limits
        return (
            self._debt(_ALL, limits.total_share) > limits.total_burst
            or self._debt(network, limits.network_share) > limits.network_burst
        )

    def charge(self, network: str, seconds: float) -> None:
        """Charge CPU seconds to the network and to the total."""
        now = self._clock()
        for account, share in ((_ALL, self.limits.total_share), (network, self.limits.network_share)):
            debt = self._debt(account, share) + seconds
            self._debts.pop(account, None)
            self._debts[account] = debt, now
        if len(self._debts) > ACCOUNTS_MAX:
            del self._debts[next(iter(self._debts))]

    def _debt(self, account: str, share: float) -> float:
        debt, since = self._debts.get(account, (0.0, 0.0))
        return max(0.0, debt - (self._clock() - since) * share) if debt else 0.0
