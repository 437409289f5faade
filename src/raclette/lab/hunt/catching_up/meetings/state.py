"""Checker `sync-state`: sync's counts are right, its queries true, and nothing waits without a timer.

*Sync* is the state machine that downloads the blocks which a node lacks. It acts only when it is called, so a wrong
counter or a forgotten timer can stall it silently. After each *turn* (one call of sync) in a test against scripted
peers, this checker recomputes such values from sync's private tables and from the test's own records in `node`.

A block passes through sync in three steps:

1. A *download* gets headers from one peer. The `main` download *follows* a peer that claims a better chain. A *fetch*
   is a private download that bypasses these steps; `fetches.py` checks it.
2. The download *holds* the headers until their branch has enough work or a proof of finality. They then enter the
   *queue*: `_queue._wanted` maps each block's hash to its entry.
3. Sync requests each queued block's body, and imports the block once its parent is stored.

Sync has three timers: IMPORT_TIMER for the next batch of imports, TICK_TIMER for the deadlines of requests, and RETRY
for the end of a wait or a back-off, in which a peer is not asked. `node.timers` maps those that are set to their due
times.

`turn.given_up` lists blocks that sync has dropped from the queue for lack of a body. Sync uses the freed room only when
a peer's next status message arrives, so two checks skip such turns.
"""

from collections import Counter
from collections.abc import Iterator

from raclette.lab.hunt.catching_up.meetings.turn import SyncingNode, Turn, must_have_body
from raclette.node.sync.machine import AWAITED_MAX, IMPORT_TIMER, RETRY
from raclette.node.sync.queue import State
from raclette.node.sync.requests import TICK_TIMER


def check_state(node: SyncingNode, turn: Turn) -> Iterator[str]:
    """Yield what is wrong with sync's state after the turn."""
    yield from _check_queue(node)
    yield from _check_downloads(node, turn)
    yield from _check_queries(node)
    if turn.event == "reset":
        yield from _check_reset(node, turn)
    yield from _check_timers(node, turn)


def _check_queue(node: SyncingNode) -> Iterator[str]:
    """Check each queued block and the queue's counters. A body is first WAITING, then ASKED for, then HERE."""
    sync, queue = node.sync, node.sync._queue
    own_requests = (request for request in sync._requests._open.values() if not request.is_for_fetch)
    requested = {block_hash for request in own_requests for block_hash in request.hashes}
    # Recount the bodies that are requested or have arrived (`ahead`), the requested ones alone (`asked`), the bytes
    # that have arrived (`size`), and the blocks that are proven final (`decided`).
    ahead = asked = size = decided = 0
    for block_hash, wanted in queue._wanted.items():
        state, header = wanted.state, wanted.header
        if state is State.ASKED or wanted.body:
            ahead += 1
        if state is State.ASKED:
            asked += 1
        size += len(wanted.body[0]) if wanted.body else 0  # a test block has at most one transaction
        if wanted.proven or wanted.certificate:
            decided += 1
        is_parent_stored = header.parent_hash in node.chain.blocks
        if block_hash in node.chain.blocks or not (is_parent_stored or header.parent_hash in queue._wanted):
            yield f"block {header.number} is queued, although it is stored or its parent is gone"
        is_unlisted = state is State.WAITING and block_hash not in queue._to_request
        has_lost_request = state is State.ASKED and block_hash not in requested
        if is_unlisted or has_lost_request:
            yield f"the body of block {header.number} is neither requested nor listed for a request"
        if state is State.HERE and is_parent_stored and IMPORT_TIMER not in node.timers:
            yield f"block {header.number} is ready, but its import is not due"
        if wanted.rounds >= sync.limits.rounds_max:  # `rounds` counts the failed rounds of requests for this body
            yield f"the body of block {header.number} is requested in round {wanted.rounds + 1}"
    counts = (queue._window_count, queue._asked_count, queue._bytes, queue.decided)
    if counts != (ahead, asked, size, decided):
        yield f"the blocks ahead, asked, their bytes and the decided are {(ahead, asked, size, decided)}, not {counts}"
    # A node that is more than `fetch_gap` decided blocks behind has no use for votes above the height `ceiling()`.
    expected_ceiling = node.chain.head.number + sync.limits.fetch_gap if decided > sync.limits.fetch_gap else None
    if sync.ceiling() != expected_ceiling:
        yield f"with {decided} decided blocks queued, votes are ignored above {sync.ceiling()}"


