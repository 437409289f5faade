"""Local state as an overlay on the forked chain's state.

Absent keys fall through, so deletions are stored as tombstones: an empty account or a zero slot. The slots of a remote
contract cannot be listed, so one extra key stands for all of them and is deleted when its storage is wiped.
"""

from raclette.chain.ledger import StateReader
from raclette.chain.state import StateJournal
from raclette.chain.storage_keys import SLOT_KEY_BYTES, is_slot
from raclette.dev.fork.remote_state import Origin
from raclette.ledgers.bank.directory import is_account_key
from raclette.ledgers.evm.contract import EMPTY_CODE_HASH, AccountRecord
from raclette.ledgers.evm.records import encode_account

NO_ACCOUNT = encode_account(AccountRecord(0, 0, EMPTY_CODE_HASH))
NO_WORD = b"\0"
# Followed by an address: all unfetched slots of that account. A value there marks them as deleted.
_REST = b"\x0crest"
_ALL_GONE = b"\1"


class ForkedState(StateJournal):
    """A journal of local values; `get` and `keys` fall through to the forked chain."""

    __slots__ = ("_origin",)

    def __init__(self, own: StateReader, origin: Origin) -> None:
        super().__init__(own)
        self._origin = origin

    def get(self, key: bytes) -> bytes | None:
        """Return the value, or None. Raises Missing."""
        value = super().get(key)
        if value is not None:
            return None if is_void(key, value) else value
        if is_slot(key) and super().get(_REST + key[1:21]) is not None:
            return None
        return self._origin.get(key)

    def is_own(self, key: bytes) -> bool:
        """Return whether the key has a local value or tombstone."""
        return super().get(key) is not None

    def set(self, key: bytes, value: bytes | None) -> None:
        """Write; None removes, whatever the other chain has there."""
        if not value:
            value = NO_ACCOUNT if is_account_key(key) else NO_WORD if is_slot(key) else None
            if key.startswith(_REST):
                value = _ALL_GONE
        super().set(key, value)

    def keys(self, prefix: bytes) -> list[bytes]:
        """Return the local keys; for an account's slots, also the key that stands for its remote ones."""
        found = [key for key in super().keys(prefix) if not is_void(key, super(ForkedState, self).get(key) or b"")]
        if len(prefix) == SLOT_KEY_BYTES - 32 and is_slot(prefix + bytes(32)):
            rest = _REST + prefix[1:]
            if super().get(rest) is None and self._origin.may_have_storage(prefix[1:]):
                found.append(rest)
        return found


def is_void(key: bytes, value: bytes) -> bool:
    """Return whether the value is a tombstone."""
    return value == NO_ACCOUNT if is_account_key(key) else is_slot(key) and value == NO_WORD
