"""Checker `sync-answers`: sync penalises exactly the false answers, and queues and imports only justified blocks.

*Sync* is the state machine by which a node catches up. It downloads a peer's headers, and *holds* them until a
certificate (a quorum's signatures) proves them final or they outweigh the node's branch. It then *releases* them to its
*queue*, as `Wanted` entries, requests their bodies, and hands the blocks to the node to import. A download with a
`target` is a *fetch* of one block. It needs no certificate, and keeps its headers and bodies out of the queue.

A test runs sync against scripted peers. After each *turn* (one call of sync), this checker works out what sync should
have done. It needs no cryptography, since a test block states its kind (`kind_of`): TRUE (on the honest chain), EARLY
(future-dated), UNSEALED (false proof of work), FORGED (false certificate) or INVALID (fails in execution), and others.

- `turn` has the call's input and effects. `turn.request` is the request answered, None if there is none or it was
  withdrawn. `turn.download` is a copy, from before the call, of the download that a request for headers belongs to.
- `node.sync` is in its state after the call.
- `node.condemned`, `node.proven` and `node.imported` are the checker's own notes, which it updates for later turns.

The rules are those of `node.sync.header_download`, and TERM-34 to TERM-36 in spec/terms.md.
"""

from collections.abc import Generator, Iterator

from raclette.chain.header import Header
from raclette.lab.hunt.catching_up.meetings.blocks import certificate_of, kind_of, root_of
from raclette.lab.hunt.catching_up.meetings.schedule import EARLY, FORGED, TRUE, UNSEALED
from raclette.lab.hunt.catching_up.meetings.turn import SyncingNode, Turn
from raclette.node.sync import Bodies, Headers, Import
from raclette.node.sync.header_download import HeaderDownload
from raclette.node.sync.requests import Request

# Reasons of penalties for slow or missing answers. This checker compares only the penalties for false answers.
NON_DELIVERY_REASONS = ("stalled", "claim-unproven", "no-bodies", "headers-without-bodies")


def check_answers(node: SyncingNode, turn: Turn) -> Iterator[str]:
    """Yield what is wrong with the turn's penalties, queued headers and imports."""
    # The expected penalty: its reason ("" for none) and its peers.
    fault = "unasked-answer" if turn.is_unasked else ""
    blamed = {turn.peer}
    if isinstance(turn.answer, Headers) and turn.request is not None and turn.download is not None:
        accepted, fault = _judge_headers(node, turn, turn.answer, turn.request, turn.download)
        yield from _check_queued(node, turn, turn.download, [] if fault else accepted)
    elif turn.newly_queued:
        yield "headers are queued without an answer to a request"
    elif isinstance(turn.answer, Bodies) and turn.request is not None and not turn.is_unread:
        if turn.request.is_for_fetch:
            fault = _fetched_bodies_fault(turn, turn.answer, turn.request)
        else:
            fault = yield from _check_bodies(node, turn, turn.answer, turn.request)
    # The node has refused to import a block. If that is invalid, each peer whose header led to it is to blame.
    elif turn.event == "failed":
        wanted, fetch = turn.queue_before.get(turn.block_hash), turn.failed_fetch
        if turn.is_invalid:
            fault, blamed = "invalid-block", {*([wanted.source] if wanted else []), *([fetch.peer] if fetch else [])}
            node.condemned[turn.block_hash] = node.now
        if (fetch is None or turn.is_invalid) and turn.block_hash in node.sync._queue._wanted:
            yield "a block that the node has refused stays queued"
    penalties = sorted(tuple(penalty) for penalty in turn.penalties if penalty.reason not in NON_DELIVERY_REASONS)
    expected_penalties = sorted((peer, fault) for peer in blamed if fault)
    if penalties != expected_penalties:
        yield f"the penalties are {penalties}; expected is {fault or 'none'}"
    fetched = [offer for offer in turn.imports if _is_fetched(node, offer)]
    vouched_for = sum(bool(offer.certificate) or not node.rules.needs_certificate for offer in fetched)
    if node.sync.useful_answers - turn.useful_answers_before != _is_useful(node, turn) + vouched_for:
        yield "the count of useful answers is wrong"
    yield from _check_imports(node, turn)


