"""Buffer of the last events of all engines in an exam (a conformance test), for the transcript of a failed check."""

from collections import deque
from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar

from raclette.engine.effects import Effect
from raclette.engine.events import Event

EVENTS_KEPT = 2_000
# An engine's name, an event, and its effects.
type Recorded = deque[tuple[str, Event, tuple[Effect, ...]]]
_CURRENT: ContextVar[Recorded | None] = ContextVar("recording", default=None)


@contextmanager
def recording() -> Iterator[Recorded]:
    """Collect what `record` receives inside the context."""
    events: Recorded = deque(maxlen=EVENTS_KEPT)
    token = _CURRENT.set(events)
    try:
        yield events
    finally:
        _CURRENT.reset(token)


def record(name: str, event: Event, effects: tuple[Effect, ...]) -> None:
    """Keep an event if a recording runs."""
    if (events := _CURRENT.get()) is not None:
        events.append((name, event, effects))
