"""Tests of the difficulty rule `ema`: pauses, changing hash power, even intervals, false timestamps and rounding."""

from collections.abc import Callable, Iterator
from math import log

import pytest
from pow_world import GENESIS, SEAL

from raclette.chain.header import Header
from raclette.primitives.errors import InvalidHeader
from raclette.primitives.randomness import Random
from raclette.primitives.units import SECOND
from raclette.protocols.nakamoto.difficulty import make_rule, power_of_two
from raclette.protocols.nakamoto.medians import median_time_past
from raclette.protocols.nakamoto.parameters import Parameters
from raclette.protocols.nakamoto.rules import rules_of

START = 1 << 24
HOUR_S = 3_600
# Interval and half-life (s): the defaults of nakamoto and hybrid, and those of `raclette up`.
PACES = ((5, 300), (10, 300), (1, 5))
each_pace = pytest.mark.parametrize(("interval", "half_life"), PACES)


class Miners:
    """A chain whose miners find a block of difficulty START in one interval. Without a seed each block takes as long as
    it does on average."""

    def __init__(
        self, rule: str, interval: int, half_life: int, *, start: int = START, seed: int | None = None
    ) -> None:
        self.parameters = Parameters(
            difficulty_rule=rule, initial_difficulty=start, block_interval_s=interval, half_life_s=half_life
        )
        self.rule = make_rule(self.parameters, GENESIS)
        self.random = None if seed is None else Random(seed)
        self.head, self.now = GENESIS, float(GENESIS.timestamp)
        self.known = {GENESIS.hash: GENESIS}

    def mine(self, blocks: int, *, power: float = 1, stamp: Callable[[int, int], int] | None = None) -> Iterator[float]:
        """Intervals that each block takes. `stamp` gives timestamps from (median, now)."""
        for _ in range(blocks):
            difficulty = self.rule.after(self.head, self.known.get)
            luck = 1.0 if self.random is None else -log((self.random.next64() + 1) / 2**64)
            took = luck * difficulty / self.parameters.initial_difficulty / power
            self.now += took * self.parameters.block_interval_s
            median = median_time_past(self.head, self.known.get)
            time = int(self.now) if stamp is None else stamp(median, int(self.now))
            self.head = Header(self.head.hash, self.head.number + 1, max(time, median + 1), difficulty=difficulty)
            self.known[self.head.hash] = self.head
            yield took


@each_pace
@pytest.mark.parametrize("pause_s", [HOUR_S, 8 * HOUR_S, 30 * 24 * HOUR_S], ids=["hour", "night", "month"])
def test_ema_keeps_the_interval_after_a_pause(interval: int, half_life: int, pause_s: int) -> None:
    miners = Miners("ema", interval, half_life)
    list(miners.mine(100))
    miners.now += pause_s
    intervals = list(miners.mine(400))
    assert min(intervals) > 0.49
    assert 0.9 < min(intervals[300:]) <= max(intervals) < 1.1


@each_pace
def test_ema_starts_at_the_initial_difficulty_however_old_genesis_is(interval: int, half_life: int) -> None:
    miners = Miners("ema", interval, half_life)
    miners.now += 3 * 24 * HOUR_S
    assert 0.9 < min(miners.mine(100)) <= 1


@each_pace
@pytest.mark.parametrize(("left", "intervals_max"), [(0.1, 300), (0.01, 1_500)])
def test_ema_restores_the_interval_after_miners_have_left(
    interval: int, half_life: int, left: float, intervals_max: int
) -> None:
    miners = Miners("ema", interval, half_life)
    list(miners.mine(100))
    slow = [took for took in miners.mine(200, power=left) if took > 1.5]
    assert len(slow) < 130
    assert sum(slow) < intervals_max
    assert max(miners.mine(100, power=left)) < 1.5


@each_pace
def test_ema_restores_the_interval_after_ten_times_as_many_miners_have_come(interval: int, half_life: int) -> None:
    miners = Miners("ema", interval, half_life)
    list(miners.mine(100))
    fast = [took for took in miners.mine(400, power=10) if took < 1 / 1.5]
    assert len(fast) < 5 * half_life / interval
    assert min(miners.mine(100, power=10)) > 1 / 1.5


