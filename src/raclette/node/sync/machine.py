"""Headers-first sync as a pure state machine: checks headers, fetches bodies and imports blocks in order.

A node that is behind must get blocks from peers that may be slow or lie. Each block passes three stages:

1. Header. `_downloads` chooses whom to ask. Its *main download* follows one peer whose unverified status *claims* a
   better head, and is `waiting` while another peer has a turn. `_check` validates the headers; they are `held` until
   their branch has enough weight or proof, and then `released` into `_queue`.
2. Body. `_ask_bodies` requests it from the peer that `_choice` selects, and `bodies` checks it against the header.
3. Import. `_import_ready` emits `Import`, parents first, and the node reports back with `imported` or `failed`.

These stages share one queue, in which a liar's data can stand before an honest peer's. So beside them run `_fetches`,
each private to one peer. `_starter` begins them for the blocks that the engine needs, and whenever the stages have
*stalled* by the clock of `_patience`, for whatever reason (rule 6 of spec/relay.md).

Only a `Penalise` effect costs a peer score, and slowness causes none. Besides, a peer (`SyncPeer`) can be:

- *slow*: a request has waited long, so other peers are preferred;
- *backed off*: after a timeout or a bad answer (`SyncPeer.failed`), it gets no new work for a while;
- *doubted*: its unfulfilled claim is ignored for a while;
- *refuted*: it may be asked, but its claim is not believed until it sends new headers.

Gossiped blocks are imported meanwhile, so a false claim costs a deadline, never progress. A restart resumes from the
head. The *engine* is the consensus protocol. A block is *decided* or *proven* if it or a descendant has a
*certificate*, a quorum's signatures. The *gate* verifies incoming frames. TERM-n are rules of spec/terms.md, and REP-n
of spec/repetition.md.

`node.sync_handler` drives this machine. Each method that handles an event takes `now` (ns), and returns effects in
order. It ends with `_finish_event`, which starts whatever the event has made possible.

`mark` labels a rare branch that randomised tests must reach.
"""

from collections.abc import Callable, Collection, Container, Iterable, Mapping, Sequence

from raclette.chain.block import Block
from raclette.chain.roots import ordered_root
from raclette.engine.contract import ChainView, Engine
from raclette.engine.effects import SetTimer
from raclette.node.sync.download_scheduler import DownloadScheduler
from raclette.node.sync.effects import Ask, Import, Penalise
from raclette.node.sync.fetch_starter import FetchStarter
from raclette.node.sync.fetches import Fetches
from raclette.node.sync.header_download import HeaderCheck, HeaderDownload
from raclette.node.sync.limits import SyncLimits
from raclette.node.sync.messages import HEADERS_PER_REQUEST_MAX, Bodies, GetBodies, Headers
from raclette.node.sync.patience import Patience
from raclette.node.sync.peer_choice import PeerChoice
from raclette.node.sync.peers import Claim, SyncPeer
from raclette.node.sync.queue import BlockQueue, State, Wanted, as_block
from raclette.node.sync.requests import TICK_TIMER, Effects, Request, Requests
from raclette.node.view import SyncProgress
from raclette.primitives.errors import PeerFault
from raclette.primitives.marks import mark
from raclette.primitives.randomness import Random

# Timers: for the end of a wait or back-off, and for the next batch of imports.
RETRY = "retry"
IMPORT_TIMER = "go-on"
# A node that lacks more blocks than this waits for no body that arrives outside sync, as a compact block. The
# reassembly of compact blocks holds only this many for each peer.
AWAITED_MAX = 16


