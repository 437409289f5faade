"""Open requests of block synchronisation, for headers or bodies, and their deadlines.

A node that catches up must not wait long for a slow peer, nor blame a peer for its own load. `machine.Sync` chooses and
sends the requests; this module does the bookkeeping. A request stays *open* until it is answered, is no longer needed,
or becomes *late* in one of two ways. Sync may then ask another peer, but still uses a late answer.

- It *expires* at its deadline (`tick`).
- It is *overtaken* earlier, because a faster peer is available (`overtake`).

Whatever becomes of a request, the peer *owes* one answer to it. An answer that is not owed is penalised, since decoding
costs far more than sending. So for each answer, sync calls `count_answer` first, and then `answered`.

Deadlines count timer *ticks*, not clock time, so a suspension of this process is one tick however long it lasts.
Within limits, no tick counts against a peer that is:

- *unheard*: messages from it have arrived, but still wait for decoding and verification here;
- *moving*: its link is busy with a transfer.

Answers share this node's own link, which can starve a connection until it looks silent. So a request for bodies is
overtaken only by an idle peer, which suggests spare capacity, and does not expire while other bodies arrive.

Peers are node ids, and times are in nanoseconds.
"""

from collections import OrderedDict
from collections.abc import Callable, Collection, Container, Iterator, Mapping
from dataclasses import dataclass

from raclette.engine.effects import SetTimer
from raclette.node.host import FRAME_BYTES_MAX
from raclette.node.sync.effects import Penalise, SyncEffect
from raclette.node.sync.header_download import HeaderDownload
from raclette.node.sync.limits import SyncLimits
from raclette.node.sync.peers import SyncPeer
from raclette.primitives.slow_links import time_to_carry

type Effects = tuple[SyncEffect, ...]

# The timer whose firing is one tick.
TICK_TIMER = "listen"
# The most expired requests that are remembered, so that their late answers can still be used.
LATE_MAX = 256
# Most former peers whose outstanding answers are remembered.
GONE_MAX = 1_024
# The longest time (ns) for which a busy link postpones a deadline: what the slowest link needs for the largest frame.
MOVING_TIME_MAX = time_to_carry(FRAME_BYTES_MAX)


@dataclass(slots=True)
class Request:
    """A request for the bodies with these `hashes` or, without any, for headers.

    `download` is the state of the header chain being followed; None for the queue's bodies. `locator` lists our block
    hashes after which the peer may begin its headers. A request for bodies has no locator.
    """

    peer: bytes
    download: HeaderDownload | None
    hashes: Mapping[bytes, int]  # with each body's gas
    locator: tuple[bytes, ...]
    asked: int  # when it was sent (ns)
    patience: int  # its deadline as a multiple of `limits.deadline`; above 1 if the peer has answered late before
    ticks: int  # counts down to expiry
    unheard: int  # its allowance: how many more ticks are ignored if the peer is unheard or moving
    waited: int = 0  # counts up to overtaking: all its ticks except those that the allowance covered
    late: bool = False  # it has moved from `Requests._open` to `Requests._late`
    overtaken: bool = False  # why it is late: True if overtaken, False if expired

    @property
    def is_for_fetch(self) -> bool:
        """Whether it belongs to a fetch. It is then never overtaken, and its expiry ends the fetch."""
        return self.download is not None and bool(self.download.target)


