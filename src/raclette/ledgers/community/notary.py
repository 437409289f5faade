"""Stamps on `community`: an Ethereum transaction to `NOTARY_ADDRESS` whose data is the SHA-256 of a file.

A *stamp* proves that a file existed at a block's time. The notary is a part of the ledger `community`, with a state of
its own; its base class `Register` calls `obstacle` and then `append` for each transaction.

Each author stamps a file once. Stamps are numbered per file in the order of the chain, and none is ever rewritten:

    0x01 | hash (32)               -> number of stamps
    0x02 | hash (32) | number (8)  -> RLP [author, block time, block number, transaction hash]
    0x03 | hash (32) | author      -> number (8) of the author's stamp

The table maps state keys to values; `|` concatenates, and sizes are in bytes.
"""

from collections.abc import Sequence
from typing import Any

from raclette.chain.ledger import BlockContext, StateReader, StateWriter, Transaction
from raclette.chain.state_records import decodes_record
from raclette.chain.transaction import AccessList, EthereumTransaction, intrinsic_gas, sign_transaction
from raclette.ledgers.accounts import address_argument
from raclette.ledgers.community.register import Register
from raclette.primitives import rlp
from raclette.primitives.errors import Misuse, Refused
from raclette.primitives.hashing import HASH_BYTES
from raclette.primitives.keys import AccountKey, checksum_address
from raclette.primitives.rlp import as_bytes, bytes_to_int, int_to_bytes
from raclette.primitives.spelling import parse_hex

# An address without a known private key.
NOTARY_ADDRESS = bytes(14) + b"notary"
# A stamp writes three permanent records, each at Ethereum's price of a new storage slot.
GAS_PER_STAMP = 60_000
# Maximum stamps in the answer to one query.
LISTED_MAX = 1_000
_COUNT, _STAMP, _AUTHOR = b"\x01", b"\x02", b"\x03"


class Notary(Register):
    """The stamps of files, by their hash."""

    name = "notary"
    queries = ("stamps", "stamp")

    def read(self, detail: EthereumTransaction, sender: bytes) -> bytes:
        """Return the file's hash from a decoded Ethereum transaction. `gas_for` checks its length."""
        return detail.data

    @staticmethod
    def gas_for(to: bytes | None, data: bytes, access_list: AccessList = ()) -> int:
        if len(data) != HASH_BYTES:
            raise Refused("bad-stamp", f"a stamp must be a SHA-256 hash of {HASH_BYTES} bytes, not {len(data)} bytes")
        return intrinsic_gas(data, access_list) + GAS_PER_STAMP

    def obstacle(self, transaction: Transaction, state: StateReader) -> tuple[str, str] | None:
        """Return (reason code, message) if the sender has already stamped this file, else None."""
        if state.get(_AUTHOR + transaction.detail.data + transaction.sender) is None:
            return None
        return "duplicate", f"{checksum_address(transaction.sender)} has stamped this file already"

    def append(self, transaction: Transaction, context: BlockContext, state: StateWriter) -> None:
        digest: bytes = transaction.detail.data
        number = _count(digest, state)
        fields = [transaction.sender, int_to_bytes(context.timestamp), int_to_bytes(context.number), transaction.hash]
        state.set(_STAMP + digest + number.to_bytes(8), rlp.encode(fields))
        state.set(_AUTHOR + digest + transaction.sender, number.to_bytes(8))
        state.set(_COUNT + digest, int_to_bytes(number + 1))

    def query(self, path: str, arguments: Sequence[Any], state: StateReader) -> Any:
        """Answer a query about a file's hash. Raises Misuse.

        "stamps" (hash, first number = 0) -> {"count", "stamps"}, earliest first and at most `LISTED_MAX`; "stamp"
        (hash, address) -> that author's, or None. A stamp is {"author", "time", "block", "transaction"}.
        """
        match path, list(arguments):
            case "stamps", [text]:
                return _page(_hash_argument(text), 0, state)
            case "stamps", [text, int(first)] if first >= 0:
                return _page(_hash_argument(text), first, state)
            case "stamp", [text, author]:
                digest = _hash_argument(text)
                number = state.get(_AUTHOR + digest + address_argument(author))
                return None if number is None else _stamp_json(digest, int.from_bytes(number), state)
        raise Misuse(f"query {path!r} got {arguments!r:.80}; accepted: stamps HASH [FIRST], stamp HASH ADDRESS")


def _count(digest: bytes, state: StateReader) -> int:
    return int.from_bytes(state.get(_COUNT + digest) or b"")


def _page(digest: bytes, first: int, state: StateReader) -> dict[str, Any]:
    count = _count(digest, state)
    numbers = range(first, min(count, first + LISTED_MAX))
    return {"count": count, "stamps": [_stamp_json(digest, number, state) for number in numbers]}


@decodes_record  # reports a malformed record as StoreDamaged
def _stamp_json(digest: bytes, number: int, state: StateReader) -> dict[str, Any]:
    author, time, block, transaction = rlp.decode_list(state.get(_STAMP + digest + number.to_bytes(8)) or b"", 4)
    return {
        "author": checksum_address(as_bytes(author)),
        "time": bytes_to_int(time),
        "block": bytes_to_int(block),
        "transaction": "0x" + as_bytes(transaction).hex(),
    }


def _hash_argument(argument: Any) -> bytes:
    """Parse a query argument (hex text) as a file's hash. Raises Misuse."""
    try:
        digest = parse_hex(argument) if isinstance(argument, str) else b""
    except ValueError:
        digest = b""
    if len(digest) != HASH_BYTES:
        raise Misuse(f"the hash of a file must be {2 * HASH_BYTES} hex digits, not {argument!r:.80}")
    return digest


def sign_stamp(key: AccountKey, *, chain_id: int, nonce: int, digest: bytes) -> bytes:
    """Sign a transaction that stamps the file with the SHA-256 `digest`."""
    gas = Notary.gas_for(NOTARY_ADDRESS, digest)
    return sign_transaction(key, chain_id=chain_id, nonce=nonce, to=NOTARY_ADDRESS, data=digest, gas=gas)
