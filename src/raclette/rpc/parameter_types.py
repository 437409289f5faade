"""RPC parameter types with their parsers, which raise ValueError with geth's messages.

Source: EIP-1474 (quantities and data), EIP-1898 (blocks by object).

Each RPC method declares its parameters with a `Kind`; the common ones are at the end of this file. Its parser turns the
client's decoded JSON into the handler's argument. Ethereum has two hex encodings:

- *data* is bytes, with two digits each: "0x0400", or "0x" for none.
- a *quantity* is an integer without leading zeros: "0x400", or "0x0". `read_quantity` accepts only this form;
  `read_field` also accepts "", and `read_count` a JSON number.
"""

import re
from collections.abc import Callable, Collection
from dataclasses import dataclass
from typing import Any

from raclette.chain.block import Block
from raclette.chain.header import ADDRESS_BYTES
from raclette.chain.transaction import SignedAuthorization

UINT64_MAX = 2**64 - 1
UINT256_MAX = 2**256 - 1
# Limit on the length of `blobVersionedHashes`. It only bounds parsing: every hard fork allows fewer in a transaction.
BLOBS_MAX = 128
TAGS = ("earliest", "latest", "pending", "safe", "finalized")  # the names that clients may give for a block
_HEX = re.compile(r"[0-9a-fA-F]*")


@dataclass(frozen=True, slots=True)
class Kind:
    """A parameter type. `read` parses JSON or raises ValueError; the other fields are for the reference page."""

    name: str
    about: str
    read: Callable[[Any], Any]
    example: Any


@dataclass(frozen=True, slots=True)
class BlockRef:
    """A reference to a block. Exactly one of `tag`, `number`, `hash` and `made` is set."""

    tag: str | None = None
    number: int | None = None
    hash: bytes | None = None
    canonical: bool = False  # with `hash`: the block must be on the canonical chain
    # A tentative next block, built from the mempool. No parser sets it: `rpc.table` substitutes it for PENDING.
    made: Block | None = None


LATEST = BlockRef(tag="latest")
PENDING = BlockRef(tag="pending")
# The default of gas estimates: at any position in the next block. It is not in TAGS, so clients cannot send it.
NEXT = BlockRef(tag="next")


def read_object(value: Any, names: Collection[str]) -> dict[str, Any]:
    """Return the fields `names` of an object. As in geth, keys match in any letter case, and the last match counts.

    Other keys are ignored. This changes `value` in place, for example "GASPRICE" to "gasPrice", so that the request
    means the same to any node to which it is forwarded. Raises ValueError.
    """
    if not isinstance(value, dict):
        raise ValueError("not an object")
    if unknown_keys := [key for key in value if key not in names]:
        spellings = {_folded(name): name for name in names}
        if any(_folded(key) in spellings for key in unknown_keys):
            # Rewrite the correctly spelt keys too, in their order, so that the last duplicate wins.
            for key, item in list(value.items()):
                if name := spellings.get(_folded(key)):
                    del value[key]
                    value[name] = item
    return {name: item for name, item in value.items() if name in names}


def _folded(key: str) -> str:
    """Fold letter case as Go's JSON decoder does: the long s is an s, but unlike in `casefold` the sharp s is not."""
    return key.lower().replace("\N{LATIN SMALL LETTER LONG S}", "s")


def read_data(value: Any) -> bytes:
    """Parse 0x-prefixed hex. An empty string gives no bytes, as in geth."""
    if not isinstance(value, str):
        raise ValueError("non-string where hex data is expected")
    if not value:
        return b""
    if value[:2] not in ("0x", "0X"):
        raise ValueError("hex string without 0x prefix")
    digits = value[2:]
    try:
        data = bytes.fromhex(digits)
    except ValueError:
        if not _HEX.fullmatch(digits):
            raise ValueError("invalid hex string") from None
        raise ValueError("hex string of odd length") from None
    if 2 * len(data) != len(digits):  # fromhex skips white space
        raise ValueError("invalid hex string")
    return data


def read_quantity(value: Any, high: int = UINT256_MAX) -> int:
    """Parse a quantity of at most `high`, which the error message assumes to be 2**n - 1."""
    if not isinstance(value, str):
        raise ValueError("non-string where a hex quantity is expected")
    if value[:2] not in ("0x", "0X"):
        raise ValueError("hex string without 0x prefix" if value else "empty hex string")
    digits = value[2:]
    if not digits:
        raise ValueError('hex string "0x"')
    if len(digits) > 64 or not _HEX.fullmatch(digits):
        raise ValueError("hex number > 256 bits" if _HEX.fullmatch(digits) else "invalid hex string")
    if digits[0] == "0" and len(digits) > 1:
        raise ValueError("hex number with leading zero digits")
    number = int(digits, 16)
    if number > high:
        raise ValueError(f"hex number > {high.bit_length()} bits")
    return number


