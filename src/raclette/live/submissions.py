"""Transactions of this process's own clients, on their way to the node."""

import asyncio
import time
from collections.abc import Callable, Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor

import structlog

from raclette.chain.ledger import Transaction
from raclette.chain.sender_recovery import foreseen
from raclette.live.effects import EffectQueue
from raclette.node.host import HostEffect
from raclette.primitives.errors import Refused
from raclette.primitives.secp256k1 import SIGNATURES_MAX

_log = structlog.get_logger(room="host")

# Transactions of one client that are worked on before another client's get their turn: some 10 ms for the thread.
JOB_TRANSACTIONS = 256
# Seconds of processor time on the loop that clients' transactions may take in one go. Many at a time make large blocks,
# which cost less for each; consensus waits no longer than this.
INTAKE_S = 0.02
# Transactions that are decoded between two looks at the clock, which costs as much as some of the work.
LOOKS_AT_CLOCK = 8


class Submissions:
    """Decodes (35 us each where many come together, 75 for one alone), hands over, and answers when what the node did
    in consequence has been carried out, its `Flush` included: what a client was told "yes" about is on disk."""

    def __init__(
        self,
        decode: Callable[[bytes], Transaction],
        submit: Callable[[Sequence[Transaction]], list[Refused | None]],
        effects: EffectQueue[HostEffect],
        has_failed: Callable[[], bool],
        *,
        threaded: bool,
    ) -> None:
        """`submit` gives transactions to the node, and tells why each was refused, or None."""
        self._decode = decode
        self._submit = submit
        self._effects = effects
        self._has_failed = has_failed
        self._decoder = ThreadPoolExecutor(1, "decode") if threaded else None
        self._intake = asyncio.Lock()
        # Single transactions that nobody has looked at, and who waits for an answer.
        self._arrived: list[tuple[bytes, asyncio.Future[bytes | Refused]]] = []

    async def one(self, raw: bytes) -> bytes:
        """The transaction's hash. Raises Refused. What several clients send at the same time goes on together."""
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
        """Those of this turn of the loop; if they are many, the rest in the next."""
        arrived, self._arrived = self._arrived[:SIGNATURES_MAX], self._arrived[SIGNATURES_MAX:]
        if self._arrived:
            asyncio.get_running_loop().call_soon(self._take_arrived)
        decoded, answers = list[Transaction | Refused](), list[asyncio.Future[bytes | Refused]]()
        for raw, (_, answer) in zip(foreseen([raw for raw, _ in arrived]), arrived, strict=True):
            try:
                decoded.append(self._decode_one(raw))
                answers.append(answer)
            except Exception as error:  # a ledger's own fault, which is nobody else's affair
                _settle(answer, error)
        results: Sequence[bytes | Exception]
        try:
            results = self._hand_over(decoded)
        except Exception as error:  # of the node: all of them are told
            results = [error] * len(answers)
        for answer, result in zip(answers, results, strict=True):
            _settle(answer, result)

    async def many(self, raws: Sequence[bytes]) -> list[bytes | Refused]:
        """Hash or refusal of each, in order."""
        results: list[bytes | Refused] = []
        for start in range(0, len(raws), JOB_TRANSACTIONS):
            # In a task of its own: who asks may be held to a budget of time that is meant for questions.
            results += await asyncio.create_task(self._take_in(raws[start : start + JOB_TRANSACTIONS]))
        await self._settled()
        return results

    async def _take_in(self, raws: Sequence[bytes]) -> list[bytes | Refused]:
        decoded: Iterable[Transaction | Refused] = map(self._decode_any, foreseen(raws))
        if self._decoder is not None:
            decoded = await asyncio.get_running_loop().run_in_executor(self._decoder, list, decoded)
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
        """Decode nothing more."""
        if self._decoder is not None:
            self._decoder.shutdown(wait=False, cancel_futures=True)

    def _decode_one(self, raw: bytes) -> Transaction | Refused:
        try:
            return self._decode(raw)
        except Refused as refusal:
            return refusal

    def _decode_any(self, raw: bytes) -> Transaction | Refused:
        """A ledger's own fault is nobody else's affair: the others are taken."""
        try:
            return self._decode_one(raw)
        except Exception:
            _log.exception("ledger-failed", transaction=raw[:64].hex())
            return Refused("ledger-failed", "the ledger has a fault, which the node's log names")

    def _hand_over(self, decoded: Sequence[Transaction | Refused]) -> list[bytes | Refused]:
        """Those that could be decoded, all at once; hash or refusal of each."""
        refusals = iter(self._submit([one for one in decoded if not isinstance(one, Refused)]))
        return [one if isinstance(one, Refused) else next(refusals) or one.hash for one in decoded]

    async def _settled(self) -> None:
        """Raises Refused if the node fails before its effects are out: nothing waits any more then, either."""
        if not len(self._effects) and not self._has_failed():
            return
        try:
            await self._effects.mark()
        except asyncio.CancelledError:
            if not self._has_failed():
                raise
            raise Refused("node-failed", "the node has stopped") from None


def _settle(answer: "asyncio.Future[bytes | Refused]", result: bytes | Exception) -> None:
    """Unless its client has gone."""
    if answer.done():
        return
    if isinstance(result, bytes | Refused):
        answer.set_result(result)
    else:
        answer.set_exception(result)
