"""The speed of the slowest supported link, from which all timeouts of large transfers derive (spec/network.md).

A transfer has no limit on its total duration. Each transferred byte postpones the deadline by the time that the slowest
link needs for one byte. A peer that keeps up this speed never times out, but one that only trickles bytes does.
"""

from raclette.primitives.units import SECOND

# 100 kbit/s for one connection: a tenth of an uplink of 1 Mbit/s.
SLOWEST_BYTES_PER_SECOND = 12_500


def time_to_carry(size: int) -> int:
    """Return the nanoseconds in which the slowest link carries `size` bytes."""
    return size * SECOND // SLOWEST_BYTES_PER_SECOND


class Progress:
    """The sliding deadline of one connection. All times are in nanoseconds, of any one monotonic clock.

    The caller gives up on the transfer at `deadline`. `silence` is the longest allowed pause: the deadline is never
    later than that after the last byte.
    """

    __slots__ = ("_silence", "deadline")

    def __init__(self, now: int, silence: int) -> None:
        self._silence = silence
        self.deadline = now + silence

    def moved(self, now: int, size: int) -> None:
        """Postpone the deadline for `size` bytes that were received or sent."""
        self.deadline = min(max(self.deadline, now) + time_to_carry(size), now + self._silence)