def _check_downloads(node: SyncingNode, turn: Turn) -> Iterator[str]:
    """Check the request counts of each peer, and that downloads neither hang nor exceed their memory limits."""
    sync, limits, downloads = node.sync, node.sync.limits, node.sync._downloads
    requests, queued = sync._requests._open, len(sync._queue._wanted)
    counts = Counter(request.peer for request in requests.values())
    # `owed` is the number of requests sent to a peer minus the answers received from it.
    for peer, peer_state in sync._peers.items():
        actual = (peer_state.requests, peer_state.owed, sync.is_owed(peer))
        if actual != (counts[peer], node.owed[peer], node.owed[peer] > 0):
            yield f"{peer!r} has {counts[peer]} open requests and owes {node.owed[peer]} answers, but other counts"
    active = [downloads.main] if downloads.main else []
    # A download needs an open request, unless it has paused because the queue is more than half full.
    for download in active if not turn.given_up else ():
        if download.request not in requests and not (download.paused and queued > limits.headers_max // 2):
            yield f"the download from {download.peer!r} waits for nothing"
    # A `waiting` download has yielded to another peer's. Held headers continue from the block `fork`. So
    # `sync.awaits` must be true of that block, which keeps the node from deleting it.
    for download in (*active, *downloads.waiting.values()):
        if download.peer not in sync._peers:
            yield f"the download from {download.peer!r} outlasts its link"
        if len(download.held) >= limits.headers_max:
            yield f"a download holds {len(download.held)} headers"
        if download.fork is not None and not sync.awaits(download.fork.hash):
            yield f"block {download.fork.number} may be deleted, although a download continues from it"
    # A full queue (`headers_max`) may still receive all that a download holds: as many again, plus one answer.
    if queued > 2 * limits.headers_max + limits.headers_per_request:
        yield f"{queued} headers are queued"
    # A download that holds only its last header does not count towards this limit.
    if sum(len(download.held) > 1 for download in downloads.waiting.values()) > limits.waiting_max:
        yield "too many downloads wait with their headers"


def _check_reset(node: SyncingNode, turn: Turn) -> Iterator[str]:
    """Check that sync drops what it had proven when the operator resets the validators (TERM-36 in spec/terms.md)."""
    downloads = node.sync._downloads
    if node.sync._queue._wanted:
        yield "blocks stay queued after a reset"
    if downloads.waiting or (turn.main_before is not None and downloads.main is turn.main_before):
        yield "a download continues after a reset"


def _check_queries(node: SyncingNode) -> Iterator[str]:
    """Check what sync reports to the rest of the node about its progress and its peers' claims."""
    sync, head, queue = node.sync, node.chain.head, node.sync._queue._wanted
    highest = max((wanted.header.number for wanted in queue.values()), default=0)
    main, progress = sync._downloads.main, sync.progress()
    # The followed peer's claimed height counts only once its branch has qualified for the queue (`released`).
    claimed_height = sync._peers[main.peer].height if queue and main is not None and main.released else 0
    goal = max(highest, claimed_height)
    expected_progress = (head.number, goal) if goal > head.number else None
    # The progress is None, or (starting height, current height, goal). The starting height is not checked.
    if sync.highest() != highest or (progress and progress[1:]) != expected_progress:
        yield f"at height {head.number} of {goal}, the progress is {progress} and the highest header {sync.highest()}"
    if queue and not sync.awaits(next(iter(queue.values())).header.parent_hash):
        yield "the parent of a queued block may be deleted"
    claiming_more = {peer for peer, state in sync._peers.items() if node.claims_more(state)}
    validators = node.rules.validators()
    voters = [peer for peer in sync._peers if peer in validators]
    # The node is behind if blocks are queued, or if most peers, and at least two, claim a better chain. If two or more
    # peers are validators, only those count.
    counted_peers = voters if len(voters) > 1 else list(sync._peers)
    most_claim_more = len(claiming_more.intersection(counted_peers)) > max(1, len(counted_peers) // 2)
    if sync.is_behind(validators) != (bool(queue) or most_claim_more):
        yield f"`is_behind` is wrong where {sorted(claiming_more)} of {counted_peers} claim more"
    # Sync expects more blocks only from a claimant without failed requests and without fruitless downloads.
    if sync.may_be_shown_more() != any(
        not (sync._peers[claimant].failures or sync._peers[claimant].unfulfilled_downloads)
        for claimant in claiming_more
    ):
        yield f"`may_be_shown_more` is wrong where {sorted(claiming_more)} claim more"


def _check_timers(node: SyncingNode, turn: Turn) -> Iterator[str]:
    """Check that sync does all that it can do now, and has a timer for all that it must do later."""
    sync, limits, queue = node.sync, node.sync.limits, node.sync._queue
    if sync._requests._open and TICK_TIMER not in node.timers:
        yield "open requests have no deadline"
    # Collect the times at which sync must act. First: when it stops disbelieving a peer's `doubted` claim.
    wake_times = [state.doubted_until for state in sync._peers.values() if state.doubted is not None]
    has_header_room = len(queue._wanted) <= limits.headers_max // 2
    # If a main download could start: when each peer with a better chain may be followed. None can start while a
    # validator set's last block is queued (`awaits_border`), since no header above it can be checked yet.
    if sync._downloads.main is None and has_header_room and not node.awaits_border() and not turn.given_up:
        wake_times += node.peers_ahead().values()
    # If the next body could be requested: when the back-off of each peer that may have it ends.
    waiting = (queue._wanted[block_hash] for block_hash in queue._to_request if block_hash in queue._wanted)
    next_block = next((wanted for wanted in waiting if wanted.state is State.WAITING), None)
    has_block_room = queue._asked_count < limits.bodies_ahead_max and queue._window_count < 8 * limits.bodies_ahead_max
    has_body_room = has_block_room and queue._bytes < limits.bytes_ahead_max
    if next_block is not None and (has_body_room or not queue._asked_count):  # one request may exceed the room
        holders = node.body_holders(next_block)  # peer -> end of its back-off
        wake_times += [at for at in holders.values() if at > node.now]
        # The body is still unrequested, which needs a reason.
        if ready := node.peers_to_ask(next_block):
            may_wait = all(map(node.is_busy, ready))
        else:
            # Sync sits out the back-off only of a peer that must have the body, and is below sync's limit of failures.
            awaited = [holder for holder in holders if sync._peers[holder].failures < 2 * limits.rounds_max]
            may_wait = any(must_have_body(holder, next_block) for holder in awaited)
        # RELAY-19: a short queue leaves the body to a fetch that has requested it, for one patience.
        is_fetched = len(queue) <= AWAITED_MAX and sync._fetches.requests_body(next_block.header.hash)
        longest_patience = max(limits.deadline, limits.unheard_ticks * limits.tick)
        if not (may_wait or (is_fetched and node.now - next_block.queued_at < longest_patience)):
            yield f"the body of block {next_block.header.number} is neither requested nor given up"
    if wake_times and min(wake_times) <= node.now:
        yield "a peer claims more and may be followed, but no download runs"
    elif wake_times and (RETRY not in node.timers or node.timers[RETRY] > min(wake_times)):
        yield "no timer is set for the end of a back-off"
