"""The runtime (*host*) of the tracker, the peer discovery server.

`TrackerMachine` does no input or output. This module turns the transport's callbacks and timers into its events, and
performs the *effects* that it returns. Writes and timers are applied at once. The other effects run in order, and only
after all earlier writes are durable. An unexpected exception stops the tracker.
"""

import asyncio
from collections import Counter
from collections.abc import Callable
from typing import Any

from raclette.engine.effects import SetTimer
from raclette.live.clock import make_steady_clock
from raclette.live.effects import EffectQueue
from raclette.live.logs import Logger, traceback_of
from raclette.live.tracker.machine import (
    NOT_JOINED,
    Dial,
    Fault,
    Fired,
    LinkDown,
    LinkUp,
    LogEvent,
    Received,
    Send,
    Started,
    TrackerEffect,
    TrackerEvent,
    TrackerMachine,
)
from raclette.live.tracker.outbox import Write
from raclette.live.transport.contract import LocatesPeers, PeerHello, Service, Transport
from raclette.live.transport.tls_transport import TlsTransport
from raclette.node.host import Flush, Lane
from raclette.primitives.units import MINUTE, SECOND
from raclette.store.contract import Store

_log = Logger("tracker")

# A peer that breaks the tracker's rules is refused for this long (ns).
FAULT_BAN = 1 * MINUTE
# How long `stop` waits for queued effects.
DRAIN_SECONDS_MAX = 5.0


class TrackerHost:
    """The runner of one tracker: call `start`, `wait` and `stop` in that order. The caller closes the store."""

    def __init__(
        self, machine: TrackerMachine, transport: Transport, store: Store, *, clock: Callable[[], int] | None = None
    ) -> None:
        """Host `machine`. `clock` (ns since 1970) must be steady, since it measures how long peers are silent."""
        self.machine = machine
        self.transport = transport
        self.store = store
        self.failure: BaseException | None = None
        self.faults: Counter[str] = Counter()  # peers' violations of the protocol, by reason
        self._clock = clock or make_steady_clock()
        self._now = 0
        self._alive = False
        self._ended = asyncio.Event()
        self._dialled: set[bytes] = set()  # the node ids of the last `Dial` effect
        self._timers: dict[str, asyncio.TimerHandle] = {}
        self.effects: EffectQueue[TrackerEffect] = EffectQueue(self._perform, store.sync, on_failure=self._fail)

    async def start(self) -> None:
        """Start the transport and the machine. Raises ConfigError if the port cannot be bound."""
        self._alive = True
        await self.transport.start(self)
        self._handle_event(Started(self._time()))

    def end(self) -> None:
        """Ask `wait` to return."""
        self._ended.set()

    async def wait(self) -> None:
        """Wait until `end` is called or the tracker fails, which sets `failure`."""
        await self._ended.wait()

    async def stop(self) -> None:
        """Drain effects and close the links. Idempotent."""
        self._alive = False
        for timer in self._timers.values():
            timer.cancel()
        self._timers.clear()
        if self.failure is None and len(self.effects):
            await asyncio.wait([self.effects.drained()], timeout=DRAIN_SECONDS_MAX)
        await self.transport.stop()
        self.effects.close()
        self._ended.set()

    def status(self) -> dict[str, Any]:
        """Return the tracker's counts and faults, JSON-able."""
        return {**self.machine.status(), "faults": dict(self.faults)}

    # -- TransportHandler

    def on_up(self, hello: PeerHello) -> None:
        """Report a new link to the machine."""
        # `network` is the peer's IP subnet, whose peers share limits. `source` is the host from which it connected.
        network = self.transport.network(hello.node_id) if isinstance(self.transport, LocatesPeers) else ""
        source = self.transport.source(hello.node_id) if isinstance(self.transport, TlsTransport) else ""
        self._handle_event(LinkUp(self._time(), hello.node_id, network, source))

    def on_down(self, peer: bytes, reason: str) -> None:
        """Report a lost link to the machine."""
        self._handle_event(LinkDown(self._time(), peer))

    def on_frame(self, peer: bytes, service: Service, lane: Lane, frame: bytes) -> None:
        """Pass a frame (message) of the tracker protocol to the machine; ban a peer that sends one meant for a node."""
        if service is Service.TRACKER:
            self._handle_event(Received(self._time(), peer, frame))
        else:
            self.on_fault(peer, "not-a-node")
            self.transport.drop(peer, "not-a-node", FAULT_BAN)

    def on_fault(self, peer: bytes, reason: str) -> None:
        """Count a peer's fault."""
        self.faults[reason] += 1

    # -- inside

    def _time(self) -> int:
        self._now = max(self._now, self._clock())
        return self._now

    def _handle_event(self, event: TrackerEvent) -> None:
        """Pass an event to the machine, and apply or queue its effects."""
        if not self._alive:
            return
        try:
            for effect in self.machine.handle(event):
                if isinstance(effect, Write):
                    self.store.write(effect.batch)
                    self.effects.add((Flush(),))  # holds later effects until the store has synced
                elif isinstance(effect, SetTimer):
                    self._set_timer(effect)
                else:
                    self.effects.add((effect,))
        except Exception as error:
            self._fail(error)

    def _set_timer(self, timer: SetTimer) -> None:
        running = self._timers.pop(timer.name, None)
        if running is not None:
            running.cancel()
        self._timers[timer.name] = asyncio.get_running_loop().call_later(timer.delay / SECOND, self._fire, timer.name)

    def _fire(self, name: str) -> None:
        self._timers.pop(name, None)
        self._handle_event(Fired(self._time(), name))

    def _perform(self, effect: TrackerEffect) -> None:
        match effect:
            case Send(peer, frame):
                # `Lane.BLOCKS` is the send queue of middle priority, and the string is a label for traffic statistics.
                self.transport.send((peer,), Lane.BLOCKS, frame, "tracker", Service.TRACKER)
            case Fault(peer, reason):
                self.on_fault(peer, reason)
                # The last argument is the ban's duration. A peer that has merely not registered gets none.
                self.transport.drop(peer, reason, 0 if reason == NOT_JOINED else FAULT_BAN)
            case Dial(addresses):
                # The transport keeps dialling a peer from `want` until `unwant`.
                wanted = {address.node_id for address in addresses}
                for peer in sorted(self._dialled - wanted):
                    self.transport.unwant(peer)
                for address in addresses:
                    self.transport.want(address)
                self._dialled = wanted
            case LogEvent(what, detail):
                _log.info(what, **detail)

    def _fail(self, error: BaseException) -> None:
        if self.failure is None:
            self.failure = error
            _log.critical("tracker-failed", error=str(error), kind=type(error).__name__, exc_info=traceback_of(error))
        self._alive = False
        self._ended.set()
