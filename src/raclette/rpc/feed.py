"""Fan-out of host notices to subscribers; each notification is encoded once."""

import asyncio
import logging
from collections.abc import Callable, Sequence
from typing import Any

import orjson

from raclette.chain.header import ZERO_BLOOM, Header
from raclette.node.host import Accepted, NewHead, Notice
from raclette.rpc.backend import Backend, NoticeStream
from raclette.rpc.http.loop_time_budget import LoopTimeBudget
from raclette.rpc.log_index import LogIndex
from raclette.rpc.logs import LogCriteria
from raclette.rpc.render import header_json, hex_data, log_json, progress_json, transaction_json

log = logging.getLogger("raclette.rpc")

# Called with the JSON of the notification's result; must not block.
Deliver = Callable[[bytes], None]

# Client name under which the feed's CPU time is scheduled.
FEED = "feed"
# Deliveries between two yields: less than a millisecond's work.
DELIVERIES_PER_TURN = 256
# Unmatched logs between two yields.
LOGS_PER_TURN = 100

NEW_HEADS = "newHeads"
WHOLE_HEADS = "newHeads, with whole extraData"
PENDING_HASHES = "newPendingTransactions"
PENDING_FULL = "newPendingTransactions, full"
LOGS = "logs"
SYNCING = "syncing"
# Seconds between two checks of the sync state.
SYNCING_LOOK_S = 1.0
# Delay of the first sync notification in seconds: some clients poll for their subscription id every 10 ms and drop
# earlier notifications.
SYNCING_FIRST_S = 0.1


