"""Scheduling of sync's header downloads: which peers to follow, and how far.

One *main chase* follows a peer that claims a better head. *Fetches* follow a block (and its ancestors) that the engine
or an orphan needs, and move to another peer on failure. `HeaderCheck` validates the headers.

A main chase on a long branch that is still lighter than ours yields to other peers after `turn_headers` and resumes
later. Fetches start at our head, so far behind they would repeat the main chase; they are deferred then.
"""

from collections.abc import Callable

from raclette.engine.contract import ChainView, Engine
from raclette.engine.effects import SetTimer
from raclette.node.sync.effects import Ask, Penalise
from raclette.node.sync.header_download import HeaderDownload
from raclette.node.sync.limits import SyncLimits
from raclette.node.sync.messages import HEADERS_PER_REQUEST_MAX, GetHeaders
from raclette.node.sync.peers import SyncPeer
from raclette.node.sync.queue import BlockQueue
from raclette.node.sync.requests import Requests
from raclette.node.sync.serve import make_locator
from raclette.primitives.randomness import Random

PUT_OFF = "put-off"


class DownloadScheduler:
    """The active chases. Up to height `bare`, a crash may have left blocks without their certificates."""

    def __init__(
        self,
        chain: ChainView,
        engine: Engine,
        random: Random,
        total_weight: Callable[[], int],
        limits: SyncLimits,
        bare: int,
        queue: BlockQueue,
        requests: Requests,
    ) -> None:
        self.main: HeaderDownload | None = None
        self.fetches: dict[bytes, HeaderDownload] = {}
        # Deferred blocks, with the peer that named each.
        self.put_off: dict[bytes, bytes] = {}
        # Main chases between their turns, by peer.
        self.waiting: dict[bytes, HeaderDownload] = {}
        # The peer that had the last turn.
        self._last = b""
        self._pausing = False
        self._chain = chain
        self._engine = engine
        self._random = random
        self._total_weight = total_weight
        self._limits = limits
        self._bare = bare
        self._queue = queue
        self._requests = requests

    # Fetches

    def fetch(self, now: int, peer: bytes, block_hash: bytes) -> None:
        """Fetch the headers up to this block, from `peer` first. Ignored if in progress or beyond the limits."""
        if self._is_coming(block_hash) or block_hash in self.fetches or block_hash in self.put_off:
            return
        if len(self.put_off) + len(self.fetches) >= self._limits.fetches_max:
            self._forget_known()
        share = sum(1 for chase in self.fetches.values() if chase.owner == peer)
        share += sum(1 for owner in self.put_off.values() if owner == peer)
        if share >= self._limits.fetches_per_peer or len(self.put_off) + len(self.fetches) >= self._limits.fetches_max:
            return
        if self._has_room() and not self._is_resting(now, peer):
            self._begin(now, peer, block_hash)
        else:
            self._later(peer, block_hash)

    def _is_coming(self, block_hash: bytes) -> bool:
        return self._chain.header(block_hash) is not None or block_hash in self._queue

    def _is_resting(self, now: int, peer: bytes) -> bool:
        known = self._requests.peers.get(peer)
        return known is not None and known.rest_until > now

    def _has_room(self) -> bool:
        gap = self._limits.fetch_gap
        chases = [self.main] if self.main is not None else []
        far = len(self._queue) > gap or any(chase.taken > gap for chase in (*chases, *self.fetches.values()))
        return not far and len(self.fetches) < self._limits.fetches_at_once

    def _begin(self, now: int, peer: bytes, block_hash: bytes) -> None:
        chase = self.fetches[block_hash] = HeaderDownload(peer, block_hash, owner=peer)
        if peer in self._requests.peers:
            self._ask_headers(now, chase)
        else:
            self._try_other(now, chase)

    def _later(self, peer: bytes, block_hash: bytes) -> None:
        self.put_off[block_hash] = peer
        if not self._pausing:
            self._pausing = True
            self._requests.out.append(SetTimer(PUT_OFF, self._limits.fetch_pause))

    def _forget_known(self) -> None:
        for block_hash in [known for known in self.put_off if self._is_coming(known)]:
            del self.put_off[block_hash]

    def take_up(self, now: int, *, paused: bool = False) -> None:
        """Start deferred fetches if there is room and their peer is not backed off; after a pause, at least one."""
        if paused:
            self._pausing = False
        for block_hash, peer in list(self.put_off.items()):
            if not paused and not self._has_room():
                break
            if self._is_coming(block_hash):
                del self.put_off[block_hash]
            elif paused or not self._is_resting(now, peer):
                del self.put_off[block_hash]
                self._begin(now, peer, block_hash)
                paused = False
        if self.put_off and not self._pausing:
            self._pausing = True
            self._requests.out.append(SetTimer(PUT_OFF, self._limits.fetch_pause))

    def goes_on_from(self, block_hash: bytes) -> bool:
        """Return whether a long branch will continue from this block with its next span."""
        chases = (self.main, *self.waiting.values())
        return any(chase is not None and chase.fork is not None and chase.fork.hash == block_hash for chase in chases)

    # Answers

    def go_on(self, now: int, chase: HeaderDownload, useful: int, *, quickly: bool) -> None:
        """Continue or end a chase after an answer with `useful` headers."""
        if chase.target:
            self._after_fetch(now, chase, useful)
        else:
            self._after_main(now, chase, useful, quickly)

    def _after_main(self, now: int, chase: HeaderDownload, useful: int, quickly: bool) -> None:
        known = self._requests.peers[chase.peer]
        tip = chase.tip
        if useful:
            known.delivered()
        if useful and not chase.ended and tip is not None and tip.hash != known.head_hash:
            if self._is_over(now, chase) and chase.released:
                self.main, self._last = None, chase.peer  # the next one goes on from what is in the queue
            elif self._is_over(now, chase):
                self._wait(chase)
            elif quickly or not chase.released:
                self._continue(now, chase)
            else:
                self.main = None  # its headers are queued; any peer may continue from there
            return
        self.main = None
        if not chase.ended and (tip is None or not chase.released):
            # It claimed more than it showed.
            self._requests.out.append(Penalise(chase.peer, "claim-unproven"))
            known.failed(now, self._limits)
        if not useful or not chase.released:
            if self._chain.header(known.head_hash) is None:
                known.doubt_claim(now, self._limits)
            else:
                known.forget_claim()  # we have it by now

    def _is_over(self, now: int, chase: HeaderDownload) -> bool:
        """Return whether the main chase has used up its turn and another peer claims a better head."""
        has_many = not chase.released and chase.taken - chase.turn >= self._limits.turn_headers
        if not has_many and now - chase.turn_since < self._limits.turn_time:
            return False
        return any(peer != chase.peer for peer in self._better(now))

    def _better(self, now: int) -> list[bytes]:
        """Return the available peers that claim a better head; slow ones only if there is no other."""
        found = [p for p, known in self._requests.peers.items() if known.rest_until <= now and self.is_better(known)]
        return [peer for peer in found if self._requests.peers[peer].slow_until <= now] or found

    def able(self, now: int, chase: HeaderDownload) -> list[bytes]:
        """Return the peers that could take over the chase."""
        if not chase.target:
            return self._better(now) if chase is self.main else []
        return [p for p, known in self._requests.peers.items() if p not in chase.tried and known.rest_until <= now]

    def _wait(self, chase: HeaderDownload) -> None:
        """Suspend the main chase, keeping its weights, so that another gets a turn."""
        self.main, self._last = None, chase.peer
        if not chase.marks:
            chase.fold(self._limits.headers_max // 2)
        self.waiting[chase.peer] = chase
        if len(self.waiting) > self._limits.waiting_max:
            del self.waiting[min(self.waiting, key=lambda peer: self.waiting[peer].gain)]

    def _after_fetch(self, now: int, chase: HeaderDownload, useful: int) -> None:
        if self._is_coming(chase.target) or (chase.ended and chase.deep):
            self.fetches.pop(chase.target, None)
        elif useful and not chase.ended and chase.taken < self._limits.fetch_headers_max:
            self._continue(now, chase)
        else:
            if chase.lost:
                # All that it has is built on what lost, and will be for a while.
                self._requests.peers[chase.peer].failed(now, self._limits)
            self._try_other(now, chase)

    def give_up(self, now: int, chase: HeaderDownload) -> None:
        """Handle a chase's timeout; a fetch continues with another peer."""
        if chase is self.main and chase.is_long:
            self._wait(chase)
        elif chase is self.main:
            self.main, chase.held = None, []  # a late answer begins anew
        elif self.fetches.get(chase.target) is chase:
            self._try_other(now, chase)

    def abandon(self, now: int, peer: bytes) -> None:
        """End the peer's main chase and move its fetches to other peers."""
        self.waiting.pop(peer, None)
        if self.main is not None and self.main.peer == peer:
            self._requests.drop(self.main)
            self.main = None
        for chase in list(self.fetches.values()):
            if chase.peer == peer:
                self._requests.drop(chase)
                self._try_other(now, chase)

    def _try_other(self, now: int, chase: HeaderDownload) -> None:
        """Ask another peer for the fetch, or give it up."""
        chase.tried[chase.peer] = None
        chase.restart()
        chase.ended = chase.lost = False
        others = [p for p, known in self._requests.peers.items() if p not in chase.tried and known.rest_until <= now]
        if not others or len(chase.tried) >= self._limits.fetch_peers_max:
            self.fetches.pop(chase.target, None)
            return
        chase.peer = self._random.choice(others)
        self._ask_headers(now, chase)

    def _continue(self, now: int, chase: HeaderDownload) -> None:
        if len(self._queue) + len(chase.held) + HEADERS_PER_REQUEST_MAX > self._limits.headers_max and len(self._queue):
            chase.paused = True
        else:
            self._ask_headers(now, chase)

    def _ask_headers(self, now: int, chase: HeaderDownload) -> None:
        first = self._queue.locator() if chase.tip is None else (chase.tip.hash,)
        locator = make_locator(self._chain, *first)
        if self._lacks_proof and chase.tip is None and not chase.target:
            locator = (self._chain.finalized.hash,)
        chase.paused = False
        chase.request = number = self._requests.open(now, chase.peer, chase, (), locator)
        count = self._requests.peers[chase.peer].headers
        if chase.target and not chase.taken:
            # Near our head that is enough; far from it, the main chase has the same way to go.
            count = min(count, self._limits.fetch_gap)
        self._requests.out.append(Ask(chase.peer, GetHeaders(number, locator, count, chase.target)))

    @property
    def _lacks_proof(self) -> bool:
        return self._bare > self._chain.finalized.number

    def is_better(self, known: SyncPeer) -> bool:
        """Return whether the peer claims blocks or certificates that we lack."""
        if self._lacks_proof and known.final > self._chain.finalized.number:
            return True
        if self._engine.needs_certificate:
            claims_more = known.height > self._chain.head.number
        else:
            claims_more = known.weight > self._total_weight()
        return claims_more and bool(known.head_hash) and not self._is_coming(known.head_hash)

    def resume(self, now: int) -> None:
        """Resume chases that a full queue paused, once it is half empty."""
        if len(self._queue) > self._limits.headers_max // 2:
            return
        for chase in ([self.main] if self.main is not None else []) + list(self.fetches.values()):
            if chase.paused:
                self._ask_headers(now, chase)

    def start(self, now: int) -> None:
        """Start a main chase with a peer that claims more, if none runs and the queue has room."""
        for peer in [peer for peer in self.waiting if not self.is_better(self._requests.peers[peer])]:
            del self.waiting[peer]
        if self.main is not None or len(self._queue) > self._limits.headers_max // 2:
            return
        # A random better peer, not the best: a high claim is free. The price is an occasional extra round.
        better = self._better(now)
        if better:
            peer = self._random.choice([p for p in better if p != self._last] or better)
            self._last = b""
            self.main = self.waiting.pop(peer, None) or HeaderDownload(peer)
            self.main.turn, self.main.turn_since = self.main.taken, now
            self._ask_headers(now, self.main)
