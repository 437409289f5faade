"""Opening of received frames by the node's gate: a small frame in one piece, and a large one in slices.

The largest frame has 40,000 signatures, which take seconds to check. So an `Opening` does about 4 ms of that work at a
time, and `frame_checks` serves other peers in between (RELAY-13 in spec/relay.md). Its slices come in this order:

1. The gate decodes the frame's transactions into its cache, which recovers their senders.
2. The gate opens the frame, and leaves the signatures of votes and certificates (*claims*) unverified.
3. These claims are verified. Only then is the parcel released.

Worker threads may call `FrameOpener`, one at a time for each `Opening`.
"""

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import NamedTuple

from raclette.live.logs import Logger
from raclette.node.host import DeferringVerifier, Gate, Parcel, PreparesFrames
from raclette.primitives.errors import PeerFault
from raclette.primitives.signing import Verifier

_log = Logger("gate")

CLAIMS_PER_SLICE = 64


class Faulty(NamedTuple):
    """A frame that has failed for this reason. `frame` is empty if it was refused unread."""

    reason: str
    frame: bytes = b""


type Opened = Parcel | Faulty


@dataclass(slots=True)
class Opening:
    """A large frame between its slices."""

    frame: bytes
    verifier: DeferringVerifier  # its `deferred` claims are those that remain to be verified
    preparation: Iterator[int] | None = None  # the rest of step 1; None before the first slice
    parcel: Parcel | None = None  # the result of step 2
    seconds: float = 0.0  # the CPU time of the slices so far, which the scheduler adds up


class FrameOpener:
    """Caller of the gate, which turns each of its errors into a `Faulty` frame."""

    def __init__(self, gate: Gate, verifier: Verifier, refuses: Callable[[bytes, bytes], str]) -> None:
        """`refuses(peer, frame)` returns why a frame is refused unread, or an empty string."""
        self._gate, self._verifier, self._refuses = gate, verifier, refuses

    def open(self, peer: bytes, frame: bytes) -> Opened:
        """Open a frame in one piece."""
        try:
            reason = self._refuses(peer, frame)
            return Faulty(reason) if reason else self._gate.open(frame, self._verifier)
        except Exception as error:
            return _failure(frame, error)

    def begin(self, frame: bytes) -> Opening:
        """Return the state for opening a frame in slices. It does no work yet."""
        return Opening(frame, DeferringVerifier(self._verifier))

    def advance(self, peer: bytes, opening: Opening) -> Opened | None:
        """Do the next slice; return None if more remain."""
        frame, claims = opening.frame, opening.verifier.deferred
        try:
            if opening.preparation is None:
                if reason := self._refuses(peer, frame):
                    return Faulty(reason)
                opening.preparation = self._gate.prepare(frame) if isinstance(self._gate, PreparesFrames) else iter(())
            if opening.parcel is None:
                if next(opening.preparation, None) is None:
                    opening.parcel = self._gate.open(frame, opening.verifier)
            elif all(map(self._verifier.holds, claims[:CLAIMS_PER_SLICE])):
                del claims[:CLAIMS_PER_SLICE]
            else:
                return Faulty("bad-signature", frame)
        except Exception as error:
            return _failure(frame, error)
        return None if claims else opening.parcel


def _failure(frame: bytes, error: Exception) -> Faulty:
    if isinstance(error, PeerFault):
        return Faulty(error.reason, frame)
    # The gate is pure: a bug in a decoder harms nothing but this frame.
    _log.error("gate-bug", error=repr(error), frame=frame[:64].hex(), exc_info=error)
    return Faulty("gate-bug", frame)
