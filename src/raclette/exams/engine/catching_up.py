"""Conformance test of a consensus engine's block sync: it must catch up although peers answer falsely or not at all.

An engine requests a block with the effect `Fetch`, and gets it in the event `BlockReceived`. With the block comes its
*certificate*, the signatures that prove it final, or b"" for none. Only engines with `needs_certificate` require one.

- `_check_certificates`: a certificate is invalid for another block, or with a byte changed.
- `_check_new_node`: an empty node gets blocks too early, with wrong bodies and without certificates, and then intact.
- `_check_late_node`: a node that was offline must repeat its requests until it gets a valid answer.

`exam` is a simulated network (*world*) that has already run without faults. Its first replica, `exam[0]`, supplies the
valid blocks. `fail_requirement` never returns: it raises InvariantBroken with the property that should have held.
"""

from collections.abc import Iterator
from functools import partial

from raclette.chain.block import Block
from raclette.engine.contract import Engine
from raclette.engine.effects import Adopt, Effect, Fetch, Finalize
from raclette.engine.events import BlockReceived, Started
from raclette.exams.engine.world import EXAM_START, ExamWorld, RecordedReplica, fail_requirement
from raclette.primitives.errors import InvalidCertificate
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.sim.harness.replica import Replica, feed

SYNCED_BLOCKS = 8  # the most blocks that the new node gets
MUTATED_CERTIFICATES = 2  # how many of these blocks are also tried with false certificates
BYTES_MAX = 400  # how many leading bytes of a certificate are changed, one at a time
# The late node receives no messages for OFFLINE_NS. Its first IGNORED_REQUESTS block requests are ignored, and the next
# FALSE_ANSWERS requests get a false answer.
OFFLINE_NS, IGNORED_REQUESTS, FALSE_ANSWERS = 150 * MILLISECOND, 2, 1
# The late node may end this many blocks behind, since they may still be in flight when the run stops.
BLOCKS_IN_FLIGHT = 2


def check_catching_up(exam: ExamWorld) -> None:
    """Run the sync checks on a finished world. Raises InvariantBroken."""
    replica = exam[0]
    last = replica.chain.finalized.number if replica.engine.needs_certificate else replica.chain.head.number
    blocks = list(_certified_blocks(replica, min(last, SYNCED_BLOCKS)))
    _check_certificates(exam, blocks)
    _check_new_node(exam, blocks)
    _check_late_node(exam)


def _certified_blocks(replica: RecordedReplica, last: int) -> Iterator[tuple[Block, bytes]]:
    """Yield (block, certificate) for the heights 1 to `last`."""
    for number in range(1, last + 1):
        header = replica.chain.canonical(number)
        block = replica.chain.block(header.hash) if header is not None else None
        if block is None:
            fail_requirement("the adopted branch has a block at every height")
        yield block, replica.chain.certificate(block.hash)


# --- certificates -----------------------------------------------------------------------------------------------------


def _accepts_certificate(exam: ExamWorld, engine: Engine, block: Block, certificate: bytes) -> bool:
    """Return whether the engine accepts the certificate, and all signatures that it extracts from it are valid."""
    try:
        signatures = engine.check_certificate(block.header, certificate)  # leaves their verification to the caller
        return all(map(exam.signatures.holds, signatures))
    except InvalidCertificate:
        return False


def _check_certificates(exam: ExamWorld, blocks: list[tuple[Block, bytes]]) -> None:
    engine = exam[0].engine
    if not engine.needs_certificate:
        return
    # Check the valid ones first, to expose an engine whose cache of successes then lets a false one pass.
    for block, certificate in blocks:
        if not _accepts_certificate(exam, engine, block, certificate):
            fail_requirement(f"the certificate of block {block.number} proves it final")
    for index, (block, certificate) in enumerate(blocks[:MUTATED_CERTIFICATES]):
        for other_index, (_, other_certificate) in enumerate(blocks):
            if other_index != index and _accepts_certificate(exam, engine, block, other_certificate):
                fail_requirement(
                    f"a certificate proves its own block only, "
                    f"but the certificate of block {other_index + 1} is accepted for block {index + 1}"
                )
        for offset in range(min(len(certificate), BYTES_MAX)):
            changed = certificate[:offset] + bytes((certificate[offset] ^ 1,)) + certificate[offset + 1 :]
            if _accepts_certificate(exam, engine, block, changed):
                fail_requirement(
                    f"a changed certificate is rejected: "
                    f"with byte {offset} of {len(certificate)} changed it is accepted"
                )


# --- a new node -------------------------------------------------------------------------------------------------------