def read_sized(size: int, what: str) -> Callable[[Any], bytes]:
    """Return a parser of exactly `size` bytes. Its error names the value as `what`, and counts hex digits."""

    def read(value: Any) -> bytes:
        data = read_data(value)
        if len(data) != size:
            raise ValueError(f"hex string has length {2 * len(data)}, want {2 * size} for {what}")
        return data

    return read


read_address = read_sized(ADDRESS_BYTES, "an address")
read_hash = read_sized(32, "a hash")


def read_field(value: Any) -> int:
    """Parse a quantity of a transaction object. An empty string is 0, as in geth."""
    return 0 if value == "" else read_quantity(value)


def read_count(value: Any) -> int:
    """Parse a quantity of at most 64 bits, or a plain number as geth does."""
    if isinstance(value, int) and not isinstance(value, bool):
        if not 0 <= value <= UINT64_MAX:
            raise ValueError("number out of range")
        return value
    return read_quantity(value, UINT64_MAX)


def read_block(value: Any) -> BlockRef:
    """Parse a block tag, number, hash or EIP-1898 object."""
    if type(value) is int and value >= 0:  # the development nodes Anvil and Hardhat accept plain numbers too
        value = hex(value)
    if isinstance(value, dict):
        return _read_block_object(value)
    if isinstance(value, str):
        if value in TAGS:
            return BlockRef(tag=value)
        if len(value) == 66:  # "0x" and 32 bytes
            return BlockRef(hash=read_hash(value))
    return BlockRef(number=read_quantity(value, UINT64_MAX))


def _read_block_object(value: dict[str, Any]) -> BlockRef:
    fields = read_object(value, ("blockHash", "blockNumber", "requireCanonical"))
    number, block_hash = fields.get("blockNumber"), fields.get("blockHash")
    if block_hash is not None and number is not None:
        raise ValueError("cannot specify both BlockHash and BlockNumber, choose one or the other")
    if number is not None:
        return BlockRef(tag=number) if number in TAGS else BlockRef(number=read_quantity(number, UINT64_MAX))
    if block_hash is None:
        raise ValueError("invalid arguments; neither block nor hash specified")
    canonical = fields.get("requireCanonical", False)
    if not isinstance(canonical, bool):
        raise ValueError("requireCanonical is not a boolean")
    return BlockRef(hash=read_hash(block_hash), canonical=canonical)


def read_boolean(value: Any) -> bool:
    """Parse a JSON boolean."""
    if not isinstance(value, bool):
        raise ValueError("not a boolean")
    return value


def read_text(value: Any) -> str:
    """Parse a JSON string."""
    if not isinstance(value, str):
        raise ValueError("not a string")
    return value


def read_percentiles(value: Any) -> tuple[float, ...]:
    """Parse at most 100 ascending numbers from 0 to 100."""
    if not isinstance(value, list) or any(isinstance(p, bool) or not isinstance(p, (int, float)) for p in value):
        raise ValueError("not an array of numbers")
    if len(value) > 100:
        raise ValueError("over the query limit 100")
    if any(not 0 <= p <= 100 for p in value) or sorted(value) != value:
        raise ValueError("reward percentiles must be ascending, from 0 to 100")
    return tuple(float(p) for p in value)


def read_list(read: Callable[[Any], Any], max_items: int) -> Callable[[Any], list[Any]]:
    """Return a parser of an array of up to `max_items` items."""

    def read_all(value: Any) -> list[Any]:
        if not isinstance(value, list):
            raise ValueError("not an array")
        if len(value) > max_items:
            raise ValueError(f"{len(value)} items, at most {max_items}")
        return [read(item) for item in value]

    return read_all


# The scalar fields of a transaction object (a *call*), as `eth_call` takes it. `read_call` parses the three arrays.
_CALL_READERS: dict[str, Callable[[Any], Any]] = {
    "from": read_address,
    "to": read_address,
    "gas": read_field,
    "gasPrice": read_field,
    "maxFeePerGas": read_field,
    "maxPriorityFeePerGas": read_field,
    "maxFeePerBlobGas": read_field,
    "value": read_field,
    "nonce": read_field,
    "data": read_data,
    "input": read_data,
    "chainId": read_field,
}
_CALL_KEYS = frozenset((*_CALL_READERS, "accessList", "blobVersionedHashes", "authorizationList"))


