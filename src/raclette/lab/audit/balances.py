"""Recomputation of balances from a chain's payments, independent of the ledger's code.

A payment's content comes from the wallet that signed it, not from decoding the block. A node's balance is legal if each
of its payments is on the chain once, no two spend the same money, it never overspent, and its balance in the state
equals the sum of its payments, fees and rewards.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from raclette.lab.audit.wallets import Payment
from raclette.primitives.amounts import format_amount

AMOUNTS = ("initial", "paid", "received", "earned", "final")


class PaidBlock(NamedTuple):
    """A block's raw `payments`, and the node `miner` that gets `reward` and their fees.

    `others` lists (node, amount) for further rewards that the block pays.
    """

    number: int
    miner: int
    reward: int
    payments: Sequence[bytes]
    others: Sequence[tuple[int, int]] = ()


@dataclass
class Row:
    """One node's totals, in the ledger's smallest unit.

    `earned` is the rewards and fees of its blocks; `paid` includes its own fees. `reasons` lists why the balance is not
    legal.
    """

    node: int
    initial: int
    double_spends: int  # conflicting payments that it signed, whether or not they reached the chain
    paid: int = 0
    received: int = 0
    earned: int = 0
    final: int = 0
    reasons: list[str] = field(default_factory=list)

    @property
    def legal(self) -> bool:
        """Whether the balance follows from the payments on the chain."""
        return not self.reasons

    @property
    def computed(self) -> int:
        """The balance that the node must have."""
        return self.initial + self.received + self.earned - self.paid

    def to_json(self) -> dict[str, Any]:
        """Return the row as JSON, with amounts as decimal strings of coins."""
        return {
            "node": self.node,
            **{name: format_amount(getattr(self, name)) for name in AMOUNTS},
            "double_spends": self.double_spends,
            "legal": self.legal,
            "reasons": self.reasons,
        }


@dataclass(frozen=True)
class Books:
    """A row per node, and `history[node]`: its computed balance at genesis and after each block.

    `strange` lists the blocks with transactions that no wallet signed.
    """

    rows: tuple[Row, ...]
    history: tuple[tuple[int, ...], ...]
    strange: tuple[int, ...]

    @property
    def legal(self) -> bool:
        """Whether all balances are legal and all transactions come from the wallets."""
        return not self.strange and all(row.legal for row in self.rows)

    def total(self) -> dict[str, Any]:
        """Return the sums over all nodes in the format of a row."""
        sums = {name: format_amount(sum(getattr(row, name) for row in self.rows)) for name in AMOUNTS}
        return {**sums, "double_spends": sum(row.double_spends for row in self.rows), "legal": self.legal}


def compute_books(
    initial: Sequence[int], blocks: Iterable[PaidBlock], signed: Mapping[bytes, Payment], final: Sequence[int]
) -> Books:
    """Recompute the balances from `initial` and `blocks`, and compare them with the state's `final` ones.

    `signed` maps the raw bytes of every payment that a wallet made to its content.
    """
    # Signed payments by (payer, nonce or output that it spends). Each beyond the first is an attempted double spend.
    counts: dict[tuple[int, Any], int] = {}
    for content in signed.values():
        counts[content.payer, content.spends] = counts.get((content.payer, content.spends), 0) + 1
    rows = [
        Row(node, balance, sum(count - 1 for (payer, _), count in counts.items() if payer == node))
        for node, balance in enumerate(initial)
    ]
    history = [[balance] for balance in initial]
    # By the same key: (block number, raw bytes) of the first such payment on the chain.
    spent: dict[tuple[int, Any], tuple[int, bytes]] = {}
    unsigned_blocks: dict[int, None] = {}  # an ordered set of block numbers
    for block in blocks:
        for raw in block.payments:
            payment = signed.get(raw)
            if payment is None:
                unsigned_blocks[block.number] = None
                continue
            _apply_payment(rows, block, payment)
            key = payment.payer, payment.spends
            if key in spent:
                first_number, first_raw = spent[key]
                what = "the same payment" if raw == first_raw else "payments that spend the same money"
                where = (
                    f"blocks {first_number} and {block.number} have"
                    if first_number < block.number
                    else f"block {first_number} has"
                )
                rows[payment.payer].reasons.append(f"{where} {what}")
            else:
                spent[key] = block.number, raw
        for node, amount in ((block.miner, block.reward), *block.others):
            rows[node].earned += amount
        for row, balances in zip(rows, history, strict=True):
            balances.append(row.computed)
    for row, balance in zip(rows, final, strict=True):
        row.final = balance
        if balance != row.computed:
            reason = f"the state has {format_amount(balance)}, the payments add up to {_format_with_sign(row.computed)}"
            row.reasons.append(reason)
    return Books(tuple(rows), tuple(map(tuple, history)), tuple(unsigned_blocks))


def _apply_payment(rows: Sequence[Row], block: PaidBlock, payment: Payment) -> None:
    """Add a payment to the totals of payer, receiver and miner, and note if the payer overspends."""
    payer = rows[payment.payer]
    payer.paid += payment.amount + payment.fee
    if payer.computed < 0:
        payer.reasons.append(f"block {block.number}: spends {format_amount(-payer.computed)} more than it owns")
    rows[payment.receiver].received += payment.amount
    rows[block.miner].earned += payment.fee


def _format_with_sign(amount: int) -> str:
    """Format an amount that may be negative."""
    return f"-{format_amount(-amount)}" if amount < 0 else format_amount(amount)
