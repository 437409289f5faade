"""Conversion between test values and ABI values: addresses may be text, accounts or contracts, bytes 0x text."""

from collections.abc import Callable
from typing import Any

from raclette.ledgers.evm.abi.types import split_types
from raclette.primitives.errors import DecodeError, Misuse
from raclette.primitives.keys import parse_address
from raclette.primitives.spelling import parse_hex

Leaf = Callable[[str, Any], Any]


def to_bytes(value: Any) -> bytes:
    """Return an address as bytes. Raises Misuse."""
    if isinstance(value, bytes):
        return value
    if hasattr(value, "__bytes__"):
        return bytes(value)
    try:
        return parse_address(value)
    except (DecodeError, TypeError, AttributeError) as wrong:
        raise Misuse(f"{value!r} is not an address: {wrong}") from None


def given(kind: str, value: Any) -> Any:
    """Convert a test's argument to an ABI value."""
    return _each(kind, value, _give)


def received(kind: str, value: Any, account: Callable[[bytes], Any]) -> Any:
    """Convert an ABI value to a test's result; `account` wraps addresses."""
    return _each(kind, value, lambda leaf, found: account(found) if leaf == "address" else found)


def _give(kind: str, value: Any) -> Any:
    if kind == "address":
        return to_bytes(value)
    if kind.startswith("bytes") and isinstance(value, str):
        try:
            return parse_hex(value)
        except ValueError as wrong:
            raise Misuse(f"{value!r} is no {kind}: {wrong}") from None
    return value


def _each(kind: str, value: Any, leaf: Leaf) -> Any:
    """Apply `leaf` to each nested value. Values of the wrong shape are left for the encoder to reject."""
    if not isinstance(value, (list, tuple)):
        return leaf(kind, value)
    if kind.endswith("]"):
        return [_each(kind[: kind.rindex("[")], item, leaf) for item in value]
    parts = list(split_types(kind[1:-1])) if kind.startswith("(") else []
    if len(parts) != len(value):
        return value
    return tuple(_each(part, item, leaf) for part, item in zip(parts, value, strict=True))
