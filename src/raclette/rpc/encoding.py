"""Incremental JSON encoding of long responses, and a cache for immutable results.

RPC shares its event loop with consensus, so long responses are encoded and sent in small steps.
"""

import asyncio
import sys
from collections import OrderedDict
from collections.abc import Awaitable, Callable, Iterable, Iterator
from typing import Any, NamedTuple

import orjson

from raclette.primitives.units import KIBIBYTE
from raclette.rpc.errors import RESPONSE_TOO_LARGE, RpcError

# Bytes of an answer that are handed to the system at once.
PART_BYTES = 128 * KIBIBYTE
# Bytes of JSON that are encoded between two yields to the event loop: about 0.2 ms of work.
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
            chunk = view[start : start + PART_BYTES]
            if size + len(chunk) > PART_BYTES:
                yield b"".join(part)
                part, size = [], 0
            part.append(chunk)
            size += len(chunk)
    yield b"".join(part)


def encode_to_keep(value: Any) -> bytes:
    """Encode a value as JSON that will stay in memory for a while.

    Each result of orjson occupies at least 8 KiB, however short it is, so short results are copied to free that space.
    """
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
        encoded.append(orjson.Fragment(text))  # orjson later copies a fragment into the response unchanged
        if size - yielded_at >= TURN_BYTES:
            yielded_at = size
            await asyncio.sleep(0)
    return encoded


class ResultCache[V]:
    """An LRU cache of immutable values. Concurrent requests for one key compute it once."""

    def __init__(self, capacity: int, size_of: Callable[[V], int] = lambda value: 1) -> None:
        """Limit the total size to `capacity`; the most recent entry stays regardless."""
        self._capacity, self._size_of = capacity, size_of
        self._entries: OrderedDict[bytes, V] = OrderedDict()
        # The keys that are being computed. Each event is set when its computation ends, even by an error.
        self._in_progress: dict[bytes, asyncio.Event] = {}
        self._total_size = 0

    async def recall(self, key: bytes, compute: Callable[[], Awaitable[V]]) -> V:
        """Return the value cached under `key`, or compute it with `compute`."""
        while key not in self._entries and key in self._in_progress:
            await self._in_progress[key].wait()
        if key in self._entries:
            self._entries.move_to_end(key)
            return self._entries[key]
        done = self._in_progress[key] = asyncio.Event()
        try:
            value = await compute()
            self._store(key, value)
            return value
        finally:
            del self._in_progress[key]
            done.set()

    def _store(self, key: bytes, value: V) -> None:
        self._entries[key] = value
        self._total_size += self._size_of(value)
        while self._total_size > self._capacity and len(self._entries) > 1:
            _, evicted = self._entries.popitem(last=False)
            self._total_size -= self._size_of(evicted)
