"""The transport's own frames (`Control` in wire.proto), encoded and strictly decoded.

Control frames manage a *link*, a TLS connection between two peers, and never reach the node (spec/network.md):

1. The dialler sends a *hello*, which describes it and its chain. If the other side accepts it, it sends its own.
2. While the link is up, pings and pongs check liveness.
3. A *goodbye* is the last frame, and says why the sender closes.

A new machine that needs the genesis file or a snapshot of the state sends a request for it instead of a hello. The
answers that carry the data are not decoded here.

Each `encode_*` function returns a frame's payload. `decode_control` turns an untrusted payload into one of the tuples
below, and checks only its form. `check_greeting` then decides whether a hello fits our chain and the connection.
"""

from typing import NamedTuple
from unicodedata import category

from google.protobuf.message import DecodeError as ProtobufError

from raclette.live import wire_pb2 as wire
from raclette.live.transport.contract import ChainIdentity, PeerHello, Role
from raclette.live.transport.limits import HELLO_BYTES_MAX, HOST_BYTES_MAX, NAME_BYTES_MAX, TRANSPORT_VERSION
from raclette.live.transport.refusals import check_compatible
from raclette.primitives.errors import DecodeError, PeerFault
from raclette.primitives.hashing import HASH_BYTES
from raclette.primitives.signing import NODE_ID_BYTES

# Size of the random id of a process, which distinguishes a restarted peer from a second connection.
INSTANCE_BYTES = 8
# The `DecodeError.reason` for an unknown kind of frame. An established link skips it: a newer version may have sent it.
UNKNOWN_KIND = "control-kind"
# A goodbye's reason is a short code such as "shutdown", and its detail one log line. Longer texts are truncated.
REASON_CHARS_MAX = 40
DETAIL_CHARS_MAX = 200
SOFTWARE_CHARS_MAX = 64  # a received hello's `software`, the name of the peer's release, is truncated to this


class Greeting(NamedTuple):
    """A whole received hello frame: the sender's transport version, its chain, and its description of itself."""

    version: int
    chain: ChainIdentity
    hello: PeerHello


class Ping(NamedTuple):
    """A liveness probe. The pong repeats `nonce`, which matches it to this ping."""

    nonce: int


class Pong(NamedTuple):
    """The answer to a ping. `time` is the peer's clock (ns since 1970), or 0 if it gave none."""

    nonce: int
    time: int = 0


class Goodbye(NamedTuple):
    """The reason why the sender closes the link."""

    reason: str
    detail: str


class GetGenesis(NamedTuple):
    """Request for `length` bytes of the genesis file from `offset` on, instead of a hello."""

    offset: int
    length: int


class GetSnapshot(NamedTuple):
    """Request for `length` bytes of the snapshot `id` from `offset` on, instead of a hello."""

    id: bytes
    offset: int
    length: int


type Control = Greeting | Ping | Pong | Goodbye | GetGenesis | GetSnapshot


def encode_hello(hello: PeerHello, chain: ChainIdentity) -> bytes:
    """Encode the first frame of a link."""
    message = wire.Hello(
        version=TRANSPORT_VERSION,
        chain_id=chain.chain_id,
        genesis_hash=chain.genesis_hash,
        node_id=hello.node_id,
        host=hello.host,
        port=hello.port,
        name=hello.name,
        role=hello.role,
        instance=hello.instance,
        software=hello.software,
        rules=hello.rules,  # the latest version of the consensus rules that the sender can follow
        rule_digest=hello.rule_digest,
    )
    return wire.Control(hello=message).SerializeToString()


def encode_ping(nonce: int) -> bytes:
    """Encode a ping."""
    return wire.Control(ping=wire.Ping(nonce=nonce)).SerializeToString()


def encode_pong(nonce: int, time: int) -> bytes:
    """Encode the answer to a ping, with our `time` (ns since 1970)."""
    return wire.Control(pong=wire.Pong(nonce=nonce, time=time)).SerializeToString()


def encode_goodbye(reason: str, detail: str = "") -> bytes:
    """Encode the last frame of a link."""
    return wire.Control(
        goodbye=wire.Goodbye(reason=reason[:REASON_CHARS_MAX], detail=detail[:DETAIL_CHARS_MAX])
    ).SerializeToString()


def encode_get_genesis(offset: int, count: int) -> bytes:
    """Encode a request for `count` bytes of the genesis file; `count` arrives as `GetGenesis.length`."""
    return wire.Control(get_genesis=wire.GetGenesis(offset=offset, count=count)).SerializeToString()


