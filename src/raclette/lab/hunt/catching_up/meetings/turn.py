"""What the checkers of a meeting see: the node, and sync's state before and after a turn.

A *meeting* tests the sync state machine against scripted peers, and a *turn* is one call of it. The checkers read
sync's private attributes, but compute the expected behaviour without its methods.

Sync's *queue* has a `Wanted` entry for each checked header whose block is not imported yet; its `source` is the peer
that sent the header. A peer *rests* during its back-off. A *term* is the period of one validator set, which an operator
can end by a *reset*. Times are nanoseconds, and the rules REP-n are in spec/repetition.md.
"""

from collections import Counter
from collections.abc import Container
from dataclasses import dataclass, field

from raclette.lab.hunt.catching_up.meetings.blocks import HeaderRules, StoredBlocks
from raclette.node.sync import Ask, Bodies, Headers, Import, Penalise, Sync, SyncEffect
from raclette.node.sync.header_download import HeaderDownload
from raclette.node.sync.peers import SyncPeer
from raclette.node.sync.queue import Wanted


def must_have(peer: bytes, wanted: Wanted) -> bool:
    """Return whether a peer is at fault if it lacks the body (REP-6)."""
    return wanted.source == peer or wanted.certificate != b"" or wanted.proven


@dataclass
class SyncingNode:
    """The node around sync, and the facts that its checkers collect."""

    sync: Sync
    chain: StoredBlocks
    rules: HeaderRules
    # The height up to which the node had blocks at the start, perhaps without their certificates; 0 if mined.
    bare: int
    now: int = 0
    timers: dict[str, int] = field(default_factory=dict)  # name -> time at which it fires
    # Requests minus answers, by peer.
    owed: Counter[bytes] = field(default_factory=Counter)
    # Elapsed ticks of the deadline timer, by request number. The negated number has the ticks that were ignored.
    ticks: Counter[int] = field(default_factory=Counter)
    # The greatest height that an answer has proven final since the last reset.
    proven: int = 0
    # Invalid blocks, each with the time of its failure.
    condemned: dict[bytes, int] = field(default_factory=dict)
    # Work of the imports, in blocks, since sync last yielded to other events.
    imported: int = 0
    has_reorganised: bool = False

    def is_better(self, known: SyncPeer) -> bool:
        """Return whether the peer claims blocks or certificates that the node lacks."""
        chain, stored = self.chain, self.chain.header(known.head_hash)
        # An open end is the last block of a term that is not final here.
        lacks_proof = self.bare > chain.finalized.number or (stored is not None and self.rules.is_open_end(stored))
        if lacks_proof and known.final > chain.finalized.number:
            return True
        if not known.head_hash or stored is not None or known.head_hash in self.sync._queue._wanted:
            return False
        return known.height > chain.head.number if self.rules.needs_certificate else known.weight > chain.weight()

    def leaders(self) -> dict[bytes, int]:
        """Return the better peers that have not pruned the next block, each with the earliest time of a download."""
        return {
            peer: max(state.rest_until, state.follow_from)
            for peer, state in self.sync._peers.items()
            if state.first <= self.chain.head.number + 1 and self.is_better(state)
        }

    def holders(self, wanted: Wanted) -> dict[bytes, int]:
        """Return the peers that may have the body and have not refused it, each with the end of its back-off."""
        return {
            peer: state.rest_until
            for peer, state in self.sync._peers.items()
            if peer == wanted.source or state.first <= wanted.header.number <= state.height
            if peer not in wanted.refused
        }

    def preferred(self, peers: dict[bytes, int]) -> list[bytes]:
        """Return the peers whose given time has passed, without the slow ones unless all of them are slow."""
        ready = [peer for peer, at in peers.items() if at <= self.now]
        return [peer for peer in ready if not self.is_slow(peer)] or ready

    def first_choices(self, wanted: Wanted) -> list[bytes]:
        """Return the peers to ask for the body: after a refusal only its source, unless that rests or is slow."""
        ready = self.preferred(self.holders(wanted))
        is_source_next = wanted.refused and wanted.source in ready and not self.is_slow(wanted.source)
        return [wanted.source] if is_source_next else ready

    def is_slow(self, peer: bytes) -> bool:
        """Return whether the peer has recently kept the node waiting."""
        return self.sync._peers[peer].slow_until > self.now

    def is_busy(self, peer: bytes, sent: int = 0) -> bool:
        """Return whether the peer has its limit of open requests, without the last `sent` ones."""
        known = self.sync._peers[peer]
        # `patience` multiplies the deadline of a peer that has answered late. Such a peer gets one request at a time.
        return known.requests - sent >= (self.sync.limits.requests_per_peer if known.patience == 1 else 1)

    def awaits_border(self) -> bool:
        """Return whether a proven end of a term is queued, above which no header can be checked."""
        return self.sync._check.border in self.sync._queue._wanted


