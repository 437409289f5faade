"""From the host's notices to subscribers: each notification is encoded once and handed to everybody who wants it."""

import asyncio
import logging
from collections.abc import Callable, Sequence
from typing import Any

import orjson

from raclette.chain.header import ZERO_BLOOM, Header
from raclette.node.host import Accepted, NewHead, Notice
from raclette.rpc.backend import Backend, NoticeStream
from raclette.rpc.log_index import LogIndex
from raclette.rpc.logs import Wanted
from raclette.rpc.loop_time_budget import Turns
from raclette.rpc.render import header_json, hex_data, log_json, progress_json, transaction_json

log = logging.getLogger("raclette.rpc")

# Called with the JSON of the notification's result; must not block.
Deliver = Callable[[bytes], None]

# Under this name the feed's work waits for its turn, beside the callers' addresses.
FEED = "feed"
# Subscribers served before others get their turn: less than a millisecond's work.
DELIVERIES_PER_TURN = 256
# Logs looked at that no subscription wants, likewise.
LOGS_PER_TURN = 100

NEW_HEADS = "newHeads"
PENDING_HASHES = "newPendingTransactions"
PENDING_FULL = "newPendingTransactions, full"
LOGS = "logs"
SYNCING = "syncing"
# Seconds between two looks at whether the node catches up.
SYNCING_LOOK_S = 1.0
# Seconds until a new subscriber hears of it: some clients lose what comes before they know their subscription's name,
# and look for that every hundredth of a second.
SYNCING_FIRST_S = 0.1


class Feed:
    """Subscribers by topic. Notices of transactions are only asked for while somebody wants them."""

    def __init__(self, backend: Backend, turns: Turns) -> None:
        self._backend = backend
        self._turns = turns
        # Keys are subscription ids; a dictionary keeps the order in which they came.
        self._subscribers: dict[str, dict[str, Deliver]] = {
            NEW_HEADS: {},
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
        """Deliver `topic` from now on; whether the node catches up, in any case."""
        self._subscribers[topic][subscription] = deliver
        if topic == SYNCING:
            asyncio.get_running_loop().call_later(SYNCING_FIRST_S, self._tell_first, subscription)
        self._listen()

    def add_logs(self, wanted: Wanted, subscription: str, deliver: Deliver, client: str = "") -> None:
        """Deliver such logs from now on. Raises RpcError if the client, or all together, want too much."""
        self._wanted.add(subscription, client, wanted)
        self.add(LOGS, subscription, deliver)

    def remove(self, subscription: str) -> None:
        """Deliver no more under this id."""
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
        """Have a stream for each kind of notice that somebody wants, and for no other."""
        pending = self._subscribers[PENDING_HASHES] or self._subscribers[PENDING_FULL]
        heads = self._subscribers[NEW_HEADS] or self._subscribers[LOGS]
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
        """As geth tells it."""
        progress = self._backend.view.syncing()
        return False if progress is None else {"syncing": True, "status": progress_json(progress)}

    async def _look_out(self, told: Any) -> None:
        """Tell when the node begins to catch up, and when it has."""
        while True:
            await asyncio.sleep(SYNCING_LOOK_S)
            found = self._syncing()
            if bool(found) != bool(told):
                told = found
                await self._turns.run(FEED, self._deliver(SYNCING, found))

    async def _run(self, stream: NoticeStream) -> None:
        async for notice in stream:
            try:
                await self._turns.run(FEED, self._tell(notice))
            except Exception:  # such as of a ledger of one's own; the next one may be told
                log.exception("subscribers could not be told of a %s", type(notice).__name__)

    async def _tell(self, notice: Notice) -> None:
        if isinstance(notice, NewHead):
            for header in notice.added:
                await self._deliver(NEW_HEADS, header_json(header))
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
        """Each log is encoded once, whoever wants it."""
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
        """Deliver a log to those subscriptions that still stand."""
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
