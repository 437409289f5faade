"""Downloads a shared file from a link that anyone may have published on a chain.

Such a link could point into the user's own network (server-side request forgery). So for the link and each redirect:

1. `parse_link` accepts only http and https.
2. `_allowed_addresses` resolves the host, and requires public addresses, or private ones if the user allows them. Only
   a server that the user has chosen (`is_trusted`) is exempt.
3. `_download` connects to a checked address. A second DNS lookup could give another one (DNS rebinding).

No password, cookie or proxy setting of the user is sent or used.
"""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from ipaddress import IPv4Address, IPv6Address, ip_address, ip_network
from socket import SOCK_STREAM
from typing import TYPE_CHECKING

from raclette.live.progress_timeout import progress_timeout
from raclette.primitives.errors import ConfigError, RacletteError
from raclette.primitives.shared_file import LINK_MAX
from raclette.primitives.slow_links import SLOWEST_BYTES_PER_SECOND

if TYPE_CHECKING:
    import httpx

# Finds the IP addresses of a host name and port. Raises OSError.
type Resolve = Callable[[str, int], Awaitable[Sequence[str]]]

REDIRECTS_MAX = 5
# A download fails after this many seconds without any byte.
SILENCE_S = 30.0
# It also fails when it falls this many seconds behind the rate SLOWEST_BYTES_PER_SECOND, so that a server cannot hold
# it with a trickle. Being faster earns no lead, and the time for redirects counts.
LAG_LIMIT_S = 60.0
_PORTS = {"http": 80, "https": 443}
_REDIRECTS = (301, 302, 303, 307, 308)
# This machine, and networks that a user may want to reach: RFC 1918, RFC 6598, RFC 4193.
_PRIVATE = tuple(
    map(
        ip_network,
        ("127.0.0.0/8", "::1/128", "10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "100.64.0.0/10", "fc00::/7"),
    )
)
# The range of all public IPv6 addresses (RFC 4291), and the one whose last 32 bits are an IPv4 address (RFC 6052).
_GLOBAL_6, _NAT64 = ip_network("2000::/3"), ip_network("64:ff9b::/96")
# Cloud metadata services, which can reveal a machine's credentials: Azure, Alibaba, Oracle, AWS, Google. The usual
# link-local address needs no entry, since it is neither public nor in _PRIVATE.
_METADATA = frozenset(
    map(ip_address, ("168.63.129.16", "100.100.100.200", "192.0.0.192", "fd00:ec2::254", "fd20:ce::254"))
)


class NotFetched(RacletteError):
    """A source that did not give the file, with the cause."""


class Absent(NotFetched):
    """The server answered that it does not have the file."""


def parse_link(text: str) -> httpx.URL:
    """Parse an http or https URL without credentials. Raises ConfigError for anything else."""
    import httpx

    try:
        url = httpx.URL(text) if len(text) <= LINK_MAX else httpx.URL()
    except httpx.InvalidURL:
        url = httpx.URL()  # the empty URL is refused below
    if url.scheme not in _PORTS or not url.host or url.userinfo or len(str(url)) > LINK_MAX:
        accepted = f"an http or https address of at most {LINK_MAX:,} characters, without user name and password"
        shown = "with an @" if "@" in text else repr(text[:80])  # a password is not repeated
        raise ConfigError(f"the link {shown} is not valid; use {accepted}")
    return url


class Downloader:
    """Fetcher of links. `allows_private` permits private and loopback addresses; tests inject the other arguments."""

    def __init__(
        self,
        *,
        allows_private: bool = False,
        resolve: Resolve | None = None,
        transport: httpx.AsyncBaseTransport | None = None,
    ) -> None:
        self._allows_private = allows_private
        self._resolve = resolve or _resolve
        self._transport = transport

    async def fetch(self, link: str, size: int, write: Callable[[bytes], None], *, is_trusted: bool = False) -> None:
        """Pass the bytes at `link`, expected to be `size`, to `write`. Raises NotFetched and errors of `write`.

        `size` only serves the timeout: the caller must check length and content, and can stop the download by raising
        in `write`. `is_trusted` means that the user chose the server, which may then have any address. Redirects to
        another scheme, host or port are still checked.
        """
        import httpx

        done = 0

        def write_and_count(piece: bytes) -> None:
            nonlocal done
            write(piece)
            report_progress(max(0, min(len(piece), size - done)))  # bytes beyond `size` gain no time
            done += len(piece)

        try:
            url = _parse_untrusted_link(link)
            trusted_origin = _origin_of(url) if is_trusted else None
            # This binds `report_progress` for `write_and_count`. Each reported byte postpones the deadline.
            async with progress_timeout(LAG_LIMIT_S) as report_progress:
                for _ in range(1 + REDIRECTS_MAX):
                    addresses = await self._allowed_addresses(url, is_trusted=_origin_of(url) == trusted_origin)
                    location = await self._download(url, addresses, write_and_count)
                    if location is None:
                        return
                    url = _parse_untrusted_link(str(url.join(location)))
        except TimeoutError:
            lag = f"the download fell {LAG_LIMIT_S:g} s behind {SLOWEST_BYTES_PER_SECOND:,} bytes a second"
            raise NotFetched(f"{lag}, at {done:,} of {size:,} bytes") from None
        except (httpx.HTTPError, httpx.InvalidURL) as error:
            raise NotFetched(str(error) or type(error).__name__) from None
        raise NotFetched(f"more than {REDIRECTS_MAX} redirects")

    async def _allowed_addresses(self, url: httpx.URL, *, is_trusted: bool) -> Sequence[str]:
        """Resolve the host. Raises NotFetched if it has no address, or one that is not allowed."""
        _, host, port = _origin_of(url)
        try:
            addresses = await self._resolve(host, port)
        except (OSError, UnicodeError) as error:
            raise NotFetched(f"no address of {host!r} found ({error})") from None
        for address in () if is_trusted else addresses:
            kind = kind_of(address)
            if kind == "private" and not self._allows_private:
                raise NotFetched(f"{host} is {address}, a private address; add --private to allow it")
            if kind == "forbidden":
                raise NotFetched(f"{host} is {address}, a special address from which Raclette never downloads")
        return addresses

    async def _download(self, url: httpx.URL, addresses: Sequence[str], write: Callable[[bytes], None]) -> str | None:
        """Fetch from the first address that answers. Returns where a redirect leads, or None when all is written."""
        import httpx

        # Plain HTTP and an injected transport need no TLS context.
        verify = httpx.create_ssl_context() if url.scheme == "https" and self._transport is None else False
        client = httpx.AsyncClient(transport=self._transport, verify=verify, trust_env=False, timeout=SILENCE_S)
        # "identity" asks for no compression: `aiter_raw` passes the bytes on without decompressing them.
        headers = {"host": url.netloc.decode(), "accept-encoding": "identity", "user-agent": "raclette"}
        failure: httpx.HTTPError = httpx.ConnectError("no address")
        async with client:
            for address in addresses:
                # Connect to the checked IP address. The Host header and TLS still use the host's name.
                url_by_ip = url.copy_with(host=address, fragment=None)
                extensions = {"sni_hostname": url.raw_host.decode()}
                try:
                    async with client.stream("GET", url_by_ip, headers=headers, extensions=extensions) as response:
                        if response.status_code in _REDIRECTS and "location" in response.headers:
                            return response.headers["location"]
                        if response.status_code == httpx.codes.NOT_FOUND:
                            raise Absent("HTTP 404")
                        if response.status_code != httpx.codes.OK:
                            raise NotFetched(f"HTTP {response.status_code}")
                        async for piece in response.aiter_raw():
                            write(piece)
                        return None
                except (httpx.ConnectError, httpx.ConnectTimeout) as error:
                    failure = error  # nothing is written yet, so the next address can start afresh
        raise failure


def kind_of(address: str) -> str:
    """Classify an address as "public", "private" or "forbidden" (metadata, link-local and non-host addresses)."""
    ip = _unwrap_ipv4(ip_address(address.partition("%")[0]))  # a scope (RFC 4007) leads to the same address
    if ip in _METADATA:  # first, because some of them lie in private or public ranges
        return "forbidden"
    if any(ip in network for network in _PRIVATE):
        return "private"
    is_public = ip.is_global and not ip.is_multicast and (ip.version == 4 or ip in _GLOBAL_6)
    return "public" if is_public else "forbidden"


def _unwrap_ipv4(address: IPv4Address | IPv6Address) -> IPv4Address | IPv6Address:
    """Return the embedded IPv4 address if there is one, else the address itself."""
    if isinstance(address, IPv4Address):
        return address
    if address in _NAT64:
        return IPv4Address(int(address) & 0xFFFFFFFF)
    return address.ipv4_mapped or address.sixtofour or address


def _parse_untrusted_link(link: str) -> httpx.URL:
    """Parse like `parse_link`, but raise NotFetched, after which the caller can try another source."""
    try:
        return parse_link(link)
    except ConfigError as error:
        raise NotFetched(str(error)) from None


def _origin_of(url: httpx.URL) -> tuple[str, str, int]:
    return url.scheme, url.raw_host.decode(), url.port or _PORTS[url.scheme]


async def _resolve(host: str, port: int) -> Sequence[str]:
    found = await asyncio.get_running_loop().getaddrinfo(host, port, type=SOCK_STREAM)
    return list(dict.fromkeys(str(address[0]) for *_, address in found))
