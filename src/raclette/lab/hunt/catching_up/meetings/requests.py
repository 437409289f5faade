"""Checker `sync-requests` in meetings: whom sync asks, for what, and when it gives up on a request.

Sync is the state machine by which a node catches up: it downloads headers, queues those that pass its checks, and then
requests their bodies. A *meeting* runs it against scripted peers. After each call of sync, this checker works out
what sync was allowed to do, and yields a text for each difference.

`turn` describes the call: its event, its effects, and sync's tables before it (`*_before`). Those are shallow copies,
so their entries show what the call changed. `node.sync` is the state afterwards, and `limits` its configuration.

- The *queue* (`_wanted`) maps hashes to blocks that await import. Sync asks its peers for each body, and *gives up* a
  block after `rounds_max` rounds of asking. A block's `source` is the peer that sent its header.
- A *download* gets headers from one peer. It has `taken` so many, the last being its `tip` (None at first); the `held`
  ones are not queued yet. The *main* download follows a peer that claims a better chain, and has an empty `target`.
- A *fetch* is a private download up to a `target` hash, which `fetches.py` checks.
- An `ask` is the message to a peer, and a `Request` is sync's record of it.
- A peer *rests* during its back-off, and its failure is *noted* if sync reports a penalty.
"""

from collections.abc import Iterator

from raclette.lab.hunt.catching_up.meetings.fetches import check_fetches
from raclette.lab.hunt.catching_up.meetings.serving import expected_locator
from raclette.lab.hunt.catching_up.meetings.turn import SyncingNode, Turn
from raclette.node.sync import GetBodies, GetHeaders
from raclette.node.sync.header_download import HeaderDownload
from raclette.node.sync.queue import State
from raclette.node.sync.requests import TICK_TIMER, Request


def check_requests(node: SyncingNode, turn: Turn) -> Iterator[str]:
    """Yield what is wrong with the turn's requests, deadlines and fetches."""
    for peer, ask in turn.sent_requests:
        node.ticks_in_transit[ask.request] = node.sync._peers[peer].round_trip // node.sync.limits.tick
    # Giving up blocks is sync's last step in a call. It alters the queue, so that call's requests cannot be checked.
    checkable_asks = () if turn.given_up else turn.sent_requests
    for peer, ask in (sent for sent in checkable_asks if not node.is_for_fetch(sent.request)):
        request = node.sync._requests._open.get(ask.request)  # by request id
        if isinstance(ask, GetBodies):
            yield from _check_bodies(node, turn, peer, ask)
        elif request is not None and request.download is not None:
            yield from _check_headers(node, turn, ask, request.download)
    for wanted in turn.given_up:
        # A block may be given up early only if no peer is left that could have its body.
        if node.body_holders(wanted) and wanted.rounds != node.sync.limits.rounds_max:
            yield f"block {wanted.header.number} is given up in round {wanted.rounds}"
        if wanted.source in node.sync._peers and "headers-without-bodies" not in turn.penalty_reasons(wanted.source):
            yield f"block {wanted.header.number} is given up, but its source is not noted"
    if turn.event == TICK_TIMER:  # the timer whose ticks measure the deadlines
        for request_id, request in turn.requests_before.items():
            yield from _check_deadline(node, turn, request_id, request)
    yield from check_fetches(node, turn)


