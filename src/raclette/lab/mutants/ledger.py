"""Deliberate bugs (*mutants*) in the handling of transactions, which randomised testing must find.

Every replica makes the same mistake, so replicas still agree on a wrong balance or a replayed transaction. It takes an
audit of the money supply and of the executed transactions to notice. N6 differs: it gives one block hash two bodies,
which can split or stall the replicas.

`MUTANTS`, at the end, lists each bug as `mutant(id, kind of protocol to test it on, title, ...)`:

- `swaps` are its monkey patches. `Swap(owner, name, value)` installs one of the functions here in a class or module.
- `invariants` are the checkers, of which one must report it. `SAFETY`, `PROGRESS` and `RULES` are groups of them, for
  disagreement, stalls and a ledger's own rules.
"""

from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from raclette.chain import compact, execution, state_versions, transaction, verify_blocks
from raclette.chain.compact import Reassembly
from raclette.chain.header import EMPTY_ROOT
from raclette.chain.ledger import Standing, StateReader, Transaction
from raclette.chain.mempool import Mempool
from raclette.chain.mempool_order import Entry
from raclette.chain.receipt import Receipt
from raclette.chain.transaction import EthereumTransaction
from raclette.lab.mutants.contract import ON_ANY_CHAIN, ON_WORK, Mutant
from raclette.lab.mutants.planting import PROGRESS, RULES, SAFETY, Swap, mutant
from raclette.ledgers.bank.account import decode_account
from raclette.ledgers.bank.bank import Bank
from raclette.ledgers.bank.execution import BlockExecutor
from raclette.node.pool import transactions
from raclette.node.sync.machine import Sync
from raclette.primitives.hashing import sha256d

# Bitcoin's amounts had 64 bits (CVE-2010-5139); so have the sums of this mutant.
_UINT64_MODULUS = 1 << 64

# The real functions, saved before any patch. `BlockExecutor` runs a block of `bank`; its `obstacle` returns why a
# transaction cannot run, or None, `run` applies one, and `finish` ends the block. `Bank.admit` gives the mempool a
# `Standing`: the sender's next nonce and funds, and the transaction's cost.
_real_obstacle = BlockExecutor.obstacle
_real_run = BlockExecutor.run
_real_finish = BlockExecutor.finish
_real_admit = Bank.admit
_check_lane = Mempool._check_lane
_reassembly_init = Reassembly.__init__
_sync_init = Sync.__init__


# N7: sums that overflow. A transfer of 2**64 costs only its fee, both in the mempool and in a block.


def _truncated(transaction: Transaction) -> Transaction:
    """Return the transaction with a value, possibly negative, that makes fee + value wrap around at 64 bits."""
    detail: EthereumTransaction = transaction.detail  # the ledger's own decoded form
    fee = detail.gas * detail.max_fee
    value = (fee + detail.value) % _UINT64_MODULUS - fee
    return replace(transaction, detail=detail._replace(value=value))


def _obstacle_in_64_bits(self: BlockExecutor, transaction: Transaction) -> str | None:
    return _real_obstacle(self, _truncated(transaction))


def _admit_in_64_bits(self: Bank, transaction: Transaction, state: StateReader) -> Standing:
    return _real_admit(self, _truncated(transaction), state)


def _run_in_64_bits(self: BlockExecutor, transaction: Transaction) -> Receipt:
    """Credit the full value, but debit the truncated one, by refunding the difference to the sender."""
    receipt = _real_run(self, transaction)
    self._account(transaction.sender).balance += transaction.detail.value - _truncated(transaction).detail.value
    return receipt


# N7b: funds checked for each transaction alone. An account with 10 pays 8 twice, and ends with 0.


def _obstacle_with_initial_balance(self: BlockExecutor, transaction: Transaction) -> str | None:
    """Check against the sender's balance before the block, ignoring what it spent in the block."""
    account = self._account(transaction.sender)
    # `account.record` is the stored (nonce, balance) from before the block.
    balance, account.balance = account.balance, max(account.balance, decode_account(account.record)[1])
    reason = _real_obstacle(self, transaction)
    account.balance = balance
    return reason


def _run_saturating(self: BlockExecutor, transaction: Transaction) -> Receipt:
    """Run the transaction, and clamp an overdrawn balance to zero."""
    receipt = _real_run(self, transaction)
    account = self._account(transaction.sender)
    account.balance = max(0, account.balance)
    return receipt


def _check_ignoring_queued(
    self: Mempool, transaction: Transaction, nonce: int, standing: Standing, fee: int
) -> tuple[Entry | None, list[Entry]]:
    """Check a transaction for the mempool as if the sender's waiting ones (its *lane*) cost nothing."""
    inflated = standing._replace(funds=standing.funds + _queued_cost(self, transaction))
    return _check_lane(self, transaction, nonce, inflated, fee)


