"""Validation of submitted transactions and blocks, with results as `Answer`. Call it only on the node's thread.

A program that hands a transaction or block to `Peer` or `Blockchain` expects a verdict with a reason. These functions
run the node's checks in advance, and turn their exceptions into an `Answer`, which is truthy only if it is ACCEPTED.
Only `offer` and `offer_chain` change the chain.

- The *engine* is the node's consensus protocol. A *certificate* is a quorum's proof that a block is final; b"" is none.
- The *ledger* is the application. It may call the *rule*, the program's own function that validates values.
- The node performs no I/O itself, but returns effects, such as messages to send. `apply_effects` performs them.
- `now` and `clock()` are in nanoseconds.
"""

from collections.abc import Callable, Iterable
from itertools import pairwise

from raclette.chain.block import Block
from raclette.chain.ledger import Transaction
from raclette.chain.state import StateJournal, StateLayer
from raclette.engine.contract import judged_at
from raclette.library.answer import Answer, Status
from raclette.library.entry_pool import EntryPool
from raclette.library.pending_state import pending_state
from raclette.node.host import HostEffect
from raclette.node.node import Node
from raclette.node.sync.header_download import time_for
from raclette.primitives.errors import InvalidCertificate, MachineRefuses, PeerFault, Refused, UnknownParent
from raclette.primitives.signing import Ed25519Verifier

_VERIFIER = Ed25519Verifier()


def objection_to(node: Node, raw: bytes) -> Answer | None:
    """Return the answer for a transaction that need not go to the mempool, or None if the caller should submit it.

    The answer is ACCEPTED if it is pending already. It is a refusal if the transaction is malformed, or invalid once
    the pending ones have run, so that the second of two conflicting transactions is refused at once.
    """
    try:
        transaction = node.decode(raw)
    except Refused as refusal:
        return Answer.refused(refusal)
    if transaction.hash in node.mempool:
        return Answer(Status.ACCEPTED, "already-known", transaction.hash)
    # Leave the check to the mempool if no pending transaction is ready for a block, or if the mempool is an
    # `EntryPool`, which itself validates each new transaction after the pending ones.
    if isinstance(node.mempool, EntryPool) or next(node.mempool.candidates(), None) is None:
        return None
    return _ledger_refusal(node, transaction, pending_state(node))


def objection_after_head(node: Node, raw: bytes) -> Answer | None:
    """Return why the transaction is invalid on the head, ignoring pending ones; else None."""
    try:
        transaction = node.decode(raw)
    except Refused as refusal:
        return Answer.refused(refusal)
    state = node.chain.state(node.chain.head.hash)
    # A journal is a temporary overlay, which needs a `StateLayer` below it. With any other state, nothing is checked.
    return _ledger_refusal(node, transaction, StateJournal(state)) if isinstance(state, StateLayer) else None


def _ledger_refusal(node: Node, transaction: Transaction, journal: StateJournal) -> Answer | None:
    """Return the ledger's refusal of the transaction on this state, or None."""
    # The ledger limits the rule's work for each input of the node. Begin a new input, without advancing the time.
    node.out.begin(node.out.now)
    try:
        admission = node.ledger.admit(transaction, journal)
        # `futile` is (reason code, message) for a transaction that is admissible but would fail.
        if admission.futile is not None:
            raise Refused(*admission.futile)
    except Refused as refusal:
        return Answer.refused(refusal, transaction.hash)
    return None


def _verify_certificate(node: Node, block: Block, certificate: bytes) -> None:
    """Raise InvalidCertificate unless a quorum has signed. The engine checks the signers, but not their signatures."""
    for claim in node.engine.check_certificate(block.header, certificate):
        if not _VERIFIER.holds(claim):  # a claim is one signature, with its author and the signed bytes
            raise InvalidCertificate("bad-signature", f"of {claim.author.hex()[:16]}")


