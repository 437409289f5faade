"""Tests of failure probabilities too small to sample, against independent calculations and the tables in spec/."""

import re
import subprocess
import sys
from fractions import Fraction
from math import exp
from pathlib import Path
from random import Random

import pytest

from raclette.protocols.hybrid.failure_chance import of_new_genesis, pause, per_partition, per_year
from raclette.protocols.probabilities import by_blocks, by_lot, by_private_branch, by_reorganisation, poisson_tail

ROOT = Path(__file__).parents[2]
# Blocks in hand that are told apart below: more than 200 are as rare as (1/3)^200.
KEPT_MAX = 200


def step_by_step(share: float, blocks: int, wanted: int) -> float:
    """The same as `by_blocks`, from one honest find to the next, over how many blocks are kept and published."""
    ratio = share / (1 - share)
    start = [1 - ratio**2, *((1 - ratio) * ratio ** (kept + 1) for kept in range(1, KEPT_MAX))]
    states = {(kept, 0): chance for kept, chance in enumerate(start)}
    for _ in range(blocks):
        found: dict[tuple[int, int], float] = {}
        # The attacker finds none, one, ... before the next honest miner does: `flow` has those of all lower states.
        for published in range(wanted + 1):
            flow = 0.0
            for kept in range(KEPT_MAX):
                flow = flow * share + states.get((kept, published), 0.0)
                after = (kept - 1, min(wanted, published + 1)) if kept else (0, published)
                found[after] = found.get(after, 0.0) + flow * (1 - share)
        states = found
    return sum(chance for (_, published), chance in states.items() if published == wanted)


@pytest.mark.parametrize(("share", "blocks", "wanted"), [("1/10", 8, 3), ("1/4", 8, 3), ("1/5", 32, 11)])
def test_a_withholding_miner_s_chance_is_the_same_step_by_step(share: str, blocks: int, wanted: int) -> None:
    exact = by_blocks(Fraction(share), blocks, wanted)
    assert step_by_step(float(Fraction(share)), blocks, wanted) == pytest.approx(float(exact), rel=1e-9)


def test_withholding_beats_lottery_odds_and_half_the_power_always_wins() -> None:
    tenth = Fraction(1, 10)
    assert by_blocks(tenth, 128, 43) > 500 * by_lot(tenth / (1 - tenth), 128, 43)
    assert by_blocks(Fraction(1, 2), 128, 128) == by_blocks(tenth, 8, 0) == by_lot(tenth, 8, 0) == 1


def race(share: float, blocks: int) -> float:
    """The same as `by_reorganisation`, from one honest find to the next, over how many blocks are missing."""
    ratio = share / (1 - share)
    states = {blocks - ahead: (1 - ratio) * ratio**ahead for ahead in range(blocks)}
    replaced = ratio**blocks
    for _ in range(blocks - 1):  # the oldest one is found already
        found: dict[int, float] = {}
        for behind, chance in states.items():
            for more in range(behind):
                found[behind - more] = found.get(behind - more, 0.0) + chance * (1 - share) * share**more
            replaced += chance * share**behind
        states = found
    return replaced + sum(chance * ratio**behind for behind, chance in states.items())


@pytest.mark.parametrize(("share", "blocks"), [("1/10", 4), ("1/4", 8), ("1/5", 20)])
def test_reorganisation_odds_match_stepwise_calculation(share: str, blocks: int) -> None:
    exact = by_reorganisation(Fraction(share), blocks)
    assert race(float(Fraction(share)), blocks) == pytest.approx(float(exact), rel=1e-6)
    assert by_reorganisation(Fraction(1, 2), blocks) == 1


@pytest.mark.parametrize(("share", "blocks"), [("1/10", 1), ("1/10", 20), ("1/4", 8), ("1/2", 3)])
def test_private_branch_of_equal_work_is_a_reorganisation(share: str, blocks: int) -> None:
    exact, power = by_reorganisation(Fraction(share), blocks), float(Fraction(share))
    assert by_private_branch(power, lambda _: 1, replaced=blocks) / exact == pytest.approx(1)
    assert by_private_branch(power, lambda _: 1, own=blocks) / exact == pytest.approx(1)


def test_partition_without_attacker_is_a_poisson_tail() -> None:
    assert poisson_tail(1, 2) == pytest.approx(1 - 2 * exp(-1))
    assert poisson_tail(3, 2) == pytest.approx(1 - 4 * exp(-3))
    assert by_private_branch(0, lambda _: 1, own=6, unheard=2) == pytest.approx(poisson_tail(2, 6))


def drawn_race(random: Random, share: float, work: float, own: int, replaced: int) -> bool:
    """Draw the race of `by_private_branch`, with one interval of partition, from the times of the blocks."""

    def found_in_partition(rate: float) -> int:
        count, time = 0, random.expovariate(rate)
        while time < 1:
            count, time = count + 1, time + random.expovariate(rate)
        return count

    shared, found, honest = found_in_partition(1 - share), found_in_partition(share), 1
    while random.random() < share / (1 - share):
        found += 1
    while honest < found * work + 12:
        if shared >= max(own, replaced) or (found + shared >= own and found * work >= max(honest, replaced - shared)):
            return True
        is_own = random.expovariate(share / work) < random.expovariate(1 - share)
        found, honest = found + is_own, honest + (not is_own)
    return False


