"""Marks that skip a test where a probe finds that the operating system lacks a feature."""

import socket
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import pytest

# A second loopback address: Linux has all of 127.0.0.0/8, macOS only 127.0.0.1.
OTHER_LOOPBACK = "127.0.0.2"
_IP_FREEBIND = 15


def _needs(feature: str, probe: Callable[[], object]) -> pytest.MarkDecorator:
    """Return a mark that skips if `probe` raises OSError or CalledProcessError."""
    try:
        probe()
    except OSError, subprocess.CalledProcessError:
        return pytest.mark.skip(reason=f"this system lacks {feature}")
    return pytest.mark.skipif(False, reason="")


def _bind(host: str, *, is_free: bool = False) -> None:
    with socket.socket(socket.AF_INET6 if ":" in host else socket.AF_INET) as probe:
        if is_free:
            probe.setsockopt(socket.IPPROTO_IP, _IP_FREEBIND, 1)
        probe.bind((host, 0))


def _keep_old_files() -> None:
    subprocess.run(["tar", "--skip-old-files", "--version"], capture_output=True, check=True)


needs_other_loopback = _needs(f"the loopback address {OTHER_LOOPBACK}", lambda: _bind(OTHER_LOOPBACK))
needs_ipv6 = _needs("IPv6", lambda: _bind("::1"))
needs_free_bind = _needs("IP_FREEBIND", lambda: _bind("192.0.2.7", is_free=True))
needs_proc = _needs("/proc", lambda: Path("/proc/self/stat").stat())
needs_full_device = _needs("/dev/full", lambda: Path("/dev/full").stat())
needs_gnu_tar = _needs("GNU tar, which machines with systemd have", _keep_old_files)
# No probe: on a Linux that forbids ptrace these tests fail, since no others notice a missing sync.
needs_ptrace = pytest.mark.skipif(sys.platform != "linux", reason="this system lacks Linux's ptrace")