def _queued_cost(pool: Mempool, transaction: Transaction) -> int:
    """Return the total cost of the sender's waiting transactions."""
    lane = pool._lanes.get(transaction.sender)
    return 0 if lane is None else lane.cost


# N8: no check of the chain id. N6: an ambiguous Merkle root. N6b: lost nonces. N9b: a double reward.


def _accept_any_chain_id(have: int, want: int) -> None:
    """N8: skip the check of the chain id."""


def _tree_of_pairs(items: Sequence[bytes], **_: Any) -> bytes:
    """Compute Bitcoin's Merkle root: odd levels repeat their last node, so [a, b, c] and [a, b, c, c] collide."""
    level = [sha256d(item) for item in items]
    while len(level) > 1:
        level += level[-1:] if len(level) % 2 else []
        level = [sha256d(level[i] + level[i + 1]) for i in range(0, len(level), 2)]
    return level[0] if level else EMPTY_ROOT


def _reassembly_with_ambiguous_root(self: Reassembly, header: Any, ids: bytes, lookup: Any, *_: Any, **__: Any) -> None:
    """Make the reassembly of compact blocks use the ambiguous root."""
    _reassembly_init(self, header, ids, lookup, _tree_of_pairs)


def _sync_with_ambiguous_root(self: Sync, *arguments: Any, **keywords: Any) -> None:
    """Make sync use the ambiguous root, in place of any that the caller passes."""
    # `root` is the sixth parameter, so the slice drops a root that is passed by position.
    keywords["root"] = _tree_of_pairs
    _sync_init(self, *arguments[:5], **keywords)


def _finish_resetting_nonces(self: BlockExecutor) -> None:
    """N6b: reset the nonce of each account with a zero balance, so that its old transactions are valid again."""
    for account in self._accounts.values():
        if not account.balance:
            account.nonce = 0
    _real_finish(self)


def _finish_paying_twice(self: BlockExecutor) -> None:
    """N9b: if the block has transactions (it used gas), pay the reward once before the real `finish` does."""
    if self._context.reward and self.gas_used:
        self._account(self._context.beneficiary).balance += self._context.reward
    _real_finish(self)


MUTANTS: tuple[Mutant, ...] = (
    mutant(
        "N6",
        ON_ANY_CHAIN,
        "the transactions root repeats the last item of odd levels: two bodies for one block hash",
        source="CVE-2012-2459 (Bitcoin)",
        invariants=(*SAFETY, *PROGRESS, "catching-up"),
        swaps=(
            # Every part of a node that computes a root; otherwise the parts would disagree about honest blocks.
            *(
                Swap(module, "ordered_root", _tree_of_pairs)
                for module in (execution, verify_blocks, compact, state_versions, transactions)
            ),
            # These two hold the real `ordered_root` as a default argument, which patching a module does not reach.
            Swap(Reassembly, "__init__", _reassembly_with_ambiguous_root),
            Swap(Sync, "__init__", _sync_with_ambiguous_root),
        ),
    ),
    mutant(
        "N6b",
        ON_ANY_CHAIN,
        "an emptied account loses its nonce, so its transactions can be replayed",
        source="Bitcoin BIP 30 (a second transaction with the same id), as it would be with accounts",
        invariants=("exactly-once", *RULES),
        swaps=(Swap(BlockExecutor, "finish", _finish_resetting_nonces),),
    ),
    mutant(
        "N7",
        ON_ANY_CHAIN,
        "value overflow: a transaction's cost is summed in 64 bits, the amount credited is not",
        source="CVE-2010-5139 (Bitcoin, value overflow)",
        invariants=("supply", *RULES),
        swaps=(
            Swap(BlockExecutor, "obstacle", _obstacle_in_64_bits),
            Swap(BlockExecutor, "run", _run_in_64_bits),
            Swap(Bank, "admit", _admit_in_64_bits),
        ),
    ),
    mutant(
        "N7b",
        ON_ANY_CHAIN,
        "funds are checked for each transaction in isolation: a double spend within one block",
        source="CVE-2018-17144 (Bitcoin, an input spent twice in one transaction)",
        invariants=("supply", *RULES),
        swaps=(
            Swap(BlockExecutor, "obstacle", _obstacle_with_initial_balance),
            Swap(BlockExecutor, "run", _run_saturating),
            Swap(Mempool, "_check_lane", _check_ignoring_queued),
        ),
    ),
    mutant(
        "N8",
        ON_ANY_CHAIN,
        "transactions signed for another chain are executed",
        source="EIP-155 (replay between Ethereum and Ethereum Classic)",
        invariants=("validity", *RULES),
        swaps=(Swap(transaction, "_require_chain", _accept_any_chain_id),),
    ),
    mutant(
        "N9b",
        ON_WORK,  # protocols with proof of work
        "the reward of a block with transactions is paid twice",
        source="uncle and orphan rewards in longest-chain ledgers",
        invariants=("supply", *RULES),
        swaps=(Swap(BlockExecutor, "finish", _finish_paying_twice),),
    ),
)
