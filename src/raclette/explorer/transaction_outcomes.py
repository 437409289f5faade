"""The outcome of an executed transaction, as the receipts of its block give it.

The explorer caches these small records for each block, and builds its transaction tables from them.
"""

from collections.abc import Sequence
from typing import NamedTuple

from raclette.chain.receipt import Log, Receipt
from raclette.primitives.hashing import keccak256
from raclette.rpc.render import gas_used

# A token event takes about as much memory as this many outcomes without events.
_EVENT_WEIGHT = 4
_EVENT_NAMES_BY_TOPIC = {
    keccak256(f"{name}(address,address,uint256)".encode()): name for name in ("Transfer", "Approval")
}


class TokenEvent(NamedTuple):
    """A `Transfer` or `Approval` of the ERC-20 token `contract`, from the account `first` to `second`."""

    contract: bytes
    name: str
    first: bytes
    second: bytes
    amount: int


class Outcome(NamedTuple):
    """A transaction's status, the gas that it used, and its ERC-20 events.

    `moved` is the wei that its execution transferred in addition to the transaction's own value.
    """

    succeeded: bool
    gas: int
    moved: int = 0
    events: tuple[TokenEvent, ...] = ()

    @classmethod
    def at(cls, receipts: Sequence[Receipt], index: int) -> Outcome:
        """Return the outcome of the transaction at this index, given all receipts of its block."""
        receipt = receipts[index]
        events = tuple(filter(None, map(_token_event, receipt.logs)))
        return cls(receipt.succeeded, gas_used(receipts, index), sum(move.value for move in receipt.moves), events)


def weight_of(outcomes: Sequence[Outcome]) -> int:
    """Return the cache size of a block's outcomes, where an outcome without events counts as 1."""
    return 1 + sum(1 + _EVENT_WEIGHT * len(outcome.events) for outcome in outcomes)


def _token_event(log: Log) -> TokenEvent | None:
    """Decode an ERC-20 `Transfer` or `Approval`; return None for any other log.

    Its topics are the event's signature and two addresses, each padded with 12 leading bytes. Its data is the
    amount.
    """
    if len(log.topics) != 3 or len(log.data) != 32 or (name := _EVENT_NAMES_BY_TOPIC.get(log.topics[0])) is None:
        return None
    return TokenEvent(log.address, name, log.topics[1][12:], log.topics[2][12:], int.from_bytes(log.data))
