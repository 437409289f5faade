"""Pushes a node's events to RPC subscribers, encoding each notification once for all of them.

The subscribers are WebSocket sessions (`eth_subscribe`) and filters of pending transactions. Each picks a *topic*, a
kind of subscription (unrelated to the topics of an EVM log). The topics have three sources:

- Heads and logs: the node's notice `NewHead`, with the blocks `added` and, in a reorganisation, `removed`.
- Pending transactions: its notice `Accepted`, for a transaction that has entered the mempool.
- The sync state, which is polled.

The feed shares the event loop with consensus, so it runs within RPC's CPU budget and yields with `asyncio.sleep(0)`
after each *turn*, a short stretch of work. Subscribers may come and go at every yield.

No subscriber skips a notification: if the feed loses one, it tells those of its topics, which end their streams.
"""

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

# Called instead of `Deliver`, once, if the subscriber would miss a notification. It is then no longer subscribed.
OnLoss = Callable[[], None]

# The budget (`LoopTimeBudget.run`) charges CPU time to a client. This is the feed's name as such a client.
FEED = "feed"
# Deliveries between two yields: less than a millisecond's work.
DELIVERIES_PER_TURN = 256
# Most logs that are skipped without a yield. Delivering a log always yields.
LOGS_PER_TURN = 100

# The topics. Those with a comma are internal variants of a subscription, which differ in their encoding.
NEW_HEADS = "newHeads"
WHOLE_HEADS = "newHeads, with whole extraData"  # `NEW_HEADS` cuts an overlong `extraData`
PENDING_HASHES = "newPendingTransactions"
PENDING_FULL = "newPendingTransactions, full"
LOGS = "logs"
SYNCING = "syncing"
_TOPICS_OF: dict[type, tuple[str, ...]] = {
    NewHead: (NEW_HEADS, WHOLE_HEADS, LOGS),
    Accepted: (PENDING_HASHES, PENDING_FULL),
}
# Seconds between two checks of the sync state.
SYNCING_POLL_S = 1.0
# Delay of the first sync notification in seconds: some clients poll for their subscription id every 10 ms and drop
# earlier notifications.
SYNCING_FIRST_S = 0.1


