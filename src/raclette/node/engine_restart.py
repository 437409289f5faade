"""Restart of the engine inside a running node, after a peer's message has raised an error in it.

An engine that fails during an event is in an unknown state. But every engine can recover from its records after a
crash, and no effect of the failed event has left it. So the node treats the error as a crash, penalises the message's
author and mutes it for a while (`Muted`). The message's block is not relayed, and a stored block that raised an error
is not replayed. Store errors, broken invariants and errors in local events end the node: a restart would not help.
"""

from traceback import extract_tb

from raclette.engine.contract import Engine
from raclette.engine.effects import Accuse, Effect
from raclette.engine.events import BlockReceived, Event, Gathered, Received
from raclette.engine.message import author_of, carries_block
from raclette.node.consensus_relay import ConsensusRelay
from raclette.node.outbound import Outbound
from raclette.primitives.errors import ConfigError, PeerFault
from raclette.primitives.units import SECOND

# Exceptions caused by unexpected values. A store raises others: OSError, RuntimeError, StoreDamaged.
CAUSED_BY_INPUT = (
    ArithmeticError,
    AssertionError,
    AttributeError,
    LookupError,
    PeerFault,
    RecursionError,
    TypeError,
    ValueError,
)
REASON = "engine-error"


# How long messages of an author are dropped after one of them has raised an error. If the next error follows within
# `CALM` times that, the time doubles, up to the most. So an honest author, whose messages raise errors now and then
# (another peer's may have prepared them), is heard most of the time.
MUTE_FIRST, MUTE_MAX = 1 * SECOND, 64 * SECOND
CALM = 4
AUTHORS_MAX = 1_024


class Muted:
    """Authors whose messages raised errors in the engine and are dropped for a while.

    A ban is not enough: validators needed for a quorum are not banned, and other peers relay a banned one's messages.
    Muting limits an author to one engine restart in five seconds.
    """

    def __init__(self) -> None:
        # Author -> until when its messages are dropped, and for how long this time.
        self._until: dict[bytes, tuple[int, int]] = {}

    def __bool__(self) -> bool:
        return bool(self._until)

    def add(self, now: int, author: bytes) -> None:
        """Mute the author, for twice as long if it caused an error recently."""
        until, before = self._until.pop(author, (0, 0))
        wait = MUTE_FIRST if now >= until + CALM * before else min(2 * before, MUTE_MAX)
        self._until[author] = now + wait, wait
        if len(self._until) > AUTHORS_MAX:
            del self._until[next(iter(self._until))]

    def covers(self, event: Event) -> bool:
        """Return whether this is a message to drop."""
        return isinstance(event, Received) and event.now < self._until.get(_author(event) or b"", (0, 0))[0]


def _author(event: Event) -> bytes | None:
    """Return the author of the event's message, or else its sender; None if several caused it together."""
    if isinstance(event, Received):
        return author_of(event.message) or event.peer
    return event.peer if isinstance(event, BlockReceived) else None


def can_recover(event: Event, error: Exception) -> bool:
    """Return whether a peer's message has caused this error."""
    is_peers = isinstance(event, Received | Gathered) or (isinstance(event, BlockReceived) and event.peer is not None)
    return is_peers and not isinstance(error, ConfigError)


def can_take_over(engine: Engine) -> bool:
    """Return whether all of the engine's state is in its `__dict__`. A user's own engine may have slots."""
    return hasattr(engine, "__dict__") and not any(kind.__dict__.get("__slots__") for kind in type(engine).__mro__)


def blame(event: Event, error: Exception, blocks: ConsensusRelay, muted: Muted, out: Outbound) -> tuple[Effect, ...]:
    """Log a restart, withhold the event's block and mute its author. Return the author's accusation, if it has one."""
    peer = _author(event)
    if isinstance(event, Received) and carries_block(event.message):
        blocks.drop(event.message.header.hash)
    if peer is not None:
        muted.add(event.now, peer)
    frames = extract_tb(error.__traceback__)
    where = f"{frames[-1].filename}:{frames[-1].lineno}" if frames else ""
    kind = event.message.kind if isinstance(event, Received) else type(event).__name__
    detail = f"{type(error).__name__}: {error}"
    out.note("engine-restarted", error=detail, where=where, kind=kind, peer="" if peer is None else peer.hex())
    return () if peer is None else (Accuse(peer, REASON, b""),)


def take_over(engine: Engine, fresh: Engine) -> None:
    """Give `engine` the state of a `fresh` one. All parts of the node, and the gate's threads, hold the former."""
    engine.__dict__ = fresh.__dict__
