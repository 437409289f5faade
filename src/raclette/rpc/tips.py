"""The tip of a raw transaction, for fee histories and a block's earnings.

The tip is the part of the gas price above the block's base fee.
"""

from raclette.primitives import rlp
from raclette.primitives.rlp import Item, as_bytes

# Callers yield to the event loop after parsing this many transactions: a third of a millisecond's work.
TIPS_PER_TURN = 32


def tip_of(raw: bytes, base_fee: int) -> int:
    """Return a transaction's effective tip in wei per gas, without recovering its sender."""
    # A legacy transaction is an RLP list, whose first byte is at least 0xC0. Others start with a type byte (EIP-2718).
    items = rlp.decode_list(raw[1:] if raw[0] < 0xC0 else raw)

    def fee(position: int) -> int:
        item: Item = items[position]
        return int.from_bytes(as_bytes(item), "big")

    if 2 <= raw[0] < 0xC0:
        # From type 2 (EIP-1559) on, the fields are [chain id, nonce, max priority fee, max fee, ...].
        return min(fee(2), fee(3) - base_fee)
    # Type 1 has [chain id, nonce, gas price, ...], and a legacy transaction has [nonce, gas price, ...].
    return fee(2 if raw[0] == 1 else 1) - base_fee
