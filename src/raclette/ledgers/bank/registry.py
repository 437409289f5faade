"""Buffered changes to the name directory and the validator registry during block execution.

The directory maps accounts to names and public keys. The validator registry, or *roll*, maps each validator's node to
the account whose stake it votes with. `data` is always the data of the transaction that requests the change.
"""

from collections.abc import Callable

from raclette.chain.ledger import StateWriter
from raclette.chain.validator_registry import ValidatorRegistry, parse_entry, read_roll
from raclette.ledgers.bank import directory


class Registry:
    """Registrations and enrolments of one block. The state is unchanged until `write`."""

    __slots__ = ("_chain_id", "_records", "_roll", "_stake", "_state")

    def __init__(self, state: StateWriter, chain_id: int, stake: Callable[[bytes], int] | None = None) -> None:
        """Start a block.

        `stake` returns an account's stake before the block. If it is given, a new entry in a full roll displaces the
        one with the lowest stake, provided that it has more. Otherwise a full roll takes no new entry.
        """
        self._state = state
        self._chain_id = chain_id
        self._stake = stake
        # The directory's new state entries.
        self._records: dict[bytes, bytes] = {}
        # Loaded by the block's first `enroll`.
        self._roll: ValidatorRegistry | None = None

    def register(self, sender: bytes, data: bytes) -> bool:
        """Publish key and name; return False if the account has a name or the name is taken."""
        entry = directory.parse_registration(data, sender)
        # A registration has two state records: account -> key and name, and name -> account.
        record_key, name_key = directory.record_key(sender), directory.name_key(entry.name)
        for key in (record_key, name_key):
            if key in self._records or self._state.get(key) is not None:
                return False
        self._records[record_key] = directory.encode_entry(entry)
        self._records[name_key] = sender
        return True

    def enroll(self, sender: bytes, data: bytes) -> bool:
        """Add the sender's node to the roll, or remove it if `data` is empty. Return whether the roll changed."""
        if self._roll is None:
            self._roll = ValidatorRegistry(read_roll(self._state), self._stake)
        # `parse_entry` verifies the node's signature and returns its id, or None for empty data.
        return self._roll.change(sender, parse_entry(data, self._chain_id, sender))

    def write(self) -> None:
        """Write the changes to the state."""
        for key, value in self._records.items():
            self._state.set(key, value)
        if self._roll is not None:
            self._roll.write(self._state)
