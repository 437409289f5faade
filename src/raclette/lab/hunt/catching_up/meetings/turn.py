"""What the checkers of a meeting see: the node, and sync's state before and after a turn.

`Sync` is the state machine with which a node catches up. Peers *claim* a head in their status messages. Sync downloads
headers from one that is ahead, queues each checked header as a `Wanted`, requests the bodies, and has them imported.

A *meeting* (`run.py`) tests it against scripted peers. After each call of sync, a *turn*, the checkers get a `Turn`
with the earlier state and the call's effects, and the `SyncingNode` with the present state. Both read sync's private
attributes, but work out what it should do without its methods, so that a bug there cannot confirm itself.

- A *certificate* proves a block and its ancestors final. Mined chains have none.
- A *term* is the period of one validator set, and its last block the *border*. An operator can end it by a *reset*.
- A queue entry's `source` is the peer that sent its header, and `refused` has the peers that failed to send its body.

Times are nanoseconds, and the rules REP-n are in spec/repetition.md.
"""

from collections import Counter
from collections.abc import Container, Sequence
from dataclasses import dataclass, field
from typing import Any

from raclette.lab.hunt.catching_up.meetings.blocks import HeaderRules, StoredBlocks
from raclette.node.sync import Ask, Bodies, GetBodies, GetHeaders, Headers, Import, Penalise, Sync, SyncEffect
from raclette.node.sync.header_download import HeaderDownload
from raclette.node.sync.peers import ANSWER_TIME, ROUND_TRIP_MAX, SyncPeer
from raclette.node.sync.queue import Wanted


def must_have_body(peer: bytes, wanted: Wanted) -> bool:
    """Return whether a peer is at fault if it lacks the body: it sent the header, or the block is final (REP-6)."""
    return wanted.source == peer or wanted.certificate != b"" or wanted.proven


