"""Block execution: building a block from candidates, and validating a received one.

A header commits to the results of its transactions: state root, receipts and gas. A proposer computes them with
`build`. A receiver calls `check_form` and then `execute`, which computes them again and compares. Either way, `Chain`
gets an `Outcome` to store. The *ledger* is the application that runs transactions, and the *engine* is the consensus
protocol.

The caller passes the parent's state in two forms: a `layer` for reading values, and a Merkle `trie` for computing the
next state root. Both are in-memory changes on top of the *base*, the block whose state is on disk.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from fractions import Fraction
from functools import partial
from itertools import compress
from typing import Protocol

from raclette.chain.block import Block
from raclette.chain.header import EMPTY_UNCLES_HASH, EXTRA_DATA_BYTES_MAX, Header
from raclette.chain.last_stake import LAST_STAKE, ending_transaction, has_stake
from raclette.chain.ledger import BlockContext, Executed, Execution, Ledger, Transaction, optional_members
from raclette.chain.ledger_loop import run_in_order
from raclette.chain.limits import ChainLimits
from raclette.chain.mempool_lanes import lane_key
from raclette.chain.next_block_fees import terms_after
from raclette.chain.receipt import Receipt, bloom_of_receipts
from raclette.chain.results import Results
from raclette.chain.rewards import Reward, own_part, pay_others
from raclette.chain.roots import ordered_root
from raclette.chain.state import Changes, StateJournal, StateLayer
from raclette.chain.trie.state_trie import PathCache, StateTrie, updated
from raclette.primitives.errors import FalseBody, InvalidBlock, Refused
from raclette.primitives.hashing import ZERO_HASH


class DraftLike(Protocol):
    """The block fields that the engine chooses (`raclette.engine.contract.Draft`).

    `timestamp`, `beneficiary`, `difficulty`, `extra_data`, `mix_hash` and `nonce` are copied into the header.
    `transactions_max` limits the block (0: no extra limit). `Chain` uses the rest to select candidates for `build`:

    - `transactions`, if not None, were ordered by consensus and replace the mempool. `proposers` says which replica
      proposed each, so that the replicas get equal shares of a full block.
    - Otherwise a non-zero `sample` draws that many mempool transactions at random, with `sample_seed`.
    """

    @property
    def timestamp(self) -> int: ...
    @property
    def beneficiary(self) -> bytes: ...
    @property
    def difficulty(self) -> int: ...
    @property
    def extra_data(self) -> bytes: ...
    @property
    def transactions_max(self) -> int: ...
    @property
    def sample(self) -> int: ...
    @property
    def sample_seed(self) -> int: ...
    @property
    def mix_hash(self) -> bytes: ...
    @property
    def nonce(self) -> bytes: ...
    @property
    def transactions(self) -> tuple[bytes, ...] | None: ...
    @property
    def proposers(self) -> tuple[int, ...]: ...


@dataclass(frozen=True, slots=True)
class Outcome:
    """An executed block with its results."""

    block: Block
    executed: Executed  # the header with the receipts and decoded transactions
    changes: Changes
    trie: StateTrie | None  # the state after the block; `Chain` drops it from cached outcomes when the base moves
    reward: Reward


class _Candidates:
    """A block's candidates, which can be read again without some of them and without their senders' later nonces."""

    def __init__(self, candidates: Iterable[Transaction]) -> None:
        self._unread = iter(candidates)
        self._read: list[Transaction] = []
        self._blocked_lanes: set[bytes] = set()
        self.is_exhausted = False

    def __iter__(self) -> Iterator[Transaction]:
        yield from self._read
        for transaction in self._unread:
            if not self._blocked_lanes or lane_key(transaction) not in self._blocked_lanes:
                self._read.append(transaction)
                yield transaction
        self.is_exhausted = True

    def unused(self, included: Sequence[Transaction]) -> list[Transaction]:
        """Return those that were read and not included, except the last, which may only have found the block full."""
        hashes = {transaction.hash for transaction in included}
        return [transaction for transaction in self._read[:-1] if transaction.hash not in hashes]

    def leave_out(self, unused: Sequence[Transaction]) -> None:
        hashes = {transaction.hash for transaction in unused}
        self._read = [transaction for transaction in self._read if transaction.hash not in hashes]
        self._blocked_lanes.update(map(lane_key, unused))


def _check_receipts(header: Header, receipts: Sequence[Receipt]) -> None:
    if not _proves(header, receipts):
        raise InvalidBlock("receipts-root", "execution gives other receipts")
    if bloom_of_receipts(receipts) != header.logs_bloom:
        raise InvalidBlock("logs-bloom", "not the filter of these receipts")


def _proves(header: Header, receipts: Sequence[Receipt]) -> bool:
    return ordered_root([receipt.encode() for receipt in receipts], repeat=True) == header.receipts_root


class Executor:
    """Runs a block's transactions on its parent's state and computes the roots. It writes nothing to the store."""

    def __init__(self, ledger: Ledger, decode: Callable[[bytes], Transaction], limits: ChainLimits) -> None:
        self._ledger = ledger
        # The methods that a ledger may omit, with defaults.
        self._ledger_hooks = optional_members(ledger)
        self.decode = decode  # parses a raw transaction and verifies its sender; raises Refused
        self._limits = limits
        self._paths = PathCache()  # saves hashing a state key again
        # (block hash, number) -> the hash of that block's ancestor with this number, for transactions to read. The
        # chain replaces this placeholder when it is constructed.
        self.hash_before: Callable[[bytes, int], bytes] = lambda block_hash, number: ZERO_HASH

    def build(
        self,
        parent: Header,
        draft: DraftLike,
        reward: Reward,
        candidates: Iterable[Transaction],
        layer: StateLayer,
        trie: StateTrie,
        *,
        keeps_stake: bool = False,
    ) -> tuple[Outcome, list[tuple[Transaction, str]]]:
        """Build a block on `parent` from the valid candidates; also return the rejected ones with reasons.

        With `keeps_stake`, a candidate is rejected if it leaves no validator with a stake, which would end the chain.
        """
        context = BlockContext(
            parent.number + 1,
            draft.timestamp,
            draft.beneficiary,
            *terms_after(self._ledger, parent),  # base fee and gas limit
            own_part(reward),  # the beneficiary's part; `pay_others` below pays the rest
            parent.hash,
            partial(self.hash_before, parent.hash),
            # Every replica builds an ordered block itself, so the ledger must omit nothing by a local policy.
            is_ordered=draft.transactions is not None,
        )
        journal, result, refused = self._execute_candidates(context, candidates, draft.transactions_max, layer)
        # Find a transaction that removes the last stake, and execute the block again without it.
        while keeps_stake and not has_stake(self._ledger, journal):
            if (culprit := ending_transaction(self._ledger, context, layer, result.included)) is None:
                break  # no transaction is to blame
            journal, others = StateJournal(layer), [tx for tx in result.included if tx is not culprit]
            result = self._ledger.execute(context, others, journal, strict=False)
            refused = [*refused, (culprit, LAST_STAKE), *result.refused]
        pay_others(self._ledger, context, reward, journal)
        changes = journal.changes()
        new_trie = self.update(trie, changes)
        raws = tuple(transaction.raw for transaction in result.included)
        header = Header(
            parent_hash=parent.hash,
            number=context.number,
            timestamp=draft.timestamp,
            beneficiary=draft.beneficiary,
            state_root=new_trie.root_hash,
            transactions_root=ordered_root(raws),
            # `repeat` enables a cache, since the receipts of plain transfers are the same in every block.
            receipts_root=ordered_root([receipt.encode() for receipt in result.receipts], repeat=True),
            logs_bloom=bloom_of_receipts(result.receipts),
            difficulty=draft.difficulty,
            gas_limit=context.gas_limit,
            gas_used=result.gas_used,
            extra_data=draft.extra_data,
            mix_hash=draft.mix_hash,
            nonce=draft.nonce,
            base_fee=context.base_fee,
            # Ethereum's forks after London append header fields; `later` is how many of them this block has.
            later=self._ledger_hooks.later_fields(context.number, draft.timestamp),
            blob_gas=self._ledger_hooks.blob_gas_of(result.included),
        )
        executed = Executed(header, tuple(result.receipts), tuple(result.included))
        block = Block.with_hashes(header, raws, tuple(transaction.hash for transaction in result.included))
        return Outcome(block, executed, changes, new_trie, reward), refused

    def _execute_candidates(
        self, context: BlockContext, candidates: Iterable[Transaction], wanted: int, layer: StateLayer
    ) -> tuple[StateJournal, Execution, list[tuple[Transaction, str]]]:
        """Execute a block's worth of candidates; return its writes, its result, and the refused ones with reasons.

        A candidate that the ledger leaves out pays nothing, so it must keep no other out (RELAY-14 in spec/relay.md).
        If such candidates have taken more room than the included ones, the block is executed again without them. That
        ends once the rounds together have used a block's gas, or a client could have one heavy call repeated for free.
        """
        source, refused, gas_used = _Candidates(candidates), [], 0
        while True:
            # The journal collects the block's writes. Without `strict`, the ledger skips invalid transactions.
            journal = StateJournal(layer)
            result = self._ledger.execute(context, self.within_limits(source, wanted), journal, strict=False)
            refused += result.refused
            gas_used += result.gas_used
            # An ordered block must come out as in every other release.
            if context.is_ordered or source.is_exhausted or gas_used >= context.gas_limit:
                return journal, result, refused
            unused = source.unused(result.included)
            if not unused or self._room_of(unused, wanted) <= self._room_of(result.included, wanted):
                return journal, result, refused
            source.leave_out(unused)

    def _room_of(self, transactions: Sequence[Transaction], wanted: int) -> Fraction:
        """Return the part of a block that the transactions take, by count or by bytes, whichever is more."""
        size = sum(len(transaction.raw) for transaction in transactions)
        return max(Fraction(len(transactions), self._count_max(wanted)), Fraction(size, self._limits.bytes_max))

    def _count_max(self, wanted: int) -> int:
        return min(wanted or self._limits.transactions_max, self._limits.transactions_max)

    def within_limits(self, candidates: Iterable[Transaction], wanted: int) -> Iterator[Transaction]:
        """Yield the longest prefix of `candidates` within the block limits, and at most `wanted` (0: no extra limit).

        Candidates that the ledger then rejects count against the limits too.
        """
        count_max, size = self._count_max(wanted), 0
        for count, transaction in enumerate(candidates):
            size += len(transaction.raw)
            if count == count_max or size > self._limits.bytes_max:
                return
            yield transaction

    def check_form(self, block: Block, parent: Header) -> None:
        """Run the checks that need no execution, cheapest first. Raises InvalidBlock.

        The engine checks `mix_hash`, nonce, timestamp, difficulty and author.

        A bad body raises the subclass FalseBody, since the header may still be valid with another body.
        """
        header = block.header
        count, size = len(block.transactions), sum(map(len, block.transactions))
        base_fee, gas_limit = terms_after(self._ledger, parent)
        if header.number != parent.number + 1:
            raise InvalidBlock("number", f"{header.number} on a parent at {parent.number}")
        if header.gas_limit != gas_limit:
            raise InvalidBlock("gas-limit", f"{header.gas_limit}, the chain's is {gas_limit}")
        if header.base_fee != base_fee:
            raise InvalidBlock("base-fee", f"{header.base_fee}, the chain's is {base_fee}")
        # The number of header fields from Ethereum's forks after London that this block must have.
        later = self._ledger_hooks.later_fields(header.number, header.timestamp)
        if header.later != later:
            raise InvalidBlock("header-fields", f"{header.later} of later forks, the chain's blocks have {later}")
        if header.gas_used > header.gas_limit:
            raise InvalidBlock("gas-used", f"{header.gas_used} of {header.gas_limit}")
        if header.uncles_hash != EMPTY_UNCLES_HASH:
            raise InvalidBlock("uncles", "this chain has none")
        if len(header.extra_data) > EXTRA_DATA_BYTES_MAX:
            raise InvalidBlock("extra-data", f"{len(header.extra_data)} bytes")
        if count > self._limits.transactions_max:
            raise FalseBody("transactions-count", f"{count}, at most {self._limits.transactions_max}")
        if size > self._limits.bytes_max:
            raise FalseBody("block-size", f"{size} bytes, at most {self._limits.bytes_max}")
        if not all(block.transactions):
            raise FalseBody("transaction-empty", "a transaction of no bytes")
        if ordered_root(block.transactions) != header.transactions_root:
            raise FalseBody("transactions-root", "the body is not the one the header names")

    def execute(
        self, block: Block, reward: Reward, layer: StateLayer, trie: StateTrie, succeeded: set[bytes] | None = None
    ) -> Outcome:
        """Execute a block on its parent's state and compare the results with its header. Raises InvalidBlock.

        `succeeded` is as in `BlockContext`.
        """
        header = block.header
        transactions = self.decode_all(block)
        context = self._context(header, reward)
        if succeeded is not None:
            context = replace(context, succeeded=succeeded)
        journal = StateJournal(layer)
        # With `strict`, one invalid transaction raises InvalidBlock.
        result = self._ledger.execute(context, transactions, journal, strict=True)
        pay_others(self._ledger, context, reward, journal)
        if result.gas_used != header.gas_used:
            raise InvalidBlock("gas-used", f"{result.gas_used}, the header says {header.gas_used}")
        if self._ledger_hooks.blob_gas_of(transactions) != header.blob_gas:
            raise InvalidBlock("blob-gas", f"the header says {header.blob_gas}")
        _check_receipts(header, result.receipts)
        executed = Executed(header, tuple(result.receipts), tuple(transactions))
        return self._outcome(block, executed, journal.changes(), trie, reward)

    def restore(
        self, block: Block, reward: Reward, layer: StateLayer, trie: StateTrie, results: Results | None
    ) -> Outcome:
        """Return the outcome of a block that is known to be valid. Raises InvalidBlock unless its header proves that.

        CODE-6: without the block's writes, its receipts guide an execution. Without those, successes are tried first.
        """
        header, transactions = block.header, self.decode_all(block)
        if results is None:
            successes = run_in_order(self._context(header, reward), transactions, lambda _: True, strict=True).receipts
            if not _proves(header, successes):
                return self.execute(block, reward, layer, trie)
            results = Results(tuple(successes))
        _check_receipts(header, results.receipts)  # first, since a success raises the limit on steps
        if results.changes is None:
            succeeded = compress(block.transaction_hashes, (receipt.succeeded for receipt in results.receipts))
            return self.execute(block, reward, layer, trie, set(succeeded))
        executed = Executed(header, results.receipts, tuple(transactions))
        return self._outcome(block, executed, results.changes, trie, reward)

    def _context(self, header: Header, reward: Reward) -> BlockContext:
        return BlockContext.of(header, partial(self.hash_before, header.parent_hash), own_part(reward))

    def _outcome(self, block: Block, executed: Executed, changes: Changes, trie: StateTrie, reward: Reward) -> Outcome:
        """Apply a block's writes to its parent's trie. Raises InvalidBlock if the header has another root."""
        new_trie, root = self.update(trie, changes), block.header.state_root
        if new_trie.root_hash != root:
            raise InvalidBlock("state-root", f"{new_trie.root_hash.hex()}, the header says {root.hex()}")
        return Outcome(block, executed, changes, new_trie, reward)

    def decode_all(self, block: Block) -> list[Transaction]:
        """Decode the block's transactions and verify their senders. Raises InvalidBlock."""
        decode = self.decode
        try:
            return [decode(raw) for raw in block.transactions]
        except Refused as refused:
            raise InvalidBlock(f"transaction-{refused.reason}", refused.detail) from refused

    def update(self, trie: StateTrie, changes: Changes) -> StateTrie:
        """Return the state trie after `changes`."""
        return updated(trie, changes, self._paths)

    def is_executable(self, transaction: Transaction, layer: StateLayer) -> bool:
        """Return whether the transaction would be valid as the first of a block on `layer`."""
        try:
            standing = self._ledger.admit(transaction, layer)
        except Refused:
            return False
        # `admit` also accepts future nonces. It reports the sender's next nonce and funds, and the maximum cost.
        return transaction.nonce == standing.next_nonce and standing.cost <= standing.funds
