"""Tests of `make speed FROM=COMMIT`: it finds planted losses, and takes no noise for one."""

import json
import os
import random
import shutil
import subprocess
import sys
from collections.abc import Iterable
from itertools import count, cycle
from pathlib import Path
from typing import Any

import pytest
from speed import __main__ as speed
from speed.comparison import ERROR, LACKING, LOSS, OK, PAIRS_MAX, PAIRS_OF_LOSS, compare
from speed.installation import Failed, Installation, Refused
from speed.jobs import COMMITTEES, Job, Row
from speed.starts import usage

import raclette
from raclette.protocols import PROTOCOLS


class Side:
    """An installation whose runs give these figures, or raise them."""

    def __init__(self, figures: Iterable[Any], calls: int = 100) -> None:
        self.figures, self.calls, self.log = cycle(figures), lambda words: calls, []

    def run(self) -> dict[str, Any]:
        self.log.append(self)
        if isinstance(figure := next(self.figures), Exception):
            raise figure
        return {"cost": {"cpu": figure}}


def compared(old: Side, new: Side, unit: str = "s", counted: str = "", pairs: int = 3) -> dict[str, Any]:
    (row,) = compare(Job(Side.run, [Row("row", "cost.cpu", unit)], pairs, None, counted), old, new, lambda step: None)
    return row


def test_comparison_alternates_and_knows_rates_from_costs() -> None:
    old, new = Side([2.0]), Side([1.0])
    new.log = old.log
    row = compared(old, new)
    assert (row["ratio"], row["verdict"], old.log) == (2, OK, [new, old, old, new, new, old])
    row = compared(old, new, "votes/s", pairs=1)
    assert (row["ratio"], row["verdict"], len(row["new"])) == (0.5, LOSS, PAIRS_OF_LOSS)


@pytest.mark.parametrize(("cost", "verdict"), [(1.24, OK), (1.26, LOSS)])
def test_comparison_fails_from_a_fifth_of_the_speed(cost: float, verdict: str) -> None:
    assert compared(Side([1.0]), Side([cost]))["verdict"] == verdict


def test_comparison_repeats_a_row_with_a_noisy_pair() -> None:
    row = compared(Side([1.0]), Side([2.0, *[1.0] * 8]), pairs=1)
    assert (row["verdict"], len(row["new"])) == (OK, 5)


def test_one_lucky_pair_hides_no_loss() -> None:
    assert compared(Side([1.0]), Side([1.15, *[1.5] * 8]), pairs=1)["verdict"] == LOSS


@pytest.mark.parametrize(("calls", "verdict"), [(100, OK), (140, LOSS)])
def test_function_calls_decide_where_times_disagree(calls: int, verdict: str) -> None:
    row = compared(Side([1.0]), Side([1.4, 1.0], calls), counted="sim")
    assert (row["verdict"], len(row["new"])) == (verdict, PAIRS_MAX)


def test_more_function_calls_are_no_loss_if_all_times_agree() -> None:
    assert compared(Side([1.0]), Side([1.0], 200), counted="sim")["verdict"] == OK


@pytest.mark.slow
@pytest.mark.parametrize(
    ("cost", "counted", "least", "most"), [(1, "", 0, 3), (1.5, "", 180, 200), (1.5, "sim", 197, 200)]
)
def test_comparison_of_200_rows_under_twofold_noise(cost: float, counted: str, least: int, most: int) -> None:
    draw = random.Random(1)

    def side(cost: float) -> Side:
        return Side((cost * (1 + draw.random() ** 2) for _ in count()), int(100 * cost))

    assert least <= sum(compared(side(1), side(cost), counted=counted)["verdict"] == LOSS for _ in range(200)) <= most


@pytest.mark.parametrize(
    ("old", "new", "verdict"),
    [
        (Refused("no such command"), 1.0, LACKING),
        (Refused("no such command"), Refused("no such command"), ERROR),
        (Failed("crash"), 1.0, ERROR),
        (1.0, Failed("crash"), ERROR),
        (1.0, 0.0, ERROR),
    ],
)
def test_only_a_benchmark_that_the_old_commit_lacks_may_fail(old: Any, new: Any, verdict: str) -> None:
    assert compared(Side([old]), Side([new]))["verdict"] == verdict


