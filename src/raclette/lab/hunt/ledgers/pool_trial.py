"""The trial `pool`: a random comparison of the real mempool with its reference model, on a toy ledger.

Toy transactions need no signature and have few different sizes, fees and costs, so they often meet a limit of the
mempool exactly. In one trial they either all have nonces, or spend coins as in a UTXO ledger.

`trials.py` calls `PoolTrial.step` repeatedly. Each step draws an operation, which `PoolComparison` applies to both
pools; it reports any difference through the callback `require`. The pools share one ledger state, `_ToyRules`:

- The model reads it directly. It takes a transaction as a `Sent`, which has the `raw` bytes that identify it, a
  `reading` (sender, nonce, fee, gas and spent coins), and an `order` (the ledger's own description, here an `_Order`).
- The real mempool reads it through `_ToyLedger`. It takes a `Transaction`, whose `detail` is that `Sent`.
"""

from collections import Counter
from collections.abc import Sequence
from typing import NamedTuple, cast

from raclette.chain import ledger
from raclette.chain.dict_state import DictState
from raclette.chain.header import Header
from raclette.chain.ledger import BlockContext, Early, GasTerms, Ledger, StateReader, Transaction
from raclette.lab.hunt.ledgers.model import Reading, Sent, Standing
from raclette.lab.hunt.ledgers.run_pool_schedule import PoolComparison, Require
from raclette.primitives.errors import Refused
from raclette.primitives.hashing import keccak256
from raclette.primitives.randomness import Random

_SENDERS = (b"a", b"b", b"c", b"d")
# Choices for a transaction; a repeated value is likelier.
_SIZES = (4, 4, 5, 6, 9)  # bytes
_FEES = (0, 1, 2, 2, 2, 3, 4, 6)  # the fee ranks it in the pool, and is never charged
_COSTS = (0, 1, 1, 2, 3, 4)  # the cost is charged to the sender's funds
# Coins that transactions without nonces compete for.
_COINS = 10
# A sender's funds are: initial funds - (amount spent % this number). So they vary but never run out.
_FUNDS_SPREAD = 7
# Placeholders for the mempool's arguments; the toy state is in `_ToyRules`.
_HEAD, _STATE = Header(bytes(32), 0, 0), DictState({})


class _Order(NamedTuple):
    """What was drawn for a toy transaction."""

    reading: Reading
    size: int
    cost: int
    futile: bool  # a block may include it, but its execution would fail
    parent: bytes | None  # the raw bytes of a transaction that must be confirmed first


class _ToyRules:
    """The toy ledger's state after the `confirmed` transactions, as `PoolRules` for the model.

    Each sender starts with `funds`. The base fee cycles through `range(base_fees)` as transactions are confirmed.
    """

    def __init__(self, funds: int, base_fees: int) -> None:
        self._funds, self._base_fees = funds, base_fees
        self.base_fee = 0
        self.confirmed: set[bytes] = set()  # the raw bytes of the transactions in blocks
        self.spent: set[bytes] = set()  # coins; a transaction lists those that it spends as its `conflicts`
        self._nonces = Counter[bytes]()  # by sender: the number of its confirmed transactions
        self._paid = Counter[bytes]()  # by sender: their total cost

    def toggle_confirmed(self, sent: Sent) -> None:
        """Confirm a transaction, or undo a confirmed one."""
        direction = -1 if sent.raw in self.confirmed else 1
        self.confirmed ^= {sent.raw}
        self.base_fee = len(self.confirmed) % self._base_fees
        self.spent ^= set(sent.reading.conflicts)
        self._nonces[sent.reading.sender] += direction
        self._paid[sent.reading.sender] += direction * sent.order.cost

    def next_nonce(self, account: bytes) -> int:
        return self._nonces[account]

    def price(self, sent: Sent) -> int:
        return sent.reading.fee

    def admit(self, sent: Sent) -> Standing | None:
        """Return the sender's next nonce and funds with the transaction's cost; None if the transaction is invalid.

        The caller must check the nonce and the parent, since a pool may keep a transaction that is merely early.
        """
        reading, order = sent.reading, sent.order
        funds = self._funds - self._paid[reading.sender] % _FUNDS_SPREAD
        if sent.raw in self.confirmed or order.cost > funds or not self.spent.isdisjoint(reading.conflicts):
            return None
        next_nonce = None if reading.nonce is None else self._nonces[reading.sender]
        return Standing(next_nonce, funds, order.cost, order.futile)

    def awaited(self, sent: Sent) -> bytes | None:
        """Return the raw bytes of the transaction's parent if that is not confirmed yet."""
        parent: bytes | None = sent.order.parent
        return None if parent in self.confirmed else parent

    def is_executable(self, sent: Sent) -> bool:
        """Return whether a block may include it now. Without nonces, both sides of their comparison are None."""
        standing = self.admit(sent)
        return standing is not None and standing.next_nonce == sent.reading.nonce and self.awaited(sent) is None


