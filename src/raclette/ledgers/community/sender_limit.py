"""The limit per sender of `community`: a leaky bucket of gas, which bounds what one key adds to blocks and state.

Used gas fills a sender's bucket, and `gasPerDay` drains from it evenly. While it holds a day's gas or more, no block
may contain the sender's transactions. A block is judged by its parent's state and its own time, so a sender can
overshoot by one block's gas, and then waits longer.

In the state, behind the prefix "limit": address -> the time (seconds since 1970) at which the bucket is empty,
multiplied by `gasPerDay`. That scale keeps the arithmetic in integers: one gas adds `DAY_S`.
"""

from collections.abc import Mapping
from typing import Any

from raclette.chain.genesis import quantity
from raclette.chain.ledger import Execution, StateReader, StateWriter
from raclette.ledgers.community.part import prefix_of
from raclette.primitives.errors import Refused
from raclette.primitives.keys import checksum_address
from raclette.primitives.rlp import int_to_bytes

GAS_PER_DAY = "gasPerDay"
# This is enough for about 9,500 payments, 2,400 notarised file hashes or 1 MB of stored data.
GAS_PER_DAY_DEFAULT = 200_000_000
DAY_S = 86_400
_PREFIX = prefix_of("limit")


class SenderLimit:
    """The rule of one chain. With `gas_per_day` 0 it limits and stores nothing."""

    def __init__(self, parameters: Mapping[str, Any]) -> None:
        """Read `gasPerDay`. Raises ConfigError."""
        value = parameters.get(GAS_PER_DAY, GAS_PER_DAY_DEFAULT)
        self.gas_per_day = quantity(value, f"config.ledger.{GAS_PER_DAY}", high=2**63 - 1)

    def check(self, sender: bytes, state: StateReader, timestamp: int) -> None:
        """Raise Refused if a block on `state` with this time may not contain the sender's transactions."""
        if not self.gas_per_day:
            return
        # A bucket holds less than a day's gas if it will be empty in less than a day. The + 1 makes that bound strict.
        wait_s = _scaled_empty_time(sender, state) // self.gas_per_day - DAY_S - timestamp + 1
        if wait_s > 0:
            raise Refused(
                "sender-limit",
                f"{checksum_address(sender)} has used the {self.gas_per_day:,} gas a day that this chain allows each "
                f"sender; it can send again in {wait_s:,} s",
            )

    def charge(self, block: Execution, state: StateWriter, timestamp: int) -> None:
        """Add the gas of a block's transactions, failed ones too, to their senders' buckets."""
        if not self.gas_per_day:
            return
        used: dict[bytes, int] = {}
        previous_cumulative = 0
        for transaction, receipt in zip(block.included, block.receipts, strict=True):
            used[transaction.sender] = used.get(transaction.sender, 0) + receipt.cumulative_gas - previous_cumulative
            previous_cumulative = receipt.cumulative_gas
        for sender, gas in used.items():
            # A bucket that has already run empty starts filling from the block's time.
            empty_at = max(_scaled_empty_time(sender, state), timestamp * self.gas_per_day) + gas * DAY_S
            state.set(_PREFIX + sender, int_to_bytes(empty_at))


def _scaled_empty_time(sender: bytes, state: StateReader) -> int:
    """Return the time at which the sender's bucket is empty, times `gasPerDay`; 0 if it has never sent."""
    return int.from_bytes(state.get(_PREFIX + sender) or b"")
