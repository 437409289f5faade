"""Scheduling of received frames through the node's gate, without blocking the event loop.

Decoding peers' messages (*frames*) and verifying their signatures takes CPU time, yet no flood may delay the votes. The
node's *gate* does that work: it *opens* a frame into a `Parcel` for the node, or raises `PeerFault`. This module
decides when, and on which thread.

Each frame arrives in a *lane*, its priority class: consensus, blocks or transactions. Order is kept per peer and lane
only, so votes do not wait behind the same peer's transactions. All CPU time of opening and delivering a frame counts
towards its sender's *share* (`time_shares`), also a validator's. A frame takes one of three routes:

1. At once, in `receive`, if its lane is idle, its sender is within its share, and the gate does not call it *heavy*
   (over about 0.1 ms of work).
2. In a *job*, which is a batch from one lane of one peer, or one slice of a large frame (`frame_opening`): `_schedule`,
   `_dispatch`, `_finish_job`. The next job is of the peer that has used the least time. Jobs run on worker threads if
   there are any.
3. In the *background*, if the sender's IP network (*network* below) has spent its CPU budget. The event loop gives
   such frames a fixed part of its time, round-robin among networks. Validators are *exempt* from budgets.

Two things can hold up an opened frame, and with it its lane: the *slow checks* of its transactions, such as
zero-knowledge proofs, and the *signature process*, which verifies the certificates of a long run of headers.

Worker threads run only `_run`. All of the scheduler's state belongs to the event loop.
"""

import asyncio
import math
import time
from collections import OrderedDict, deque
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from functools import partial
from itertools import cycle
from typing import NamedTuple, Protocol

from raclette.live.frame_opening import Faulty, FrameOpener, Opened, Opening
from raclette.live.peer_budget import BudgetLimits, PeerBudget
from raclette.live.peer_load import Load
from raclette.live.signature_process import SignatureProcess
from raclette.live.slow_checks import SlowChecks
from raclette.live.transport.contract import Transport
from raclette.node.host import TURNS, Gate, Lane, Parcel, SplitsFrames
from raclette.node.peers.time_shares import TimeShares
from raclette.primitives.signing import Verifier
from raclette.primitives.units import KIBIBYTE, MEBIBYTE

# The most bytes that one peer may have queued in all lanes: a little more than two of the largest frames. The number of
# frames is limited too, since small ones have overhead. Reading from the peer pauses above either limit, and resumes at
# half of both.
BACKLOG_BYTES_MAX = 8 * MEBIBYTE
BACKLOG_FRAMES_MAX = 4_096
# The size of one job: large enough to be worth the hand-over to a thread (about 100 us), and small enough that a vote
# gets its turn soon. A larger frame is opened in slices.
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
# A validator's budget for work outside the lanes. The burst covers the addresses of the largest validator set.
_VALIDATOR_LIMITS = BudgetLimits(network_burst=0.05, network_share=0.01, total_burst=math.inf)


@dataclass(slots=True, eq=False)
class _Queue:
    """One lane of one peer."""

    frames: deque[bytes] = field(default_factory=deque)
    opening: Opening | None = None  # the large frame that precedes `frames`, once its first slice is due
    is_busy: bool = False  # it waits for a thread, slow checks or the signature process

    @property
    def is_ready(self) -> bool:
        return not self.is_busy and (self.opening is not None or bool(self.frames))


@dataclass(slots=True, eq=False)
class _Backlog:
    """One peer's queued frames."""

    peer: bytes
    network: str  # the IP network that pays for the peer's CPU time; empty for a validator, which is exempt
    lanes: tuple[_Queue, ...] = field(default_factory=lambda: tuple(_Queue() for _ in Lane))
    # Yields the order in which to try the lanes: mostly consensus first, but sometimes another, so none starves.
    lane_orders: Iterator[tuple[Lane, ...]] = field(default_factory=lambda: cycle(TURNS))
    size: int = 0  # bytes in the lanes' `frames`
    count: int = 0  # frames in `lanes` or being processed
    seconds: float = 0.0  # the CPU time of its frames
    credited_s: float = 0.0  # the part of it that a credit has covered
    paused: bool = False  # the transport does not read from the peer
    gone: bool = False  # the peer has disconnected
    in_background: bool = False  # the background serves all its lanes, and no job is started for it
    # When `receive` last looked up `network`, by `time.monotonic`. Before the first look-up, `network` is empty too.
    looked_up: float = -math.inf

    @property
    def is_ready(self) -> bool:
        return any(queue.is_ready for queue in self.lanes)