def verify(node: Node, block: Block, certificate: bytes, now: int) -> Answer:
    """Validate a block on top of its parent, for both the engine and the ledger, without adding it."""
    try:
        parent = node.chain.header(block.parent_hash)  # None for a block that the chain lacks
        if block.hash == node.chain.genesis.hash:
            return Answer(Status.ACCEPTED, "already-known", block.hash)
        if parent is None:
            raise UnknownParent("unknown-parent", block.parent_hash.hex())
        if node.engine.needs_certificate:
            _verify_certificate(node, block, certificate)
        # A certified block may be ahead of the local clock; it is then checked at its own timestamp.
        check_time = time_for(node.engine, block.header, certificate, now)
        header_by_hash = node.chain.header
        node.engine.check_header(block.header, parent, header_by_hash, check_time)  # such as the proof of work
        node.chain.examine(block)  # the body, the transactions' signatures, the rule and the roots
    except PeerFault as fault:  # any rejection of a block, although no peer is involved here
        return Answer.fault(fault, block.hash)
    return Answer(Status.ACCEPTED, "", block.hash)


def offer(
    node: Node,
    block: Block,
    certificate: bytes,
    now: int,
    apply_effects: Callable[[tuple[HostEffect, ...]], None],
    *,
    is_saved: bool = False,
) -> Answer:
    """Verify a block and pass it to the engine. A block from a saved chain (`is_saved`) may be ahead of the clock."""
    if node.chain.header(block.hash) is not None:
        return Answer(Status.ACCEPTED, "already-known", block.hash)
    # `before` means "accepted before": the time is then at least the block's timestamp, in case our clock is wrong.
    check_time = judged_at(block.header, now, before=is_saved)
    answer = verify(node, block, certificate, check_time)
    if not answer:
        return answer
    apply_effects(node.offer(now, block, certificate))
    if node.chain.header(block.hash) is None:  # `node.offer` gives no verdict, and the engine may ignore a valid block
        return Answer(Status.RETRY, "not-taken: the engine has no use for it now", block.hash)
    return answer


def offer_chain(
    node: Node,
    blocks: Iterable[tuple[Block, bytes]],
    clock: Callable[[], int],
    apply_effects: Callable[[tuple[HostEffect, ...]], None],
) -> str:
    """Offer a file's blocks with their certificates, oldest first. Return why one is refused; empty if none is.

    On a chain with changing validator sets (`node.terms`), a block may lack a certificate of its own. Such blocks are
    held back until a descendant's certificate proves them. If only block 7 of 5 to 7 has one, it is verified first, and
    then 5, 6 and 7 are added. Blocks that were added before a refusal stay in the chain.

    Raises MachineRefuses if this machine cannot judge a block.
    """
    ancestors: list[Block] = []  # the blocks held back, oldest first
    for block, certificate in blocks:
        if node.terms is not None and not certificate and node.chain.header(block.hash) is None:
            ancestors.append(block)
            continue
        if ancestors and _certifies_ancestors(node, ancestors, block, certificate):
            for ancestor in ancestors:
                apply_effects(node.offer(clock(), ancestor, is_ancestor=True))
                _raise_if_unjudged(node, ancestor)
        # A held-back block that the chain still lacks is unproven or invalid, which ends the import.
        ancestors = [ancestor for ancestor in ancestors if node.chain.header(ancestor.hash) is None]
        if ancestors:
            break
        if not (answer := offer(node, block, certificate, clock(), apply_effects, is_saved=True)):
            _raise_if_unjudged(node, block)
            return f"block {block.number}: {answer.reason}"
    return f"block {ancestors[0].number}: it is invalid, or no certificate proves it" if ancestors else ""


def _raise_if_unjudged(node: Node, block: Block) -> None:
    lacks_memory = node.dispute is not None and node.dispute[:2] == (block.number, "out-of-memory")
    if lacks_memory and node.chain.header(block.hash) is None:
        raise MachineRefuses(
            f"block {block.number} is unjudged: the chain's rule needs more memory than this machine has"
        )


def _certifies_ancestors(node: Node, ancestors: list[Block], block: Block, certificate: bytes) -> bool:
    """Return whether the certificate is valid, and its block follows the `ancestors` (rule TERM-36 in spec/)."""
    try:
        _verify_certificate(node, block, certificate)
    except PeerFault:
        return False
    # Compare the heights too, since the certified block's height selects the validator set that must have signed.
    pairs = pairwise([*ancestors, block])
    return all((child.parent_hash, child.number) == (parent.hash, parent.number + 1) for parent, child in pairs)
