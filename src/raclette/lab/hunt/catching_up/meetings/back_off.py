"""Checker `sync-back-off`: how sync treats a peer after each failure, delivery and status (TERM-37, `SyncLimits`)."""

from collections.abc import Iterator

from raclette.lab.hunt.catching_up.meetings.answers import DISAPPOINTMENTS
from raclette.lab.hunt.catching_up.meetings.blocks import kind_of
from raclette.lab.hunt.catching_up.meetings.schedule import INVALID
from raclette.lab.hunt.catching_up.meetings.serving import BODIES_MAX, HEADERS_MAX
from raclette.lab.hunt.catching_up.meetings.turn import PeerBefore, SyncingNode, Turn, must_have
from raclette.node.sync import Bodies
from raclette.node.sync.header_download import HeaderDownload
from raclette.node.sync.peers import HEADERS_FIRST, HEADERS_MIN, STALLS_PATIENT, SyncPeer
from raclette.node.sync.requests import Request


def check_back_off(node: SyncingNode, turn: Turn) -> Iterator[str]:
    """Yield what is wrong with the pauses, batch sizes and claims of the peers after the turn."""
    for peer, known in node.sync._peers.items():
        if (before := turn.peers.get(peer)) is not None:
            yield from (f"{peer!r} {wrong}" for wrong in _check_peer(node, turn, peer, before, known))


def _doubled(node: SyncingNode, times: int) -> int:
    limits = node.sync.limits
    return node.now + min(limits.backoff_first << times, limits.backoff_max)


