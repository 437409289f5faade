"""Encoding and signing of entries, the transactions of the `data` ledger.

Wire format: RLP [data, signature (65 bytes: r, s, y parity)]. The author is recovered from the signature, which also
covers the chain id. There is no nonce: to add the same value twice, include a counter or time in the data.

On a chain that restricts accounts (`ledgers.permissions`), an entry grants or revokes permissions if its data is
`PERMISSIONS_ADDRESS` | salt (8 bytes) | encoded `permissions.Change`.
"""

from typing import NamedTuple

from raclette.chain.ledger import Transaction
from raclette.ledgers.permissions import PERMISSIONS_ADDRESS
from raclette.primitives import rlp
from raclette.primitives.errors import DecodeError
from raclette.primitives.hashing import keccak256
from raclette.primitives.keys import ADDRESS_BYTES, LOW_S_MAX, AccountKey, recover_compact
from raclette.primitives.rlp import as_bytes
from raclette.primitives.signing import digest_of

_DOMAIN = "raclette/data"
_SIGNATURE_BYTES = 65
# Every peer stores each entry in a block and in the state, so this allows a few pages of text and no media.
DATA_BYTES_MAX = 16 * 1024
# The ledger refuses duplicate entries, so a salt makes a repeated change of permissions differ from the earlier one.
SALT_BYTES = 8


class Entry(NamedTuple):
    """Signed data and the address of its author."""

    author: bytes
    data: bytes

    @property
    def id(self) -> bytes:
        """Hash of author and data, which identifies the entry."""
        return keccak256(self.author + self.data)

    def encode(self) -> bytes:
        """Encode as a state record."""
        return rlp.encode([self.author, self.data])

    @classmethod
    def decode(cls, record: bytes) -> Entry:
        """Decode a state record. Raises DecodeError."""
        author, data = rlp.decode_list(record, 2)
        return cls(as_bytes(author, ADDRESS_BYTES), as_bytes(data))


def sign_entry(key: AccountKey, *, chain_id: int, data: bytes) -> bytes:
    """Sign a transaction that adds `data`. Deterministic: equal arguments give equal bytes."""
    return rlp.encode([data, key.sign_compact(_digest(chain_id, data))])


def decode_entry(raw: bytes, chain_id: int) -> Entry:
    """Decode a transaction and recover its author. Raises DecodeError."""
    # A rough bound before decoding: twice the signature's size leaves room for it and for RLP's headers.
    if len(raw) > DATA_BYTES_MAX + 2 * _SIGNATURE_BYTES:
        raise DecodeError("oversized", f"{len(raw)} bytes; data has at most {DATA_BYTES_MAX}")
    data_item, signature_item = rlp.decode_list(raw, 2)
    data, signature = as_bytes(data_item), as_bytes(signature_item, _SIGNATURE_BYTES)
    if len(data) > DATA_BYTES_MAX:
        raise DecodeError("oversized", f"{len(data)} bytes of data, at most {DATA_BYTES_MAX}")
    # Only low s is valid (EIP-2); otherwise a third party could give an entry a second hash.
    if int.from_bytes(signature[32:64]) > LOW_S_MAX or signature[64] > 1:
        raise DecodeError("bad-signature", "s is not in the lower half, or the parity is not 0 or 1")
    return Entry(recover_compact(_digest(chain_id, data), signature), data)


def change_data(transaction: Transaction) -> bytes | None:
    """Return the change of permissions that an entry holds; None for an ordinary entry."""
    data: bytes = transaction.detail.data  # in this ledger, `detail` is the `Entry`
    return data[ADDRESS_BYTES + SALT_BYTES :] if data.startswith(PERMISSIONS_ADDRESS) else None


def _digest(chain_id: int, data: bytes) -> bytes:
    return digest_of(_DOMAIN, chain_id, data)
