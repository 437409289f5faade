"""The exam warns of a ledger whose steps depend on what its process has computed before."""

import subprocess
import sys

import pytest

CACHED = """

import functools

@functools.cache
def table():
    return [number * number for number in range(50)]

def remembering(method):
    return functools.wraps(method)(lambda *arguments: (table(), method(*arguments))[1])

Visitors.do_write = remembering(Visitors.do_write)
"""


@pytest.mark.slow
@pytest.mark.parametrize("has_cache", [True, False])
def test_exam_warns_of_a_cache(has_cache, tmp_path):
    def raclette(*words):
        command = [sys.executable, "-m", "raclette", *words]
        return subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=True)

    raclette("new", "ledger", "visitors")
    with (tmp_path / "visitors.py").open("a") as source:
        source.write(CACHED * has_cache)
    assert ("in a fresh process" in " ".join(raclette("exam", "visitors").stderr.split())) == has_cache
