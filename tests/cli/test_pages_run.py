"""Tests that run the commands of each documentation page in order, in one folder, and compare their output.

CI runs the commands without a stated duration, with an in-process node for `raclette up`. `make pages` starts the real
network and also runs those that take seconds; `make pages ALL=1` runs everything but NOT_RUN of pages.py.
"""

import math
import os
import time
from pathlib import Path

import pytest

from cli.pages import NOT_RUN, PAGES, Line, typed, unmarked, write_files
from cli.reader import Reader
from cli.shell import Shell
from raclette.deploy import network_folders

ASKED = os.environ.get("RACLETTE_PAGES", "")
SECONDS_MAX = {"": 0, "quick": 59, "all": math.inf}[ASKED]
# These pages kill nodes, check certificates or wait for a time, so they always need processes.
REAL = {"first-network", "verify", "community", "treasury-commands"}
# test_new_module.py also tests the modules that these pages create, and test_community_commands.py the commands.
LONG = {"write-a-protocol", "write-a-ledger", "community"}


def marks_of(page: Path) -> list[pytest.MarkDecorator]:
    return [pytest.mark.live] * (page.stem in REAL) + [pytest.mark.long] * (page.stem in LONG and not ASKED)


@pytest.mark.slow
@pytest.mark.parametrize(
    "page",
    [
        pytest.param(page, id=page.stem, marks=marks_of(page))
        for page in PAGES
        if not all(line.why_not_run for line in typed(page))
    ],
)
def test_what_a_page_says_works(page: Path, shell: Shell, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("home", "work"):
        (tmp_path / name).mkdir()
    monkeypatch.chdir(tmp_path / "work")
    monkeypatch.setattr(network_folders, "LOCAL_DIFFICULTY", 1_000)
    write_files(page, tmp_path / "work")
    reader = Reader(shell, tmp_path / "home", is_real=bool(ASKED) or page.stem in REAL)
    mistakes: list[str] = []
    try:
        for line in typed(page):
            began = time.perf_counter()
            skipped = line.why_not_run or ("needs ALL=1" if line.seconds > SECONDS_MAX else "")
            wrong = "" if skipped else reader.type(line)
            if ASKED:
                told = f"skipped ({skipped})" if skipped else f"{time.perf_counter() - began:6.1f} s"
                print(f"\n{told}  {line.place}  {line.text}", end="", flush=True)
            mistakes += [f"{line.place}: {line.text}\n{wrong}"] * bool(wrong)
            if wrong.startswith("exit code"):  # later commands may depend on it
                break
    finally:
        reader.leave()
    if mistakes:
        pytest.fail("\n".join(mistakes), pytrace=False)


def test_every_exemption_applies_to_a_command() -> None:
    lines = [line for page in PAGES for line in (*typed(page), *unmarked(page))]
    assert [pattern for pattern in NOT_RUN if not any(line.matches(pattern) for line in lines)] == []


def test_code_blocks_mark_their_commands() -> None:
    assert [line for page in PAGES for line in unmarked(page) if not line.why_not_run] == []


@pytest.mark.parametrize(
    ("shown", "is_right"),
    [
        (["2 to bob: in block 1", "0x5c7f381e"], True),
        (["2 to bob: …", "..."], True),
        (["2 to bob: in block 1"], False),
        (["3 to bob: in block 1", "..."], False),
        (["0x5c7f381e", "2 to bob: in block 1"], False),
    ],
)
def test_shown_output_must_be_complete_and_in_order(shown: list[str], is_right: bool) -> None:
    line = Line("page.md:1", "raclette send bob 2", "", tuple(shown))
    assert line.shows("2 to bob:  in block 7\n0xabcdef012345\n", varying=True) == is_right
