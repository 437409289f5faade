"""Comparison of a chain that went through reorganisations with a reference chain at the same head.

Switching to another branch must leave no effect of the old one. If `tested` adopted block A1 and then switched to
B1, B2, it must answer all queries like a `reference` that only ever saw B1, B2. Once finality has discarded A1, even
their databases must be equal row by row. The ledgers' conformance scenarios (`branches`) check this with `compare`.

In error messages, the *roll* is the validator registry, and a *mention* is a row of the address index, which maps an
address to the transactions that involve it.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Any, NamedTuple, Protocol

from raclette.chain.address_index import MARK
from raclette.chain.archive import FORMAT_KEY, HISTORY_KEY
from raclette.chain.block import Block
from raclette.chain.chain import Chain
from raclette.chain.header import ZERO_ADDRESS, ZERO_NONCE
from raclette.chain.history import NUMBER_BYTES, ROW
from raclette.chain.indexing import REACHED_KEY, Index
from raclette.chain.ledger import Ledger, Transaction
from raclette.chain.mempool import Mempool
from raclette.chain.next_block_fees import has_free_gas
from raclette.chain.state import end_of
from raclette.chain.undo import decode_undo
from raclette.primitives.errors import InvariantBroken, Refused
from raclette.primitives.hashing import ZERO_HASH
from raclette.store.contract import Table
from raclette.store.memory import MemoryStore

# About this many state keys have their Merkle proofs compared, and about this many older states are read.
PROVEN_KEYS = 3
OLD_STATES = 4


class Mismatch(InvariantBroken):
    """A difference from the reference chain. `what` is "blocks", "state", "index", "pool", "records" or "check"."""

    def __init__(self, what: str, detail: str) -> None:
        super().__init__(f"after a reorganisation: {detail}")
        self.what = what


class Subject(Protocol):
    """A chain with its store, mempool and ledger (the application that executes transactions)."""

    store: MemoryStore
    chain: Chain
    pool: Mempool
    ledger: Ledger
    # Whether acknowledged transactions survive a restart.
    delivers: bool

    def submit(self, transaction: Transaction) -> None:
        """Add a client's transaction. Raises Refused."""

    def relay(self, transactions: Sequence[Transaction]) -> None:
        """Add a peer's transactions, ignoring invalid ones."""

    def offer(self, block: Block) -> None:
        """Validate a block. Raises InvalidBlock."""

    def adopt(self, block_hash: bytes) -> None:
        """Make a validated block the head."""

    def finalize(self, block_hash: bytes, certificate: bytes) -> None:
        """Finalise a block on the head's branch."""

    def certify(self, block_hash: bytes, certificate: bytes) -> None:
        """Store a certificate with a block."""


type MakeSubject = Callable[[MemoryStore], Subject]  # opens the store's chain; at genesis if it is empty


class Plan(NamedTuple):
    """The header fields that a proposer chooses (`execution.DraftLike`).

    `transactions_max` 0 means no limit. The scenarios leave the fields after it at their defaults.
    """

    timestamp: int
    extra_data: bytes = b""
    beneficiary: bytes = ZERO_ADDRESS
    transactions_max: int = 0
    difficulty: int = 1
    sample: int = 0
    sample_seed: int = 0
    mix_hash: bytes = ZERO_HASH
    nonce: bytes = ZERO_NONCE
    transactions: tuple[bytes, ...] | None = None
    proposers: tuple[int, ...] = ()


class ReferenceChain:
    """The reference chain: replays the head's branch of `tested`, saves each state, and restarts to clear caches."""

    def __init__(self, make: MakeSubject, tested: Subject, certificates: Mapping[bytes, bytes]) -> None:
        """Replay the branch. `certificates` maps the finalised blocks' hashes to their proofs of finality, in order."""
        subject = make(MemoryStore())
        # The whole state after each block, by height.
        self.states = {subject.chain.head.number: dict(subject.chain.entries())}
        for block in branch_of(tested.chain):
            subject.offer(block)
            subject.adopt(block.hash)
            self.states[block.number] = dict(subject.chain.entries())
        for block_hash, certificate in certificates.items():
            header = subject.chain.header(block_hash)
            if header is not None and header.number <= tested.chain.finalized.number:
                subject.finalize(block_hash, certificate)
        # A block may have a certificate without being final.
        for block in branch_of(tested.chain):
            if proof := tested.chain.certificate(block.hash):
                subject.certify(block.hash, proof)
        self.subject = make(subject.store)  # the restart