class Sync:
    """One node's sync. The node carries the effects out and calls `imported` for *every* block that enters its tree."""

    def __init__(
        self,
        chain: ChainView,
        engine: Callable[[], Engine],
        random: Random,
        total_weight: Callable[[], int],
        limits: SyncLimits | None = None,
        root: Callable[[Sequence[bytes]], bytes] = ordered_root,
        *,
        arriving_from: Callable[[bytes], bytes | None] = lambda block_hash: None,
        assembled: Callable[[bytes], Block | None] = lambda block_hash: None,
        seats: Callable[[], Mapping[bytes, int]] = dict,
        votes: Callable[[], bool] = lambda: False,
    ) -> None:
        """Set up sync; `total_weight()` returns the fork-choice weight of our head.

        `arriving_from(hash)` returns the validator whose compact block is on its way outside sync, and `assembled` such
        a block that has come. `seats()` returns each validator's voting weight, and `votes()` whether this node is a
        validator.
        """
        self._arriving_from, self._assembled = arriving_from, assembled
        self.limits = limits or SyncLimits()
        self._chain = chain
        self._engine = engine
        # Computes a body's transactions root.
        self._root = root
        # Each entry (`Wanted`) is a checked header, sent by the peer `source`. Its body goes from WAITING to ASKED,
        # HERE and IMPORTING. `put_back` makes it WAITING again; `refused_by` excludes that peer until `_next_round`.
        self._queue = BlockQueue(self.limits)
        self._requests = Requests(self.limits)
        # Both are shared with `_requests`. `_out` collects the effects of the current event.
        self._peers, self._out = self._requests.peers, self._requests.out
        self._check = HeaderCheck(chain, engine, self._queue, self.limits)
        limits, queue, requests = self.limits, self._queue, self._requests
        self._patience = patience = Patience(chain, limits, self._peers, seats, votes)
        self._downloads = DownloadScheduler(chain, engine, random, total_weight, limits, queue, requests, patience)
        self._choice = PeerChoice(limits, self._peers, queue, self._downloads)
        self._fetches = fetches = Fetches(
            chain, engine, limits, requests, patience, root=root, is_coming=self._is_coming, assembled=assembled
        )
        self._starter = FetchStarter(
            chain,
            engine,
            random,
            total_weight,
            limits,
            peers=self._peers,
            queue=queue,
            fetches=fetches,
            patience=patience,
        )
        self._retry_at: int | None = None  # when the timer `RETRY` fires; None if it is not set
        # Imports left until `IMPORT_TIMER` refills the budget; a large block counts as several. The timer has no delay,
        # and only lets other events run. `_paused_parents` is the ordered set of the blocks whose children wait for it.
        self._import_budget = self.limits.imports_at_once
        self._paused_parents: dict[bytes, None] = {}
        # Our height when the current catch-up began, for `progress`.
        self._start_height: int | None = None
        # The head and the final height at the last event, if sync had nothing to do then.
        self._idle_at: tuple[bytes, int] | None = None
        # The height of the highest stored block whose certificate a peer has sent.
        self._proven_height = 0
        # Counts the answers with new headers of a better chain, or a new body that a certificate or work vouches for.
        self.useful_answers = 0
        # The hashes of the last invalid block or dead end, and of its queued descendants.
        self.invalid_branch: Container[bytes] = ()

    def start(self, now: int, uncertified_height: int) -> Effects:
        """Note that the engine has started. Stored blocks up to `uncertified_height` may lack their certificates."""
        self._downloads.uncertified_height = uncertified_height
        return self._finish_event(now)

    # Queries

    def progress(self) -> SyncProgress | None:
        """Return the progress towards the followed peer's claimed height; None if no checked header is ahead."""
        current, main = self._chain.head.number, self._downloads.main
        if not len(self._queue):
            return None
        # The claim counts only once the peer's branch has enough weight or proof to be `released` into the queue.
        claimed = self._peers[main.peer].height if main is not None and main.released else 0
        highest = max(self._queue.highest(), claimed, current)
        starting = current if self._start_height is None else self._start_height
        return None if highest <= current else SyncProgress(starting, current, highest)

    def highest(self) -> int:
        """Return the height of the highest checked header whose block is not here yet; 0 if there is none."""
        return self._queue.highest()

    def wants_blocks(self) -> bool:
        """Return whether any checked header lacks its block. Unlike `highest`, this also counts fetches."""
        return len(self._queue) > 0 or self._fetches.lacks_bodies()

    def known_height(self) -> int:
        """Return the height of the highest missing block that has evidence; 0 if there is none.

        Evidence is a certificate or work, or the claim of a peer that is delivering the headers towards it.
        """
        proven = self._queue.highest_decided() if self._engine().needs_certificate else self._queue.highest()
        needed, is_better = self._chain.head.number + 1, self._downloads.is_better
        # `delivering` is the claimed height towards which a peer is sending headers, or 0.
        sources = (one for one in self._peers.values() if one.delivering and one.may_have(needed) and is_better(one))
        return max([proven, *(source.delivering for source in sources)])

    def is_catching_up(self, now: int) -> bool:
        """Return whether proven headers of a chain that ends far above our head are arriving."""
        return self._downloads.is_catching_up(now)

    def is_unrefuted(self, peer: bytes) -> bool:
        """Return whether the peer claims a better head, and has not failed to show it since its last new headers."""
        sync_peer = self._peers.get(peer)
        return sync_peer is not None and not sync_peer.is_refuted and self._downloads.is_better(sync_peer)

    def may_be_shown_more(self) -> bool:
        """Return whether a peer claims a better head, with no failure or unfulfilled download counted against it."""
        untried = (state for state in self._peers.values() if not (state.failures or state.unfulfilled_downloads))
        return any(map(self._downloads.is_better, untried))

    def is_behind(self, validators: Container[bytes] = ()) -> bool:
        """Return whether checked headers or most peers' claims show that this node lacks blocks.

        A single claim is not enough. With two or more `validators` linked, only their claims count, since an attacker
        can make any number of other node ids.
        """
        if len(self._queue):
            return True
        voters = [sync_peer for peer, sync_peer in self._peers.items() if peer in validators]
        counted = voters if len(voters) > 1 else list(self._peers.values())
        claims = sum(map(self._downloads.is_better, counted))
        return claims > 1 and 2 * claims > len(counted)

    def is_owed(self, peer: bytes) -> bool:
        """Return whether the peer has an unanswered request."""
        sync_peer = self._peers.get(peer)
        return sync_peer is not None and sync_peer.owed > 0

    def settle(self, peer: bytes) -> bool:
        """Deduct an undecodable answer from those that the peer owes; return False if it owed none."""
        sync_peer = self._peers.get(peer)
        return sync_peer is not None and sync_peer.count_answer()

    def awaits(self, block_hash: bytes) -> bool:
        """Return whether a child of this block is being fetched, so that the block must be kept."""
        is_main = self._queue.has_child(block_hash) or self._downloads.continues_from(block_hash)
        return is_main or self._fetches.continues_from(block_hash)

    def delays(self, now: int) -> dict[bytes, int]:
        """Return the validators that have recently kept this node waiting, each with the time (ns)."""
        return self._patience.delays(now)

    def ceiling(self) -> int | None:
        """Return the height above which consensus votes are useless to us; None unless far behind decided blocks."""
        gap = self.limits.fetch_gap
        return self._chain.head.number + gap if self._queue.decided > gap else None

    def stats(self) -> dict[str, int]:
        """Return the sizes of sync's tables, for metrics and tests."""
        return {
            "peers": len(self._peers),
            "wanted": len(self._queue),
            "held": len(self._downloads.main.held) if self._downloads.main else 0,
            "waiting": len(self._downloads.holding()),
            "fetches": len(self._fetches.running),
            "named": self._starter.named.longest(),
            "requests": len(self._requests),
        }

    # Peers

    def up(self, now: int, peer: bytes) -> Effects:
        """Add a peer."""
        self._requests.link(peer)
        return self._finish_event(now, self._peers.get(peer))

    def down(self, now: int, peer: bytes) -> Effects:
        """Remove a peer and reassign its requests."""
        lost = self._requests.unlink(peer)
        if lost is None:
            return ()
        for request in lost:
            if not request.is_for_fetch:
                self._queue.put_back(request.hashes)
        self._abandon(now, peer)
        if peer not in self._patience.seats():
            self._starter.named.disown(peer)
        return self._finish_event(now)

    def status(
        self, now: int, peer: bytes, head_hash: bytes, height: int, weight: int, final: int = 0, first: int = 0
    ) -> Effects:
        """Record a peer's unverified claim of its head, its final height and its first block."""
        sync_peer = self._peers.get(peer)
        if sync_peer is None:
            return ()
        sync_peer.record_status(Claim(head_hash, height, weight, final))
        sync_peer.first = first
        return self._finish_event(now, sync_peer)

    def retry(self, now: int) -> Effects:
        """Start over after the operator has replaced the validator set (TERM-36). Unrelated to the timer `RETRY`.

        Queued blocks may count as proven by the replaced set, so all are dropped. Back-offs end as after a useful
        answer, and doubted claims count again.
        """
        self._queue.clear()
        for peer, sync_peer in self._peers.items():
            self._abandon(now, peer)
            sync_peer.delivered()
            # Of the wait before this peer may serve a main download, only an explicit pause remains.
            sync_peer.doubted_until, sync_peer.main_download_from = now, sync_peer.paused_until
        return self._finish_event(now)

    # Block requests

    def fetch(self, now: int, peer: bytes, block_hash: bytes) -> Effects:
        """Get this block and its missing ancestors, from `peer` first. It is given up if no peer brings it."""
        self._starter.want(peer, block_hash)
        return self._finish_event(now)

    # Answers

    def headers(self, now: int, peer: bytes, answer: Headers) -> Effects:
        """Handle an answer with headers."""
        # `count_answer` penalises an answer that was never requested.
        if not self._requests.count_answer(peer):
            return self._finish_event(now)
        request = self._requests.answered(answer.request, peer, bodies=False)
        # It matches no known request for headers, or that of a fetch that has expired.
        if request is None or request.download is None or (request.is_for_fetch and request.late):
            return self._finish_event(now)
        download = self._attach_answer(request, request.download)
        if len(answer.items) > HEADERS_PER_REQUEST_MAX:
            self._punish(now, peer, "too-many-headers")
            return self._finish_event(now)
        try:
            useful_headers = self._check.accept(now, download, answer, request.locator)
        except PeerFault as fault:
            self._punish(now, peer, fault.reason)
            return self._finish_event(now)
        self._peers[peer].note_headers_time(useful_headers, now - request.asked)
        quickly = self._peers[peer].note_answer(now - request.asked, self.limits)
        if quickly and download.target and download.held:
            self._note_delays(now, (other for other in self._requests if not other.hashes and other.peer != peer))
        # `accept` has left two lists in the download: `proven` has stored blocks with their newly received
        # certificates, and `queued` the headers that it has added to the queue.
        for header, certificate in download.proven:
            block = self._chain.block(header.hash)
            if block is not None:
                mark("known-block-certified")
                self._out.append(Import(block, certificate, peer, is_proven=True))
        if download.proven:
            self._note_proven(now, peer, first=download.proven[0][0].number, last=download.proven[-1][0].number)
        download.proven = []
        if download.target:
            self._fetches.after_headers(now, self._fetches.running[peer], useful_headers)
            return self._finish_event(now)
        self.useful_answers += bool(download.queued)
        self._peers[peer].adapt_header_batch(len(answer.items), quickly=quickly)
        self._peers[peer].note_new_headers(len(download.queued))
        self._downloads.note_queued(now, peer, len(download.queued))
        for header in download.queued:
            wanted = self._queue.get(header.hash)
            # An empty block needs no body, so it is complete as soon as it is queued.
            if wanted is not None and wanted.state is State.HERE:
                self._import_ready(header.parent_hash)
        if download is self._downloads.main:
            self._downloads.after_answer(now, download, useful_headers, quickly=quickly)
        else:
            self._downloads.limit_waiting(now)  # a late answer may have extended a waiting download
        return self._finish_event(now)

    def _note_proven(self, now: int, peer: bytes, first: int, last: int) -> None:
        """Note that the peer sent certificates for our stored blocks from height `first` to `last`.

        If such heights were proven before, the engine has declined their certificates, so the peer is backed off.
        """
        if first <= self._proven_height:
            self._peers[peer].back_off_briefly(now, self.limits)
        self._proven_height = max(self._proven_height, last)

    def _attach_answer(self, request: Request, download: HeaderDownload) -> HeaderDownload:
        """Return the download for an answer. A late answer gets a new one, which becomes the main one if none runs."""
        # A request is `late` once it has expired, or a faster peer has taken it over. Its download may have ended or
        # moved to another peer since, so it is continued only if it still waits for this peer's next turn.
        if not request.late or self._downloads.waiting.get(request.peer) is download:
            download.request = None
            return download
        mark("late-headers")
        restarted = HeaderDownload(request.peer)
        if self._downloads.main is None:
            self._downloads.main = restarted
        return restarted

    def bodies(self, now: int, peer: bytes, answer: Bodies) -> Effects:
        """Handle an answer with bodies."""
        if not self._requests.count_answer(peer):
            return self._finish_event(now)
        request = self._requests.answered(answer.request, peer, bodies=True)
        if request is not None and not request.is_for_fetch:
            self._take_queued_bodies(now, request, answer)
        elif request is not None and not request.late:
            try:
                if delivered := self._fetches.take_bodies(now, request, answer):
                    self._note_bodies_time(now, request, delivered[0])
            except PeerFault as fault:
                self._punish(now, peer, fault.reason)
        return self._finish_event(now)

    def _take_queued_bodies(self, now: int, request: Request, answer: Bodies) -> None:
        peer, missing = request.peer, dict(request.hashes)
        sync_peer = self._peers[peer]
        # `delivered` includes bodies that we no longer need; `is_useful` feeds `useful_answers`.
        delivered, is_useful = 0, False
        checked: list[tuple[bytes, ...]] = []
        for block_hash, body in answer.items:
            wanted = self._queue.get(block_hash)
            if block_hash not in missing:
                mark("unasked-body")
                self._punish(now, peer, "unasked-body")
                break
            del missing[block_hash]
            if wanted is None or wanted.state not in (State.WAITING, State.ASKED):
                delivered += 1
                continue  # it came by another way meanwhile
            if self._root(body) != wanted.header.transactions_root:
                mark("wrong-body")
                self._queue.put_back((block_hash,), refused_by=peer)
                self._punish(now, peer, "wrong-body")
                break
            self._queue.fill(block_hash, body)
            checked.append(body)
            delivered += 1
            is_useful = is_useful or wanted.proven or bool(wanted.certificate) or not self._engine().needs_certificate
            self._import_ready(wanted.header.parent_hash)
        self.useful_answers += is_useful
        sync_peer.note_delivery(checked, delivered, is_complete=not missing)
        if not request.late:
            # Requeue the missing bodies. If some came, the rest just did not fit. If none came, the peer lacks them,
            # and is noted as having refused them.
            self._queue.put_back(tuple(missing), refused_by=None if delivered else peer)
        elif delivered:  # the rest did not fit, so the overtaken peer has not refused it
            for left in filter(None, map(self._queue.get, missing)):
                left.refused.pop(peer, None)
        if delivered:
            self._note_bodies_time(now, request, answer.items[0][0])
            sync_peer.note_bodies(sum(request.hashes.values()) - sum(missing.values()), now - request.asked)
        elif any(self._must_have(peer, wanted) for wanted in map(self._queue.get, missing) if wanted is not None):
            mark("no-bodies")
            self._out.append(Penalise(peer, "no-bodies"))
            sync_peer.failed(now, self.limits)

    def _note_bodies_time(self, now: int, request: Request, first_hash: bytes) -> None:
        """Time an answer with bodies. A quick one shows that a long wait for the same block was another's doing."""
        if not self._peers[request.peer].note_answer(now - request.asked, self.limits):
            return
        rivals = (other for other in self._requests if first_hash in other.hashes and other.peer != request.peer)
        self._note_delays(now, rivals)
        wanted, sender = self._queue.get(first_hash), self._arriving_from(first_hash)
        if wanted is not None and sender is not None:
            self._patience.note_delay(now, sender, since=wanted.queued_at)

    def _note_delays(self, now: int, requests: Iterable[Request]) -> None:
        for request in requests:
            self._patience.note_delay(now, request.peer, since=request.asked)

    # Results of imports

    def imported(self, now: int, *block_hashes: bytes) -> Effects:
        """Note that these blocks have entered the tree, from any source."""
        is_overdue = self._patience.waited(now) >= self.limits.deadline
        for block_hash in block_hashes:
            self._queue.remove(block_hash)
            if (fetch := self._fetches.importing.get(block_hash)) is not None:
                self._starter.note_success(fetch.owner)
            self._fetches.imported(block_hash, is_overdue=is_overdue)
            self._starter.named.remove_everywhere(block_hash)
        for block_hash in block_hashes:
            self._import_ready(block_hash)
        return self._finish_event(now)

    def postpone(self, block_hash: bytes) -> list[bytes]:
        """Hold back a block and its descendants until it is `imported` or has `failed`. Return those on offer."""
        if (header := self._queue.header(block_hash)) is not None:
            self._paused_parents.pop(header.parent_hash, None)
        return self._queue.take_back(block_hash)

    def failed(self, now: int, block_hash: bytes, reason: str | None, *, is_dead_end: bool = False) -> Effects:
        """Drop a block that the node refused, with its descendants.

        With a `reason` it is invalid and its source is penalised; without one it was early or no longer wanted.
        A *dead end* may be valid, but this node will never take it, so its source's claim is ignored for a while.
        """
        wanted, fetch = self._queue.get(block_hash), self._fetches.importing.get(block_hash)
        # The source of each failed copy -> the blocks that are dropped with it.
        dropped: dict[bytes, set[bytes]] = {}
        if fetch is not None:
            dropped[fetch.peer] = {header.hash for header, _ in fetch.download.held}
            self._fetches.end(fetch.peer)
            # Without certificates, the engine would judge another peer's copy alike.
            if fetch.owner is not None and not self._engine().needs_certificate:
                self._starter.named.remove(fetch.owner, fetch.download.target)
        # A fetch may have brought a true block with a forged certificate, which says nothing about the queue's copy.
        if wanted is not None and (fetch is None or wanted.state is State.IMPORTING or reason is not None):
            dropped[wanted.source] = {one.header.hash for one in self._queue.remove_branch(block_hash)}
        if not dropped:
            return ()
        if reason is not None or is_dead_end:
            self.invalid_branch = set[bytes]().union(*dropped.values())
        if reason is not None:
            mark("invalid-block-from-sync")
            self._check.mark_invalid(now, block_hash)
            self._starter.named.remove_everywhere(block_hash)
        for source in dropped:
            if reason is not None:
                self._punish(now, source, reason)
            elif source in self._peers:
                mark("block-not-taken")
                self._peers[source].back_off_briefly(now, self.limits)
                if is_dead_end:
                    self._peers[source].doubt_claim(now, self.limits)
        return self._finish_event(now)

    def fired(self, now: int, name: str, unheard: Container[bytes] = (), moving: Collection[bytes] = ()) -> Effects:
        """Handle a timer. The peers in `unheard` have frames queued at the gate, and those in `moving` a busy link."""
        if name == RETRY:
            self._retry_at = None
        elif name == IMPORT_TIMER:
            self._import_budget = self.limits.imports_at_once
            ready, self._paused_parents = self._paused_parents, {}
            for parent_hash in ready:
                self._import_ready(parent_hash)
        elif name == TICK_TIMER:
            # One tick of the deadlines. Reassign the expired requests, and those that a faster peer can take over.
            for request in self._requests.tick(now, unheard, moving):
                self._reassign(now, request)
            for request in self._requests.overtake(now, lambda one: self._choice.has_faster(now, one, unheard, moving)):
                self._reassign(now, request)
                self._ask_bodies(now)  # so that the faster peer no longer counts as idle
        return self._finish_event(now)

    def _reassign(self, now: int, request: Request) -> None:
        if request.is_for_fetch:
            self._fetches.end(request.peer)
            return
        self._queue.put_back(request.hashes, refused_by=request.peer)
        if request.download is not None:
            request.download.request = None
            mark("headers-timed-out")
            self._downloads.on_timeout(now, request.download)

    # End of each event: use free capacity

    def _finish_event(self, now: int, changed_peer: SyncPeer | None = None) -> Effects:
        """Start all possible downloads and requests, and return the effects collected for this event.

        If given, `changed_peer` is the only peer whose claim has changed, which spares an idle node a scan of all.
        """
        position = self._chain.head.hash, self._chain.finalized.number
        is_fetching = self._fetches.running or self._starter.named
        if not is_fetching and self._downloads.is_idle(changed_peer if position == self._idle_at else None):
            self._start_height, self._idle_at = None, position
            self._patience.expect_nothing()
            return self._requests.take_effects()
        self._idle_at = None
        for sync_peer in self._peers.values():
            sync_peer.restore_doubted_claim(now)
        self._downloads.resume(now)  # those that a full queue has paused
        # TERM-35: headers above `border`, the last block of a validator set, can be checked only after its import.
        if self._check.border not in self._queue:
            self._downloads.start(now)
        self._ask_bodies(now)
        self._run_fetches(now)
        self._schedule_wake_up(now)
        if self._downloads.main is not None and self._start_height is None:
            self._start_height = self._chain.head.number
        elif self._downloads.main is None and not len(self._queue):
            self._start_height = None
        return self._requests.take_effects()

    def _run_fetches(self, now: int) -> None:
        """Import what the fetches have brought, continue them, and start others.

        While the main download is far from done, a fetch would only repeat it, and so needs a stall as its cause.
        """
        starter, fetches, claims = self._starter, self._fetches, self._starter.claims()
        if not (claims or starter.named or fetches.running or len(self._queue)):
            self._patience.expect_nothing()
            return
        claimed = max((claim.height for claim in claims.values()), default=0) - self._chain.head.number
        self._patience.expect(now, missing=max(claimed, len(self._queue)))
        self._import_fetched()
        is_near_head = len(self._queue) <= self.limits.fetch_gap and not self._downloads.is_catching_up(now)
        fetches.advance(now, may_begin_round=is_near_head)
        if starter.named and is_near_head:
            starter.start_named(now)
        if claims or starter.named:
            starter.take_over(now, claims)
        if claims or starter.named or fetches.running:
            self._set_retry_timer(now, now + self.limits.tick)

    def _is_coming(self, block_hash: bytes) -> bool:
        return block_hash in self._queue or self._arriving_from(block_hash) is not None

    def _ask_bodies(self, now: int) -> None:
        """Request bodies in the queue's order, while its memory limits allow and a peer is free."""
        while self._queue.can_request():
            wanted = self._queue.first_waiting()
            if wanted is None or self._awaits_arrival(now, wanted):
                return
            if (block := self._assembled(wanted.header.hash)) is not None:
                self._queue.fill(block.hash, block.transactions)
                self._import_ready(block.header.parent_hash)
                continue
            peer = self._choice.body_peer(now, wanted)
            if peer is None:
                if not self._next_round(now, wanted):
                    return
                continue
            hashes = self._queue.ask(peer, self._peers[peer].gas_batch, is_here=self._is_assembled)
            number = self._requests.open(now, peer, download=None, hashes=hashes)
            self._out.append(Ask(peer, GetBodies(number, tuple(hashes))))

    def _is_assembled(self, block_hash: bytes) -> bool:
        return self._assembled(block_hash) is not None

    def _awaits_arrival(self, now: int, wanted: Wanted) -> bool:
        """Return whether to leave a body to a compact block or a fetch, for one patience since it was queued."""
        block_hash = wanted.header.hash
        if len(self._queue) > AWAITED_MAX:
            return False
        if self._arriving_from(block_hash) is None and not self._fetches.requests_body(block_hash):
            return False
        if now - wanted.queued_at >= self._patience.duration():
            return False
        self._set_retry_timer(now, now + self.limits.tick)
        return True

    def _must_have(self, peer: bytes, wanted: Wanted) -> bool:
        """Return whether a peer that was asked must have the body: it sent the header, or the block is decided."""
        return self._is_decided(wanted.header.hash) or peer == wanted.source

    def _is_decided(self, block_hash: bytes) -> bool:
        """Return whether the block is queued, and it or a descendant has a certificate."""
        wanted = self._queue.get(block_hash)
        return wanted is not None and self._engine().needs_certificate and (wanted.proven or bool(wanted.certificate))

    def _next_round(self, now: int, wanted: Wanted) -> bool:
        """Start a new *round*, in which each peer is asked for the body once; or drop the block after too many rounds.

        Return True in both cases, and False if the present round must still wait for a peer. It does not wait for the
        back-off of a peer that need not have the body, or that has failed `failures_max` times in a row (REP-6).
        """
        holders = [p for p, state in self._peers.items() if p == wanted.source or state.may_have(wanted.header.number)]
        failures_max = 2 * self.limits.rounds_max
        awaited = (p for p in holders if p not in wanted.refused and self._peers[p].failures < failures_max)
        if self._choice.body_sources(now, wanted) or any(self._must_have(p, wanted) for p in awaited):
            return False  # some are only busy or backed off
        wanted.refused.clear()
        wanted.rounds += 1
        if holders and wanted.rounds < self.limits.rounds_max:
            return True
        mark("bodies-given-up")
        self._queue.remove_branch(wanted.header.hash)
        if wanted.source in self._peers:
            self._out.append(Penalise(wanted.source, "headers-without-bodies"))
            self._peers[wanted.source].doubt_claim(now, self.limits)
            self._peers[wanted.source].failed(now, self.limits)
        return True

    def _schedule_wake_up(self, now: int) -> None:
        """Set a timer for the next end of a relevant back-off or of a doubted claim."""
        peers, downloads = self._peers.values(), self._downloads
        times = [state.doubted_until for state in peers if state.doubted is not None]
        if self._queue.can_request() or (downloads.main is None and any(map(downloads.is_better, peers))):
            times += [at for state in peers for at in (state.backoff_end, state.main_download_from) if at > now]
        if times:
            self._set_retry_timer(now, min(times))

    def _set_retry_timer(self, now: int, at: int) -> None:
        """Make the timer `RETRY` fire no later than `at`."""
        if self._retry_at is None or at < self._retry_at:
            self._retry_at = at
            self._out.append(SetTimer(RETRY, at - now))

    # Imports

    def _import_ready(self, parent_hash: bytes) -> None:
        """Import the downloaded blocks above a known parent, a few at a time so that other events get a turn."""
        # The parent must be in the chain, or already handed to the node for import.
        parent = self._queue.get(parent_hash)
        if parent is None and self._chain.header(parent_hash) is None:
            return
        if parent is not None and parent.state is not State.IMPORTING:
            return
        for wanted in self._queue.take_ready(parent_hash, self._import_budget):
            self._import_budget -= self.limits.import_work(wanted.size)
            self._out.append(Import(as_block(wanted), wanted.certificate, wanted.source, wanted.proven))
        if self._import_budget <= 0:
            self._pause_imports(parent_hash)

    def _import_fetched(self) -> None:
        """Import the blocks that fetches have completed, within the same budget."""
        for effect in self._fetches.take_ready(self._queue.is_importing) if self._import_budget > 0 else ():
            self.useful_answers += bool(effect.certificate) or not self._engine().needs_certificate
            self._import_budget -= self.limits.import_work(sum(map(len, effect.block.transactions)))
            self._out.append(effect)
            if self._import_budget <= 0:
                self._pause_imports(effect.block.hash)
                break

    def _pause_imports(self, parent_hash: bytes) -> None:
        if not self._paused_parents:
            self._out.append(SetTimer(IMPORT_TIMER, 0))
        mark("imports-paused")
        self._paused_parents[parent_hash] = None

    def _abandon(self, now: int, peer: bytes) -> None:
        self._downloads.abandon(now, peer)
        self._fetches.end(peer)

    def _punish(self, now: int, peer: bytes, reason: str) -> None:
        """Penalise the peer for an invalid answer, back off and end its downloads."""
        sync_peer = self._peers.get(peer)
        self._out.append(Penalise(peer, reason))
        if sync_peer is not None:
            sync_peer.failed(now, self.limits)
            sync_peer.forget_claim()
            sync_peer.refute()
            self._abandon(now, peer)