class Feed:
    """The subscribers of all topics. Each source runs in a task, and only while one of its topics has subscribers."""

    def __init__(self, backend: Backend, loop_budget: LoopTimeBudget) -> None:
        self._backend = backend
        self._loop_budget = loop_budget
        # Callbacks by topic, then by subscription id, which must be unique across topics.
        self._subscribers: dict[str, dict[str, Deliver]] = {
            NEW_HEADS: {},
            WHOLE_HEADS: {},
            PENDING_HASHES: {},
            PENDING_FULL: {},
            LOGS: {},
            SYNCING: {},
        }
        self._on_loss: dict[str, OnLoss] = {}  # by subscription id
        # The filters of the LOGS subscribers; finds the subscription ids for a log. False while it is empty.
        self._log_filters = LogIndex()
        # For each type of notice, its open stream and the task that reads it.
        self._streams: dict[type, tuple[NoticeStream, asyncio.Task[None]]] = {}
        self._sync_poller: asyncio.Task[None] | None = None

    def add(self, topic: str, subscription: str, deliver: Deliver, on_loss: OnLoss | None = None) -> None:
        """Deliver `topic` from now on; for LOGS, use `add_logs`. Sync subscribers also get the current state."""
        self._subscribers[topic][subscription] = deliver
        if on_loss is not None:
            self._on_loss[subscription] = on_loss
        if topic == SYNCING:
            asyncio.get_running_loop().call_later(SYNCING_FIRST_S, self._send_first_sync_state, subscription)
        self._update_sources()

    def add_logs(
        self, wanted: LogCriteria, subscription: str, deliver: Deliver, client: str = "", on_loss: OnLoss | None = None
    ) -> None:
        """Deliver matching logs from now on. Raises RpcError if the filters of `client`, or of all, grow too large."""
        self._log_filters.add(subscription, client, wanted)
        self.add(LOGS, subscription, deliver, on_loss)

    def remove(self, subscription: str) -> None:
        """End a subscription."""
        self._log_filters.remove(subscription)
        self._on_loss.pop(subscription, None)
        for subscribers in self._subscribers.values():
            subscribers.pop(subscription, None)
        self._update_sources()

    async def close(self) -> None:
        """Drop all subscribers, and wait until the tasks of the sources have ended."""
        for subscribers in self._subscribers.values():
            subscribers.clear()
        tasks = [task for _, task in self._streams.values()] + ([self._sync_poller] if self._sync_poller else [])
        self._update_sources()
        await asyncio.gather(*tasks, return_exceptions=True)

    def _update_sources(self) -> None:
        """Start or stop the notice streams and the polling of the sync state, so that only subscribed ones run."""
        for kind, topics in _TOPICS_OF.items():
            is_needed = any(self._subscribers[topic] for topic in topics)
            if is_needed and kind not in self._streams:
                stream = self._backend.subscribe(kind)
                self._streams[kind] = stream, asyncio.get_running_loop().create_task(self._run(stream))
            elif not is_needed and kind in self._streams:
                stream, task = self._streams.pop(kind)
                stream.close()
                task.cancel()

        if self._subscribers[SYNCING] and self._sync_poller is None:
            self._sync_poller = asyncio.get_running_loop().create_task(self._poll_sync_state(self._sync_state()))
        elif not self._subscribers[SYNCING] and self._sync_poller is not None:
            self._sync_poller.cancel()
            self._sync_poller = None

    def _send_first_sync_state(self, subscription: str) -> None:
        deliver = self._subscribers[SYNCING].get(subscription)
        if deliver is not None:  # it may have unsubscribed during the delay
            deliver(orjson.dumps(self._sync_state()))

    def _sync_state(self) -> Any:
        """Return the sync state in geth's format: False, or a dictionary while the node catches up."""
        progress = self._backend.view.syncing()
        return False if progress is None else {"syncing": True, "status": progress_json(progress)}

    async def _poll_sync_state(self, last_sent: Any) -> None:
        """Notify subscribers when sync starts or ends."""
        while True:
            await asyncio.sleep(SYNCING_POLL_S)
            current = self._sync_state()
            if bool(current) != bool(last_sent):
                last_sent = current
                await self._loop_budget.run(FEED, self._deliver(SYNCING, current))

    async def _run(self, stream: NoticeStream) -> None:
        lost = 0
        async for notice in stream:
            if lost < (lost := getattr(stream, "lost", 0)):
                self._report_loss(*_TOPICS_OF[type(notice)])
            try:
                # Take turns with requests, but skip the extra delay that RPC work gets under load: the stream drops
                # notices if its reader falls behind.
                await self._loop_budget.run(FEED, self._publish(notice), is_throttled=False)
            except Exception:  # e.g. from a custom ledger; continue with the next notice
                log.exception("failed to notify subscribers of %s", type(notice).__name__)
                self._report_loss(*_TOPICS_OF[type(notice)])

    def _report_loss(self, *topics: str) -> None:
        """End the subscriptions of these topics that have asked to hear of a loss."""
        for subscription in [each for topic in topics for each in self._subscribers[topic] if each in self._on_loss]:
            self._on_loss[subscription]()
            self.remove(subscription)

    async def _publish(self, notice: Notice) -> None:
        if isinstance(notice, NewHead):
            for header in notice.added:
                if self._subscribers[NEW_HEADS]:
                    await self._deliver(NEW_HEADS, header_json(header))
                if self._subscribers[WHOLE_HEADS]:
                    await self._deliver(WHOLE_HEADS, header_json(header, whole=True))
            # Retract the old branch's logs before sending those of the new one. Heads are not retracted.
            for header in notice.removed if self._log_filters else ():
                await self._publish_logs(header, removed=True)
            for header in notice.added if self._log_filters else ():
                await self._publish_logs(header)
        elif isinstance(notice, Accepted):
            if self._subscribers[PENDING_HASHES]:
                await self._deliver(PENDING_HASHES, hex_data(notice.transaction.hash))
            if self._subscribers[PENDING_FULL]:
                await self._deliver(PENDING_FULL, transaction_json(notice.transaction))

    async def _publish_logs(self, header: Header, *, removed: bool = False) -> None:
        """Deliver the block's matching logs, encoding each once."""
        view = self._backend.view
        may_match = header.logs_bloom != ZERO_BLOOM and self._log_filters.may_be_in(header.logs_bloom)
        block = view.block(header.hash) if may_match else None
        receipts = None if block is None else view.receipts(header.hash)
        if block is None or receipts is None:
            if may_match:  # the node has pruned the block meanwhile
                self._report_loss(LOGS)
            return
        log_index = 0  # counts across the whole block
        for tx_index, receipt in enumerate(receipts):
            for log in receipt.logs:
                subscription_ids = list(self._log_filters.find(log))
                if subscription_ids:
                    await self._deliver_log(
                        subscription_ids, orjson.dumps(log_json(log, log_index, block, tx_index, removed=removed))
                    )
                elif log_index % LOGS_PER_TURN == 0:
                    await asyncio.sleep(0)
                log_index += 1

    async def _deliver_log(self, subscription_ids: Sequence[str], encoded: bytes) -> None:
        """Deliver a log to those of `subscription_ids` that are still subscribed."""
        subscribers = self._subscribers[LOGS]
        for start in range(0, len(subscription_ids), DELIVERIES_PER_TURN):
            for subscription_id in subscription_ids[start : start + DELIVERIES_PER_TURN]:
                if subscription_id in subscribers:
                    subscribers[subscription_id](encoded)
            await asyncio.sleep(0)

    async def _deliver(self, topic: str, result: Any) -> None:
        """Send the JSON value `result` to all current subscribers, even those that leave during a yield."""
        encoded = orjson.dumps(result)
        subscribers = tuple(self._subscribers[topic].values())
        for start in range(0, len(subscribers), DELIVERIES_PER_TURN):
            for deliver in subscribers[start : start + DELIVERIES_PER_TURN]:
                deliver(encoded)
            await asyncio.sleep(0)
