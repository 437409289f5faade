"""State records of the `evm` ledger: reading accounts, code and storage, and writing a block's changes.

The state is a flat key-value table. Under its address, an account is Ethereum's RLP of [nonce, balance, storage root,
code hash]. The real storage root is known only to the trie: a record has `EMPTY_ROOT`, or the placeholder `HAS_STORAGE`
if the account may have slots. `raclette.chain.storage_keys` defines the keys of slots and codes.
"""

from raclette.chain.header import EMPTY_ROOT
from raclette.chain.ledger import StateReader, StateWriter
from raclette.chain.storage_keys import HAS_STORAGE, code_key, slot_key, slots_of
from raclette.ledgers.bank import account as account_record
from raclette.ledgers.evm.contract import EMPTY_CODE_HASH, AccountRecord, Changes
from raclette.primitives.errors import StoreDamaged
from raclette.primitives.hashing import HASH_BYTES

# Keys of two records that Ethereum's state lacks. The first holds the total of destroyed wei, which an audit of the
# money supply adds to the balances.
BURNT_KEY = b"\x0cburnt"
# The second holds the newest hard fork that has begun. It is absent while the chain is on its initial fork.
FORK_KEY = b"\x0cfork"
# RLP prefixes a short string with 0x80 plus its length, which gives 0xa0 for a hash.
_RLP_HASH_PREFIX, _RLP_STRING_PREFIX = b"\xa0", 0x80


def encode_account(account: AccountRecord, *, has_storage: bool = False) -> bytes:
    """Encode an account, with a placeholder for its storage root."""
    root = HAS_STORAGE if has_storage else EMPTY_ROOT
    # The third argument is the record's last two fields, already in RLP.
    return account_record.encode_account(
        account.nonce, account.balance, b"".join((_RLP_HASH_PREFIX, root, _RLP_HASH_PREFIX, account.code_hash))
    )


def decode_account(record: bytes) -> AccountRecord:
    """Decode an account. Raises StoreDamaged, since records come from the local store."""
    nonce, balance = account_record.decode_account(record)
    return AccountRecord(nonce, balance, record[-HASH_BYTES:])


def read_account(state: StateReader, address: bytes) -> AccountRecord:
    """Return the account, or an empty one."""
    record = state.get(address)
    return AccountRecord(nonce=0, balance=0, code_hash=EMPTY_CODE_HASH) if record is None else decode_account(record)


def read_slot(state: StateReader, address: bytes, slot: int) -> int:
    """Return a storage word. Raises StoreDamaged."""
    return decode_word(state.get(slot_key(address, slot)))


def decode_word(value: bytes | None) -> int:
    """Decode a slot's value from its RLP; 0 for None. Raises StoreDamaged."""
    if value is None:
        return 0
    if len(value) == 1:  # RLP encodes a number from 1 to 127 as itself, and zero is never stored
        return value[0]
    if value[0] != _RLP_STRING_PREFIX + len(value) - 1:
        raise StoreDamaged(f"a contract's storage slot holds a malformed value: {value[:40].hex()}")
    return int.from_bytes(value[1:])


def read_code(state: StateReader, code_hash: bytes) -> bytes:
    """Return the code with this hash. Raises StoreDamaged if the state lacks it."""
    if code_hash == EMPTY_CODE_HASH:
        return b""
    code = state.get(code_key(code_hash))
    if code is None:
        raise StoreDamaged(f"the state lacks the code {code_hash.hex()}")
    return code


class StateView:
    """The chain's state as an EVM interpreter reads it (`contract.Reader`). Subclasses add `block_hash`."""

    def __init__(self, state: StateReader) -> None:
        self._state = state

    def account(self, address: bytes) -> AccountRecord | None:
        """Return the account, or None."""
        record = self._state.get(address)
        return None if record is None else decode_account(record)

    def code(self, code_hash: bytes) -> bytes:
        """Return the code with this hash."""
        return read_code(self._state, code_hash)

    def slot(self, address: bytes, slot: int) -> int:
        """Return a storage word."""
        return read_slot(self._state, address, slot)

    def has_storage(self, address: bytes) -> bool:
        """Return whether any storage word is non-zero."""
        record = self._state.get(address)
        # The placeholder remains after the last slot was set to zero, so also look for a key with the prefix of this
        # account's slots (`slots_of`).
        may_have_slots = record is not None and decode_root(record) == HAS_STORAGE
        return may_have_slots and any(self._state.keys(slots_of(address)))


def write_changes(changes: Changes, state: StateWriter) -> None:
    """Put a block's changes into the state, where setting a key to None deletes it."""
    for code_hash, code in changes.codes.items():
        state.set(code_key(code_hash), code)
    for address, change in changes.accounts.items():
        before = state.get(address)
        has_storage = before is not None and decode_root(before) == HAS_STORAGE
        # `wiped` means that the account was deleted during the block. Its old slots go, even if it exists again.
        if change.wiped and has_storage:
            for key in state.keys(slots_of(address)):
                state.set(key, None)
            has_storage = False
        for slot, value in sorted(change.storage.items()):
            state.set(slot_key(address, slot), account_record.encode_integer(value) if value else None)
        if change.account is None:
            state.set(address, None)
        else:
            state.set(address, encode_account(change.account, has_storage=has_storage or bool(change.storage)))


def decode_root(record: bytes) -> bytes:
    """Return a record's storage root field, which precedes the code hash and its one-byte RLP prefix."""
    return record[-2 * HASH_BYTES - 1 : -HASH_BYTES - 1]
