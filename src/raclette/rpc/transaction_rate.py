"""The chain's present transaction rate, as `raclette status` and the explorer show it."""

from collections.abc import Iterable

# The rate is that of so many seconds, or of so many blocks if those seconds have more.
RATE_S, RATE_BLOCKS = 60, 32


def transaction_rate(blocks: Iterable[tuple[int, int]], now: float) -> float:
    """Return transactions per second until `now`, from timestamp and transaction count of the newest RATE_BLOCKS."""
    recent = [(timestamp, count) for timestamp, count in blocks if abs(now - timestamp) < RATE_S]
    passed = RATE_S if len(recent) < RATE_BLOCKS else max(1.0, now - min(timestamp for timestamp, _ in recent))
    return sum(count for _, count in recent) / passed
