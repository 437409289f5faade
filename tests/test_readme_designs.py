"""Tests that README's commands show what it says of them, in a terminal of 80 by 24 and with an empty home."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest
from cli.pages import ROOT, typed

from raclette.system.files import default_cache

pytestmark = pytest.mark.slow
README = (ROOT / "README.md").read_text("utf-8")
COMMANDS = list(typed(ROOT / "README.md"))
COLUMNS, ROWS = 80, 24


def command_of(design, claim):
    """Return a design's command. `claim` is its cell under "what you see", which the caller checks."""
    ((command, written),) = re.findall(rf"(?m)^\| {design}\. .+ \| `(.+)` \| (.+) \|$", README)
    assert written == claim, "README's claim has changed: assert the new one"
    return command


def shortened(options):
    """Run a test with options that shorten its command, and as a long test without them."""
    cases = [pytest.param(f" {options}", id="short"), pytest.param("", id="full", marks=pytest.mark.long)]
    return pytest.mark.parametrize("options", cases)


def last_screen(printed):
    """Return the rows that remain visible above the shell's prompt."""
    rows = [line[at : at + COLUMNS] for line in printed.splitlines() for at in range(0, len(line) or 1, COLUMNS)]
    return "\n".join(rows[1 - ROWS :])


@pytest.fixture
def terminal(tmp_path):
    """A function that runs a command line, and returns its output without styles."""
    environment = {name: value for name, value in os.environ.items() if not name.startswith("RACLETTE_")} | {
        "PATH": f"{Path(sys.executable).parent}{os.pathsep}{os.environ['PATH']}",
        "HOME": str(tmp_path),
        "XDG_CACHE_HOME": str((default_cache() or tmp_path / "cache").parent),
        "BROWSER": "true",
        "TERM": "xterm",
        "COLUMNS": str(COLUMNS),
    }

    def run(command, typed="", rows=ROWS):
        screen = {"LINES": str(rows), "TTY_COMPATIBLE": "0" if " > " in command else "1"}
        done = subprocess.run(
            ["bash", "-c", command], cwd=tmp_path, env=environment | screen, input=typed, capture_output=True, text=True
        )
        assert done.returncode == 0, done.stdout + done.stderr
        return re.sub(r"\x1b\[[\d;?]*[a-zA-Z]", "", done.stdout)

    return run


@shortened("--blocks 10")
def test_design_a_finds_every_balance_legal(terminal, options):
    claim = (
        "A table audits a chain on which owners elect mined blocks. After double spends, every balance is still legal."
    )
    screen = last_screen(terminal(command_of("A", claim) + options))
    assert "ballot, bank" in screen
    assert len(re.findall(r"(?m)^n\d+ .*\d +legal", screen)) == 6
    assert re.search(r"All 6 balances are legal after \d+ blocks\.\s+Of [1-9]\d* attempted double spends", screen)


@pytest.mark.live
@shortened("--transfers 100")
def test_design_b_pays_by_name_between_processes(terminal, options):
    printed = terminal(command_of("B", "Real processes meet at a tracker, pay by name and mine.") + options)
    assert re.search(r"tracker.*nakamoto|nakamoto.*tracker", printed)
    assert "10 payments by name committed" in printed
    assert re.search(r"all five nodes have the same block at height [1-9]", printed)
    assert "agreed: one ledger everywhere" in last_screen(printed)


@pytest.mark.live
def test_design_c_refuses_a_second_vote(terminal):
    command = command_of(
        "C",
        "A program takes votes, and refuses a second vote with the same id. Type `a` to vote, and `d` for the tally.",
    )
    printed = terminal(command, typed="a\n7\nbrie\na\n7\ntomme\nd\nq\n")
    assert re.search(r"(?s)Vote of 7 added.*Invalid/duplicate Vote!.*brie: 1", printed)
    assert "tomme" not in printed


# Whole seats follow the stake, and fractions are drawn. With 40 seats that is half of them, and the smallest holders'
# share deviates by 5 points a block. The full run averages that out; the short one needs more seats instead.
@shortened("--set workload.count=10 --set stop.seconds=2 --set protocol.seats=1024")
def test_design_d_compares_stake_with_seats_and_blocks(terminal, options):
    claim = (
        "Forty stakeholders draw a senate for each block. "
        "A table compares their stake with their seats, and the blocks that they made and led."
    )
    screen = last_screen(terminal(command_of("D", claim) + options))
    (blocks,) = re.findall(r"Stake and leaders of (\d+) blocks", screen)
    assert re.search(r"holder +stake +seats +expected +blocks made +blocks led", screen)
    rows = re.findall(r"(?m)^(?:node \d+|(\d+) others) +(\S+)% +(\S+)% +\S+ +(\d+) +(\d+)", screen)
    holders, stakes, seats, made, led = zip(*rows, strict=True)
    assert sum(int(others or 1) for others in holders) == 40
    assert list(map(float, seats)) == pytest.approx(list(map(float, stakes)), abs=3)
    assert sum(map(int, made)) == sum(map(int, led)) == int(blocks) > 0


@shortened("--seed 1")
def test_design_e_lists_committees_and_handovers(terminal, options):
    claim = (
        "Mining elects PBFT committees, which rotate under load. "
        "A table lists each with its members, the mined blocks that elected it, and its handover."
    )
    screen = last_screen(terminal(command_of("E", claim) + options))
    assert re.search(r"(?s)mined.* blocks +member:seats", screen)  # a heading may take two lines
    rows = re.findall(r"(?m)^\d+ +(\S+) +(node-.*?) +\d+-\d+ +handed over", screen)
    mined, members = zip(*rows, strict=True)
    assert mined[:3] == ("genesis", "1-6", "7-12")
    assert len(set(members)) >= 3


def test_committees_come_before_the_metrics_and_fit_into_a_hundred_columns(terminal):
    point = terminal("env -u COLUMNS raclette sim hybrid-rotation --seed 1 > out; cat out").partition("Throughput")[0]
    assert "handed over" in point
    assert max(map(len, point.splitlines())) <= 100


def test_first_attack_prints_the_lines_that_readme_shows(terminal):
    attack = next(line for line in COMMANDS if line.words[0] == "raclette")
    assert "--seed" in attack.words
    assert any(line.startswith("digest") for line in attack.output)
    printed = terminal(attack.text)
    assert attack.shows(printed), printed


def test_effect_of_the_attack_stays_on_the_screen(terminal):
    (command,) = [line.text for line in COMMANDS if {"sim", "--explore"} <= set(line.words)]
    assert re.search(r"[1-9]\d* replaced an executed payment", last_screen(terminal(command)))
    assert terminal("raclette sim pbft-crash", rows=60).count("Node 0 lost power") == 1


@pytest.mark.long
def test_hunt_finds_the_planted_bug_and_names_the_replay_that_readme_opens(terminal, tmp_path):
    hunt, replay = [line for line in COMMANDS if "hunt" in line.words]
    (advice,) = re.findall(r"see why: (raclette hunt .*)", terminal(hunt.text))
    assert advice.split() == list(replay.words)
    (page,) = re.findall(r"page: (\S+)", terminal(replay.text))
    assert "share no replica" in (tmp_path / page).read_text("utf-8")
