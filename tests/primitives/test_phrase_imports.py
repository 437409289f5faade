"""Tests that the check of a recovery phrase imports its library without side effects."""

import subprocess
import sys

import pytest


@pytest.mark.slow
def test_first_check_of_a_phrase_leaves_the_recursion_limit():
    program = (
        "import sys; from raclette.primitives.recovery_phrases import phrases_in; before = sys.getrecursionlimit(); "
        "assert list(phrases_in('abandon ' * 11 + 'about')); assert sys.getrecursionlimit() == before"
    )
    assert subprocess.run([sys.executable, "-c", program], check=False).returncode == 0
