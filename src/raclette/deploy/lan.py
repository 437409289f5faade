"""Choice of the address at which other devices of the local network reach this machine."""

import socket
from collections.abc import Iterator
from contextlib import suppress
from ipaddress import IPv4Address

from raclette.primitives.errors import ConfigError
from raclette.primitives.spelling import quoted
from raclette.system.devices import interface_addresses

# An address for documentation (RFC 5737), which only the default route reaches.
_ROUTE_PROBE = ("192.0.2.1", 9)


def lan_address(named: str = "") -> str:
    """Return the address for the option --lan. Raises ConfigError.

    If the user has `named` an address, check that it is this machine's. Otherwise choose a private IPv4 address,
    preferably that of the default route.
    """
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
    return (address for address in _all_addresses() if not (address.is_loopback or address.is_unspecified))


def _all_addresses() -> Iterator[IPv4Address]:
    with socket.socket(type=socket.SOCK_DGRAM) as probe, suppress(OSError):
        probe.connect(_ROUTE_PROBE)  # looks up the route, and sends nothing
        yield IPv4Address(probe.getsockname()[0])
    yield from map(IPv4Address, interface_addresses())
