"""The fixture `room`, which skips its test where this user cannot make namespaces."""

import shutil
import subprocess
from contextlib import ExitStack

import pytest
from required_programs import report_missing
from room import Room


@pytest.fixture
def room(tmp_path):
    try:
        subprocess.run(["unshare", "--net", "--mount", "--uts", "true"], capture_output=True, check=True)
    except (OSError, subprocess.CalledProcessError):
        pytest.skip("a room needs Linux's namespaces, and root to make them")
    for program in ("ip", "nft"):
        if not shutil.which(program):
            report_missing(program)
    with ExitStack() as ending:
        yield Room(tmp_path, ending)
