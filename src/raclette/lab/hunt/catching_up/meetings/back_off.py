"""Checker `sync-back-off`: bounds on the requests that a useless peer gets, and on the pauses of a useful one.

*Sync* is the part of a node that downloads blocks. It queues their headers, requests the bodies, and passes the blocks
to the consensus *engine*. It *follows* one peer at a time, by downloading the headers of its best chain (the `main`
download). Any other download fetches a `target`, the hash of a block that the engine wants.

Sync must leave a failing peer alone for a while: it *backs off*, and the peer *rests*. This checker keeps its own count
of each peer's failures during a *meeting*, a test against scripted peers. After each *turn* (one call of sync), it
compares that count with sync's requests and private state. Times are nanoseconds. The rules are:

- After n failed answers, a peer is not asked for bodies or followed for n times the shortest back-off, up to the
  longest.
- Only a bounded number of answers in a row may prove no block (TERM-37 in spec/terms.md).
- A block that the engine has declined is not requested from its source again at once (TERM-37).
- A peer is blamed for a missing body exactly if it must have it (REP-6 in spec/repetition.md).
- A timeout begins a back-off, a delivery ends it, and none exceeds the longest.

`run.py` checks that the node makes progress despite the back-offs.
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

    failed: int = 0  # penalised answers in a row; it errs low, since it sets the least back-off that is demanded
    failed_at: int = 0  # when the last of them came
    barren: int = 0  # answers to the main download, in a row, that let sync neither queue nor import a block
    barren_at: int = 0  # when the peer last answered the main download, barren or not
    declined_at: int | None = None  # when the engine last declined one of its blocks without calling it invalid


class BackOff:
    """The checker of one meeting."""

    def __init__(self) -> None:
        self._peers: defaultdict[bytes, _History] = defaultdict(_History)

    def check(self, node: SyncingNode, turn: Turn) -> Iterator[str]:
        """Yield what is wrong with the turn's requests, penalties and pauses.

        `node.sync` has the state after the turn, and `turn.*_before` shallow copies from before it. If the turn handled
        an `answer` of `turn.peer`, its `items` are the headers or bodies, and `turn.request` is sync's record of what
        was asked: None if the answer was unasked, or the request withdrawn.
        """
        self._record(node, turn)
        limits = node.sync.limits
        is_main_download_new = node.sync._downloads.main is not turn.main_before
        for peer, request in turn.sent_requests:
            history = self._peers[peer]
            # The back-off applies to requests for bodies and to a new main download. It does not stop a running
            # download, or the fetch of a `target` block that the engine wants.
            if not node.is_for_fetch(request) and (isinstance(request, GetBodies) or is_main_download_new):
                least_back_off = min(history.failed * limits.backoff_first, limits.backoff_max)
                if node.now - history.failed_at < least_back_off:
                    yield f"{peer!r} is asked again too soon after {history.failed} failed answers"
                if history.declined_at == node.now:
                    yield f"{peer!r} is asked again at once after a block that the engine has declined"
            # Allow twice the limit, since sync downloads a run of headers twice if it is too long to hold.
            if history.barren > 2 * limits.barren_max:
                yield f"{peer!r} has had no pause during {history.barren} answers that prove nothing"
        if isinstance(turn.answer, Bodies) and turn.request is not None and not (turn.answer.items or turn.is_unread):
            # A peer must have a body if the header came from that peer, or if the block is certified or proven final.
            is_at_fault = turn.request.is_for_fetch or any(
                must_have_body(turn.peer, turn.queue_before[block_hash])
                for block_hash in turn.request.hashes
                if block_hash in turn.queue_before
            )
            is_blamed = "no-bodies" in turn.penalty_reasons(turn.peer)
            if is_at_fault != is_blamed:
                yield f"{turn.peer!r} is not blamed for lacking bodies that it must have, or is blamed for others"
        for peer, state in node.sync._peers.items():
            # Until `doubted_until`, sync disbelieves a head that the peer has claimed and not delivered.
            if max(state.backoff_end, state.doubted_until) > node.now + limits.backoff_max:
                yield f"{peer!r} rests longer than the longest back-off"
            # A request is `late` if it has timed out, or if it was `overtaken`: repeated to a faster peer.
            # The records are shared with sync, so they show the flags that this turn has set.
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
            and turn.failed_fetch is None  # a fetch's copy says nothing about the queue's
            and (entry := turn.queue_before.get(turn.block_hash))
            and kind_of(entry.header) != INVALID  # the test's own label: the block was not scripted to be invalid
        ):
            self._peers[entry.source].declined_at = node.now  # `source` is the peer that sent the header
        if turn.answer is None or turn.request is None:
            return
        history = self._peers[turn.peer]
        # The count of failures starts anew with an answer that has content or comes late, even a penalised one.
        if turn.answer.items or turn.request.late:
            history.failed = 0
        # Count a penalised answer as failed, unless it has several bodies: a valid body may precede the false one.
        if turn.penalty_reasons(turn.peer) and not (isinstance(turn.answer, Bodies) and len(turn.answer.items) > 1):
            history.failed, history.failed_at = history.failed + 1, node.now
        # Where blocks need a certificate of finality, a peer could send headers without one for ever. `turn.download`
        # is the download that the answer belongs to; None for bodies. A pause of the shortest back-off ends a series.
        if node.rules.needs_certificate and turn.download is not None and not turn.download.target:
            has_paused = node.now - history.barren_at >= node.sync.limits.backoff_first
            history.barren = 0 if turn.newly_queued or turn.imports or has_paused else history.barren + 1
            history.barren_at = node.now
