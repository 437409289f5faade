"""Restart of the engine inside a running node, after a peer's message has raised an error in it.

The engine is the consensus protocol's state machine: it takes an event and returns effects, some of which store its
*records* on disk. `Node` performs the restart with the functions here.

An engine that fails during an event is in an unknown state. But every engine can recover from its records after a
crash, and no effect of the failed event has been carried out. So the node treats the error as a crash, and ignores the
suspected peer for a while (`engine_blame`). The message's block is not relayed, and a stored block that raised an error
is not replayed. Store errors and broken invariants end the node, since a restart would not help. So does an error in a
local event, such as a timer, if a fresh engine repeats it; otherwise a peer's buffered message may be its cause.

A restart makes a new engine. So no part of a node keeps the engine: each reads `Node.engine` when it needs it.
"""

from collections.abc import Callable
from pathlib import PurePath
from traceback import extract_tb

from raclette.engine.contract import Engine
from raclette.engine.effects import Accuse, Effect
from raclette.engine.events import Event, Received, Started
from raclette.engine.message import carries_block
from raclette.node.consensus.consensus_gossip import ConsensusGossip
from raclette.node.outbound import Outbound
from raclette.primitives.errors import PeerFault

# The exceptions that an unexpected value in a message can cause. Errors of the store (OSError, RuntimeError,
# StoreDamaged) are not among them.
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
# The reason in the accusation of a suspected peer. It is counted, but does not lower the peer's score.
REASON = "engine-error"
# Innermost frames of a traceback that are logged.
FRAMES_LOGGED = 12


def is_reproducible(event: Event, make_engine: Callable[[], Engine]) -> bool:
    """Return whether the event raises an error in a fresh engine too. That engine and its effects are discarded.

    If so, the event itself is to blame, and otherwise perhaps an earlier one. `make_engine` restores an engine from the
    records. The trial is safe because nothing that it signs is stored or sent. An error at `Started` counts too.
    """
    engine = make_engine()
    try:
        engine.handle(Started(event.now))
        engine.handle(event)
    except CAUSED_BY_INPUT:
        return True
    return False


def report(
    event: Event, error: Exception, peer: bytes | None, gossip: ConsensusGossip, out: Outbound
) -> tuple[Effect, ...]:
    """Log a restart, and keep the event's block from being gossiped. Return an accusation of `peer`, if any."""
    if isinstance(event, Received) and carries_block(event.message):
        gossip.reject(event.message.header.hash)
    frames = extract_tb(error.__traceback__)
    where = f"{frames[-1].filename}:{frames[-1].lineno}" if frames else ""
    kind = event.message.kind if isinstance(event, Received) else type(event).__name__
    detail = f"{type(error).__name__}: {error}"
    calls = " > ".join(f"{PurePath(each.filename).name}:{each.lineno} {each.name}" for each in frames[-FRAMES_LOGGED:])
    suspect = "" if peer is None else peer.hex()
    out.note("engine-restarted", error=detail, where=where, kind=kind, peer=suspect, traceback=calls)
    return () if peer is None else (Accuse(peer, REASON, evidence=b""),)
