"""Intake of local clients' transactions: decodes them in batches and submits them to the node.

Clients share the event loop with consensus. Batches make their transactions cheaper, but a long one would delay votes,
so the work is cut into short pieces. Each transaction takes four steps:

1. The ledger (the chain's application) decodes it.
2. Its slow checks, such as ballot proofs, run in a thread. This only fills the ledger's cache of their results.
3. The node admits it to the mempool or refuses it, and queues the I/O that follows from that, its *effects*.
4. The client waits until that queue is drained, including the `Flush` effect that syncs the database.

There are two independent paths. `submit` gathers many clients' single transactions into one batch per turn of the loop.
`submit_many` cuts one client's list into *jobs* by count, and each job into *slices* by CPU time. On both, a `Refused`
travels as a value in its transaction's place, so that results keep the order of the inputs.
"""

import asyncio
import time
from collections.abc import AsyncIterator, Callable, Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from raclette.chain.ledger import Transaction
from raclette.live.effects import EffectQueue
from raclette.live.logs import Logger
from raclette.live.slow_checks import SlowChecks
from raclette.node.decode_cache import DecodeMemo
from raclette.node.host import HostEffect
from raclette.primitives.errors import Refused

_log = Logger("host")

# Transactions of one client that are handled before another client's get their turn: about 20 ms of decoding.
JOB_TRANSACTIONS = 256
# Single transactions that are decoded in one turn of the event loop, so that votes wait only milliseconds.
TURN_TRANSACTIONS = 64
# CPU seconds for which a slice may occupy the loop, and so delay consensus. Longer slices make larger blocks, which
# cost less per transaction.
SLICE_SECONDS = 0.02
# Transactions decoded between two readings of the clock, which are not free.
CLOCK_CHECK_EVERY = 8


