"""Optional CPU model of a node: the cost of each event and the order in which waiting events are handled.

Costs are constants measured on one core of a real node (bytes and signatures checked, blocks and transactions executed,
bytes sent), times the node's slowness; measuring real time would make runs differ between machines. A full gate does
not slow the sender. Without this model, every event takes the same time, by default none.

As on the live host (`live.frame_checks`), local events (due timers, links, clients) alternate with one frame, nearly
always of the lowest non-empty lane. A deadline can therefore pass while the answer waits at the gate.
"""

from collections import defaultdict, deque
from collections.abc import Hashable, Iterable, Iterator
from itertools import cycle
from typing import TYPE_CHECKING

from raclette.engine.message import Message
from raclette.node.host import TURNS, HostEffect, Lane, NewHead, Parcel, Transmit
from raclette.node.node import Node
from raclette.node.sync import Bodies, Headers
from raclette.node.wire import BlockTransactions, ConsensusMessage, Transactions
from raclette.primitives.errors import PeerFault
from raclette.sim.kernel import Ticket
from raclette.sim.network import Frame

if TYPE_CHECKING:
    from raclette.sim.host import Host, QueuedEvent
    from raclette.sim.world import World

# Nanoseconds of one core of a rented server. Opening an answer of 512 certified headers (430 KB, three signatures each)
# takes 250 ms, and 50 ms when the signatures are known; serving it takes 70 ms; a block of ten transfers takes 6 ms in
# all, votes included. Recovering a sender: `raclette lab bench verify`.
EVENT_NS = 50_000
OPEN_BYTE_NS = 110
SIGNATURE_NS = 130_000
SENDER_NS = 75_000
SEND_BYTE_NS = 150
BLOCK_NS = 2_000_000
TRANSACTION_NS = 200_000
# Share of that cost for a syncing node, which neither proposes, keeps nor announces these blocks before they are final
# (then a block of one transfer takes 0.6 ms, one of ten 1.3 ms).
CATCHING_UP_PART = 2
# Of a certificate, bytes that stand for one signature: 64 and its place in the committee.
SIGNATURE_BYTES = 66
# Signatures and senders that a process knows to be true, as `node.gate` and `node.decode_cache` remember them.
KNOWN_MAX = 32_768


