"""Cached answers to ledger queries about secret elections, which many voters' pages ask at the same time."""

import asyncio
from typing import Any

from raclette.primitives.hashing import sha256
from raclette.primitives.units import KIBIBYTE, MEBIBYTE
from raclette.rpc.encoding import Json, ResultCache, encode_to_keep
from raclette.rpc.lookup import require_header
from raclette.rpc.methods.raclette import query
from raclette.rpc.methods.state import ask_ledger
from raclette.rpc.parameter_types import BlockRef
from raclette.rpc.table import Context

# The queries whose answers are the same for every visitor.
SHARED = frozenset({"secret_election", "secret_ceremony", "secret_trace", "secret_voters"})
CACHE_BYTES = 4 * MEBIBYTE


class ElectionQueries:
    """A cache of encoded answers for one chain."""

    def __init__(self) -> None:
        # Each entry counts as 1 KiB more than its length, so that the cache cannot hold too many short answers.
        self._answers: ResultCache[bytes] = ResultCache(CACHE_BYTES, lambda text: KIBIBYTE + len(text))

    async def query(self, context: Context, path: str, arguments: list[Any], ref: BlockRef) -> Any:
        """Answer `raclette_query`; the queries in SHARED run only once for each final block."""
        if path not in SHARED:
            return await query(context, path, arguments, ref)
        header = require_header(context.view, ref)
        if header.number > context.view.finalized.number:
            return await query(context, path, arguments, ref)

        async def read() -> bytes:
            return encode_to_keep(await query(context, path, arguments, BlockRef(hash=header.hash)))

        return Json(await self._answers.recall(_cache_key(header.hash, path, arguments), read))

    async def weights(self, context: Context, name: str) -> Json | None:
        """List the weights of a secret election's voters in the last final block; null for an unknown election."""
        state = (await context.lookup.snapshot(context.view, context.view.finalized)).state
        status = ask_ledger(context, "secret_election", [name], state)
        if status is None:
            return None

        async def read() -> bytes:
            weights: list[int] = []
            while page := ask_ledger(context, "secret_voters", [name, len(weights)], state)["entries"]:
                weights += (voter["weight"] for voter in page)
                await asyncio.sleep(0)
            return encode_to_keep(weights)

        # Only invitations and removals change the weights, so their counts are the cache key instead of the block.
        return Json(await self._answers.recall(_cache_key(name, status["voters"], status.get("removed")), read))


def _cache_key(*parts: object) -> bytes:
    return sha256(repr(parts).encode())
