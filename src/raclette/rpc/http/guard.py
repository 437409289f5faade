"""`Origin` and `Host` checks that keep foreign web pages from calling the server through a visitor's browser.

`Origin` must be local or listed. `Host` must be an IP address, "localhost" or listed, which stops DNS rebinding.
Programs pass: they send no `Origin`, or their name (titanoboa), whereas a browser sends a URL or "null" (RFC 6454).
Browser extensions (wallets) pass too: the user installed them, and no web page can send their scheme.
"""

import ipaddress
import re
from collections.abc import Iterable
from urllib.parse import urlsplit

# Extensions of Chromium and its kin, of Firefox, of Safari.
EXTENSION_SCHEMES = frozenset({"chrome-extension", "moz-extension", "safari-web-extension"})
# An `Origin` that is a program's name, which no browser sends. It has no colon (as in a URL), no comma (as in a list of
# origins) and no word "null".
_PROGRAM = re.compile(r"(?!.*\bnull\b)[a-z][^:,]*", re.IGNORECASE)


class Guard:
    """The header checks for `origins` and `vhosts` of RpcConfig."""

    def __init__(self, origins: Iterable[str], vhosts: Iterable[str]) -> None:
        self._origins = frozenset(origin.lower().rstrip("/") for origin in origins)
        self._vhosts = frozenset(name.lower() for name in vhosts) | {"localhost"}

    def allows_host(self, host: str | None) -> bool:
        """Return whether the `Host` header is allowed. HTTP/1.0 clients send none."""
        return host is None or "*" in self._vhosts or self._is_ip_or_listed(host)

    def _is_ip_or_listed(self, host: str) -> bool:
        """Return whether the host is an IP address or listed. "*" does not count, because of DNS rebinding."""
        try:
            name = urlsplit("//" + host).hostname
        except ValueError:
            return False
        return name is not None and (name in self._vhosts or _is_ip(name))

    def allows_origin(self, origin: str | None, host: str | None = None) -> bool:
        """Return whether `Origin` is allowed. Requests of programs and of this server's own pages are."""
        if origin is None or "*" in self._origins or origin.lower() in self._origins or _PROGRAM.fullmatch(origin):
            return True
        if host is not None and origin.lower() in (f"http://{host.lower()}", f"https://{host.lower()}"):
            return self._is_ip_or_listed(host)
        try:
            parts = urlsplit(origin)
            name = parts.hostname
        except ValueError:
            return False
        if parts.scheme in EXTENSION_SCHEMES:
            return name is not None
        return name is not None and (name == "localhost" or (_is_ip(name) and ipaddress.ip_address(name).is_loopback))


def _is_ip(name: str) -> bool:
    try:
        ipaddress.ip_address(name)
    except ValueError:
        return False
    return True