def _judge_headers(
    node: SyncingNode, turn: Turn, answer: Headers, request: Request, download: HeaderDownload
) -> tuple[list[tuple[Header, bytes]], str]:
    """Return the (header, certificate) pairs that sync must accept, and the reason of the expected penalty or ""."""
    accepted: list[tuple[Header, bytes]] = []
    if not answer.items:
        return [], ""
    first_header, _ = answer.items[0]
    parent_hash = first_header.parent_hash
    held = {header.hash: header for header, _ in download.held}
    parent = held.get(parent_hash) or (
        turn.queue_before[parent_hash].header if parent_hash in turn.queue_before else node.chain.header(parent_hash)
    )
    if parent is None:
        # If the request offered this parent as a starting point, the node has dropped it since: no fault of the peer.
        return [], "" if parent_hash in request.locator else "headers-unlinked"
    # An answer that builds on held headers must continue after the last of them.
    if parent_hash in held and parent is not download.tip:
        return [], "headers-unlinked"
    for header, certificate in answer.items:
        if header.parent_hash != parent.hash:
            return accepted, "headers-unlinked"
        if (download.target or header.hash not in turn.queue_before) and header.hash not in node.chain.blocks:
            fault = _header_fault(node, header, certificate, parent, is_fetch=bool(download.target))
            if fault is not None:
                return accepted, fault
        accepted.append((header, certificate))
        # A *term* is the period of one validator set. Until its last block (the *border*) is final here, the headers
        # above it cannot be checked. `rules.reset` is a block at which the operator has ended the term.
        # Sync stops reading there. Only a fetch goes past an unproven border, since its target may lie above it.
        has_proof = bool(certificate) or header.hash == node.rules.reset
        if node.rules.is_unfinalised_term_end(header) and (has_proof or not download.target):
            break
        parent = header
    return accepted, ""


def _header_fault(
    node: SyncingNode, header: Header, certificate: bytes, parent: Header, *, is_fetch: bool
) -> str | None:
    """Return what sync must do with a new header.

    None means that it accepts the header. A string means that it stops reading the answer here, and is the reason of
    the penalty. The string is empty if the peer is not at fault, as when the header cannot be judged yet.
    """
    rules, limits, kind = node.rules, node.sync.limits, kind_of(header)
    is_below_final = header.number <= node.chain.finalized.number
    awaits_proof = rules.needs_certificate and not certificate and not is_fetch  # only a later certificate can prove it
    # `condemned` has the time at which each invalid block failed in execution. Sync remembers the last `bad_max`.
    is_known_bad = header.hash in list(node.condemned)[-limits.bad_max :]
    # Pairs of (condition, result), in the order of sync's own checks; the first that applies decides. A header that
    # awaits proof is held unvalidated, since it may belong to a term that the node does not know (TERM-34).
    verdicts = (
        (is_fetch and is_below_final, ""),  # the node asked for this branch, which has lost since
        (not awaits_proof and is_known_bad and node.now < node.condemned[header.hash] + limits.bad_age, "known-bad"),
        (header.number != parent.number + 1, "header-number"),
        # A later certificate can prove it only above the final block, and only in a protocol with terms (`ends_term`).
        (awaits_proof and (is_below_final or rules.ends_term is None), ""),
        (is_below_final, "conflicts-with-final"),
        (not awaits_proof and kind == UNSEALED, "bad-seal"),
        # Too soon to judge: its validators are not known yet, or it is mined and future-dated.
        (rules.is_unfinalised_term_end(parent) or (kind == EARLY and not rules.needs_certificate), ""),
        (bool(certificate) and kind == FORGED, "bad-certificate"),
    )
    return next((fault for applies, fault in verdicts if applies), None)


def _check_queued(
    node: SyncingNode, turn: Turn, download: HeaderDownload, accepted: list[tuple[Header, bytes]]
) -> Iterator[str]:
    """Check that each newly queued header is valid, and that sync has a reason to download its block.

    The reason is a certificate that proves the block, or a branch that outweighs the node's.
    """
    rules, queue = node.rules, node.sync._queue._wanted
    proven_headers = [header for header, certificate in accepted if certificate or header.hash == rules.reset]
    # Record the greatest height that is proven final, which `_is_proven` reads.
    node.proven = max([node.proven, *(header.number for header in proven_headers)])
    received = {header.hash: header for header, _ in (*download.held, *accepted)}
    for header in (wanted.header for wanted in turn.newly_queued):
        if header.hash not in received:
            yield f"header {header.number} is queued, although it is invalid or cannot be judged yet"
        elif download.target:
            yield f"header {header.number} of a fetch is queued, where others wait behind it"
        elif rules.needs_certificate and not _is_proven(node, header):
            yield f"header {header.number} is queued, although no certificate proves it"
    # Where validators change, a queued block must keep any certificate that arrives for it.
    if rules.ends_term is not None:
        for header, certificate in accepted:
            if certificate and header.hash in queue and not queue[header.hash].certificate:
                yield f"the certificate of the queued block {header.number} is dropped"
    is_border_queued = (
        proven_headers and rules.is_unfinalised_term_end(proven_headers[-1]) and proven_headers[-1].hash in queue
    )
    if is_border_queued and not node.awaits_border():
        yield f"sync has not noticed that block {proven_headers[-1].number} ends the term"
    # Without certificates, weight justifies a download's first release. A branch that is too long to hold (`is_long`)
    # is weighed in a separate pass, and is not checked here.
    if turn.newly_queued and accepted and not (rules.needs_certificate or download.released or download.is_long):
        last_header, _ = accepted[-1]
        yield from _check_weight(node, last_header, received)


