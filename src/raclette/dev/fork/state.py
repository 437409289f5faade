"""The state of a forked development chain: local changes on top of the remote chain's state (`Origin`).

A key without a local value is read from the remote chain. A deletion must therefore be stored as a tombstone: an empty
account or a zero slot.

To wipe a contract's storage, the ledger deletes every key that `keys` lists for it. Remote slots cannot be listed, so
`keys` adds one placeholder key for all of them. The tombstone of that key hides all remote slots of the contract.
"""

from raclette.chain.ledger import StateReader
from raclette.chain.state import StateJournal
from raclette.chain.storage_keys import SLOT_KEY_BYTES, is_slot
from raclette.dev.fork.remote_state import Origin
from raclette.ledgers.bank.directory import is_account_key
from raclette.ledgers.evm.contract import EMPTY_CODE_HASH, AccountRecord
from raclette.ledgers.evm.records import encode_account

ACCOUNT_TOMBSTONE = encode_account(AccountRecord(0, 0, EMPTY_CODE_HASH))
SLOT_TOMBSTONE = b"\0"
# Followed by an address: the placeholder key for that account's remote slots.
_REMOTE_SLOTS = b"\x0crest"
_REMOTE_SLOTS_TOMBSTONE = b"\1"


class ForkedState(StateJournal):
    """A journal of local values; `get` and `keys` fall through to the forked chain."""

    __slots__ = ("_origin",)

    def __init__(self, local: StateReader, origin: Origin) -> None:
        super().__init__(local)
        self._origin = origin

    def get(self, key: bytes) -> bytes | None:
        """Return the value, or None. Raises MissingState."""
        value = super().get(key)
        if value is not None:
            return None if is_tombstone(key, value) else value
        # A slot's key is a prefix byte, the address (20 bytes) and the slot (32 bytes).
        if is_slot(key) and super().get(_REMOTE_SLOTS + key[1:21]) is not None:
            return None
        return self._origin.get(key)

    def is_local(self, key: bytes) -> bool:
        """Return whether the key has a local value or tombstone."""
        return super().get(key) is not None

    def set(self, key: bytes, value: bytes | None) -> None:
        """Write a value. None deletes the key, and hides the remote chain's value too."""
        if not value:
            value = ACCOUNT_TOMBSTONE if is_account_key(key) else SLOT_TOMBSTONE if is_slot(key) else None
            if key.startswith(_REMOTE_SLOTS):
                value = _REMOTE_SLOTS_TOMBSTONE
        super().set(key, value)

    def keys(self, prefix: bytes) -> list[bytes]:
        """Return the local keys; for an account's slots, also the key that stands for its remote ones."""
        live_keys = [
            key for key in super().keys(prefix) if not is_tombstone(key, super(ForkedState, self).get(key) or b"")
        ]
        # Does the prefix select all slots of one account?
        if len(prefix) == SLOT_KEY_BYTES - 32 and is_slot(prefix + bytes(32)):
            placeholder = _REMOTE_SLOTS + prefix[1:]
            if super().get(placeholder) is None and self._origin.may_have_storage(prefix[1:]):
                live_keys.append(placeholder)
        return live_keys


def is_tombstone(key: bytes, value: bytes) -> bool:
    """Return whether the value is a tombstone."""
    return value == ACCOUNT_TOMBSTONE if is_account_key(key) else is_slot(key) and value == SLOT_TOMBSTONE
