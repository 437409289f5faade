"""Optional CPU model of a node: the cost of each event and the order in which waiting events are handled.

An overloaded node can miss a deadline while the answer waits in its own queue. To show that, a `Host` (the simulated
machine of a node) queues its events here. Each step takes effect at once, then keeps the CPU busy for its cost.

- A *local event* (due timer, link change, client request) is one step.
- A *frame*, an encoded message from a peer, takes two. The node's *gate* decodes and verifies (*opens*) it, which gives
  a `Parcel`, or a `PeerFault` if it is invalid. The next step delivers that to the node.

As on a real node (`live.frame_checks`), all waiting local events alternate with one frame, which is of the peer that
has had the least time (`node.peers.time_shares`). A peer's frames queue by *lane*, in order of priority: consensus,
blocks, transactions. The queues are unbounded, and never slow the sender. A large frame is opened in one piece.

Costs are constants measured on one core of a real node, times the node's slowness; measuring real time would make runs
differ between machines. Without this model, every event takes just `world.cpu_per_event`, by default 0.
"""

from collections import deque
from collections.abc import Hashable, Iterable, Iterator
from itertools import cycle
from typing import TYPE_CHECKING

from raclette.engine.message import Message
from raclette.node.host import TURNS, HostEffect, Lane, NewHead, Parcel, Transmit
from raclette.node.node import Node
from raclette.node.peers.time_shares import TimeShares
from raclette.node.sync import Bodies, Headers
from raclette.node.wire import BlockTransactions, ConsensusMessage, Transactions
from raclette.primitives.errors import PeerFault
from raclette.primitives.units import SECOND
from raclette.sim.kernel import Ticket
from raclette.sim.network import Frame

if TYPE_CHECKING:
    from raclette.sim.host import Host, QueuedEvent
    from raclette.sim.world import World

# Nanoseconds of one core of a rented server. Opening an answer of 512 certified headers (430 KB, three signatures each)
# takes 250 ms, and 50 ms when the signatures are known; serving it takes 70 ms; a block of ten transfers takes 6 ms in
# all, votes included. Recovering a sender: `raclette lab bench verify`.
EVENT_NS = 50_000  # for each local event and each opened frame
OPEN_BYTE_NS = 110
SIGNATURE_NS = 130_000
SENDER_NS = 75_000  # to recover a transaction's sender from its signature
SEND_BYTE_NS = 150
BLOCK_NS = 2_000_000
TRANSACTION_NS = 200_000
# Divides `BLOCK_NS` and `TRANSACTION_NS` for a syncing node, which skips the work on blocks that are not yet final:
# proposing, keeping, announcing. A block of one transfer then takes 0.6 ms, one of ten 1.3 ms.
CATCHING_UP_SPEEDUP = 2
# Bytes per signature in a certificate: 64, and the signer's index in the committee.
SIGNATURE_BYTES = 66
# Size of the cache of verified signatures and senders, which models those of `node.gate` and `node.decode_cache`.
KNOWN_MAX = 32_768


