"""Submission of transactions in batches, for when many visitors send at once, as in an election.

A chain's only validator makes a block as soon as it has a transaction, and making a block costs about as much as
checking a ballot's proof. Batches spread that cost over many transactions. Only the wallet page's port uses them: a
person hardly notices the delay, but it would slow a program that waits for each answer.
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
# The server limits concurrent requests by slots. This many requests of a batch release their slot while they wait.
# Later ones keep it, so that one client cannot make a batch, and its memory, grow without bound.
UNCOUNTED_MAX = 32


class BatchedSender:
    """Handler of `eth_sendRawTransaction`."""

    def __init__(self) -> None:
        # The signed transactions of the next batch, and the task that will submit them.
        self._raws: list[bytes] = []
        self._batch: asyncio.Task[list[bytes | Refused]] | None = None
        self._submit_lock = asyncio.Lock()
        self._next_batch_at = 0.0

    async def send(self, context: Context, raw: bytes) -> str:
        """Submit a transaction with the next batch, and return its hash once it is on disk. Raises RpcError."""
        index = len(self._raws)
        self._raws.append(raw)
        if self._batch is None:
            self._batch = asyncio.create_task(self._submit(context.backend))
        if index < UNCOUNTED_MAX:
            release_request_slot()
        # The task is shared, so a client that disconnects must not cancel it.
        outcome = (await asyncio.shield(self._batch))[index]
        if isinstance(outcome, Refused):
            raise refusal(outcome)
        return hex_data(outcome)

    async def _submit(self, backend: Backend) -> list[bytes | Refused]:
        """Wait until the batch is due, and submit it. Return each transaction's hash or refusal, in order."""
        loop = asyncio.get_running_loop()
        async with self._submit_lock:
            await asyncio.sleep(self._next_batch_at - loop.time())
            raws, self._raws, self._batch = self._raws, [], None
            self._next_batch_at = loop.time() + INTERVAL_S
            try:
                return await backend.submit_many(raws)
            except Refused as refused:
                return [refused] * len(raws)
