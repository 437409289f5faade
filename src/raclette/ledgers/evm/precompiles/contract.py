"""The `Precompile` type, and helpers for its gas and input."""

from collections.abc import Callable
from typing import NamedTuple


class Precompile(NamedTuple):
    """A precompile. `gas` must be fast for any input; `run` is called after payment and returns None on failure."""

    gas: Callable[[bytes], int]
    run: Callable[[bytes], bytes | None]


def flat(price: int) -> Callable[[bytes], int]:
    """Build a gas function with a constant price."""
    return lambda _: price


def numbers(data: bytes, count: int) -> list[int]:
    """Return the first `count` words of the data, padded with zeros."""
    data = data[: 32 * count].ljust(32 * count, b"\0")
    return [int.from_bytes(data[at : at + 32]) for at in range(0, len(data), 32)]