def branch_of(chain: Chain) -> list[Block]:
    """Return the blocks after genesis up to the head, following parent hashes."""
    blocks: list[Block] = []
    cursor = chain.head
    while cursor.hash != chain.genesis.hash:
        block = chain.block(cursor.hash)
        parent = chain.header(cursor.parent_hash)
        if block is None or parent is None:
            raise Mismatch("blocks", f"block {cursor.number} or its parent is not there")
        blocks.append(block)
        cursor = parent
    return blocks[::-1]


def compare(
    tested: Subject, reference: ReferenceChain, transactions: Sequence[Transaction], blocks: Iterable[bytes] = ()
) -> None:
    """Run all comparisons. Their order matters, since the last two change the pools and the head. Raises Mismatch.

    `transactions` are looked up and submitted on both chains; `blocks` are the hashes of all blocks ever made.
    """
    compare_blocks(tested.chain, reference.subject.chain, transactions)
    compare_states(tested.chain, reference)
    compare_address_indexes(tested, reference.subject)
    compare_pools(tested, reference.subject, transactions)
    compare_databases(tested, reference.subject)
    # `compare_databases` has finalised the head, so the blocks of all other branches must be gone.
    for block_hash in blocks:
        header = tested.chain.header(block_hash)
        _require_equal(
            "blocks", "a block that can no longer be adopted", header, reference.subject.chain.header(block_hash)
        )


def _require_equal(what: str, about: str, tested: Any, reference: Any) -> None:
    """Raise a Mismatch of the category `what` unless the values are equal. `about` names them in its message."""
    if tested != reference:
        raise Mismatch(what, f"{about}: {_brief(tested)}, where the reference chain has {_brief(reference)}")


def _brief(value: Any) -> str:
    return value.hex()[:16] if isinstance(value, bytes) else f"{value!r:.100}"


def compare_blocks(tested: Chain, reference: Chain, transactions: Sequence[Transaction]) -> None:
    """Compare headers, bodies, receipts, certificates and transaction locations."""
    _require_equal("blocks", "the head", tested.head, reference.head)
    _require_equal("blocks", "the final block", tested.finalized, reference.finalized)
    # Go two heights beyond the head, where a reverted branch must have left nothing.
    for number in range(reference.genesis.number, reference.head.number + 3):
        header = reference.canonical(number)
        _require_equal("blocks", f"block {number}", tested.canonical(number), header)
        if header is not None:
            block_hash = header.hash
            _require_equal(
                "blocks", f"the body of block {number}", tested.block(block_hash), reference.block(block_hash)
            )
            _require_equal(
                "blocks", f"the receipts of block {number}", tested.receipts(block_hash), reference.receipts(block_hash)
            )
            _require_equal(
                "blocks",
                f"the certificate of block {number}",
                tested.certificate(block_hash),
                reference.certificate(block_hash),
            )
    for transaction in transactions:
        location = tested.locate(transaction.hash)
        _require_equal(
            "index", f"the place of {_brief(transaction.hash)}", location, reference.locate(transaction.hash)
        )


