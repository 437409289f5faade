"""The fixture `room`, which treats the right to make namespaces as a required program."""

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
    except OSError, subprocess.CalledProcessError:
        report_missing("Linux's namespaces, and root to make them")
    for program in ("ip", "nft", "tc"):
        if not shutil.which(program):
            report_missing(program)
    with ExitStack() as ending:
        yield Room(tmp_path, ending)
