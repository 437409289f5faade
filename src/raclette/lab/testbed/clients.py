"""A scenario's clients for real nodes, with the simulator's transactions, times and retries."""

import asyncio
from collections.abc import Sequence
from contextlib import suppress

from raclette.deploy.local_network import LocalNode
from raclette.lab.testbed.observe import RunObserver
from raclette.primitives.hashing import keccak256
from raclette.primitives.units import SECOND
from raclette.sim.record import NEVER, TransactionTimes
from raclette.wallet.client import RpcError, Unreachable

# A node that does not answer a submission within this is passed over, as a client would do.
SUBMIT_TIMEOUT_S = 2.0


class Clients:
    """Clients that send `raws` round-robin at `times` (ns), retrying at the next node every `patience` ns.

    `raws` are signed, encoded transactions. The `observer` watches the nodes: its `now` is the time since the run's
    start, and its `executed` maps a transaction's hash to the time when it was first seen in a block.
    """

    def __init__(
        self,
        nodes: Sequence[LocalNode],
        raws: Sequence[bytes],
        times: Sequence[int],
        patience: int,
        observer: RunObserver,
    ) -> None:
        self.hashes = ["0x" + keccak256(raw).hex() for raw in raws]
        self.refused: dict[str, int] = {}  # number of rejected submissions by error text
        self._nodes = nodes
        self._raws = raws
        self._times = times
        self._retry_after_ns = patience
        self._observer = observer
        self._submitted_at = [NEVER] * len(raws)  # time of each transaction's first submission

    async def run(self) -> None:
        """Submit until everything is executed; cancelled when the run times out."""
        await asyncio.gather(*(self._submit_until_executed(index) for index in range(len(self._raws))))

    @property
    def waiting(self) -> int:
        """Number of transactions that no node has executed."""
        return sum(1 for transaction_hash in self.hashes if transaction_hash not in self._observer.executed)

    def transaction_times(self) -> list[TransactionTimes]:
        """Return submission and execution times for the run's record."""
        pairs = zip(self._submitted_at, self.hashes, strict=True)
        return [
            TransactionTimes(sent, self._observer.executed.get(transaction_hash, NEVER))
            for sent, transaction_hash in pairs
        ]

    async def _submit_until_executed(self, index: int) -> None:
        await asyncio.sleep(max(0, self._times[index] - self._observer.now) / SECOND)
        attempt = index  # so that consecutive transactions start at different nodes
        while self.hashes[index] not in self._observer.executed:
            if self._submitted_at[index] == NEVER:
                self._submitted_at[index] = self._observer.now
            await self._submit(self._nodes[attempt % len(self._nodes)], self._raws[index])
            attempt += 1
            retry_at = self._observer.now + self._retry_after_ns
            while self._observer.now < retry_at and self.hashes[index] not in self._observer.executed:
                await asyncio.sleep(0.02)

    async def _submit(self, node: LocalNode, raw: bytes) -> None:
        with suppress(Unreachable, TimeoutError):
            try:
                await asyncio.wait_for(node.client.call("eth_sendRawTransaction", "0x" + raw.hex()), SUBMIT_TIMEOUT_S)
            except RpcError as error:
                self.refused[str(error)] = self.refused.get(str(error), 0) + 1
