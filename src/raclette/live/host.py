"""Runs a node on asyncio, with real links, timers and a disk.

The node is a state machine without I/O: it takes an event and returns effects (`node/host.py` defines both). The host
turns frames, timers and clients' requests into calls of the node, and carries out the effects.

Input: the transport gives `on_frame` a peer's bytes and their `Lane`, a priority class. The `scheduler` queues them,
and has the node's *gate* decode and verify them. `_on_parcel` delivers the result, a *parcel*, to the node. Against
floods, the scheduler shares the CPU time among all peers, and limits that of non-validators; a useful parcel earns some
of it back.

Output: `apply_effects` treats effects in two ways.

- Those visible from outside are queued, and wait until each earlier `Flush` has synced the database. A vote thus
  leaves only once it is on disk. They are `Transmit`, `Drop` (disconnect a peer), and the *notices* for subscribers:
  `NewHead`, `NewFinal`, `Accepted` (a transaction entered the mempool) and `Noted` (a log event).
- Timers and *sealing* (the nonce search of proof of work) take effect at once. Otherwise a cancelled timer could fire
  during an fsync, and a slow disk would look like a dead leader.

After any exception in the node other than a refusal, its state cannot be trusted: the host sets `failure` and gives it
no more events. The node itself handles engine errors caused by a peer's message (`node.consensus.engine_restart`).

The *tracker* is a directory server of peers. REP-n are rules of spec/repetition.md.
"""

import asyncio
import math
from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Any, Protocol, runtime_checkable

from raclette.chain.chain import Chain
from raclette.chain.header import Header
from raclette.chain.indexing import Index
from raclette.chain.ledger import ChecksSlowly, Transaction
from raclette.engine.effects import CancelTimer, Seal, SetTimer, StopSealing
from raclette.live.addresses import is_local
from raclette.live.clock import NodeClock
from raclette.live.effects import EffectQueue
from raclette.live.frame_checks import FrameScheduler
from raclette.live.health_monitor import HealthMonitor
from raclette.live.hostinfo import describe
from raclette.live.logs import Logger, traceback_of
from raclette.live.notices import NOTICES_MAX, NoticeHub, Subscription
from raclette.live.outdated_peers import OutdatedPeers
from raclette.live.peer_budget import BudgetLimits
from raclette.live.sealing import Sealer, SearcherFactory
from raclette.live.self_check_file import record_failure
from raclette.live.signature_process import SignatureProcess
from raclette.live.slow_checks import SlowChecks
from raclette.live.submissions import Submissions
from raclette.live.transport.contract import LocatesPeers, PeerHello, ReportsProgress, Role, Service, Transport
from raclette.node.gate import NodeGate
from raclette.node.health.condition_rules import SYNC_HANGS
from raclette.node.host import (
    Accepted,
    AcceptsBatches,
    ClockSet,
    Connected,
    Delivered,
    Disconnected,
    Drop,
    Fired,
    Flush,
    Gains,
    HostedNode,
    HostEffect,
    Lane,
    MinesOnRequest,
    Misbehaved,
    NewFinal,
    NewHead,
    NodeEvent,
    NodeStarted,
    NonceFound,
    Noted,
    Parcel,
    RatesPeers,
    Transmit,
    Unsent,
)
from raclette.node.reads import NodeReads
from raclette.node.view import NodeView
from raclette.primitives.errors import Misuse, PeerFault, Refused, SelfCheckFailed
from raclette.primitives.signing import Ed25519Verifier, Verifier
from raclette.primitives.units import SECOND
from raclette.protocols.terms import Approvals
from raclette.store.contract import Store
from raclette.store.stats import describe_storage

_log = Logger("host")

# If more effects than this wait for the disk, received frames are held back. Full load produces them in about a second.
EFFECTS_WAITING_MAX = 20_000
# CPU time refunded to a peer's budget for each new transaction that a block can take: several times its check's cost.
TRANSACTION_CREDIT_S = 0.0005
# Maximum of peers, linked or not, whose useful frames are counted.
RATED_PEERS_MAX = 4_096
# How often the loop's lag is measured, and the lag that is worth a line in the log.
LAG_INTERVAL_SECONDS = 0.25
LAG_SECONDS_NOTABLE = 0.5
# A node that is far behind logs only every n-th head. Logging each would take a quarter as much disk space as the
# blocks themselves, if they are empty.
FETCHED_HEADS_PER_LINE = 1_000
# How long a stopping host waits for effects that are still behind an fsync.
DRAIN_SECONDS_MAX = 10.0


