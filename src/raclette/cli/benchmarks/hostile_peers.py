"""Abusive peer-to-peer traffic that `raclette lab bench hostile` sends to its own node while it times payments.

The benchmark shows how much strangers, who hold no validator's key, can delay payments. Each entry of `LOADS` is one
kind of traffic: a coroutine function that runs in a subprocess until that is terminated.

Peers exchange *frames* over TLS: a head with the length and a *tag*, then the payload. The tag names the receiving
service and the *lane* (class of traffic, such as blocks or transactions).
"""

import asyncio
import os
from collections.abc import Awaitable, Callable, Mapping
from contextlib import suppress
from itertools import cycle
from typing import NamedTuple

from raclette.chain.presets import sample_key
from raclette.chain.transaction import sign_transfer
from raclette.gossip.events import Topic, Verb
from raclette.live.transport.contract import ChainIdentity, PeerHello, Role, Service
from raclette.live.transport.controls import Ping, decode_control, encode_hello, encode_ping, encode_pong
from raclette.live.transport.frames import FrameReader, frame_head, tag_of
from raclette.live.transport.tls import context_for
from raclette.node.host import FRAME_BYTES_MAX, Lane
from raclette.node.sync import BODIES_PER_REQUEST_MAX, HEADERS_PER_REQUEST_MAX, GetBodies, GetHeaders
from raclette.node.wire import (
    IDS_PER_FRAME_MAX,
    TRANSACTIONS_PER_FRAME_MAX,
    Status,
    encode_announcement,
    encode_get_bodies,
    encode_get_headers,
    encode_status,
    encode_transactions,
)
from raclette.primitives.hashing import sha256
from raclette.primitives.signing import Ed25519Signer
from raclette.protocols.terms import RULES_KNOWN

# Peers that put a load on the node together.
PEERS = 4
# Connections that say nothing.
SILENT_CONNECTIONS = 64
# Transfers from unfunded accounts that are signed beforehand, and how many go into one frame.
WORTHLESS, PER_FRAME = 4_000, TRANSACTIONS_PER_FRAME_MAX
# A tag that no version knows, and the size of the frames with it.
UNKNOWN_TAG, UNKNOWN_BYTES = 0x77, 1 << 20
# `sample_key(n)` is the n-th publicly known test account. From this n on, they have no money.
FIRST_UNFUNDED = 1_000_000
UNFUNDED_SENDERS = 50
# The tag of the transport's own frames: hello, ping and pong.
CONTROL_TAG = 0
READ_BYTES = 1 << 20


class Target(NamedTuple):
    """The node that is measured. `blocks` are hashes of its chain, oldest first."""

    host: str
    port: int
    rpc_url: str
    chain: ChainIdentity
    blocks: tuple[bytes, ...]


# Puts its load on the target until it is cancelled.
type Load = Callable[[Target], Awaitable[None]]


class HostilePeer:
    """A connected peer that sends arbitrary frames and answers pings."""

    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._reader, self._writer = reader, writer

    @classmethod
    async def connect(cls, target: Target) -> HostilePeer:
        """Connect with a new key and say hello."""
        seed = os.urandom(32)
        context = context_for(seed, server=False)
        peer = cls(*await asyncio.open_connection(target.host, target.port, ssl=context))
        # The empty host and port offer no address to dial back. `instance` identifies one start of a process.
        node_id, instance = Ed25519Signer(seed).public_key, os.urandom(8)
        hello = PeerHello(node_id, "", 0, name="stranger", role=Role.NODE, instance=instance, rules=RULES_KNOWN)
        await peer.send_frame(encode_hello(hello, target.chain), CONTROL_TAG)
        return peer

    async def send_frame(self, payload: bytes, tag: int) -> None:
        """Send `payload` as one frame, and wait while the send buffer is full."""
        await self.write(frame_head(tag, len(payload)) + payload)

    async def write(self, data: bytes) -> None:
        """Send bytes that are already framed, and wait while the send buffer is full."""
        self._writer.write(data)
        await self._writer.drain()

    async def read(self) -> None:
        """Answer pings and discard all other frames, until the node closes the connection."""
        frames = FrameReader(FRAME_BYTES_MAX)
        while data := await self._reader.read(READ_BYTES):
            for tag, payload in frames.feed(data):
                if tag == CONTROL_TAG and isinstance(control := decode_control(payload), Ping):
                    await self.send_frame(encode_pong(control.nonce, time=0), CONTROL_TAG)


def _flood_with(frames: Callable[[Target], list[bytes]], lane: Lane, per_second: int) -> Load:
    """Build a load of PEERS peers that each send up to `per_second` frames a second.

    They cycle through the payloads that `frames` builds once, and reconnect with a new key when cut off.
    """

    async def run_peer(target: Target, payloads: list[bytes]) -> None:
        while True:
            with suppress(OSError, EOFError):
                peer = await HostilePeer.connect(target)
                reading = asyncio.ensure_future(peer.read())
                for frame in cycle(payloads):
                    await peer.send_frame(frame, tag_of(Service.NODE, lane))
                    await asyncio.sleep(1 / per_second)
                    if reading.done():  # the connection has ended
                        break
            await asyncio.sleep(0.1)

    async def load(target: Target) -> None:
        payloads = frames(target)
        await asyncio.gather(*(run_peer(target, payloads) for _ in range(PEERS)))

    return load