def _check_bodies(node: SyncingNode, turn: Turn, peer: bytes, ask: GetBodies) -> Iterator[str]:
    """Check the size and the receiver of a request for bodies."""
    limits, queue = node.sync.limits, node.sync._queue
    wanted = [queue._wanted[block_hash] for block_hash in ask.hashes]
    # The same call may go on to give up a request to this peer, or a second one, which changes the choice.
    overtaken = [each.peer for each in turn.requests_before.values() if each.overtaken]
    is_overtaken_since = peer in overtaken or len(overtaken) > 1
    later = [sent for sent in turn.sent_requests if sent.request.request >= ask.request]
    exceeds_batch = sum(entry.header.gas_used for entry in wanted) > node.sync._peers[peer].gas_batch
    if not 0 < len(wanted) <= (1 if exceeds_batch else limits.bodies_per_request):
        yield f"{len(wanted)} bodies are requested at once"
    elif peer not in node.peers_to_ask(wanted[0], later) and not is_overtaken_since:
        yield f"{peer!r} is asked for body {wanted[0].header.number}, but lacks it, rests, is slow or is not next"
    if any(peer in entry.refused or entry.body for entry in wanted):
        yield f"{peer!r} is asked for a body that it has refused, or that is here"
    # Neither this request counts, nor those that the same call has sent after it.
    if node.is_busy(peer, sent=[other for to, other in later if to == peer]):
        yield f"{peer!r} has too many open requests"
    # `_window_count` counts the bodies that are requested or await import, and `_asked_count` only the requested ones.
    # Over the limit of blocks, sync may still wait for one body; over that of bytes, for this request alone.
    is_over = queue._asked_count > limits.bodies_ahead_max or queue._window_count > 8 * limits.bodies_ahead_max
    exceeds_blocks = is_over and queue._asked_count > 1
    exceeds_bytes = queue._bytes >= limits.bytes_ahead_max and queue._asked_count > len(wanted)
    if exceeds_blocks or exceeds_bytes:
        yield f"bodies are requested with {queue._window_count} blocks and {queue._bytes} bytes ahead"


def _check_headers(node: SyncingNode, turn: Turn, ask: GetHeaders, download: HeaderDownload) -> Iterator[str]:
    """Check the size and locator (the node's known hashes) of a request for headers, and that it may be sent now."""
    limits, queued = node.sync.limits, list(node.sync._queue._wanted)[::-1]  # newest first
    batch_max = min(limits.headers_per_request, node.sync._peers[download.peer].header_batch)
    # After a timeout, the first request to the next peer may be short.
    is_first = download.tip is None and not node.sync.is_catching_up(node.now)
    if ask.count != batch_max and not (is_first and ask.count == limits.fetch_gap < batch_max):
        yield f"{ask.count} headers are requested at once"
    # The queued hashes at distances 0, 1, 3, 7, ... from the newest.
    queued_sample = [queued[(1 << step) - 1] for step in range(len(queued).bit_length())]
    locator = expected_locator(node.chain, queued_sample if download.tip is None else [download.tip.hash])
    # The node began with blocks up to the height `bare`, perhaps without certificates of finality. Those come with
    # headers, so until these blocks are final, the main download must start at the last final block.
    if download.tip is None and node.bare > node.chain.finalized.number:
        locator = (node.chain.finalized.hash,)
    if (ask.locator, ask.target) != (locator, b""):
        yield "the locator does not name the blocks that the node has, or the target is wrong"
    # Whether this request continues the download whose answer has just arrived.
    continues_download = turn.download is not None and turn.peer == download.peer and not turn.download.target
    if continues_download and download.tip is not None:
        # A download may continue if another full answer fits, or if the queue is at most half full.
        has_room = len(queued) + len(download.held) + limits.headers_per_request <= limits.headers_max
        if not has_room and len(queued) > limits.headers_max // 2:
            yield f"more headers are requested with {len(queued)} in the queue"
    elif len(queued) > limits.headers_max // 2:
        yield f"a download starts or resumes with {len(queued)} headers in the queue"
    elif download is not turn.main_before:
        # A new main download has begun.
        if download.peer not in node.ready_peers(node.peers_ahead()):
            yield f"{download.peer!r} is followed, although it lacks the next block, rests or is slow"
        if node.awaits_border():  # a validator set's last block is queued; no header above it can be checked yet
            yield "a download starts before the border is imported"
        # Peers serve the main download in slices. `download.turn` (no `Turn`) is the value of `taken` when the slice
        # began, and `turn_since` the time.
        if (download.turn, download.turn_since) != (download.taken, node.now):
            yield "a peer's turn does not begin with its download"


