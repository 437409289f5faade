"""Comparison of a small mempool with its reference model.

The randomised tests of ledgers (`run_schedule`, `pool_trial`) drive both through `PoolComparison`. In messages, "the
rules" are the model, and `sent.order` is the unencoded transaction. A pooled transaction is

- *pending* if no nonce is missing before it, and *loose* if it has no nonce;
- *executable* if it is pending, and both it and the first in its sender's queue (*lane*) pay the base fee;
- *held* while it waits for another pooled transaction. The model's list `in_lanes` has all that are not held.
"""

from collections.abc import Callable, Mapping, Sequence
from typing import TypeAlias

from raclette.chain.header import Header
from raclette.chain.ledger import Ledger, StateReader, Transaction
from raclette.chain.mempool import Mempool, MempoolLimits
from raclette.lab.hunt.ledgers.model import Sent
from raclette.lab.hunt.ledgers.pool import PoolModel, PoolRules, size_of
from raclette.primitives.errors import Refused

# Assertion: (condition, checker name, message if it fails).
Require: TypeAlias = Callable[[bool, str, str], None]
# Transactions, each in the model's form and as the ledger has decoded it.
TransactionPairs: TypeAlias = Sequence[tuple[Sent, Transaction]]
# Below this fill, in percent, `Mempool.has_room` must be true.
_ROOM_PERCENT = 90


class PoolComparison:
    """A mempool and its model, starting after the block `first`. Each method applies to both, and compares them.

    The argument `model` is the ledger's model. Times are in nanoseconds.
    """

    def __init__(
        self, ledger: Ledger, model: PoolRules, limits: Mapping[str, int], first: Header, require: Require
    ) -> None:
        self._limits = pool_limits = MempoolLimits(**limits)
        self._pool, self.pool_model = Mempool(ledger, pool_limits), PoolModel(pool_limits, model)
        self._require = require
        # The hash of each transaction, by its raw bytes.
        self._hashes: dict[bytes, bytes] = {}
        self._pool.expect(first)  # ranks transactions by the fees of the block after `first`

    def expire(self, state: StateReader, now: int) -> None:
        """Drop the transactions that are too old."""
        self._pool.expire(now)
        self.pool_model.expire(now)
        self._compare(state, "after the old ones have gone")

    def arrive(self, pairs: TransactionPairs, state: StateReader, now: int, *, relayed: bool = False) -> None:
        """Add the transactions in order, as from a client or, if `relayed`, from a peer."""
        for sent, transaction in pairs:
            self._hashes[sent.raw] = transaction.hash
            admissible = self.pool_model.add(sent, now, relayed=relayed)
            try:
                self._pool.add(transaction, state, now, relayed=relayed)
            except Refused as refused:
                self._require(not admissible, "ledger-pool", f"refused ({refused}), let in by the rules: {sent.order}")
            else:
                self._require(admissible, "ledger-pool", f"let in, against the rules: {sent.order}")
            self._compare(state, f"after {sent.order}")

    def discard(self, transaction: Transaction, state: StateReader) -> None:
        """Drop one transaction."""
        self._pool.discard(transaction.hash)
        self.pool_model.drop(lambda entry: entry.sent.raw == transaction.raw)
        self._compare(state, "after one was discarded")

    def follow(self, head: Header, included: Sequence[Transaction], state: StateReader) -> None:
        """Apply a block with these transactions. Call `pool_model.record_nonces` before executing that block."""
        self._pool.follow(head, state, returned=(), included=included)
        # Loose transactions exclude each other if they share a key in `conflicts`, such as a spent output.
        self.pool_model.follow((tx.raw for tx in included), (key for tx in included for key in tx.conflicts))
        self._compare(state, "after the block")

    def revert(self, head: Header, block: TransactionPairs, state: StateReader, now: int) -> None:
        """Return to `head` from its child, which has these transactions."""
        self._hashes |= {sent.raw: transaction.hash for sent, transaction in block}
        returned = [transaction for _, transaction in block]
        self._pool.follow(head, state, returned, included=(), now=now)
        self.pool_model.revert([sent for sent, _ in block], now)
        self._compare(state, "after a block was undone")

    def _compare(self, state: StateReader, when: str) -> None:
        """Assert that the mempool answers each query as the model does. `when` names the operation in a failure."""

        def expect_equal(what: str, actual: object, expected: object) -> None:
            if actual != expected:
                self._require(False, "ledger-pool", f"{what} {when}: {actual!r:.200}, by the rules {expected!r:.200}")

        pool, model, hashes, limits = self._pool, self.pool_model, self._hashes, self._limits
        # Each pooled transaction, as (raw bytes, whether it is pending).
        contents = [(entry.sent.raw, model.is_pending(entry)) for entry in model.in_lanes]
        contents += [(entry.sent.raw, False) for entry in model.held]
        pending_count = sum(is_pending for _, is_pending in contents)
        total_bytes = size_of((*model.in_lanes, *model.held))
        # `order` has the raw transactions that a proposer would take, in the sequence in which it would take them.
        stats, order = pool.stats(), model.inclusion_order()
        expect_equal("the count", len(pool), len(model))
        expect_equal("the contents", [(entry.raw, is_pending) for entry, is_pending in pool.waiting()], contents)
        expect_equal("pending ones and bytes", (stats["pending"], stats["bytes"]), (pending_count, total_bytes))
        expect_equal("the evicted ones", set(pool.take_evicted()), {hashes[entry.sent.raw] for entry in model.evicted})
        model.evicted.clear()
        is_below_limits = (
            100 * len(model) < _ROOM_PERCENT * limits.count_max
            and 100 * size_of(model.in_lanes) < _ROOM_PERCENT * limits.bytes_max
        )
        # A full pool also has room if enough of its transactions wait behind nonce gaps.
        has_many_gaps = 100 * pending_count < _ROOM_PERCENT * len(model.in_lanes)
        expect_equal("room", pool.has_room(), is_below_limits or has_many_gaps)
        expect_equal("the inclusion order", [entry.raw for entry in pool.candidates()], order)
        executable = [raw for raw, _ in contents if pool.is_executable(hashes[raw])]
        expect_equal("executable ones", set(order) - set(executable), set())
        expect_equal("executable ones behind a gap", [raw for raw in executable if (raw, False) in contents], [])
        # A proposer skips what the parent block contains, even if the pool has not followed that block yet.
        in_parent = {hashes[raw] for raw in order[:1]}
        expect_equal(
            "the order after an unadopted block", [entry.raw for entry in pool.candidates(in_parent)], order[1:]
        )
        for sender in dict.fromkeys(entry.sender for entry in model.in_lanes if not entry.is_loose):
            expect_equal("a next nonce", pool.next_nonce(sender, state), model.first_missing_nonce(sender))
            nonces = [entry.nonce for entry in model.in_lanes if entry.sender == sender and entry.sent.raw in order]
            expect_equal("a sender's executable nonces", list(pool.executable_nonces(sender)), sorted(nonces))
            expect_equal("whether a sender has one", pool.has_pending_from(sender), bool(nonces))
