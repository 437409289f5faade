"""Tests of the stored findings: a replay runs one seed, a stale one names its remedy, and a renewal mends it."""

import json
from pathlib import Path

import pytest
from findings import FILE, find


@pytest.fixture
def file(tmp_path: Path) -> Path:
    (tmp_path / "findings.json").write_text('{"current": 14, "stale": 3}')
    return tmp_path / "findings.json"


def multiple_of_seven(seed: int) -> None:
    assert seed in (7, 14)


@pytest.mark.parametrize("name", ["stale", "new"])
def test_unusable_finding_names_the_command_that_renews_it(name: str, file: Path) -> None:
    with pytest.raises((AssertionError, pytest.fail.Exception), match="`make findings`"):
        find(file, name, "replay", multiple_of_seven)
    assert find(file, name, "renew", multiple_of_seven) == find(file, name, "replay", multiple_of_seven) == 7
    assert json.loads(file.read_text()) == {"current": 14, "stale": 3, name: 7}


def test_only_a_search_ignores_a_current_finding_and_it_stores_nothing(file: Path) -> None:
    found = [find(file, "current", mode, multiple_of_seven) for mode in ("search", "renew", "replay")]
    assert found == [7, 14, 14]


@pytest.mark.parametrize("mode", ["search", "renew"])
def test_search_fails_if_none_of_its_seeds_passes(mode: str, file: Path) -> None:
    with pytest.raises(pytest.fail.Exception, match="none of 5 seeds"):
        find(file, "current", mode, multiple_of_seven, range(5))


def test_every_stored_finding_belongs_to_a_test() -> None:
    """Delete the line of a test that is gone."""
    paths = {path.name: path for path in FILE.parent.rglob("test_*.py")}
    tests = {tuple(name.partition("[")[0].split("::")) for name in json.loads(FILE.read_text())}
    assert {(file, test) for file, test in tests if f"def {test}(" not in paths[file].read_text("utf-8")} == set()