def _header_requests(target: Target) -> list[bytes]:
    """Build for each block a request for as many following headers as allowed; `request` is only an id."""
    return [
        encode_get_headers(GetHeaders(request=1, locator=(block,), count=HEADERS_PER_REQUEST_MAX))
        for block in target.blocks
    ]


def _body_requests(target: Target) -> list[bytes]:
    return [encode_get_bodies(GetBodies(1, target.blocks[-BODIES_PER_REQUEST_MAX:]))]  # 1 is the request id


def _unfunded_transfers(target: Target) -> list[bytes]:
    """Build batches of correctly signed transfers with consecutive nonces, whose senders cannot pay."""
    to, chain_id = sample_key(0).address, target.chain.chain_id
    raws = [
        sign_transfer(
            sample_key(FIRST_UNFUNDED + number % UNFUNDED_SENDERS),
            chain_id=chain_id,
            nonce=number // UNFUNDED_SENDERS,
            to=to,
            value=1,
            fee=1,
        )
        for number in range(WORTHLESS)
    ]
    return [encode_transactions(raws[start : start + PER_FRAME]) for start in range(0, WORTHLESS, PER_FRAME)]


def _announcements(_: Target) -> list[bytes]:
    """Build gossip announcements of transactions that do not exist."""
    ids = [sha256(number.to_bytes(4, "big")) for number in range(10 * IDS_PER_FRAME_MAX)]
    starts = range(0, len(ids), IDS_PER_FRAME_MAX)
    batches = (tuple(ids[start : start + IDS_PER_FRAME_MAX]) for start in starts)
    return [encode_announcement(Verb.IHAVE, Topic.TRANSACTIONS, batch) for batch in batches]


def _claims(_: Target) -> list[bytes]:
    """Build status messages that claim very long chains with invented heads."""
    return [
        encode_status(Status(sha256(number.to_bytes(4, "big")), height=10**9, weight=10**9, finalized=0))
        for number in range(1_000)
    ]


async def _pings(target: Target) -> None:
    """Send bursts of 500 pings, each of which asks the node for a pong."""
    pings = b"".join(frame_head(CONTROL_TAG, len(ping)) + ping for ping in map(encode_ping, range(1, 501)))

    async def ping(peer: HostilePeer) -> None:
        await peer.write(pings)
        await asyncio.sleep(0.01)

    await _repeat(target, ping)


async def _unknown(target: Target) -> None:
    """Send large frames of a kind that the node does not know, as fast as it takes them."""
    await _repeat(target, lambda peer: peer.send_frame(bytes(UNKNOWN_BYTES), UNKNOWN_TAG))


async def _repeat(target: Target, act: Callable[[HostilePeer], Awaitable[None]]) -> None:
    """Call `act` in a loop on each of PEERS connections, and reconnect when the node closes one."""

    async def run_peer() -> None:
        while True:
            with suppress(OSError):
                peer = await HostilePeer.connect(target)
                reading = asyncio.ensure_future(peer.read())
                while not reading.done():
                    await act(peer)
            await asyncio.sleep(0.1)

    await asyncio.gather(*(run_peer() for _ in range(PEERS)))


async def _unread(target: Target) -> None:
    """Repeat one header request and never read, so that answers pile up; ping so as not to seem dead."""

    async def run_peer() -> None:
        while True:
            with suppress(OSError):
                peer = await HostilePeer.connect(target)
                for frame in _header_requests(target)[:1] * 100:
                    await peer.send_frame(frame, tag_of(Service.NODE, Lane.BLOCKS))
                while True:
                    await peer.send_frame(encode_ping(1), CONTROL_TAG)
                    await asyncio.sleep(1)

    await asyncio.gather(*(run_peer() for _ in range(PEERS)))


async def _silent(target: Target) -> None:
    """Open TCP connections, never begin TLS, and open them again when the node closes them."""

    async def run_peer() -> None:
        while True:
            with suppress(OSError):
                reader, writer = await asyncio.open_connection(target.host, target.port)
                await reader.read(1)
                writer.close()
            await asyncio.sleep(0.01)

    await asyncio.gather(*(run_peer() for _ in range(SILENT_CONNECTIONS)))


# Name -> load. Each rate is higher than an honest peer's ever is.
LOADS: Mapping[str, Load] = {
    "headers": _flood_with(_header_requests, Lane.BLOCKS, per_second=200),
    "bodies": _flood_with(_body_requests, Lane.BLOCKS, per_second=500),
    "transactions": _flood_with(_unfunded_transfers, Lane.TRANSACTIONS, per_second=20),
    "announcements": _flood_with(_announcements, Lane.TRANSACTIONS, per_second=50),
    "claims": _flood_with(_claims, Lane.BLOCKS, per_second=2_000),
    "pings": _pings,
    "unknown": _unknown,
    "unread": _unread,
    "silent": _silent,
}
