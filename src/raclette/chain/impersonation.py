"""Unsigned transactions of impersonated senders.

They are ordinary EIP-1559 transactions with the sender in `r` and a marker in `s`. No key makes such a signature, and
the development chain accepts it only from itself.

Contract tests use this to send from an address whose key they lack. To *stamp* is to add this false signature.
"""

from collections.abc import Iterable
from typing import Any

from raclette.chain.transaction import DYNAMIC_FEE, EthereumTransaction, encode_transaction
from raclette.primitives import rlp
from raclette.primitives.keys import ADDRESS_BYTES
from raclette.primitives.rlp import Item, as_bytes, as_list, bytes_to_int

_S_MARKER = b"impersonated"
# Precedes the address in `r`, since an address may begin with zero bytes and an RLP integer may not.
_R_PREFIX = b"\1"
# The encoded `r` and `s`, which end the transaction: RLP prefix, `_R_PREFIX`, address, RLP prefix, `_S_MARKER`.
_TAIL_BYTES = 2 + ADDRESS_BYTES + 1 + len(_S_MARKER)
# Number of fields of an EIP-1559 transaction.
_FIELDS = 12


def stamp(sender: bytes, **fields: Any) -> bytes:
    """Encode an impersonated transaction from `EthereumTransaction` fields other than type and signature."""
    r, s = int.from_bytes(_R_PREFIX + sender), int.from_bytes(_S_MARKER)
    return encode_transaction(EthereumTransaction(type=DYNAMIC_FEE, y_parity=0, r=r, s=s, **fields))


def read_stamped(raw: bytes) -> tuple[bytes, EthereumTransaction] | None:
    """Return sender and fields of an impersonated transaction; None for any other."""
    tail = raw[-_TAIL_BYTES:]
    # 0x80 plus a length is the RLP prefix of a short string, here of `r`.
    if tail[:2] != bytes((0x80 + 1 + ADDRESS_BYTES,)) + _R_PREFIX or not tail.endswith(_S_MARKER):
        return None
    # After the type byte: chain id, nonce, tip, fee cap, gas, recipient, value, data, access list, parity, r, s.
    items = rlp.decode_list(raw[1:], _FIELDS)
    chain_id, nonce, tip, fee, gas = map(bytes_to_int, items[:5])
    accesses = tuple((as_bytes(address), tuple(map(as_bytes, as_list(slots)))) for address, slots in _pairs(items[8]))
    parity, r, s = map(bytes_to_int, items[9:])
    to, value, data = as_bytes(items[5]) or None, bytes_to_int(items[6]), as_bytes(items[7])
    detail = EthereumTransaction(raw[0], chain_id, nonce, tip, fee, gas, to, value, data, accesses, parity, r, s)
    return tail[2 : 2 + ADDRESS_BYTES], detail


def _pairs(item: Item) -> Iterable[list[Item]]:
    return map(as_list, as_list(item))
