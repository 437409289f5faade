"""Validation of submitted transactions and blocks, with results as `Answer`. Call it only on the node's thread."""

from collections.abc import Callable
from functools import partial
from itertools import islice

from raclette.chain.block import Block
from raclette.chain.ledger import BlockContext, Transaction
from raclette.chain.next_block_fees import terms_after
from raclette.chain.state import StateJournal, StateLayer
from raclette.engine.contract import judged_at
from raclette.library.answer import Answer, Status
from raclette.node.host import HostEffect
from raclette.node.node import Node
from raclette.node.sync.header_download import time_for
from raclette.primitives.errors import InvalidCertificate, PeerFault, Refused, UnknownParent
from raclette.primitives.signing import Ed25519Verifier

_VERIFIER = Ed25519Verifier()
# Pending transactions executed before a new one is checked: about a second's worth for a small program.
WAITING_TRIED_MAX = 1_000


def objection_to(node: Node, raw: bytes) -> Answer | None:
    """Return an answer if the transaction is known or invalid after the pending ones, else None.

    Of two conflicting entries the second is thus refused at once, not when a block omits it.
    """
    try:
        transaction = node.decode(raw)
    except Refused as refusal:
        return Answer.refused(refusal)
    if transaction.hash in node.mempool:
        return Answer(Status.ACCEPTED, "already-known", transaction.hash)
    state = node.chain.state(node.chain.head.hash)
    waiting = list(islice(node.mempool.candidates(), WAITING_TRIED_MAX))
    if not waiting or not isinstance(state, StateLayer):
        return None
    head = node.chain.head
    context = BlockContext(
        head.number + 1,
        head.timestamp,
        head.beneficiary,
        *terms_after(node.ledger, head),
        parent_hash=head.hash,
        block_hash=partial(node.chain.hash_before, head.hash),
        is_ordered=True,  # all of them, also those that a proposer would leave for later blocks
    )
    journal = StateJournal(state)
    return _after(node, context, waiting, journal, transaction)


def objection_after_head(node: Node, raw: bytes) -> Answer | None:
    """Return why the transaction is invalid on the head, ignoring pending ones; else None."""
    try:
        transaction = node.decode(raw)
    except Refused as refusal:
        return Answer.refused(refusal)
    state = node.chain.state(node.chain.head.hash)
    return _admission(node, transaction, StateJournal(state)) if isinstance(state, StateLayer) else None


def _after(
    node: Node, context: BlockContext, waiting: list[Transaction], journal: StateJournal, transaction: Transaction
) -> Answer | None:
    node.ledger.execute(context, waiting, journal, strict=False)
    return _admission(node, transaction, journal)


def _admission(node: Node, transaction: Transaction, journal: StateJournal) -> Answer | None:
    """Return the ledger's refusal of the transaction on this state, or None."""
    node.out.begin(node.out.now)  # a turn of its own, so that the ledger runs the rule
    try:
        standing = node.ledger.admit(transaction, journal)
        if standing.futile is not None:
            raise Refused(*standing.futile)
    except Refused as refusal:
        return Answer.refused(refusal, transaction.hash)
    return None


def verify(node: Node, block: Block, certificate: bytes, now: int) -> Answer:
    """Check a block's seal or certificate, header, body, signatures, rule and roots without adding it."""
    try:
        parent = node.chain.header(block.parent_hash)
        if block.hash == node.chain.genesis.hash:
            return Answer(Status.ACCEPTED, "already-known", block.hash)
        if parent is None:
            raise UnknownParent("unknown-parent", block.parent_hash.hex())
        if node.engine.needs_certificate:
            for claim in node.engine.check_certificate(block.header, certificate):
                if not _VERIFIER.holds(claim):
                    raise InvalidCertificate("bad-signature", f"of {claim.author.hex()[:16]}")
        time = time_for(node.engine, block.header, certificate, now)
        node.engine.check_header(block.header, parent, node.chain.header, time)
        node.chain.examine(block)
    except PeerFault as fault:
        return Answer.fault(fault, block.hash)
    return Answer(Status.ACCEPTED, "", block.hash)


def offer(
    node: Node,
    block: Block,
    certificate: bytes,
    now: int,
    carry: Callable[[tuple[HostEffect, ...]], None],
    *,
    kept: bool = False,
) -> Answer:
    """Verify a block and pass it to the engine. A block `kept` in a file may be ahead of the local clock."""
    if node.chain.header(block.hash) is not None:
        return Answer(Status.ACCEPTED, "already-known", block.hash)
    answer = verify(node, block, certificate, judged_at(block.header, now, before=kept))
    if not answer:
        return answer
    carry(node.offer(now, block, certificate))
    if node.chain.header(block.hash) is None:
        return Answer(Status.RETRY, "not-taken: the engine has no use for it now", block.hash)
    return answer
