"""Tests of the array-loop compiler: results equal Python's, and unsupported code is reported."""

import sys
from pathlib import Path
from typing import Any, NamedTuple

import pytest

pytest.importorskip("numpy")

import numpy as np

from raclette.compiler.arrays.compiled import compiled
from raclette.primitives.errors import Misuse, RacletteError
from raclette.store import slow_work_notice


@pytest.fixture(autouse=True)
def _empty_cache(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))


class Pair(NamedTuple):
    rows: Any
    sums: Any


FACTOR = 3


def weigh(pair: Any, row: Any, weight: Any) -> Any:
    total = 0
    for place in range(pair.rows.shape[1] - 1, -1, -2):
        if pair.rows[row, place] < 0:
            continue
        total += weight * pair.rows[row, place] // 4 % 5
        if total > 50:
            break
    return total


def sum_up(pair: Any, weight: Any) -> Any:
    most = least = row = 0
    while row < len(pair.rows):
        here = pair.rows[row]
        found = weigh(pair, row, weight) if here[0] != 7 or weight == FACTOR else -FACTOR
        pair.sums[row] += found
        most, least = max(most, found), min(least, found, here[1])
        row += 1
    return most, least, bool(0 <= least < most) and not weight


@pytest.mark.slow
def test_compiled_loops_give_what_python_gives() -> None:
    for seed in range(4):
        draws = np.random.default_rng(seed).integers(-90, 200, (9, 12))
        for rows in (draws, draws.astype(np.int32), draws.astype(np.uint8), draws[2:, 3:]):
            for weight in (-7, 0, FACTOR):
                plain, fast = (
                    Pair(kind, np.zeros(len(rows), dtype=np.int64)) for kind in (rows.astype(np.int64), rows)
                )
                assert compiled(sum_up)(fast, weight) == sum_up(plain, weight)
                assert fast.sums.tolist() == plain.sums.tolist()


def damped(rows: Any, factor: Any) -> Any:
    total = least = 1.0
    for place in range(len(rows)):
        total = total * factor + rows[place] / 3 - (0.5 if rows[place] > total else factor)
        least = min(least, total - place)
        rows[place] = -total
    return total, least, len(rows)


def test_floats_are_the_same_to_the_last_bit() -> None:
    fast, plain = (np.random.default_rng(5).random(300) for _ in range(2))
    assert compiled(damped)(fast, 0.7) == damped(plain, 0.7)
    assert fast.tobytes() == plain.tobytes()


def mixed(signed: Any, unsigned: Any) -> Any:
    return signed + unsigned


def endless(number: Any) -> Any:
    return endless(number)


def either(one: Any, other: Any) -> Any:
    return one or other


def truncated(number: Any) -> Any:
    return int(number)


def counted(number: Any) -> Any:
    found = number < 9
    found += number < 8
    return found


def parted(number: Any) -> Any:
    return number / 121271


def bounded(number: Any) -> Any:
    return bool(number < 18446744073709551615)


def cleared(row: Any) -> Any:
    row[0] = 5


def named(number: Any) -> Any:
    return f"{number}"


@pytest.mark.parametrize(
    ("function", "arguments", "why"),
    [
        (mixed, (1, np.uint64(2)), "never mix"),
        (endless, (1,), "calls itself"),
        (either, (1, 2), "use bool"),
        (named, (1,), "is not supported"),
        (truncated, (1.5,), "an integer, not a float"),
        (mixed, (1,), "1 arguments for 2 parameters"),
        (counted, (1,), "first value with int"),
        (parted, (2630319220627916591,), "integers are divided by //"),
        (bounded, (5,), "never mix"),
        (cleared, (np.frombuffer(bytes(16), dtype=np.int64),), "read-only"),
    ],
)
def test_unsupported_code_is_refused_with_the_reason(function: Any, arguments: Any, why: str) -> None:
    with pytest.raises(RacletteError, match=why):
        compiled(function)(*arguments)


def test_arguments_of_another_kind_get_code_of_their_own_and_strange_ones_are_refused() -> None:
    first = compiled(first_of)
    assert first(np.array([7, 8])) == 7
    assert first(np.array([250, 8], dtype=np.uint8)) == 250
    assert first(np.array([2**64 - 1], dtype=np.uint64)) == 2**64 - 1
    for strange in (np.arange(6)[::2], np.array([1], dtype=">i8"), np.array(["a"]), "text", [1]):
        with pytest.raises(Misuse, match="does not support this"):
            first(strange)


def added(row: Any, number: Any, other: Any) -> Any:
    row[0] = number + other[0]


def test_call_releases_its_arrays_however_it_ends() -> None:
    add, row, fixed = compiled(added), np.array([1]), np.frombuffer(bytes(8), dtype=np.int64)
    references = sys.getrefcount(row), sys.getrefcount(fixed)
    add(row, 2, row)
    with pytest.raises(OverflowError):
        add(row, 2**70, row)
    with pytest.raises(Misuse, match="read-only"):
        add(fixed, 2, row)
    with pytest.raises(Misuse, match="does not support this"):
        add(row, 2, np.array(["2026"], dtype="datetime64[Y]"))  # it has no buffer
    assert row.tolist() == [3]
    assert references == (sys.getrefcount(row), sys.getrefcount(fixed))


def test_numbers_keep_their_sign_whatever_came_before() -> None:
    fast = compiled(lowered)
    assert [fast(5), fast(np.uint64(0)), fast(0), fast(np.int64(0))] == [4, 2**64 - 1, -1, -1]


def lowered(number: Any) -> Any:
    return number - 1


def test_booleans_stay_boolean_and_int64_minimum_can_be_divided() -> None:
    flags = np.zeros(2, dtype=bool)
    compiled(cleared)(flags)
    assert flags.view(np.uint8).tolist() == [1, 0]
    assert compiled(rest_of)(-(2**63)) == 0


def rest_of(number: Any) -> Any:
    return number % (number >> 63)


def first_of(row: Any) -> Any:
    return row[0]


def test_slow_work_notice_appears_once_and_only_after_a_delay(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(slow_work_notice, "_silenced", slow_work_notice.Event())
    with slow_work_notice.explained("in a hurry"):
        pass
    monkeypatch.setattr(slow_work_notice, "NOTICE_DELAY_S", 0)
    for _ in range(2):
        with slow_work_notice.explained("compiling"):
            assert slow_work_notice._silenced.wait(20)
    assert capsys.readouterr() == ("", "raclette: compiling\n")
