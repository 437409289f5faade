"""Consistency check of a node's database, for `raclette db check`.

`open_subject` opens the database without writing to it, and `examine` yields its problems. The chain cross-checks its
records, the consensus engine verifies certificates and its own records, and the node's tables are read as at startup.

A *term* is the period of one validator set. A *claim* is a signature to verify, with its author and message. A
*mention* is an entry of the explorer's index, which lists the transactions that concern each address.
"""

from collections.abc import Generator, Iterable, Iterator
from dataclasses import replace
from hashlib import sha256
from typing import NamedTuple

from raclette.chain.address_index import mention_finder, row_of
from raclette.chain.archive import HEAD_KEY, number_key
from raclette.chain.block import Block
from raclette.chain.chain import Chain
from raclette.chain.genesis import Genesis
from raclette.chain.header import Header
from raclette.chain.indexing import Index
from raclette.chain.receipt import Receipt
from raclette.chain.verify_blocks import DEFAULT_PLAN, CheckPlan, VerifyRange, problem
from raclette.engine.contract import Engine, optional_members
from raclette.node.node import Node, NodeConfig
from raclette.node.pool.promised_transactions import PromisedTransactions
from raclette.node.sync_handler import WEIGHT_KEY
from raclette.primitives.errors import InvalidCertificate, Refused, StoreDamaged
from raclette.primitives.hashing import HASH_BYTES
from raclette.primitives.signing import Ed25519Signer, Ed25519Verifier, Verifier
from raclette.protocols.terms import TermsEngine
from raclette.store.contract import Batch, Reader, Store, Table

_VERIFIER = Ed25519Verifier()


class CheckedChain(NamedTuple):
    """The *subject* of a check. Without an `engine`, certificates and rewards are not checked against the protocol.

    `sides` also re-executes the blocks outside the head's branch. `store` is the real, writable store: wrap it in
    `_ReadOnlyStore` for anything that may write.
    """

    chain: Chain
    store: Store
    engine: Engine | None = None
    sides: bool = True


class _ReadOnlyStore:
    """A `Store` that drops writes. A starting node may clean up, which must neither fail nor change the database."""

    def __init__(self, store: Store) -> None:
        self._store = store
        self.get_many, self.scan, self.snapshot = store.get_many, store.scan, store.snapshot

    def get(self, table: Table, key: bytes) -> bytes | None:
        """Return the stored value, but 0 as the head's weight.

        Only sync uses the weight. If its row is missing, a starting node would read all headers to compute it.
        """
        if key == WEIGHT_KEY and table is Table.META:
            key = HEAD_KEY  # the weight's row is the head's hash and the weight; this has only the hash
        return self._store.get(table, key)

    def write(self, batch: Batch) -> None:
        """Ignore the batch."""

    def sync(self) -> None:
        """Do nothing."""

    def close(self) -> None:
        """Leave the store open for its owner."""


def open_subject(store: Store, genesis: Genesis, first_block: Block) -> CheckedChain:
    """Open the chain to check, in a node that only reads. `first_block` is block 0.

    Raises ConfigError (genesis), StoreRefused, StoreDamaged.
    """
    signer = Ed25519Signer(bytes(HASH_BYTES))  # a key of zeros is safe: the node gets no events and signs nothing
    config = NodeConfig(genesis, signer, beneficiary=bytes(20), active=False, first_block=first_block)
    node = Node(config, _ReadOnlyStore(store))
    return CheckedChain(node.chain, store, node.engine)


