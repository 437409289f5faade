"""Tests of a tracker as a whole program."""

import re
import signal
import subprocess
import sys

import pytest

from raclette import Peer

pytestmark = pytest.mark.slow

HEAD = """
import signal
from raclette import Peer, Tracker
signal.signal(signal.SIGINT, signal.default_int_handler)  # a shell's background ignores it
tracker = Tracker("127.0.0.1", 0)
"""


def test_tracker_that_waits_says_where_and_serves_until_ctrl_c():
    words = [sys.executable, "-c", HEAD + "tracker.start_listening(wait=True)"]
    with subprocess.Popen(words, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as program:
        try:
            with Peer("ann", tracker=re.search(r"listens at (\S+);", program.stdout.readline())[1]) as peer:
                assert peer.connect(timeout=60) == "tracker"
                assert (peer.address[0], peer.isolation) == ("127.0.0.1", "")
        finally:
            program.send_signal(signal.SIGINT)
        assert (program.communicate(), program.returncode) == (("", ""), 0)


@pytest.mark.parametrize(
    ("then", "lines"), [("", 1), ("tracker.close()", 0), ("Peer('ann', tracker=tracker.address).connect()", 0)]
)
def test_tracker_names_wait_if_it_ends_with_its_program_unused(then, lines):
    words = [sys.executable, "-c", f"{HEAD}tracker.start_listening()\n{then}"]
    ended = subprocess.run(words, capture_output=True, text=True, check=True)
    assert ended.stderr.count("wait=True") == lines
