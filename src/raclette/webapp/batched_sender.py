"""Submission of a crowd's transactions in batches.

A sole validator makes a block at once from whatever it has, and a block costs about as much as a ballot's proof. Only
the pages' port batches: a phone hardly notices the pause, but a program that awaits each answer would be slowed.
"""

import asyncio

from raclette.primitives.errors import Refused
from raclette.rpc.backend import Backend
from raclette.rpc.errors import refusal
from raclette.rpc.http.admission import release_request_slot
from raclette.rpc.render import hex_data
from raclette.rpc.table import Context

# Least time between two batches. After a longer pause, a transaction does not wait.
INTERVAL_S = 0.2
# Further transactions keep their request's slot, so that one client cannot fill a batch, or the memory.
UNCOUNTED_MAX = 32


class BatchedSender:
    """Handler of `eth_sendRawTransaction`."""

    def __init__(self) -> None:
        self._raws: list[bytes] = []
        self._batch: asyncio.Task[list[bytes | Refused]] | None = None
        self._turn = asyncio.Lock()
        self._next_at = 0.0

    async def send(self, context: Context, raw: bytes) -> str:
        """Submit a transaction with the next batch, and return its hash once it is on disk. Raises RpcError."""
        place = len(self._raws)
        self._raws.append(raw)
        if self._batch is None:
            self._batch = asyncio.create_task(self._submit(context.backend))
        if place < UNCOUNTED_MAX:
            release_request_slot()
        outcome = (await asyncio.shield(self._batch))[place]  # a client that leaves must not cancel the others'
        if isinstance(outcome, Refused):
            raise refusal(outcome)
        return hex_data(outcome)

    async def _submit(self, backend: Backend) -> list[bytes | Refused]:
        loop = asyncio.get_running_loop()
        async with self._turn:
            await asyncio.sleep(self._next_at - loop.time())
            raws, self._raws, self._batch = self._raws, [], None
            self._next_at = loop.time() + INTERVAL_S
            try:
                return await backend.submit_many(raws)
            except Refused as refused:
                return [refused] * len(raws)
