"""Checks and converts the arguments that a test passes to a `Chain` or a contract, and the results that it gets.

Addresses may be text, accounts or contracts; bytes may be 0x text; integers may be of any numeric type.
"""

import sys
from collections.abc import Callable, Mapping
from decimal import Decimal
from numbers import Real
from typing import Any

from raclette.chain.genesis import GAS_LIMIT_MIN, UINT64_MAX, UINT256_MAX
from raclette.chain.header import ADDRESS_BYTES
from raclette.chain.transaction import CHAIN_ID_MAX
from raclette.dev.parameter_types import TIME_MAX
from raclette.ledgers.evm.abi.types import split_types
from raclette.ledgers.evm.ledger import GAS_LIMIT_MAX
from raclette.primitives.errors import ConfigError, DecodeError, Misuse
from raclette.primitives.keys import parse_address
from raclette.primitives.spelling import parse_hex
from raclette.primitives.units import ETHER

# Converts one value that is neither an array nor a tuple, given its ABI type.
Leaf = Callable[[str, Any], Any]

# Least and greatest value of each number, by its name in error messages.
_RANGES = {
    **dict.fromkeys(("balance", "value", "slot", "word"), (0, UINT256_MAX)),
    **dict.fromkeys(("gas", "block"), (0, UINT64_MAX)),
    **dict.fromkeys(("time", "timestamp"), (0, TIME_MAX)),
    "nonce": (0, UINT64_MAX - 1),
    "blocks": (0, 10_000_000),  # each block's header stays in memory
    "accounts": (1, 100_000),
    "ether": (0, UINT256_MAX // ETHER),
    "chain_id": (1, CHAIN_ID_MAX),
    "gas_limit": (GAS_LIMIT_MIN, GAS_LIMIT_MAX),
}
# Above this, a float cannot hold every integer.
_FLOAT_EXACT_MAX = 2**53


def checked_int(name: str, value: Any) -> int:
    """Return `value` as an int. Raises ConfigError unless it is a whole number within `_RANGES[name]`."""
    minimum, maximum = _RANGES[name]
    number = _exact_integer(value)
    if number is None or not minimum <= number <= maximum:
        is_rounded = number is None and isinstance(value, float) and value.is_integer()
        cause = ", a float that may be rounded" if is_rounded else ""
        shown = "2**256 - 1" if maximum == UINT256_MAX else f"{maximum:,}"
        raise ConfigError(f"{name} is {value!r:.90}{cause}; accepted: a whole number from {minimum:,} to {shown}")
    return number


def optional_checked_int(name: str, value: Any) -> int | None:
    """Return None for None, else as `checked_int`."""
    return None if value is None else checked_int(name, value)


def _exact_integer(value: Any) -> int | None:
    """Return the integer that a number stands for; None for fractions, rounded floats and other types."""
    if isinstance(value, bool) or not isinstance(value, (int, Real, Decimal)):
        return None
    if isinstance(value, float) and abs(value) > _FLOAT_EXACT_MAX:
        # Read a large float as it was written: 1e23 means 10**23, not the nearest float. Reject one with more digits
        # than a float holds reliably, such as 1.1 * 10**18, whose last digit is a rounding error.
        value = Decimal(repr(float(value))).normalize()
        if len(value.as_tuple().digits) > sys.float_info.dig:
            return None
    try:
        number = int(value)
    except ValueError, OverflowError:  # NaN, infinity
        return None
    return number if number == value else None


def to_data(name: str, value: Any) -> bytes:
    """Return bytes, or hexadecimal text, as bytes. Raises Misuse."""
    if isinstance(value, (bytes, bytearray, memoryview)):
        return bytes(value)
    if not isinstance(value, str):
        raise Misuse(f"{name} is {value!r:.90}; accepted: bytes, or 0x text")
    try:
        return parse_hex(value)
    except ValueError as error:
        raise Misuse(f"{name}: {error}") from None


def account_changes(changes: Mapping[str, Any]) -> dict[str, Any]:
    """Return the checked arguments of `DevChain.edit`, without those that are None. Raises Misuse."""
    checked: dict[str, Any] = {}
    for name, value in changes.items():
        if value is None:
            continue
        if name in ("balance", "nonce"):
            checked[name] = checked_int(name, value)
        elif name == "code":
            checked[name] = to_data(name, value)
        elif name == "storage" and isinstance(value, Mapping):
            checked[name] = {checked_int("slot", slot): checked_int("word", word) for slot, word in value.items()}
        else:
            raise Misuse(f"{name} is {value!r:.90}; accepted: balance, nonce, code, and storage as {{slot: value}}")
    return checked


def address_bytes(value: Any) -> bytes:
    """Return an address as bytes. Raises Misuse."""
    if hasattr(value, "__bytes__"):
        address = bytes(value)
        if len(address) != ADDRESS_BYTES:
            raise Misuse(f"{value!r:.90} is not an address: it has {len(address)} bytes, not {ADDRESS_BYTES}")
        return address
    try:
        return parse_address(value)
    except (DecodeError, TypeError, AttributeError) as error:
        raise Misuse(f"{value!r} is not an address: {error}") from None


def to_abi(abi_type: str, value: Any) -> Any:
    """Convert a test's argument to an ABI value."""
    return _map_leaves(abi_type, value, _leaf_to_abi)


def from_abi(abi_type: str, value: Any, account: Callable[[bytes], Any]) -> Any:
    """Convert an ABI value to a test's result; `account` wraps addresses."""
    return _map_leaves(abi_type, value, lambda leaf_type, item: account(item) if leaf_type == "address" else item)


def _leaf_to_abi(abi_type: str, value: Any) -> Any:
    if abi_type == "address":
        return address_bytes(value)
    if abi_type.startswith(("uint", "int")) and (number := _exact_integer(value)) is not None:
        return number
    if abi_type.startswith("bytes") and isinstance(value, str):
        try:
            return parse_hex(value)
        except ValueError as error:
            raise Misuse(f"{value!r} is not a valid {abi_type}: {error}") from None
    return value


def _map_leaves(abi_type: str, value: Any, leaf: Leaf) -> Any:
    """Apply `leaf` to each nested value. Values of the wrong shape are left for the encoder to reject."""
    if not isinstance(value, (list, tuple)):
        return leaf(abi_type, value)
    if abi_type.endswith("]"):
        return [_map_leaves(abi_type[: abi_type.rindex("[")], item, leaf) for item in value]
    parts = list(split_types(abi_type[1:-1])) if abi_type.startswith("(") else []
    if len(parts) != len(value):
        return value
    return tuple(_map_leaves(part, item, leaf) for part, item in zip(parts, value, strict=True))
