"""Names, public keys and the roll while a block is executed: nothing reaches the state before `write`."""

from collections.abc import Callable

from raclette.chain.ledger import StateWriter
from raclette.chain.validator_registry import Roll, parse_entry, read_roll
from raclette.ledgers.bank import directory


class Registry:
    """One block's registrations and enrolments."""

    __slots__ = ("_chain_id", "_records", "_roll", "_stake", "_state")

    def __init__(self, state: StateWriter, chain_id: int, stake: Callable[[bytes], int] | None = None) -> None:
        """`stake`: see `Roll`."""
        self._state = state
        self._chain_id = chain_id
        self._stake = stake
        self._records: dict[bytes, bytes] = {}
        self._roll: Roll | None = None

    def register(self, sender: bytes, data: bytes) -> bool:
        """Publish key and name, unless one of them is taken."""
        entry = directory.parse_registration(data, sender)
        record_key, name_key = directory.record_key(sender), directory.name_key(entry.name)
        for key in (record_key, name_key):
            if key in self._records or self._state.get(key) is not None:
                return False
        self._records[record_key] = directory.encode_entry(entry)
        self._records[name_key] = sender
        return True

    def enroll(self, sender: bytes, data: bytes) -> bool:
        """Enter the sender's node, or let it leave."""
        if self._roll is None:
            self._roll = Roll(read_roll(self._state), self._stake)
        return self._roll.change(sender, parse_entry(data, self._chain_id, sender))

    def write(self) -> None:
        """Into the state."""
        for key, value in self._records.items():
            self._state.set(key, value)
        if self._roll is not None:
            self._roll.write(self._state)
