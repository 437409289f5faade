"""Asks a tracker (the server that lists a network's peers) whether a node name is taken, for `raclette join`."""

import asyncio

from raclette.live import wire_pb2 as wire
from raclette.live.tracker.client import ANSWER_SECONDS
from raclette.live.tracker.messages import encode, parse
from raclette.live.tracker.records import PeerRecord
from raclette.live.transport.contract import ChainIdentity, PeerAddress, PeerHello, Service
from raclette.live.transport.tls_transport import TlsTransport
from raclette.node.host import Lane
from raclette.primitives.errors import PeerFault


async def find_holder(tracker: PeerAddress, chain: ChainIdentity, seed: bytes, name: str) -> PeerRecord | None:
    """Return the record of the peer with this name, even if it is offline. `seed` is our private key.

    Returns None if the name is free, or if the tracker gives no valid answer in time.
    """
    transport = TlsTransport(seed, chain)
    lookup = _NameLookup(transport, name)
    await transport.start(lookup)
    try:
        transport.want(tracker)  # dials it
        async with asyncio.timeout(ANSWER_SECONDS):
            while True:
                message = parse(await lookup.frames.get())
                if message.HasField("resolved"):
                    is_held = message.resolved.HasField("record")
                    return PeerRecord.from_wire(message.resolved.record, chain.chain_id) if is_held else None
    except TimeoutError, PeerFault:
        return None
    finally:
        await transport.stop()


class _NameLookup:
    """A `TransportHandler` that asks for a name on each new link, and queues the tracker's frames."""

    def __init__(self, transport: TlsTransport, name: str) -> None:
        self._transport = transport
        self._request = encode(resolve=wire.Resolve(question=1, name=name))  # `question` is the request's id
        self.frames: asyncio.Queue[bytes] = asyncio.Queue()

    def on_up(self, hello: PeerHello) -> None:
        self._transport.send((hello.node_id,), Lane.BLOCKS, self._request, "tracker", Service.TRACKER)

    def on_frame(self, peer: bytes, service: Service, lane: Lane, frame: bytes) -> None:
        if service is Service.TRACKER:
            self.frames.put_nowait(frame)

    def on_down(self, peer: bytes, reason: str) -> None:
        """Do nothing: the transport dials again."""

    def on_fault(self, peer: bytes, reason: str) -> None:
        """Do nothing: the transport closes the link."""
