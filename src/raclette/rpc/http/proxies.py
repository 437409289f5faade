"""Client identification behind reverse proxies: only `X-Forwarded-For` entries added by trusted proxies count.

A *client* is the name under which quotas are counted (`clients`), normally the network of an IP address. `peer` is the
IP address at the other end of the TCP connection. A forwarded request must not pass for a local one just because the
proxy runs on this machine.
"""

from collections.abc import Iterable, Mapping
from functools import lru_cache
from ipaddress import IPv4Network, ip_network
from typing import Any, cast

from raclette.live.addresses import is_local, network_of

# The client that holds all connections of trusted proxies, which carry requests of many clients.
PROXIES = "proxies"
# The prefix of IPv4-mapped IPv6 addresses, and its length.
_MAPPED = "::ffff:"
_MAPPED_BITS = 96
_FORWARDED_FOR, _FORWARDED = b"x-forwarded-for", b"forwarded"

# The network of an IP address. A loopback address, or text that is not an IP address, stands for itself.
client_of = lru_cache(4_096)(network_of)


class Proxies:
    """Trusted proxies by IP address or network, such as "10.0.0.5" and "10.0.1.0/24"."""

    def __init__(self, trusted: Iterable[str] = ()) -> None:
        from uvicorn.middleware.proxy_headers import ProxyHeadersMiddleware  # in-process chains never load uvicorn

        # uvicorn's set of trusted hosts. It also finds a header's client: the last address that is not a trusted proxy.
        self._trusted = ProxyHeadersMiddleware(cast(Any, None), _with_mapped(trusted)).trusted_hosts

    def holder_of(self, peer: str) -> str:
        """Return the client that a connection from `peer` counts for."""
        return PROXIES if peer in self._trusted else client_of(peer)

    def client_of(self, peer: str, headers: Mapping[bytes, bytes]) -> str:
        """Return the client that a request counts for. `headers` has repeated ones joined by commas, in their order.

        A request that an unknown proxy on this machine forwards counts for that proxy, and not as local.
        """
        if _FORWARDED_FOR not in headers and _FORWARDED not in headers:
            return client_of(peer)
        is_from_proxy_machine = False
        if _FORWARDED_FOR in headers and peer in self._trusted:
            header = headers[_FORWARDED_FOR].decode("latin-1")
            host, _ = self._trusted.get_trusted_client_address(header)
            client = client_of(host)
            if client != host and not is_local(client):  # a valid, remote IP address
                return client
            # A single local address means that the request began on the proxy's machine. That may not be this machine,
            # so the request counts for the proxy's address below.
            is_from_proxy_machine = bool(host) and is_local(client) and "," not in header
        client = client_of(peer)
        return f"{client} (proxy)" if is_local(client) and not is_from_proxy_machine else client


def _with_mapped(trusted: Iterable[str]) -> list[str]:
    """Return the networks and their IPv4-mapped IPv6 forms."""
    networks = []
    for text in trusted:
        network = ip_network(text)
        networks.append(str(network))
        if isinstance(network, IPv4Network):
            networks.append(f"{_MAPPED}{network.network_address}/{_MAPPED_BITS + network.prefixlen}")
    return networks