@pytest.mark.slow
@each_pace
def test_ema_intervals_are_as_even_as_those_of_asert(interval: int, half_life: int) -> None:
    spread = {}
    for rule in ("asert", "ema"):
        intervals = list(Miners(rule, interval, half_life, seed=3).mine(3_000))[200:]
        mean = sum(intervals) / len(intervals)
        spread[rule] = (mean, sum((took - mean) ** 2 for took in intervals) ** 0.5)
    assert spread["ema"][0] == pytest.approx(spread["asert"][0], rel=0.01)
    assert spread["ema"][1] < 1.01 * spread["asert"][1]


LIES: dict[str, Callable[[int, int], int]] = {
    "future limit": lambda median, now: now + 15,
    "alternating": lambda median, now: now + 15 if now % 2 else median + 1,
    "between": lambda median, now: (median + now) // 2,
}


@pytest.mark.slow
@each_pace
@pytest.mark.parametrize("lie", LIES)
def test_ema_false_timestamps_of_all_miners_bring_no_block_sooner(interval: int, half_life: int, lie: str) -> None:
    """The chain's clock cannot run ahead of the real one by more than the future limit."""
    miners = Miners("ema", interval, half_life, seed=5)
    assert sum(miners.mine(2_000, stamp=LIES[lie])) > 0.95 * 2_000


def test_ema_minority_cannot_date_blocks_into_a_pause() -> None:
    """Under a bound on single intervals alone, blocks dated into the night would count it piece by piece."""
    miners, random = Miners("ema", 5, 300, seed=5), Random(7)
    list(miners.mine(100))
    miners.now += 8 * HOUR_S

    def stamp(median: int, now: int) -> int:
        return min(now, median + 80) if random.chance(3, 10) else now

    assert sum(miners.mine(300, stamp=stamp)) > 0.85 * 300


@pytest.mark.slow
def test_ema_follows_the_miners_at_the_smallest_difficulties() -> None:
    """Rounding down would keep a difficulty of 20 from ever growing by its sixtieth part."""
    miners = Miners("ema", 5, 300, start=20, seed=1)
    list(miners.mine(1_500, power=4))
    late = list(miners.mine(3_000, power=4))
    assert sum(late) / len(late) == pytest.approx(1, rel=0.05)


def test_ema_difficulties_of_a_fixed_chain_never_change() -> None:
    """All versions must calculate the same numbers: these are part of the protocol."""
    parameters = Parameters(difficulty_rule="ema", initial_difficulty=1_000_003)
    rule, head, known, found = make_rule(parameters, GENESIS), GENESIS, {GENESIS.hash: GENESIS}, []
    for seconds in (9, 5, 1, 0, 14, 5, 5, 3, 90_000, 4, 6, -2, 5, 5, 5, 400, 5, 5, 2, 11):
        head = Header(head.hash, head.number + 1, head.timestamp + seconds, difficulty=rule.after(head, known.get))
        known[head.hash] = head
        found.append(head.difficulty)
    assert found == [
        1000003,
        1000003,
        1000003,
        1009288,
        1021015,
        1000002,
        1000002,
        1000002,
        1004634,
        831240,
        840898,
        840898,
        840898,
        844792,
        858566,
        858566,
        713673,
        718637,
        721965,
        721965,
    ]
    assert power_of_two(0) == 1 << 64
    assert power_of_two(1 << 63) == 0x16A09E667F3BCC908


def test_ema_checks_a_branch_that_is_known_by_its_headers_only() -> None:
    miners = Miners("ema", 5, 300, seed=2)
    list(miners.mine(30))
    rules = rules_of(miners.parameters, GENESIS, SEAL)
    parent, branch = miners.head, dict(miners.known)
    difficulty = miners.rule.after(parent, branch.get)
    header = SEAL.seal(Header(parent.hash, parent.number + 1, int(miners.now) + 1, difficulty=difficulty))
    now = header.timestamp * SECOND
    with pytest.raises(InvalidHeader, match="ancestor-unknown"):
        rules.check(header, parent, {GENESIS.hash: GENESIS}.get, now)
    rules.check(header, parent, branch.get, now)