class _ToyLedger:
    """Adapter of the same rules for the real mempool, with only the methods of `Ledger` that it calls."""

    def __init__(self, rules: _ToyRules) -> None:
        self._rules = rules

    def admit(self, transaction: Transaction, state: StateReader) -> ledger.Standing:
        """Return what `_ToyRules.admit` does. Raises Refused, or Early with the hash of the awaited parent."""
        sent = transaction.detail
        standing = self._rules.admit(sent)
        parent = self._rules.awaited(sent)
        if standing is None:
            raise Refused("invalid", "it is confirmed, or its funds or a coin are spent")
        if parent is not None:
            raise Early("early", "the parent is not confirmed", (keccak256(parent),))
        futile = ("futile", "it would fail") if standing.futile else None  # (reason code, message)
        return ledger.Standing(standing.next_nonce, standing.funds, standing.cost, futile)

    def query(self, path: str, arguments: Sequence[bytes], state: StateReader) -> int:
        """Answer the mempool's query for an account's next nonce."""
        return self._rules.next_nonce(arguments[0])

    def terms_after(self, parent: Header) -> GasTerms:
        return GasTerms(self._rules.base_fee, parent.gas_limit)

    def price_at(self, transaction: Transaction, base_fee: int) -> int:
        return transaction.fee

    def check_next(self, transaction: Transaction, context: BlockContext) -> None:
        """Every block may contain every transaction."""


def _decoded(sent: Sent) -> Transaction:
    """Convert for the real mempool; the result's `detail` is `sent`."""
    return Transaction(sent.raw, keccak256(sent.raw), *sent.reading, sent)  # `Reading` has the middle fields, in order


def _draw_limits(random: Random, *, expires: bool) -> dict[str, int]:
    """Draw small `MempoolLimits`. About a third keep their defaults, so that no limit always masks another."""
    limits = {
        "count_max": random.between(3, 7),
        "bytes_max": random.between(14, 32),
        "sender_count_max": random.between(2, 4),
        "sender_bytes_max": random.between(9, 18),
        "transaction_bytes_max": random.choice((6, 8, 9)),
        "gap_max": random.below(4),  # how far a nonce may lie beyond the sender's first missing one
        "held_max": random.between(1, 3),  # transactions that wait for a parent
        "held_sender_max": random.between(1, 2),
        "fee_min": random.below(3),
        "price_bump": random.choice((0, 50, 100)),  # percent by which a replacement must pay more
        **({"age_max": random.between(10, 30)} if expires else {}),  # in ns, and thus in steps
    }
    return {name: value for name, value in limits.items() if random.chance(2, 3)}


