"""Tests of the progress clock."""

import pytest

from raclette.primitives.slow_links import SLOWEST_BYTES_PER_SECOND, Progress
from raclette.primitives.units import SECOND


def seconds_until_late(rate, *, first=0):
    """Return the first second at which a peer is late that sends `first` bytes, then `rate` bytes a second."""
    progress = Progress(0, 10 * SECOND)
    progress.moved(0, first)
    for second in range(1, 1_000):
        if second * SECOND >= progress.deadline:
            return second
        progress.moved(second * SECOND, rate)
    return None


@pytest.mark.parametrize(("share", "late"), [(0, 10), (0.5, 19), (1, None), (100, None)])
def test_only_a_peer_below_the_slowest_rate_becomes_late(share, late):
    assert seconds_until_late(int(share * SLOWEST_BYTES_PER_SECOND)) == late


def test_a_burst_buys_no_longer_silence():
    assert seconds_until_late(0, first=10**9) == 10