def _check_weight(node: SyncingNode, header: Header, received: dict[bytes, Header]) -> Iterator[str]:
    """Check that the branch up to `header`, of which a download releases its first part, outweighs the node's.

    The check ends with the node's first reorganisation, which outdates the weight that a download has computed for the
    node's branch.
    """
    # Weigh both branches above their common ancestor, at which the loop leaves `header`.
    chain, queue, peer_weight = node.chain, node.sync._queue._wanted, 0
    while header is not chain.canonical(header.number):
        peer_weight += header.difficulty
        parent = header.parent_hash
        header = received.get(parent) or (queue[parent].header if parent in queue else chain.blocks[parent].header)
    own_weight = sum(ours.difficulty for ours in chain.branch[header.number + 1 :])
    if peer_weight <= own_weight and not node.has_reorganised:
        yield (
            f"a branch is fetched that weighs {peer_weight} above block {header.number}, "
            f"where the node's weighs {own_weight}"
        )


def _is_proven(node: SyncingNode, header: Header) -> bool:
    """Return whether the block is proven final. Only the TRUE chain has valid certificates, so its height tells."""
    return kind_of(header) == TRUE and header.number <= node.proven


def _check_bodies(node: SyncingNode, turn: Turn, answer: Bodies, request: Request) -> Generator[str, None, str]:
    """Yield a complaint for each true body dropped before the first false one; return that one's fault, or ""."""
    asked = set(request.hashes)
    for block_hash, body in answer.items:
        if block_hash not in asked:
            return "unasked-body"
        asked.remove(block_hash)
        if block_hash in turn.missing_bodies_before:
            wanted = turn.queue_before[block_hash]  # a shallow copy, so the entry has any body that this turn stored
            if root_of(body) != wanted.header.transactions_root:
                return "wrong-body"
            if wanted.body != body:
                yield f"the body of block {wanted.header.number} is dropped"
    return ""


def _fetched_bodies_fault(turn: Turn, answer: Bodies, request: Request) -> str:
    """Return the fault in an answer to a fetch, or "". Sync reads no body behind a gap."""
    sent = [block_hash for block_hash, _ in answer.items]
    if len(set(sent)) < len(sent) or not set(sent) <= set(request.hashes):
        return "unasked-body"
    for expected, (block_hash, body) in zip(request.hashes, answer.items, strict=False):
        if block_hash != expected:
            break
        header = turn.fetched_before.get(block_hash)
        if header is not None and root_of(body) != header.transactions_root:
            return "wrong-body"
    return ""


def _is_fetched(node: SyncingNode, offer: Import) -> bool:
    """Return whether an import of this turn is a fetch's copy of its block."""
    fetch = node.sync._fetches.importing.get(offer.block.hash)
    return fetch is not None and fetch.peer == offer.peer and not node.sync._queue.is_importing(offer.block.hash)


def _is_useful(node: SyncingNode, turn: Turn) -> bool:
    """Return whether the turn has brought headers of a better chain, or a body that a proof or work vouches for."""
    if turn.download is not None:
        return bool(turn.newly_queued)
    with_new_body = (
        turn.queue_before[block_hash] for block_hash in turn.missing_bodies_before if turn.queue_before[block_hash].body
    )
    return any(wanted.proven or wanted.certificate or not node.rules.needs_certificate for wanted in with_new_body)


def _check_imports(node: SyncingNode, turn: Turn) -> Iterator[str]:
    """Check the order, contents and amount of the blocks that sync hands to the node."""
    limits, imported_hashes = node.sync.limits, set[bytes]()
    for offer in turn.imports:
        block, certificate, peer, is_proven = offer
        if block.parent_hash not in node.chain.blocks and block.parent_hash not in imported_hashes:
            yield f"block {block.number} is imported before its parent"
        if root_of(block.transactions) != block.header.transactions_root:
            yield f"block {block.number} is imported with a false body"
        if certificate not in (b"", certificate_of(block.header)):
            yield f"block {block.number} is imported with a false certificate"
        # A valid certificate proves its own block, even if the rest of the answer that brought it was false.
        has_proof = bool(certificate) and kind_of(block.header) == TRUE
        if is_proven and not (has_proof or _is_proven(node, block.header)):
            yield f"block {block.number} is imported as decided, although nothing proves it"
        imported_hashes.add(block.hash)
        # A stored block comes again only for its certificate, which is no work.
        if block.hash not in node.chain.blocks:
            if node.imported >= limits.imports_at_once:
                yield f"block {block.number} is imported after the work of {node.imported} blocks in one turn"
            wanted = None if _is_fetched(node, offer) else node.sync._queue._wanted[block.hash]
            if wanted is not None and (peer, certificate) != (wanted.source, wanted.certificate):
                yield f"block {block.number} is imported without the sender or certificate of its header"
            # A large body counts as several blocks. The test's runner zeroes the count for each batch of imports.
            node.imported += 1 + sum(map(len, block.transactions)) // limits.bytes_like_a_block