class Feed:
    """Subscribers by topic. Host notices are requested only while a topic has subscribers."""

    def __init__(self, backend: Backend, loop_budget: LoopTimeBudget) -> None:
        self._backend = backend
        self._loop_budget = loop_budget
        # Keys are subscription ids; a dictionary keeps the order in which they came.
        self._subscribers: dict[str, dict[str, Deliver]] = {
            NEW_HEADS: {},
            WHOLE_HEADS: {},
            PENDING_HASHES: {},
            PENDING_FULL: {},
            LOGS: {},
            SYNCING: {},
        }
        # Which logs each subscriber wants.
        self._wanted = LogIndex()
        self._streams: dict[type, tuple[NoticeStream, asyncio.Task[None]]] = {}
        self._lookout: asyncio.Task[None] | None = None

    def add(self, topic: str, subscription: str, deliver: Deliver) -> None:
        """Deliver `topic` from now on. Sync subscribers also get the current state."""
        self._subscribers[topic][subscription] = deliver
        if topic == SYNCING:
            asyncio.get_running_loop().call_later(SYNCING_FIRST_S, self._tell_first, subscription)
        self._listen()

    def add_logs(self, wanted: LogCriteria, subscription: str, deliver: Deliver, client: str = "") -> None:
        """Deliver matching logs from now on. Raises RpcError if the client's or the total limit is reached."""
        self._wanted.add(subscription, client, wanted)
        self.add(LOGS, subscription, deliver)

    def remove(self, subscription: str) -> None:
        """End a subscription."""
        self._wanted.remove(subscription)
        for subscribers in self._subscribers.values():
            subscribers.pop(subscription, None)
        self._listen()

    async def close(self) -> None:
        """Stop listening to the host."""
        for subscribers in self._subscribers.values():
            subscribers.clear()
        tasks = [task for _, task in self._streams.values()] + ([self._lookout] if self._lookout else [])
        self._listen()
        await asyncio.gather(*tasks, return_exceptions=True)

    def _listen(self) -> None:
        """Keep exactly the notice streams open that have subscribers."""
        pending = self._subscribers[PENDING_HASHES] or self._subscribers[PENDING_FULL]
        heads = self._subscribers[NEW_HEADS] or self._subscribers[WHOLE_HEADS] or self._subscribers[LOGS]
        for kind, wanted in ((NewHead, bool(heads)), (Accepted, bool(pending))):
            if wanted and kind not in self._streams:
                stream = self._backend.subscribe(kind)
                self._streams[kind] = stream, asyncio.get_running_loop().create_task(self._run(stream))
            elif not wanted and kind in self._streams:
                stream, task = self._streams.pop(kind)
                stream.close()
                task.cancel()

        if self._subscribers[SYNCING] and self._lookout is None:
            self._lookout = asyncio.get_running_loop().create_task(self._look_out(self._syncing()))
        elif not self._subscribers[SYNCING] and self._lookout is not None:
            self._lookout.cancel()
            self._lookout = None

    def _tell_first(self, subscription: str) -> None:
        deliver = self._subscribers[SYNCING].get(subscription)
        if deliver is not None:
            deliver(orjson.dumps(self._syncing()))

    def _syncing(self) -> Any:
        """Return the sync state in geth's format."""
        progress = self._backend.view.syncing()
        return False if progress is None else {"syncing": True, "status": progress_json(progress)}

    async def _look_out(self, told: Any) -> None:
        """Notify subscribers when sync starts or ends."""
        while True:
            await asyncio.sleep(SYNCING_LOOK_S)
            found = self._syncing()
            if bool(found) != bool(told):
                told = found
                await self._loop_budget.run(FEED, self._deliver(SYNCING, found))

    async def _run(self, stream: NoticeStream) -> None:
        async for notice in stream:
            try:
                # Not throttled: the stream drops notices if it falls behind.
                await self._loop_budget.run(FEED, self._tell(notice), is_throttled=False)
            except Exception:  # e.g. from a custom ledger; continue with the next notice
                log.exception("failed to notify subscribers of %s", type(notice).__name__)

    async def _tell(self, notice: Notice) -> None:
        if isinstance(notice, NewHead):
            for header in notice.added:
                if self._subscribers[NEW_HEADS]:
                    await self._deliver(NEW_HEADS, header_json(header))
                if self._subscribers[WHOLE_HEADS]:
                    await self._deliver(WHOLE_HEADS, header_json(header, whole=True))
            for header in notice.removed if self._wanted else ():
                await self._tell_logs(header, removed=True)
            for header in notice.added if self._wanted else ():
                await self._tell_logs(header)
        elif isinstance(notice, Accepted):
            if self._subscribers[PENDING_HASHES]:
                await self._deliver(PENDING_HASHES, hex_data(notice.transaction.hash))
            if self._subscribers[PENDING_FULL]:
                await self._deliver(PENDING_FULL, transaction_json(notice.transaction))

    async def _tell_logs(self, header: Header, *, removed: bool = False) -> None:
        """Deliver the block's matching logs, encoding each once."""
        view = self._backend.view
        has_some = header.logs_bloom != ZERO_BLOOM and self._wanted.may_be_in(header.logs_bloom)
        block = view.block(header.hash) if has_some else None
        receipts = None if block is None else view.receipts(header.hash)
        if block is None or receipts is None:
            return
        place = 0
        for index, receipt in enumerate(receipts):
            for log in receipt.logs:
                askers = list(self._wanted.find(log))
                if askers:
                    await self._tell_one(askers, orjson.dumps(log_json(log, place, block, index, removed=removed)))
                elif place % LOGS_PER_TURN == 0:
                    await asyncio.sleep(0)
                place += 1

    async def _tell_one(self, askers: Sequence[str], encoded: bytes) -> None:
        """Deliver a log to those of `askers` that are still subscribed."""
        told = self._subscribers[LOGS]
        for start in range(0, len(askers), DELIVERIES_PER_TURN):
            for name in askers[start : start + DELIVERIES_PER_TURN]:
                if name in told:
                    told[name](encoded)
            await asyncio.sleep(0)

    async def _deliver(self, topic: str, result: Any) -> None:
        encoded = orjson.dumps(result)
        subscribers = tuple(self._subscribers[topic].values())
        for start in range(0, len(subscribers), DELIVERIES_PER_TURN):
            for deliver in subscribers[start : start + DELIVERIES_PER_TURN]:
                deliver(encoded)
            await asyncio.sleep(0)
