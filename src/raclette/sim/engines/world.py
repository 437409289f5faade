"""Discrete-event simulation of consensus engines without the rest of a node: no mempool, ledger or database.

An *engine* is a protocol's state machine: it takes an event and returns effects, such as "send" or "set a timer".
`EngineLoop` pops a queued callback, which passes an event to an engine (`dispatch`), whose effects queue further
callbacks. Their order never depends on insertion (see `schedule`). Times are virtual ns from 0; engines see them with
`EPOCH` added. The *trace*, a hash of all events, shows whether two runs were equal.

- The *work* is the load: `work.blocks` batches of synthetic transactions (*items*). The event `Pending` tells an engine
  that items wait for a block. The `registry` holds the work and all nodes' blocks.
- A node *settles* a block by finalising it, or in a protocol without certificates by adopting it into its chain.
  A run is done when the nodes have settled all work.
- `delivery` models the network. It takes the sent messages, and calls back when they arrive. It may hold votes back
  until they reach a threshold, and then *releases* them as one `Gathered` event.
- A *seal* is a proof of work. Nothing is searched: the time to find one is drawn.
"""

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from heapq import heappop, heappush
from typing import Any, NamedTuple

from raclette.chain.header import Header
from raclette.engine.contract import Engine, optional_members
from raclette.engine.effects import (
    Accuse,
    Adopt,
    Broadcast,
    CancelTimer,
    Certify,
    Fetch,
    Finalize,
    Persist,
    Publish,
    Seal,
    Send,
    SetTimer,
    StopSealing,
)
from raclette.engine.events import BlockReceived, Event, Gathered, Pending, Received, Sealed, Started, TimerFired
from raclette.engine.message import Message
from raclette.engine.vote_counting import VoteInfo
from raclette.primitives.errors import InvariantBroken
from raclette.primitives.randomness import draw64
from raclette.primitives.units import SECOND
from raclette.protocols.nakamoto.seal import IdealSeal
from raclette.sim import fixed_point
from raclette.sim.config import EPOCH_S
from raclette.sim.engines import trace
from raclette.sim.engines.chain import BlockRegistry, WorkChain
from raclette.sim.engines.fault_plan import NEVER, Downtime, FaultPlan
from raclette.sim.engines.messages import Envelope
from raclette.sim.hash_rates import Rate
from raclette.sim.kernel import Kind, place
from raclette.sim.runaway_timers import RunawayTimerCheck

EPOCH = EPOCH_S * SECOND
# Events that one event may cause at one node in the same instant; more count as an endless loop.
EVENTS_PER_TURN_MAX = 1_000
_STREAM_SEAL = 1 << 34  # plus a node's index: the random stream of its mining
_MASK63 = (1 << 63) - 1  # cuts an event's `content` to fit a signed 64-bit integer
# The number of each kind of event in the trace.
_CRASH_CODE, _RESTART_CODE = -1, -2
_TRACE_CODES = {
    kind: code
    for code, kind in enumerate((Started, Received, Gathered, BlockReceived, TimerFired, Sealed, Pending), start=1)
}

# The callback of a queued event.
type Action = Callable[[Any], None]
# Makes an engine from the node's index, its chain and its persisted records.
type EngineMaker = Callable[[int, WorkChain, dict[bytes, bytes]], Engine]


@dataclass(slots=True)
class Node:
    """An engine with its chain, disk and timers."""

    index: int
    node_id: bytes
    chain: WorkChain
    engine: Engine
    hash_power: Rate = 0  # hashes per second; 0: it does not mine
    alive: bool = True
    records: dict[bytes, bytes] = field(default_factory=dict)  # the disk
    # The timers that the engine has set: name -> (due time, serial number from `counter`).
    timers: dict[str, tuple[int, int]] = field(default_factory=dict)
    # Timer's name -> time of its valid heap entry. Postponing or cancelling a timer changes only `timers`, which saves
    # heap operations; `_check_timer` compares the two when the entry comes up.
    queued: dict[str, int] = field(default_factory=dict)
    searching: int = 0  # the number of the current nonce search; 0: none
    counter: int = 0  # the last number given to a timer or search
    crashes: int = 0
    asked: dict[bytes, int] = field(default_factory=dict)  # for `delivery`: requested block -> empty responses so far
    is_done: bool = False  # whether it runs and has settled all work
    # The engine's optional method `ballot`, with which `delivery` recognises the votes that it may hold back.
    counts: Callable[[Message], VoteInfo | None] | None = None

    def __post_init__(self) -> None:
        self.install(self.engine)

    def install(self, engine: Engine) -> None:
        """Install an engine and cache its `ballot` method, which every message needs."""
        self.engine = engine
        self.counts = optional_members(engine).ballot


