"""The tip of a raw transaction, for fee histories and a block's earnings."""

from raclette.primitives import rlp
from raclette.primitives.rlp import Item, as_bytes

# Transactions parsed between two yields: a third of a millisecond.
TIPS_PER_TURN = 32


def tip_of(raw: bytes, base_fee: int) -> int:
    """Return a transaction's effective tip in wei per gas, without recovering its sender."""
    items = rlp.decode_list(raw[1:] if raw[0] < 0xC0 else raw)

    def fee(position: int) -> int:
        item: Item = items[position]
        return int.from_bytes(as_bytes(item), "big")

    if 2 <= raw[0] < 0xC0:  # EIP-1559's fields, which later types have, too
        return min(fee(2), fee(3) - base_fee)
    return fee(2 if raw[0] == 1 else 1) - base_fee
