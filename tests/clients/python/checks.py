"""Shared code of the Python frameworks' quick starts: the chain under test, and one output line per check."""

import json
import os
from collections.abc import Callable
from pathlib import Path

URL, KEY = os.environ["RPC"], os.environ["KEY"]
IS_NETWORK = os.environ["TRIED"] == "up"
TOKEN = json.loads(Path(os.environ["TOKEN"]).read_text())
STRANGER = "0x" + "12" * 20


def check(work: Callable[[], None]) -> None:
    """Run the decorated function, and print `ok NAME` or `NO NAME: why`."""
    try:
        work()
    except Exception as error:
        print(f"NO {work.__name__}: {' '.join(repr(error).split())[:300]}", flush=True)
    else:
        print(f"ok {work.__name__}", flush=True)


def failure(work: Callable[[], object]) -> str:
    """Return the message of the exception that `work` must raise."""
    try:
        work()
    except Exception as error:
        return str(error)
    raise AssertionError("it did not fail")
