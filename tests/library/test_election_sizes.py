"""Tests of the benchmark `tools/election_sizes.py`."""

import json
import subprocess
import sys

import election_sizes
import pytest
from election_sizes import ACCEPT_ALL, EXAMPLE, OPERATIONS, Row, exceeded_limits


def test_benchmark_reports_each_exceeded_limit():
    rows = [Row("join", ACCEPT_ALL, 30, 1, 99), Row("join", EXAMPLE, 30, 2, 99), Row("join", ACCEPT_ALL, 300, 15, 299)]
    assert not list(exceeded_limits(rows))
    assert list(exceeded_limits([*rows, Row("join", EXAMPLE, 300, 33, 300)])) == [
        "join with 300 votes (example) costs 2.2 times as much as with accept-all; at most 2",
        "join with 300 votes (example) costs 16.5 times as much as with 30; at most 15.0",
        "join with 300 votes (example) needs 300 MB; expected less than 300",
    ]


@pytest.mark.slow
def test_benchmark_runs_every_operation_with_the_example():
    command = [sys.executable, election_sizes.__file__, "--votes", "5", "--rules", EXAMPLE, "--json"]
    done = subprocess.run(command, stdout=subprocess.PIPE, timeout=300, check=True)
    assert tuple(row["operation"] for row in json.loads(done.stdout)["rows"]) == OPERATIONS
