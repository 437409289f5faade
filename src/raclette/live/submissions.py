"""Intake of local clients' transactions: decodes them in batches and submits them to the node."""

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

# Transactions of one client that are worked on before another client's get their turn: some 20 ms for the thread.
JOB_TRANSACTIONS = 256
# Single transactions that are decoded in one turn of the event loop, so that votes wait only milliseconds.
TURN_TRANSACTIONS = 64
# Seconds of processor time on the loop that clients' transactions may take in one go. Many at a time make large blocks,
# which cost less for each; consensus waits no longer than this.
INTAKE_S = 0.02
# Transactions decoded between two readings of the clock, which are not free.
LOOKS_AT_CLOCK = 8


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
        """Use `submit` to pass transactions to the node; it returns each one's refusal or None."""
        self._decode = decode
        self._slow = slow
        self._submit = submit
        self._effects = effects
        self._has_failed = has_failed
        self._decoder = ThreadPoolExecutor(1, "decode") if threaded else None
        self._intake = asyncio.Lock()
        # Queued single transactions, with the futures of their clients.
        self._arrived: list[tuple[bytes, asyncio.Future[bytes | Refused]]] = []

    async def one(self, raw: bytes) -> bytes:
        """Submit a transaction and return its hash. Raises Refused. Concurrent calls are batched."""
        loop = asyncio.get_running_loop()
        answer: asyncio.Future[bytes | Refused] = loop.create_future()
        self._arrived.append((raw, answer))
        if len(self._arrived) == 1:
            loop.call_soon(self._take_arrived)
        found = await answer
        if isinstance(found, Refused):
            raise found
        await self._settled()
        return found

    def _take_arrived(self) -> None:
        """Submit the transactions of this loop turn; leave any excess for the next."""
        arrived, self._arrived = self._arrived[:TURN_TRANSACTIONS], self._arrived[TURN_TRANSACTIONS:]
        if self._arrived:
            asyncio.get_running_loop().call_soon(self._take_arrived)
        decoded, answers = list[Transaction | Refused](), list[asyncio.Future[bytes | Refused]]()
        for raw, answer in arrived:
            try:
                decoded.append(self._decode_one(raw))
                answers.append(answer)
            except Exception as error:  # a ledger's bug fails only this transaction
                _settle(answer, error)
        if (task := self._check_slowly(decoded)) is None:
            self._answer(decoded, answers)
        else:
            task.add_done_callback(partial(self._answer, decoded, answers))

    def _check_slowly(self, decoded: Iterable[Transaction | Refused]) -> "asyncio.Task[float] | None":
        return None if self._slow is None else self._slow.start(one for one in decoded if not isinstance(one, Refused))

    def _answer(
        self, decoded: Sequence[Transaction | Refused], answers: Sequence["asyncio.Future[bytes | Refused]"], *_: object
    ) -> None:
        results: Sequence[bytes | Exception]
        try:
            results = self._hand_over(decoded)
        except Exception as error:  # a failure of the node: report it to every client
            results = [error] * len(answers)
        for answer, result in zip(answers, results, strict=True):
            _settle(answer, result)

    async def many(self, raws: Sequence[bytes]) -> list[bytes | Refused]:
        """Submit transactions in order; return each one's hash or refusal."""
        results: list[bytes | Refused] = []
        for start in range(0, len(raws), JOB_TRANSACTIONS):
            # In a separate task, since the caller may be held to a time budget meant for queries.
            results += await asyncio.create_task(self._take_in(raws[start : start + JOB_TRANSACTIONS]))
        await self._settled()
        return results

    async def _take_in(self, raws: Sequence[bytes]) -> list[bytes | Refused]:
        in_turn = self._decode.ahead(raws) if isinstance(self._decode, DecodeMemo) else raws
        decoded: Iterable[Transaction | Refused] = map(self._decode_any, in_turn)
        if self._decoder is not None:
            decoded = await asyncio.get_running_loop().run_in_executor(self._decoder, list, decoded)
        elif self._slow is not None:
            decoded = [one async for one in _in_turns(decoded)]
        if (task := self._check_slowly(decoded)) is not None:
            await asyncio.wait([task])
        results: list[bytes | Refused] = []
        async with self._intake:
            waiting: list[Transaction | Refused] = []
            began = time.thread_time()
            for one in decoded:
                waiting.append(one)
                if not len(waiting) % LOOKS_AT_CLOCK and time.thread_time() - began > INTAKE_S:
                    results += self._hand_over(waiting)
                    waiting.clear()
                    await asyncio.sleep(0)
                    began = time.thread_time()
            results += self._hand_over(waiting)
        return results

    def close(self) -> None:
        """Stop the decoder thread."""
        if self._decoder is not None:
            self._decoder.shutdown(wait=False, cancel_futures=True)

    def _decode_one(self, raw: bytes) -> Transaction | Refused:
        try:
            return self._decode(raw)
        except Refused as refusal:
            return refusal

    def _decode_any(self, raw: bytes) -> Transaction | Refused:
        """Decode a transaction; a ledger's bug becomes a refusal, so that the others are still accepted."""
        try:
            return self._decode_one(raw)
        except Exception:
            _log.exception("ledger-failed", transaction=raw[:64].hex())
            return Refused("ledger-failed", "the ledger has a fault, which the node's log names")

    def _hand_over(self, decoded: Sequence[Transaction | Refused]) -> list[bytes | Refused]:
        """Submit the decoded transactions at once; return each one's hash or refusal."""
        refusals = iter(self._submit([one for one in decoded if not isinstance(one, Refused)]))
        return [one if isinstance(one, Refused) else next(refusals) or one.hash for one in decoded]

    async def _settled(self) -> None:
        """Wait until the queued effects are done. Raises Refused if the node fails first."""
        if not len(self._effects) and not self._has_failed():
            return
        try:
            await self._effects.mark()
        except asyncio.CancelledError:
            if not self._has_failed():
                raise
            raise Refused("node-failed", "the node has stopped") from None


async def _in_turns(decoded: Iterable[Transaction | Refused]) -> AsyncIterator[Transaction | Refused]:
    """Decode on the loop, which does something else after every TURN_TRANSACTIONS."""
    for count, one in enumerate(decoded, 1):
        yield one
        if not count % TURN_TRANSACTIONS:
            await asyncio.sleep(0)


def _settle(answer: "asyncio.Future[bytes | Refused]", result: bytes | Exception) -> None:
    """Complete the future unless its client has gone."""
    if answer.done():
        return
    if isinstance(result, bytes | Refused):
        answer.set_result(result)
    else:
        answer.set_exception(result)
