"""Differential test of the mempool: each operation also goes to a simple model, and all queries must then agree.

The randomised tests of ledgers (`run_schedule`, `pool_trial`) choose the operations. The real `Mempool` takes a decoded
`Transaction`. `PoolModel`, "the rules" in failure messages, takes the same transaction as a `Sent`: `raw` has its
bytes, and `order` describes what its sender asks for.

A pool queues each sender's transactions by nonce, in a *lane*. A transaction is

- *loose* if it has no nonce, and so a lane of its own;
- *held*, outside the lanes, while it depends on another pooled transaction;
- *pending* if it is in a lane and no nonce is missing before it: with next nonce 3, a lane 3, 4, 6 has 3 and 4 pending;
- *executable* if it is pending, and both it and the first of its lane pay the base fee.
"""

from collections.abc import Callable, Mapping, Sequence

from raclette.chain.header import Header
from raclette.chain.ledger import Ledger, StateReader, Transaction
from raclette.chain.mempool import Mempool, MempoolLimits
from raclette.lab.hunt.ledgers.model import Sent
from raclette.lab.hunt.ledgers.pool import PoolModel, PoolRules, size_of
from raclette.primitives.errors import Refused

# The caller's assertion: (condition, name of the invariant, message if the condition is false).
type Require = Callable[[bool, str, str], None]
# Transactions, each in the model's form and as the ledger has decoded it.
type TransactionPairs = Sequence[tuple[Sent, Transaction]]
# The mempool's `FULL_RATIO`, in percent. It has room if it is less full than this, or less than this is pending.
_ROOM_PERCENT = 90


class PoolComparison:
    """A mempool and its model, empty at first, on a chain whose head is `first`.

    Each public method changes both, and compares them. They learn nonces and balances from different sources, which the
    caller must keep at the same block: the mempool from the argument `state`, and `pool_model` from `model`, the model
    of the ledger. `limits` has fields of `MempoolLimits`. Times are in nanoseconds.
    """

    def __init__(
        self, ledger: Ledger, model: PoolRules, limits: Mapping[str, int], first: Header, require: Require
    ) -> None:
        self._limits = MempoolLimits(**limits)
        self._pool = Mempool(ledger, self._limits)
        self.pool_model = PoolModel(self._limits, model)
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
        """Advance to the block `head`, which has the transactions `included` and results in `state`.

        Call `pool_model.record_nonces` before executing that block, so that the model can tell which nonces it used.
        """
        self._pool.follow(head, state, returned=(), included=included)
        # Loose transactions exclude each other if they share a key in `conflicts`, such as a spent output.
        self.pool_model.follow((tx.raw for tx in included), (key for tx in included for key in tx.conflicts))
        self._compare(state, "after the block")

    def revert(self, head: Header, block: TransactionPairs, state: StateReader, now: int) -> None:
        """Undo a child of `head`, as in a reorganisation: its transactions, `block`, are offered to the pool again."""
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

        pool, model = self._pool, self.pool_model
        hashes, limits = self._hashes, self._limits
        # Each pooled transaction, as (raw bytes, whether it is pending).
        contents = [(entry.sent.raw, model.is_pending(entry)) for entry in model.in_lanes]
        contents += [(entry.sent.raw, False) for entry in model.held]
        pending_count = sum(is_pending for _, is_pending in contents)
        total_bytes = size_of((*model.in_lanes, *model.held))
        stats = pool.stats()
        proposal = model.inclusion_order()  # the raw transactions that a proposer would take, first to last
        expect_equal("the count", len(pool), len(model))
        expect_equal("the contents", [(entry.raw, is_pending) for entry, is_pending in pool.waiting()], contents)
        expect_equal("pending ones and bytes", (stats["pending"], stats["bytes"]), (pending_count, total_bytes))
        expect_equal("the evicted ones", set(pool.take_evicted()), {hashes[entry.sent.raw] for entry in model.evicted})
        model.evicted.clear()  # as `take_evicted` has done in the mempool

        # For `has_room`, held transactions count towards the number, but not towards the bytes.
        is_below_limits = (
            100 * len(model) < _ROOM_PERCENT * limits.count_max
            and 100 * size_of(model.in_lanes) < _ROOM_PERCENT * limits.bytes_max
        )
        # A full pool also has room if enough of its transactions wait behind nonce gaps, since those can be evicted.
        has_many_gaps = 100 * pending_count < _ROOM_PERCENT * len(model.in_lanes)
        expect_equal("room", pool.has_room(), is_below_limits or has_many_gaps)

        expect_equal("the inclusion order", [entry.raw for entry in pool.candidates()], proposal)
        # The model only bounds the executable transactions: they include the whole proposal, and all are pending.
        executable = [raw for raw, _ in contents if pool.is_executable(hashes[raw])]
        not_pending = {raw for raw, is_pending in contents if not is_pending}
        expect_equal("executable ones", set(proposal) - set(executable), set())
        expect_equal("executable ones behind a gap", [raw for raw in executable if raw in not_pending], [])
        # A proposer may build on a block that the pool has not followed yet. Pretend that this parent contains the
        # first transaction: skipping it must leave the rest unchanged.
        in_parent = {hashes[raw] for raw in proposal[:1]}
        after_parent = [entry.raw for entry in pool.candidates(in_parent)]
        expect_equal("the order after an unadopted block", after_parent, proposal[1:])

        for sender in dict.fromkeys(entry.sender for entry in model.in_lanes if not entry.is_loose):
            expect_equal("a next nonce", pool.next_nonce(sender, state), model.first_missing_nonce(sender))
            # Despite their names, both queries below concern the sender's part of the proposal.
            nonces = [entry.nonce for entry in model.in_lanes if entry.sender == sender and entry.sent.raw in proposal]
            expect_equal("a sender's executable nonces", list(pool.executable_nonces(sender)), sorted(nonces))
            expect_equal("whether a sender has one", pool.has_pending_from(sender), bool(nonces))