@dataclass
class SyncingNode:
    """The node around sync, and the test's own bookkeeping, which the runner and the checkers update."""

    sync: Sync
    chain: StoredBlocks
    rules: HeaderRules
    # The height up to which the node had blocks at the start, perhaps without their certificates; 0 for a mined chain.
    bare: int
    now: int = 0
    timers: dict[str, int] = field(default_factory=dict)  # name -> time at which it fires
    # Requests minus answers, by peer.
    owed: Counter[bytes] = field(default_factory=Counter)
    # Sync measures deadlines in ticks of a periodic timer. `ticks[id]` counts those charged to the request `id`, which
    # is positive; `ticks[-id]` those forgiven because the peer's messages were waiting in the node's input queue.
    ticks: Counter[int] = field(default_factory=Counter)
    # By request id: the ticks that the peer's round trip took when the request was sent. They do not count either.
    ticks_in_transit: dict[int, int] = field(default_factory=dict)
    # The greatest height that an answer has proven final since the last reset.
    proven: int = 0
    # Hash of an invalid block -> when its import failed.
    condemned: dict[bytes, int] = field(default_factory=dict)
    # Blocks imported since the import timer last began a batch. A large body counts as several blocks.
    imported: int = 0
    has_reorganised: bool = False  # whether the head of a mined chain has ever switched to another branch

    def claims_more(self, peer_state: SyncPeer) -> bool:
        """Return whether the peer claims blocks or certificates that the node lacks."""
        chain = self.chain
        stored_head = chain.header(peer_state.head_hash)  # None unless the node has the peer's head
        # The node needs a certificate for blocks that it began with, or for the peer's head if that ends a term.
        lacks_proof = self.bare > chain.finalized.number or (
            stored_head is not None and self.rules.is_unfinalised_term_end(stored_head)
        )
        if lacks_proof and peer_state.final > chain.finalized.number:  # `final` is the claimed final height
            return True
        if not peer_state.head_hash or stored_head is not None or peer_state.head_hash in self.sync._queue._wanted:
            return False  # the peer has named no head, or one that is stored or queued
        # Certified chains compare by height, mined ones by total work.
        if self.rules.needs_certificate:
            return peer_state.height > chain.head.number
        return peer_state.weight > chain.weight()

    def peers_ahead(self) -> dict[bytes, int]:
        """Return the peers that claim more and have not pruned the next block, each with its earliest download time.

        A peer's `first` is the lowest height that it has not pruned. Its back-off delays any request, and
        `main_download_from` only a download of its best chain.
        """
        return {
            peer: max(state.backoff_end, state.main_download_from)
            for peer, state in self.sync._peers.items()
            if state.first <= self.chain.head.number + 1 and self.claims_more(state)
        }

    def body_holders(self, wanted: Wanted) -> dict[bytes, int]:
        """Return the peers that may have the body and have not refused it, each with the end of its back-off."""
        return {
            peer: state.backoff_end
            for peer, state in self.sync._peers.items()
            if peer == wanted.source or state.first <= wanted.header.number <= state.height
            if peer not in wanted.refused
        }

    def ready_peers(self, peers: dict[bytes, int]) -> list[bytes]:
        """Return the peers that may be asked now, without the slow ones unless all of them are slow.

        `peers` maps each candidate to the earliest time at which it may be asked.
        """
        ready = [peer for peer, at in peers.items() if at <= self.now]
        return [peer for peer in ready if not self.is_slow(peer)] or ready

    def peers_to_ask(self, wanted: Wanted, later: Sequence[Ask] = ()) -> list[bytes]:
        """Return the peers to ask for the body: after a refusal only its source, if that is ready and quick.

        `later` has the requests that the turn has sent since the choice.
        """
        sent = Counter(ask.peer for ask in later if isinstance(ask.request, GetBodies))
        ready = [peer for peer, at in self.body_holders(wanted).items() if at <= self.now]
        quick = [peer for peer in ready if not self.is_shunned(peer)]
        quick = [peer for peer in quick if not any(self._is_far(peer, beside=other) for other in quick)]
        # RELAY-21: a body that has failed to come goes to the peers that have delivered most.
        credits = {
            peer: self.sync._peers[peer].credit for peer in quick if not self._owes_slow_answer(peer, sent[peer])
        }
        if wanted.was_put_back and any(credits.values()):
            quick = [peer for peer, credit in credits.items() if credit >= max(credits.values()) / 2]
        is_source_next = wanted.refused and wanted.source in quick
        return [wanted.source] if is_source_next and not self._owes_slow_answer(wanted.source) else quick or ready

    def is_shunned(self, peer: bytes) -> bool:
        """Return whether the peer is slow, and has not answered a request that sync has given up."""
        return self.is_slow(peer) and self.sync._peers[peer].owed > self.sync._peers[peer].requests

    def _is_far(self, peer: bytes, beside: bytes) -> bool:
        """Return whether the other peer gives four answers well within this one's round trip."""
        answer_ns = self.sync._peers[beside].answer_ns or ROUND_TRIP_MAX
        return self.sync._peers[peer].round_trip > self.sync.limits.slow + 4 * answer_ns

    def _owes_slow_answer(self, peer: bytes, sent: int = 0) -> bool:
        peer_state = self.sync._peers[peer]
        if peer_state.answer_ns is None:
            return peer_state.body_requests > sent
        was_slow = peer_state.answer_ns > ANSWER_TIME and peer_state.transfer_ns >= ANSWER_TIME // 2
        return was_slow and peer_state.body_requests > sent

    def is_slow(self, peer: bytes) -> bool:
        """Return whether the peer has recently kept the node waiting."""
        return self.sync._peers[peer].slow_until > self.now

    def is_busy(self, peer: bytes, sent: Sequence[GetHeaders | GetBodies] = ()) -> bool:
        """Return whether the peer has its limit of open requests, not counting those that this turn has `sent`."""
        peer_state = self.sync._peers[peer]
        if self._owes_slow_answer(peer, sum(isinstance(ask, GetBodies) for ask in sent)):
            return True
        # `patience` multiplies the deadline of a peer that has answered late. Such a peer gets one request at a time.
        requests_max = self.sync.limits.requests_per_peer if peer_state.patience == 1 else 1
        return peer_state.requests - len(sent) >= requests_max

    def is_for_fetch(self, ask: GetHeaders | GetBodies) -> bool:
        """Return whether a request of this turn belongs to a fetch."""
        request = self.sync._requests._open.get(ask.request)
        return request is not None and request.is_for_fetch

    def awaits_border(self) -> bool:
        """Return whether a proven border awaits import. Until then, no header of the next term can be checked."""
        return self.sync._check.border in self.sync._queue._wanted


