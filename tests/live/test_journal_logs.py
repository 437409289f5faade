"""Test of a node's log under systemd."""

import os
import subprocess
import sys

import pytest

PROGRAM = "from raclette.live.logs import *; set_up_logs(); Logger('a').info('first'); Logger('a').warning('second')"


@pytest.mark.slow
@pytest.mark.parametrize("is_journal", [False, True])
def test_lines_have_a_priority_instead_of_a_time_only_in_the_journal(tmp_path, is_journal):
    with (log := tmp_path / "log").open("w") as stream:
        named = (log if is_journal else tmp_path).stat()
        environment = os.environ | {"JOURNAL_STREAM": f"{named.st_dev}:{named.st_ino}"}
        subprocess.run([sys.executable, "-c", PROGRAM], stderr=stream, env=environment, check=True)
    starts = [line[:4] for line in log.read_text().splitlines()]
    assert ["year" if start.isdigit() else start for start in starts] == (
        ["<6>[", "<4>["] if is_journal else ["year"] * 2
    )
