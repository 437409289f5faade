"""Scheduling of received frames through the node's gate, without blocking the event loop.

Decoding peers' messages (*frames*) and verifying their signatures takes CPU time, yet no flood may delay the votes. The
node's *gate* does that work: it *opens* a frame into a `Parcel` for the node, or raises `PeerFault`. This module
decides when, and on which thread.

Each frame arrives in a *lane*, its priority class: consensus, blocks or transactions. Order is kept per peer and lane
only, so votes do not wait behind the same peer's transactions. A frame takes one of three routes:

1. At once, in `receive`, if its lane is idle and the gate does not call it *heavy* (over about 0.1 ms of work).
2. In a *job*, a batch from one lane of one peer: `_schedule_lane`, `_dispatch`, `_finish_job`. Jobs run by lane
   priority and round-robin among peers, on worker threads if there are any.
3. In the *background*, if the sender's IP network (*network* below) has spent its CPU budget. The event loop gives
   such frames a fixed share of its time, round-robin among networks. Validators are *exempt* from budgets.

Two things can hold up an opened frame, and with it its lane: the *slow checks* of its transactions, such as
zero-knowledge proofs, and the *signature process*, which verifies the certificates of a long run of headers.

Worker threads run only `_open_all`. All of the scheduler's state belongs to the event loop.
"""

import asyncio
import math
import time
from collections import OrderedDict, deque
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from functools import partial
from itertools import cycle
from typing import Protocol, TypeAlias

from raclette.live.logs import Logger
from raclette.live.peer_budget import BudgetLimits, PeerBudget
from raclette.live.signature_process import SignatureProcess
from raclette.live.slow_checks import SlowChecks
from raclette.live.transport.contract import Transport
from raclette.node.host import TURNS, DeferringVerifier, Gate, Lane, Parcel, SplitsFrames
from raclette.primitives.errors import PeerFault
from raclette.primitives.signing import Verifier
from raclette.primitives.units import KIBIBYTE, MEBIBYTE

_log = Logger("gate")

# The most bytes that one peer may have queued in all lanes: a little more than two of the largest frames. The number of
# frames is limited too, since small ones have overhead. Reading from the peer pauses above either limit, and resumes at
# half of both.
BACKLOG_BYTES_MAX = 8 * MEBIBYTE
BACKLOG_FRAMES_MAX = 4_096
# The size of one job: large enough to be worth the hand-over to a thread (about 100 us), and small enough that a vote
# gets its turn soon.
JOB_BYTES = 32 * KIBIBYTE
JOB_FRAMES = 32
# Non-validators' jobs are smaller, since a job's results are delivered together, and votes wait meanwhile.
NON_VALIDATOR_JOB_BYTES = 4 * KIBIBYTE
# The event loop handles background frames for this long at a time, which hardly delays a vote. It always finishes the
# current frame, even if that takes longer.
BACKGROUND_SECONDS = 0.001
# The pause after a background turn grows with the turn's duration, of which at most this much counts. A longer turn
# means that the process was stalled.
BACKGROUND_SECONDS_MAX = 1.0
# Interval at which a peer's exemption is rechecked, since validators change.
EXEMPTION_SECONDS = 10.0

Opened: TypeAlias = Parcel | PeerFault


@dataclass(slots=True, eq=False)
class _Backlog:
    """One peer's queued frames by lane. `busy` lanes wait for a thread, slow checks or the signature process."""

    peer: bytes
    network: str  # the IP network that pays for the peer's CPU time; empty for a validator, which is exempt
    lanes: tuple[deque[bytes], ...] = field(default_factory=lambda: tuple(deque() for _ in Lane))
    busy: list[bool] = field(default_factory=lambda: [False for _ in Lane])
    size: int = 0  # bytes in `lanes`
    count: int = 0  # frames in `lanes` or being processed
    paused: bool = False  # the transport does not read from the peer
    gone: bool = False  # the peer has disconnected
    in_background: bool = False  # the background serves all its lanes, and no job is started for it
    # When `receive` last looked up `network`, by `time.monotonic`. Before the first look-up, `network` is empty too.
    looked_up: float = -math.inf


class PeerView(Protocol):
    """Information about peers that the frame scheduler needs."""

    def network(self, peer: bytes) -> str:
        """Return the network that the peer's processor time is charged to; empty if it is exempt."""

    def refuses(self, peer: bytes, frame: bytes) -> str:
        """Return why a frame is refused unread, or an empty string."""


