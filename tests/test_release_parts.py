"""Tests of `make release`, with two parts that stand in for the real ones."""

import os
import re
import shutil
import subprocess
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[1]
PARTS = "\nfirst:\n\t@test -e program || .ci/missing a-program\nsecond:\n\t@echo ran >> runs\n"


@pytest.mark.slow
def test_release_fails_for_a_missing_program_goes_on_and_repeats_one_part(tmp_path):
    shutil.copytree(ROOT / ".ci", tmp_path / ".ci")
    (tmp_path / "Makefile").write_text((ROOT / "Makefile").read_text() + PARTS)

    def make(*words):
        command = ["make", "-o", ".venv/dev.stamp", "PARTS=first second", *words]
        done = subprocess.run(command, cwd=tmp_path, env={"PATH": os.environ["PATH"]}, capture_output=True, text=True)
        return done.returncode, re.findall(r"(?m)^(?:first|second) +(\w+) +\d+\.\d", done.stdout)

    assert make("first") == (0, [])
    assert make("release") == (2, ["FAILED", "passed"])
    (tmp_path / "program").touch()
    assert make("release", "PART=first") == (0, ["passed", "passed"])
    assert (tmp_path / "runs").read_text() == "ran\n"
    assert make("release", "PART=third") == (2, [])


@pytest.mark.slow
@pytest.mark.parametrize(("area", "runs"), [("", 1), ("node", 1), ("web", 0)])
def test_make_long_runs_the_timed_tests_alone(area, runs):
    timed = "tests/live/test_slow_return.py"
    command = ["make", "--dry-run", "-o", ".venv/dev.stamp", "long", f"AREA={area}"]
    plan = subprocess.check_output(command, cwd=ROOT, env={"PATH": os.environ["PATH"]}, text=True)
    parallel, *alone = re.findall(r"-m pytest (.*)", plan)
    assert f"--ignore={timed}" in parallel
    assert len(alone) == runs
    assert all(words.startswith("-n 0 ") and words.endswith(f" {timed}") for words in alone)
