"""Incremental JSON encoding of long responses, and a cache for immutable results."""

import asyncio
import sys
from collections import OrderedDict
from collections.abc import Awaitable, Callable, Iterable, Iterator
from typing import Any, Generic, NamedTuple, TypeVar

import orjson

from raclette.primitives.units import KIBIBYTE
from raclette.rpc.errors import RESPONSE_TOO_LARGE, RpcError

V = TypeVar("V")
# Bytes of an answer that are handed to the system at once.
PART_BYTES = 128 * KIBIBYTE
# Bytes of JSON that are encoded between two yields: a fifth of a millisecond.
TURN_BYTES = 16 * KIBIBYTE


class Json(NamedTuple):
    """A result that is JSON text already."""

    text: bytes


def in_parts(pieces: Iterable[bytes]) -> Iterator[bytes]:
    """Yield the bytes in one or more parts of at most PART_BYTES, so a long response is never copied whole."""
    part: list[bytes | memoryview] = []
    size = 0
    for piece in pieces:
        view = memoryview(piece)
        for start in range(0, len(piece), PART_BYTES):
            cut = view[start : start + PART_BYTES]
            if size + len(cut) > PART_BYTES:
                yield b"".join(part)
                part, size = [], 0
            part.append(cut)
            size += len(cut)
    yield b"".join(part)


def encode_to_keep(value: Any) -> bytes:
    """Encode a value as JSON without spare memory. Each result of orjson holds at least 8 KiB, however short it is."""
    text = orjson.dumps(value)
    return bytes(memoryview(text)) if len(text) < PART_BYTES else text


async def encode_each(items: Iterable[Any], bytes_max: int = sys.maxsize) -> list[orjson.Fragment]:
    """Encode each item as JSON (bytes are JSON already), yielding in between. Raises RpcError above `bytes_max`."""
    encoded = []
    size = yielded_at = 0
    for item in items:
        text = item if type(item) is bytes else encode_to_keep(item)
        size += len(text)
        if size > bytes_max:
            raise RpcError(RESPONSE_TOO_LARGE, "response too large")
        encoded.append(orjson.Fragment(text))
        if size - yielded_at >= TURN_BYTES:
            yielded_at = size
            await asyncio.sleep(0)
    return encoded


class ResultCache(Generic[V]):
    """An LRU cache of immutable values. Concurrent requests for one key compute it once."""

    def __init__(self, room: int, size_of: Callable[[V], int] = lambda value: 1) -> None:
        """Limit the total size to `room`; the most recent entry stays regardless."""
        self._room, self._size_of = room, size_of
        self._kept: OrderedDict[bytes, V] = OrderedDict()
        self._in_work: dict[bytes, asyncio.Event] = {}
        self._used = 0

    async def recall(self, key: bytes, make: Callable[[], Awaitable[V]]) -> V:
        """Return the value cached under `key`, or compute it with `make`."""
        while key not in self._kept and key in self._in_work:
            await self._in_work[key].wait()
        if key in self._kept:
            self._kept.move_to_end(key)
            return self._kept[key]
        done = self._in_work[key] = asyncio.Event()
        try:
            value = await make()
            self._keep(key, value)
            return value
        finally:
            del self._in_work[key]
            done.set()

    def _keep(self, key: bytes, value: V) -> None:
        self._kept[key] = value
        self._used += self._size_of(value)
        while self._used > self._room and len(self._kept) > 1:
            self._used -= self._size_of(self._kept.popitem(last=False)[1])