def _check_deadline(node: SyncingNode, turn: Turn, request_id: int, request: Request) -> Iterator[str]:
    """Check, after a tick of the deadline timer, whether sync rightly treats the request as late or overtaken.

    A request becomes *slow* at `overtake_ticks`. If a peer that is not slow could answer, sync must then turn to that
    one, and mark the request `overtaken` and `late`. Otherwise it expires after its deadline, and is only `late`.

    This function also advances the checker's own count, `node.ticks[request_id]`. Up to `unheard_ticks` ticks are
    ignored while the peer's messages wait unread in the node's input queue; the key `-request_id` counts those.
    """
    limits, peer = node.sync.limits, request.peer
    if peer in turn.backlogged_peers and node.ticks[-request_id] < limits.unheard_ticks:
        node.ticks[-request_id] += 1
    else:
        node.ticks[request_id] += 1
    ticks = node.ticks[request_id] - node.ticks_in_transit[request_id]
    # `patience` multiplies the deadline for a peer that has answered late before.
    has_expired = ticks > request.patience * (limits.deadline // limits.tick)
    is_slow = ticks >= limits.overtake_ticks
    is_old = node.now - request.asked >= limits.slow and peer not in turn.backlogged_peers
    is_marked_expired = request.late and not request.overtaken
    if has_expired != is_marked_expired or (request.overtaken and not (is_slow or is_old)):
        yield f"after {ticks} ticks the request to {peer!r} {'is' if request.late else 'is not'} late"
    is_listed_late = request_id in node.sync._requests._late
    if request.late != is_listed_late or (request.late and "stalled" not in turn.penalty_reasons(peer)):
        yield f"the late request to {peer!r} is not noted"
    if is_slow and not has_expired and node.sync._peers[peer].slow_until != node.now + limits.slow_rest:
        yield f"{peer!r} does not count as slow after {ticks} ticks"
    # Check overtaking only if no other request became late in this tick, since that changes which peers could answer.
    late_count = sum(other.late for other in turn.requests_before.values())
    is_no_other_late = late_count == (1 if request.overtaken else 0)
    if is_slow and not has_expired and is_no_other_late and not (request.hashes and request.overtaken):
        others = _alternative_peers(node, turn, request)
        if others is None:
            return
        if request.hashes:  # bodies go only to a peer with room; `body_downloads` checks that they do not go too soon
            is_awaited = all(
                getattr(turn.queue_before.get(each), "state", None) is State.ASKED for each in request.hashes
            )
            others = [
                other
                for other in others
                if is_awaited
                and (state := node.sync._peers[other]).has_room(limits)
                and node.now - request.asked > 2 * (state.answer_ns or 0)
            ]
        is_avoided = node.is_shunned if request.hashes else node.is_slow
        has_faster_peer = any(not is_avoided(other) for other in others if other != peer)
        if request.overtaken != has_faster_peer:
            yield f"after {ticks} ticks {peer!r} is overtaken without a faster peer, or the reverse"


def _alternative_peers(node: SyncingNode, turn: Turn, request: Request) -> list[bytes] | None:
    """Return the peers that could have answered the request in this call; None if that can no longer be told."""
    download, peers = request.download, node.sync._peers
    first_block = next(
        (turn.queue_before[block_hash] for block_hash in request.hashes if block_hash in turn.queue_before), None
    )
    # No peer takes over a fetch.
    # The state after the call is no guide if the call dropped blocks, or changed which peers' claims sync disbelieves.
    if (
        request.is_for_fetch
        or turn.given_up
        or any(before != peers[peer].doubted for peer, before in turn.doubted_before.items())
    ):
        return None
    # `ready_peers` takes each candidate with the earliest time at which it may be asked.
    if download is None:
        return [] if first_block is None else [p for p, at in node.body_holders(first_block).items() if at <= node.now]
    return node.ready_peers(node.peers_ahead())
