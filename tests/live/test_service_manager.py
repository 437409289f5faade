"""Tests of readiness and watchdog notifications to systemd, as in sd_notify(3)."""

import asyncio
import os
import socket
from collections.abc import Callable
from pathlib import Path

import pytest

from raclette.live.systemd import report_ready


@pytest.mark.parametrize("started", [os.getpid, os.getppid], ids=["by systemd", "by a script"])
def test_report_ready_tells_systemd_that_it_serves_and_that_the_loop_turns(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, started: Callable[[], int]
) -> None:
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd:
        monkeypatch.chdir(tmp_path)  # the whole path may exceed a socket's 104 bytes
        systemd.bind("notify")
        systemd.settimeout(20)
        monkeypatch.setenv("NOTIFY_SOCKET", "notify")
        monkeypatch.setenv("WATCHDOG_USEC", "2000")
        monkeypatch.setenv("WATCHDOG_PID", str(started()))

        async def serve() -> list[bytes]:
            report_ready()
            return [await asyncio.to_thread(systemd.recv, 100) for _ in range(4)]

        assert asyncio.run(serve()) == [b"READY=1", b"WATCHDOG=1", b"WATCHDOG=1", b"WATCHDOG=1"]


@pytest.mark.parametrize("place", ["", "/nowhere/notify", "@raclette-nobody-listens"])
def test_report_ready_does_nothing_without_a_service_manager(place: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("NOTIFY_SOCKET", place)
    report_ready()
