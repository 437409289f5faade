"""Frames on a byte stream: 4 bytes length (big-endian, of what follows), 1 byte tag, payload.

The tag's high four bits name the *service*, the component that the frame is for (transport, node or tracker). Its low
four bits name the *lane*, the priority queue that it was sent in, so that the receiver can keep each lane's order
without making one lane wait for another. See "Frames" in spec/network.md.
"""

from collections.abc import Iterator

from raclette.live.transport.contract import Service
from raclette.node.host import Lane
from raclette.primitives.errors import PeerFault

_LENGTH_BYTES = 4
FRAME_OVERHEAD_BYTES = _LENGTH_BYTES + 1

# The transport's own frames, such as hello and ping (`controls.py`).
CONTROL_TAG = 0
# A part of the genesis file, for a peer that has none.
GENESIS_TAG = 1
# A part of a snapshot, for a peer that joins.
SNAPSHOT_TAG = 2

# Tag -> meaning, for every tag that linked peers send beside the transport's own; anything else is ignored.
TAGS: dict[int, tuple[Service, Lane]] = {
    service << 4 | lane: (service, lane) for service in (Service.NODE, Service.TRACKER) for lane in Lane
}


def tag_of(service: Service, lane: Lane) -> int:
    """Return the tag byte for a service and lane."""
    return service << 4 | lane


def frame_head(tag: int, payload_bytes: int) -> bytes:
    """Return the five bytes that precede a payload."""
    return (payload_bytes + 1).to_bytes(_LENGTH_BYTES, "big") + bytes((tag,))


class FrameReader:
    """An incremental parser of frames. It buffers only received bytes, so a false length allocates no memory."""

    __slots__ = ("_held", "_held_bytes", "_needed", "payload_max")

    def __init__(self, payload_max: int) -> None:
        self.payload_max = payload_max
        # The chunks of the unfinished frame, their total size, and the size at which parsing can continue.
        self._held: list[bytes] = []
        self._held_bytes = 0
        self._needed = FRAME_OVERHEAD_BYTES

    @property
    def is_inside_frame(self) -> bool:
        """Whether a frame has begun and not ended."""
        return bool(self._held)

    def feed(self, data: bytes) -> Iterator[tuple[int, bytes]]:
        """Yield the (tag, payload) pairs that `data` completes; the caller must exhaust the iterator.

        `payload_max` may change between them. Raises PeerFault, after which the stream is unusable.
        """
        if self._held:
            self._held.append(data)
            self._held_bytes += len(data)
            if self._held_bytes < self._needed:
                return
            data = b"".join(self._held)
            self._held = []
        offset, end = 0, len(data)
        self._needed = FRAME_OVERHEAD_BYTES
        while end - offset >= FRAME_OVERHEAD_BYTES:
            length = int.from_bytes(data[offset : offset + _LENGTH_BYTES], "big")
            if length == 0:
                raise PeerFault("frame-empty")
            if length - 1 > self.payload_max:  # the length includes the tag byte
                raise PeerFault("frame-too-large", f"{length - 1} bytes announced, at most {self.payload_max}")
            frame_end = offset + _LENGTH_BYTES + length
            if frame_end > end:
                self._needed = frame_end - offset
                break
            yield data[offset + _LENGTH_BYTES], data[offset + FRAME_OVERHEAD_BYTES : frame_end]
            offset = frame_end
        if offset < end:
            self._held = [data[offset:]]
            self._held_bytes = end - offset
