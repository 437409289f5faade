"""The rules for peers' addresses: where a process listens, what it announces, and where a reader dials it.

An address that the user has set is announced as it is. Otherwise a peer announces its own end of its current link with
the tracker, and the tracker adds the address from which that link came, as Syncthing's discovery server does. In the
tracker's list, a loopback address means the tracker's machine, which each reader reaches in its own way.

The *tracker* is the directory server at which peers register, and a *reader* is a node that uses its list. The *ends*
of a link are the IP addresses of its two sockets.
"""

from collections.abc import Iterable
from ipaddress import ip_address

from raclette.live.sockets import EVERYWHERE

LOOPBACK = "127.0.0.1"
ALL_IPV4 = "0.0.0.0"
WILDCARDS = (ALL_IPV4, EVERYWHERE)  # EVERYWHERE is "::", all interfaces of both IP versions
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
    """Return the listen address of a peer that uses a tracker: loopback only if the tracker listens there too.

    The peer has `dialled` a host and reached the tracker at `tracker_ip`; `tracker_listens` is the tracker's own listen
    address. If `dialled` is a name, the peer listens on both IP versions, since a later link may use the other version,
    and the peer then announces its end of that link.
    """
    if not is_loopback(tracker_ip):
        return listen_host(dialled or tracker_ip)
    # The tracker is on this machine. If other machines can reach it, they must be able to reach this peer too.
    return tracker_listens if tracker_listens in WILDCARDS else listen_host(tracker_ip)


def host_to_announce(own_ends: Iterable[str]) -> str:
    """Return the best of the local IP addresses of some links, preferably not loopback; empty if there is none."""
    hosts = filter(None, own_ends)
    return min(hosts, key=lambda host: (is_loopback(host), host.startswith(_LINK_LOCAL), host), default="")


def host_as_seen(own_end: str, far_end: str) -> str:
    """Return the host from which a link comes; loopback for this machine, whichever of its addresses was dialled.

    Both ends of a link have the same IP address only if it stays within one machine.
    """
    return LOOPBACK if own_end == far_end or is_loopback(far_end) else far_end


def hosts_to_dial(announced: str, seen: str, source_host: str) -> tuple[str, ...]:
    """Return the hosts at which to dial a listed peer, the likeliest first.

    `announced` is the host that the peer gives, and `seen` the one from which the tracker saw it connect, or "".
    `source_host` is the host at which the reader reaches the list's source. The announced host is always included: a
    peer that listens only on loopback may be on the reader's own machine.
    """
    if is_loopback(seen or announced):  # the peer is on the machine of the list's source
        hosts = (announced,) if is_loopback(source_host) else (source_host, announced)
    else:
        hosts = (announced, seen)
    return tuple(dict.fromkeys(filter(None, hosts)))
