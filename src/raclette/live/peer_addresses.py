"""The rules for peers' addresses: where a process listens, what it announces, and where a reader dials it.

An address that the user has set is announced as it is. Otherwise a peer announces its own end of its current link with
the tracker, and the tracker adds the address from which that link came, as Syncthing's discovery server does. In the
tracker's list, a loopback address means the tracker's machine, which each reader reaches in its own way.
"""

from collections.abc import Iterable
from ipaddress import ip_address

from raclette.live.sockets import EVERYWHERE

LOOPBACK = "127.0.0.1"
ALL_IPV4 = "0.0.0.0"
WILDCARDS = (ALL_IPV4, EVERYWHERE)
# Link-local addresses are valid only with an interface name, which differs between machines.
_LINK_LOCAL = "fe80:"


def is_loopback(host: str) -> bool:
    """Return whether the host is a loopback address or localhost."""
    try:
        return ip_address(host).is_loopback
    except ValueError:
        return host.lower() == "localhost"


def listen_host(host: str) -> str:
    """Return the listen address of a process that is dialled at `host`: all interfaces, unless `host` is loopback.

    A host name may resolve to IPv4 and IPv6, and "::" accepts both. The name itself is never bound, since Debian
    resolves a machine's own name to loopback.
    """
    try:
        address = ip_address(host)
    except ValueError:
        return LOOPBACK if is_loopback(host) else EVERYWHERE
    return host if address.is_loopback else EVERYWHERE if address.version == 6 else ALL_IPV4


def bound_host(host: str) -> str:
    """Return what a process binds for a `host` that its user has set: an IP address as it is, else as `listen_host`."""
    try:
        return str(ip_address(host))
    except ValueError:
        return listen_host(host)


def listen_host_of_member(tracker_ip: str, tracker_listens: str, dialled: str = "") -> str:
    """Return where a peer listens that reaches its tracker at `tracker_ip`: on loopback only if the tracker does.

    If the `dialled` host is a name, a later link may use the other IP version, and the peer announces its end of that.
    """
    if not is_loopback(tracker_ip):
        return listen_host(dialled or tracker_ip)
    return tracker_listens if tracker_listens in WILDCARDS else listen_host(tracker_ip)


def host_to_announce(own_ends: Iterable[str]) -> str:
    """Return the best of the local IP addresses of some links, preferably not loopback; empty if there is none."""
    hosts = filter(None, own_ends)
    return min(hosts, key=lambda host: (is_loopback(host), host.startswith(_LINK_LOCAL), host), default="")


def host_as_seen(own_end: str, far_end: str) -> str:
    """Return the host from which a link comes; loopback for this machine, whichever of its addresses was dialled."""
    return LOOPBACK if own_end == far_end or is_loopback(far_end) else far_end


def hosts_to_dial(announced: str, seen: str, teller: str) -> tuple[str, ...]:
    """Return a listed peer's hosts, the likeliest first. The reader reaches the list's source at the host `teller`.

    The announced host always stays: a peer that listens only on loopback may be on the reader's own machine.
    """
    if is_loopback(seen or announced):
        hosts = (announced,) if is_loopback(teller) else (teller, announced)
    else:
        hosts = (announced, seen)
    return tuple(dict.fromkeys(filter(None, hosts)))