class Requests:
    """The connected (*linked*) `peers` and their requests; the length and the iterator cover the open ones.

    The peer of every open or late request is in `peers`. Nothing here does I/O: timers and penalties are appended to
    `out` as effects, which sync hands to the node at the end of the event (`take_effects`).
    """

    def __init__(self, limits: SyncLimits) -> None:
        self.peers: dict[bytes, SyncPeer] = {}
        self.out: list[SyncEffect] = []
        self._limits = limits
        # Open and late requests by their number, which an answer repeats.
        self._open: dict[int, Request] = {}
        self._late: OrderedDict[int, Request] = OrderedDict()
        # Disconnected peer -> answers that it owes, so that they cause no penalty if it reconnects. Oldest first.
        self._owed_by_disconnected: OrderedDict[bytes, int] = OrderedDict()
        self._next_number = 1
        self._tick_scheduled = False

    def __len__(self) -> int:
        return len(self._open)

    def __iter__(self) -> Iterator[Request]:
        return iter(self._open.values())

    def take_effects(self) -> Effects:
        """Return and clear the collected effects."""
        effects = tuple(self.out)
        self.out.clear()
        return effects

    def link(self, peer: bytes) -> None:
        """Add a peer. It may still answer requests made over an earlier link."""
        if peer not in self.peers:
            self.peers[peer] = SyncPeer(owed=self._owed_by_disconnected.pop(peer, 0))

    def open(
        self,
        now: int,
        peer: bytes,
        download: HeaderDownload | None,
        hashes: Mapping[bytes, int],
        locator: tuple[bytes, ...] = (),
    ) -> int:
        """Register a request and return its number; the caller sends it."""
        number = self._next_number
        self._next_number += 1
        state = self.peers[peer]
        ticks = self._limits.deadline // self._limits.tick
        # `Request.ticks` gets one tick extra, since the current one is already partly over. The last argument is the
        # allowance, `Request.unheard`.
        self._open[number] = Request(
            peer, download, hashes, locator, now, state.patience, state.patience * ticks + 1, self._limits.unheard_ticks
        )
        # The round trip counts towards neither the deadline nor overtaking.
        self._open[number].ticks += (in_transit := state.round_trip // self._limits.tick)
        self._open[number].waited = -in_transit
        state.requests += 1  # counts only open requests, while `owed` also counts closed but unanswered ones
        state.body_requests += bool(hashes)
        state.owed += 1
        self._schedule_tick()
        return number

    def _schedule_tick(self) -> None:
        """Set the one-shot tick timer, which all requests share, unless it is running or none is open."""
        if self._open and not self._tick_scheduled:
            self._tick_scheduled = True
            self.out.append(SetTimer(TICK_TIMER, self._limits.tick))

    def count_answer(self, peer: bytes) -> bool:
        """Count an answer; penalise the peer and return False if it owed none."""
        state = self.peers.get(peer)
        if state is not None and state.count_answer():
            return True
        self.out.append(Penalise(peer, "unasked-answer"))
        return False

    def answered(self, number: int, peer: bytes, *, bodies: bool) -> Request | None:
        """Close and return the peer's request with this number; None if it is forgotten or of another kind."""
        request = self._open.get(number) or self._late.get(number)
        # `bodies` says that the answer has bodies, not headers.
        if request is None or request.peer != peer or bool(request.hashes) != bodies:
            return None
        if request.late:
            del self._late[number]
            # Both calls reset the back-off, the pause in which a failing peer gets no requests. Only an expired request
            # shows that the deadline was too short, so only it raises the peer's `patience`.
            if request.overtaken:
                self.peers[peer].delivered()
            else:
                self.peers[peer].note_late_answer(request.patience, self._limits)
        else:
            self.close(number)
        return request

    def close(self, number: int) -> None:
        """Remove an open request, which frees its peer for another. What the peer owes does not change."""
        request = self._open.pop(number)
        state = self.peers.get(request.peer)
        if state is not None:  # `unlink` removes the peer before it closes the requests
            state.requests -= 1
            state.body_requests -= bool(request.hashes)

    def drop(self, download: HeaderDownload) -> None:
        """Close the download's open request, if any. `download.request` is its number, or None."""
        if download.request in self._open:
            self.close(download.request)
        download.request = None

    def tick(self, now: int, unheard: Container[bytes], moving: Collection[bytes] = ()) -> list[Request]:
        """Advance deadlines by one tick, except for peers in `unheard` or `moving`; return the expired requests."""
        self._tick_scheduled = False
        expired: list[Request] = []
        is_shared = any(one.hashes and one.peer in moving for one in (*self._open.values(), *self._late.values()))
        for number, request in list(self._open.items()):
            is_moving = request.peer in moving
            # Ignore this tick altogether while the request's allowance, `request.unheard`, lasts.
            if (is_moving or request.peer in unheard) and request.unheard:
                request.unheard -= 1
                continue
            request.waited += 1
            # A busy link still postpones the deadline, but `waited` now grows, so the request can be overtaken.
            if (is_moving or (request.hashes and is_shared)) and request.waited * self._limits.tick <= MOVING_TIME_MAX:
                continue
            request.ticks -= 1
            if request.ticks <= 0:
                self.close(number)
                self._expire(now, number, request)
                expired.append(request)
        self._schedule_tick()
        return expired

    def overtake(self, now: int, has_faster: Callable[[Request], bool]) -> Iterator[Request]:
        """Close and yield each request for which there is a faster peer. The caller sends it again before the next.

        A late answer is still used. A peer that is overtaken, or has kept a request waiting for `overtake_ticks`,
        counts as slow for `slow_rest` nanoseconds, in which it is asked only if no faster peer is available.
        """
        for request in self._open.values():
            if request.waited >= self._limits.overtake_ticks:
                self.peers[request.peer].slow_until = now + self._limits.slow_rest
        for number, request in list(self._open.items()):
            if number in self._open and has_faster(request):
                self.close(number)
                request.overtaken = True
                self.peers[request.peer].slow_until = now + self._limits.slow_rest
                # The reason "stalled" is counted, but does not lower the peer's score.
                self.out.append(Penalise(request.peer, "stalled"))
                self._keep_late(number, request)
                yield request

    def _keep_late(self, number: int, request: Request) -> None:
        """Remember a closed request, so that `answered` still finds it."""
        request.late = True
        self._late[number] = request
        if len(self._late) > LATE_MAX:
            self._late.popitem(last=False)

    def _expire(self, now: int, number: int, request: Request) -> None:
        """Remember an expired request, back off from its peer, and shrink the next requests to it."""
        self._keep_late(number, request)
        self.out.append(Penalise(request.peer, "stalled"))
        self.peers[request.peer].stalled(now, self._limits)

    def unlink(self, peer: bytes) -> list[Request] | None:
        """Remove a peer, forget its late requests, and close and return its open ones; None if it was not linked."""
        state = self.peers.pop(peer, None)
        if state is None:
            return None
        if state.owed:
            self._owed_by_disconnected[peer] = state.owed
            if len(self._owed_by_disconnected) > GONE_MAX:
                self._owed_by_disconnected.popitem(last=False)
        for number in [number for number, request in self._late.items() if request.peer == peer]:
            del self._late[number]
        lost = [(number, request) for number, request in self._open.items() if request.peer == peer]
        for number, _ in lost:
            self.close(number)
        return [request for _, request in lost]
