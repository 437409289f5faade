"""On-chain directory of account names and public keys, for payments by name and encrypted memos.

Encryption needs a public key, but an address is only its hash, and a first signature reveals the key too late for the
first message to an account. An account therefore publishes name and key: in genesis (`name` and `publicKey` in `alloc`,
the table of initial accounts), or by a transaction to `DIRECTORY_ADDRESS` whose data is the public key (33 bytes)
followed by the name. An entry in the state, unlike one on a separate server, is agreed by consensus and provable.
Recording every sender's key automatically would cost two trie updates per account.

Each account has at most one name, first come first served, which allows squatting where the base fee is zero. Names are
permanent, since a reassigned name would misdirect payments. A name moves only when the ledger `community` recovers an
account to a new key (spec/treasury.md).

The directory's state records (key -> value; `|` concatenates, and sizes are in bytes) are:

    0x01 | address (20)          -> RLP [public key, name]
    0x02 | keccak256(name) (32)  -> address
"""

import re
from collections.abc import Mapping
from contextlib import suppress
from typing import Any, NamedTuple

from raclette.chain.ledger import StateReader
from raclette.chain.state_records import decodes_record
from raclette.chain.transaction import intrinsic_gas, sign_transaction
from raclette.primitives import rlp
from raclette.primitives.errors import ConfigError, DecodeError, Refused
from raclette.primitives.hashing import keccak256
from raclette.primitives.keys import (
    ADDRESS_BYTES,
    COMPRESSED_KEY_BYTES,
    AccountKey,
    address_of,
    checksum_address,
    key_and_address,
)
from raclette.primitives.spelling import name_meant, parse_hex, quoted

# An address without a known private key.
DIRECTORY_ADDRESS = bytes(11) + b"directory"
# A registration writes two permanent records, so it costs twice Ethereum's price of a new storage slot.
GAS_PER_REGISTRATION = 40_000
NAME_RULE = "1 to 32 of a-z, 0-9 and -, beginning with a letter or digit"
_NAME = re.compile(rb"[a-z0-9][a-z0-9-]{0,31}")


class Entry(NamedTuple):
    """Published public key (33 bytes) and name of an account."""

    public_key: bytes
    name: str


def record_key(address: bytes) -> bytes:
    """Return the state key of an account's entry."""
    return b"\x01" + address


def name_key(name: str) -> bytes:
    """Return the state key of a name's owner."""
    return b"\x02" + keccak256(name.encode())


def encode_entry(entry: Entry) -> bytes:
    """Encode the value stored under `record_key`."""
    return rlp.encode([entry.public_key, entry.name.encode()])


@decodes_record  # reports a malformed record as StoreDamaged
def read_entry(address: bytes, state: StateReader) -> Entry | None:
    """Return the entry that `address` has published, or None."""
    record = state.get(record_key(address))
    return None if record is None else decode_entry(record)


def decode_entry(record: bytes) -> Entry:
    """Decode the value stored under `record_key`."""
    public_key, name = (rlp.as_bytes(item) for item in rlp.decode_list(record, 2))
    return Entry(public_key, name.decode())


def published_by(key: bytes) -> bytes | None:
    """Return the address whose entry has this state key; None for other keys."""
    return key[1:] if len(key) == ADDRESS_BYTES + 1 and key.startswith(b"\x01") else None


def read_owner(name: str, state: StateReader) -> bytes | None:
    """Return the address that owns `name`, or None."""
    if not _NAME.fullmatch(name.encode("ascii", "replace")):
        return None
    return state.get(name_key(name))


def registration(name: str, public_key: bytes) -> bytes:
    """Return the data of a registration transaction. Raises Refused for an invalid name."""
    return public_key + check_name(name.encode())


def sign_registration(key: AccountKey, *, chain_id: int, nonce: int, name: str, fee: int = 0) -> bytes:
    """Sign a registration of `name` and `key`'s public key at `fee` wei per gas. Raises Refused for an invalid name."""
    data = registration(name, key.public_key)
    gas = intrinsic_gas(data) + GAS_PER_REGISTRATION
    return sign_transaction(key, chain_id=chain_id, nonce=nonce, to=DIRECTORY_ADDRESS, data=data, gas=gas, max_fee=fee)


def parse_registration(data: bytes, sender: bytes) -> Entry:
    """Parse a registration's data. Raises Refused if it is malformed or the key is not the sender's."""
    name = check_name(data[COMPRESSED_KEY_BYTES:])
    try:
        owner = address_of(data[:COMPRESSED_KEY_BYTES])
    except DecodeError as error:
        raise Refused("bad-registration", f"directory: {error}") from None
    if owner != sender:
        raise Refused("bad-registration", "directory: the public key is not the sender's; register your own key")
    return Entry(data[:COMPRESSED_KEY_BYTES], name.decode())


def check_name(name: bytes) -> bytes:
    """Return `name` if it is valid. Raises Refused."""
    if not _NAME.fullmatch(name):
        hint = name_meant(name.decode(errors="ignore"))  # a "did you mean" suffix, or ""
        raise Refused("bad-name", f"directory: name {quoted(name)} is not {NAME_RULE}{hint}")
    return name


def publish_genesis(owner: bytes, entry: Mapping[str, Any], path: str, state: dict[bytes, bytes]) -> None:
    """Write the name and public key of an `alloc` entry, if present, to `state`. Raises ConfigError with the path."""
    name, key_text = entry.get("name"), entry.get("publicKey")
    if name is None and key_text is None:
        return
    if not isinstance(name, str) or not isinstance(key_text, str):
        raise ConfigError(f"{path}: give both name and publicKey, as text, or give neither")
    try:
        public_key, address = key_and_address(_key_bytes(key_text))
        check_name(name.encode())
    except (ValueError, DecodeError) as error:
        raise ConfigError(f"{path}.publicKey: {error}; accepted: 33 or 65 bytes in hex") from None
    except Refused as error:
        raise ConfigError(f"{path}.name: {error}") from None
    if address != owner:
        raise ConfigError(f"{path}.publicKey belongs to {checksum_address(address)}, not to this account")
    key = name_key(name)
    if key in state:
        raise ConfigError(f"{path}.name: {name!r} appears twice in alloc")
    state[record_key(owner)] = encode_entry(Entry(public_key, name))
    state[key] = owner


def _key_bytes(text: str) -> bytes:
    """Parse like `parse_hex`, with a fast path for plain 0x text. Raises ValueError."""
    if text.startswith("0x") and text.isascii() and text.isalnum():
        with suppress(ValueError):
            return bytes.fromhex(text[2:])
    return parse_hex(text)


def is_account_key(key: bytes) -> bool:
    """Return whether a state key is an account's address."""
    return len(key) == ADDRESS_BYTES
