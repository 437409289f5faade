"""The part of the `community` ledger that keeps *entries*: arbitrary values that accounts append to a list.

An entry is the data of an Ethereum transaction to `ENTRIES_ADDRESS`. An author can add the same value only once. State
records and queries are those of the standalone ledger `data`, whose `Past` is the sequence of stored entries.
"""

from collections.abc import Sequence
from typing import Any

from raclette.chain.ledger import BlockContext, StateReader, StateWriter, Transaction
from raclette.chain.transaction import AccessList, EthereumTransaction, intrinsic_gas, sign_transaction
from raclette.ledgers.community.register import Register
from raclette.ledgers.data import DATA_BYTES_MAX, Data, Entry, Past
from raclette.ledgers.data.ledger import DUPLICATE
from raclette.ledgers.data.records import append
from raclette.primitives.errors import Refused
from raclette.primitives.keys import AccountKey

# An address without a known private key.
ENTRIES_ADDRESS = bytes(13) + b"entries"
# An entry stays in the state, so it costs as much as two new storage slots in Ethereum, and each of its bytes as much
# as a byte of deployed code.
GAS_PER_RECORD, GAS_PER_BYTE = 40_000, 200


class Entries(Register):
    """The list of entries. For each transaction, `Register` calls `obstacle`, and `append` if there is none."""

    name = "entries"
    queries = ("count", "entries", "by")  # their number, a range of them, and those of one author

    def read(self, detail: EthereumTransaction, sender: bytes) -> Entry:
        """Return the entry that a decoded Ethereum transaction adds."""
        return Entry(sender, detail.data)

    @staticmethod
    def gas_for(to: bytes | None, data: bytes, access_list: AccessList = ()) -> int:
        if len(data) > DATA_BYTES_MAX:
            raise Refused("oversized", f"the entry has {len(data)} bytes of data, but the limit is {DATA_BYTES_MAX}")
        return intrinsic_gas(data, access_list) + GAS_PER_RECORD + GAS_PER_BYTE * len(data)

    def obstacle(self, transaction: Transaction, state: StateReader) -> tuple[str, str] | None:
        """Return (reason code, message) if the sender has already added this value, else None."""
        return DUPLICATE if self.read(transaction.detail, transaction.sender) in Past(state) else None

    def append(self, transaction: Transaction, context: BlockContext, state: StateWriter) -> None:
        append(state, self.read(transaction.detail, transaction.sender))

    def query(self, path: str, arguments: Sequence[Any], state: StateReader) -> Any:
        """Answer one of `queries` as `data` does. Raises Misuse."""
        return Data(self.chain_id).query(path, arguments, state)


def sign_entry(key: AccountKey, *, chain_id: int, nonce: int, data: bytes) -> bytes:
    """Sign a transaction that adds `data`. Raises Refused if it is too long."""
    gas = Entries.gas_for(ENTRIES_ADDRESS, data)
    return sign_transaction(key, chain_id=chain_id, nonce=nonce, to=ENTRIES_ADDRESS, data=data, gas=gas)
