"""Tests of the node's clock when the system clock jumps, and of measuring its offset from peers."""

import itertools

from raclette.live.clock import NodeClock, agree_on_offset, measure_offset
from raclette.node.host import ClockSet
from raclette.primitives.units import HOUR, MINUTE, SECOND


def test_clock_runs_at_half_speed_after_the_system_clock_is_set_back() -> None:
    wall = steady = 0
    clock = NodeClock(lambda: wall, lambda: steady)
    told = [clock()]
    for second in range(1, 30 * 60):
        wall, steady = wall + SECOND, steady + SECOND
        if second == 60:
            wall -= 10 * MINUTE
            clock()
            assert clock.ahead == 10 * MINUTE - SECOND // 2, "blocks are dated by the machine's clock"
        told.append(clock())
    steps = {later - earlier for earlier, later in itertools.pairwise(told)}
    assert steps == {SECOND // 2, SECOND}
    assert (told[-1], clock.ahead) == (wall, 0)


def test_a_clock_set_forward_is_followed_at_once() -> None:
    wall = 0
    clock = NodeClock(lambda: wall, lambda: 0)
    wall = 5 * MINUTE
    assert clock() == 5 * MINUTE


def test_a_slow_answer_is_no_sign_of_a_wrong_clock() -> None:
    assert measure_offset(sent_at=0, now=20 * SECOND, peer_time=15 * SECOND) == 0
    assert measure_offset(sent_at=100 * SECOND, now=101 * SECOND, peer_time=60 * SECOND) == 40 * SECOND
    assert measure_offset(sent_at=100 * SECOND, now=101 * SECOND, peer_time=160 * SECOND) == -59 * SECOND


def test_clock_offset_needs_a_majority() -> None:
    assert agree_on_offset([]) is None
    assert agree_on_offset([HOUR]) is None, "one of the two is wrong"
    assert agree_on_offset([HOUR, 1]) == 1
    assert agree_on_offset([HOUR, HOUR, 1]) == 1, "two against two"
    assert agree_on_offset([HOUR, HOUR + 1, HOUR + 2]) == HOUR
    assert agree_on_offset([-HOUR, -HOUR, 0, -HOUR]) == -HOUR


def test_node_has_the_true_time_again_after_its_clock_was_set_back() -> None:
    wall, steady, told = 10**10, 0, 0
    clock = NodeClock(lambda: wall, lambda: steady)
    wall -= 25 * 10**8
    for _ in range(100):
        wall, steady = wall + 10**8, steady + 10**8
        now = clock()
        told = clock.ahead if ClockSet.is_due(clock.ahead, told) else told
        assert abs(now - told - wall) < 10**9
    assert now - told == wall