def compare_states(tested: Chain, reference: ReferenceChain) -> None:
    """Compare the head's state and proofs, the retained older states, and the validator registry."""
    head, reference_chain = tested.head.hash, reference.subject.chain
    _require_equal("state", "the entries of the state", dict(tested.entries()), reference.states[tested.head.number])
    # Every key that the branch ever had, so that a deleted key is checked to be absent.
    keys = sorted({key for state in reference.states.values() for key in state})
    first = max(tested.oldest_state, reference_chain.oldest_state)  # the lowest height whose state both keep
    numbers = range(first, tested.head.number + 1)
    for number in numbers[:: max(1, len(numbers) // OLD_STATES)]:
        header = reference_chain.canonical(number)
        state = None if header is None else tested.state_or_none(header.hash)
        if state is None:
            raise Mismatch("state", f"the state of block {number} is not there, though block {first} has one")
        for key in keys:
            _require_equal(
                "state", f"{_brief(key)} after block {number}", state.get(key), reference.states[number].get(key)
            )
    for key in keys[:: max(1, len(keys) // PROVEN_KEYS)]:
        _require_equal(
            "state", f"the proof of {_brief(key)}", tested.prove(head, key), reference_chain.prove(head, key)
        )
    _require_equal("state", "the roll", tested.members(head), reference_chain.members(head))


def compare_address_indexes(tested: Subject, reference: Subject) -> None:
    """Check that the address index lacks no row. Rows of other branches may remain, since readers verify each row."""
    rows: list[set[bytes]] = []
    for subject in (tested, reference):
        index = Index(subject.chain, subject.ledger, subject.store)
        # `turn` indexes some transactions, and returns False once it is up to date. MARK is the rows' key prefix.
        while index.turn():
            pass
        _require_equal("index", "the last block that explorers find", index.reached, subject.chain.head.number)
        rows.append({row for row, _ in subject.store.scan(Table.INDEX, MARK, end_of(MARK))})
    tested_rows, reference_rows = rows
    if missing := sorted(reference_rows - tested_rows):
        raise Mismatch("index", f"the address index lacks {len(missing)} mentions, the first {missing[0].hex()}")


# The pool


def compare_pools(tested: Subject, reference: Subject, transactions: Sequence[Transaction]) -> None:
    """Compare the mempools' contents and order, the next block, and the answers to new submissions."""
    _copy_pool(tested, reference)
    # Without fees to rank by, senders take turns, in an order that depends on the pool's history. So compare each
    # sender's order first, then reset that history.
    if has_free_gas(tested.ledger):
        _require_equal_pools(tested, reference, "a pool that was given the same transactions now", by_sender=True)
        _reset_sender_order(tested, reference)
    _require_equal_pools(tested, reference, "a pool that was given the same transactions now")
    head = reference.chain.head
    plan = Plan(head.timestamp + 1, extra_data=b"next")
    actual, expected = (subject.chain.build(subject.chain.head, plan) for subject in (tested, reference))
    _require_equal("pool", "the next block's transactions", actual.transaction_hashes, expected.transaction_hashes)
    _require_equal("pool", "the next block", actual.header, expected.header)
    for transaction in transactions:
        answers = [submit_for_outcome(subject, transaction) for subject in (tested, reference)]
        _require_equal("pool", f"the answer to {_brief(transaction.hash)}", *answers)
    _require_equal_pools(tested, reference, "after the same transactions came")


def submit_for_outcome(subject: Subject, transaction: Transaction) -> str:
    """Submit a transaction and return the outcome. Raises Mismatch if a refusal changes the pool."""
    pool, chain = subject.pool, subject.chain
    before = pool.version  # a counter of changes
    try:
        replaced = pool.add(transaction, chain.state(chain.head.hash))
    except Refused as refused:
        _require_equal("pool", f"what waits after a refusal ({refused.reason})", pool.version, before)
        return refused.reason
    return "taken" if replaced is None else f"taken instead of {_brief(replaced.hash)}"


def _copy_pool(tested: Subject, reference: Subject) -> None:
    """Copy the tested pool's transactions to the reference pool.

    A reorganisation may leave pooled transactions without funds. That is allowed, and the tested pool is adjusted to
    match. But raise Mismatch if a refused one is in the chain already, or competes with one that is.
    """
    state = reference.chain.state(reference.chain.head.hash)
    spent = set(_spent_resources(reference.chain))
    for tx_hash in list(tested.pool.hashes()):
        transaction = tested.pool.get(tx_hash)
        if transaction is None:
            raise Mismatch("pool", f"{_brief(tx_hash)} is listed, and not there")
        # `add` may accept a transaction that depends on pooled ones, while `admit` only checks it against the state.
        try:
            reference.pool.add(transaction, state, relayed=True)
            reference.pool.admit(transaction, state)
        except Refused as refused:
            if spent.intersection(_consumed_resources(transaction)):
                raise Mismatch(
                    "pool", f"{_brief(tx_hash)} is still in the mempool, though it is invalid: {refused}"
                ) from refused
            # The transaction is not executable now. If the reference pool took it anyway, add it afresh to the tested
            # pool too; otherwise drop it.
            tested.pool.discard(tx_hash)
            if tx_hash in reference.pool:
                tested.pool.add(transaction, state, relayed=True)


def _reset_sender_order(*subjects: Subject) -> None:
    """Remove the pooled transactions and add them again, so that senders take turns in the same order in all pools."""
    waiting = [transaction for transaction, _ in subjects[0].pool.waiting()]
    for subject in subjects:
        for transaction in waiting:
            subject.pool.discard(transaction.hash)
        # `returned` adds them as it would those of a reverted block, ignoring refusals. 0 is the time of arrival.
        subject.pool.returned(waiting, subject.chain.state(subject.chain.head.hash), 0)


def _consumed_resources(transaction: Transaction) -> Iterator[Any]:
    """Yield the resources that only one transaction per branch can consume."""
    yield transaction.hash
    yield from transaction.conflicts  # such as the coins that it spends
    if transaction.nonce is not None:
        yield transaction.sender, transaction.nonce


def _spent_resources(chain: Chain) -> Iterator[Any]:
    for block in branch_of(chain):
        for transaction in chain.executed(block.hash).transactions:
            yield from _consumed_resources(transaction)


def _require_equal_pools(tested: Subject, reference: Subject, when: str, *, by_sender: bool = False) -> None:
    """Compare contents, proposal order, counts and next nonces. `by_sender` ignores the order between senders."""
    pools = tested.pool, reference.pool
    # A pooled transaction is `pending` unless it waits for a missing nonce or unconfirmed inputs ("queued").
    waiting = [[(transaction.hash, pending) for transaction, pending in pool.waiting()] for pool in pools]
    _require_equal("pool", f"what waits, {when}", *waiting)
    # The sort is stable, so the constant key keeps the order in which the pool would propose them.
    orders = [sorted(pool.candidates(), key=lambda item: item.sender if by_sender else b"") for pool in pools]
    _require_equal("pool", f"the order of it, {when}", *([item.hash for item in order] for order in orders))
    counts = ("pending", "queued", "bytes", "senders")
    _require_equal("pool", f"the counts, {when}", *([pool.stats()[name] for name in counts] for pool in pools))
    senders = {item.sender for item, _ in reference.pool.waiting() if item.nonce is not None}
    for sender in sorted(senders):
        state = reference.chain.state(reference.chain.head.hash)
        _require_equal(
            "pool", f"the next nonce of {_brief(sender)}", *(pool.next_nonce(sender, state) for pool in pools)
        )


# The database


def compare_databases(tested: Subject, reference: Subject) -> None:
    """Finalise a new block on both chains, which discards all other branches; then compare the rows of `_TABLES`."""
    rows = []
    head = reference.chain.head
    last = reference.chain.build(head, Plan(head.timestamp + 1, extra_data=b"last"))
    for subject in (tested, reference):
        subject.offer(last)
        subject.adopt(last.hash)
        subject.finalize(last.hash, b"")  # without a certificate
        subject.chain.flush()
        rows.append({(table, key): value for table in _TABLES for key, value in _rows(subject.store, table)})
    tested_rows, reference_rows = rows
    for row_id in sorted(tested_rows.keys() | reference_rows.keys()):
        table, key = row_id
        _require_equal(
            "records", f"table {table.value}, key {key.hex()}", tested_rows.get(row_id), reference_rows.get(row_id)
        )


_TABLES = (
    Table.META,
    Table.HEADERS,
    Table.BODIES,
    Table.RECEIPTS,
    Table.CANONICAL,
    Table.CERTIFICATES,
    Table.STATE,
    Table.TRIE,
    Table.UNDO,
    Table.INDEX,
)
# Keys that are not compared. The format version stays raised even if the branch that raised it is reverted, and
# `compare_address_indexes` checks how far the address index has got.
_UNCOMPARED_KEYS = (FORMAT_KEY, REACHED_KEY)


def _rows(store: MemoryStore, table: Table) -> Iterable[tuple[bytes, Any]]:
    """Yield the rows, without the address index, `_UNCOMPARED_KEYS` and expired history (deleted lazily)."""
    # The lowest height for which the chain still keeps old state values.
    oldest = int.from_bytes((store.get(Table.META, HISTORY_KEY) or b"")[:NUMBER_BYTES])
    for key, value in store.scan(table):
        # This table holds each block's undo record, and history rows: the prefix ROW, a state key, then a height.
        if table is Table.UNDO:
            if key.startswith(ROW):
                if int.from_bytes(key[-NUMBER_BYTES:]) >= oldest:
                    yield key, value
            else:
                yield key, decode_undo(value)  # (reward, overwritten values by key), so their order is ignored
        elif not (key in _UNCOMPARED_KEYS or (table is Table.INDEX and key.startswith(MARK))):
            yield key, value