class _Job(NamedTuple):
    """Work from one lane: these `frames`, or without any, the next slice of the lane's `opening`."""

    backlog: _Backlog
    queue: _Queue
    frames: list[bytes]


class PeerView(Protocol):
    """Information about peers that the frame scheduler needs."""

    def network(self, peer: bytes) -> str:
        """Return the network that the peer's processor time is charged to; empty if it is exempt."""

    def refuses(self, peer: bytes, frame: bytes) -> str:
        """Return why a frame is refused unread, or an empty string."""


class FrameScheduler:
    """Scheduler of all peers' frames. Its callbacks run on the event loop.

    `deliver(peer, parcel)` hands a parcel to the node. It returns a *credit*: the CPU seconds that the sender is not
    charged, because the content was useful. `report_fault(peer, reason, frame)` reports a bad frame.
    """

    def __init__(
        self,
        gate: Gate,
        verifier: Verifier,
        transport: Transport,
        deliver: Callable[[bytes, Parcel], float],
        report_fault: Callable[[bytes, str, bytes], None],
        peers: PeerView,
        *,
        threads: int,
        limits: BudgetLimits | None = None,
        slow: SlowChecks | None = None,
        signatures: SignatureProcess | None = None,
    ) -> None:
        """Use `threads` worker threads; with 0, the event loop opens one queued frame or slice per iteration.

        `signatures` is used only without threads. If `slow` is None, parcels are delivered without slow checks.
        """
        self._gate = gate
        self._slow = slow
        self._signatures = signatures
        # Some gates can `cut` a large frame into smaller frames, between which the loop can do other work.
        self._split_frame = gate.cut if isinstance(gate, SplitsFrames) else None
        self._opener = FrameOpener(gate, verifier, peers.refuses)
        self._transport = transport
        self._deliver = deliver
        self._report_fault = report_fault
        self._peers = peers
        self._budget = PeerBudget(limits or BudgetLimits(), time.monotonic)
        self._validator_budget = PeerBudget(_VALIDATOR_LIMITS, time.monotonic)
        # Network -> its backlogs in the background. The first network is next.
        self._background: OrderedDict[str, deque[_Backlog]] = OrderedDict()
        self._background_timer: asyncio.TimerHandle | None = None
        self._threads = threads
        self._executor = ThreadPoolExecutor(threads, "gate") if threads else None
        self._running_jobs = 0
        self._open_scheduled = False  # a call of `_open_next_on_loop` is pending
        self._suspended = False  # see `hold`
        self._backlogs: dict[bytes, _Backlog] = {}
        self._departed: dict[bytes, _Backlog] = {}  # of unlinked validators, so that reconnecting hides no load
        # Has the peers that wait for a job. A peer stays there if its lanes become busy or it moves to the background;
        # `_next_job` skips it then.
        self._shares = TimeShares()
        # Called with the CPU time of each job, for metrics.
        self.observe_job_seconds: Callable[[float], None] = lambda seconds: None

    def receive(self, peer: bytes, lane: Lane, frame: bytes) -> None:
        """Open a received frame at once, or queue it."""
        backlog = self._backlogs.get(peer)
        if backlog is None:
            backlog = self._backlogs[peer] = _Backlog(peer, network="")
            if (earlier := self._departed.pop(peer, None)) is not None:
                backlog.seconds, backlog.credited_s = earlier.seconds, earlier.credited_s
        # Look up a new peer's network, and check from time to time that an exempt peer is still a validator.
        if not backlog.network and (now := time.monotonic()) - backlog.looked_up >= EXEMPTION_SECONDS:
            backlog.network, backlog.looked_up = self._peers.network(peer), now
        queue = backlog.lanes[lane]
        is_idle = not (queue.frames or queue.opening or queue.is_busy or self._suspended)
        is_light = is_idle and not self._gate.is_heavy(frame)
        if is_light and self._shares.may_skip_queue(peer) and not self._is_over_budget(backlog):
            started = time.thread_time()
            opened = self._opener.open(peer, frame)
            self._check_and_deliver(backlog, queue, [opened], started)
            return
        queue.frames.append(frame)
        backlog.size += len(frame)
        backlog.count += 1
        if not backlog.paused and (backlog.size > BACKLOG_BYTES_MAX or backlog.count > BACKLOG_FRAMES_MAX):
            backlog.paused = True
            self._transport.pause(peer)
        if len(queue.frames) == 1:  # a later frame gets its turn when the earlier ones are done
            self._schedule(backlog)
            self._dispatch()

    def do_within_budget(self, peer: bytes, work: Callable[[], None]) -> None:
        """Run `work` for a peer at once and charge its CPU time; skip it if the peer is over budget.

        Such work takes no turn, so even a validator has a budget for it, which no other peer can spend.
        """
        network = self._peers.network(peer)
        budget, account = (self._budget, network) if network else (self._validator_budget, peer.hex())
        if not budget.is_spent(account):
            started = time.thread_time()
            work()
            budget.charge(account, time.thread_time() - started)

    def forget(self, peer: bytes) -> None:
        """Discard a disconnected peer's frames."""
        backlog = self._backlogs.pop(peer, None)
        if backlog is not None:
            backlog.gone = True
            # A non-validator's id is free to replace, and its network's budget outlasts the link instead.
            self._shares.leave(peer, keeps_account=not backlog.network)
            if not backlog.network:
                self._departed[peer] = backlog
            for queue in backlog.lanes:
                queue.frames.clear()
                if queue.opening is not None and not queue.is_busy:  # a busy one is charged when its work ends
                    self._charge_network(backlog, queue.opening.seconds)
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

    def cpu_seconds(self) -> dict[bytes, Load]:
        """Return the time of opening and handling each peer's frames; for a non-validator, since it has connected."""
        backlogs = self._departed | self._backlogs
        return {peer: Load(one.seconds, one.seconds - one.credited_s) for peer, one in backlogs.items()}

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

    def _schedule(self, backlog: _Backlog) -> None:
        """Let the peer wait for its next job if it has one, in the background if its network is over budget."""
        if backlog.gone or backlog.in_background or not backlog.is_ready:
            return
        if self._is_over_budget(backlog):
            backlog.in_background = True
            self._background.setdefault(backlog.network, deque()).append(backlog)
            self._schedule_background(0)
        else:
            self._shares.wait(backlog.peer)

    def _dispatch(self) -> None:
        """Start a job on each free thread; without threads, schedule the next one on the loop."""
        if self._executor is None:
            if not self._open_scheduled and not self._suspended and self._shares.has_waiting:
                self._open_scheduled = True
                asyncio.get_running_loop().call_soon(self._open_next_on_loop)
            return
        while self._running_jobs < self._threads and (job := self._next_job(JOB_FRAMES)) is not None:
            job.queue.is_busy = True
            self._running_jobs += 1
            self._schedule(job.backlog)  # for its other lanes
            future = asyncio.get_running_loop().run_in_executor(self._executor, self._run, job)
            future.add_done_callback(partial(self._on_opened, job))

    def _next_job(self, frames_max: int) -> _Job | None:
        """Take a job of the peer that has used the least time; None if no lane is ready."""
        while self._shares.has_waiting and not self._suspended:
            backlog = self._backlogs[self._shares.take_next()]
            if self._is_over_budget(backlog):
                self._schedule(backlog)  # moves the peer to the background
            elif backlog.is_ready:
                return self._take_job(backlog, frames_max)
        return None

    def _take_job(self, backlog: _Backlog, frames_max: int) -> _Job:
        """Take a job from the most urgent lane of a peer that `is_ready`."""
        queue = next(backlog.lanes[lane] for lane in next(backlog.lane_orders) if backlog.lanes[lane].is_ready)
        frames: list[bytes] = []
        size, size_max = 0, (NON_VALIDATOR_JOB_BYTES if backlog.network else JOB_BYTES)
        while queue.opening is None and queue.frames and len(frames) < frames_max and size < size_max:
            if frames and len(queue.frames[0]) > JOB_BYTES:
                break
            frame = self._pop_frame(backlog, queue)
            if len(frame) > JOB_BYTES:
                queue.opening = self._opener.begin(frame)
            else:
                frames.append(frame)
                size += len(frame)
        return _Job(backlog, queue, frames)

    def _pop_frame(self, backlog: _Backlog, queue: _Queue) -> bytes:
        """Take a lane's next frame. Of a non-validator's heavy frame, take the first piece and requeue the others."""
        frame = queue.frames.popleft()
        backlog.size -= len(frame)
        if not backlog.network or self._split_frame is None or not self._gate.is_heavy(frame):
            return frame
        started = time.thread_time()
        frame, *others = self._split_frame(frame)
        queue.frames.extendleft(reversed(others))
        backlog.size += sum(map(len, others))
        backlog.count += len(others)
        self._budget.charge(backlog.network, time.thread_time() - started)
        return frame

    def _run(self, job: _Job) -> tuple[list[Opened], float]:
        """Return the frames that the job has finished opening, and its CPU seconds."""
        started, peer = time.thread_time(), job.backlog.peer
        opened = [self._opener.open(peer, frame) for frame in job.frames]
        if job.queue.opening is not None and (last := self._opener.advance(peer, job.queue.opening)) is not None:
            opened.append(last)
        return opened, time.thread_time() - started

    def _open_next_on_loop(self) -> None:
        """Run one job. The claims of a long run of headers go to the signature process instead, if that is free."""
        self._open_scheduled = False
        job = self._next_job(frames_max=1)
        if job is None:
            return
        opening, process = job.queue.opening, self._signatures
        if opening and opening.parcel and opening.verifier.is_bulk and process is not None and process.is_free:
            job.queue.is_busy = True
            task = process.verify(opening.verifier.deferred)
            task.add_done_callback(partial(self._on_verified, job, opening.frame, opening.parcel))
            self._schedule(job.backlog)  # for its other lanes
            self._dispatch()
        else:
            self._finish_job(job, *self._run(job))

    def _on_verified(self, job: _Job, frame: bytes, parcel: Parcel, done: asyncio.Task[tuple[bool, float]]) -> None:
        """Finish a job of the signature process. `done` has whether all claims hold, and the CPU seconds."""
        job.queue.is_busy = False
        if not done.cancelled():
            is_valid, seconds = done.result()
            if job.backlog.gone and not is_valid:  # disconnecting spares the peer neither the charge nor the penalty
                self._report_fault(job.backlog.peer, "bad-signature", frame)
            self._finish_job(job, [parcel if is_valid else Faulty("bad-signature", frame)], seconds)

    def _on_opened(self, job: _Job, done: asyncio.Future[tuple[list[Opened], float]]) -> None:
        """Finish a worker thread's job. The result of `done` is that of `_run`."""
        self._running_jobs -= 1
        job.queue.is_busy = False
        if not done.cancelled():
            self._finish_job(job, *done.result())

    def _finish_job(self, job: _Job, opened: list[Opened], seconds: float) -> None:
        """Deliver the results of a job that took `seconds`, and schedule the next."""
        backlog, queue, _ = job
        self.observe_job_seconds(seconds)
        self._charge_share(backlog, seconds)
        if queue.opening is not None:
            # The network is charged for all slices together, when the credit for the frame is known.
            seconds = queue.opening.seconds = queue.opening.seconds + seconds
        if opened or backlog.gone:
            queue.opening = None
            self._check_and_deliver(backlog, queue, opened, time.thread_time(), seconds)
            self._deduct_finished(backlog, len(opened))
        self._schedule(backlog)
        self._dispatch()

    def _check_and_deliver(
        self, backlog: _Backlog, queue: _Queue, opened: list[Opened], started: float, earlier_s: float = 0.0
    ) -> None:
        """Deliver opened frames, after the slow checks of their transactions; the lane waits meanwhile.

        The peer's share is charged from `started`, a reading of `time.thread_time`. It has been charged for the
        `earlier_s` of opening the frames, which its network still owes.
        """
        slow, task = self._slow, None
        if slow is not None and not backlog.gone:
            task = slow.start(tx for item in opened if isinstance(item, Parcel) for tx in slow.txs_in(item))
        if task is None:  # nothing needs a slow check
            self._deliver_and_charge(backlog, opened, started, earlier_s)
            return
        seconds = time.thread_time() - started
        self._charge_share(backlog, seconds)
        queue.is_busy = True
        # To the caller these frames are finished, so count them anew until `_on_slow_checks_done`.
        backlog.count += len(opened)
        task.add_done_callback(partial(self._on_slow_checks_done, backlog, queue, opened, earlier_s + seconds))

    def _on_slow_checks_done(
        self, backlog: _Backlog, queue: _Queue, opened: list[Opened], earlier_s: float, done: asyncio.Task[float]
    ) -> None:
        """Deliver frames whose slow checks have ended. The result of `done` is the checks' CPU seconds."""
        queue.is_busy = False
        if not done.cancelled():
            self._charge_share(backlog, done.result())
            self._deliver_and_charge(backlog, opened, time.thread_time(), earlier_s + done.result())
            self._deduct_finished(backlog, len(opened))
            self._schedule(backlog)
            self._dispatch()

    def _deduct_finished(self, backlog: _Backlog, count: int) -> None:
        """Deduct `count` finished frames, and resume reading from the peer once its backlog is down to half."""
        backlog.count -= count
        is_half_empty = backlog.size <= BACKLOG_BYTES_MAX // 2 and backlog.count <= BACKLOG_FRAMES_MAX // 2
        if backlog.paused and is_half_empty and not backlog.gone:
            backlog.paused = False
            self._transport.resume(backlog.peer)

    def _deliver_and_charge(self, backlog: _Backlog, opened: list[Opened], started: float, earlier_s: float) -> None:
        """Deliver opened frames, and charge their sender as `_check_and_deliver` says. Credit spares only a network."""
        credit_s = 0.0
        for item in opened:
            if backlog.gone:
                break  # it still pays for the work
            if isinstance(item, Faulty):
                self._report_fault(backlog.peer, item.reason, item.frame)
            else:
                credit_s += self._deliver(backlog.peer, item)
        seconds = time.thread_time() - started
        self._charge_share(backlog, seconds)
        backlog.credited_s += min(credit_s, earlier_s + seconds)
        if backlog.network:
            self._charge_network(backlog, earlier_s + seconds - credit_s)

    def _charge_share(self, backlog: _Backlog, seconds: float) -> None:
        backlog.seconds += seconds
        if not (backlog.gone and backlog.network):  # `forget` has closed such an account
            self._shares.charge(backlog.peer, seconds)

    def _charge_network(self, backlog: _Backlog, seconds: float) -> None:
        if backlog.network and not backlog.in_background and seconds > 0:  # the background is throttled instead
            self._budget.charge(backlog.network, seconds)

    # The background

    def _is_over_budget(self, backlog: _Backlog) -> bool:
        """Return whether the peer's frames belong in the background. A new validator becomes exempt here instead."""
        if backlog.in_background:
            return True
        if not backlog.network or not self._budget.is_spent(backlog.network):
            return False
        backlog.network = self._peers.network(backlog.peer)  # it may have become a validator
        return bool(backlog.network)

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
        """Run one job of a network's next peer.

        The peer leaves the background if it has no more frames, its network is within budget again, or it is exempt.
        """
        backlog = waiting.popleft()
        if backlog.is_ready:
            job = self._take_job(backlog, frames_max=1)
            self._finish_job(job, *self._run(job))
        if backlog.gone:
            return
        if backlog.is_ready and self._budget.is_spent(backlog.network):
            if self._peers.network(backlog.peer):
                waiting.append(backlog)
                return
            backlog.network = ""  # it has become a validator
        backlog.in_background = False
        self._schedule(backlog)
