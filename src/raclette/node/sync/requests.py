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

Answers may be slow only because they share this node's own link, which can even make a peer look silent. Asking again
would slow them all. So while a peer that is asked for bodies is moving, all requests for bodies are judged by one
*lag*. It grows with each tick, and falls by `unheard_ticks` for each full answer's worth of new bodies. The requests
are *excused* as long as one unfinished answer from each of their peers explains the lag. Other bodies can keep
the lag low while a peer withholds one, so a request also loses its excuse once it is *overdue*: one of its bodies was
first requested, from whichever peer, longer ago than all answers that can share the link would take.

Peers are node ids, and times are in nanoseconds.
"""

from collections import OrderedDict
from collections.abc import Callable, Container
from dataclasses import dataclass
from typing import TypeAlias

from raclette.engine.effects import SetTimer
from raclette.node.host import FRAME_BYTES_MAX
from raclette.node.sync.effects import Penalise, SyncEffect
from raclette.node.sync.header_download import HeaderDownload
from raclette.node.sync.limits import SyncLimits
from raclette.node.sync.messages import ANSWER_BYTES_MAX
from raclette.node.sync.peers import SyncPeer
from raclette.primitives.slow_links import time_to_carry

Effects: TypeAlias = tuple[SyncEffect, ...]

# The timer whose firing is one tick.
TICK_TIMER = "listen"
# The most expired requests that are remembered, so that their late answers can still be used.
LATE_MAX = 256
# Most former peers whose outstanding answers are remembered.
GONE_MAX = 1_024
# The longest time (ns) for which a busy link postpones a deadline: what the slowest link needs for the largest frame.
MOVING_TIME_MAX = time_to_carry(FRAME_BYTES_MAX)
# The most peers whose unfinished answers explain a lag. This bounds the excuse that liars can earn together.
SHARING_PEERS_MAX = 4


@dataclass(slots=True)
class Request:
    """A request for headers or, if `download` is None, for the bodies with these `hashes`.

    `download` is the state of the header chain being followed. `locator` lists our block hashes after which the peer
    may begin its headers. A request for bodies has no locator.
    """

    peer: bytes
    download: HeaderDownload | None
    hashes: tuple[bytes, ...]
    locator: tuple[bytes, ...]
    asked: int  # when it was sent (ns)
    patience: int  # its deadline as a multiple of `limits.deadline`; above 1 if the peer has answered late before
    ticks: int  # counts down to expiry
    unheard: int  # its allowance: how many more ticks are ignored if the peer is unheard or moving
    first_asked: int  # the tick at which one of its bodies was first requested, perhaps from another peer
    waited: int = 0  # counts up to overtaking: all its ticks except those that the allowance covered
    late: bool = False  # it has moved from `Requests._open` to `Requests._late`
    overtaken: bool = False  # why it is late: True if overtaken, False if expired


class Requests:
    """The connected (*linked*) `peers` and their requests; the length is the number of open requests.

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
        self.ticks = 0  # the number of ticks so far
        # The peers with open or recent late requests for bodies at the last tick, if one of them was moving.
        self._sharing: set[bytes] = set()
        # Their lag (ns). Sync clears it only when no block is missing, so that liars cannot take turns to renew it.
        self.lag = 0
        # The time (ns) that a full answer may take.
        self._answer_time = limits.unheard_ticks * limits.tick
        # The ticks after which a request is overdue: a full answer for each request that the sharing peers can have.
        self._overdue_ticks = limits.unheard_ticks * SHARING_PEERS_MAX * limits.requests_per_peer

    def __len__(self) -> int:
        return len(self._open)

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
        hashes: tuple[bytes, ...],
        locator: tuple[bytes, ...] = (),
        first_asked: int = 0,
    ) -> int:
        """Register a request and return its number; the caller sends it. `first_asked` matters only for bodies."""
        number = self._next_number
        self._next_number += 1
        state = self.peers[peer]
        # One tick is added, since the current one is already partly over.
        ticks = state.patience * (self._limits.deadline // self._limits.tick) + 1
        self._open[number] = Request(
            peer, download, hashes, locator, now, state.patience, ticks, self._limits.unheard_ticks, first_asked
        )
        state.requests += 1  # counts only open requests, while `owed` also counts closed but unanswered ones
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
        # `bodies` says that the answer has bodies, not headers. Only a request without a `download` asks for bodies.
        if request is None or request.peer != peer or (request.download is None) != bodies:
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

    def count_new_bodies(self, peer: bytes, size: int) -> None:
        """Lower the lag for `size` bytes of checked bodies that were missing, if their peer shares that lag."""
        if peer in self._sharing:
            self.lag = max(0, self.lag - size * self._answer_time // ANSWER_BYTES_MAX)

    def close(self, number: int) -> None:
        """Remove an open request, which frees its peer for another. What the peer owes does not change."""
        request = self._open.pop(number)
        state = self.peers.get(request.peer)
        if state is not None:  # `unlink` removes the peer before it closes the requests
            state.requests -= 1

    def drop(self, download: HeaderDownload) -> None:
        """Close the download's open request, if any. `download.request` is its number, or None."""
        if download.request in self._open:
            self.close(download.request)
        download.request = None

    def tick(self, now: int, unheard: Container[bytes], moving: Container[bytes] = ()) -> list[Request]:
        """Advance deadlines by one tick, except for peers in `unheard` or `moving`; return the expired requests."""
        self._tick_scheduled = False
        self.ticks += 1
        # A late answer fills the link too. An old request does not count, since its answer may never come.
        recent = (late for late in self._late.values() if now - late.asked < self._answer_time * SHARING_PEERS_MAX)
        asked = {request.peer for request in (*self._open.values(), *recent) if request.hashes}
        self._sharing = asked if any(peer in moving for peer in asked) else set()
        self.lag += self._limits.tick if self._sharing else 0
        expired: list[Request] = []
        for number, request in list(self._open.items()):
            is_moving = request.peer in moving
            # Ignore this tick altogether while the request's allowance, `request.unheard`, lasts.
            if (is_moving or request.peer in unheard) and request.unheard:
                request.unheard -= 1
                continue
            request.waited += 1
            # A busy link still postpones the deadline, but `waited` now grows, so the peer counts as slow.
            if (is_moving or self._is_excused(request)) and request.waited * self._limits.tick <= MOVING_TIME_MAX:
                continue
            request.ticks -= 1
            if request.ticks <= 0:
                self.close(number)
                self._expire(now, number, request)
                expired.append(request)
        self._schedule_tick()
        return expired

    def _is_excused(self, request: Request) -> bool:
        """Return whether this node's own link may be what delays the bodies of this request."""
        explained_lag = self._answer_time * min(len(self._sharing), SHARING_PEERS_MAX)
        is_overdue = self.ticks - request.first_asked >= self._overdue_ticks
        return bool(request.hashes) and self.lag < explained_lag and not is_overdue

    def overtake(self, now: int, has_faster: Callable[[Request], bool]) -> list[Request]:
        """Close and return the requests that have waited `overtake_ticks` and that a faster peer could answer.

        The caller sends them again; a late answer is still used. Every peer that has kept a request waiting so long
        counts as slow for `slow_rest` nanoseconds, in which it is asked only if no faster peer is available.
        """
        waiting = [(number, sent) for number, sent in self._open.items() if sent.waited >= self._limits.overtake_ticks]
        for _, request in waiting:
            self.peers[request.peer].slow_until = now + self._limits.slow_rest
        overtaken = [(number, sent) for number, sent in waiting if not self._is_excused(sent) and has_faster(sent)]
        for number, request in overtaken:
            self.close(number)
            request.overtaken = True
            # The reason "stalled" is counted, but does not lower the peer's score.
            self.out.append(Penalise(request.peer, "stalled"))
            self._keep_late(number, request)
        return [request for _, request in overtaken]

    def _keep_late(self, number: int, request: Request) -> None:
        """Remember a closed request, so that `answered` still finds it."""
        request.late = True
        self._late[number] = request
        if len(self._late) > LATE_MAX:
            self._late.popitem(last=False)

    def _expire(self, now: int, number: int, request: Request) -> None:
        """Remember an expired request, back off from its peer, and halve the size of the next requests to it."""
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
