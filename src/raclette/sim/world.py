"""The simulated world: hosts, their network and virtual time.

`simulate.py` builds a `World`, and faults act on it through its methods. A factory supplies the nodes, which may be
anything that implements `node.host`. Each runs on a `Host`, which simulates its machine. Times are virtual ns.

A *frame*, an encoded message, goes from `transmit` through the network to `_deliver` and the receiver's host. That
calls `open_frame`, where the node's *gate* decodes and verifies it into a `Parcel`. Receivers in one *term* (the period
of one validator set) mostly get the same result, so it is cached.

Faults come in pairs: `block` and `unblock` (a path is silent), `stand_still` and `go_on` (a process freezes), `crash`
and `restart`, `fill_disk` and `free_disk`. Nodes never dial, so whatever ends a fault must schedule the reconnection.

A run can be followed in three ways: `observers` get the nodes' *notices*, such as of a new head; `listeners` get each
parcel that a node handles; and the `watcher` gets the entries of the event log.

*Ideal* signatures and seals are cheap stand-ins for real signatures and proofs of work.
"""

from collections import defaultdict
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from hashlib import sha256
from typing import Any, Protocol, runtime_checkable

from raclette.chain.header import Header
from raclette.chain.ledger import Transaction
from raclette.engine.message import is_closed
from raclette.node.host import (
    Connected,
    Disconnected,
    Drop,
    HostedNode,
    NodeStarted,
    Notice,
    Parcel,
    Transmit,
)
from raclette.node.wire import ConsensusMessage
from raclette.primitives.errors import Misuse, PeerFault, StoreRefused
from raclette.primitives.randomness import Random
from raclette.primitives.signing import IdealSignatures, Verifier
from raclette.primitives.units import MICROSECOND, MILLISECOND, SECOND
from raclette.protocols.nakamoto.seal import IdealSeal
from raclette.sim.hash_rates import Rate
from raclette.sim.host import Host, QueuedEvent
from raclette.sim.kernel import Kernel, Kind, place
from raclette.sim.models import Lan, NetworkModel
from raclette.sim.network import Frame, Network
from raclette.sim.processor import Processor
from raclette.sim.runaway_timers import RunawayTimerCheck
from raclette.sim.topology import Graph
from raclette.store.memory import MemoryStore

# Time to establish a link: TCP, TLS and hello frames.
CONNECT_NS = 100 * MILLISECOND
# How long silence lasts before a node believes that the link is dead. Real nodes wait 20 s, which would outlast most
# simulated faults: no partition would then cut a link.
DETECT_NS = 3 * SECOND
# The least time before a dropped peer reconnects. A ban can make it longer.
REDIAL_NS = SECOND
# Size of the cache of opened frames; more than are in flight at once in runs of whole nodes.
OPENED_MAX = 8_192
_STREAM_CRASH = 3  # base number of the random streams that decide which writes survive a crash

type NodeFactory = Callable[[int, MemoryStore], HostedNode]


class Observer(Protocol):
    """Read-only observer of a world, such as a checker, log or measurement."""

    def observe(self, world: World, host: Host, notice: Notice) -> None:
        """Handle a node's notice to its host."""


@runtime_checkable
class Listener(Protocol):
    """Observer of each frame at the moment a node handles it."""

    def heard(self, world: World, host: Host, peer: bytes, parcel: Parcel) -> None:
        """Observe a parcel from `peer` (node id) that `host` is about to handle if the link still exists."""


class Watcher(Protocol):
    """Receiver of all events, for event logs and diagrams."""

    def record(self, time: int, node: int, what: str, detail: dict[str, Any]) -> None:
        """Record that `what` happened at `node` at virtual `time`."""


@dataclass(frozen=True, slots=True)
class WorldSetup:
    """What a world is made of.

    `graph` lists each node's neighbours. `epoch` is what clocks show at virtual time 0, in ns since 1970. An fsync
    takes `fsync` ns, and each event keeps a node busy for `cpu_per_event` ns. By node, `slowness` multiplies the CPU
    costs of `processor.py` (0 or empty: no such costs), and `hash_power` is in hashes a second.
    """

    graph: Graph
    seed: int = 1
    model: NetworkModel = field(default_factory=Lan)
    epoch: int = 1_700_000_000 * SECOND
    fsync: int = 200 * MICROSECOND
    cpu_per_event: int = 0
    slowness: Sequence[int] = ()
    hash_power: Sequence[Rate] = ()
    # By node: how far its clock is ahead, in ns.
    skew: Sequence[int] = ()