def _check_new_node(exam: ExamWorld, blocks: list[tuple[Block, bytes]]) -> None:
    """Feed the blocks to a new engine with replica 3's key and an empty disk, as if replica 0 sent them."""
    chain = exam.new_chain()
    engine = exam.new_engine(exam[3].node_id, chain, records={})
    # No block may seem to come from the future. Timestamps are in seconds, and `now` is in ns.
    now = max(exam.now, *(block.header.timestamp * SECOND for block, _ in blocks))
    peer = exam[0].node_id

    def deliver(block: Block, certificate: bytes) -> list[Effect]:
        """Give the engine a block, update its chain, and return the effects that adopt or finalise a block."""
        effects = feed(engine, chain, BlockReceived(now, peer, block, certificate))
        return [effect for effect in effects if isinstance(effect, Adopt | Finalize)]

    feed(engine, chain, Started(now))
    for index, (block, certificate) in enumerate(blocks):
        other_block, _ = blocks[index - 1]  # supplies a wrong body; for the first block, this is the last one
        # The engine may have kept this block from the previous iteration's early delivery.
        if chain.header(block.hash) is None:
            for what, tampered in _with_wrong_bodies(block, other_block):
                if deliver(tampered, certificate) or chain.header(block.hash) is not None:
                    fail_requirement(f"a block with a wrong body is refused, but one was accepted {what}")
        # Only every second block comes before its parent, so the others are still unknown for the check above.
        is_next_early = index % 2 == 1 and index + 1 < len(blocks)
        if is_next_early and deliver(*blocks[index + 1]):
            fail_requirement("a block on an unknown parent changes nothing")
        if engine.needs_certificate and any(isinstance(effect, Finalize) for effect in deliver(block, b"")):
            fail_requirement("without a certificate nothing is final")
        deliver(block, certificate)
        if chain.head.number < block.number or chain.canonical(block.number) != block.header:
            fail_requirement(f"the valid block {block.number} is accepted after invalid versions of it")
        if engine.needs_certificate and chain.finalized.number < block.number:
            fail_requirement(f"block {block.number} is final with its certificate, even after invalid deliveries")
        for known, known_certificate in ((block, certificate), blocks[0]):
            if deliver(known, known_certificate):
                fail_requirement("a block that is known already changes nothing")


def _with_wrong_bodies(block: Block, other: Block) -> Iterator[tuple[str, Block]]:
    """Yield (description, block) with this block's header and a body that does not match it."""
    header, transactions = block.header, block.transactions
    yield "with an extra transaction", Block(header, (*transactions, b"slipped in"))
    if transactions:
        yield "without its first transaction", Block(header, transactions[1:])
        yield "without any transactions", Block(header, ())
    if other.transactions != transactions:
        yield "with another block's transactions", Block(header, other.transactions)


# --- a late node ------------------------------------------------------------------------------------------------------


class _LateWorld(ExamWorld):
    """A world whose last engine gets no valid answer to its first requests."""

    request_count = 0  # block requests of the last engine so far

    def fetch(self, replica: Replica, effect: Fetch) -> None:
        """Serve a block request, which the base class answers truthfully. `at` runs an action after a delay."""
        if replica is self[-1]:
            self.request_count += 1
            if self.request_count <= IGNORED_REQUESTS:
                return
            if self.request_count <= IGNORED_REQUESTS + FALSE_ANSWERS:
                self.at(MILLISECOND, partial(self._answer_falsely, replica, effect.block_hash))
                return
        super().fetch(replica, effect)

    def _answer_falsely(self, replica: Replica, block_hash: bytes) -> None:
        """Deliver the block and then its parent, both without body and certificate."""
        source = self[0].chain
        header = source.header(block_hash)
        parent = source.header(header.parent_hash) if header is not None else None
        for answer in (header, parent):
            if answer is not None and answer.number > 0:  # never genesis
                replica.handle(BlockReceived(self.now, self[1].node_id, Block(answer), b""))


def _check_late_node(exam: ExamWorld) -> None:
    """Run a world with the same engines and stakes (`roll`), whose last engine is offline at first."""
    world = _LateWorld(
        exam.factory, exam.parameters, seed=1, sealer=exam.sealer, roll=lambda ids: exam.roll, engines=len(exam.ids)
    )
    # The network loses the messages for which `drops` is true. Its clock begins at EXAM_START.
    world.drops = lambda sender, receiver, message: receiver is world[-1] and world.now < EXAM_START + OFFLINE_NS
    world.run()
    late_height, network_height = world[-1].chain.head.number, world[0].chain.head.number
    if late_height + BLOCKS_IN_FLIGHT < network_height:
        fail_requirement(
            f"a failed block request is retried: after {world.request_count} requests "
            f"the node is at height {late_height} of {network_height}"
        )


__all__ = ["check_catching_up"]
