"""Tests of which slow tests the gate, the areas and `.ci/run` select."""

import os
import re
import shutil
import subprocess
from pathlib import Path

import pytest

ROOT = Path(__file__).parents[1]
AREAS = re.search(r"(?m)^AREAS := (.*)", (ROOT / "Makefile").read_text())[1].split()


def make_area(area):
    """Run the target with `echo` in place of pytest."""
    words = ["make", "-s", "-o", ".venv/dev.stamp", "test-area", f"AREA={area}", "RUN_SLOW_TESTS=echo"]
    return subprocess.run(words, cwd=ROOT, env={"PATH": os.environ["PATH"]}, capture_output=True, text=True)


def files_of(area):
    chosen, ignored = set(), set()
    for word in make_area(area).stdout.split():
        option, _, folder = word.rpartition("=")
        assert (ROOT / folder).is_dir()
        (ignored if option == "--ignore" else chosen).update((ROOT / folder).rglob("test_*.py"))
    return chosen - ignored


@pytest.mark.slow
def test_each_line_of_the_gate_selects_a_test(request):
    """A line selects nothing if its tests are quick, or marked `long`."""
    lines = [line for line in (ROOT / "tests/gate.txt").read_text().splitlines() if not line.startswith("--")]
    if not set(lines) <= set(request.config.args):
        pytest.skip("only a run of the gate has collected its lines")
    names = [item.nodeid for item in request.session.items]
    assert [line for line in lines if not any(map(re.compile(rf"{re.escape(line)}(?!\w)").match, names))] == []


@pytest.mark.slow
def test_every_test_file_is_in_exactly_one_area():
    assert sorted(file for area in AREAS for file in files_of(area)) == sorted(ROOT.glob("tests/**/test_*.py"))


@pytest.mark.slow
@pytest.mark.parametrize("area", ["", "nodes"])
def test_unknown_area_is_refused_with_the_known_ones(area):
    result = make_area(area)
    assert result.returncode != 0
    assert " ".join(AREAS) in result.stderr


@pytest.mark.parametrize(
    ("sections", "target"),
    [(["Unreleased", "1.0.0"], "test-gate"), (["1.0.0"], "test-slow"), (["1.0.0", "Unreleased"], "test-slow")],
)
def test_ci_runs_all_areas_unless_the_changelog_begins_with_unreleased(tmp_path, sections, target):
    scripts = tmp_path / ".ci"
    scripts.mkdir()
    shutil.copy(ROOT / ".ci/run", scripts)
    for name, command in {"make": 'echo "$*"', "programs": ""}.items():
        (scripts / name).write_text(f"#!/bin/sh\n{command}\n")
        (scripts / name).chmod(0o755)
    (tmp_path / "CHANGELOG.md").write_text("# Changes\n" + "".join(f"\n## {name}\n" for name in sections))
    environment = {"PATH": f"{scripts}:{os.environ['PATH']}", "PYTHON": "unused"}
    calls = subprocess.check_output([scripts / "run"], env=environment, text=True).splitlines()
    assert calls == ["lint", "test", f"--jobs 2 {target} types imports"]
