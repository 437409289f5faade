"""Scheduling of sync's main download: which peer's headers to follow, and how far.

A node that is behind must get headers from peers that may be slow or lie, without letting one of them occupy it.
`machine.Sync` calls this scheduler. The one *main download*, a `HeaderDownload`, follows a peer that *claims* a better
head in its unverified status message. After its *turn* (`turn_headers` or `turn_time`) it yields to another such peer,
and is *suspended* in `waiting` if it has to resume.

Before `after_answer` is called, `HeaderCheck` has validated the answer and updated the download:

- `tip` is the last accepted header, or None, and `taken` counts all accepted ones.
- `held` headers wait until their branch outweighs ours or is proven by a certificate (a quorum's signatures). They then
  enter the *queue* of blocks whose bodies are requested. `released` says that the branch so far has qualified.
- `barren` counts the answers in a row that queued no header and brought no missing certificate, even if valid.
- `ended` says that it cannot go on for now, as at a *border*, the last block of one validator set.

A branch too long to hold (`is_long`) is downloaded twice. In the first pass, `fold(span, keep)` replaces all held
headers but the last `keep` by one hash per `span` headers. The second pass must match these hashes, its `marks`.

A peer that does not deliver is restrained through its `SyncPeer`:

- `failed` and `back_off_briefly` *back it off*: it gets no new work until `backoff_end`.
- `pause(now, n, limits)` bars it only from main downloads, until `main_download_from`: by default for n seconds. Where
  blocks need certificates, headers cost no work to invent, so n is the number of barren answers (TERM-37).
- `doubt_claim` ignores its claim for a while, and `forget_claim` until its next status.

Effects for the node go to `requests.out`. Times are in nanoseconds. TERM-n are rules of spec/terms.md. The function
`mark`, unrelated to `marks`, labels a rare case that random tests must reach.
"""

from collections.abc import Callable
from operator import attrgetter

from raclette.chain.header import Header
from raclette.engine.contract import ChainView, Engine
from raclette.node.sync.draws import draw_peer
from raclette.node.sync.effects import Ask, Penalise
from raclette.node.sync.header_download import HeaderDownload, border_test_of
from raclette.node.sync.limits import SyncLimits
from raclette.node.sync.messages import GetHeaders
from raclette.node.sync.patience import Patience
from raclette.node.sync.peers import HEADERS_FIRST, HEADERS_MIN, SyncPeer
from raclette.node.sync.queue import BlockQueue
from raclette.node.sync.requests import Requests
from raclette.node.sync.serve import make_locator
from raclette.primitives.marks import mark
from raclette.primitives.randomness import Random
from raclette.primitives.units import SECOND

# A catch-up is assumed for this long after its last proven headers. On a full line, one answer takes seconds.
_CATCH_UP_TIME = 10 * SECOND
# A turn that queues this many headers is *productive*. An honest peer achieves that even at a round trip of 600 ms.
_PRODUCTIVE_HEADERS = 4 * HEADERS_FIRST
_DOUBTED = attrgetter("doubted")


