"""Tests that the ledger passes its exam and that replicas agree on it. Run `pytest` in this folder."""

from raclette import SimConfig, simulate
from raclette.exams.ledgers import examine


def test_it_passes_the_exam() -> None:
    examine("guestbook")


def test_replicas_agree() -> None:
    report = simulate(SimConfig(ledger="guestbook"))
    assert report.agreed, report.violations
    assert report.transactions == 100
