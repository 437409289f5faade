"""Simulated host of one node: its clock, timers, disk, miner and inbox.

A node does no input or output: its host passes it events and carries out the *effects* that it returns
(`node/host.py`). This host does so with the *kernel*, the simulation's event queue, whose *tickets* cancel events.

Events in: `happen` queues an event while the node is busy or paused, and `handle` passes it to the node. A *frame* (an
encoded message) comes through `receive`, where the node's *gate* decodes and verifies (*opens*) it into a `Parcel`.
An optional CPU model, `processor`, takes over the queueing, and calls back `open`, `deliver` and `handle`.

Effects out: the effects of one event are an *emission*, and all run strictly in order. In (Flush, Transmit), the
message and all later emissions wait until the modelled fsync ends; flushes requested meanwhile share the next fsync.
A crash drops all held effects, which tests persist-before-send. As on a live host, timers are set and cancelled at
once. A timer that has fired but still waits in the inbox is withdrawn by either.

There are three clocks, all in ns:

- `kernel.now` is the true virtual time, in which everything is scheduled.
- `Host.now` is the node's wall clock, which faults can shift or make drift.
- `_advance_clock` gives the time in the node's events. It follows the wall clock, but never goes back.
"""

from collections import deque
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import lru_cache
from typing import TYPE_CHECKING, Any

from raclette.chain.ledger import Transaction
from raclette.engine.effects import CancelTimer, Seal, SetTimer, StopSealing
from raclette.node.host import (
    Accepted,
    ClockSet,
    Delivered,
    Drop,
    Fired,
    Flush,
    HostedNode,
    HostEffect,
    Misbehaved,
    NewFinal,
    NewHead,
    NonceFound,
    Noted,
    Parcel,
    Transmit,
    Unsent,
)
from raclette.primitives.errors import PeerFault, Refused, StoreRefused
from raclette.primitives.randomness import draw64
from raclette.sim import fixed_point
from raclette.sim.hash_rates import Rate
from raclette.sim.kernel import Kind, Ticket, place
from raclette.sim.network import Frame, content_of
from raclette.sim.processor import Processor
from raclette.store.memory import MemoryStore

if TYPE_CHECKING:
    from raclette.sim.world import World

_STREAM_SEALING = 1 << 32  # plus a node's index: the random stream of its times for mining (*sealing*) a block
MILLION = 1_000_000
NO_PEERS: frozenset[bytes] = frozenset()
_TIMER_EFFECTS = (SetTimer, CancelTimer)
_NOTICES = (NewHead, NewFinal, Accepted, Noted)
# Aliases for speed: looking a member up in its enumeration costs as much as a call.
_SYNCED, _TIMER = Kind.SYNCED, Kind.TIMER

# An event that is built only when it is handled, since its first field is that time: (event class, the other fields).
# A local client's submission is (None, (transaction,)).
type QueuedEvent = tuple[Any, tuple[Any, ...]]


@lru_cache(maxsize=1024)
def _hash_timer_name(name: str) -> int:
    """Return the 64 bits that represent a timer's name in the run's digest."""
    return content_of(name.encode())


