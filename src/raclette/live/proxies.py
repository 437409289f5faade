"""Choice between a direct connection and the configured HTTP proxy.

HTTP libraries apply `HTTP_PROXY`, `HTTPS_PROXY`, `ALL_PROXY` and (on macOS and Windows) the system's settings even to
local servers, which a remote proxy cannot reach; nor can it reach most private networks. `NO_PROXY` exempts more hosts.
"""

import socket
from functools import cache
from ipaddress import IPv4Address, IPv6Address, ip_address
from typing import TYPE_CHECKING, Any
from urllib.parse import urlsplit

from raclette.primitives.errors import ConfigError

# httpx and urllib.request are imported late: many commands import this module, and few of them ever connect.
if TYPE_CHECKING:
    import httpx

# Domains of one machine or one local network: RFC 6761, RFC 6762, and ICANN's for private use.
_LOCAL_DOMAINS = ("localhost", "local", "internal")


def http_client(url: str, **options: Any) -> httpx.AsyncClient:
    """Return an httpx client for `url` with these options. Raises ConfigError if its proxy is unusable."""
    import httpx

    try:
        return httpx.AsyncClient(trust_env=may_use_proxy(url), **options)
    except (ImportError, ValueError, httpx.InvalidURL) as error:
        raise ConfigError(f"the proxy that the environment names cannot be used: {error}") from error


def may_use_proxy(url: str) -> bool:
    """Return whether a proxy may carry requests to `url`: not for local or private hosts, or an invalid URL."""
    from urllib.request import getproxies

    try:
        host = urlsplit(url).hostname or ""
    except ValueError:
        return False
    return bool(getproxies()) and not _is_own(host.rstrip("."))


@cache
def _is_own(host: str) -> bool:
    """Return whether the host is local or private. Resolves the name only as a last resort."""
    address = _parse_ip(host)
    if address is not None:
        return not address.is_global
    if "." not in host or host.rpartition(".")[2] in _LOCAL_DOMAINS:
        return True
    try:
        resolved = socket.getaddrinfo(host, None, type=socket.SOCK_STREAM)
    except OSError, UnicodeError:
        return False  # behind a proxy, external names may not resolve
    addresses = [_parse_ip(str(sockaddr[0])) for *_, sockaddr in resolved]
    return all(address is not None and not address.is_global for address in addresses)


def _parse_ip(text: str) -> IPv4Address | IPv6Address | None:
    """Parse an IP address, without its `%` zone and with IPv4-mapped ones unwrapped; None for a host name."""
    try:
        address = ip_address(text.partition("%")[0])
    except ValueError:
        return None
    return (address.ipv4_mapped if isinstance(address, IPv6Address) else None) or address
