"""The trace of a run: one JSON object per event, for other programs (`raclette docs traces`).

`Tracer` follows a simulation of whole nodes as it runs. For simulations of miners alone, `trace_record` derives the
trace afterwards. Tracing schedules no event, and decodes *frames* (encoded messages) without the nodes' verification
and caches, so the run and its digest stay the same.

A trace is `first_line`, the events in order of time, and `last_line`. `Tracer` has five sources of events:
- `observe`: a node's *notices*, such as a new head or final block.
- `record`: the event log of the *world* (the simulated network), which includes received frames and mined blocks.
- `_trace_sent`, `_trace_lost`: the network's hooks.
- `_on_boot`: changes of *view* (one leader's period) or *term* (one validator set's; `hybrid` says *day*).
- The configured faults. They have no hook, so `flush` writes those that are due before each other line.

*Liars* are Byzantine nodes, and *fidelity* names how much of a node is simulated. `node.view` is unrelated to leaders:
it is the node's read-only interface.
"""

import json
from collections import OrderedDict, deque
from collections.abc import Callable, Iterator, Mapping
from heapq import merge
from typing import Any, NamedTuple

from raclette.chain.header import Header
from raclette.engine.effects import Effect
from raclette.engine.events import Event
from raclette.engine.message import (
    Message,
    author_of,
    carries_block,
    counts_as_vote,
    is_closed,
    place_of,
    proposes,
    unwrapped,
)
from raclette.node.host import Accepted, NewFinal, NewHead, Noted, Notice
from raclette.node.node import Node
from raclette.node.wire import parse
from raclette.primitives.errors import PeerFault
from raclette.sim.faults import fault_to_json
from raclette.sim.host import Host
from raclette.sim.network import Frame
from raclette.sim.record import NEVER, RunRecord
from raclette.sim.simulate import Simulation
from raclette.sim.world import World
from raclette.sim.wrapped_engine import BareEngine, follow_engines

# Version of the format. New kinds and new keys of `detail` leave it unchanged.
TRACE_VERSION = 1
# Most headers, and most decoded frames, that a tracer remembers.
REMEMBERED_MAX = 16_384


class Line(NamedTuple):
    """One event. `time` is virtual, in ns; None stands for what does not apply."""

    time: int
    node: int | None  # the node's index, as are `peer` and `author`
    kind: str  # the name of an event, such as "head" or "fault-start", or a message's kind
    view: int | None = None
    height: int | None = None
    block: str | None = None  # the hash, in hex
    term: int | None = None
    # For messages: `direction` is "send", "receive" or "lost", `peer` the other end of the link, `role` "proposal" or
    # "vote", and `author` the node that created the message.
    direction: str | None = None
    peer: int | None = None
    role: str | None = None
    author: int | None = None
    detail: Mapping[str, Any] = {}

    def text(self) -> str:
        """Return the line as JSON, with its newline."""
        return json.dumps(self._asdict(), separators=(",", ":"), default=str) + "\n"


type Write = Callable[[Line], None]


def first_line(protocol: str, nodes: int, seed: int, fidelity: str, liars: list[int], genesis: str) -> Line:
    """Return the line that names the format's version and the run."""
    run = {"protocol": protocol, "nodes": nodes, "seed": seed, "fidelity": fidelity, "liars": liars}
    return Line(time=0, node=None, kind="trace", height=0, block=genesis, detail={"version": TRACE_VERSION, **run})


def last_line(report: Mapping[str, Any]) -> Line:
    """Return the line that completes the trace of the run with this report."""
    end_ns = (report["virtual_ms"] + 1) * 10**6  # the report has whole ms; round up, so that no event is later
    return Line(time=end_ns, node=None, kind="end", detail={key: report[key] for key in ("agreed", "digest")})