class Processor:
    """CPU of `host`. Costs are multiplied by the largest of its slowness `times` and the factors `imposed` by faults.

    The host lists a factor in `imposed` while its fault lasts. If the largest is 0, only `cpu_per_event` is charged.
    """

    __slots__ = (
        "_frames",
        "_free_at",
        "_host",
        "_lane_orders",
        "_local_events",
        "_local_events_ahead",
        "_opened",
        "_opening_ns",
        "_shares",
        "_stopped",
        "_verified",
        "_wake",
        "_world",
        "imposed",
        "times",
    )

    def __init__(self, world: World, host: Host, times: int = 0) -> None:
        self._world, self._host = world, host
        self.times = times
        self.imposed: list[int] = []
        self.forget()

    def forget(self) -> None:
        """Reset the queues and the cache. After a crash, first call `take_wake`, or its ticket is lost."""
        self._local_events: deque[QueuedEvent] = deque()
        self._frames: dict[bytes, tuple[deque[Frame], ...]] = {}  # the lanes of each peer that has unopened frames
        self._shares = TimeShares()
        self._opening_ns = 0  # the work of opening `_opened`
        # For each frame, the order in which the lanes are tried. Each lesser lane is first once in eight turns.
        self._lane_orders = cycle(TURNS)
        # The frame that is opened and not yet delivered, with the gate's result.
        self._opened: tuple[Frame, Parcel | PeerFault] | None = None
        # How many local events still go before the next frame.
        self._local_events_ahead = 0
        self._free_at = 0  # the virtual time until which the CPU is busy
        self._stopped = False  # True from `stop_until` to the next step
        self._verified: set[Hashable] = set()  # cache keys from `_verification_costs`
        self._wake: Ticket | None = None  # the simulator's handle of the scheduled `_wake_up`, if any

    def take_wake(self) -> Ticket | None:
        """Remove and return the ticket of the scheduled wake-up, for the caller to cancel."""
        wake, self._wake = self._wake, None
        return wake

    @property
    def has_local_events(self) -> bool:
        """Whether local events, such as fired timers, are queued."""
        return bool(self._local_events)

    # Events in

    def adopt(self, waiting: Iterable[QueuedEvent], free_at: int) -> None:
        """Take over the queued events of a host that had no CPU model."""
        self._local_events.extend(waiting)
        self._free_at = free_at
        self._process()

    def receive(self, frame: Frame) -> None:
        """Queue an arrived frame."""
        peer = self._world.hosts[frame.sender].node_id
        if peer not in self._frames:
            self._frames[peer] = tuple(deque() for _ in Lane)
            self._shares.wait(peer)
        self._frames[peer][frame.lane].append(frame)
        self._process()

    def happen(self, queued: QueuedEvent) -> None:
        """Queue a local event."""
        self._local_events.append(queued)
        self._process()

    def queued_peers(self) -> frozenset[bytes]:
        """Return the peers with queued frames, as the live host's gate reports them."""
        opened = () if self._opened is None else (self._world.hosts[self._opened[0].sender].node_id,)
        return frozenset((*self._frames, *opened))

    def stop_until(self, time: int) -> None:
        """Do nothing until virtual `time`, then handle local events first."""
        self._free_at = max(self._free_at, time)
        self._stopped = True

    # Processing

    def _process(self) -> None:
        """Do queued steps while the CPU is free; if work remains, schedule a wake-up for when it is free again."""
        kernel = self._world.kernel
        while self._wake is None and (self._opened is not None or self._local_events or self._frames):
            if self._free_at > kernel.now:
                self._wake = self._host.plan_wake(self._free_at, self._wake_up)
                return
            if self._stopped:
                self._stopped = False
                self._local_events_ahead = len(self._local_events)
            work_ns = self._do_next()
            # A frame's fixed cost per event is charged in the step that delivers it, not in the one that opens it.
            per_event_ns = self._world.cpu_per_event if self._opened is None else 0
            self._free_at = kernel.now + work_ns * max((self.times, *self.imposed)) + per_event_ns

    def _wake_up(self, _: None) -> None:
        self._wake = None
        self._process()

    def _do_next(self) -> int:
        """Do one step; return its work in ns."""
        if self._opened is not None:
            (frame, opened), self._opened = self._opened, None
            # Only the local events that are queued now precede the next frame, so they cannot starve frames.
            self._local_events_ahead = len(self._local_events)
            work_ns = self._effects_ns(self._host.deliver(frame, opened))
            self._charge(frame.sender, self._opening_ns + work_ns)
            return work_ns
        if self._local_events and (self._local_events_ahead or not self._frames):
            self._local_events_ahead = max(0, self._local_events_ahead - 1)
            return EVENT_NS + self._effects_ns(self._host.handle(self._local_events.popleft()))
        return self._open_next()

    def _open_next(self) -> int:
        """Pass a frame through the gate; the next step delivers it."""
        peer = self._shares.take_next()
        lanes = self._frames[peer]
        frame = next(lanes[lane].popleft() for lane in next(self._lane_orders) if lanes[lane])
        if any(lanes):
            self._shares.wait(peer)
        else:
            del self._frames[peer]
        opened = self._host.open(frame)
        if opened is None:  # the link is gone
            return 0
        self._opened = frame, opened
        self._opening_ns = EVENT_NS + len(frame.payload) * OPEN_BYTE_NS + self._verification_ns(opened)
        return self._opening_ns

    def _charge(self, sender: int, work_ns: int) -> None:
        """Count a frame's work against its sender, and show it to the checkers."""
        world = self._world
        self._shares.charge(world.hosts[sender].node_id, work_ns / SECOND)
        for hook in world.on_frame_work:
            waiting = [host.index for host in world.hosts if host.node_id in self._frames]
            hook(world, self._host, sender, work_ns, waiting)

    def _effects_ns(self, effects: tuple[HostEffect, ...]) -> int:
        """Return the ns needed to send the frames and execute the blocks of these effects."""
        work_ns = 0
        for effect in effects:
            if isinstance(effect, Transmit):
                work_ns += len(effect.frame) * SEND_BYTE_NS
            elif isinstance(effect, NewHead):
                execution_ns = len(effect.added) * BLOCK_NS + self._transaction_count(effect) * TRANSACTION_NS
                work_ns += execution_ns // CATCHING_UP_SPEEDUP if self._is_far_behind() else execution_ns
        return work_ns

    def _is_far_behind(self) -> bool:
        """Return whether the node is catching up, in which case its gate skips votes above a `ceiling` height."""
        node = self._host.node
        return isinstance(node, Node) and node.gate.ceiling is not None

    def _transaction_count(self, effect: NewHead) -> int:
        node = self._host.node
        if not isinstance(node, Node):  # only a full `Node` has a chain to read
            return 0
        blocks = (node.chain.block(header.hash) for header in effect.added)
        return sum(len(block.transactions) for block in blocks if block is not None)

    def _verification_ns(self, opened: Parcel | PeerFault) -> int:
        """Return the ns needed to verify the frame's unknown signatures."""
        if isinstance(opened, PeerFault):
            return SIGNATURE_NS
        work_ns = 0
        for proof, cost in _verification_costs(opened.content):
            if proof not in self._verified:
                self._verified.add(proof)
                work_ns += cost
        if len(self._verified) > KNOWN_MAX:
            self._verified.clear()
        return work_ns


def _verification_costs(content: object) -> Iterator[tuple[Hashable, int]]:
    """Yield (cache key, verification cost in ns) for each signed item."""
    match content:
        case ConsensusMessage(message=message):
            yield from _signature_costs(message)
        case Headers(items=items):  # `proof` is the header's certificate, and may be empty
            yield from ((header.hash, len(proof) // SIGNATURE_BYTES * SIGNATURE_NS) for header, proof in items if proof)
        case Transactions(transactions=transactions):
            yield from ((transaction.raw, SENDER_NS) for transaction in transactions)
        case BlockTransactions(transactions=items):
            yield from ((transaction.raw, SENDER_NS) for _, transaction in items)
        case Bodies(items=bodies):
            yield from ((raw, SENDER_NS) for _, raws in bodies for raw in raws)


def _signature_costs(message: Message) -> Iterator[tuple[Hashable, int]]:
    return ((claim, SIGNATURE_NS) for claim in message.claims())  # a claim is one signature to verify
