"""The send queues of one peer, from which its connection (`link.py`) takes what it writes next.

A *lane* is a FIFO queue of frames (messages), bounded in bytes and in frames. There are three, in strict order of
priority: consensus, blocks, transactions. Control frames (pings and pongs) go before all lanes. Their queue has no
bound here; the connection limits its pongs by `control_count`.
"""

from collections import deque

from raclette.live.transport.frames import CONTROL_TAG, FRAME_OVERHEAD_BYTES, frame_head
from raclette.live.transport.limits import TransportLimits
from raclette.node.host import Lane


class Lanes:
    """The send queues of one peer. Not thread-safe."""

    __slots__ = ("_bytes_max", "_control", "_frames_max", "_queues", "dropped", "queued_bytes")

    def __init__(self, limits: TransportLimits) -> None:
        self._control: deque[bytes] = deque()
        # This and the following fields are indexed by `Lane`. A queue's items are (header, payload).
        self._queues: tuple[deque[tuple[bytes, bytes]], ...] = tuple(deque() for _ in Lane)
        self._bytes_max = limits.lane_bytes_max
        self._frames_max = limits.lane_frames_max
        self.queued_bytes = [0 for _ in Lane]
        self.dropped = [0 for _ in Lane]  # frames refused because the lane was full

    def push_control(self, payload: bytes) -> None:
        """Queue one of the transport's own frames, before everything else."""
        self._control.append(frame_head(CONTROL_TAG, len(payload)) + payload)

    def push(self, lane: Lane, head: bytes, frame: bytes) -> bool:
        """Queue the payload `frame` with its `frame_head`. If the lane is full, drop it and return False."""
        size = len(frame) + FRAME_OVERHEAD_BYTES
        queue = self._queues[lane]
        if self.queued_bytes[lane] + size > self._bytes_max[lane] or len(queue) >= self._frames_max[lane]:
            self.dropped[lane] += 1
            return False
        queue.append((head, frame))
        self.queued_bytes[lane] += size
        return True

    def take(self, size: int) -> bytes:
        """Dequeue and join frames until they reach `size` bytes (the last may exceed it); empty if none wait."""
        parts: list[bytes] = []
        total = 0
        while self._control and total < size:
            part = self._control.popleft()
            parts.append(part)
            total += len(part)
        for lane, queue in enumerate(self._queues):
            before = total
            while queue and total < size:
                head, frame = queue.popleft()
                parts.append(head)
                parts.append(frame)
                total += len(frame) + FRAME_OVERHEAD_BYTES
            self.queued_bytes[lane] -= total - before
        return b"".join(parts)

    @property
    def control_count(self) -> int:
        """Control frames that wait."""
        return len(self._control)

    def __len__(self) -> int:
        return len(self._control) + sum(map(len, self._queues))
