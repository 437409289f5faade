"""This machine's network devices."""

import os
import socket
import struct
import sys
from collections.abc import Iterator
from contextlib import suppress
from typing import TYPE_CHECKING

if TYPE_CHECKING or sys.platform != "win32":
    import fcntl

# The ioctl SIOCGIFADDR, and the position of the IPv4 address in the `struct ifreq` that it returns.
_GET_ADDRESS = 0xC0206921 if sys.platform == "darwin" else 0x8915
_ADDRESS = slice(20, 24)
# From `linux/if_tun.h`: the ioctl that creates a device, and the flags for IP packets without an extra header.
_TUNSETIFF, _IFF_TUN, _IFF_NO_PI = 0x400454CA, 0x0001, 0x1000


def interface_addresses() -> Iterator[str]:
    """Yield the IPv4 address of each network interface."""
    if sys.platform == "win32":
        import psutil

        for addresses in psutil.net_if_addrs().values():
            yield from (entry.address for entry in addresses if entry.family == socket.AF_INET)
        return
    with socket.socket(type=socket.SOCK_DGRAM) as probe:
        for _, name in socket.if_nameindex():
            with suppress(OSError):
                # The request is a `struct ifreq` of 40 bytes. It fails for an interface without an IPv4 address.
                yield socket.inet_ntoa(fcntl.ioctl(probe, _GET_ADDRESS, struct.pack("40s", name.encode()))[_ADDRESS])


def open_tun(name: str) -> int:
    """Create a TUN device in this network namespace; return its non-blocking descriptor. Raises OSError."""
    if sys.platform == "win32":
        raise OSError("Windows has no TUN devices")
    descriptor = os.open("/dev/net/tun", os.O_RDWR | os.O_NONBLOCK | os.O_CLOEXEC)
    try:
        # A `struct ifreq`: the name (16 bytes), the flags (2), and padding.
        fcntl.ioctl(descriptor, _TUNSETIFF, struct.pack("16sH22x", name.encode(), _IFF_TUN | _IFF_NO_PI))
    except OSError:
        os.close(descriptor)
        raise
    return descriptor
