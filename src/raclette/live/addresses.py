"""Parsing of network addresses: `host:port`, `[::1]:port`, `<node id>@host:port`.

Configuration files and command lines use these forms. A node id is a node's public key. The module also groups IP
addresses into *networks* (`network_of`), by which servers limit their clients and peers.
"""

import ipaddress

from raclette.live.transport.contract import PeerAddress
from raclette.primitives.errors import ConfigError, DecodeError
from raclette.primitives.signing import NODE_ID_BYTES
from raclette.primitives.spelling import bare

PORT_MAX = 65535
# Bits of an address that name its network: what one customer of a provider usually gets.
_IPV4_NETWORK_BITS, _IPV6_NETWORK_BITS = 24, 64


# URL schemes that browsers and other programs put before an address; they carry no information here.
_SCHEMES = ("http://", "ws://", "tcp://")


def without_scheme(text: str) -> str:
    """Strip a known scheme and a trailing slash: `http://127.0.0.1:8545/` becomes `127.0.0.1:8545`."""
    text = bare(text)  # strips white space and invisible characters
    scheme = next((scheme for scheme in _SCHEMES if text.lower().startswith(scheme)), "")
    return text[len(scheme) :].removesuffix("/")


def parse_host_port(text: str) -> tuple[str, int]:
    """Parse `host:port`; port 0 is allowed. Raises ConfigError."""
    from raclette.live.transport.controls import check_host  # imports protobuf, which the RPC server does not need

    host, colon, port = without_scheme(text).rpartition(":")
    if host.startswith("[") and host.endswith("]"):
        host = host[1:-1]
    elif "://" in text:
        raise ConfigError(f"{text!r}: write only host:port, without {text.partition('://')[0]}://")
    elif ":" in host:
        raise ConfigError(f"{text!r}: put an IPv6 address in brackets, as in [::1]:7045")
    if not host and port.isdecimal():
        raise ConfigError(f"{text!r}: the host is missing; write 127.0.0.1:{port} for this machine only")
    if not colon or not host or not (port.isascii() and port.isdecimal()) or len(port) > 5 or int(port) > PORT_MAX:
        raise ConfigError(f"{text!r}: accepted: host:port with a port of 0 to {PORT_MAX}")
    try:
        check_host(host, int(port) or 1)  # `check_host` rejects port 0
    except DecodeError as error:
        raise ConfigError(f"{text!r}: {host!r} is not a host name or IP address; accepted: host:port") from error
    return host, int(port)


def host_and_port(host: str, port: int) -> str:
    """Format an address for `parse_host_port`."""
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"


def parse_peer(text: str) -> PeerAddress:
    """Parse `<node id in hex>@host:port`. Raises ConfigError."""
    node_id, at, host_port = bare(text).partition("@")
    digits = node_id.lower().removeprefix("0x")
    try:
        key = bytes.fromhex(digits)
    except ValueError:
        key = b""
    # Both lengths are checked because `fromhex` skips white space.
    if not at or len(key) != NODE_ID_BYTES or len(digits) != 2 * NODE_ID_BYTES:
        raise ConfigError(f"{text!r}: accepted: <node id, 64 hexadecimal digits>@host:port")
    host, port = parse_host_port(host_port)
    return PeerAddress(key, host, port)


def parse_proxy(text: str) -> str:
    """Validate a trusted proxy's IP address or network. Raises ConfigError.

    A /0 network is refused: every client would count as a proxy, and could claim to forward for any address.
    """
    text = bare(text)
    try:
        network = ipaddress.ip_network(text)
    except ValueError:
        network = None
    if network is None or not network.prefixlen:
        raise ConfigError(f"{text!r}: give the IP address or network of a proxy, such as 10.0.0.5 or 10.0.1.0/24")
    return text


def plain_ip(ip: str) -> str:
    """Unwrap an IPv4-mapped address (::ffff:192.0.2.1), which a machine without IPv6 cannot dial."""
    return ip.rpartition(":")[2] if ip.startswith("::ffff:") and "." in ip else ip


def is_local(client: str) -> bool:
    """Return whether a `network_of` result is this machine; True for "", a call within the process."""
    try:
        return not client or ipaddress.ip_address(client).is_loopback
    except ValueError:
        return False


def network_of(ip: str, *, is_alone: bool = False) -> str:
    """Return the IPv4 /24 or IPv6 /64 network of `ip`. A loopback address or other text is a network of its own.

    So is an address that `is_alone`; the result is then its canonical spelling.
    """
    try:
        address = ipaddress.ip_address(ip.partition("%")[0])  # drops an IPv6 zone, as in fe80::1%eth0
    except ValueError:
        return ip
    if isinstance(address, ipaddress.IPv6Address) and address.ipv4_mapped is not None:
        address = address.ipv4_mapped
    if address.is_loopback or is_alone:
        return str(address)
    bits = _IPV4_NETWORK_BITS if address.version == 4 else _IPV6_NETWORK_BITS
    return str(ipaddress.ip_network((address, bits), strict=False))
