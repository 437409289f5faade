"""Buffer of the effects of one turn of the node; inserts the durability barrier before frames that need it.

A *turn* is the node's handling of one event. The node does no network I/O itself: it returns *effects*, which its host
(a real process or the simulator) executes in order. The barrier is the effect `Flush`, which holds back all later
effects until the store is synced to disk. A component calls `promise` after it has stored a vote, so that no peer sees
a vote that a crash could make this node forget. Times are in nanoseconds.
"""

from collections.abc import Callable, Iterable
from typing import Any

from raclette.engine.effects import CancelTimer, SetTimer
from raclette.node.host import Drop, Flush, HostEffect, Lane, Noted, Transmit


class Outbound:
    """The effects of the current turn, written by the node's components.

    The node calls `begin`, lets its components add effects, and calls `take`. Three methods concern the `Flush`:

    - `promise` only makes one due before the next frame (network message), so several writes share one sync.
    - `keep_promise` adds it now if it is due, as before reporting finality: a lone validator may send no frame.
    - `barrier` adds one now, due or not.
    """

    def __init__(self, on_begin: Callable[[int], None] | None = None) -> None:
        """Call `on_begin` with the time at the start of each turn."""
        self._on_begin = on_begin
        self.now = 0  # constant during a turn
        # Bytes of frames since the start, once for each receiver.
        self.transmitted = 0
        self._effects: list[HostEffect] = []
        # True from `promise` until the next `Flush`. It outlasts `take`, since the frame may leave in a later turn.
        self._needs_flush = False

    def begin(self, now: int) -> None:
        """Start a turn. The node's time is monotonic, whatever the host's clock does."""
        if now > self.now:
            self.now = now
        if self._on_begin is not None:
            self._on_begin(self.now)

    def take(self) -> tuple[HostEffect, ...]:
        """Return and clear the turn's effects."""
        effects, self._effects = tuple(self._effects), []
        return effects

    @property
    def count(self) -> int:
        """The number of effects in this turn so far."""
        return len(self._effects)

    def since(self, count: int) -> list[HostEffect]:
        """Return the effects added since the property `count` had this value, with no `take` in between."""
        return self._effects[count:]

    def promise(self) -> None:
        """Require earlier writes to be durable before the next frame leaves."""
        self._needs_flush = True

    def barrier(self) -> None:
        """Make earlier writes durable before any later effect, such as the answer to a client."""
        self._effects.append(Flush())
        self._needs_flush = False

    def keep_promise(self) -> None:
        """Add the barrier now if `promise` was called since the last one, instead of waiting for the next frame."""
        if self._needs_flush:
            self.barrier()

    def transmit(self, peers: tuple[bytes, ...], lane: Lane, frame: bytes, kind: str) -> None:
        """Send a frame, behind a `Flush` if one is due. `lane` is its send queue; `kind` labels it in statistics."""
        if not peers:
            return  # nothing leaves, so a due `Flush` can wait
        if self._needs_flush:
            self._effects.append(Flush())
            self._needs_flush = False
        self.transmitted += len(frame) * len(peers)
        self._effects.append(Transmit(peers, lane, frame, kind))

    def emit(self, effect: HostEffect) -> None:
        """Add an effect that does not leave the process. Never pass a frame: it would bypass a due `Flush`."""
        self._effects.append(effect)

    def emit_all(self, effects: Iterable[HostEffect]) -> None:
        """Add several effects that do not leave the process."""
        self._effects += effects

    def set_timer(self, owner: str, name: str, delay: int) -> None:
        """Set or replace a timer that is routed back to the component `owner`. A negative delay means at once."""
        self._effects.append(SetTimer(f"{owner}/{name}", max(0, delay)))

    def cancel_timer(self, owner: str, name: str) -> None:
        """Cancel a timer of the component `owner`; harmless if it is not running."""
        self._effects.append(CancelTimer(f"{owner}/{name}"))

    def drop(self, peer: bytes, reason: str, ban: int) -> None:
        """Disconnect a peer, and refuse it for `ban` nanoseconds (0: it may reconnect at once)."""
        self._effects.append(Drop(peer, reason, ban))

    def note(self, what: str, **detail: Any) -> None:
        """Add an entry to the event log."""
        self._effects.append(Noted(what, detail))
