"""The outcome of an executed transaction, as the receipts of its block give it."""

from collections.abc import Sequence
from typing import NamedTuple

from raclette.chain.receipt import Log, Receipt
from raclette.primitives.hashing import keccak256
from raclette.rpc.render import gas_used

# The memory of a token's event, in outcomes without one.
_EVENT_WEIGHT = 4
_EVENTS = {keccak256(f"{name}(address,address,uint256)".encode()): name for name in ("Transfer", "Approval")}


class TokenEvent(NamedTuple):
    """A `Transfer` or `Approval` of the ERC-20 token `contract`, from the account `first` to `second`."""

    contract: bytes
    name: str
    first: bytes
    second: bytes
    amount: int


class Outcome(NamedTuple):
    """A transaction's status, the gas that it used, the wei that it `moved` besides its value, and tokens' events."""

    succeeded: bool
    gas: int
    moved: int = 0
    events: tuple[TokenEvent, ...] = ()

    @classmethod
    def at(cls, receipts: Sequence[Receipt], place: int) -> "Outcome":
        """Return the outcome of the transaction at this place of a block."""
        receipt = receipts[place]
        events = tuple(filter(None, map(_token_event, receipt.logs)))
        return cls(receipt.succeeded, gas_used(receipts, place), sum(move.value for move in receipt.moves), events)


def weight_of(outcomes: Sequence[Outcome]) -> int:
    """Return how much of a cache's room the outcomes of a block take."""
    return 1 + sum(1 + _EVENT_WEIGHT * len(outcome.events) for outcome in outcomes)


def _token_event(log: Log) -> TokenEvent | None:
    if len(log.topics) != 3 or len(log.data) != 32 or (name := _EVENTS.get(log.topics[0])) is None:
        return None
    return TokenEvent(log.address, name, log.topics[1][12:], log.topics[2][12:], int.from_bytes(log.data))