@pytest.mark.slow
@pytest.mark.parametrize(("work", "own", "replaced"), [(1.5, 0, 6), (0.75, 7, 0)])
def test_private_branch_odds_match_drawn_races(work: float, own: int, replaced: int) -> None:
    random, draws = Random(1), 20_000
    won = sum(drawn_race(random, 0.2, work, own, replaced) for _ in range(draws))
    expected = draws * by_private_branch(0.2, lambda _: work, own=own, replaced=replaced, unheard=1)
    assert abs(won - expected) < 4 * expected**0.5


def rows(page: str, start: str) -> list[list[str]]:
    text = (ROOT / "spec" / f"{page}.md").read_text()
    return [[cell.strip() for cell in line.strip("|").split("|")] for line in re.findall(rf"(?m)^{start}.*$", text)]


def share_of(text: str) -> Fraction:
    return Fraction(int(text.removesuffix(" %")), 100) if text.endswith(" %") else Fraction(text)


def same(printed: str, exact: Fraction | float) -> bool:
    """To the digits that are printed."""
    return float(printed) == pytest.approx(float(exact), rel=0.05, abs=0)


def test_hybrid_spec_committee_table_matches_calculation() -> None:
    (head,), found = rows("hybrid", r"\| seats go to \|"), rows("hybrid", r"\| (?:blocks|fruits) \| \d")
    shares = [share_of(text) for text in head[2:]]
    assert len(found) == 8
    for kind, size, *cells in found:
        seats, third = int(size), (int(size) + 2) // 3
        for share, printed in zip(shares, cells, strict=True):
            hoarded = share + share * (1 - share) / 10
            exact = by_blocks(share, seats, third) if kind == "blocks" else by_lot(hoarded, seats, third)
            assert same(printed, exact), (kind, seats, share)


def test_hybrid_spec_stable_depth_table_matches_calculation() -> None:
    (head,), found = rows("hybrid", r"\| `stable_depth` \|"), rows("hybrid", r"\| \d+ \|")
    assert [int(depth) for depth, *_ in found] == [4, 8, 12, 16, 20, 32]
    for depth, *cells in found:
        for share, printed in zip(map(share_of, head[1:]), cells, strict=True):
            assert same(printed, by_reorganisation(share, int(depth))), (depth, share)


@pytest.mark.slow
def test_hybrid_spec_yearly_failure_table_matches_calculation() -> None:
    found = rows("hybrid", r"\| [\d.]+ % \|")
    assert len(found) == 7
    for share, delay, changes, *cells in found:
        chosen = {name: int(value) for name, value in re.findall(r"`(\w+)` (\d+)", changes)}
        terms = per_year(of_new_genesis(**chosen), float(share[:-2]) / 100, float(delay[:-2]))
        for printed, exact in zip(cells, (*terms, min(1, sum(terms))), strict=True):
            assert same(printed, exact), (share, delay, changes)


@pytest.mark.slow
def test_hybrid_spec_partition_table_matches_calculation() -> None:
    (head,), found = rows("hybrid", r"\| partition of \|"), rows("hybrid", r"\| against ")
    assert len(found) == 2
    for share, *cells in found:
        power = float(share_of(share.removeprefix("against ")))
        for lasting, printed in zip(head[1:], cells, strict=True):
            assert same(printed, per_partition(of_new_genesis(), power, int(lasting[:-2]))), (share, lasting)


def test_hybrid_spec_pauses_match_calculation() -> None:
    text = " ".join((ROOT / "spec" / "hybrid.md").read_text().split())
    ((new, old),) = re.findall(r"pauses for (\S+) of the time \(`pause`\), with a `patience` of 8 for (\S+)\.", text)
    assert same(new, pause(of_new_genesis(), 0.1))
    assert same(old, pause(of_new_genesis(patience=8), 0.1))


def test_senate_spec_seat_table_matches_calculation() -> None:
    (head,), found = rows("senate", r"\| N \|"), rows("senate", r"\| \d+ \|")
    shares = [share_of(text.removeprefix("a = ")) for text in head[1:]]
    assert "301" in {seats for seats, *_ in found}
    for seats, *cells in found:
        for share, printed in zip(shares, cells, strict=True):
            assert same(printed, by_lot(share, int(seats), (int(seats) - 1) // 3 + 1)), (seats, share)


@pytest.mark.slow
def test_hybrid_spec_command_prints_documented_output() -> None:
    command, printed = re.findall(r'(?m)^\$ python -c "(.*)"\n(.*)$', (ROOT / "spec" / "hybrid.md").read_text())[0]
    run = subprocess.run([sys.executable, "-c", command], capture_output=True, text=True, check=True, timeout=60)
    assert run.stdout.strip() == printed


def test_at_least_no_block_is_certain():
    assert poisson_tail(2.0, 0) == 1


def test_private_branch_without_a_minimum_length_agrees_with_a_reorganisation_of_no_blocks() -> None:
    assert by_private_branch(0.2, lambda _: 1) == by_reorganisation(0.2, 0) == 1
