"""Fixture that undoes what nodes and commands change in the whole process when a test runs them in it."""

import logging
import signal
import sys
import threading
import warnings
from collections.abc import Iterator

import pytest
import structlog

from raclette.protocols.nakamoto import medians

_configure = structlog.configure


@pytest.fixture(autouse=True)
def restore_process_state() -> Iterator[None]:
    """Restore signal handlers, `sys.path`, switch interval, recursion limit and log settings after each test.

    Medians that other tests left are dropped: with them, a header passes although its ancestors are unknown.
    """
    medians._medians.clear()
    handlers = {number: signal.getsignal(number) for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP)}
    path, switch_interval = list(sys.path), sys.getswitchinterval()
    recursion_limit = sys.getrecursionlimit()
    hooks = logging.lastResort, warnings.showwarning, threading.excepthook, sys.unraisablehook
    # A cached logger would keep this test's level and stream.
    structlog.configure = lambda **settings: _configure(**settings | {"cache_logger_on_first_use": False})
    yield
    structlog.configure = _configure
    structlog.reset_defaults()
    logging.lastResort, warnings.showwarning, threading.excepthook, sys.unraisablehook = hooks
    sys.path[:] = path
    sys.setswitchinterval(switch_interval)
    sys.setrecursionlimit(recursion_limit)
    for number, handler in handlers.items():
        if handler is not None and signal.getsignal(number) is not handler:
            signal.signal(number, handler)