@dataclass(frozen=True, slots=True)
class HostSettings:
    """Settings of a host. `data_dir` is watched for disk space; `peer_budget` limits non-validators' CPU time.

    `gate_threads` verify signatures off the loop, which helps only with idle cores: four nodes on two cores showed no
    gain beyond noise.

    With 0 threads, `signature_process` lets a child process verify the Ed25519 certificates of a long block download.
    """

    name: str = ""
    gate_threads: int = 1
    data_dir: Path | None = None
    peer_budget: BudgetLimits = field(default_factory=BudgetLimits)
    shared_genesis: Path | None = None  # the genesis file, if RPC clients may fetch it
    signature_process: bool = False


class TrackerHandler(Protocol):
    """The host's tracker client (`tracker.client`)."""

    @property
    def tracker_id(self) -> bytes:
        """The tracker's node id."""

    @property
    def joined(self) -> bool:
        """Whether the tracker has accepted this node."""

    @property
    def trouble(self) -> str:
        """The tracker's reason for a refusal; empty if none is known."""

    def online(self, count_max: int) -> tuple[int, tuple[str, ...]]:
        """Return how many other peers the tracker lists, and name and address of some."""

    def on_tracker_up(self, hello: PeerHello) -> bool:
        """Handle a new link to a tracker; return False if it is not ours."""

    def on_tracker_down(self, peer: bytes) -> bool:
        """Handle a lost link; return whether it was the tracker's."""

    def on_tracker_frame(self, peer: bytes, frame: bytes) -> None:
        """Handle a frame of the tracker service."""

    def info(self) -> dict[str, Any]:
        """Return the membership status, JSON-able."""

    async def whois(self, name: str) -> dict[str, Any] | None:
        """Return the self-signed record of the peer with this name, JSON-able; None if there is none."""


class FinderHandler(Protocol):
    """Discovery of unlinked validators' addresses (`validator_addresses`)."""

    def on_frame(self, peer: bytes, frame: bytes) -> None:
        """Handle a peer's frame of the tracker service. Raises PeerFault."""


@runtime_checkable
class TakesApprovals(Protocol):
    """A node that may be given approvals of a validator change."""

    def submit_approvals(self, now: int, approvals: Approvals) -> tuple[HostEffect, ...]:
        """Verify and record signed approvals. Raises Refused."""


class FaucetHandler(Protocol):
    """The host's faucet: an account of the operator that funds new users."""

    async def give(self, address: bytes, amount: int, *, name: str, request: str, client: str) -> dict[str, Any]:
        """Pay `amount` to `address` within the faucet's limits; return the transaction, JSON-able. Raises Refused."""

    def info(self) -> dict[str, Any]:
        """Return the faucet's status, JSON-able."""


async def stop_and_flush(host: LiveHost, chain: Chain) -> None:
    """Stop the host and flush the chain, so that the next start replays nothing; a failed node writes nothing."""
    await host.stop()
    if host.failure is None:
        chain.flush()


def _warn_of_signature_process(error: str) -> None:
    _log.warning("signature-process-failed", error=error)