def read_call(value: Any) -> dict[str, Any]:
    """Parse a transaction object. Null and unknown fields are dropped as in geth; `data` becomes `input`."""
    value = read_object(value, _CALL_KEYS)
    call: dict[str, Any] = {}
    for name, read in _CALL_READERS.items():
        if value.get(name) is not None:
            try:
                call[name] = read(value[name])
            except ValueError as error:
                raise ValueError(f"{name}: {error}") from None
    if "data" in call:  # the older name of `input`
        data = call.pop("data")
        if call.setdefault("input", data) != data:
            raise ValueError('both "data" and "input" are set and not equal. Please use "input"')
    if "gasPrice" in call and ("maxFeePerGas" in call or "maxPriorityFeePerGas" in call):
        raise ValueError("both gasPrice and (maxFeePerGas or maxPriorityFeePerGas) specified")
    if value.get("accessList") is not None:
        call["accessList"] = _read_access_list(value["accessList"])
    if value.get("blobVersionedHashes") is not None:
        call["blobVersionedHashes"] = tuple(read_list(read_hash, BLOBS_MAX)(value["blobVersionedHashes"]))
    if value.get("authorizationList") is not None:
        call["authorizationList"] = _read_authorizations(value["authorizationList"])
    return call


def _read_access_list(value: Any) -> tuple[tuple[bytes, tuple[bytes, ...]], ...]:
    if not isinstance(value, list):
        raise ValueError("accessList: not an array")
    entries = []  # (address, storage slots), as in EIP-2930
    for item in value:
        fields = read_object(item, ("address", "storageKeys")) if isinstance(item, dict) else {}
        if not isinstance(fields.get("storageKeys"), list):
            raise ValueError("accessList: not an array of {address, storageKeys}")
        slots = tuple(read_hash(slot) for slot in fields["storageKeys"])
        entries.append((read_address(fields.get("address")), slots))
    return tuple(entries)


def _read_authorizations(value: Any) -> tuple[SignedAuthorization, ...]:
    if not isinstance(value, list) or not all(isinstance(item, dict) for item in value):
        raise ValueError("authorizationList: not an array of {chainId, address, nonce, yParity, r, s}")
    # An authorization (EIP-7702) delegates an account to a contract's code. Keep `SignedAuthorization`'s field order.
    numbers = ("nonce", "yParity", "r", "s")
    items = (read_object(item, ("chainId", "address", *numbers)) for item in value)
    return tuple(
        SignedAuthorization(
            read_quantity(item.get("chainId")),
            read_address(item.get("address")),
            *(read_quantity(item.get(name)) for name in numbers),
        )
        for item in items
    )


# Example values for the reference page.
_ADDRESS = "0x8ba1f109551bd432803012645ac136ddd64dba72"
_HASH = "0x" + "c1" * 32

DATA = Kind("data", "Bytes in hex: two digits a byte after 0x.", read_data, "0x68656c6c6f")
ADDRESS = Kind("address", "20 bytes in hex, in any case.", read_address, _ADDRESS)
HASH = Kind("hash", "32 bytes in hex.", read_hash, _HASH)
QUANTITY = Kind("quantity", "An integer in hex: no leading zeros, zero is 0x0.", read_quantity, "0x1")
COUNT = Kind("count", "A quantity below 2^64, or a plain JSON number.", read_count, "0x4")
INDEX = Kind("index", "A quantity below 2^64, counted from 0.", lambda v: read_quantity(v, UINT64_MAX), "0x0")
BLOCK = Kind(
    "block",
    "A number (quantity), a block hash, one of the tags `latest`, `safe`, `finalized`, `earliest` and `pending` (the "
    "next block, built from the mempool), or an object "
    '`{"blockNumber": …}` or `{"blockHash": …, "requireCanonical": …}` (EIP-1898).',
    read_block,
    "latest",
)
# The parser is the same, but the pending block is built only for parameters whose kind is BLOCK.
KNOWN_BLOCK = Kind("known block", "As `block`, but `pending` is the same as `latest`.", read_block, "latest")
BOOLEAN = Kind("boolean", "`true` or `false`.", read_boolean, True)
TEXT = Kind("text", "A JSON string.", read_text, "newHeads")
PERCENTILES = Kind("percentiles", "At most 100 ascending numbers from 0 to 100.", read_percentiles, [25, 75])
CALL = Kind(
    "call",
    "A transaction object: `from`, `to`, `gas`, `gasPrice` or `maxFeePerGas` and `maxPriorityFeePerGas`, `value`, "
    "`input` (or `data`), `accessList`, `authorizationList`, `blobVersionedHashes` and `maxFeePerBlobGas`; all are "
    "optional.",
    read_call,
    {"from": _ADDRESS, "to": "0x" + "11" * 20, "value": "0x0"},
)