class Submissions:
    """Transaction intake.

    Answers only after the node's `Flush`, so an accepted transaction is on disk. Decoding takes about 75 us each.
    """

    def __init__(
        self,
        decode: Callable[[bytes], Transaction],
        submit: Callable[[Sequence[Transaction]], list[Refused | None]],
        effects: EffectQueue[HostEffect],
        has_failed: Callable[[], bool],
        *,
        threaded: bool,
        slow: SlowChecks | None = None,
    ) -> None:
        """Use `submit` to pass transactions to the node; it returns each one's refusal or None.

        `has_failed` tells whether the node has failed. With `threaded`, `submit_many` decodes in a thread. `slow`
        runs step 2, which is skipped if it is None.
        """
        self._decode = decode
        self._slow = slow
        self._submit_to_node = submit
        self._effects = effects
        self._has_failed = has_failed
        self._decode_thread = ThreadPoolExecutor(1, "decode") if threaded else None
        self._intake_lock = asyncio.Lock()  # lets only one job of `submit_many` submit its slices at a time
        # The queue of `submit`: each encoded transaction, with the future for its hash or refusal. While it is not
        # empty, one call of `_submit_arrived` is scheduled.
        self._arrived: list[tuple[bytes, asyncio.Future[bytes | Refused]]] = []

    async def submit(self, raw: bytes) -> bytes:
        """Submit a transaction and return its hash. Raises Refused. Concurrent calls are batched."""
        loop = asyncio.get_running_loop()
        answer: asyncio.Future[bytes | Refused] = loop.create_future()
        self._arrived.append((raw, answer))
        if len(self._arrived) == 1:  # the queue was empty
            loop.call_soon(self._submit_arrived)
        result = await answer
        if isinstance(result, Refused):
            raise result
        await self._await_durable()
        return result

    def _submit_arrived(self) -> None:
        """Submit the transactions of this loop turn; leave any excess for the next."""
        arrived, self._arrived = self._arrived[:TURN_TRANSACTIONS], self._arrived[TURN_TRANSACTIONS:]
        if self._arrived:
            asyncio.get_running_loop().call_soon(self._submit_arrived)
        decoded, answers = list[Transaction | Refused](), list[asyncio.Future[bytes | Refused]]()
        for raw, answer in arrived:
            try:
                decoded.append(self._decode_one(raw))
                answers.append(answer)
            except Exception as error:  # a ledger's bug is raised in this client's `submit` only
                _resolve(answer, error)
        if (task := self._start_slow_checks(decoded)) is None:
            self._submit_and_answer(decoded, answers)
        else:
            task.add_done_callback(partial(self._submit_and_answer, decoded, answers))

    def _start_slow_checks(self, decoded: Iterable[Transaction | Refused]) -> asyncio.Task[float] | None:
        """Start step 2; return None if there is nothing to wait for. The task's result, its CPU time, is unused."""
        return None if self._slow is None else self._slow.start(tx for tx in decoded if not isinstance(tx, Refused))

    def _submit_and_answer(
        self, decoded: Sequence[Transaction | Refused], answers: Sequence[asyncio.Future[bytes | Refused]], *_: object
    ) -> None:
        """Submit the transactions and complete their clients' futures. `_` takes the task of a done-callback."""
        results: Sequence[bytes | Exception]
        try:
            results = self._submit_decoded(decoded)
        except Exception as error:  # a failure of the node: report it to every client
            results = [error] * len(answers)
        for answer, result in zip(answers, results, strict=True):
            _resolve(answer, result)

    async def submit_many(self, raws: Sequence[bytes]) -> list[bytes | Refused]:
        """Submit transactions in order; return each one's hash or refusal."""
        results: list[bytes | Refused] = []
        for start in range(0, len(raws), JOB_TRANSACTIONS):
            # Use a separate task, since the RPC server may throttle the calling task by a time budget for queries.
            results += await asyncio.create_task(self._submit_job(raws[start : start + JOB_TRANSACTIONS]))
        await self._await_durable()
        return results

    async def _submit_job(self, raws: Sequence[bytes]) -> list[bytes | Refused]:
        """Decode, check and submit up to JOB_TRANSACTIONS transactions; return each one's hash or refusal."""
        # A `DecodeMemo` is a caching decoder. Its `ahead` yields `raws` unchanged, but first recovers their senders
        # from the signatures in groups.
        prepared = self._decode.ahead(raws) if isinstance(self._decode, DecodeMemo) else raws
        # `map` is lazy: without a thread or slow checks, decoding happens in the timed loop below.
        decoded: Iterable[Transaction | Refused] = map(self._decode_catching_bugs, prepared)
        if self._decode_thread is not None:
            decoded = await asyncio.get_running_loop().run_in_executor(self._decode_thread, list, decoded)
        elif self._slow is not None:
            # The slow checks and the loop below both iterate over the transactions, so they must be in a list.
            decoded = [tx async for tx in _decode_in_slices(decoded)]
        if (task := self._start_slow_checks(decoded)) is not None:
            await asyncio.wait([task])  # unlike `await task`, neither raises its error nor passes on cancellation
        results: list[bytes | Refused] = []
        async with self._intake_lock:
            batch: list[Transaction | Refused] = []  # the current slice
            began = time.thread_time()
            for tx in decoded:
                batch.append(tx)
                if not len(batch) % CLOCK_CHECK_EVERY and time.thread_time() - began > SLICE_SECONDS:
                    results += self._submit_decoded(batch)
                    batch.clear()
                    await asyncio.sleep(0)  # lets consensus run; other jobs still wait for the lock
                    began = time.thread_time()
            results += self._submit_decoded(batch)
        return results

    def close(self) -> None:
        """Stop the decoder thread."""
        if self._decode_thread is not None:
            self._decode_thread.shutdown(wait=False, cancel_futures=True)

    def _decode_one(self, raw: bytes) -> Transaction | Refused:
        try:
            return self._decode(raw)
        except Refused as refusal:
            return refusal

    def _decode_catching_bugs(self, raw: bytes) -> Transaction | Refused:
        """Decode a transaction; a ledger's bug becomes a refusal, so that the others are still accepted."""
        try:
            return self._decode_one(raw)
        except Exception:
            _log.exception("ledger-failed", transaction=raw[:64].hex())
            return Refused("ledger-failed", "a bug in the ledger's code raised an error; see the node's log")

    def _submit_decoded(self, decoded: Sequence[Transaction | Refused]) -> list[bytes | Refused]:
        """Submit the decoded transactions at once; return each one's hash or refusal."""
        refusals = iter(self._submit_to_node([tx for tx in decoded if not isinstance(tx, Refused)]))
        # `refusals` has one item for each transaction that was decoded: its refusal, or None if it was accepted.
        return [tx if isinstance(tx, Refused) else next(refusals) or tx.hash for tx in decoded]

    async def _await_durable(self) -> None:
        """Wait until the queued effects are done. Raises Refused if the node fails first."""
        if not len(self._effects) and not self._has_failed():
            return
        try:
            await self._effects.drained()  # the queue cancels this future if it fails
        except asyncio.CancelledError:
            if not self._has_failed():  # an ordinary cancellation, such as that of the client's task
                raise
            raise Refused("node-failed", "the node has stopped") from None


async def _decode_in_slices(decoded: Iterable[Transaction | Refused]) -> AsyncIterator[Transaction | Refused]:
    """Consume the lazily decoding iterator, and yield to the event loop after every TURN_TRANSACTIONS."""
    for count, tx in enumerate(decoded, 1):
        yield tx
        if not count % TURN_TRANSACTIONS:
            await asyncio.sleep(0)


def _resolve(answer: asyncio.Future[bytes | Refused], result: bytes | Exception) -> None:
    """Complete the future unless its client has cancelled it. Only errors other than Refused become exceptions."""
    if answer.done():
        return
    if isinstance(result, bytes | Refused):
        answer.set_result(result)
    else:
        answer.set_exception(result)