class Tracer:
    """Observer that passes each event of a simulation to `write`. Create it before the run."""

    def __init__(self, simulation: Simulation, write: Write) -> None:
        config, world = simulation.config, simulation.world
        self._world, self._write = world, write
        self._index_by_id = {host.node_id: host.index for host in world.hosts}
        self._headers: OrderedDict[bytes, Header] = OrderedDict()  # by hash; includes proposals that no node stores
        # Results of `_describe`, so that all copies of a message are decoded only once.
        self._fields_by_payload: OrderedDict[bytes, dict[str, Any]] = OrderedDict()
        # By node: the height up to which final blocks have been traced.
        self._final_heights = [0] * config.nodes
        self._pending_views: list[Line] = []  # changes of view that `flush` has yet to write
        fault_events = [(fault.at, "fault-start", fault) for fault in config.faults]
        fault_events += [(fault.at + fault.lasting, "fault-end", fault) for fault in config.faults if fault.lasting]
        fault_events.sort(key=lambda event: event[0])
        self._faults = deque(Line(time, None, kind, detail=fault_to_json(fault)) for time, kind, fault in fault_events)
        # The event log and the recorder may hold these hooks already, so keep theirs and call them too.
        self._previous_watcher, world.watcher = world.watcher, self
        self._previous_on_sent, world.network.on_sent = world.network.on_sent, self._trace_sent
        self._previous_on_lost, world.network.on_lost = world.network.on_lost, self._trace_lost
        world.observers.append(self)
        world.on_boot.append(self._on_boot)
        genesis = _hex(next(self._whole_nodes()).view.genesis.hash)
        write(first_line(config.protocol, config.nodes, config.seed, "full", sorted(config.liars), genesis))

    def flush(self) -> None:
        """Write the pending changes of view, and the faults that are due. Call it once more after the run."""
        views, self._pending_views = self._pending_views, []
        due = []
        while self._faults and self._faults[0].time <= self._world.kernel.now:
            due.append(self._faults.popleft())
        for line in merge(due, views, key=lambda line: line.time):
            self._write(line)

    def _emit(self, node: int, kind: str, **fields: Any) -> None:
        if self._pending_views or self._faults:
            self.flush()
        self._write(Line(self._world.kernel.now, node, kind, **fields))

    # Nodes

    def _on_boot(self, world: World, host: Host) -> None:
        """Wrap the consensus engines of a starting node, to notice each change of view or term."""
        if not isinstance(host.node, Node):
            return
        self._final_heights[host.index] = host.node.view.finalized.number
        last_view_and_term: tuple[Any, Any] | None = None

        def follow(bare: BareEngine) -> None:
            def note_view_change(event: Event, effects: tuple[Effect, ...]) -> tuple[Effect, ...]:
                nonlocal last_view_and_term
                status = bare.engine.status()
                view = status.get("view", status.get("round"))  # protocols use either name, or have no views
                term = status.get("day", bare.number)  # `bare` holds the engine of the term `bare.number`
                if isinstance(view, int) and (view, term) != last_view_and_term:
                    last_view_and_term = view, term
                    # `flush` writes it later: here the node would mistake a write error for a failure of its engine.
                    self._pending_views.append(Line(world.kernel.now, host.index, "view", view=view, term=term))
                return effects

            bare.wrap(note_view_change)  # called after each event, with the engine's effects

        follow_engines(host.node, follow)

    def observe(self, world: World, host: Host, notice: Notice) -> None:
        """Trace a node's notice."""
        match notice:
            case NewHead(removed=removed, added=added):
                for header in removed:
                    self._trace_block(host.index, "revert", header)
                for header in added:
                    self._trace_block(host.index, "head", header)
            case NewFinal(header=header):
                # Finality covers the ancestors too, so trace every block above the node's previous final height.
                branch = [header]
                while branch[-1].number > self._final_heights[host.index] + 1:
                    parent = self._find_header(branch[-1].parent_hash)
                    if not parent:
                        break
                    branch.append(parent)
                self._final_heights[host.index] = header.number
                for each in reversed(branch):
                    self._trace_block(host.index, "final", each)
            case Accepted(transaction=transaction):
                self._emit(host.index, "accepted", detail={"transaction": transaction.hash.hex()[:12]})
            case Noted(what=what, detail=detail):
                self._emit(host.index, what, detail=detail)

    def record(self, time: int, node: int, what: str, detail: dict[str, Any]) -> None:
        """Trace an entry of the world's event log; the world calls this on its `watcher`."""
        subject = self._world.subject  # what the entry is about: an arriving frame, a mined header, or None
        if self._previous_watcher is not None:
            self._previous_watcher.record(time, node, what, detail)
        if isinstance(subject, Frame):
            self._trace_message(subject, "receive")
        elif isinstance(subject, Header):
            self._trace_block(node, what, subject)
        else:
            self._emit(node, what, detail=detail)

    def _trace_block(self, node: int, kind: str, header: Header) -> None:
        _cache_put(self._headers, header.hash, header)
        self._emit(
            node, kind, height=header.number, block=_hex(header.hash), detail={"parent": _hex(header.parent_hash)}
        )

    def _find_header(self, block_hash: bytes) -> Header | None:
        stored = (node.chain.header(block_hash) for node in self._whole_nodes())
        return self._headers.get(block_hash) or next(filter(None, stored), None)

    def _whole_nodes(self) -> Iterator[Node]:
        return (host.node for host in self._world.hosts if isinstance(host.node, Node))

    # Messages

    def _trace_sent(self, frame: Frame) -> None:
        if self._previous_on_sent is not None:
            self._previous_on_sent(frame)
        self._trace_message(frame, "send")

    def _trace_lost(self, frame: Frame, why: str) -> None:
        if self._previous_on_lost is not None:
            self._previous_on_lost(frame, why)
        self._trace_message(frame, "lost", why=why)

    def _trace_message(self, frame: Frame, direction: str, **more: str) -> None:
        """Trace a frame, with `more` as extra detail. One that `_decode` cannot read has no consensus fields."""
        fields = self._fields_by_payload.get(frame.payload)
        if fields is None:
            fields = {}
            if (message := self._decode(frame)) is not None:
                fields = self._describe(message)
                _cache_put(self._fields_by_payload, frame.payload, fields)
        node, peer = (frame.receiver, frame.sender) if direction == "receive" else (frame.sender, frame.receiver)
        detail = {"sent": frame.sent, "bytes": len(frame.payload), **more}
        self._emit(node, frame.kind, direction=direction, peer=peer, detail=detail, **fields)

    def _decode(self, frame: Frame) -> Message | None:
        """Return the frame's consensus message, unverified; None if it has none, or no node can decode it."""
        try:
            parsed = parse(frame.payload)
        except PeerFault:
            return None
        name = parsed.WhichOneof("content")
        if name not in ("engine", "public_message"):  # the two Protobuf fields that carry consensus messages
            return None
        for host in (self._world.hosts[frame.sender], *self._world.hosts):  # only nodes of its term can decode it
            if not isinstance(host.node, Node):
                continue
            try:
                message = host.node.engine.decode(getattr(parsed, name).payload)
            except PeerFault:
                continue
            if message is not None and not is_closed(message):  # closed: the inner message was left undecoded
                return message
        return None

    def _describe(self, message: Message) -> dict[str, Any]:
        """Return the fields of a `Line` that a consensus message determines."""
        inner, term = unwrapped(message)  # removes the envelope that names the term
        view, height, block = place_of(inner)  # `block` is a hash; each is None if the message does not name it
        role: str | None = None
        if proposes(inner):
            role = "proposal"
        elif block and counts_as_vote(inner):
            role = "vote"
        if carries_block(inner):
            _cache_put(self._headers, inner.header.hash, inner.header)
        if block and height is None and (header := self._find_header(block)) is not None:
            height = header.number
        author = self._index_by_id.get(author_of(inner) or _vote_signer(inner, role))
        return {
            "view": view,
            "height": height,
            "block": block and _hex(block),
            "term": term,
            "role": role,
            "author": author,
        }


