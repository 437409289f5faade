"""Tests that CI cannot pass without a working browser."""

import os
import re
import shutil
import subprocess
from pathlib import Path

import pytest
from chromium import Page

ROOT = Path(__file__).parents[2]


@pytest.fixture
def programs(tmp_path, monkeypatch):
    """The only folder on the PATH. It has no browser and no apt-get."""
    (folder := tmp_path / "bin").mkdir()
    for name in ("bash", "dirname", "grep", "id"):
        (folder / name).symlink_to(shutil.which(name))
    monkeypatch.setenv("PATH", str(folder))
    monkeypatch.delenv("REQUIRE_PROGRAMS", raising=False)
    return folder


def add_script(file, command):
    file.write_text(f"#!/bin/sh\n{command}\n")
    file.chmod(0o755)


@pytest.mark.parametrize(("required", "outcome"), [("", pytest.skip.Exception), ("1", pytest.fail.Exception)])
def test_page_without_chromium_skips_unless_it_is_required(programs, tmp_path, monkeypatch, required, outcome):
    monkeypatch.setenv("REQUIRE_PROGRAMS", required)
    with pytest.raises((pytest.skip.Exception, pytest.fail.Exception), match="needs Chromium") as raised:
        Page(tmp_path)
    assert raised.type is outcome


def test_page_fails_if_chromium_cannot_start(programs, tmp_path):
    add_script(programs / "chromium", "exit 1")
    with pytest.raises((AssertionError, BrokenPipeError)):
        Page(tmp_path)


def test_ci_needs_chromium_and_forbids_skipping(programs):
    def run_ci():
        environment = {"PATH": os.environ["PATH"], "PYTHON": "unused"}
        return subprocess.run([ROOT / ".ci/run"], env=environment, capture_output=True, text=True)

    add_script(programs / "make", 'echo "$* required=$REQUIRE_PROGRAMS"')
    without = run_ci()
    assert without.returncode != 0
    assert "needs chromium" in without.stderr
    # Each gets a script, since `.ci/programs` would otherwise depend on this machine's /usr/sbin.
    for name in re.search(r"(?m)^\.ci/programs (.*) &$", (ROOT / ".ci/run").read_text())[1].split():
        add_script(programs / name, "")
    assert run_ci().returncode == 0
    test_runs = [line for line in run_ci().stdout.splitlines() if "test" in line]
    assert {line.rpartition(" ")[2] for line in test_runs} == {"required=1"}
