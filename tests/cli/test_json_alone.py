"""Tests that standard output is only JSON under `--json`, whatever a user's code prints."""

import json
import subprocess
from pathlib import Path

import pytest

from raclette.system.interpreters import python_command

pytestmark = pytest.mark.slow

NOISY = """
import atexit, os
from raclette.protocols.pbft import Parameters, PbftEngine

print("at import")
atexit.register(print, "at exit")

class make_engine(PbftEngine):
    def handle(self, event):
        print("by print")
        os.write(1, b"by descriptor\\n")
        return super().handle(event)
"""
NOISE = ("at import", "at exit", "by print", "by descriptor")
COMPARE = "lab compare --protocols noisy --nodes 4 --seeds 1 --seconds 3"


def run(folder: Path, line: str, *, start: str = "spawn", typed: str = "") -> subprocess.CompletedProcess[str]:
    (folder / "noisy.py").write_text(NOISY)
    program = f"import multiprocessing, raclette.cli; multiprocessing.set_start_method({start!r}); raclette.cli.main()"
    command = python_command("-c", program, *line.split())
    done = subprocess.run(command, cwd=folder, input=typed, capture_output=True, text=True, timeout=120, check=False)
    assert done.returncode == 0, done.stderr[-1_000:]
    return done


@pytest.mark.parametrize(("jobs", "start"), [(1, "spawn"), (2, "spawn"), (2, "fork")])
def test_json_option_moves_prints_to_standard_error(tmp_path: Path, jobs: int, start: str) -> None:
    done = run(tmp_path, f"{COMPARE} --jobs {jobs} --json", start=start)
    assert json.loads(done.stdout)["runs"]
    assert all(text in done.stderr for text in NOISE)


def test_prints_stay_on_standard_output_without_json_option(tmp_path: Path) -> None:
    done = run(tmp_path, f"{COMPARE} --jobs 1")
    assert all(text in done.stdout and text not in done.stderr for text in NOISE)


def test_console_keeps_standard_output_after_a_line_with_json_option(tmp_path: Path) -> None:
    first, *table = run(tmp_path, "console", typed="protocols --json\nprotocols\n").stdout.splitlines()
    assert "pbft" in "".join(table)
    lines = run(tmp_path, "console --json", typed="protocols\nprotocols\n").stdout.splitlines()
    assert list(map(json.loads, lines)) == [json.loads(first)] * 2
