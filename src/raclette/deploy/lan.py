"""Choice of the address at which other devices of the local network reach this machine."""

import fcntl
import socket
import struct
import sys
from collections.abc import Iterator
from contextlib import suppress
from ipaddress import IPv4Address

from raclette.primitives.errors import ConfigError
from raclette.primitives.spelling import quoted

# The request SIOCGIFADDR; the IPv4 address stands at this place of its `struct ifreq`.
_GET_ADDRESS = 0xC0206921 if sys.platform == "darwin" else 0x8915
_ADDRESS = slice(20, 24)
# An address for documentation (RFC 5737), which only the default route reaches.
_ELSEWHERE = ("192.0.2.1", 9)


def lan_address(named: str = "") -> str:
    """Return `named`, or this machine's private IPv4 address, at best the default route's. Raises ConfigError."""
    if named:
        with suppress(ValueError, OSError), socket.socket() as probe:
            if not (address := IPv4Address(named)).is_unspecified and not address.is_multicast:
                probe.bind((named, 0))
                return named
        raise ConfigError(f"--lan-address is {quoted(named)}; accepted: an IPv4 address of this machine")
    for address in own_addresses():
        if not address.is_global:
            return str(address)
    raise ConfigError(
        "--lan: this machine has no private IPv4 address; connect it to the phones' network, or name an address with "
        "--lan-address"
    )


def own_addresses() -> Iterator[IPv4Address]:
    """Yield this machine's IPv4 addresses besides loopback, first that of the default route."""
    return (address for address in _own_addresses() if not (address.is_loopback or address.is_unspecified))


def _own_addresses() -> Iterator[IPv4Address]:
    with socket.socket(type=socket.SOCK_DGRAM) as probe:
        with suppress(OSError):
            probe.connect(_ELSEWHERE)  # looks up the route, and sends nothing
            yield IPv4Address(probe.getsockname()[0])
        for _, name in socket.if_nameindex():
            with suppress(OSError):
                yield IPv4Address(fcntl.ioctl(probe, _GET_ADDRESS, struct.pack("40s", name.encode()))[_ADDRESS])
