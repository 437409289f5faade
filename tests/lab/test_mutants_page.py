"""Tests that each catalogued bug is planted or deferred with a reason, and of the page of `lab mutants --page`."""

from pathlib import Path

from raclette.lab.mutants.catalogue import CATALOGUE, NOT_COVERED
from raclette.lab.mutants.page import MEASURED, measured_in, render, update
from raclette.lab.mutants.registry import built_in_mutants

MUTANTS = built_in_mutants()


def number_of(id: str) -> str:
    """Of the catalogue: P1b is a form of P1."""
    return id.rstrip("bcd")


def test_every_published_bug_is_planted_or_listed_as_not_covered() -> None:
    planted = {number_of(mutant.id) for mutant in MUTANTS}
    not_covered = {id for ids in NOT_COVERED for id in ids}
    assert not planted & not_covered
    assert planted | not_covered >= set(CATALOGUE)


def test_page_has_a_row_for_every_bug_and_reads_back() -> None:
    text = render({})
    measured = measured_in(text)
    assert render(measured) == text
    assert set(measured) >= {(mutant.protocol, mutant.id) for mutant in MUTANTS}


def test_a_page_keeps_what_was_not_measured_again(tmp_path: Path) -> None:
    page = tmp_path / "mutants.md"
    caught = {"protocol": "pbft", "caught": True, "invariant": "agreement", "seed": 7, "seeds": 8, "seconds": 1.26}
    update(page, [caught | {"id": "P1"}, caught | {"id": "P2"}])
    update(page, [{"protocol": "pbft", "id": "P2", "caught": False, "invariant": None, "seeds": 90, "seconds": 60.0}])
    measured = measured_in(page.read_text(encoding="utf-8"))
    assert [measured["pbft", "P1"][key] for key in MEASURED] == ["agreement", "7"]
    assert [measured["pbft", "P2"][key] for key in MEASURED] == ["not caught in 90 seeds", "-"]