class Accusation(NamedTuple):
    """At virtual `time`, node `accuser` accused `accused` (node id)."""

    time: int
    accuser: int
    accused: bytes
    reason: str
    evidence: bytes


class EngineLoop:
    """Engines, event queue and trace of one run. The creator must set `delivery` (see `delivery.Delivery`)."""

    def __init__(
        self,
        ids: Sequence[bytes],
        registry: BlockRegistry,
        make: EngineMaker,
        *,
        chain_id: int,
        seed: int,
        plan: FaultPlan,
        seal: IdealSeal,
        hash_power: Sequence[Rate] = (),
    ) -> None:
        self.now = 0
        self._runaway_timers = RunawayTimerCheck()
        # (time, sort_key, number) of the running callback, which `fast_delivery` reads.
        self.current_key = (0, 0, 0)
        self.registry = registry
        self.trace = trace.new_trace()
        self.plan = plan  # the faults; this class carries out only the crashes, `plan.down`
        self.delivery: Any = None
        self._event_counts = [0] * (len(_TRACE_CODES) + 1)  # by trace code; index 0 is unused
        self.accusations: list[Accusation] = []
        # By block hash: when each node settled it (-1: not yet).
        self.settled: dict[bytes, list[int]] = {}
        # By block hash: when a node first finalised it. Unlike the nodes' chains, this survives a wiped disk.
        self.first_finalised: dict[bytes, int] = {}
        self._total_items = registry.work.total
        self._make_engine = make
        self._seal = seal
        self._seed = seed
        self._heap: list[tuple[int, int, int, int, Action, Any]] = []  # the arguments of `schedule`
        self._effect_handlers: dict[type, Callable[[Node, Any], None]] = {
            Persist: self._persist,
            Broadcast: self._broadcast,
            Publish: self._publish,
            Send: self._send,
            SetTimer: self._set_timer,
            CancelTimer: self._cancel_timer,
            Seal: self._start_search,
            StopSealing: self._stop_search,
            Adopt: self._adopt,
            Finalize: self._finalize,
            Certify: self._certify,
            Fetch: self._fetch,
            Accuse: self._accuse,
        }
        self.nodes: list[Node] = []
        self.index_by_id = {node_id: index for index, node_id in enumerate(ids)}
        for index, node_id in enumerate(ids):
            chain = WorkChain(registry, chain_id)
            power = hash_power[index] if hash_power else 0
            self.nodes.append(Node(index, node_id, chain, make(index, chain, {}), power))
        self._awaited = set(range(len(ids)))
        self.unfinished_nodes = set(self._awaited)  # the awaited nodes that are not `is_done`
        # (votes, their hash for the trace). `delivery` appends them, and `dispatch` gives them to the current node.
        self.released_votes: list[tuple[Gathered, int]] = []
        self._adopted = False  # whether the engine has just moved its head, so that it may need a `Pending`

    # --- the loop -------------------------------------------------------------------------------------------------

    @property
    def event_counts(self) -> dict[str, int]:
        """The number of events that engines have handled, by name."""
        return {
            kind.__name__: self._event_counts[code] for kind, code in _TRACE_CODES.items() if self._event_counts[code]
        }

    def schedule(self, time: int, sort_key: int, number: int, step: int, action: Action, argument: Any) -> None:
        """Schedule `action(argument)`. Events run in the order of (time, sort_key, number, step).

        `sort_key` is `place(kind, node)`, an integer that orders simultaneous events by kind, then by node. `number` is
        the serial number of a timer, message or fault. `step` breaks a last tie, as between a crash and its restart.
        """
        heappush(self._heap, (time, sort_key, number, step, action, argument))

    def start(self) -> None:
        """Put starts, faults and the arrival of work on the timeline."""
        work = self.registry.work
        for node in self.nodes:
            self.schedule(0, place(Kind.START, node.index), 0, 0, self._start, node)
        for number, down in enumerate(self.plan.down):
            self.schedule(down.begin, place(Kind.FAULT, down.node), number, 0, self._crash, down)
            if down.end < NEVER:
                self.schedule(down.end, place(Kind.FAULT, down.node), number, 1, self._restart, down)
        self.schedule(work.start, place(Kind.CLIENT, 0), 0, 0, self._announce_batch, argument=1)

    def wait_for(self, nodes: Iterable[int]) -> None:
        """Let `run_until` wait only for these nodes, instead of all."""
        self._awaited = set(nodes)
        self.unfinished_nodes = {index for index in self._awaited if not self.nodes[index].is_done}

    def run_until(self, horizon: int) -> bool:
        """Run up to and including the time `horizon`, or until the awaited nodes are done; return whether they are."""
        self._run(horizon, until_done=True)
        if self.unfinished_nodes:
            self._advance_clock(horizon)
        return not self.unfinished_nodes

    def drain(self) -> None:
        """Deliver the messages in flight."""
        horizon = self.delivery.last_arrival
        self._run(horizon, until_done=False)
        self._advance_clock(horizon)

    def _advance_clock(self, horizon: int) -> None:
        """Move the clock to the end of a run.

        The last event may be earlier, since `fast_delivery` queues no event for a vote that reaches no threshold.
        """
        self.now = self.registry.now = max(self.now, horizon)

    def _run(self, horizon: int, *, until_done: bool) -> None:
        heap, registry = self._heap, self.registry
        while heap and (self.unfinished_nodes or not until_done) and heap[0][0] <= horizon:
            time, sort_key, number, _, action, argument = heappop(heap)
            self.now = registry.now = time
            self.current_key = (time, sort_key, number)
            action(argument)

    def dispatch(self, node: Node, event: Event, content: int = 0) -> None:
        """Pass an event to the engine and carry out its effects, followed by all events that it causes at once.

        `content` is a number that identifies the event in the trace, such as a message's hash.
        """
        handled, handlers = 0, self._effect_handlers
        while True:
            code = _TRACE_CODES[type(event)]
            self._event_counts[code] += 1
            self.trace.update(trace.encode_event(self.now, node.index, code, content & _MASK63))
            for effect in node.engine.handle(event):
                handlers[type(effect)](node, effect)
            handled += 1
            # Choose the follow-up event: first released votes, then `Pending` if the new head leaves items waiting.
            if self.released_votes:
                event, content = self.released_votes.pop(0)
            elif self._adopted:
                self._adopted = False
                if not node.chain.has_pending(node.chain.head):
                    return
                event, content = Pending(EPOCH + self.now), 0
            else:
                return
            if handled > EVENTS_PER_TURN_MAX:
                raise InvariantBroken(f"the {node.engine.name} engine loops without advancing time at {self.now} ns")

    # --- starts, workload and crashes -----------------------------------------------------------------------------

    def _start(self, node: Node) -> None:
        self.dispatch(node, Started(EPOCH + self.now))

    def _announce_batch(self, number: int) -> None:
        """Send `Pending` for batch `number` (from 1) to the nodes that had nothing pending before it.

        Batches arrive every `work.pace` ns, or all at once if that is 0.
        """
        work = self.registry.work
        earlier_items = work.arrived(self.now - 1) if self.now else 0  # the items of all previous batches
        if work.pace and number < work.blocks:
            self.schedule(self.now + work.pace, place(Kind.CLIENT, 0), number, 0, self._announce_batch, number + 1)
        for node in self.nodes:
            # `items_included` counts the items in a block and its ancestors.
            if node.alive and self.registry.items_included[node.chain.head.hash] >= earlier_items:
                self.dispatch(node, Pending(EPOCH + self.now))

    def _crash(self, down: Downtime) -> None:
        node = self.nodes[down.node]
        self.trace.update(trace.encode_event(self.now, node.index, _CRASH_CODE, 0))
        node.alive = node.is_done = False
        if node.index in self._awaited:
            self.unfinished_nodes.add(node.index)
        node.crashes += 1
        node.timers.clear()
        node.searching = 0
        node.asked.clear()
        self.delivery.on_crash(node.index)

    def _restart(self, down: Downtime) -> None:
        node = self.nodes[down.node]
        self.trace.update(trace.encode_event(self.now, node.index, _RESTART_CODE, 0))
        if down.wipe:
            node.records.clear()
            node.chain = WorkChain(self.registry, node.chain.chain_id)
        else:
            node.chain = node.chain.durable_copy()  # only the final blocks survive
        node.install(self._make_engine(node.index, node.chain, dict(node.records)))
        node.alive = True
        self._check_done(node, node.chain.finalized)
        self.delivery.on_restart(node.index)
        self.dispatch(node, Started(EPOCH + self.now))
        if node.chain.has_pending(node.chain.head):
            self.dispatch(node, Pending(EPOCH + self.now))

    # --- effects: disk, clocks, chain -----------------------------------------------------------------------------

    def _persist(self, node: Node, effect: Persist) -> None:
        key, value = effect
        if value is None:
            node.records.pop(key, None)
        else:
            node.records[key] = value

    def _set_timer(self, node: Node, effect: SetTimer) -> None:
        node.counter += 1
        due = self.now + effect.delay
        node.timers[effect.name] = (due, node.counter)
        # An entry that is queued no later than `due` suffices: `_check_timer` will queue the timer again.
        if node.queued.get(effect.name, NEVER) > due:
            self._queue_timer(node, effect.name, due, node.counter)

    def _queue_timer(self, node: Node, name: str, due: int, number: int) -> None:
        node.queued[name] = due
        self.schedule(due, place(Kind.TIMER, node.index), number, 0, self._check_timer, (node, name, number))

    def _cancel_timer(self, node: Node, effect: CancelTimer) -> None:
        node.timers.pop(effect.name, None)

    def _check_timer(self, argument: tuple[Node, str, int]) -> None:
        """Fire a timer, or queue it again if it was postponed. Engines postpone most timers with every block."""
        node, name, number = argument
        if node.queued.get(name) != self.now:  # an earlier entry has replaced this one
            return
        del node.queued[name]
        if name not in node.timers:  # cancelled, or lost in a crash
            return
        due, current_number = node.timers[name]
        if (due, current_number) != (self.now, number):  # set again since it was queued
            self._queue_timer(node, name, due, current_number)
        else:
            self._fire(node, name, number)

    def _fire(self, node: Node, name: str, number: int) -> None:
        """Deliver the votes that were held back for the node; then fire the timer, unless they have ended it."""
        self._runaway_timers.fired(self.now, node.index, name)
        held_votes = self.delivery.flush(node.index)  # (event, content for the trace), or None
        if held_votes is not None:
            self.dispatch(node, *held_votes)
        if node.timers.get(name) == (self.now, number):
            del node.timers[name]
            self.dispatch(node, TimerFired(EPOCH + self.now, name), number)

    def _adopt(self, node: Node, effect: Adopt) -> None:
        node.chain.adopt(effect.block_hash)
        self._adopted = True
        if not node.engine.needs_certificate:
            self._check_done(node, node.chain.head)
            header: Header | None = node.chain.head
            # A reorganisation adopts several blocks at once, so walk back to a settled block or to genesis.
            while header is not None and header.number and not self._has_settled(node, header):
                self._settle(node, header)
                header = node.chain.header(header.parent_hash)

    def _finalize(self, node: Node, effect: Finalize) -> None:
        node.chain.finalize(effect.block_hash, effect.certificate)
        self.first_finalised.setdefault(effect.block_hash, self.now)
        if node.engine.needs_certificate:
            self._settle(node, node.chain.finalized)
            self._check_done(node, node.chain.finalized)

    def _certify(self, node: Node, effect: Certify) -> None:
        node.chain.keep_certificate(effect.block_hash, effect.certificate)

    def _has_settled(self, node: Node, header: Header) -> bool:
        return header.hash in self.settled and self.settled[header.hash][node.index] >= 0

    def _settle(self, node: Node, header: Header) -> None:
        """Record when the node first settled this block."""
        times = self.settled.get(header.hash)
        if times is None:
            times = self.settled[header.hash] = [-1] * len(self.nodes)
        if times[node.index] < 0:
            times[node.index] = self.now

    def _check_done(self, node: Node, settled: Header) -> None:
        """Mark the node as done if the block that it has `settled` completes the work."""
        if not node.is_done and self.registry.items_included[settled.hash] >= self._total_items:
            node.is_done = True
            self.unfinished_nodes.discard(node.index)

    def _accuse(self, node: Node, effect: Accuse) -> None:
        self.accusations.append(Accusation(self.now, node.index, effect.peer, effect.reason, effect.evidence))

    # --- effects: mining ------------------------------------------------------------------------------------------

    def _start_search(self, node: Node, effect: Seal) -> None:
        """Start a nonce search. Its duration is an exponential draw with a mean of 2**256 / target hashes."""
        node.searching = 0
        if node.hash_power <= 0:
            return
        node.counter += 1
        node.searching = node.counter
        draw = draw64(self._seed, _STREAM_SEAL + node.index, node.counter)
        expected_hashes = (1 << 256) // (effect.target + 1)
        mean_ns = expected_hashes * SECOND // node.hash_power
        time = self.now + 1 + fixed_point.exponential(mean_ns, draw)  # at least 1 ns, so that time advances
        argument = (node, effect.header, node.counter)
        self.schedule(time, place(Kind.SEALED, node.index), node.counter, 0, self._finish_search, argument)

    def _stop_search(self, node: Node, effect: StopSealing) -> None:
        node.searching = 0

    def _finish_search(self, argument: tuple[Node, Header, int]) -> None:
        node, header, number = argument
        if node.searching == number:  # otherwise the search was stopped or replaced
            node.searching = 0
            self.dispatch(node, Sealed(EPOCH + self.now, self._seal.seal(header)), number)

    # --- effects: messages ----------------------------------------------------------------------------------------

    def _broadcast(self, node: Node, effect: Broadcast) -> None:
        self.delivery.broadcast(node, effect.message)

    def _publish(self, node: Node, effect: Publish) -> None:
        self.delivery.publish(node, effect.message)

    def _send(self, node: Node, effect: Send) -> None:
        receiver = self.index_by_id.get(effect.peer)
        if receiver is None or receiver == node.index:
            self.delivery.count_unsent(node, effect.message)
        else:
            self.delivery.send(node, receiver, effect.message)

    def _fetch(self, node: Node, effect: Fetch) -> None:
        # For an unknown peer, pass the node itself: `request_block` then asks the next node.
        receiver = self.index_by_id.get(effect.peer, node.index)
        self.delivery.request_block(node, receiver, effect.block_hash)

    # --- deliveries -----------------------------------------------------------------------------------------------

    def deliver(self, receiver: int, envelope: Envelope, last_hop: int | None = None) -> None:
        """Deliver a message to one engine, as coming from the neighbour `last_hop`, or from its original sender."""
        sender_id, message = envelope.pair
        if last_hop is not None:
            sender_id = self.nodes[last_hop].node_id
        self.dispatch(self.nodes[receiver], Received(EPOCH + self.now, sender_id, message), envelope.content)

    def deliver_block(self, receiver: int, event: BlockReceived) -> None:
        """Deliver a fetched block."""
        self.dispatch(self.nodes[receiver], event, int.from_bytes(event.block.hash[:8], "big"))


__all__ = ["EPOCH", "Accusation", "EngineLoop", "Node"]
