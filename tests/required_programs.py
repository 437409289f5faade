"""What a test does without a program that CI must have: it skips, or fails if REQUIRE_PROGRAMS is set (`.ci/run`)."""

import os
from typing import NoReturn

import pytest


def report_missing(program: str) -> NoReturn:
    """Skip or fail the running test."""
    if os.environ.get("REQUIRE_PROGRAMS"):
        pytest.fail(f"needs {program}, and REQUIRE_PROGRAMS forbids skipping the test", pytrace=False)
    pytest.skip(f"needs {program}")
