"""RPC backend of the development chain: accepts transactions and decides when to mine.

A development chain is a single process for testing contracts, like Anvil. `DevChain` (`dev`) holds its blocks and
mempool, and is synchronous. This layer adds subscriptions, and three ways to mine: for each transaction (`automine`),
on a timer (`mine_every`), and on request (`mine`, `mine_many`).

The chain may be a *fork* of a remote chain, whose state it fetches on demand from `dev.origin` (otherwise None).
Whatever executes transactions must therefore go through `run_fetching`.
"""

import asyncio
import time
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import TYPE_CHECKING, Any, NamedTuple

from raclette.chain.header import Header
from raclette.chain.indexing import Index
from raclette.chain.ledger import Transaction
from raclette.dev.chain import DevChain, Mined
from raclette.dev.fork.node import ForkError
from raclette.dev.view import DevView
from raclette.live.notices import NoticeHub, Subscription
from raclette.node.host import Accepted, NewHead
from raclette.primitives.errors import Refused
from raclette.rpc.methods.terms import no_terms

if TYPE_CHECKING:  # a development chain loads no protocol
    from raclette.protocols.terms import Approvals


# Blocks mined before yielding to the event loop; they take a few milliseconds.
BLOCKS_PER_TURN = 8
# `DevChain.mine_idle` appends empty blocks in bulk, without executing them. For fewer than this, it saves nothing.
IDLE_BLOCKS_MIN = 64
# Most blocks in one such call, which holds the event loop for about 0.1 s. This must not exceed
# `ChainLimits.side_blocks_max`: a rollback into the middle of these blocks keeps the removed ones as a side branch.
IDLE_BLOCKS_PER_TURN = 1_536


class Mode(NamedTuple):
    """A copy of the `DevBackend` settings that are not part of the chain; its constructor explains them."""

    automine: bool
    interval: float
    tells: bool  # `DevBackend.logging_enabled`
    impersonated: frozenset[bytes]
    impersonates_all: bool