class Host:
    """Host of node number `index`. It outlives crashes, after which `revive` installs a new `node`.

    The simulation's setup and its faults set the public fields directly. `honest` is False for a Byzantine node.
    """

    __slots__ = (
        "_counter",
        "_fired",
        "_fsync_ticket",
        "_held_emissions",
        "_inbox",
        "_last_emission",
        "_monotonic_ns",
        "_monotonic_updated_at",
        "_paused_until",
        "_reported_lead",
        "_seal_ticket",
        "_synced_through",
        "_timers",
        "_unsent",
        "_wake_ticket",
        "_world",
        "alive",
        "crashes",
        "disk_full",
        "drifts",
        "failed",
        "fsync",
        "hash_power",
        "honest",
        "index",
        "machines",
        "misbehaved",
        "node",
        "node_id",
        "processor",
        "promised",
        "ready_at",
        "refusal_texts",
        "refused",
        "returned",
        "seals",
        "skew",
        "slow_disks",
        "still_until",
        "stops",
        "store",
        "syncs",
    )

    def __init__(self, world: World, index: int, node: HostedNode, store: MemoryStore) -> None:
        self._world = world
        self.index = index
        self.node = node
        self.node_id = node.node_id
        self.store = store
        # The stores of the machines that the node has run on: the first, and one for each fault `Restore` or `Move`.
        # The running machine's entry may be outdated; `store` is current.
        self.machines = [store]
        # The active faults that run the node on an old disk again, as (fault's start time, index in `machines`).
        # The last entry decides which machine runs; without any, the newest does.
        self.returned: list[tuple[int, int]] = []
        self.alive = True
        self.honest = True
        # How far the clock is ahead (ns), and its drifts as (start time, parts per million).
        self.skew = 0
        self.drifts: list[tuple[int, int]] = []
        # How many active faults keep the node down, and how many keep its disk full.
        self.stops = 0
        self.disk_full = 0
        # Whether a refused write has stopped the node.
        self.failed = False
        # The normal duration of an fsync, and those that faults impose. The longest applies.
        self.fsync = 0
        self.slow_disks: list[int] = []
        self.hash_power: Rate = 0
        # Counts of crashes, of nonce searches begun, and of fsyncs.
        self.crashes = 0
        self.seals = 0
        self.syncs = 0
        self.refused: dict[str, int] = {}  # by reason: how many requests of clients and operators the node refused
        self.refusal_texts: dict[str, str] = {}  # by reason: the error text of the first refused transaction
        self.misbehaved: dict[str, int] = {}  # by reason: how many frames of peers the gate rejected
        # The CPU model, if any. It then queues the events in place of `_inbox`.
        self.processor: Processor | None = None
        # Numbers the events that this host schedules, to break ties in the kernel.
        self._counter = 0
        self._reset_volatile()

    def _reset_volatile(self) -> None:
        """Reset the state that a crash loses."""
        # The node is busy or paused until this time.
        self.ready_at = 0
        self._unsent: dict[int, int] = {}  # as last reported to the node
        # Hashes of the transactions that this process has accepted from clients.
        self.promised: set[bytes] = set()
        # The ends of `stand_still` and of `pause`. Both hold back events; only the former also delays a running fsync.
        self.still_until = self._paused_until = 0
        # By name: (ticket of the kernel's event, virtual time at which it is due).
        self._timers: dict[str, tuple[Ticket, int]] = {}
        # The timers that have fired and wait to be handled, unless they were set again or cancelled since.
        self._fired: set[str] = set()
        self._inbox: deque[QueuedEvent] = deque()
        # Emissions that wait for an fsync, as (number, remaining effects).
        self._held_emissions: deque[tuple[int, tuple[HostEffect, ...]]] = deque()
        # The numbers of the latest emission, and of the latest that a finished fsync covers.
        self._last_emission = 0
        self._synced_through = 0
        # The state of `_advance_clock`. The lead is how far the monotonic time is ahead of the node's wall clock.
        self._monotonic_ns = 0
        self._monotonic_updated_at = 0
        self._reported_lead = 0
        self._fsync_ticket: Ticket | None = None
        self._wake_ticket: Ticket | None = None
        self._seal_ticket: Ticket | None = None

    @property
    def now(self) -> int:
        """The node's clock, in ns since 1970."""
        now = self._world.kernel.now
        drifted = sum((now - since) * ppm // MILLION for since, ppm in self.drifts) if self.drifts else 0
        return self._world.epoch + now + self.skew + drifted

    @property
    def is_idle(self) -> bool:
        """Whether the node runs, and no local event or effect of it is waiting."""
        has_events = self._inbox or (self.processor is not None and self.processor.has_local_events)
        return self.alive and not (has_events or self._held_emissions)

    @property
    def timer_names(self) -> list[str]:
        """The timers that are set, each as "owner/name"."""
        return list(self._timers)

    def due_at(self, name: str) -> int | None:
        """Return the virtual time at which a timer fires; None if it is not set."""
        return self._timers[name][1] if name in self._timers else None

    # Events in

    def receive(self, frame: Frame) -> None:
        """Pass an arrived frame through the gate to the node."""
        if self.processor is not None:
            self.processor.receive(frame)
        else:
            self.happen(self._event_of(frame, self._world.open_frame(self.node, frame.payload)))

    def open(self, frame: Frame) -> Parcel | PeerFault | None:
        """Open a frame that the CPU model has queued; return None if its link is gone."""
        link = self._world.network.link(frame.sender, frame.receiver)
        if not link.up or link.session != frame.session:  # each reconnection is a new session
            return None
        return self._world.open_frame(self.node, frame.payload)

    def deliver(self, frame: Frame, opened: Parcel | PeerFault) -> tuple[HostEffect, ...]:
        """Pass an opened frame to the node; carry out and return its effects."""
        return self.handle(self._event_of(frame, opened))

    def _event_of(self, frame: Frame, opened: Parcel | PeerFault) -> QueuedEvent:
        """Return the node's event for an opened frame, and count the frame if the gate has rejected it."""
        peer = self._world.hosts[frame.sender].node_id
        if isinstance(opened, PeerFault):
            self.misbehaved[opened.reason] = self.misbehaved.get(opened.reason, 0) + 1
            return Misbehaved, (peer, opened.reason, frame.payload[:1], len(frame.payload))
        return Delivered, (peer, opened)

    def happen(self, queued: QueuedEvent) -> None:
        """Handle an event now, or queue it until the node is neither paused nor busy."""
        if self.processor is not None:
            self.processor.happen(queued)
        elif self._inbox or self.ready_at > self._world.kernel.now:
            self._inbox.append(queued)
            self._schedule_wake()
        else:
            self.handle(queued)

    def handle(self, queued: QueuedEvent) -> tuple[HostEffect, ...]:
        """Pass an event to the node now; carry out and return its effects."""
        world = self._world
        event_class, fields = queued
        now = self._advance_clock()
        if world.cpu_per_event:
            self.ready_at = world.kernel.now + world.cpu_per_event
        if event_class is None:  # a client's submission
            self._report_unsent(now)
            return self._submit(now, fields[0])
        if world.listeners and event_class is Delivered:
            peer, parcel = fields
            for listener in world.listeners:
                listener.heard(world, self, peer, parcel)
        elif event_class is Fired:
            if fields[0] not in self._fired:
                return ()
            self._fired.remove(fields[0])
            # A timeout also tells the node whose frames are still queued or in transfer: their answers may yet come.
            busy_indexes = world.network.busy_peers(self.index)
            busy = frozenset(world.hosts[peer].node_id for peer in busy_indexes) if busy_indexes else NO_PEERS
            fields = (*fields, self._queued_peers(), busy)
            if busy or self._unsent:
                self._report_unsent(now)
        try:
            effects = self.node.handle(event_class(now, *fields))
        except StoreRefused as refusal:
            world.fail(self, str(refusal))
            return ()
        if effects:
            self.carry_out(effects)
        return effects

    def _report_unsent(self, now: int) -> None:
        unsent = self._world.network.unsent(self.index)
        if unsent != self._unsent:
            self._unsent = unsent
            by_peer = {self._world.hosts[peer].node_id: size for peer, size in unsent.items()}
            self.carry_out(self.node.handle(Unsent(now, by_peer)))

    def _queued_peers(self) -> frozenset[bytes]:
        """Return the peers with queued frames."""
        if self.processor is not None:
            return self.processor.queued_peers()
        # The fields of a `Delivered` are (peer, parcel).
        return frozenset(fields[0] for event, fields in self._inbox if event is Delivered) if self._inbox else NO_PEERS

    def _advance_clock(self) -> int:
        """Return the monotonic time for the next event.

        After the wall clock was set back, this time runs at half speed until the wall clock has caught up, like
        `live.clock.NodeClock`. A `ClockSet` event reports the lead to the node.
        """
        wall_clock = self.now
        half_elapsed = (self._world.kernel.now - self._monotonic_updated_at) // 2
        at_half_speed = self._monotonic_ns + half_elapsed
        now = at_half_speed if at_half_speed > wall_clock else wall_clock
        self._monotonic_ns = now
        # Carry an odd nanosecond over to the next call. Otherwise a series of 1 ns timers would never advance the time.
        self._monotonic_updated_at += 2 * half_elapsed
        if ClockSet.is_due(now - wall_clock, self._reported_lead):  # the lead has changed enough to report
            self._reported_lead = now - wall_clock
            self.carry_out(self.node.handle(ClockSet(now, now - wall_clock)))
        return now

    def _submit(self, now: int, transaction: Transaction) -> tuple[HostEffect, ...]:
        try:
            effects = self.node.submit(now, transaction)
        except Refused as refusal:
            self.refused[refusal.reason] = self.refused.get(refusal.reason, 0) + 1
            self.refusal_texts.setdefault(refusal.reason, str(refusal))
            self._world.note(self.index, "refused", {"reason": refusal.reason, "transaction": transaction.hash.hex()})
            for hook in self._world.on_refusal:
                hook(transaction, refusal.reason)
            return ()
        except StoreRefused as refusal:
            self._world.fail(self, str(refusal))
            return ()
        self.promised.add(transaction.hash)
        self.carry_out(effects)
        return effects

    def request(self, call: Callable[[int], tuple[HostEffect, ...]]) -> None:
        """Carry out the effects of an operator's `call(now)` to the node, unless its process is stopped or paused."""
        if self.alive and max(self._paused_until, self.still_until) <= self._world.kernel.now:
            try:
                self.carry_out(call(self._advance_clock()))
            except Refused as refusal:
                self.refused[refusal.reason] = self.refused.get(refusal.reason, 0) + 1
            except StoreRefused as refusal:
                self._world.fail(self, str(refusal))

    def _schedule_wake(self) -> None:
        if self._wake_ticket is None:
            self._wake_ticket = self._schedule(self.ready_at, Kind.WAKE, 0, self._wake_up, None)

    def _wake_up(self, _: None) -> None:
        self._wake_ticket = None
        while self._inbox and self.ready_at <= self._world.kernel.now:
            self.handle(self._inbox.popleft())
        if self._inbox:
            self._schedule_wake()

    def pause(self, until: int) -> None:
        """Handle nothing before virtual time `until`; everything waits in the inbox."""
        self.ready_at = max(self.ready_at, until)
        self._paused_until = max(self._paused_until, until)
        if self.processor is not None:
            self.processor.stop_until(until)

    # The optional CPU model

    def slow_down(self, times: int, *, over: bool = False) -> None:
        """Multiply the node's CPU costs by `times`, or with `over` undo that."""
        processor = self._get_processor()
        if over:
            processor.imposed.remove(times)
        else:
            processor.imposed.append(times)

    def stand_still(self, until: int, *, suspended: bool = False) -> None:
        """Stop the process and its output until virtual time `until`; `suspended` also postpones its timers."""
        duration = until - self._world.kernel.now
        self._get_processor().stop_until(until)
        self.still_until = max(self.still_until, until)
        if suspended:
            for name, (_, due) in list(self._timers.items()):
                self._set_timer(name, due + duration)

    def _get_processor(self) -> Processor:
        """Return the CPU model, created on first use."""
        if self.processor is None:
            self.processor = Processor(self._world, self)
            waiting, self._inbox = self._inbox, deque()
            if self._wake_ticket is not None:
                self._world.kernel.cancel(self._wake_ticket)
                self._wake_ticket = None
            self.processor.adopt(waiting, self.ready_at)  # it takes over the inbox
        return self.processor

    def plan_wake(self, time: int, action: Callable[[None], None]) -> Ticket:
        """Schedule the CPU model's wake-up `action` at `time`."""
        return self._schedule(time, Kind.WAKE, 0, action, None)

    # Effects out

    @property
    def next_emission(self) -> int:
        """The number that the node's next effects will get."""
        return self._last_emission + 1

    @property
    def first_unreleased_emission(self) -> int:
        """The number of the first emission that has not been carried out in full."""
        return self._held_emissions[0][0] if self._held_emissions else self.next_emission

    def carry_out(self, effects: tuple[HostEffect, ...]) -> None:
        """Carry out effects in order, after those that an unfinished flush holds back."""
        self._last_emission += 1
        if self._held_emissions or self._fsync_ticket is not None:
            self._held_emissions.append((self._last_emission, self._apply_timers(effects)))
        else:
            self._run_effects(self._last_emission, effects)

    def _apply_timers(self, effects: tuple[HostEffect, ...]) -> tuple[HostEffect, ...]:
        """Set and cancel the timers among effects that must wait for a flush; return the other effects."""
        timers = tuple(effect for effect in effects if type(effect) in _TIMER_EFFECTS)
        self._run_effects(self._last_emission, timers)
        return tuple(effect for effect in effects if type(effect) not in _TIMER_EFFECTS) if timers else effects

    def _run_effects(self, number: int, effects: tuple[HostEffect, ...]) -> None:
        """Carry out the effects of emission `number`, up to a flush that must wait."""
        world = self._world
        for i, effect in enumerate(effects):
            kind = type(effect)
            if kind is Transmit:
                world.transmit(self, effect)  # type: ignore[arg-type]
            elif kind is Flush:
                # The node writes to its store before it emits, so an fsync begun after this emission has covered it.
                if number > self._synced_through and self._begin_fsync():
                    self._held_emissions.appendleft((number, self._apply_timers(effects[i + 1 :])))
                    return
            elif kind is SetTimer:
                self._set_timer(effect.name, world.kernel.now + self._true_delay(effect))  # type: ignore[union-attr, arg-type]
            elif kind is CancelTimer:
                self._cancel_timer(effect.name)  # type: ignore[union-attr]
            elif isinstance(effect, _NOTICES):
                world.notice(self, effect)
            elif isinstance(effect, Seal):
                self._start_sealing(effect)
            elif isinstance(effect, StopSealing):
                self._stop_sealing()
            elif isinstance(effect, Drop):
                world.drop(self, effect)

    # Disk

    @property
    def is_syncing(self) -> bool:
        """Whether an fsync runs, before whose end a real node would answer no client about a new block."""
        return self._fsync_ticket is not None

    def _begin_fsync(self) -> bool:
        """Start an fsync for everything emitted so far. Return whether later effects must wait for it."""
        fsync = max((self.fsync, *self.slow_disks)) if self.slow_disks else self.fsync
        if not fsync:
            self.store.sync()
            self.syncs += 1
            return False
        emission = self._last_emission
        time = self._world.kernel.now + fsync
        self._fsync_ticket = self._schedule(time, _SYNCED, emission, self._finish_fsync, emission)
        return True

    def _finish_fsync(self, emission: int) -> None:
        """Make the writes durable and release the held effects. During a standstill, wait for its end."""
        if self.still_until > self._world.kernel.now:
            self._fsync_ticket = self._schedule(self.still_until, Kind.SYNCED, emission, self._finish_fsync, emission)
            return
        self._fsync_ticket = None
        self.store.sync()
        self.syncs += 1
        self._synced_through = emission
        while self._held_emissions and self._fsync_ticket is None:
            self._run_effects(*self._held_emissions.popleft())

    def slow_disk(self, fsync: int, *, over: bool = False) -> None:
        """Make an fsync take `fsync` ns, or with `over` undo that."""
        if over:
            self.slow_disks.remove(fsync)
        else:
            self.slow_disks.append(fsync)

    # Timers

    def _true_delay(self, timer: SetTimer) -> int:
        """Convert a delay on the node's clock to true time, rounded up: an early timer could be set again forever."""
        hook = self._world.timer_delay
        delay = timer.delay if hook is None else hook(timer.name, timer.delay)
        if not self.drifts:
            return delay
        clock_rate_ppm = max(1, MILLION + sum(ppm for _, ppm in self.drifts))
        return -(-delay * MILLION // clock_rate_ppm)

    def _set_timer(self, name: str, time: int) -> None:
        self._cancel_timer(name)
        self._timers[name] = self._schedule(time, _TIMER, _hash_timer_name(name), self._fire, name), time

    def _cancel_timer(self, name: str) -> None:
        self._fired.discard(name)
        timer = self._timers.pop(name, None)
        if timer is not None:
            ticket, _ = timer
            self._world.kernel.cancel(ticket)

    def _fire(self, name: str) -> None:
        del self._timers[name]
        self._world.pace.fired(self._world.kernel.now, self.index, name)  # raises if a timer fires absurdly often
        self._fired.add(name)
        self.happen((Fired, (name,)))

    # Proof of work

    def _start_sealing(self, effect: Seal) -> None:
        """Draw how long the search takes: exponential, at `hash_power` hashes a second against `target`."""
        self._stop_sealing()
        if self.hash_power <= 0:
            return
        self.seals += 1
        world = self._world
        draw = draw64(world.seed, _STREAM_SEALING + self.index, self.seals)
        # A search takes 2**256 / (target + 1) hashes on average.
        mean_ns = ((1 << 256) // (effect.target + 1)) * 1_000_000_000 // self.hash_power
        time = world.kernel.now + 1 + fixed_point.exponential(mean_ns, draw)
        content = int.from_bytes(effect.header.prehash[:8], "little")
        self._seal_ticket = self._schedule(time, Kind.SEALED, content, self._find_nonce, effect)

    def _find_nonce(self, effect: Seal) -> None:
        self._seal_ticket = None
        header = self._world.ideal_seal.seal(effect.header)  # a stand-in for a proof of work, which needs no search
        detail = {"height": header.number, "block": header.hash.hex()[:12]}
        self._world.note(self.index, "found", detail, header)
        if self._world.on_mined is not None:
            self._world.on_mined(header)
        self.happen((NonceFound, (header,)))

    def _stop_sealing(self) -> None:
        if self._seal_ticket is not None:
            self._world.kernel.cancel(self._seal_ticket)
            self._seal_ticket = None

    # Crash and restart

    def die(self) -> None:
        """Stop at once: timers, searches, inbox and held effects are gone."""
        self.alive = False
        self.crashes += 1
        timers = (ticket for ticket, _ in self._timers.values())
        processor_ticket = self.processor.take_wake() if self.processor is not None else None
        for ticket in (*timers, self._fsync_ticket, self._wake_ticket, processor_ticket, self._seal_ticket):
            if ticket is not None:
                self._world.kernel.cancel(ticket)
        self._reset_volatile()
        if self.processor is not None:
            self.processor.forget()  # drops its queued work

    @contextmanager
    def changing_machine(self) -> Iterator[None]:
        """Save a stopped node's store, let the caller change `machines` or `returned`, and load the store that runs."""
        self.machines[self.machine] = self.store
        yield
        self.store = self.machines[self.machine]
        self.store.full = self.disk_full > 0

    @property
    def machine(self) -> int:
        """The index in `machines` of the machine that runs."""
        return self.returned[-1][1] if self.returned else len(self.machines) - 1

    def revive(self, node: HostedNode, store: MemoryStore) -> None:
        """Install a restarted node and its store."""
        self.node = node
        self.store = store
        self.alive = True
        self.failed = False

    def _schedule(self, time: int, kind: Kind, content: int, action: Any, argument: Any) -> Ticket:
        """Schedule `action(argument)`. `content` (64 bits) represents the event in the run's digest."""
        self._counter += 1  # events of one instant run in the order of `place` (kind, then node), and then of this
        return self._world.kernel.schedule(time, place(kind, self.index), self._counter, content, action, argument)