class PoolTrial:
    """Random arrivals, blocks, undone blocks and removals. Each step takes a nanosecond."""

    def __init__(self, random: Random, require: Require) -> None:
        self._random = random
        self._now = 0
        self._has_nonces = random.chance(3, 5)
        self._has_parents = not self._has_nonces and random.chance(2, 3)
        self._senders = _SENDERS[: random.between(2, len(_SENDERS))]
        # Funds are scarce or ample. With `base_fees=1` the base fee stays 0.
        self._rules = _ToyRules(funds=random.choice((_FUNDS_SPREAD, 100)), base_fees=random.choice((1, 1, 4)))
        # A transaction that waited for its parent keeps its age but joins the end of the pool's order, so it may expire
        # late. Runs with parents therefore do not test expiry.
        limits = _draw_limits(random, expires=not self._has_parents)
        self._comparison = PoolComparison(cast(Ledger, _ToyLedger(self._rules)), self._rules, limits, _HEAD, require)
        self._transactions: list[Sent] = []  # all that were drawn, even refused ones, oldest first
        self._blocks: list[list[Sent]] = []  # the current chain

    def step(self) -> None:
        """Apply one random operation, mostly a new arrival. Removals and repeats pick among the latest transactions."""
        self._now += 1
        random, comparison = self._random, self._comparison
        match random.below(16):
            case 0 | 1:
                self._add_block()
            case 2 if self._blocks:
                self._undo_block()
            case 3:
                comparison.expire(_STATE, self._now)
            case 4 if self._transactions:
                comparison.discard(_decoded(random.choice(self._transactions[-6:])), _STATE)
            case 5 if self._transactions:
                self._offer(random.choice(self._transactions[-6:]))
            case _:
                self._offer(self._draw_transaction())

    def _draw_transaction(self) -> Sent:
        """Make a transaction near its sender's first missing nonce, or one that spends some of a few coins."""
        random, sender = self._random, self._random.choice(self._senders)
        nonce, coins, parent = None, [], None
        if self._has_nonces:
            first_missing = self._comparison.pool_model.first_missing_nonce(sender)
            nonce = max(0, first_missing + random.choice((-2, -1, 0, 0, 0, 0, 1, 1, 2, 3)))
        else:
            numbers = random.sample(range(_COINS), random.choice((0, 1, 1, 2)))
            # The window of coins moves on as they are spent, so that unspent ones remain.
            coins = [b"%d" % (len(self._rules.spent) + number) for number in numbers]
        if self._has_parents and self._transactions and random.chance(1, 2):
            # `held` entries wait for their parents, and `in_lanes` has all others.
            pooled = (*self._comparison.pool_model.in_lanes, *self._comparison.pool_model.held)
            parent = random.choice([self._transactions[-1], *(entry.sent for entry in pooled)]).raw
        reading = Reading(sender, nonce, fee=random.choice(_FEES), gas=1, conflicts=tuple(coins))
        order = _Order(
            reading, random.choice(_SIZES), random.choice(_COSTS), futile=random.chance(1, 10), parent=parent
        )
        raw = (b"%d" % len(self._transactions)).ljust(order.size)  # a serial number, padded to the drawn size
        self._transactions.append(Sent(order, raw, reading))
        return self._transactions[-1]

    def _offer(self, sent: Sent) -> None:
        """Submit the transaction to both pools, as from a client or as `relayed` by a peer."""
        self._comparison.arrive([(sent, _decoded(sent))], _STATE, self._now, relayed=self._random.chance(1, 2))

    def _add_block(self) -> None:
        """Add a block of a few recent transactions, which the pool may lack, and of its best ones."""
        random, model = self._random, self._comparison.pool_model
        by_raw = {sent.raw: sent for sent in self._transactions}
        recent = [sent for sent in self._transactions[-8:] if random.chance(1, 4)]
        model.record_nonces()  # `follow`, which tells both pools of the block, needs the nonces from before it
        best = [by_raw[raw] for raw in model.inclusion_order()[: random.below(4)]]
        block = []
        for sent in (*recent, *best):
            if self._rules.is_executable(sent):
                self._rules.toggle_confirmed(sent)
                block.append(sent)
        self._blocks.append(block)
        self._comparison.follow(_HEAD, list(map(_decoded, block)), _STATE)

    def _undo_block(self) -> None:
        """Remove the last block as a reorganisation does, and return its transactions to both pools."""
        block = self._blocks.pop()
        for sent in block:
            self._rules.toggle_confirmed(sent)
        self._comparison.revert(_HEAD, [(sent, _decoded(sent)) for sent in block], _STATE, self._now)
