"""Part of the checker `sync-requests` in meetings: fetches keep rule 6 of spec/relay.md.

A *fetch* is sync's private download, from one peer, of a block that the engine wants or of a head that a validator
claims. After each *turn* (one call of sync), these functions yield a text for each property that does not hold:

- RELAY-17: a peer serves one fetch, which requests only bodies with evidence, and no other peer's doing ends it.
- RELAY-18: a peer that has named a block is asked for it as soon as the last fetch has had one tick.
- RELAY-19: a fetch leaves a body to other sources for no longer than one *patience* each.
- RELAY-20: only a stall lets a claim start a fetch, and with certificates only a validator's claim does.
"""

from collections import Counter
from collections.abc import Iterator

from raclette.chain.header import EMPTY_ROOT
from raclette.lab.hunt.catching_up.meetings.turn import SyncingNode, Turn
from raclette.node.sync import GetBodies
from raclette.node.sync.fetches import RunningFetch
from raclette.node.sync.machine import RETRY


def check_fetches(node: SyncingNode, turn: Turn) -> Iterator[str]:
    """Yield what is wrong with the fetches after the turn."""
    sync, running = node.sync, node.sync._fetches.running
    served = Counter(request.peer for request in sync._requests._open.values() if request.is_for_fetch)
    if max(served.values(), default=0) > 1 or not served.keys() <= running.keys() <= sync._peers.keys():
        yield "a peer serves several fetches, or a fetch outlasts its link, or a request its fetch"
    if sync.stats()["named"] > sync.limits.fetches_per_peer:
        yield "a peer's list of named blocks exceeds its limit"
    if (running or sync._starter.named) and node.timers.get(RETRY, 1 << 62) > node.now + sync.limits.tick:
        yield "a block is being fetched, but no timer will add another peer"
    yield from _check_privacy(node, turn)
    yield from _check_turns(node)
    for peer, fetch in running.items():
        if fetch is not turn.fetches_before.get(peer) and fetch.owner is None:
            yield from _check_claim(node, fetch)
        yield from _check_wait(node, fetch)
    for peer, ask in turn.sent_requests:
        if isinstance(ask, GetBodies) and node.is_for_fetch(ask):
            yield from _check_evidence(node, running[peer], ask)


def _check_privacy(node: SyncingNode, turn: Turn) -> Iterator[str]:
    """Check that a fetch's open request ends only by its own peer's answer, silence, departure or block."""
    subject = turn.peer if turn.failed_fetch is None else turn.failed_fetch.peer
    for request_id, request in turn.requests_before.items():
        is_concerned = request.peer == subject or turn.penalty_reasons(request.peer) or turn.event == "reset"
        if request.is_for_fetch and not is_concerned and request_id not in node.sync._requests._open:
            yield f"the fetch from {request.peer!r} is ended without its own doing"
        if request.is_for_fetch and request.overtaken:
            yield f"the fetch from {request.peer!r} is exchanged for another peer's"


def _check_turns(node: SyncingNode) -> Iterator[str]:
    """Check that no free peer waits to be asked for a block that it has named, unless a reason of RELAY-18 applies."""
    sync, limits, running = node.sync, node.sync.limits, node.sync._fetches.running
    is_far_behind = len(sync._queue) > limits.fetch_gap or sync.is_catching_up(node.now)
    if is_far_behind or any(node.now - fetch.started_at < limits.tick for fetch in running.values()):
        return
    for owner, own_list in sync._starter.named._lists.items():
        is_free = owner in sync._peers and owner not in running and sync._peers[owner].backoff_end <= node.now
        is_free = is_free and sync._peers[owner].height <= node.chain.head.number + limits.fetch_gap
        # The lists of non-validators share one fruitless turn in each tick.
        is_free = is_free and (owner in node.rules.validators() or node.now >= sync._starter._non_validators_from)
        unasked = (block for block in own_list.blocks.values() if owner not in block.asked)
        if is_free and any(block.hash not in sync._queue for block in unasked):
            yield f"{owner!r} is not asked for a block that it has named"


def _check_claim(node: SyncingNode, fetch: RunningFetch) -> Iterator[str]:
    """Check a fetch that a claim has started in this turn."""
    goal = node.sync._patience._goal
    if goal is None or goal.height <= node.chain.head.number or node.now - goal.since < node.sync.limits.deadline:
        yield f"the claim of {fetch.peer!r} starts a fetch, although the main download has not stalled"
    if fetch.peer not in node.rules.validators() and (node.rules.needs_certificate or not len(node.sync._queue)):
        yield f"the claim of {fetch.peer!r}, which has no vote, starts a fetch"


def _check_wait(node: SyncingNode, fetch: RunningFetch) -> Iterator[str]:
    """Check that a fetch without an open request is importing, or leaves its next body to others for a bounded time."""
    sync, held = node.sync, fetch.download.held
    if fetch.download.request is not None:
        return
    if not held:
        yield f"the fetch from {fetch.peer!r} waits for nothing"
        return
    first, is_empty = held[0][0].hash, held[0][0].transactions_root == EMPTY_ROOT
    if is_empty or first in fetch.bodies or first in sync._fetches.importing or sync._peers[fetch.peer].body_requests:
        return
    sources = sum(first in other.requested for other in sync._fetches.running.values()) + (first in sync._queue)
    longest_patience = max(sync.limits.deadline, sync.limits.unheard_ticks * sync.limits.tick)
    if node.now - fetch.round_began_at >= sources * longest_patience:
        yield f"the fetch from {fetch.peer!r} has left a body to {sources} other sources for too long"


def _check_evidence(node: SyncingNode, fetch: RunningFetch, ask: GetBodies) -> Iterator[str]:
    """Check that the requested bodies are the fetch's own, and lie at or below a certificate or a named block."""
    held = fetch.download.held
    hashes = [header.hash for header, _ in held]
    if not ask.hashes or not set(ask.hashes) <= set(hashes):
        yield f"{fetch.peer!r} is asked for bodies whose headers it has not sent"
    elif node.rules.needs_certificate:
        above = held[hashes.index(ask.hashes[-1]) :]
        vouching = (node.rules.reset, *([] if fetch.owner is None else [fetch.download.target]))
        has_proof = any(certificate or header.hash in vouching for header, certificate in above)
        if not has_proof and above[0][0].number > node.proven:
            yield f"the body of block {above[0][0].number} is requested without any evidence"
    elif fetch.download.deep:
        yield "a fetch follows a deep fork"
