"""The chain's present transaction rate, as `raclette status` and the explorer show it."""

from collections.abc import Iterable

# The rate is averaged over the last RATE_S seconds, or over the last RATE_BLOCKS blocks if those took less time.
RATE_S, RATE_BLOCKS = 60, 32


def transaction_rate(blocks: Iterable[tuple[int, int]], now: float) -> float:
    """Return the transactions per second up to the Unix time `now`.

    `blocks` has (timestamp, number of transactions) for each of the newest RATE_BLOCKS blocks.
    """
    recent = [(timestamp, count) for timestamp, count in blocks if abs(now - timestamp) < RATE_S]
    window_s = RATE_S if len(recent) < RATE_BLOCKS else max(1.0, now - min(timestamp for timestamp, _ in recent))
    return sum(count for _, count in recent) / window_s
