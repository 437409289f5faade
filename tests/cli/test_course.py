"""Tests that the results on the page of the course's answers are those of the runs."""

import itertools
import re
import shlex
import subprocess
import sys
from collections.abc import Iterator
from fractions import Fraction
from pathlib import Path
from typing import Any

import pytest

from cli.pages import ROOT, typed, write_files
from cli.shell import Shell
from cli.test_pictures import compare
from raclette.lab.experiments.double_spend import rosenfeld
from raclette.lab.experiments.selfish import revenue
from raclette.lab.hunt.finding import read_replay
from raclette.protocols.committee import Committee

COURSE = ROOT / "docs/study/course.md"
ANSWERS = (ROOT / "docs/study/course-answers.md").read_text(encoding="utf-8")


def rows() -> Iterator[Any]:
    """Yield the scenario, options and cells by column of each row of the answers' tables."""
    for table in re.findall(r"(?m)(?:^\|.*\n)+", ANSWERS):
        head, _, *body = ([cell.strip() for cell in line.strip("|").split("|")] for line in table.splitlines())
        scenario = head[0].split("`")[1]
        for number, (options, *cells) in enumerate(body):
            words, shown = shlex.split(options.strip("`")), dict(zip(head[1:], cells, strict=True))
            # A mining race takes seconds.
            mark = pytest.mark.long if number and scenario.endswith("-race") else pytest.mark.slow
            yield pytest.param(scenario, words, shown, id=" ".join([scenario, *words[1::2]]), marks=mark)


def quorum(report: Any) -> int:
    return Committee([b"%d" % node for node in range(report["nodes"])], 0).quorum


def mean(report: Any, metric: str) -> float:
    return report["metrics"][metric]["mean"]


def result(report: Any) -> str:
    violated = {each["checker"] for each in report["violations"]}
    return (
        "fork" if "agreement" in violated else "stall" if violated == {"progress"} else ", ".join(violated) or "works"
    )


def percent(report: Any, before: str) -> str:
    """Return the percentage that follows `before` in the sentences that the command prints."""
    return re.findall(rf"{before} ([\d.]+ %)", " ".join(report["answer"]))[0]


COLUMNS = {
    "blocks made": lambda report: f"{mean(report, 'blocks-made'):g}",
    "stale blocks": lambda report: f"{mean(report, 'stale-blocks'):g}",
    "deepest reorganisation": lambda report: f"{mean(report, 'deepest-reorg'):g}",
    "latency, 99th percentile": lambda report: f"{mean(report, 'latency-p99') / 1000:.2g} s",
    "quorum": lambda report: str(quorum(report)),
    "two quorums share": lambda report: str(2 * quorum(report) - report["nodes"]),
    "result": result,
    "reverted payments": lambda report: percent(report, "won"),
    "pool's share of the chain": lambda report: percent(report, "made"),
    "formula": lambda report: percent(report, "gives"),
}


@pytest.mark.parametrize(("scenario", "options", "cells"), list(rows()))
def test_answer_row_is_the_result_of_its_run(
    scenario: str, options: list[str], cells: dict[str, str], shell: Shell
) -> None:
    report = shell("sim", scenario, *options, "--jobs", "1", "--json").json
    assert {column: COLUMNS[column](report) for column in cells} == cells


def test_answer_gives_the_confirmations_for_one_percent() -> None:
    few, many = (next(depth for depth in itertools.count(1) if rosenfeld(share, depth) < 0.01) for share in (0.1, 0.3))
    assert f"It takes {few} confirmations against 10 %, and {many} against 30 %." in ANSWERS
    assert f"one attempt in {round(1 / rosenfeld(0.1, 6), -2):,.0f} succeeds" in ANSWERS


def test_answer_gives_the_shares_from_which_selfish_mining_pays() -> None:
    for gamma, text in zip((0, 0.5), re.findall(r"From (\d/\d)\.", ANSWERS), strict=True):
        share = float(Fraction(text))
        assert revenue(share, gamma) == pytest.approx(share)


def raclette(folder: Path, *words: str) -> subprocess.CompletedProcess[str]:
    """Run a command in a process of its own, since hasty.py imports `agora`, which other tests also create."""
    command = [sys.executable, "-m", "raclette", *words]
    return subprocess.run(command, cwd=folder, capture_output=True, text=True, check=False)


@pytest.fixture
def folder(shell: Shell, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """A folder with the two protocols of the last exercise."""
    monkeypatch.chdir(tmp_path)
    write_files(COURSE, tmp_path)
    assert shell("new", "protocol", "agora").code == 0
    return tmp_path


@pytest.mark.slow
def test_hunt_forks_the_one_round_protocol_as_in_the_current_picture(folder: Path) -> None:
    (hunt,) = (line for line in typed(COURSE) if line.words[1] == "hunt" and "hasty" in line.words)
    # A busy machine must not cut the shrinking short.
    done = raclette(folder, *hunt.words[1:], "--jobs", "1", "--shrink", "600")
    assert done.returncode == 1, done.stderr
    assert re.search(r"agreement at r\d+: height 1:", (folder / "found/transcript.txt").read_text())
    assert not read_replay(folder / "found/replay.json", "hasty").schedule.lies
    compare(folder / "found/diagram.svg", "hasty.svg")


@pytest.mark.long
def test_hunt_notices_a_confirmation_after_giving_up(folder: Path) -> None:
    (condition,) = re.findall(r"`(if ended .*?:)`", ANSWERS)
    source, count = re.subn(r"if ended is not None and .*:", condition, (folder / "agora.py").read_text())
    assert count == 1
    (folder / "agora.py").write_text(source)
    done = raclette(folder, "hunt", "agora", "--seeds", "10", "--shrink", "0")
    assert done.returncode == 1
    assert re.search(r"evidence at ([nr]\d+): the honest \1 is convicted of contradiction-confirm", done.stdout)


@pytest.mark.long
def test_exam_blames_early_finality_for_the_one_round_protocol(folder: Path) -> None:
    done = raclette(folder, "exam", "hasty")
    assert done.returncode == 1
    assert "a replica finalised another block at that height" in done.stdout
    assert "look: either the protocol finalises too early" in done.stdout


@pytest.mark.parametrize(
    "percent",
    [pytest.param(each, marks=pytest.mark.slow if each == 25 else pytest.mark.long) for each in (0, 25, 50, 100)],
)
def test_answer_gives_the_thresholds_of_the_mining_rule(
    percent: int, shell: Shell, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    write_files(COURSE, tmp_path)
    words = "lab", "attack", "latest", "--depth", "20", "--set", f"percent={percent}", "--json", "--gamma"
    slow, fast = (shell(*words, gamma).json["threshold"] for gamma in "01")
    assert f"{slow:.3f} and {fast:.3f} for {percent} %" in " ".join(ANSWERS.split())
