"""The `Precompile` type, and helpers for its gas and input.

A precompile is a contract at a fixed address that the node implements itself, without EVM code.
"""

from collections.abc import Callable
from typing import NamedTuple


class Precompile(NamedTuple):
    """Two functions of a call's input data, which give its price and its output.

    `gas` runs before any payment, so it must be fast for any input. `run` is called after payment, and returns None on
    failure.
    """

    gas: Callable[[bytes], int]
    run: Callable[[bytes], bytes | None]


def fixed_gas(price: int) -> Callable[[bytes], int]:
    """Build a gas function with a constant price."""
    return lambda _: price


def read_words(data: bytes, count: int) -> list[int]:
    """Return the first `count` 32-byte words as big-endian integers. Short data is padded with zeros on the right."""
    data = data[: 32 * count].ljust(32 * count, b"\0")
    return [int.from_bytes(data[at : at + 32]) for at in range(0, len(data), 32)]
