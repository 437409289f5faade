"""What a test does without a program that it needs: it skips, or fails if REQUIRE_PROGRAMS is set."""

import os
import shutil
from typing import NoReturn

import pytest


def report_missing(program: str) -> NoReturn:
    """Skip or fail the running test."""
    if os.environ.get("REQUIRE_PROGRAMS"):
        pytest.fail(f"needs {program}, and REQUIRE_PROGRAMS forbids skipping the test", pytrace=False)
    pytest.skip(f"needs {program}")


def needs(name: str) -> pytest.MarkDecorator:
    """Return the mark of a test that runs this program. With REQUIRE_PROGRAMS the test runs, and fails, without it."""
    is_skipped = not shutil.which(name) and not os.environ.get("REQUIRE_PROGRAMS")
    return pytest.mark.skipif(is_skipped, reason=f"needs {name} on the PATH (see .ci/programs)")