def test_rows_are_selected_by_name_or_first_word() -> None:
    jobs = speed.chosen_jobs("single,readers-share hunt", 7)
    assert [row.name for job in jobs for row in job.rows] == ["single-cpu", "single-latency", "readers-share", "hunt"]
    assert {job.pairs for job in jobs} == {7}
    with pytest.raises(ValueError, match="'sing' is not a row; accepted are single-cpu"):
        speed.chosen_jobs("sing", None)


@pytest.mark.slow
def test_usage_includes_running_and_ended_descendants() -> None:
    busy = "import time\nwhile time.process_time() < 0.2: pass\n"
    holds = "held = b'x' * 2**26; print(flush=True); input()"
    parent = "import subprocess, sys\nfor code in sys.argv[1:]: subprocess.run([sys.executable, '-c', code])"
    pipes = dict.fromkeys(("stdin", "stdout"), subprocess.PIPE)
    with subprocess.Popen([sys.executable, "-c", parent, busy, busy + holds], **pipes) as process:
        process.stdout.readline()
        found = usage(process.pid)
        process.communicate(b"\n")
    assert found["memory_mib"] > 64
    assert found["cpu_s"] > (0.35 if sys.platform == "linux" else 0.15)  # psutil has no ended children on macOS


def test_pause_row_covers_all_fixed_committees() -> None:
    assert set(COMMITTEES) == {name for name, protocol in PROTOCOLS.items() if protocol.has_fixed_committee}


@pytest.mark.slow
def test_make_compares_only_with_a_named_commit_or_a_release(tmp_path: Path) -> None:
    def run(folder: str, *words: str) -> str:
        done = subprocess.run(words, cwd=tmp_path / folder, capture_output=True, text=True, env=environment)
        return done.stdout + done.stderr

    def make(folder: str, *words: str) -> str:
        shutil.copy(Path(__file__).parents[1] / "Makefile", tmp_path / folder)
        return run(folder, "make", "-n", "-o", ".venv/run.stamp", "-o", ".venv/dev.stamp", *words)

    environment = {"PATH": os.environ["PATH"]}
    (version := tmp_path / "full/src/raclette/version.py").parent.mkdir(parents=True)
    run("full", "git", "init")
    for number, release in enumerate((1, 2, 2, 3)):
        version.write_text(f"VERSION = {release}\n# {number}\n")
        run("full", "git", "add", "src")
        run("full", "git", "-c", "user.name=a", "-c", "user.email=a@example.org", "commit", "-m", str(number))
    run("", "git", "clone", "--depth", "2", (tmp_path / "full").as_uri(), "shallow")
    release = run("full", "git", "rev-parse", "HEAD~2").strip()
    newest = run("full", "git", "rev-parse", "HEAD").strip()
    for folder in ("full", "shallow"):
        (tmp_path / folder / "CHANGELOG.md").write_text(f"Released on {newest}\nReleased on {release}\n")
    assert f"speed FROM={release}\n" in make("full", "nightly-speed")
    assert "this clone has no earlier release" in make("shallow", "nightly-speed")
    assert "FROM is empty" in make("full", "speed", "FROM=")
    assert "lab bench all" in make("full", "speed")


@pytest.mark.long
def test_speed_fails_on_a_loss_planted_in_a_copy_of_the_code(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    shutil.copytree(Path(raclette.__file__).parent, tmp_path / "raclette")
    with (tmp_path / "raclette/version.py").open("a") as file:
        file.write("for number in range(4_000_000):\n    abs(number)\n")
    slow = tmp_path / "python"
    slow.write_text(f'#!/bin/sh\nPYTHONPATH="{tmp_path}" exec "{sys.executable}" "$@"\n')
    slow.chmod(0o755)
    pythons = iter((sys.executable, str(slow)))
    monkeypatch.setattr(speed, "Installation", lambda _, cache: Installation(next(pythons), cache))
    assert speed.main([sys.prefix, "--only", "version", "--json", str(tmp_path / "out.json")]) == 1
    (row,) = json.loads((tmp_path / "out.json").read_text())["rows"]
    assert (row["verdict"], row["by_calls"] < 0.1) == (LOSS, True)


def test_long_job_is_not_repeated_to_settle_a_doubt() -> None:
    job = Job(Side.run, [Row("row", "cost.cpu", "s")], 1, repeats=False)
    (row,) = compare(job, Side([1.0]), Side([2.0]), lambda step: None)
    assert (row["verdict"], len(row["new"])) == ("not judged", 1)
