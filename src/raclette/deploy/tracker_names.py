"""Lookup of a name at a tracker, without joining it."""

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
    """Return the record that has this name, online or not; None if it is free, or without a valid answer."""
    transport = TlsTransport(seed, chain)
    question = _Question(transport, name)
    await transport.start(question)
    try:
        transport.want(tracker)
        async with asyncio.timeout(ANSWER_SECONDS):
            while True:
                said = parse(await question.frames.get())
                if said.HasField("resolved"):
                    is_held = said.resolved.HasField("record")
                    return PeerRecord.from_wire(said.resolved.record, chain.chain_id) if is_held else None
    except (TimeoutError, PeerFault):
        return None
    finally:
        await transport.stop()


class _Question:
    """A `TransportHandler` that asks for a name on each new link, and queues the tracker's frames."""

    def __init__(self, transport: TlsTransport, name: str) -> None:
        self._transport = transport
        self._request = encode(resolve=wire.Resolve(question=1, name=name))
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