class Turn:
    """One call of sync. Create it before the call, to copy the state, and pass the call's effects to `end`.

    `what` names the event, such as "headers", "down" (a lost link) or "failed" (an import), or the timer that fired.
    `unheard` are the peers whose frames wait in the node's input queue.
    """

    def __init__(
        self,
        node: SyncingNode,
        what: str,
        peer: bytes = b"",
        *,
        answer: Headers | Bodies | None = None,
        block_hash: bytes = b"",
        unheard: Container[bytes] = (),
    ) -> None:
        self.what, self.peer, self.answer, self.block_hash, self.unheard = what, peer, answer, block_hash, unheard
        sync = node.sync
        # For every linked peer: its claim that sync disbelieves, or None.
        self.doubted = {key: state.doubted for key, state in sync._peers.items()}
        self.wanted = dict(sync._queue._wanted)  # by block hash; the entries are shared with sync, which changes them
        self.lacking = {key for key, wanted in self.wanted.items() if not wanted.body}
        self.open = dict(sync._requests._open)
        self.main = sync._downloads.main  # the download of a peer's best chain
        # The running and the deferred downloads of single blocks that the engine wants.
        self.fetches, self.put_off = dict(sync._downloads.fetches), dict(sync._downloads.put_off)
        self.useful_answers = sync.useful_answers
        self.is_unasked = answer is not None and not node.owed[peer]
        number = 0 if answer is None or self.is_unasked else answer.request
        # The request that is answered, unless it has been withdrawn.
        self.request = self.open.get(number) or sync._requests._late.get(number)
        # A copy of the download that the answer continues. An answer after its deadline starts a new download, unless
        # sync has kept the old one among the `waiting` downloads.
        self.download: HeaderDownload | None = None
        if self.request is not None and (download := self.request.download) is not None:
            goes_on = not self.request.late or sync._downloads.waiting.get(peer) is download
            # Copy the containers too, since the call changes them.
            copied = {"held": list(download.held), "marks": download.marks.copy(), "noted": list(download.noted)}
            self.download = (
                HeaderDownload(**vars(download) | copied) if goes_on else HeaderDownload(peer, download.target)
            )
        self.asks: list[Ask] = []
        self.imports: list[Import] = []
        self.penalties: list[Penalise] = []
        self.queued: list[Wanted] = []  # the entries that the call has added to the queue
        # The lowest block of each branch that sync has dropped for lack of a body. Sync does that last in a call, and
        # uses the freed room only when the next status arrives (REP-2).
        self.given_up: list[Wanted] = []

    def end(self, node: SyncingNode, effects: tuple[SyncEffect, ...]) -> None:
        """Record what the call has done."""
        self.asks = [effect for effect in effects if isinstance(effect, Ask)]
        self.imports = [effect for effect in effects if isinstance(effect, Import)]
        self.penalties = [effect for effect in effects if isinstance(effect, Penalise)]
        queue = node.sync._queue._wanted
        self.queued = [wanted for block_hash, wanted in queue.items() if block_hash not in self.wanted]
        if self.what != "reset":
            gone = {block_hash: wanted for block_hash, wanted in self.wanted.items() if block_hash not in queue}
            gone = {block_hash: wanted for block_hash, wanted in gone.items() if block_hash not in node.chain.blocks}
            roots = (wanted for wanted in gone.values() if wanted.header.parent_hash not in gone)
            self.given_up = [wanted for wanted in roots if wanted.header.hash != self.block_hash]

    @property
    def is_void(self) -> bool:
        """Whether the call is about a peer or block that sync does not have, so that it need not act."""
        if self.what == "failed":
            return self.block_hash not in self.wanted
        return self.what in ("status", "down") and self.peer not in self.doubted

    def reasons(self, peer: bytes) -> list[str]:
        """Return the reasons for which the peer was penalised."""
        return [penalty.reason for penalty in self.penalties if penalty.peer == peer]
