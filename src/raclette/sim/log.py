"""The event log of a run: one line per event, the same text for the same seed.

    0.000512345 s  n01  receive    kind=pre-prepare from=n00 sent=0.000012000 bytes=412

Time is virtual, in seconds with nanoseconds; nodes are numbered from 0; the rest is key=value in a fixed order.

`EventLog` attaches to a simulated `World`. It logs the world's own events (such as arrivals and crashes), lost *frames*
(encoded messages), and *notices*, which are a node's reports to its host.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING, Any, NamedTuple

from raclette.chain.header import Header
from raclette.engine.events import Event
from raclette.node.host import Accepted, NewFinal, NewHead, Noted, Notice, Parcel
from raclette.node.node import Node
from raclette.node.wire import ConsensusMessage
from raclette.primitives.signing import Signer
from raclette.primitives.units import SECOND
from raclette.sim.host import Host
from raclette.sim.network import Frame
from raclette.sim.world import World
from raclette.sim.wrapped_engine import BareEngine, follow_engines

if TYPE_CHECKING:
    from raclette.sim.inspection.inspector import Inspector

# Detail values that are node numbers, and those that are times.
_NODES = frozenset({"from", "to", "peer"})
_TIMES = frozenset({"sent"})


def node_name(node: int) -> str:
    """Return the name of a simulated node."""
    return f"n{node:02d}"


def short_hash(block_hash: bytes) -> str:
    """Return the name of a block in logs, stories and pages."""
    return block_hash.hex()[:12]


class Entry(NamedTuple):
    """`what` happened at `node` at virtual `time` (ns)."""

    time: int
    node: int
    what: str
    detail: dict[str, Any]

    def line(self, name_of: Callable[[int], str] = node_name) -> str:
        """Return the entry as one line, without a newline."""
        words = " ".join(f"{key}={_show(key, value, name_of)}" for key, value in self.detail.items())
        return f"{seconds(self.time):>14} s  {name_of(self.node):<3}  {self.what:<12} {words}".rstrip()


class Witness(ABC):
    """A log sink that also receives the object that each entry is about."""

    # If set, the hosts of engines pass each event through it.
    inspector: Inspector | None = None

    def __call__(self, entry: Entry) -> None:
        """Record an entry without an object."""
        self.see(entry, None)

    @abstractmethod
    def see(self, entry: Entry, about: Any) -> None:
        """Record an entry; `about` is the decoded message, the found or adopted headers (oldest first), or None."""


def seconds(time: int) -> str:
    """Format nanoseconds as exact decimal seconds."""
    return f"{time // SECOND}.{time % SECOND:09d}"


def _show(key: str, value: Any, name_of: Callable[[int], str]) -> str:
    if key in _NODES and isinstance(value, int):
        return name_of(value)
    if key in _TIMES and isinstance(value, int):
        return seconds(value)
    if isinstance(value, (list, tuple)):
        return ",".join(str(item) for item in value) or "-"
    return str(value)


def inspector_of(sink: Callable[[Entry], None] | None) -> Inspector | None:
    """Return the recorder of steps that belongs to a sink, if any."""
    return sink.inspector if isinstance(sink, Witness) else None


def watched(signer: Signer, sink: Callable[[Entry], None] | None) -> Signer:
    """Return the signer for an engine whose steps this sink may record."""
    inspector = inspector_of(sink)
    return signer if inspector is None else inspector.watch(signer)


def _inspect_engines(inspector: Inspector, world: World, host: Host) -> None:
    """Pass all events of a starting node's engines through the inspector."""

    def attach(bare: BareEngine) -> None:
        engine, handle = bare.engine, bare.engine.handle
        engine.handle = lambda event: inspector.run_step(
            world.kernel.now, host.index, engine, handle, event, host.next_emission
        )

    def restart_engine(failed: Event) -> None:
        inspector.discard(host.index, failed)
        restart(failed)

    if isinstance(host.node, Node):
        follow_engines(host.node, attach)
        restart = host.node.restart_engine
        host.node.restart_engine = restart_engine  # type: ignore[method-assign]


class EventLog:
    """Observer that passes every event of a world to `sink`."""

    def __init__(self, world: World, sink: Callable[[Entry], None]) -> None:
        self._sink = sink
        self._witness = sink if isinstance(sink, Witness) else None
        self._world = world
        world.watcher = self
        world.observers.append(self)
        world.network.on_lost = self._lost
        inspector = inspector_of(sink)
        if inspector and inspector.introduce([(host.node_id, node_name(host.index)) for host in world.hosts]):
            world.on_boot.append(partial(_inspect_engines, inspector))

    def record(self, time: int, node: int, what: str, detail: dict[str, Any]) -> None:
        """Log an event of the world, which has put the frame or header concerned, if any, into `World.subject`."""
        subject = self._world.subject
        if what in ("crash", "failed") and (inspector := inspector_of(self._sink)):
            inspector.withhold(node, self._world.hosts[node].first_unreleased_emission)
        self._emit(Entry(time, node, what, detail), (subject,) if isinstance(subject, Header) else subject)

    def _emit(self, entry: Entry, about: Frame | tuple[Header, ...] | None = None) -> None:
        if self._witness is None:
            self._sink(entry)
        else:
            self._witness.see(entry, self._decode(about) if isinstance(about, Frame) else about)

    def _decode(self, frame: Frame) -> Any:
        """Return a frame's decoded content; None if it is invalid. Decoding does not affect the run."""
        opened = self._world.open_frame(self._world.hosts[frame.receiver].node, frame.payload)
        content = opened.content if isinstance(opened, Parcel) else None
        return content.message if isinstance(content, ConsensusMessage) else content

    def observe(self, world: World, host: Host, notice: Notice) -> None:
        """Log a node's notice."""
        match notice:
            case NewHead(removed=removed, added=added):
                head = added[-1] if added else None
                detail: dict[str, Any] = {
                    "height": head.number if head else "-",
                    "block": short_hash(head.hash) if head else "-",
                    "added": len(added),
                    "removed": len(removed),
                }
                self._emit(Entry(world.kernel.now, host.index, "head", detail), added)
            case NewFinal(header=header):
                detail = {"height": header.number, "block": short_hash(header.hash)}
                self._emit(Entry(world.kernel.now, host.index, "final", detail), (header,))
            case Accepted(transaction=transaction):
                self.record(world.kernel.now, host.index, "accepted", {"transaction": transaction.hash.hex()[:12]})
            case Noted(what=what, detail=note_detail):
                self.record(world.kernel.now, host.index, what, note_detail)

    def _lost(self, frame: Frame, why: str) -> None:
        detail = {"kind": frame.kind, "to": frame.receiver, "sent": frame.sent, "why": why}
        self._emit(Entry(self._world.kernel.now, frame.sender, "lost", detail), frame)
