"""Messages to the service manager that started this process: systemd with `Type=notify` (sd_notify(3))."""

import asyncio
import os
import socket

READY, ALIVE = "READY=1", "WATCHDOG=1"
_MICROSECONDS = 1_000_000


def report_ready() -> None:
    """Report readiness to the service manager, if any, then ping its watchdog twice per period from the loop."""
    if not _notify(READY):
        return
    period = os.environ.get("WATCHDOG_USEC", "")
    # The watchdog applies only to the process in WATCHDOG_PID. Accept our parent too, which may be a start script.
    if period.isdecimal() and os.environ.get("WATCHDOG_PID", str(os.getpid())) in map(str, (os.getpid(), os.getppid())):
        _report_alive(int(period) / _MICROSECONDS / 2)


def _report_alive(interval_s: float) -> None:
    _notify(ALIVE)
    asyncio.get_running_loop().call_later(interval_s, _report_alive, interval_s)


def _notify(state: str) -> bool:
    """Send a state; return whether that worked. Addresses that begin with @ are Linux's abstract sockets."""
    address = os.environ.get("NOTIFY_SOCKET", "")
    if not address:
        return False
    try:
        with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as sender:
            sender.setblocking(False)
            sender.sendto(state.encode(), "\0" + address[1:] if address.startswith("@") else address)
    except OSError:  # a service manager that does not listen is no reason to stop
        return False
    return True