class DownloadScheduler:
    """The active and the suspended main downloads of one node."""

    def __init__(
        self,
        chain: ChainView,
        engine: Callable[[], Engine],
        random: Random,
        total_weight: Callable[[], int],
        limits: SyncLimits,
        queue: BlockQueue,
        requests: Requests,
        patience: Patience,
    ) -> None:
        # Stored blocks up to this height may lack their certificates. `Sync.start` sets it when the engine starts.
        self.uncertified_height = 0
        self.main: HeaderDownload | None = None
        # Main downloads between their turns, by peer.
        self.waiting: dict[bytes, HeaderDownload] = {}
        # The peer that has just yielded its turn, which `start` avoids once; otherwise b"".
        self._last_main_peer = b""
        # The peer of the present or last turn (b"" before the first), and the headers that this turn has queued.
        self._turn_peer, self._turn_gain = b"", 0
        self._productive_peer = b""  # the last one with a productive turn, unless it has had a worse one since
        self._follows_timeout = False  # whether the last request for headers has expired or was overtaken
        # The peer whose answer has last queued many headers, and until when that shows a catch-up.
        self._catch_up_peer, self._catch_up_until = b"", 0
        self._chain = chain
        self._engine = engine
        self._ends_term = border_test_of(engine)  # tests a header for a border; None without borders
        self._random = random
        self._total_weight = total_weight  # returns the fork-choice weight of our own chain
        self._limits = limits
        self._queue = queue
        self._requests = requests
        self._patience = patience

    def is_idle(self, only: SyncPeer | None = None) -> bool:
        """Return whether nothing is being downloaded, and no peer's claim, doubted or not, can start a download.

        With `only`, no other peer's claim is examined.
        """
        if self.main or self.waiting or not self._queue.is_unused():
            return False
        peers = self._requests.peers.values() if only is None else (only,)
        return not (any(map(_DOUBTED, peers)) or any(map(self.is_better, peers)))

    def _is_stored_or_queued(self, block_hash: bytes) -> bool:
        """Return whether the block is already stored or queued."""
        return self._chain.header(block_hash) is not None or block_hash in self._queue

    def is_catching_up(self, now: int) -> bool:
        """Return whether proven headers are arriving from a peer that claims over `fetch_gap` blocks above our head.

        The queue does not show that, since small blocks leave it at once. A fetch would only repeat the main download.
        A liar can cause this state only with blocks that we really lacked, and must keep sending more of them.
        """
        source = self._requests.peers.get(self._catch_up_peer) if now < self._catch_up_until else None
        return source is not None and source.height > self._chain.head.number + self._limits.fetch_gap

    def continues_from(self, block_hash: bytes) -> bool:
        """Return whether a main download's held or folded headers begin right after this block, its `fork`."""
        downloads = (self.main, *self.waiting.values())
        return any(
            download is not None and download.fork is not None and download.fork.hash == block_hash
            for download in downloads
        )

    # Answers

    def note_queued(self, now: int, peer: bytes, count: int) -> None:
        """Note that an answer has queued `count` proven headers, even if it came too late to continue its download."""
        if peer == self._turn_peer:
            self._turn_gain += count
        if count >= HEADERS_MIN:
            self._catch_up_peer, self._catch_up_until = peer, now + _CATCH_UP_TIME

    def after_answer(self, now: int, download: HeaderDownload, useful: int, *, quickly: bool) -> None:
        """Continue or suspend the main download if the peer has more; otherwise end it and judge the peer's claim.

        The answer came `quickly` if within `limits.slow`. `useful` is the number of accepted headers, whether held or
        released; 0 if the answer made no progress.
        """
        sync_peer = self._requests.peers[download.peer]
        tip = download.tip
        if useful:
            sync_peer.delivered()  # resets its back-off
        if useful and not download.ended and tip is not None and not self._is_at_head(download, tip):
            # The peer has more headers. Decide whether it keeps its turn.
            if self._engine().needs_certificate and download.barren >= self._limits.barren_max:
                sync_peer.pause(now, download.barren, self._limits)
                mark("barren-run-paused")
                download.barren = 0
                self._suspend_main(now, download)
            elif self._is_turn_over(now, download) and download.released:
                # Nothing is held, so there is nothing to suspend: the next download continues from the queue.
                self.main, self._last_main_peer = None, download.peer
            elif self._is_turn_over(now, download):
                self._suspend_main(now, download)
            elif not download.released or (quickly and useful >= min(download.count_asked, HEADERS_FIRST)):
                self._continue(now, download)  # even a slow peer goes on if ending would lose held headers
            else:
                # The peer is slow or drips. Its headers are queued, so any peer may continue from there.
                self.main = None
            return
        # The download is over. If it ends on a barren answer while the peer still claims more, the claim fell short.
        self.main = None
        if download.barren and self.is_better(sync_peer):
            # With certificates, headers cost no work to invent, so each barren answer lengthens the pause.
            sync_peer.pause(now, download.barren if self._engine().needs_certificate else 1, self._limits)
            mark("claim-fell-short")
            # This marks the claim as refuted, and doubles the pause each time that the same claim is not fulfilled.
            sync_peer.note_unfulfilled_claim(now, self._limits)
        if useful and self._engine().needs_certificate:
            return  # an honest peer's last blocks may get their certificates later, without another status
        if not download.ended and (tip is None or not download.released):
            mark("claim-unproven")
            # The peer has not shown the better branch that it claimed.
            self._requests.out.append(Penalise(download.peer, "claim-unproven"))
            sync_peer.failed(now, self._limits)
        # Set the claim aside, or it would start the same fruitless download again.
        if not useful or not download.released:
            if self._chain.header(sync_peer.head_hash) is None:
                sync_peer.doubt_claim(now, self._limits)
            else:
                sync_peer.forget_claim()  # the claimed head is stored here by now

    def _is_at_head(self, download: HeaderDownload, tip: Header) -> bool:
        """Return whether the download has reached what its peer claims. With certificates, that is a height."""
        sync_peer = self._requests.peers[download.peer]
        return tip.hash == sync_peer.head_hash or (self._engine().needs_certificate and tip.number >= sync_peer.height)

    def _is_turn_over(self, now: int, download: HeaderDownload) -> bool:
        """Return whether the main download has used up its turn and another peer claims a better head."""
        # `turn` is the value that `taken` had when this turn began, at the time `turn_since`.
        is_over_quota = not download.released and download.taken - download.turn >= self._limits.turn_headers
        if not is_over_quota and now - download.turn_since < self._limits.turn_time:
            return False
        return any(peer != download.peer for peer in self._better_peers(now))

    def _better_peers(self, now: int) -> list[bytes]:
        """Return the available peers that claim a better head and have our next block; slow ones only if no other."""
        peers = self._requests.peers
        ready = [peer for peer, state in peers.items() if max(state.backoff_end, state.main_download_from) <= now]
        better = [peer for peer in ready if self.is_better(peers[peer])]
        # `first` is a peer's lowest unpruned block.
        usable = [peer for peer in better if peers[peer].first <= self._chain.head.number + 1]
        return [peer for peer in usable if peers[peer].slow_until <= now] or usable

    def candidate_peers(self, now: int, download: HeaderDownload) -> list[bytes]:
        """Return the peers that could take over the download."""
        return self._better_peers(now) if download is self.main else []

    def _suspend_main(self, now: int, download: HeaderDownload) -> None:
        """Suspend the main download, so that another gets a turn. It keeps its progress, but folds older headers."""
        self.main, self._last_main_peer = None, download.peer
        span = self._limits.headers_max // 2  # `headers_max` is the capacity of the queue
        if not download.marks:  # only the first pass folds
            download.fold(span, keep=span)
        self.waiting[download.peer] = download
        self.limit_waiting(now)

    def limit_waiting(self, now: int) -> None:
        """Shrink or drop a waiting download if more than `waiting_max` hold headers."""
        if len(holding := self.holding()) > self._limits.waiting_max:
            # Prefer a download in its first pass, and of those the one whose branch weighs least so far.
            weakest = min(holding, key=lambda one: (bool(one.marks), one.gain))
            if self._engine().needs_certificate and not weakest.marks:
                # Unproven headers cost nothing to invent, so they must not displace an honest download. Only shrink it.
                weakest.fold(self._limits.headers_max // 2, keep=1)
            else:
                del self.waiting[weakest.peer]
                # The peer's next download counts barren answers from zero, so charge it for one now (TERM-37).
                self._requests.peers[weakest.peer].pause(now, 1, self._limits)

    def holding(self) -> list[HeaderDownload]:
        """Return the waiting downloads that hold more than their last header."""
        return [download for download in self.waiting.values() if len(download.held) > 1]

    def on_timeout(self, now: int, download: HeaderDownload) -> None:
        """Handle a download's timeout."""
        self._follows_timeout = True
        if download is self.main and download.is_long:
            self._suspend_main(now, download)
        elif download is self.main:
            self.main, download.held = None, []  # a late answer begins anew

    def abandon(self, now: int, peer: bytes) -> None:
        """End the peer's main download."""
        self.waiting.pop(peer, None)
        if self.main is not None and self.main.peer == peer:
            self._requests.drop(self.main)  # closes its open request
            self.main = None

    def _continue(self, now: int, download: HeaderDownload) -> None:
        """Request the download's next headers, or, if the queue lacks room, leave it `paused` until `resume`."""
        queued = len(self._queue)
        if queued and queued + len(download.held) + self._limits.headers_per_request > self._limits.headers_max:
            mark("header-queue-full")
            download.paused = True
        else:
            self._ask_headers(now, download)

    def _ask_headers(self, now: int, download: HeaderDownload) -> None:
        # A locator lists hashes that we know, newest first. The peer answers from the first one that it has too.
        newest_hashes = self._queue.locator() if download.tip is None else (download.tip.hash,)
        locator = make_locator(self._chain, *newest_hashes)
        if self._lacks_proof and download.tip is None:
            # Start at the final block, so that the answer has the missing certificates of the stored blocks above it.
            locator = (self._chain.finalized.hash,)
        download.paused = False
        # `open` registers the request and its deadline. `hashes` is only for requests of bodies.
        download.request = request_id = self._requests.open(now, download.peer, download, hashes={}, locator=locator)
        count = min(self._requests.peers[download.peer].header_batch, self._limits.headers_per_request)
        if download.tip is None and self._follows_timeout and not self.is_catching_up(now):
            # On a slow line a full answer takes seconds, in each of which another peer would be asked for the same
            # headers. A short one soon shows that this is a catch-up, which stops that.
            count = min(count, self._limits.fetch_gap)
        self._follows_timeout, download.count_asked = False, count
        self._requests.out.append(Ask(download.peer, GetHeaders(request_id, locator, count)))

    @property
    def _lacks_proof(self) -> bool:
        """Whether stored blocks above the final one may still lack their certificates."""
        return self.uncertified_height > self._chain.finalized.number

    def is_better(self, sync_peer: SyncPeer) -> bool:
        """Return whether the peer claims blocks or certificates that we lack."""
        # `final`, `height`, `weight` and `head_hash` are the peer's claim; zero and empty if it has none in force.
        # The first case: we may have all its blocks, but need its certificates to make them final.
        if sync_peer.final > self._chain.finalized.number and (self._lacks_proof or self._is_at_border(sync_peer)):
            return True
        if self._engine().needs_certificate:
            claims_more = sync_peer.height > self._chain.head.number
        else:
            claims_more = sync_peer.weight > self._total_weight()
        return claims_more and bool(sync_peer.head_hash) and not self._is_stored_or_queued(sync_peer.head_hash)

    def _is_at_border(self, sync_peer: SyncPeer) -> bool:
        """Return whether the peer's head is a border that we store, but that is not final here.

        Sync must fetch its certificate, since the peer no longer runs the old validators' consensus (TERM-35).
        """
        if self._ends_term is None or (header := self._chain.header(sync_peer.head_hash)) is None:
            return False
        return header.number > self._chain.finalized.number and self._ends_term(header)

    def resume(self, now: int) -> None:
        """Resume the download that a full queue has paused, once that is half empty."""
        if self.main is not None and self.main.paused and len(self._queue) <= self._limits.headers_max // 2:
            self._ask_headers(now, self.main)

    def start(self, now: int) -> None:
        """Start a main download with a peer that claims more, if none runs and the queue has room."""
        for peer in [peer for peer in self.waiting if not self.is_better(self._requests.peers[peer])]:
            del self.waiting[peer]
        if self.main is not None or len(self._queue) > self._limits.headers_max // 2:
            return
        # Choose a random peer, not the one with the highest claim, since a false claim costs nothing. If its head is
        # not the best, another download follows.
        better = self._better_peers(now)
        if better:
            if self._turn_gain >= _PRODUCTIVE_HEADERS:
                self._productive_peer = self._turn_peer
            elif self._turn_peer == self._productive_peer:
                self._productive_peer = b""
            peer = self._next_peer([p for p in better if p != self._last_main_peer] or better)
            self._last_main_peer, self._turn_peer, self._turn_gain = b"", peer, 0
            self.main = self.waiting.pop(peer, None) or HeaderDownload(peer)
            self.main.turn, self.main.turn_since = self.main.taken, now
            self._ask_headers(now, self.main)

    def _next_peer(self, candidates: list[bytes]) -> bytes:
        """Choose the peer of the next turn: after a non-validator's, a validator if possible (RELAY-21).

        Other ids are free, and could take nearly all turns. They still get some, since the validators may have changed.
        A node without a vote prefers a validator only after a meagre turn, since its other peers may be faster.
        Half of the remaining turns return to a productive peer, which would otherwise have to be drawn anew each time.
        With all of them, a slow liar could keep that title for ever.
        """
        validators, last = self._patience.seats(), self._turn_peer
        was_meagre = bool(last) and self._turn_gain < HEADERS_FIRST
        is_validator_next = last not in validators and (was_meagre or self._patience.votes())
        if is_validator_next and (preferred := [peer for peer in candidates if peer in validators]):
            return draw_peer(self._random, preferred, validators)
        if self._productive_peer != last and self._productive_peer in candidates and self._random.chance(1, 2):
            return self._productive_peer
        return draw_peer(self._random, candidates, validators)
