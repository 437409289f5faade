"""Keys for contract storage and code in the flat state, the plain key-value table that ledgers read and write.

    0xea | address (20) | slot (32)  -> RLP of the slot's value
    0xeb | code hash (32)            -> code

Slots and code are ordinary flat keys, so they are versioned and reverted like others, in any ledger. Slots go into one
trie per account, not into the state trie, so that standard tools can verify eth_getProof. Code is in no trie; the
account record holds its hash.

The flat record of an account with storage has `HAS_STORAGE` in place of the storage root. Execution therefore needs no
trie, and changing a slot changes no record.

Source: Ethereum Yellow Paper, section 4.1.
"""

from raclette.chain.header import ADDRESS_BYTES, EMPTY_ROOT
from raclette.primitives.errors import DecodeError
from raclette.primitives.hashing import HASH_BYTES, keccak256
from raclette.primitives.rlp import as_bytes, decode_list, encode_bytes

# Key prefixes, far from the small numbers with which ledgers begin their own keys. Length alone would not identify a
# slot: the voting ledger `poll`, for example, has keys of the same length.
_SLOT, _CODE = 0xEA, 0xEB
SLOT_KEY_BYTES = 1 + ADDRESS_BYTES + HASH_BYTES
CODE_KEY_BYTES = 1 + HASH_BYTES
# A placeholder that no real root can equal.
HAS_STORAGE = keccak256(b"only the trie knows this root")
# The storage root's position in an account record, which ends with the root, a one-byte RLP prefix and the code hash.
_ROOT = slice(-2 * HASH_BYTES - 1, -HASH_BYTES - 1)
_NO_STORAGE_OR_CODE = EMPTY_ROOT + encode_bytes(keccak256(b""))


def slots_of(address: bytes) -> bytes:
    """Return the key prefix of an account's slots."""
    return bytes((_SLOT,)) + address


def slot_key(address: bytes, slot: int) -> bytes:
    """Return the state key of a storage slot."""
    return slots_of(address) + slot.to_bytes(HASH_BYTES)


def code_key(code_hash: bytes) -> bytes:
    """Return the state key of a contract's code."""
    return bytes((_CODE,)) + code_hash


def is_slot(key: bytes) -> bool:
    """Return whether the key is a storage slot."""
    return len(key) == SLOT_KEY_BYTES and key[0] == _SLOT


def is_code(key: bytes) -> bool:
    """Return whether the key holds contract code."""
    return len(key) == CODE_KEY_BYTES and key[0] == _CODE


def is_account(record: bytes) -> bool:
    """Return whether the value has the form of an Ethereum account: the RLP of two numbers and two hashes."""
    try:
        sizes = [len(as_bytes(field)) for field in decode_list(record, 4)]
    except DecodeError:
        return False
    # The fields are nonce, balance, storage root and code hash.
    return sizes[0] <= 8 and sizes[1] <= HASH_BYTES and sizes[2:] == [HASH_BYTES, HASH_BYTES]


def has_stub_root(record: bytes) -> bool:
    """Return whether the record has the `HAS_STORAGE` placeholder."""
    return record[_ROOT] == HAS_STORAGE


def is_contract(record: bytes) -> bool:
    """Return whether the record stands for storage or code, which the flat state has under other keys."""
    return has_stub_root(record) or (is_account(record) and not record.endswith(_NO_STORAGE_OR_CODE))


def with_root(record: bytes, root: bytes) -> bytes:
    """Return the account record with `root`, a real root or `HAS_STORAGE`, as its storage root."""
    return record[: _ROOT.start] + root + record[_ROOT.stop :]


def root_in(record: bytes | None) -> bytes:
    """Return the storage root of an account record from the trie."""
    return EMPTY_ROOT if record is None else record[_ROOT]
