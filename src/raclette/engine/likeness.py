"""Engine state fingerprints, with which the simulator shares effects between equal engines (`sim.fast.shared`)."""

from collections.abc import Hashable
from typing import Protocol, runtime_checkable


@runtime_checkable
class Comparable(Protocol):
    """An engine with a state fingerprint. Other engines handle every event themselves."""

    def likeness(self) -> Hashable | None:
        """Return a value that covers all state on which the effects depend, or None to opt out for now.

        Two engines of one class with equal likeness, blocks and head must answer equal `Started`, `BlockReceived` and
        `TimerFired` events with equal effects and end with equal likeness. Only the peer of a `Fetch` and the author
        and time in a `Seal` may differ. This must also hold if the second engine's `now` is later, so an engine returns
        None while its answer depends on the time.
        """