class World:
    """A simulated network of nodes: the event queue `kernel`, the `network`, and the `hosts` by node number."""

    def __init__(self, setup: WorldSetup, factory: NodeFactory, verifier: Verifier | None = None) -> None:
        """Create nodes with `factory(index, store)`, also on restart. `verifier` defaults to ideal signatures."""
        self.setup = setup
        self.seed = setup.seed
        self.epoch = setup.epoch
        self.cpu_per_event = setup.cpu_per_event
        self.signatures = make_signatures(setup.seed)
        self.ideal_seal = make_seal(setup.seed)
        self.verifier: Verifier = verifier if verifier is not None else self.signatures
        self.kernel = Kernel()
        self.pace = RunawayTimerCheck()  # hosts report each timer that fires; it raises if one fires too often
        self.network = Network(self.kernel, setup.model, len(setup.graph), setup.seed, self._deliver)
        self.observers: list[Observer] = []
        self.listeners: list[Listener] = []
        # Called before a node's first event, also after each restart.
        self.on_boot: list[Callable[[World, Host], None]] = []
        # Called by the CPU model for each frame: with its sender, its work in ns, and the peers whose frames wait.
        self.on_frame_work: list[Callable[[World, Host, int, int, Sequence[int]], None]] = []
        # Called with a client's transaction that a node has refused, and the reason.
        self.on_refusal: list[Callable[[Transaction, str], None]] = []
        self.watcher: Watcher | None = None
        # Hook that returns the frames to deliver in place of an arriving one.
        self.tamper: Callable[[Frame], Sequence[Frame]] | None = None
        # Hook that returns the delay of a node's timer, from its name and the delay that the node asked for.
        self.timer_delay: Callable[[str, int], int] | None = None
        # Hook that is told each header that a node has mined.
        self.on_mined: Callable[[Header], None] | None = None
        # For the watcher: the arriving frame or the mined header that the current log entry is about.
        self.subject: Frame | Header | None = None
        self.hosts: list[Host] = []
        self._factory = factory
        # The gates' results by the receiver's term, which decides what a gate can decode, and then by payload.
        self._opened: defaultdict[int, dict[bytes, Parcel | PeerFault]] = defaultdict(dict)
        # By (lower node, higher node): the time before which they cannot reconnect.
        self._banned_until: dict[tuple[int, int], int] = {}
        self._event_counter = 0
        for index in range(len(setup.graph)):
            store = MemoryStore(crash_model=True)  # tracks unsynced writes, so that a crash can lose them
            host = Host(self, index, factory(index, store), store)
            host.fsync = setup.fsync
            host.hash_power = setup.hash_power[index] if setup.hash_power else 0
            host.skew = setup.skew[index] if setup.skew else 0
            if setup.slowness and setup.slowness[index]:
                host.processor = Processor(self, host, setup.slowness[index])
            self.hosts.append(host)
        self._index_by_id = {host.node_id: host.index for host in self.hosts}
        if len(self._index_by_id) != len(self.hosts):
            raise Misuse(
                "two nodes of one simulation have the same id; give each its own key, or run twins (two copies of "
                "one node) inside one host"
            )
        for host in self.hosts:
            self.plan(0, Kind.START, host.index, content=0, action=self._start, argument=host.index)
        for a, neighbours in enumerate(setup.graph):
            for b in neighbours:
                if a < b:
                    self._plan_connect(CONNECT_NS, a, b)

    # Running

    def run_until(self, time: int) -> bool:
        """Run all events up to virtual `time` (ns); return False if the kernel was halted."""
        return self.kernel.run_until(time)

    def plan(
        self, time: int, kind: Kind, node: int, content: int, action: Callable[[Any], None], argument: Any
    ) -> None:
        """Schedule `action(argument)` as an event of the world.

        `kind` and `node` order the events of one instant. `content` (64 bits) represents the event in the run's digest.
        """
        self._event_counter += 1
        self.kernel.schedule(time, place(kind, node), self._event_counter, content, action, argument)

    def submit(self, node: int, transaction: Transaction) -> None:
        """Submit a client's transaction at `node` now; ignored if the node is down."""
        host = self.hosts[node]
        if host.alive:
            host.happen((None, (transaction,)))  # None in place of an event class marks a submission

    def _start(self, index: int) -> None:
        for hook in self.on_boot:
            hook(self, self.hosts[index])
        self._send_event(index, (NodeStarted, ()))

    def _send_event(self, index: int, queued: QueuedEvent) -> None:
        """Pass (event class, fields) to a running node, which handles it now or once it is no longer busy."""
        host = self.hosts[index]
        if host.alive:
            host.happen(queued)

    # Frames

    def transmit(self, host: Host, effect: Transmit) -> None:
        """Carry out a node's `Transmit`."""
        index = self._index_by_id
        receivers = [index[peer] for peer in effect.peers if peer in index]
        self.network.send(host.index, receivers, effect.lane, effect.frame, effect.kind)

    def _deliver(self, frame: Frame) -> None:
        if self.tamper is None and self.watcher is None:
            self.hosts[frame.receiver].receive(frame)
            return
        for arrived in (frame,) if self.tamper is None else self.tamper(frame):
            self.hand_over(arrived)

    def hand_over(self, frame: Frame) -> None:
        """Log a frame and deliver it now, without passing it through `tamper`."""
        host = self.hosts[frame.receiver]
        if self.watcher is not None:
            self.subject = frame
            self.watcher.record(
                self.kernel.now,
                frame.receiver,
                "receive",
                {"kind": frame.kind, "from": frame.sender, "sent": frame.sent, "bytes": len(frame.payload)},
            )
        host.receive(frame)

    @property
    def opened(self) -> Mapping[bytes, Parcel | PeerFault]:
        """The last frames that were opened in the latest term, in order, and what the gates made of them."""
        return self._opened[max(self._opened, default=0)]

    def open_frame(self, node: HostedNode, payload: bytes) -> Parcel | PeerFault:
        """Open `payload` at the node's gate; cache the result if it is the same for all receivers."""
        gate = node.gate  # any `HostedNode` has one, but it need not have a `ceiling` or a `term`
        if getattr(gate, "ceiling", None) is not None:
            # A node that is far behind skips messages above its `ceiling` height, so others cannot use its result.
            return self._open(node, payload)
        cache = self._opened[getattr(gate, "term", 0)]
        result = cache.get(payload)
        if result is None:
            result = self._open(node, payload)
            if (
                isinstance(result, Parcel)
                and isinstance(result.content, ConsensusMessage)
                and is_closed(result.content.message)
            ):
                # A closed message stays undecoded, since this node does not run its engine. The next receiver may.
                return result
            if len(cache) >= OPENED_MAX:
                for old in list(cache)[: OPENED_MAX // 2]:
                    del cache[old]
            cache[payload] = result
        return result

    def _open(self, node: HostedNode, payload: bytes) -> Parcel | PeerFault:
        try:
            return node.gate.open(payload, self.verifier)
        except PeerFault as fault:
            return fault

    # Links

    def _plan_connect(self, time: int, a: int, b: int) -> None:
        self.plan(time, Kind.LINK, node=a, content=b, action=self.connect, argument=(a, b))

    def connect(self, pair: tuple[int, int]) -> None:
        """Link two nodes, unless one is down, frozen or banned or the path is blocked. There is no retry."""
        a, b = pair
        network, now = self.network, self.kernel.now
        if network.is_up(a, b) or not (self.hosts[a].alive and self.hosts[b].alive):
            return
        if max(self.hosts[a].still_until, self.hosts[b].still_until) > now:  # one is frozen by `stand_still`
            return
        if (
            network.is_blocked(a, b)
            or network.is_blocked(b, a)
            or self._banned_until.get((min(a, b), max(a, b)), 0) > now
        ):
            return
        network.raise_link(a, b)
        self.note(a, "link-up", {"peer": b})
        self._send_event(a, (Connected, (self.hosts[b].node_id,)))
        self._send_event(b, (Connected, (self.hosts[a].node_id,)))

    def disconnect(self, pair: tuple[int, int]) -> None:
        """Break the link; both ends notice."""
        a, b = pair
        if self.network.is_up(a, b):
            self.network.cut_link(a, b)
            self.note(a, "link-down", {"peer": b})
            self._send_event(a, (Disconnected, (self.hosts[b].node_id,)))
            self._send_event(b, (Disconnected, (self.hosts[a].node_id,)))

    def drop(self, host: Host, effect: Drop) -> None:
        """Carry out a node's `Drop`: cut the link and keep it down for the length of the ban."""
        peer = self._index_by_id.get(effect.peer)
        self.note(host.index, "drop", {"peer": peer, "reason": effect.reason, "ban_ms": effect.ban // MILLISECOND})
        if peer is None:
            return
        pair = (min(host.index, peer), max(host.index, peer))
        until = self.kernel.now + max(effect.ban, REDIAL_NS)
        self._banned_until[pair] = max(self._banned_until.get(pair, 0), until)
        self.plan(self.kernel.now, Kind.LINK, node=pair[0], content=pair[1], action=self.disconnect, argument=pair)
        if peer in self.setup.graph[host.index]:
            self._plan_connect(self._banned_until[pair], *pair)

    def pardon(self, index: int) -> None:
        """Lift all bans between this node and others, and reconnect them."""
        for pair in [pair for pair in self._banned_until if index in pair]:
            del self._banned_until[pair]
            self._plan_connect(self.kernel.now + CONNECT_NS, *pair)

    def block(self, pairs: Sequence[tuple[int, int]]) -> None:
        """Block each (sender, receiver) direction; the link is cut after `DETECT_NS`."""
        for a, b in pairs:
            self.network.block(a, b)
            detected_at = self.kernel.now + DETECT_NS
            self.plan(detected_at, Kind.LINK, node=a, content=b, action=self._cut_if_blocked, argument=(a, b))

    def _cut_if_blocked(self, pair: tuple[int, int]) -> None:
        if self.network.is_blocked(*pair):
            self.disconnect(pair)

    def unblock(self, pairs: Sequence[tuple[int, int]]) -> None:
        """Unblock the directions and reconnect cut links."""
        for a, b in pairs:
            self.network.unblock(a, b)
            if b in self.setup.graph[a]:
                self._plan_connect(self.kernel.now + CONNECT_NS, min(a, b), max(a, b))

    # Standstills: a process is frozen, and keeps its memory

    def stand_still(self, index: int, lasting: int, *, suspended: bool, cut: bool) -> None:
        """Freeze a process for `lasting` ns.

        With `suspended`, its timers are postponed by as long. With `cut`, its peers disconnect after `DETECT_NS`.
        """
        host = self.hosts[index]
        if not host.alive:
            return
        self.note(index, "pause", {"suspended": suspended})
        host.stand_still(self.kernel.now + lasting, suspended=suspended)
        if cut:
            detected_at = self.kernel.now + DETECT_NS
            self.plan(detected_at, Kind.LINK, node=index, content=0, action=self._cut_if_frozen, argument=index)

    def _cut_if_frozen(self, index: int) -> None:
        """Cut all links of a node that is still frozen."""
        if self.hosts[index].still_until > self.kernel.now:
            for peer in range(len(self.hosts)):
                self.disconnect((index, peer))

    def go_on(self, index: int) -> None:
        """Reconnect the links lost in a standstill. The process resumes by itself, at `Host.still_until`."""
        self.note(index, "resume", {})
        for peer in self.setup.graph[index]:
            self._plan_connect(self.kernel.now + CONNECT_NS, min(index, peer), max(index, peer))

    # Crash and restart

    def crash(self, index: int, mode: str = "lose") -> None:
        """Stop a node at once and disconnect it. Raises Misuse for an unknown mode.

        Of unsynced writes, "clean" keeps all, "lose" none, and "tear" a random first few.
        """
        host = self.hosts[index]
        host.stops += 1  # faults can overlap, so each `crash` needs its own `restart`
        if not host.alive:
            return
        unsynced = host.store.unsynced  # how many batches of writes no fsync has covered
        if mode == "clean":
            surviving_store = host.store.crash(keep=unsynced)
        elif mode == "lose":
            surviving_store = host.store.crash(keep=0)
        elif mode == "tear":
            # Each node and each of its crashes has a random stream of its own; the low 24 bits hold the node.
            stream = (_STREAM_CRASH + 16 * host.crashes) << 24 | index
            surviving_store = host.store.crash(Random(self.seed, stream))
        else:
            raise Misuse(f"crash mode {mode!r} is unknown; accepted are clean, lose, tear")
        self.note(index, "crash", {"mode": mode, "unsynced": unsynced})
        self._end_process(host, surviving_store)

    def fail(self, host: Host, reason: str) -> None:
        """Stop a node after a failed write, keeping earlier writes. It restarts when the disk has room."""
        self.note(host.index, "failed", {"reason": reason})
        self._end_process(host, host.store.crash(keep=host.store.unsynced))
        host.failed = True

    def _end_process(self, host: Host, surviving_store: MemoryStore) -> None:
        """End the process, keep `surviving_store` as its disk, and disconnect its neighbours."""
        host.die()
        surviving_store.full = host.disk_full > 0  # `disk_full` counts the `fill_disk` calls in force
        host.store = surviving_store
        self.network.clear_uplink(host.index)
        for peer in range(len(self.hosts)):
            if self.network.is_up(host.index, peer):
                self.network.cut_link(host.index, peer)
                self._send_event(peer, (Disconnected, (host.node_id,)))

    def restart(self, index: int, *, wipe: bool = False) -> None:
        """Restart a crashed node, with `wipe` on an empty disk, unless another fault keeps it down."""
        host = self.hosts[index]
        host.stops = max(0, host.stops - 1)
        if host.alive:
            return
        if wipe:
            host.store = MemoryStore(crash_model=True)
            host.store.full = host.disk_full > 0
        if not host.stops:
            self._revive(host, wiped=wipe)

    def _revive(self, host: Host, *, wiped: bool) -> None:
        try:
            node = self._factory(host.index, host.store)
        except StoreRefused as refusal:
            # It fails before its first event.
            self.note(host.index, "failed", {"reason": str(refusal)})
            host.failed = True
            return
        host.revive(node, host.store)
        self.note(host.index, "restart", {"wiped": wiped})
        self._start(host.index)
        for peer in self.setup.graph[host.index]:
            self._plan_connect(self.kernel.now + CONNECT_NS, min(host.index, peer), max(host.index, peer))

    def fill_disk(self, index: int) -> None:
        """Make all writes at a node fail until `free_disk`."""
        host = self.hosts[index]
        host.disk_full += 1
        host.store.full = True

    def free_disk(self, index: int) -> None:
        """Undo one `fill_disk`; after the last one, restart the node if a failed write stopped it."""
        host = self.hosts[index]
        host.disk_full -= 1
        if host.disk_full:
            return
        host.store.full = False
        if host.failed and not host.stops:
            self._revive(host, wiped=False)

    # Watching

    def notice(self, host: Host, notice: Notice) -> None:
        """Pass a node's notice to all observers."""
        for observer in self.observers:
            observer.observe(self, host, notice)

    def note(self, node: int, what: str, detail: dict[str, Any], subject: Header | None = None) -> None:
        """Add an entry to the event log, if there is one."""
        if self.watcher is not None:
            self.subject = subject
            self.watcher.record(self.kernel.now, node, what, detail)


def make_signatures(seed: int) -> IdealSignatures:
    """Return the ideal signatures for this seed."""
    return IdealSignatures(sha256(b"raclette world signatures %d" % seed).digest())


def make_seal(seed: int) -> IdealSeal:
    """Return the ideal proof of work for this seed."""
    return IdealSeal(sha256(b"raclette world seal %d" % seed).digest())


def node_ids(nodes: int, seed: int) -> list[bytes]:
    """Return 32-byte node ids for a world with ideal signatures."""
    return [sha256(b"raclette world node %d %d" % (seed, index)).digest() for index in range(nodes)]
