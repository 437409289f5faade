"""Unsigned transactions of impersonated senders.

They are ordinary EIP-1559 transactions with the sender in `r` and a marker in `s`. No key makes such a signature, and
the development chain accepts it only from itself.
"""

from collections.abc import Iterable
from typing import Any

from raclette.chain.transaction import DYNAMIC_FEE, EthereumTransaction, encode_transaction
from raclette.primitives import rlp
from raclette.primitives.keys import ADDRESS_BYTES
from raclette.primitives.rlp import Item, as_bytes, as_list, bytes_to_int

_WORD = b"impersonated"
# Addresses may begin with zeros, numbers may not.
_MARK = b"\1"
_TAIL_BYTES = 2 + ADDRESS_BYTES + 1 + len(_WORD)
_FIELDS = 12


def stamp(sender: bytes, **fields: Any) -> bytes:
    """Encode an impersonated transaction from `EthereumTransaction` fields other than type and signature."""
    r, s = int.from_bytes(_MARK + sender), int.from_bytes(_WORD)
    return encode_transaction(EthereumTransaction(type=DYNAMIC_FEE, y_parity=0, r=r, s=s, **fields))


def read_stamped(raw: bytes) -> tuple[bytes, EthereumTransaction] | None:
    """Return sender and fields of an impersonated transaction; None for any other."""
    tail = raw[-_TAIL_BYTES:]
    if tail[:2] != bytes((0x80 + 1 + ADDRESS_BYTES,)) + _MARK or not tail.endswith(_WORD):
        return None
    items = rlp.decode_list(raw[1:], _FIELDS)
    chain_id, nonce, tip, fee, gas = map(bytes_to_int, items[:5])
    accesses = tuple((as_bytes(address), tuple(map(as_bytes, as_list(slots)))) for address, slots in _pairs(items[8]))
    parity, r, s = map(bytes_to_int, items[9:])
    to, value, data = as_bytes(items[5]) or None, bytes_to_int(items[6]), as_bytes(items[7])
    detail = EthereumTransaction(raw[0], chain_id, nonce, tip, fee, gas, to, value, data, accesses, parity, r, s)
    return tail[2 : 2 + ADDRESS_BYTES], detail


def _pairs(item: Item) -> Iterable[list[Item]]:
    return map(as_list, as_list(item))