def trace_record(record: RunRecord) -> Iterator[Line]:
    """Yield the trace of miners without whole nodes, except its last line.

    A record with changes of head gives the lines "head" and "revert"; one without gives "arrived" instead.
    `record.by_node` must be True: otherwise its arrival times identify no nodes.
    """
    blocks = record.blocks  # genesis first; each `index` and `parent` below is a position in this list
    liars = sorted(map(int, record.liars))
    yield first_line(record.protocol, record.nodes, record.seed, record.fidelity, liars, blocks[0].hash)

    def line(time: int, node: int, kind: str, index: int) -> Line:
        block = blocks[index]
        detail = {"parent": blocks[block.parent].hash}
        return Line(time, node, kind, height=block.height, block=block.hash, detail=detail)

    def heads() -> Iterator[Line]:
        # By node and height: the block of its current branch, as an index into `blocks`.
        branches = [[0] for _ in range(record.nodes)]
        for time, node, index, _ in record.heads:
            branch, added = branches[node], []
            # Walk down from the new head to the node's old branch; `height` ends at their last common block.
            while (height := blocks[index].height) >= len(branch) or branch[height] != index:
                added.append(index)
                index = blocks[index].parent
            while len(branch) > height + 1:
                yield line(time, node, "revert", branch.pop())
            for index in reversed(added):
                branch.append(index)
                yield line(time, node, "head", index)

    def arrivals(index: int) -> Iterator[Line]:
        # `reached` has the time at which each node first had the block on its branch.
        for time, node in sorted((time, node) for node, time in enumerate(record.reached[index])):
            if time != NEVER and node != blocks[index].miner:
                yield line(time, node, "arrived", index)

    indexes = range(1, len(blocks))
    mined = (line(blocks[index].born, blocks[index].miner, "found", index) for index in indexes)
    propagation = [heads()] if record.heads else map(arrivals, indexes)
    faults = [Line(start, None, "fault-start", detail={"kind": what}) for start, _, what, _ in record.faults]
    faults += [Line(end, None, "fault-end", detail={"kind": what}) for _, end, what, _ in record.faults if end != NEVER]
    due = sorted((fault for fault in faults if fault.time <= record.end), key=lambda each: each.time)
    yield from merge(due, mined, *propagation, key=lambda each: each.time)


def _vote_signer(message: Message, role: str | None) -> bytes:
    """Return the author of a vote's first signature (*claim*); b"", which is no node's id, for other messages."""
    claims = message.claims() if role == "vote" else ()
    return claims[0].author if claims else b""


def _hex(block_hash: bytes) -> str:
    return "0x" + block_hash.hex()


def _cache_put[K, V](cache: OrderedDict[K, V], key: K, value: V) -> None:
    cache[key] = value
    if len(cache) > REMEMBERED_MAX:
        cache.popitem(last=False)
