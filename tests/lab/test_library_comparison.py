"""One round of each comparison with independent code; `.ci/ethereum` runs hundreds."""

import pytest

from raclette.lab.ethereum import library_comparison
from raclette.lab.ethereum.library_comparison import COMPARISONS
from raclette.ledgers.evm.precompiles.bn254 import curve
from raclette.primitives.randomness import Random


@pytest.mark.slow
@pytest.mark.parametrize(
    "comparison",
    [pytest.param(one, id=one.__name__, marks=[pytest.mark.slow] * ("pairing" in one.__name__)) for one in COMPARISONS],
)
def test_own_code_equals_reference(comparison) -> None:
    checks = list(comparison(Random(1)))
    assert [check for check in checks if check.found != check.expected] == []
    assert len({repr(check.expected) for check in checks}) > 1


def test_comparison_reports_wrong_sum_with_its_seed(monkeypatch: pytest.MonkeyPatch, capsys) -> None:
    monkeypatch.setattr(curve, "add", lambda a, b: a or b)
    assert not library_comparison._compare(library_comparison.bn254_add, range(7, 9))
    output = capsys.readouterr().out
    assert "bn254_add (plain) differs" in output
    assert "library_comparison --first 7 --rounds 1" in output


def test_comparison_without_rounds_fails() -> None:
    assert not library_comparison._compare(library_comparison.keccak, range(0))