class DevBackend:
    """Implements `raclette.rpc.backend.Backend`. Everything happens in one event loop."""

    def __init__(self, dev: DevChain, on_block: Callable[[Mined], None] = lambda mined: None) -> None:
        """Serve `dev` and report mined blocks to `on_block` while `logging_enabled` (but see `mine_many`)."""
        self._attach(dev)
        # Mine a block for each transaction at once.
        self.automine = True
        # Seconds between timed blocks; 0: off.
        self.interval: float = 0
        # Report blocks, and the console output of contracts (`console.log`).
        self.logging_enabled = True
        # Accounts for which transactions are accepted without a signature.
        self.impersonated: set[bytes] = set()
        self.impersonates_all = False
        # Called with the console output of read-only calls.
        self.on_console_log: Callable[[Sequence[str]], None] = lambda lines: None
        # Called after the chain was replaced.
        self.on_chain_replaced: Callable[[], None] = lambda: None
        self._on_block = on_block
        self._hub = NoticeHub()  # delivers notices of transactions and blocks to subscribers
        self._mining_task: asyncio.Task[None] | None = None
        self._started_at = time.time()

    def _attach(self, dev: DevChain) -> None:
        self.dev = dev
        self.view = DevView(dev)  # read-only access for the RPC methods
        # The index for queries of the chain's history is built on demand, so that it does not delay transactions.
        self.index = Index(dev.chain, dev.ledger, dev.store, on_demand=True)

    # Transactions

    async def submit(self, raw: bytes) -> bytes:
        """Submit a raw transaction, mine it under automine, and return its hash. Raises Refused."""
        return await self.submit_decoded(self.dev.ledger.decode_signed(raw))

    async def submit_many(self, raws: list[bytes]) -> list[bytes | Refused]:
        outcomes: list[bytes | Refused] = []
        for raw in raws:
            try:
                outcomes.append(await self.submit(raw))
            except Refused as refused:
                outcomes.append(refused)
            await asyncio.sleep(0)  # let other requests run
        return outcomes

    async def submit_decoded(self, transaction: Transaction) -> bytes:
        """Submit a decoded transaction. Raises Refused."""
        # Mining does not raise for an invalid transaction, but notes the reason in `dropped`, by hash.
        self.dev.dropped.clear()
        # To admit a gas price of 0, `add_transaction` may set the next base fee to 0. Undo that after a failure.
        with self.dev.restoring_fee():
            await self.run_fetching(lambda: self.dev.add_transaction(transaction))
            self._hub.publish(Accepted(transaction))
            try:
                # Mine one block per transaction. Filling a nonce gap can make several transactions executable.
                while self.automine and self.dev.pool.stats()["pending"]:
                    if not await self.mine(transactions_max=1, may_be_empty=False):
                        break  # none of the pending transactions can be included now
            except ForkError:  # the remote node failed; forget the transaction, so that it can be sent again
                self.dev.pool.discard(transaction.hash)
                self.dev.persist()
                raise
            reason = self.dev.dropped.pop(transaction.hash, None)
            if reason is not None:
                raise Refused(reason)
        return transaction.hash

    # Blocks

    async def mine(self, *, transactions_max: int = 0, may_be_empty: bool = True) -> bool:
        """Mine a block and notify subscribers; return whether one was made. `transactions_max` 0 means no limit."""
        mined = await self.run_fetching(
            lambda: self.dev.mine(transactions_max=transactions_max, may_be_empty=may_be_empty)
        )
        if mined is not None:
            self._hub.publish(NewHead(removed=(), added=(mined.executed.header,)))
            if self.logging_enabled:
                self._on_block(mined)
        return mined is not None

    async def run_fetching[T](self, work: Callable[[], T]) -> T:
        """Return `work()`. On a fork, it may run repeatedly, as missing state is fetched. Raises ForkError."""
        origin = self.dev.origin
        return work() if origin is None else await origin.run_fetching(work)

    async def mine_many(self, count: int, interval: int = 0) -> None:
        """Mine `count` blocks whose timestamps are `interval` seconds apart; with 0, the clock decides.

        Long stretches of empty blocks are appended in bulk. Subscribers are notified of those, but `on_block` is not.
        """
        made = 0
        while made < count:
            if interval and made > 0:  # the first block takes its time from the clock
                self.dev.clock.fixed = self.dev.head.timestamp + interval  # the next block's timestamp
            await self.mine()
            made += 1
            # Leave the last block to `mine`, so that `on_block` is called for it.
            bulk_count = min(count - made - 1, IDLE_BLOCKS_PER_TURN)
            # `mine_idle` appends nothing if the blocks need execution, for example with pending transactions.
            idle_headers = self.dev.mine_idle(bulk_count, interval) if bulk_count >= IDLE_BLOCKS_MIN else ()
            made += len(idle_headers)
            if idle_headers and self._hub.has_subscriber(NewHead):  # decode only if there is a subscriber
                added = tuple(Header.decode(header.encoded) for header in idle_headers)
                self._hub.publish(NewHead(removed=(), added=added))
            # Let other requests run after each bulk, after the first block, and then every BLOCKS_PER_TURN blocks.
            if idle_headers or made % BLOCKS_PER_TURN == 1:
                await asyncio.sleep(0)

    def mine_every(self, seconds: float) -> None:
        """Turn automine off and mine a block every `seconds` (0: only on request)."""
        self.automine, self.interval = False, seconds
        self.dev.clock.shares_seconds = 0 < seconds < 1  # allow equal timestamps, or blocks would outrun the clock
        if self._mining_task is not None:
            self._mining_task.cancel()
        self._mining_task = (
            asyncio.get_running_loop().create_task(self._mine_periodically(seconds)) if seconds else None
        )

    @property
    def mode(self) -> Mode:
        """Settings of the process that a test can change; to restore them, call `restore`."""
        impersonated = frozenset(self.impersonated)
        return Mode(self.automine, self.interval, self.logging_enabled, impersonated, self.impersonates_all)

    async def restore(self, mode: Mode) -> None:
        """Apply saved settings."""
        if mode.interval != self.interval:
            self.mine_every(mode.interval)  # turns automine off, so it must come first
        self.automine, self.logging_enabled = mode.automine, mode.tells
        self.impersonated, self.impersonates_all = set(mode.impersonated), mode.impersonates_all

    async def _mine_periodically(self, seconds: float) -> None:
        while True:
            await asyncio.sleep(seconds)
            with suppress(ForkError):  # retried at the next tick
                await self.mine()

    async def replace_chain(self, dev: DevChain) -> None:
        """Replace the chain with `dev`, and close the old chain's access to remote state."""
        old_origin = self.dev.origin
        dev.clock.shares_seconds = self.dev.clock.shares_seconds
        self._attach(dev)
        self.on_chain_replaced()
        self._hub.publish(NewHead(removed=(), added=(dev.head,)))
        if old_origin is not None:
            await old_origin.close()

    def publish_reverted(self, blocks: Sequence[Header]) -> None:
        """Notify subscribers that these blocks were reverted."""
        if blocks:
            self._hub.publish(NewHead(removed=tuple(blocks), added=()))

    def close(self) -> None:
        """Stop timed mining and close subscriptions. Idempotent."""
        if self._mining_task is not None:
            self._mining_task.cancel()
        self._hub.close()

    # The rest of the `Backend` interface. This chain has no peers, faucet, validators or genesis file to share.

    def subscribe(self, *kinds: type) -> Subscription:
        return self._hub.subscribe(*kinds)

    async def find_peer(self, name: str) -> dict[str, Any] | None:
        return None

    async def fund(self, address: bytes, amount: int, *, name: str, request: str, client: str) -> dict[str, Any]:
        raise Refused("no-faucet", "this chain has no faucet; anvil_setBalance gives as much as you like")

    async def request_block(self, *, client: str) -> Header:
        """Mine a block without authorising `client`, and return the block's parent, as `Backend` specifies."""
        head = self.dev.head
        await self.mine()
        return head

    async def submit_approvals(self, approvals: Approvals) -> None:
        raise no_terms(self.dev.genesis.protocol)  # approvals are votes for a change of validators

    def host_info(self) -> dict[str, Any]:
        return {
            "name": "dev",
            "started_at": int(self._started_at),
            "uptime_s": int(time.time() - self._started_at),
        }

    async def final_blocks_synced(self) -> None:
        """Return at once: a development chain has no votes."""

    def shared_genesis(self) -> None:
        return None

    def storage(self) -> dict[str, Any]:
        from raclette.store.stats import describe_storage

        return describe_storage(self.dev.store)
