"""The slowest supported link, from which every deadline over a large transfer derives (spec/network.md).

A deadline measures silence, not duration: each byte that moves postpones it by the time that the slowest link needs for
that byte. So a slow peer is never late, and one that trickles still is.
"""

from raclette.primitives.units import SECOND

# 100 kbit/s for one connection: a tenth of an uplink of 1 Mbit/s.
SLOWEST_BYTES_PER_SECOND = 12_500


def time_to_carry(size: int) -> int:
    """Return the nanoseconds in which the slowest link carries `size` bytes."""
    return size * SECOND // SLOWEST_BYTES_PER_SECOND


class Progress:
    """The progress clock of one connection. All times are in nanoseconds, of any one monotonic clock.

    It runs out at `deadline`, which is never more than `silence` after the last byte.
    """

    __slots__ = ("_silence", "deadline")

    def __init__(self, now: int, silence: int) -> None:
        self._silence = silence
        self.deadline = now + silence

    def moved(self, now: int, size: int) -> None:
        """Count `size` bytes that have arrived or left."""
        self.deadline = min(max(self.deadline, now) + time_to_carry(size), now + self._silence)
