"""Checker `sync-back-off`: bounds on the requests that a useless peer gets, and on the pauses of a useful one.

It runs after each *turn* (one call of sync) of a *meeting*, a test against scripted peers. To *follow* a peer is to
download its best chain, in the `main` download. A peer *rests* while sync backs off from it. Times are nanoseconds.

- After n failed answers, a peer is not asked for bodies or followed for n times the shortest back-off, up to the
  longest.
- Only a bounded number of answers in a row may prove no block (TERM-37 in spec/terms.md).
- A block that the engine has declined is not requested from its source again at once (TERM-37).
- A peer is blamed for a missing body exactly if it must have it (REP-6 in spec/repetition.md).
- A timeout begins a back-off, a delivery ends it, and none exceeds the longest.

`run.py` checks that the node makes progress despite the back-offs.

*Sync* is the part of a node that downloads blocks. It queues their headers, requests the bodies, and passes the blocks
to the consensus *engine*. A turn's `..._before` members hold sync's state from before the call.
"""

from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass

from raclette.lab.hunt.catching_up.meetings.blocks import kind_of
from raclette.lab.hunt.catching_up.meetings.schedule import INVALID
from raclette.lab.hunt.catching_up.meetings.turn import SyncingNode, Turn, must_have_body
from raclette.node.sync import Bodies, GetBodies


@dataclass
class _History:
    """A peer's latest answers: how many in a row have failed or proven nothing, and when they came."""

    failed: int = 0
    failed_at: int = 0
    barren: int = 0  # answers with headers that have proven no block
    barren_at: int = 0
    declined_at: int | None = None  # when the engine last declined one of its blocks without calling it invalid


class BackOff:
    """The checker of one meeting."""

    def __init__(self) -> None:
        self._peers: defaultdict[bytes, _History] = defaultdict(_History)

    def check(self, node: SyncingNode, turn: Turn) -> Iterator[str]:
        """Yield what is wrong with the turn's requests, penalties and pauses."""
        self._record(node, turn)
        limits, main = node.sync.limits, node.sync._downloads.main
        for peer, request in turn.sent_requests:
            history = self._peers[peer]
            # The back-off applies to requests for bodies and to a new main download. It does not stop a running
            # download, or the fetch of a `target` block that the engine wants.
            if isinstance(request, GetBodies) or (not request.target and main is not turn.main_before):
                if node.now - history.failed_at < min(history.failed * limits.backoff_first, limits.backoff_max):
                    yield f"{peer!r} is asked again too soon after {history.failed} failed answers"
                if history.declined_at == node.now:
                    yield f"{peer!r} is asked again at once after a block that the engine has declined"
            # Allow twice the limit, since sync downloads a run of headers twice if it is too long to hold.
            if history.barren > 2 * limits.barren_max:
                yield f"{peer!r} has had no pause during {history.barren} answers that prove nothing"
        if isinstance(turn.answer, Bodies) and turn.request is not None and not turn.answer.items:
            # A peer must have a body if the header came from that peer, or if the block is certified or proven final.
            is_at_fault = any(
                must_have_body(turn.peer, turn.queue_before[block_hash])
                for block_hash in turn.request.hashes
                if block_hash in turn.queue_before
            )
            if is_at_fault != ("no-bodies" in turn.penalty_reasons(turn.peer)):
                yield f"{turn.peer!r} is not blamed for lacking bodies that it must have, or is blamed for others"
        for peer, state in node.sync._peers.items():
            # Until `doubted_until`, sync disbelieves a head that the peer has claimed and not delivered.
            if max(state.backoff_end, state.doubted_until) > node.now + limits.backoff_max:
                yield f"{peer!r} rests longer than the longest back-off"
            # A request is `late` if it has timed out, or if it was `overtaken`: repeated to a faster peer.
            has_timed_out = any(
                sent.peer == peer and sent.late and not sent.overtaken for sent in turn.requests_before.values()
            )
            if has_timed_out and state.backoff_end <= node.now:
                yield f"{peer!r} does not rest after a timeout"
            # The entries of `queue_before` are shared with sync, so they show the bodies that this call has brought.
            has_delivered = peer == turn.peer and any(
                turn.queue_before[block_hash].body for block_hash in turn.missing_bodies_before
            )
            # The short pause after a declined block (`untaken_rest`) may remain.
            if has_delivered and not turn.penalty_reasons(peer) and state.backoff_end > node.now + limits.untaken_rest:
                yield f"{peer!r} is still backed off after it has delivered a body"

    def _record(self, node: SyncingNode, turn: Turn) -> None:
        """Update the histories after an operator's "reset", a new link ("up"), a "failed" import or an answer."""
        if turn.event == "reset":
            self._peers.clear()
        elif turn.event == "up":
            self._peers.pop(turn.peer, None)
        elif (
            turn.event == "failed"
            and (entry := turn.queue_before.get(turn.block_hash))
            and kind_of(entry.header) != INVALID
        ):
            self._peers[entry.source].declined_at = node.now
        if turn.answer is None or turn.request is None:
            return
        history = self._peers[turn.peer]
        # The count of failures starts anew with an answer that has content or comes late.
        if turn.answer.items or turn.request.late:
            history.failed = 0
        # Count a penalised answer as failed, unless it has several bodies: a valid body may precede the false one.
        if turn.penalty_reasons(turn.peer) and not (isinstance(turn.answer, Bodies) and len(turn.answer.items) > 1):
            history.failed, history.failed_at = history.failed + 1, node.now
        # Where blocks need a certificate of finality, count the answers of a followed peer that let sync neither queue
        # nor import a block. A pause of the shortest back-off restarts the count.
        if node.rules.needs_certificate and turn.download is not None and not turn.download.target:
            has_paused = node.now - history.barren_at >= node.sync.limits.backoff_first
            history.barren = 0 if turn.newly_queued or turn.imports or has_paused else history.barren + 1
            history.barren_at = node.now