def _check_peer(node: SyncingNode, turn: Turn, peer: bytes, before: PeerBefore, known: SyncPeer) -> Iterator[str]:
    limits, reasons = node.sync.limits, turn.reasons(peer)
    request = turn.request if peer == turn.peer else None
    failures = [reason for reason in reasons if reason not in ("stalled", "unasked-answer")]
    has_timed_out = "stalled" in reasons and any(
        one.peer == peer and one.late and not one.overtaken for one in turn.open.values()
    )
    if max(known.rest_until, known.doubted_until) > node.now + limits.backoff_max:
        yield "rests longer than the longest back-off"
    if has_timed_out and before.rest_until <= node.now:
        failures.append("stalled")
        if (known.batch, known.headers) != (max(1, before.batch // 2), max(HEADERS_MIN, before.headers // 2)):
            yield "is not asked for half as much after a timeout"
        if known.patience != (1 if before.failures >= STALLS_PATIENT else before.patience):
            yield f"has {known.patience} deadlines after {before.failures + 1} failures in a row"
    if request is not None:
        yield from _check_answered(node, turn, request, before, known)
    elif turn.what == "reset":
        if not failures and (known.failures or known.doubted or known.follow_from != before.paused_until):
            yield "is still backed off after a reset"
    elif known.failures != before.failures + len(failures):
        yield f"has {known.failures} failures in a row after {before.failures} and {failures}"
    elif known.rest_until < (_doubled(node, known.failures - 1) if failures else before.rest_until):
        yield f"rests too briefly after {known.failures} failures in a row"
    if any(reason not in DISAPPOINTMENTS for reason in failures):
        downloads = node.sync._downloads
        if known.head_hash or peer in downloads.waiting or (downloads.main is not None and downloads.main.peer == peer):
            yield "is still followed after a false answer"
    if "headers-without-bodies" in reasons and known.head_hash:
        yield "is still believed after headers without bodies"
    wanted = turn.wanted.get(turn.block_hash) if turn.what == "failed" else None
    is_untaken = wanted is not None and wanted.source == peer and kind_of(wanted.header) != INVALID
    if is_untaken and not failures and min(known.rest_until, known.held_until) < node.now + limits.untaken_rest:
        yield "does not rest after a block that the engine has not taken"
    if turn.what != "reset" and known.held_until > max(node.now, known.rest_until):
        yield "ends its rest after an untaken block by a delivery"
    if not failures:
        yield from _check_claim(node, turn, peer, before, known)


def _check_claim(node: SyncingNode, turn: Turn, peer: bytes, before: PeerBefore, known: SyncPeer) -> Iterator[str]:
    claim = known.head_hash, known.height, known.weight, known.final
    if known.doubted is not None and (known.head_hash or known.doubted_until <= node.now):
        yield "is believed during a doubt, or doubted after its end"
    if turn.what == "status" and peer == turn.peer and known.said != before.said:
        if (claim, known.fruitless, known.follow_from) != (known.said, 0, before.paused_until):
            yield "is not given a new chance after a new status, or without its pause"
    elif turn.what != "reset" and (turn.download is None or peer != turn.peer):
        if (known.fruitless, known.follow_from) != (before.fruitless, before.follow_from):
            yield "has another pause without a new status or an answer"
        if before.doubted is not None and known.doubted_until > node.now and known.doubted is None:
            yield "is believed again before the doubt has ended"
        if before.doubted is not None and known.doubted is None and claim != before.doubted:
            yield "does not get its claim back after the doubt"


def _check_answered(
    node: SyncingNode, turn: Turn, request: Request, before: PeerBefore, known: SyncPeer
) -> Iterator[str]:
    limits, reasons = node.sync.limits, turn.reasons(turn.peer)
    items = turn.answer.items if turn.answer is not None else ()
    patience = max(before.patience, min(2 * request.patience, limits.patience_max))
    if request.late and not request.overtaken and known.patience != patience:
        yield f"has {known.patience} deadlines after an answer that took more than {request.patience}"
    is_bodies = isinstance(turn.answer, Bodies)
    # An answer with bodies counts as a delivery if it begins with a true one.
    if reasons and not (is_bodies and len(items) > 1):
        times = 0 if request.late or items else before.failures
        if not known.failures or known.rest_until < _doubled(node, times):
            yield f"rests too briefly after {reasons}"
    if is_bodies and not items:
        is_due = any(must_have(turn.peer, turn.wanted[one]) for one in request.hashes if one in turn.wanted)
        if is_due != ("no-bodies" in reasons):
            yield "is not noted for an answer without bodies that it must have, or is noted for others"
        if not (reasons or request.late) and (known.failures, known.rest_until) != (before.failures, before.rest_until):
            yield "is backed off for bodies that it need not have"
    if is_bodies and not items and not request.late:
        lacking = (one for one in request.hashes if one in turn.lacking and turn.wanted[one].rounds == turn.rounds[one])
        if any(one in turn.asked and turn.peer not in turn.wanted[one].refused for one in lacking):
            yield "may be asked again for a body that it has refused in this round"
    stored = {one.block.hash for one in turn.imports if one.block.hash in node.chain.blocks}
    if stored & node.certified and min(known.rest_until, known.held_until) < node.now + limits.untaken_rest:
        yield "does not rest after a certificate that the engine has not taken the last time"
    node.certified |= stored
    is_fetch = turn.download is not None and turn.download.target
    has_delivered = not (reasons or is_fetch) and (request.late or (items if is_bodies else turn.queued))
    if has_delivered and (known.failures or known.rest_until > max(node.now, known.held_until)):
        yield "is still backed off after a delivery"
    batch = min(2 * before.batch, BODIES_MAX) if len(items) == len(request.hashes) else len(items)
    if is_bodies and items and not reasons and known.batch != batch:
        yield f"gets requests for {known.batch} bodies after {len(items)} of {len(request.hashes)}"
    if turn.download is not None and all(reason in DISAPPOINTMENTS for reason in reasons):
        is_quick = node.now - request.asked <= limits.slow
        grown = min(2 * before.headers, HEADERS_MAX) if len(items) >= before.headers else before.headers
        if known.headers != (grown if is_quick else min(before.headers, HEADERS_FIRST)):
            yield f"gets requests for {known.headers} headers after {len(items)} of {before.headers}"
        if request.download is turn.main and not request.late and turn.main is not None and not turn.given_up:
            yield from _check_followed(node, turn, turn.download, turn.main, is_quick=is_quick)


def _check_followed(
    node: SyncingNode, turn: Turn, was: HeaderDownload, download: HeaderDownload, *, is_quick: bool
) -> Iterator[str]:
    """Check the main download after an answer; `was` is its state before."""
    limits, downloads = node.sync.limits, node.sync._downloads
    before, known, is_certified = turn.peers[turn.peer], node.sync._peers[turn.peer], node.rules.needs_certificate
    has_news = turn.queued or any(one.block.hash in node.chain.blocks for one in turn.imports)
    begins_second_pass = download.marks and not was.marks
    barren = 0 if has_news or begins_second_pass else was.barren + 1
    goes_on, waits = downloads.main is download, downloads.waiting.get(turn.peer) is download
    pause = node.now + (barren if is_certified else 1) * limits.backoff_first
    tip, has_many = download.tip, not download.released and download.taken - was.turn >= limits.turn_headers
    is_turn_over = has_many or node.now - was.turn_since >= limits.turn_time
    # The second pass goes back to the fork.
    has_advanced = tip is not None and (was.tip is None or tip.number > was.tip.number or bool(download.marks))
    has_more = tip is not None and tip.hash != before.head_hash and not (is_certified and tip.number >= before.height)
    is_over = download.ended or not (has_advanced and has_more)
    if not is_over and is_quick and not (goes_on or waits or is_turn_over or download.marks):
        yield "is not asked for the rest of its branch"
    if goes_on or waits:
        if is_over:
            yield "is asked for more after an answer that has ended the download or has not advanced it"
        if is_certified and barren >= limits.barren_max:
            if goes_on or known.follow_from != pause or known.paused_until != pause or download.barren:
                yield f"gets no pause of a second each after {barren} answers that prove nothing"
        elif download.barren != barren or known.follow_from != before.follow_from:
            yield f"has a wrong count or a pause after {barren} answers that prove nothing"
    elif (
        is_over and barren and (known.fruitless > before.fruitless or node.is_better(known)) and before.doubted is None
    ):
        if (known.paused_until, known.follow_from) != (pause, max(pause, _doubled(node, before.fruitless))):
            yield f"gets a wrong pause after {before.fruitless + 1} downloads that fell short, by {barren} answers"
        if known.fruitless != before.fruitless + 1:
            yield "has fallen short of its claim, which is not counted"
    is_excused = was.tip is None and "claim-unproven" not in turn.reasons(turn.peer)
    if turn.answer is not None and not turn.answer.items and (known.head_hash or is_excused):
        yield "is still believed after an empty answer"
    if goes_on and is_turn_over and any(peer != turn.peer for peer in node.preferred(node.leaders())):
        yield "keeps its turn although another peer claims more"
    if goes_on and download.released and not is_quick:
        yield "is followed further after a slow answer"