class Turn:
    """One call of sync. Create it before the call, to copy the state, and pass the call's effects to `record_effects`.

    `event` says what sync is told, and which other arguments are set:
    - "up", "down", "status": `peer` has connected, disconnected, or sent its claim.
    - "headers", "bodies": `peer` has sent `answer`.
    - "fetch": the consensus engine wants the block `block_hash` from `peer`.
    - "failed": the import of `block_hash` has failed, because the block `is_invalid` or is declined.
    - "start", "imported", "reset": none.
    - A timer's name: it has fired, while messages of the `backlogged_peers` wait in the node's input queue.
    """

    def __init__(
        self,
        node: SyncingNode,
        event: str,
        peer: bytes = b"",
        *,
        answer: Headers | Bodies | None = None,
        block_hash: bytes = b"",
        is_invalid: bool = False,
        backlogged_peers: Container[bytes] = (),
    ) -> None:
        self.event, self.peer, self.answer = event, peer, answer
        self.block_hash, self.is_invalid, self.backlogged_peers = block_hash, is_invalid, backlogged_peers
        sync = node.sync
        # Each peer's claim that sync has suspended as doubtful, or None. The keys also tell which peers were linked.
        self.doubted_before = {key: state.doubted for key, state in sync._peers.items()}
        # The keys are block hashes. The copy is shallow, so its entries do show what the call changes in them.
        self.queue_before = dict(sync._queue._wanted)
        self.missing_bodies_before = {key for key, wanted in self.queue_before.items() if not wanted.body}
        self.requests_before = dict(sync._requests._open)  # by request id
        self.main_before = sync._downloads.main  # the download of a peer's best chain
        self.fetches_before = dict(sync._fetches.running)  # by peer
        # The fetch of `peer` with the headers that it held, and the fetch that has offered `block_hash` for import.
        fetch = sync._fetches.running.get(peer)
        self.fetched_before = {header.hash: header for header, _ in fetch.download.held} if fetch else {}
        self.failed_fetch = sync._fetches.importing.get(block_hash) if event == "failed" else None
        self.useful_answers_before = sync.useful_answers
        self.is_unasked = answer is not None and not node.owed[peer]  # the sender owed no answer
        request_id = 0 if answer is None or self.is_unasked else answer.request  # 0 matches no request
        # The request that is answered, in time or after its deadline (`_late`). None without a requested answer,
        # or if sync has withdrawn or forgotten the request.
        self.request = self.requests_before.get(request_id) or sync._requests._late.get(request_id)
        # A copy of the download that the answer continues. An answer after its deadline starts a new download, unless
        # sync has kept the old one among the `waiting` downloads.
        self.download: HeaderDownload | None = None
        # The late answer to a fetch is not read, since that fetch has ended.
        self.is_unread = self.request is not None and self.request.is_for_fetch and self.request.late
        download = None if self.request is None or self.request.hashes or self.is_unread else self.request.download
        if self.request is not None and download is not None:
            continues = not self.request.late or sync._downloads.waiting.get(peer) is download
            # The call changes these in place: the headers that are not queued yet, and two lists of checkpoint hashes.
            copied: dict[str, Any] = {
                "held": list(download.held),
                "marks": download.marks.copy(),
                "noted": list(download.noted),
            }
            if continues:
                self.download = HeaderDownload(**(vars(download) | copied))
            else:
                self.download = HeaderDownload(peer)
        # `record_effects` fills the remaining fields.
        self.sent_requests: list[Ask] = []
        self.imports: list[Import] = []
        self.penalties: list[Penalise] = []
        self.newly_queued: list[Wanted] = []  # the entries that the call has added to the queue
        # The lowest block of each branch that sync has dropped for lack of a body. Sync does that last in a call, and
        # uses the freed room only when the next status arrives (REP-2).
        self.given_up: list[Wanted] = []

    def record_effects(self, node: SyncingNode, effects: tuple[SyncEffect, ...]) -> None:
        """Record what the call has done."""
        self.sent_requests = [effect for effect in effects if isinstance(effect, Ask)]
        self.imports = [effect for effect in effects if isinstance(effect, Import)]
        self.penalties = [effect for effect in effects if isinstance(effect, Penalise)]
        queue = node.sync._queue._wanted
        self.newly_queued = [wanted for block_hash, wanted in queue.items() if block_hash not in self.queue_before]
        if self.event != "reset":
            # An entry was given up if it left the queue without being stored. Entries that a reset or their own
            # failed import (`self.block_hash`) has removed do not count: they were not dropped for lack of a body.
            dequeued = {
                block_hash: wanted for block_hash, wanted in self.queue_before.items() if block_hash not in queue
            }
            dropped = {
                block_hash: wanted for block_hash, wanted in dequeued.items() if block_hash not in node.chain.blocks
            }
            roots = (wanted for wanted in dropped.values() if wanted.header.parent_hash not in dropped)
            self.given_up = [wanted for wanted in roots if wanted.header.hash != self.block_hash]

    @property
    def has_unknown_subject(self) -> bool:
        """Whether the call is about a peer or block that sync does not have, so that it need not act."""
        if self.event == "failed":
            return self.block_hash not in self.queue_before and self.failed_fetch is None
        linked_before = self.doubted_before.keys()
        return self.event in ("status", "down") and self.peer not in linked_before

    def penalty_reasons(self, peer: bytes) -> list[str]:
        """Return the reasons for which the peer was penalised."""
        return [penalty.reason for penalty in self.penalties if penalty.peer == peer]