class FrameScheduler:
    """Scheduler of all peers' frames. Its callbacks run on the event loop.

    `deliver(peer, parcel)` hands a parcel to the node. It returns a *credit*: the CPU seconds that the sender is not
    charged, because the content was useful. `report_fault(peer, reason)` reports a bad frame.
    """

    def __init__(
        self,
        gate: Gate,
        verifier: Verifier,
        transport: Transport,
        deliver: Callable[[bytes, Parcel], float],
        report_fault: Callable[[bytes, str], None],
        peers: PeerView,
        *,
        threads: int,
        limits: BudgetLimits | None = None,
        slow: SlowChecks | None = None,
        signatures: SignatureProcess | None = None,
    ) -> None:
        """Use `threads` worker threads; with 0, the event loop opens one queued frame per iteration.

        `signatures` is used only without threads. If `slow` is None, parcels are delivered without slow checks.
        """
        self._gate = gate
        self._slow = slow
        self._signatures = signatures
        # Some gates can `cut` a large frame into smaller frames, between which the loop can do other work.
        self._split_frame = gate.cut if isinstance(gate, SplitsFrames) else None
        self._verifier = verifier
        self._transport = transport
        self._deliver = deliver
        self._report_fault = report_fault
        self._peers = peers
        self._budget = PeerBudget(limits or BudgetLimits(), time.monotonic)
        # Network -> its backlogs in the background. The first network is next.
        self._background: OrderedDict[str, deque[_Backlog]] = OrderedDict()
        self._background_timer: asyncio.TimerHandle | None = None
        self._threads = threads
        self._executor = ThreadPoolExecutor(threads, "gate") if threads else None
        self._running_jobs = 0
        self._open_scheduled = False  # a call of `_open_next_on_loop` is pending
        self._suspended = False  # see `hold`
        self._backlogs: dict[bytes, _Backlog] = {}
        # For each lane, the backlogs that wait for a job, next first. An entry stays if its lane becomes empty or
        # busy, or its peer moves to the background; `_next_job` skips it then.
        self._awaiting_job: tuple[deque[_Backlog], ...] = tuple(deque() for _ in Lane)
        # Yields the order in which to try the lanes: mostly consensus first, but sometimes another, so none starves.
        self._lane_orders = cycle(TURNS)
        # Called with the CPU time of each job, for metrics.
        self.observe_job_seconds: Callable[[float], None] = lambda seconds: None

    def receive(self, peer: bytes, lane: Lane, frame: bytes) -> None:
        """Open a received frame at once, or queue it."""
        backlog = self._backlogs.get(peer)
        if backlog is None:
            backlog = self._backlogs[peer] = _Backlog(peer, network="")
        # Look up a new peer's network, and check from time to time that an exempt peer is still a validator.
        if not backlog.network and (now := time.monotonic()) - backlog.looked_up >= EXEMPTION_SECONDS:
            backlog.network, backlog.looked_up = self._peers.network(peer), now
        queue = backlog.lanes[lane]
        is_idle = not queue and not backlog.busy[lane] and not self._suspended
        # The fast path: open a light frame at once if nothing is queued before it.
        if is_idle and not self._gate.is_heavy(frame) and not self._is_over_budget(backlog):
            if backlog.network:  # not a validator, so its time is measured and charged
                self._open_and_deliver(backlog, lane, [frame])
            elif isinstance(item := self._open(peer, frame), PeerFault) or (self._slow and self._slow.txs_in(item)):
                # A validator's frame that is faulty, or has transactions that may need slow checks.
                self._check_and_deliver(backlog, lane, [item], seconds=0.0)
            else:  # the usual case, a validator's vote, needs neither slow checks nor a time measurement
                self._deliver(peer, item)
            return
        queue.append(frame)
        backlog.size += len(frame)
        backlog.count += 1
        if not backlog.paused and (backlog.size > BACKLOG_BYTES_MAX or backlog.count > BACKLOG_FRAMES_MAX):
            backlog.paused = True
            self._transport.pause(peer)
        # Only an idle lane needs scheduling. Any other gets its turn when its earlier frames are done.
        if len(queue) == 1 and not backlog.busy[lane] and not backlog.in_background:
            self._schedule_lane(backlog, lane)
            self._dispatch()

    def do_within_budget(self, peer: bytes, work: Callable[[], None]) -> None:
        """Run `work` for a peer at once and charge its CPU time; skip it if the peer's network is over budget."""
        network = self._peers.network(peer)
        if network and self._budget.is_spent(network):
            return
        started = time.thread_time()
        work()
        if network:
            self._budget.charge(network, time.thread_time() - started)

    def forget(self, peer: bytes) -> None:
        """Discard a disconnected peer's frames."""
        backlog = self._backlogs.pop(peer, None)
        if backlog is not None:
            backlog.gone = True
            for queue in backlog.lanes:
                queue.clear()
            waiting = self._background.get(backlog.network)
            if waiting is not None and backlog in waiting:
                waiting.remove(backlog)

    def hold(self, held: bool) -> None:
        """Stop or resume opening frames, as back-pressure from the node's output. Work under way is still delivered."""
        self._suspended = held
        if not held:
            self._dispatch()
            self._schedule_background(0)

    @property
    def backlog_frames(self) -> int:
        """The number of frames that are queued or being processed."""
        return sum(backlog.count for backlog in self._backlogs.values())

    def peers_with_backlog(self) -> frozenset[bytes]:
        """Return the peers with queued frames."""
        return frozenset(peer for peer, backlog in self._backlogs.items() if backlog.count)

    def close(self) -> None:
        """Discard all frames and stop the threads and the signature process."""
        self._suspended = True
        if self._background_timer is not None:
            self._background_timer.cancel()
        for peer in tuple(self._backlogs):
            self.forget(peer)
        if self._executor is not None:
            self._executor.shutdown(wait=False, cancel_futures=True)
        if self._signatures is not None:
            self._signatures.close()

    def _dispatch(self) -> None:
        """Start a job on each free thread; without threads, schedule the next frame on the loop."""
        if self._executor is None:
            if not self._open_scheduled and not self._suspended and any(self._awaiting_job):
                self._open_scheduled = True
                asyncio.get_running_loop().call_soon(self._open_next_on_loop)
            return
        while self._running_jobs < self._threads and not self._suspended:
            job = self._next_job(JOB_FRAMES)
            if job is None:
                return
            backlog, lane, frames = job
            backlog.busy[lane] = True
            self._running_jobs += 1
            future = asyncio.get_running_loop().run_in_executor(self._executor, self._open_all, backlog.peer, frames)
            future.add_done_callback(partial(self._on_opened, backlog, lane))

    def _next_job(self, frames_max: int) -> tuple[_Backlog, int, list[bytes]] | None:
        """Take the next job as (backlog, lane, frames); None if no lane is ready."""
        for lane in next(self._lane_orders):
            ready = self._awaiting_job[lane]
            while ready:
                backlog = ready.popleft()
                if backlog.in_background or backlog.busy[lane]:
                    continue
                if self._is_over_budget(backlog):
                    self._schedule_lane(backlog, lane)  # moves the peer to the background
                    continue
                queue = backlog.lanes[lane]
                frames: list[bytes] = []
                size, size_max = 0, (NON_VALIDATOR_JOB_BYTES if backlog.network else JOB_BYTES)
                while queue and len(frames) < frames_max and size < size_max:
                    frames.append(self._pop_frame(backlog, lane))
                    size += len(frames[-1])
                if frames:
                    return backlog, lane, frames
        return None

    def _pop_frame(self, backlog: _Backlog, lane: int) -> bytes:
        """Take a lane's next frame. Of a non-validator's heavy frame, take the first piece and requeue the others."""
        queue = backlog.lanes[lane]
        frame = queue.popleft()
        backlog.size -= len(frame)
        if not backlog.network or self._split_frame is None or not self._gate.is_heavy(frame):
            return frame
        started = time.thread_time()
        frame, *others = self._split_frame(frame)
        queue.extendleft(reversed(others))
        backlog.size += sum(map(len, others))
        backlog.count += len(others)
        self._budget.charge(backlog.network, time.thread_time() - started)
        return frame

    def _open_next_on_loop(self) -> None:
        """Open one queued frame. If the signature process is free, the gate may defer certificates to it."""
        self._open_scheduled = False
        job = self._next_job(frames_max=1) if not self._suspended else None
        if job is None:
            return
        backlog, lane, (frame,) = job
        process = self._signatures if self._signatures is not None and self._signatures.is_free else None
        # `deferring` lets the gate skip the certificates' signatures, and collects them in `deferred`. They must be
        # verified before the parcel is delivered.
        deferring, started = DeferringVerifier(self._verifier), time.thread_time()
        opened = self._open(backlog.peer, frame, deferring if process else None)
        seconds = time.thread_time() - started
        if process and deferring.deferred and isinstance(opened, Parcel):
            backlog.busy[lane] = True
            task = process.verify(deferring.deferred)
            task.add_done_callback(partial(self._on_verified, backlog, lane, opened, seconds))
            self._dispatch()
        else:
            self._finish_job(backlog, lane, [opened], seconds)

    def _on_verified(
        self, backlog: _Backlog, lane: int, parcel: Parcel, seconds: float, done: "asyncio.Task[tuple[bool, float]]"
    ) -> None:
        """Finish a frame whose deferred signatures are now checked. `seconds` is the CPU time of opening it.

        The result of `done` is whether all signatures are valid, and the CPU seconds of verifying them.
        """
        backlog.busy[lane] = False
        if done.cancelled():
            return
        is_valid, verify_s = done.result()
        if backlog.gone:  # disconnecting spares the peer neither the charge nor the penalty
            if backlog.network:
                self._budget.charge(backlog.network, seconds + verify_s)
            if not is_valid:
                self._report_fault(backlog.peer, "bad-signature")
        else:
            self._finish_job(backlog, lane, [parcel if is_valid else PeerFault("bad-signature")], seconds + verify_s)

    def _on_opened(self, backlog: _Backlog, lane: int, done: "asyncio.Future[tuple[list[Opened], float]]") -> None:
        """Finish a worker thread's job. The result of `done` is that of `_open_all`."""
        self._running_jobs -= 1
        backlog.busy[lane] = False
        if not done.cancelled():
            self._finish_job(backlog, lane, *done.result())

    def _finish_job(self, backlog: _Backlog, lane: int, opened: list[Opened], seconds: float) -> None:
        """Deliver the results of a job that took `seconds`, and schedule the next."""
        self.observe_job_seconds(seconds)
        self._check_and_deliver(backlog, lane, opened, seconds)
        self._advance_lane(backlog, lane, len(opened))

    def _open_and_deliver(self, backlog: _Backlog, lane: int, frames: list[bytes]) -> None:
        """Open frames and deliver them, on the loop."""
        opened, seconds = self._open_all(backlog.peer, frames)
        self._check_and_deliver(backlog, lane, opened, seconds)

    def _check_and_deliver(self, backlog: _Backlog, lane: int, opened: list[Opened], seconds: float) -> None:
        """Deliver opened frames, after the slow checks of their transactions; the lane waits meanwhile."""
        slow, task = self._slow, None
        if slow is not None and not backlog.gone:
            task = slow.start(tx for item in opened if isinstance(item, Parcel) for tx in slow.txs_in(item))
        if task is None:  # nothing needs a slow check
            self._deliver_and_charge(backlog, opened, seconds)
            return
        backlog.busy[lane] = True
        # To the caller these frames are finished, so count them anew until `_on_slow_checks_done`.
        backlog.count += len(opened)
        task.add_done_callback(partial(self._on_slow_checks_done, backlog, lane, opened, seconds))

    def _on_slow_checks_done(
        self, backlog: _Backlog, lane: int, opened: list[Opened], seconds: float, done: "asyncio.Task[float]"
    ) -> None:
        """Deliver frames whose slow checks have ended. The result of `done` is the checks' CPU seconds."""
        backlog.busy[lane] = False
        if not done.cancelled():
            self._deliver_and_charge(backlog, opened, seconds + done.result())
            self._advance_lane(backlog, lane, len(opened))

    def _advance_lane(self, backlog: _Backlog, lane: int, count: int) -> None:
        """Account for `count` finished frames of a lane and schedule the next."""
        self._deduct_finished(backlog, count)
        if backlog.lanes[lane] and not backlog.in_background:
            self._schedule_lane(backlog, lane)
        self._dispatch()

    def _deduct_finished(self, backlog: _Backlog, count: int) -> None:
        """Deduct `count` finished frames, and resume reading from the peer once its backlog is down to half."""
        backlog.count -= count
        is_half_empty = backlog.size <= BACKLOG_BYTES_MAX // 2 and backlog.count <= BACKLOG_FRAMES_MAX // 2
        if backlog.paused and is_half_empty and not backlog.gone:
            backlog.paused = False
            self._transport.resume(backlog.peer)

    def _deliver_and_charge(self, backlog: _Backlog, opened: list[Opened], seconds: float) -> None:
        """Deliver opened frames. Charge the sender the `seconds` of opening plus the node's time, less any credit."""
        started, credit_s = time.thread_time(), 0.0
        for item in opened:
            if backlog.gone:
                break  # its network still pays for the work
            if isinstance(item, PeerFault):
                self._report_fault(backlog.peer, item.reason)
            else:
                credit_s += self._deliver(backlog.peer, item)
        if backlog.network and not backlog.in_background:  # the background is throttled instead of charged
            seconds += time.thread_time() - started - credit_s
            if seconds > 0:
                self._budget.charge(backlog.network, seconds)

    def _open_all(self, peer: bytes, frames: list[bytes]) -> tuple[list[Opened], float]:
        """Return what the frames contain, and the seconds that it took."""
        started = time.thread_time()
        opened = [self._open(peer, frame) for frame in frames]
        return opened, time.thread_time() - started

    def _open(self, peer: bytes, frame: bytes, verifier: Verifier | None = None) -> Opened:
        try:
            reason = self._peers.refuses(peer, frame)
            return PeerFault(reason) if reason else self._gate.open(frame, verifier or self._verifier)
        except PeerFault as fault:
            return fault
        except Exception as error:  # the gate is pure: a bug in a decoder harms nothing but this frame
            _log.error("gate-bug", error=repr(error), frame=frame[:64].hex(), exc_info=error)
            return PeerFault("gate-bug", repr(error))

    # The background

    def _is_over_budget(self, backlog: _Backlog) -> bool:
        """Return whether the peer's frames belong in the background. A new validator becomes exempt here instead."""
        if backlog.in_background:
            return True
        if not backlog.network or not self._budget.is_spent(backlog.network):
            return False
        backlog.network = self._peers.network(backlog.peer)  # it may have become a validator
        return bool(backlog.network)

    def _schedule_lane(self, backlog: _Backlog, lane: int) -> None:
        """Schedule the lane's next frame, in the background if its network is over budget."""
        if not self._is_over_budget(backlog):
            self._awaiting_job[lane].append(backlog)
        elif not backlog.in_background:
            backlog.in_background = True
            self._background.setdefault(backlog.network, deque()).append(backlog)
            self._schedule_background(0)

    def _schedule_background(self, delay_s: float) -> None:
        if self._background and self._background_timer is None and not self._suspended:
            self._background_timer = asyncio.get_running_loop().call_later(delay_s, self._work_in_background)

    def _work_in_background(self) -> None:
        """Handle frames for BACKGROUND_SECONDS of wall time, then pause to keep to the background share."""
        self._background_timer = None
        started = time.perf_counter()
        seconds = 0.0
        while self._background and not self._suspended and seconds < BACKGROUND_SECONDS:
            network, waiting = self._background.popitem(last=False)
            if waiting:  # a network without peers drops out here
                self._background[network] = waiting  # moves the network to the end of the round
                self._serve_next_peer(waiting)
            seconds = time.perf_counter() - started
        share = self._budget.limits.background_share  # the fraction of wall time that the background may take
        # With a share of 0.1, for example, 1 ms of work is followed by a pause of 9 ms.
        self._schedule_background(min(seconds, BACKGROUND_SECONDS_MAX) * (1 - share) / share)
        self._dispatch()

    def _serve_next_peer(self, waiting: deque[_Backlog]) -> None:
        """Handle one frame of a network's next peer.

        The peer leaves the background if it has no more frames, its network is within budget again, or it is exempt.
        """
        backlog = waiting.popleft()
        due_lanes = [lane for lane in next(self._lane_orders) if backlog.lanes[lane] and not backlog.busy[lane]]
        if due_lanes:
            self._open_and_deliver(backlog, due_lanes[0], [self._pop_frame(backlog, due_lanes[0])])
            self._deduct_finished(backlog, 1)
        if backlog.gone:
            return
        if any(backlog.lanes) and self._budget.is_spent(backlog.network):
            if self._peers.network(backlog.peer):
                waiting.append(backlog)
                return
            backlog.network = ""  # it has become a validator
        backlog.in_background = False
        for lane in Lane:
            if backlog.lanes[lane] and not backlog.busy[lane]:
                self._awaiting_job[lane].append(backlog)
