"""Tests that a child interpreter imports from the current folder only if its parent does."""

import os
import subprocess
import sys

import pytest

pytestmark = pytest.mark.slow
PARENT = """
import subprocess
from raclette.system.interpreters import python_command
subprocess.run(python_command("-c", "import planted"), check=False)
"""
SCRIPT = """
import multiprocessing
from dataclasses import dataclass
from raclette.lab.workers import each

@dataclass
class Square:
    area: int

def square(side):
    return Square(side * side)

if __name__ == "__main__":
    multiprocessing.set_start_method("spawn")
    print(sorted(result.area for _, result in each(square, [2, 3], 2)))
"""


@pytest.mark.parametrize(("flags", "imports"), [([], True), (["-P"], False), (["-P", "-E"], False)])
def test_child_imports_as_its_parent_would(tmp_path, flags, imports):
    (tmp_path / "planted.py").write_text("print('imported')")
    environment = os.environ | {"PYTHONSAFEPATH": ""} | ({"PYTHONPATH": "."} if "-E" in flags else {})
    command = [sys.executable, *flags, "-c", PARENT]
    done = subprocess.run(command, cwd=tmp_path, env=environment, capture_output=True, text=True, check=True)
    assert ("imported" in done.stdout) == imports


def test_unforked_workers_run_a_scripts_function_and_nothing_of_the_current_folder(tmp_path):
    (tmp_path / "script.py").write_text(SCRIPT)
    (folder := tmp_path / "work").mkdir()
    for name in ("token", "json", "pickle", "multiprocessing"):
        (folder / f"{name}.py").write_text("raise SystemExit(9)")
    assert subprocess.check_output([sys.executable, tmp_path / "script.py"], cwd=folder, text=True) == "[4, 9]\n"
