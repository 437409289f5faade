"""Tests of load shedding (REP-23), on a model of links that drain at given rates."""

import pytest

from raclette.node.peers.links import Links
from raclette.node.pool.uplink_guard import FORGET_AFTER, UplinkGuard
from raclette.primitives.units import MILLISECOND

SIZE, FAST = 100, 10**6


class Uplink:
    """A validator of `validators`, with a link for each rate (payments a second)."""

    def __init__(self, *rates: int, validators: int = 4) -> None:
        ids = [bytes([index]) for index in range(validators)]
        self.links, self.rates, self.now = Links(ids[0]), dict(zip(ids[1:], rates, strict=False)), 0
        for peer in self.rates:
            self.links.up(peer)
        self.guard, self.backlogs, self.longest = UplinkGuard(self.links, lambda: ids), dict.fromkeys(self.rates, 0), 0

    def offer(self, count: int, every_ms: int, seconds: float) -> int:
        """Offer `count` payments at each interval; return the share that was accepted, in percent."""
        accepted, rounds, self.longest = 0, round(seconds * 1_000 / every_ms), 0
        for _ in range(rounds):
            for _ in range(count):
                self.links.unsent = {peer: size for peer, size in self.backlogs.items() if size}
                if not self.guard.refuses(self.now):
                    self.guard.accepted(self.now, [SIZE])
                    self.backlogs = {peer: size + SIZE for peer, size in self.backlogs.items()}
                    accepted += 1
            self.longest = max(self.longest, min(self.backlogs.values()) // SIZE)
            self.now += every_ms * MILLISECOND
            for peer, rate in self.rates.items():
                self.backlogs[peer] = max(0, self.backlogs[peer] - rate * SIZE * every_ms // 1_000)
        return 100 * accepted // (rounds * count)


@pytest.mark.parametrize("factor", [2, 5, 20])
def test_overload_keeps_the_links_full_and_the_queue_short(factor: int) -> None:
    uplink = Uplink(500, 500, 500)
    uplink.offer(5 * factor, every_ms=10, seconds=10)
    assert 90 <= factor * uplink.offer(5 * factor, every_ms=10, seconds=20) <= 105
    assert uplink.longest < 250


@pytest.mark.parametrize("rates", [(0, 50, FAST), (0, 0, FAST), (0,), (500, 500, 500)])
def test_stuck_and_slow_peers_cause_no_refusal(rates: tuple[int, ...]) -> None:
    assert Uplink(*rates).offer(4, every_ms=10, seconds=20) == 100


def test_burst_on_an_idle_uplink_is_accepted_whole() -> None:
    assert Uplink(5_000, 5_000, 5_000).offer(2_000, every_ms=1_000, seconds=5) == 100


def test_few_payments_behind_a_large_transfer_are_accepted() -> None:
    uplink = Uplink(500, 500, 500)
    uplink.backlogs = dict.fromkeys(uplink.rates, 200_000)
    assert uplink.offer(1, every_ms=200, seconds=5) == 100


def test_steady_payments_are_accepted_behind_a_large_transaction_that_leaves_soon() -> None:
    uplink = Uplink(4_000, 4_000, 4_000)
    uplink.offer(1, every_ms=10, seconds=5)
    uplink.guard.accepted(uplink.now, [120_000])
    uplink.backlogs = dict.fromkeys(uplink.rates, 120_000)
    assert uplink.offer(1, every_ms=10, seconds=1) == 100


def test_fresh_backlog_is_not_taken_for_an_earlier_batch() -> None:
    uplink = Uplink(FAST, FAST, FAST)
    assert not uplink.guard.refuses(0)
    uplink.guard.accepted(0, [SIZE] * 200)
    uplink.links.unsent = dict.fromkeys(uplink.rates, 20_000)
    assert not uplink.guard.refuses(3_000 * MILLISECOND)


def test_stuck_peers_do_not_prolong_the_refusals_of_a_past_overload() -> None:
    uplink = Uplink(500, 500, 500)
    assert uplink.offer(20, every_ms=10, seconds=5) < 50
    uplink.rates = dict(zip(uplink.rates, (0, 50, FAST), strict=True))
    uplink.offer(4, every_ms=10, seconds=FORGET_AFTER / 1e9 + 1)
    assert uplink.offer(4, every_ms=10, seconds=5) == 100