class LiveHost:
    """Host of one node. Call `start`, `wait` and `stop` in that order, on one event loop.

    `end` and a failure make `wait` return, but close nothing: the owner must still call `stop`. The host passes itself
    to the transport and the scheduler; the sections below are named after the interfaces through which they call back.
    """

    def __init__(
        self,
        node: HostedNode,
        transport: Transport,
        store: Store,
        *,
        decode: Callable[[bytes], Transaction],
        view: NodeView | None = None,
        settings: HostSettings | None = None,
        make_searcher: SearcherFactory | None = None,
        verifier: Verifier | None = None,
        clock: Callable[[], int] | None = None,
    ) -> None:
        """Host `node`; the caller closes the store.

        `decode` parses a raw transaction. `view` is read access to the node, for RPC and health checks. `make_searcher`
        creates the miner; without it, `Seal` effects are ignored. `clock` returns nanoseconds since 1970.
        """
        self.node = node
        self.transport = transport
        # A function that returns the peers whose link is busy with a slow transfer. If the transport cannot tell, the
        # type `frozenset` stands in, since calling it gives an empty set.
        self._busy_links = transport.moving if isinstance(transport, ReportsProgress) else frozenset[bytes]
        self._unsent = transport.unsent if isinstance(transport, ReportsProgress) else dict[bytes, int]
        self._reported_unsent: dict[bytes, int] = {}
        self.store = store
        self.settings = settings or HostSettings()
        self.failure: BaseException | None = None  # the first fatal error
        self.notices = NoticeHub()
        # Counters for metrics: `Noted` events by name, peers' faults by reason, frames and their bytes by kind, and
        # transactions that entered the mempool.
        self.noted: Counter[str] = Counter()
        self.faults: Counter[str] = Counter()
        self.received: Counter[str] = Counter()
        self.received_bytes: Counter[str] = Counter()
        self.accepted = 0
        self.loop_lag_seconds = 0.0  # how late the last periodic check woke up
        self.started_at = 0  # ns since 1970
        # Optional services, which are attached after construction.
        self.tracker_handler: TrackerHandler | None = None
        self.finder: FinderHandler | None = None
        self.faucet: FaucetHandler | None = None
        # Index of transactions by account, if enabled.
        self.index: Index | None = None
        # Evaluates the health rules; `watch.facts` is its latest snapshot of the node.
        self.watch = HealthMonitor(self, view)
        self._view = view
        if isinstance(view, NodeReads):
            view.clock = self.now  # reads then use the same time as the node's events
        self._outdated = OutdatedPeers(view, transport)  # handles peers that run an older or newer release
        # Peer -> number of its frames that brought a new head or new transactions, apart from useful sync answers. The
        # transport ranks links by it. The least recently useful peer comes first, and is forgotten first.
        self._useful_frames: dict[bytes, int] = {}
        # Optional abilities of the node. A rater knows which peers are validators (`is_needed`), and `gains()` counts
        # the new transactions and the useful answers that all peers have sent so far.
        self._rater = node if isinstance(node, RatesPeers) else None
        self._useful_totals = self._rater.gains if self._rater is not None else lambda: Gains(transactions=0, answers=0)
        self._clock = clock or NodeClock()
        self._now = 0  # the highest reading of `_clock` so far
        # The lead (ns) of the node's time over the system clock, as last reported to the node.
        self._reported_lead_ns = 0
        self._timers: dict[str, asyncio.TimerHandle] = {}
        self._timers_to_start: dict[str, float] = {}  # the delays in seconds that the current event has set
        self._sealer = Sealer(make_searcher, self._on_sealed) if make_searcher is not None else None
        self._ended = asyncio.Event()  # wakes `wait`; set by `end`, `stop` and a failure
        self._alive = False  # True from the start until the host stops or fails
        self._frames_suspended = False  # frames are held back because too many effects wait
        self._has_stopped = False  # whether `stop` has been called
        self._lag_task: asyncio.Task[None] | None = None
        self.effects: EffectQueue[HostEffect] = EffectQueue(self._execute_queued, store.sync, self._fail)
        # Runs expensive checks of transactions, such as proofs, in a thread, if the chain's application has any.
        self._slow_checks: SlowChecks | None = None
        if view is not None and isinstance(view.ledger, ChecksSlowly):
            self._slow_checks = SlowChecks(view.ledger, view, decode)
        # Queues received frames, and passes them through the gate within each peer's CPU budget.
        self.scheduler = FrameScheduler(
            node.gate,
            verifier or Ed25519Verifier(),
            transport,
            deliver=self._on_parcel,
            report_fault=self._on_refused_frame,
            peers=self,
            threads=self.settings.gate_threads,
            limits=self.settings.peer_budget,
            slow=self._slow_checks,
            signatures=SignatureProcess(_warn_of_signature_process) if self.settings.signature_process else None,
        )
        # Decodes clients' transactions, passes them to `_submit`, and answers once they are durable.
        self._submissions = Submissions(
            decode,
            self._submit,
            self.effects,
            has_failed=lambda: self.failure is not None,
            threaded=self.settings.gate_threads > 0,
            slow=self._slow_checks,
        )
        self._finals_queued = 0  # the final blocks that `view` shows, while their notices wait for a sync
        # Each type of effect needs an entry in one of these two tables, except `Flush`, which the queue handles itself.
        self._queued_handlers: dict[type, Callable[[Any], None]] = {
            Transmit: self._transmit,
            Drop: self._drop,
            NewHead: self._publish_head,
            NewFinal: self._publish_final,
            Accepted: self._publish_accepted,
            Noted: self._publish_log_event,
        }
        self._immediate_handlers: dict[type, Callable[[Any], None]] = {
            SetTimer: self._set_timer,
            CancelTimer: self._cancel_timer,
            Seal: self._seal,
            StopSealing: self._seal,
        }

    # -- start and stop

    async def start(self) -> None:
        """Start the node, then listen and dial. Raises the node's failure, or ConfigError if the port is taken."""
        if not self._alive:
            self.start_node()
        await self.transport.start(self)

    def start_node(self) -> None:
        """Start the node alone, without links. Raises its failure."""
        self._alive = True
        self.started_at = self.now()
        self._lag_task = asyncio.get_running_loop().create_task(self._run_periodic_checks())
        self._handle_event(NodeStarted(self.now()))
        if self.failure is not None:
            raise self.failure

    def end(self) -> None:
        """Ask `wait` to return."""
        self._ended.set()

    async def wait(self) -> None:
        """Wait until `end` is called or the node fails, which sets `failure`."""
        await self._ended.wait()

    async def stop(self) -> None:
        """Finish the queued effects and sync the database, unless the node has failed; then close links and threads.

        Call it even if the host was never started. Further calls do nothing.
        """
        if self._has_stopped:
            return
        self._has_stopped = True
        self._alive = False
        if self._lag_task is not None:
            self._lag_task.cancel()
        self.scheduler.close()
        for timer in self._timers.values():
            timer.cancel()
        self._timers.clear()
        if self._sealer is not None:
            self._sealer.close()
        try:
            if self.failure is None:
                await self._drain()
                self.watch.save_metadata()  # records the final height in the data folder, for the next start
        finally:
            await self.transport.stop()
            self.notices.close()
            self.effects.close()
            self._submissions.close()
            if self._slow_checks is not None:
                self._slow_checks.close()
            self._ended.set()

    async def _drain(self) -> None:
        """Sync the database and wait for the queued effects, for at most DRAIN_SECONDS_MAX."""
        self.effects.add((Flush(),))
        try:
            async with asyncio.timeout(DRAIN_SECONDS_MAX):
                await self.effects.drained()
        except TimeoutError:
            _log.warning("drain-timeout", waiting=len(self.effects))
        except asyncio.CancelledError:
            # A failing queue cancels the awaited future. Without a failure, this task itself was cancelled.
            if self.failure is None:
                raise

    # -- for clients of the process (RPC, CLI)

    @property
    def view(self) -> NodeView:
        """The node's read side. Raises Misuse if the host was made without one."""
        if self._view is None:
            raise Misuse("cannot read the chain: this Host object was created without a view (NodeView)")
        return self._view

    def now(self) -> int:
        """Return monotonic nanoseconds since 1970."""
        now = self._clock()
        if now > self._now:
            self._now = now
        return self._now

    async def submit(self, raw: bytes) -> bytes:
        """Submit a raw transaction; return its hash once it is durable. Raises Refused."""
        return await self._submissions.submit(raw)

    async def submit_many(self, raws: Sequence[bytes]) -> list[bytes | Refused]:
        """Submit raw transactions in order; return each one's hash or refusal."""
        return await self._submissions.submit_many(raws)

    async def find_peer(self, name: str) -> dict[str, Any] | None:
        """Look up a peer at the tracker: `name`, `node_id`, `host`, `port`, `account`, `account_key`; or None."""
        return await self.tracker_handler.whois(name) if self.tracker_handler is not None else None

    async def fund(self, address: bytes, amount: int, *, name: str, request: str, client: str) -> dict[str, Any]:
        """Pay from the operator's faucet. Raises Refused: "no-faucet", "syncing", or as `Faucet.give`."""
        if self.faucet is None:
            raise Refused("no-faucet", "this node has no faucet: its configuration has no [faucet] with a key_file")
        # The horizon says which blocks the node has, and how far the chain is known to reach.
        if (horizon := self.watch.horizon()) is not None and horizon.is_behind:
            raise Refused("syncing", f"the faucet cannot pay until its node has caught up; try later. {horizon.note}")
        return await self.faucet.give(address, amount, name=name, request=request, client=client)

    async def request_block(self, *, client: str) -> Header:
        """Start mining until any node finds the next block; return the current head at once.

        Raises Refused as `Node.request_block`, or "not-local" for a `client` on another machine.
        """
        if not is_local(client):
            raise Refused(
                "not-local",
                "only clients on the node's own machine may ask it for a block; run `raclette chain mine` there",
            )
        if not self._alive or not isinstance(self.node, MinesOnRequest):
            raise Refused("node-stopping", "the node is stopping")
        head = self.view.head
        self.apply_effects(self._call_for_client(self.node.request_block))
        return head

    async def submit_approvals(self, approvals: Approvals) -> None:
        """Give the node signed approvals of a validator change; return once they are durable. Raises Refused."""
        if not self._alive or not isinstance(self.node, TakesApprovals):
            raise Refused("node-stopping", "the node is stopping")
        effects = self._call_for_client(partial(self.node.submit_approvals, approvals=approvals))
        self.apply_effects((*effects, Flush()))
        await self.effects.drained()

    async def final_blocks_synced(self) -> None:
        """Return once the votes for all final blocks are on disk, or the disk hangs, which clients must be told."""
        if self._finals_queued and not self._disk_hangs:
            await asyncio.wait([self.effects.drained()], timeout=SYNC_HANGS / SECOND - self.effects.sync_age)

    def _call_for_client(self, call: Callable[[int], tuple[HostEffect, ...]]) -> tuple[HostEffect, ...]:
        """Return the effects of a client's `call(now)` to the node. Raises Refused; another error stops the host."""
        try:
            return call(self.now())
        except Refused:
            raise
        except Exception as error:
            self._fail(error)
            raise Refused("node-failed", "the node has stopped") from error

    def subscribe(self, *kinds: type, limit: int = NOTICES_MAX) -> Subscription:
        """Subscribe to notices of these types (NewHead, NewFinal, Accepted, Noted)."""
        return self.notices.subscribe(*kinds, limit=limit)

    def host_info(self) -> dict[str, Any]:
        """Return the host's status for RPC, JSON-able."""
        return describe(self, self._view)

    def shared_genesis(self) -> Path | None:
        """Return the genesis file, if clients may fetch it."""
        return self.settings.shared_genesis

    def storage(self) -> dict[str, Any]:
        """Return size, reads and writes of each table, JSON-able."""
        return describe_storage(self.store)

    # -- TransportHandler: what the transport reports

    def on_up(self, hello: PeerHello) -> None:
        """Report a new link to the node or the tracker client."""
        if hello.role is Role.TRACKER:
            # The node keeps no scores for trackers, so other peers that claim this role are dropped.
            if self.tracker_handler is None or not self.tracker_handler.on_tracker_up(hello):
                self.transport.drop(hello.node_id, "not-our-tracker", 0)  # 0: without a ban
            return
        if self._outdated.admits(hello):  # closes the link if the peer's release is too old
            self._handle_event(Connected(self.now(), hello.node_id))

    def on_down(self, peer: bytes, reason: str) -> None:
        """Report a lost link to the node or the tracker client."""
        self.scheduler.forget(peer)
        self._outdated.forget(peer)
        if self.tracker_handler is not None and self.tracker_handler.on_tracker_down(peer):
            return
        self.watch.disconnect_reason = reason
        self._handle_event(Disconnected(self.now(), peer))

    def on_frame(self, peer: bytes, service: Service, lane: Lane, frame: bytes) -> None:
        """Route a frame to the gate, or to the tracker client and address discovery."""
        if service is Service.NODE:
            if lane is Lane.TRANSACTIONS and self._disk_hangs:
                return  # safe to drop, since the peer resends its transactions (REP-5)
            if self._alive:
                self.scheduler.receive(peer, lane, frame)
            return
        # The tracker service carries both the tracker's frames and peers' address gossip, so both handlers see it.
        if self.tracker_handler is not None:
            self.tracker_handler.on_tracker_frame(peer, frame)
        if self.finder is not None:
            # Peers resend addresses regularly, so it is safe to drop this frame if the peer is over its CPU budget.
            self.scheduler.do_within_budget(peer, partial(self._pass_to_finder, self.finder, peer, frame))

    def _pass_to_finder(self, finder: FinderHandler, peer: bytes, frame: bytes) -> None:
        try:
            finder.on_frame(peer, frame)
        except PeerFault as fault:
            self._on_refused_frame(peer, fault.reason)

    def on_fault(self, peer: bytes, reason: str) -> None:
        """Report a violation of the transport protocol to the node."""
        self._on_refused_frame(peer, reason)

    # -- events in

    def _report_clock_lead(self) -> None:
        """Tell the node how far its time is ahead of the system clock, which happens when that is set back.

        A report `is_due` when the lead has changed by at least a second, or has ended.
        """
        now = self.now()
        ahead = self._clock.ahead if isinstance(self._clock, NodeClock) else 0
        if ClockSet.is_due(ahead, self._reported_lead_ns):
            self._reported_lead_ns = ahead
            self._handle_event(ClockSet(now, ahead))

    def _handle_event(self, event: NodeEvent) -> tuple[HostEffect, ...]:
        """Pass an event to the node, execute or queue its effects, and return them."""
        if not self._alive:
            return ()
        try:
            effects = self.node.handle(event)
        except Exception as error:
            self._fail(error)
            return ()
        self.apply_effects(effects)
        return effects

    def apply_effects(self, effects: tuple[HostEffect, ...]) -> None:
        """Execute a node's effects: timers and nonce searches at once, the others through the queue."""
        if not effects:
            return
        queued = []
        # `Accepted` makes up nearly all effects of a busy node. Without a subscriber, it is counted and not queued.
        unqueued_type = None if self.notices.has_subscriber(Accepted) else Accepted
        for effect in effects:
            kind = type(effect)
            if kind is unqueued_type:
                self.accepted += 1
            elif (handler := self._immediate_handlers.get(kind)) is None:
                queued.append(effect)
                self._finals_queued += kind is NewFinal
            else:
                handler(effect)
        if self._timers_to_start:
            self._start_timers()
        if queued:
            self.effects.add(queued)
            # Back-pressure: deliver no frames until the effects queued so far are done.
            if len(self.effects) > EFFECTS_WAITING_MAX and not self._frames_suspended:
                self._frames_suspended = True
                self.scheduler.hold(True)
                self.effects.drained().add_done_callback(self._resume_frames)

    def _resume_frames(self, _: asyncio.Future[None]) -> None:
        self._frames_suspended = False
        if self._alive:
            self.scheduler.hold(False)

    def _set_timer(self, effect: SetTimer) -> None:
        self._cancel_timer(effect)
        self._timers_to_start[effect.name] = max(0, effect.delay) / SECOND

    def _start_timers(self) -> None:
        # The loop reads its clock for each timer. With the shortest first, no pause in between can change their order.
        for name, delay in sorted(self._timers_to_start.items(), key=lambda timer: timer[1]):
            self._timers[name] = asyncio.get_running_loop().call_later(delay, self._on_timer, name)
        self._timers_to_start.clear()

    def _cancel_timer(self, effect: SetTimer | CancelTimer) -> None:
        self._timers_to_start.pop(effect.name, None)
        if (timer := self._timers.pop(effect.name, None)) is not None:
            timer.cancel()

    def _seal(self, effect: Seal | StopSealing) -> None:
        if self._sealer is None:
            return
        if isinstance(effect, Seal):
            self._sealer.start(effect)
        else:
            self._sealer.stop()

    def _on_timer(self, name: str) -> None:
        del self._timers[name]
        if (busy := self._busy_links()) or self._reported_unsent:
            self._report_unsent()
        # Name the peers whose frames are still queued here or in transit, since the awaited answer may be among them.
        self._handle_event(Fired(self.now(), name, self.scheduler.peers_with_backlog(), busy))

    def _report_unsent(self) -> None:
        if (unsent := self._unsent()) != self._reported_unsent:
            self._reported_unsent = unsent
            self._handle_event(Unsent(self.now(), unsent))

    def _on_sealed(self, header: Header) -> None:
        self._handle_event(NonceFound(self.now(), header))

    def _on_parcel(self, peer: bytes, parcel: Parcel) -> float:
        """Deliver a parcel; return its credit, the CPU seconds that are not charged to the peer's budget.

        The credit is infinite if the parcel moves the head, or answers a request with new data.
        """
        before = self._useful_totals()
        self.received[parcel.kind] += 1
        self.received_bytes[parcel.kind] += parcel.size
        effects = self._handle_event(Delivered(self.now(), peer, parcel))
        after = self._useful_totals()
        if after.answers > before.answers:
            return math.inf  # an answer with new headers or bodies; it does not count towards `usefulness`
        new_transactions = after.transactions - before.transactions
        credit_s = math.inf if NewHead in map(type, effects) else new_transactions * TRANSACTION_CREDIT_S
        if credit_s:
            # Reinserting moves the peer to the end, as the most recently useful.
            self._useful_frames[peer] = self._useful_frames.pop(peer, 0) + 1
            if len(self._useful_frames) > RATED_PEERS_MAX:
                del self._useful_frames[next(iter(self._useful_frames))]
        # A validator has no budget, so its credit only keeps the health checks from taking it for a flooder.
        return math.inf if after.explained > before.explained and self.is_validator(peer) else credit_s

    # -- ValuesPeers: what the transport asks about peers

    def is_validator(self, peer: bytes) -> bool:
        """Return whether consensus needs this peer."""
        return self._rater is not None and self._rater.is_needed(peer)

    def usefulness(self, peer: bytes) -> int:
        """Return how many useful frames the peer has sent."""
        return self._useful_frames.get(peer, 0)

    # -- PeerView: what the frame scheduler asks about peers

    def network(self, peer: bytes) -> str:
        """Return the IP network whose CPU budget the peer uses; "" for a validator, or if the node rates no peers."""
        if self._rater is None or self._rater.is_needed(peer):
            return ""
        located = self.transport.network(peer) if isinstance(self.transport, LocatesPeers) else ""
        return located or peer.hex()  # a peer with an unknown address counts as a network of its own

    def refuses(self, peer: bytes, frame: bytes) -> str:
        """Return why a frame is refused unread, or an empty string."""
        return self._rater.refuses(peer, frame) if self._rater is not None else ""

    def _on_refused_frame(self, peer: bytes, reason: str, frame: bytes = b"") -> None:
        self.faults[reason] += 1
        is_excused = self._outdated.excuses(peer, reason)  # a newer release may send transactions unknown to ours
        self._handle_event(Misbehaved(self.now(), peer, "newer-rules" if is_excused else reason, frame[:1], len(frame)))

    @property
    def _disk_hangs(self) -> bool:
        """Whether the database's running fsync is overdue.

        The node then takes no transactions, since a sole validator would finalise them by votes that are not on disk.
        """
        return self.effects.sync_age * SECOND >= SYNC_HANGS  # the age is in seconds, and the limit in ns

    def _submit(self, transactions: Sequence[Transaction]) -> list[Refused | None]:
        """Give clients' transactions to the node. Return each one's refusal, or None if it was accepted."""
        if not self._alive:
            return [Refused("node-stopping", "the node is stopping") for _ in transactions]
        if self.watch.facts.is_replaced:
            # Another machine has taken over this validator. The reason "node-stopping" makes wallets keep the
            # transaction, which an earlier attempt may have delivered.
            why = "this node is replaced and has left the network; send the transaction to another node"
            return [Refused("node-stopping", why) for _ in transactions]
        if self._disk_hangs:
            why = "the disk of this node hangs; repeat the request when it has recovered, or send it to another node"
            return [Refused("node-stopping", why) for _ in transactions]
        self._report_unsent()
        submit = self.node.submit_many if isinstance(self.node, AcceptsBatches) else self._submit_singly
        try:
            effects, refusals = submit(self.now(), transactions)
        except Exception as error:
            self._fail(error)
            return [Refused("node-failed", "the node has stopped") for _ in transactions]
        self.apply_effects(effects)
        return refusals

    def _submit_singly(
        self, now: int, transactions: Sequence[Transaction]
    ) -> tuple[tuple[HostEffect, ...], list[Refused | None]]:
        effects: list[HostEffect] = []
        refusals: list[Refused | None] = []
        for transaction in transactions:
            try:
                effects += self.node.submit(now, transaction)
                refusals.append(None)
            except Refused as refusal:
                refusals.append(refusal)
        return tuple(effects), refusals

    # -- effects out

    def _execute_queued(self, effect: HostEffect) -> None:
        self._queued_handlers[type(effect)](effect)

    def _transmit(self, effect: Transmit) -> None:
        self.transport.send(effect.peers, effect.lane, effect.frame, effect.kind)

    def _drop(self, effect: Drop) -> None:
        _log.warning("peer-dropped", peer=effect.peer.hex()[:16], reason=effect.reason, ban_s=effect.ban // SECOND)
        self.transport.drop(effect.peer, effect.reason, effect.ban)

    def _publish_final(self, effect: NewFinal) -> None:
        self._finals_queued -= 1
        self.notices.publish(effect)

    def _publish_head(self, effect: NewHead) -> None:
        self.notices.publish(effect)
        if not effect.added:
            return
        head, gate = effect.added[-1], self.node.gate
        # The node sets the gate's `ceiling`, above which votes are not verified, only while it is far behind.
        is_far_behind = isinstance(gate, NodeGate) and gate.ceiling is not None
        if effect.removed or not is_far_behind or head.number % FETCHED_HEADS_PER_LINE == 0:
            _log.info("new-head", number=head.number, hash=head.hash.hex()[:16], removed=len(effect.removed))

    def _publish_accepted(self, effect: Accepted) -> None:
        self.accepted += 1
        self.notices.publish(effect)

    def _publish_log_event(self, effect: Noted) -> None:
        self.noted[effect.what] += 1
        # `what` is logged as the event's name, so a detail called "event" would clash with it.
        _log.info(effect.what, **{key: value for key, value in effect.detail.items() if key != "event"})
        self.notices.publish(effect)

    # -- failures

    def _fail(self, error: BaseException) -> None:
        """Give the node no more events, since its state cannot be trusted, and wake `wait`. Reports the first error."""
        is_first, self.failure = self.failure is None, self.failure or error
        self._alive = False
        self._ended.set()
        if is_first:
            self.watch.fail(error)
            _log.critical("node-failed", error=str(error), kind=type(error).__name__, exc_info=traceback_of(error))
            if isinstance(error, SelfCheckFailed) and self.settings.data_dir is not None:
                record_failure(self.settings.data_dir, error)

    async def _run_periodic_checks(self) -> None:
        """Measure the event loop's lag periodically, and run the checks of health and clock."""
        loop = asyncio.get_running_loop()
        while True:
            slept_at = loop.time()
            await asyncio.sleep(LAG_INTERVAL_SECONDS)
            self.loop_lag_seconds = max(0.0, loop.time() - slept_at - LAG_INTERVAL_SECONDS)
            self.watch.record_lag(self.loop_lag_seconds)
            self.watch.check()
            if self.watch.facts.is_replaced:
                # Another machine now runs this validator's key. A link to this node would displace a link to that one.
                await self.transport.stop()
            self._report_clock_lead()
            if self.loop_lag_seconds > LAG_SECONDS_NOTABLE:
                _log.warning("slow-loop", lag_ms=round(self.loop_lag_seconds * 1000))