class Processor:
    """CPU of `host`, slower than the measured one by the largest of `times` and `imposed` (0: work is free)."""

    __slots__ = (
        "_at_hand",
        "_frames",
        "_free_at",
        "_host",
        "_known",
        "_own",
        "_own_turns",
        "_queued",
        "_stopped",
        "_turns",
        "_wake",
        "_world",
        "imposed",
        "times",
    )

    def __init__(self, world: "World", host: "Host", times: int = 0) -> None:
        self._world, self._host = world, host
        self.times = times
        self.imposed: list[int] = []
        self.forget()

    def forget(self) -> None:
        """Drop all queued work after a crash. The caller cancels the event from `take_wake`."""
        self._own: deque[QueuedEvent] = deque()
        self._frames: tuple[deque[Frame], ...] = tuple(deque() for _ in Lane)
        # Number of those frames, by sender.
        self._queued: defaultdict[int, int] = defaultdict(int)
        self._turns = cycle(TURNS)
        self._at_hand: tuple[Frame, Parcel | PeerFault] | None = None
        # How many of its own events still go before the next frame.
        self._own_turns = 0
        self._free_at = 0
        self._stopped = False
        self._known: set[Hashable] = set()
        self._wake: Ticket | None = None

    def take_wake(self) -> Ticket | None:
        """Remove and return the ticket of the scheduled wake-up."""
        wake, self._wake = self._wake, None
        return wake

    @property
    def has_own_events(self) -> bool:
        """Whether local events, such as fired timers, are queued."""
        return bool(self._own)

    # Events in

    def adopt(self, waiting: Iterable["QueuedEvent"], free_at: int) -> None:
        """Take over the queued events of a host that had no CPU model."""
        self._own.extend(waiting)
        self._free_at = free_at
        self._go_on()

    def receive(self, frame: Frame) -> None:
        """Queue an arrived frame."""
        self._frames[frame.lane].append(frame)
        self._queued[frame.sender] += 1
        self._go_on()

    def happen(self, queued: "QueuedEvent") -> None:
        """Queue a local event."""
        self._own.append(queued)
        self._go_on()

    def unheard(self) -> frozenset[bytes]:
        """Return the peers with queued frames, as the live host's gate reports them."""
        senders = [sender for sender, count in self._queued.items() if count]
        if self._at_hand is not None:
            senders.append(self._at_hand[0].sender)
        return frozenset([self._world.hosts[sender].node_id for sender in senders])

    def stop_until(self, time: int) -> None:
        """Do nothing until virtual `time`, then handle local events first."""
        self._free_at = max(self._free_at, time)
        self._stopped = True

    # Processing

    def _go_on(self) -> None:
        """Work until it is busy, then come back when it is free."""
        kernel = self._world.kernel
        while self._wake is None and (self._at_hand is not None or self._own or any(self._frames)):
            if self._free_at > kernel.now:
                self._wake = self._host.plan_wake(self._free_at, self._wake_up)
                return
            if self._stopped:
                self._stopped = False
                self._own_turns = len(self._own)
            work = self._do_next()
            # A frame that was only opened is no event yet.
            event = self._world.cpu_per_event if self._at_hand is None else 0
            self._free_at = kernel.now + work * max((self.times, *self.imposed)) + event

    def _wake_up(self, _: None) -> None:
        self._wake = None
        self._go_on()

    def _do_next(self) -> int:
        """Do one step; return its work in ns."""
        if self._at_hand is not None:
            (frame, opened), self._at_hand = self._at_hand, None
            # Only the internal events that are queued now precede the next frame, so they cannot starve frames.
            self._own_turns = len(self._own)
            return self._work_of(self._host.deliver(frame, opened))
        if self._own and (self._own_turns or not any(self._frames)):
            self._own_turns = max(0, self._own_turns - 1)
            return EVENT_NS + self._work_of(self._host.handle(self._own.popleft()))
        return self._open_next()

    def _open_next(self) -> int:
        """Pass a frame through the gate; the next step delivers it."""
        frame = next(self._frames[lane].popleft() for lane in next(self._turns) if self._frames[lane])
        self._queued[frame.sender] -= 1
        opened = self._host.open(frame)
        if opened is None:
            return 0
        self._at_hand = frame, opened
        return EVENT_NS + len(frame.payload) * OPEN_BYTE_NS + self._proofs(opened)

    def _work_of(self, effects: tuple[HostEffect, ...]) -> int:
        work = 0
        for effect in effects:
            if isinstance(effect, Transmit):
                work += len(effect.frame) * SEND_BYTE_NS
            elif isinstance(effect, NewHead):
                adopted = len(effect.added) * BLOCK_NS + self._executed(effect) * TRANSACTION_NS
                work += adopted // CATCHING_UP_PART if self._is_far_behind() else adopted
        return work

    def _is_far_behind(self) -> bool:
        node = self._host.node
        return isinstance(node, Node) and node.gate.ceiling is not None

    def _executed(self, effect: NewHead) -> int:
        node = self._host.node
        if not isinstance(node, Node):
            return 0
        blocks = (node.chain.block(header.hash) for header in effect.added)
        return sum(len(block.transactions) for block in blocks if block is not None)

    def _proofs(self, opened: Parcel | PeerFault) -> int:
        """Return the ns needed to verify the frame's unknown signatures."""
        if isinstance(opened, PeerFault):
            return SIGNATURE_NS
        work = 0
        for proof, cost in _proofs_of(opened.content):
            if proof not in self._known:
                self._known.add(proof)
                work += cost
        if len(self._known) > KNOWN_MAX:
            self._known.clear()
        return work


def _proofs_of(content: object) -> Iterator[tuple[Hashable, int]]:
    """Yield (cache key, verification cost in ns) for each signed item."""
    match content:
        case ConsensusMessage(message=message):
            yield from _claims_of(message)
        case Headers(items=items):
            yield from ((header.hash, len(proof) // SIGNATURE_BYTES * SIGNATURE_NS) for header, proof in items if proof)
        case Transactions(transactions=transactions):
            yield from ((transaction.raw, SENDER_NS) for transaction in transactions)
        case BlockTransactions(transactions=items):
            yield from ((transaction.raw, SENDER_NS) for _, transaction in items)
        case Bodies(items=bodies):
            yield from ((raw, SENDER_NS) for _, raws in bodies for raw in raws)


def _claims_of(message: Message) -> Iterator[tuple[Hashable, int]]:
    return ((claim, SIGNATURE_NS) for claim in message.claims())
