"""The outcome of an executed transaction, as the receipts of its block give it."""

from collections.abc import Sequence
from typing import NamedTuple

from raclette.chain.receipt import Receipt
from raclette.rpc.render import gas_used


class Outcome(NamedTuple):
    """A transaction's status, the gas that it used, and the wei that it `moved` besides its value."""

    succeeded: bool
    gas: int
    moved: int = 0

    @classmethod
    def at(cls, receipts: Sequence[Receipt], place: int) -> "Outcome":
        """Return the outcome of the transaction at this place of a block."""
        receipt = receipts[place]
        return cls(receipt.succeeded, gas_used(receipts, place), sum(move.value for move in receipt.moves))
