"""Tests of the lab with a numpy that refuses the processor."""

import os
import subprocess
import sys

import pytest


@pytest.mark.slow
@pytest.mark.parametrize(("option", "code"), [("--kernel=auto", 0), ("--kernel=fast", 2), ("--out=report", 2)])
def test_scenario_runs_without_the_library_or_names_it(tmp_path, option, code):
    (tmp_path / "numpy.py").write_text("raise RuntimeError('the processor is too old')")
    command = [sys.executable, "-m", "raclette", "sim", "ghost-fast-blocks", "--set=stop.blocks=5", option]
    environment = os.environ | {"PYTHONPATH": str(tmp_path)}
    done = subprocess.run(command, cwd=tmp_path, env=environment, capture_output=True, text=True)
    assert (done.returncode, "numpy cannot be loaded" in done.stderr) == (code, bool(code)), done.stdout + done.stderr