def encode_get_snapshot(wanted: bytes, offset: int, count: int) -> bytes:
    """Encode a request for `count` bytes of the snapshot with the id `wanted`, or of the newest if that is empty."""
    return wire.Control(get_snapshot=wire.GetSnapshot(id=wanted, offset=offset, count=count)).SerializeToString()


def decode_control(payload: bytes) -> Control:
    """Decode a control frame. Raises DecodeError."""
    if len(payload) > HELLO_BYTES_MAX:  # the hello's limit applies to every control frame
        raise DecodeError("control-size", f"{len(payload)} bytes, at most {HELLO_BYTES_MAX}")
    message = wire.Control()
    try:
        message.ParseFromString(payload)
    except ProtobufError as error:
        raise DecodeError("control-encoding", str(error)) from error
    match message.WhichOneof("body"):
        case "hello":
            return _decode_greeting(message.hello)
        case "ping":
            return Ping(message.ping.nonce)
        case "pong":
            return Pong(message.pong.nonce, message.pong.time)
        case "goodbye":
            goodbye = message.goodbye
            return Goodbye(printable(goodbye.reason, REASON_CHARS_MAX), printable(goodbye.detail, DETAIL_CHARS_MAX))
        case "get_genesis":
            return GetGenesis(message.get_genesis.offset, message.get_genesis.count)
        case "get_snapshot":
            return GetSnapshot(message.get_snapshot.id, message.get_snapshot.offset, message.get_snapshot.count)
        case _:
            raise DecodeError(UNKNOWN_KIND, "neither hello, ping, pong, goodbye, get_genesis nor get_snapshot")


def printable(text: str, limit: int) -> str:
    """Make a peer's text safe to log: truncate it to `limit` characters, and replace unprintable ones."""
    return "".join(char if char.isprintable() else "?" for char in text[:limit])


def check_name(name: str) -> str:
    """Validate our own name: printable, no surrounding space, at most NAME_BYTES_MAX. Raises DecodeError."""
    if not name.isprintable():
        raise _bad_name(name)
    return check_peer_name(name)


def check_peer_name(name: str) -> str:
    """Validate and return a name that was received from a peer. Raises DecodeError.

    Unlike `check_name`, this allows unassigned code points (category "Cn"): the peer may know a newer Unicode version.
    """
    readable = all(letter.isprintable() or category(letter) == "Cn" for letter in name)
    if len(name.encode()) > NAME_BYTES_MAX or not readable or name != name.strip():
        raise _bad_name(name)
    return name


def _bad_name(name: str) -> DecodeError:
    return DecodeError("bad-name", f"{printable(name, NAME_BYTES_MAX)!r}")


def check_host(host: str, port: int) -> None:
    """Validate an address to dial; an empty host with port 0 means none. Raises DecodeError."""
    if not host and not port:
        return
    if not 0 < port < 65536 or not 0 < len(host) <= HOST_BYTES_MAX or not host.isascii():
        raise DecodeError("bad-address", f"{printable(host, 40)!r} port {port}")
    # Only the alphabet is checked: that of DNS names and IP addresses, with ":" and "%" for IPv6 and its zone.
    if not all(char.isalnum() or char in "-._:%" for char in host):
        raise DecodeError("bad-address", f"{printable(host, 40)!r}")


def _decode_greeting(message: wire.Hello) -> Greeting:
    if len(message.node_id) != NODE_ID_BYTES or len(message.instance) != INSTANCE_BYTES:
        raise DecodeError("bad-hello", "node id or instance of the wrong size")
    try:
        role = Role(message.role)
    except ValueError as error:
        raise DecodeError("bad-hello", f"unknown role {message.role}") from error
    check_host(message.host, message.port)
    hello = PeerHello(
        node_id=message.node_id,
        host=message.host,
        port=message.port,
        name=check_peer_name(message.name),
        role=role,
        instance=message.instance,
        software=printable(message.software, SOFTWARE_CHARS_MAX),
        rules=message.rules,
        rule_digest=message.rule_digest[:HASH_BYTES],
    )
    return Greeting(message.version, ChainIdentity(message.chain_id, message.genesis_hash), hello)


def check_greeting(greeting: Greeting, chain: ChainIdentity, proven_id: bytes) -> None:
    """Raise PeerFault unless the peer has exactly our transport version and `chain`, and states its true node id.

    A node id is a public key. `proven_id` is the one whose possession the peer proved in the TLS handshake.
    """
    check_compatible(greeting.version, greeting.chain, chain)
    if greeting.hello.node_id != proven_id:
        raise PeerFault("wrong-key", "the hello's node id is not the key that TLS has proven")