def examine(subject: CheckedChain, verifier: Verifier = _VERIFIER, plan: CheckPlan = DEFAULT_PLAN) -> Generator[str]:
    """Yield each problem as a line that names table and key. Reads the whole database.

    `plan` has the caller's hooks for progress and parallel work. Its two `inspect_` hooks are replaced.
    """
    chain, store, engine, sides = subject
    plan = _Inspector(subject, verifier).added_to(plan)
    yield from chain.verify(None if engine is None else chain.reward_of, sides=sides, plan=plan)
    # Report a new stage, with no items done and an unknown total.
    plan.progress("the node's records", 0, None)
    if isinstance(engine, TermsEngine):
        # `kept.header` is the lowest unpruned header. Below it, pruning leaves only each term's `base`: the block after
        # which that term began. Genesis stays too, so the scan starts at 1. It is empty if nothing was pruned (0).
        term_bases = {term.base.number for term in engine.terms.all}
        for key, _ in store.scan(Table.CANONICAL, number_key(1), number_key(max(1, chain.kept.header))):
            if int.from_bytes(key) not in term_bases:
                yield problem(Table.CANONICAL, key, "below the first header, and no term began there")
    # An engine's archive is those of its records that grow with the chain. They are not read at a start.
    if engine is not None and (check_archive := optional_members(engine).check_archive) is not None:
        try:
            check_archive()
        except StoreDamaged as damage:
            yield damage.what
    yield from _verify_evidence(store)
    # Loading the stored transactions of this node's clients verifies their hashes. The result is discarded, so any
    # `now` will do.
    try:
        PromisedTransactions(_ReadOnlyStore(store)).recover(now=0)
    except StoreDamaged as damage:
        yield damage.what


def range_verifier(subject: CheckedChain) -> VerifyRange:
    """Return the check that `examine` applies to a range of blocks, for a worker process with its own subject."""
    return subject.chain.range_verifier(_Inspector(subject, _VERIFIER).added_to(DEFAULT_PLAN))


class _Inspector:
    """The checks of a block that need the engine or the ledger."""

    def __init__(self, subject: CheckedChain, verifier: Verifier) -> None:
        chain, store, self._engine, _ = subject
        self._chain, self._store, self._verifier = chain, store, verifier
        self._mentions = mention_finder(chain.ledger)
        # The last indexed block. The index may lag behind the head, so rows that are missing above it are no damage.
        self._indexed_height = Index(chain, chain.ledger, store).reached

    def added_to(self, plan: CheckPlan) -> CheckPlan:
        """Return the plan with these checks."""
        return replace(plan, inspect_headers=self._verify_certificates, inspect_body=self._verify_mentions)

    def _verify_certificates(self, headers: list[Header]) -> Iterator[str]:
        """Check that each certificate proves its final block; those of other blocks may be incomplete."""
        if self._engine is None or not self._engine.needs_certificate:
            return
        signed = []  # (header, its certificate's signatures), which `check_certificate` leaves unverified
        certificates = self._store.get_many(Table.CERTIFICATES, [header.hash for header in headers])
        for header, certificate in zip(headers, certificates, strict=True):
            # A final block may lack a certificate: one that is too far below a certified block gets none. Its row is
            # then absent or, from earlier releases, empty.
            if header.number > self._chain.finalized.number or not certificate:
                continue
            try:
                signed.append((header, self._engine.check_certificate(header, certificate)))
            except InvalidCertificate as error:
                yield problem(Table.CERTIFICATES, header.hash, f"does not prove block {header.number}: {error}")
        for header, claims in signed:
            if forged := [claim for claim in claims if not self._verifier.holds(claim)]:
                author = forged[0].author.hex()[:16]
                yield problem(Table.CERTIFICATES, header.hash, f"wrong signature of {author} for block {header.number}")

    def _verify_mentions(self, number: int, transactions: Iterable[tuple[bytes, Receipt]]) -> Iterator[str]:
        """Check that the index has all mentions of block `number`. Extra rows are harmless: readers verify each row."""
        if number > self._indexed_height:
            return
        for index, (raw, receipt) in enumerate(transactions):
            try:
                mentions = self._mentions(self._chain.ledger.decode(raw), receipt)
            except Refused:  # a damaged body, reported already
                continue
            for mention in mentions:
                row = row_of(mention, number, index)
                if self._store.get(Table.INDEX, row) is None:
                    yield problem(Table.INDEX, row, f"missing: transaction {index} of block {number}")


def _verify_evidence(store: Reader) -> Iterator[str]:
    """Check that the proofs of misbehaviour are intact, but not that they prove anything.

    A row maps (accused id, as long as a hash; SHA-256 of proof) to (reason, zero byte, proof).
    """
    for key, value in store.scan(Table.EVIDENCE):
        reason, _, proof = value.partition(b"\0")
        if key[HASH_BYTES:] != sha256(proof).digest() or not reason.isascii():
            yield problem(Table.EVIDENCE, key, "not the proof of that hash")
