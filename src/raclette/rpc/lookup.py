"""Lookup and caching of blocks, states and proofs for RPC handlers; slow work runs in worker threads.

Handlers share the event loop with consensus, and reach the server's `Lookup` through `Context.lookup`. The functions
after that class resolve block references and test what the chain's ledger (its application) supports.

The live state changes with each block, so worker threads read immutable copies:

- A `FrozenState` (from `view.frozen`) is a recent state, ready to read.
- A `PastState` (from `view.past`) is an older one. Its `state()` rebuilds it from the history, which is slow.
- A `StateSnapshot` is what handlers get of either: the state, and a function that gives earlier blocks' hashes.

The *pending* block is a preview of the next block, built from the mempool. It is not in the chain, so lookups check
its cache first.

A `NodeView` gives read access to the node; only a view that `has_snapshots` offers snapshots and the node's caches.
`view.first` is the oldest block that the node keeps, or 0 if it has pruned none. `caller` names the RPC client, so
that clients can take turns at a thread.
"""

import asyncio
import time
from collections.abc import Awaitable, Callable, Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from itertools import chain
from typing import TYPE_CHECKING, Any, Protocol, TypeGuard, runtime_checkable

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.chain.ledger import BlockContext, Executed, StateReader, StateWriter, Transaction, optional_members
from raclette.chain.receipt import Receipt
from raclette.chain.state_snapshots import FrozenState, PastState
from raclette.chain.transaction import AccessList, EthereumTransaction
from raclette.ledgers.evm.contract import Environment, Message, Result
from raclette.ledgers.evm.fork_schedule import Activation
from raclette.ledgers.evm.forks import Fork
from raclette.node.view import NodeView
from raclette.primitives.errors import Pruned
from raclette.primitives.units import MEBIBYTE
from raclette.rpc.config import RpcLimits
from raclette.rpc.encoding import Json, ResultCache, encode_to_keep
from raclette.rpc.errors import server_error
from raclette.rpc.http.admission import Admission, release_request_slot
from raclette.rpc.http.loop_time_budget import OTHERS_SHARE
from raclette.rpc.parameter_types import BlockRef
from raclette.rpc.pending import Pending, PendingBlocks
from raclette.rpc.render import transaction_text
from raclette.rpc.state_snapshots import SnapshotCache, StateSnapshot, fits, has_snapshots

if TYPE_CHECKING:
    from raclette.ledgers.evm.plain.tracing import ExecutionObserver

# Decoded blocks kept: about 2 MB for each full one. Explorers ask for the newest few again and again.
DECODED_BLOCKS_MAX = 8
# Bytes of JSON kept of the same blocks: a full one has 1 MB of transactions, and 0.6 MB of receipts.
JSON_BYTES_KEPT_MAX = 16 * MEBIBYTE
# Mempool transactions whose JSON is cached, at about 700 bytes each. That is enough for a full mempool.
WAITING_KEPT_MAX = 10_000
# Storage slots proven before other tasks get the event loop: about a millisecond's work.
SLOTS_PER_TURN = 16
# The receipts of a block that used at most this much gas are read on the event loop, in a few milliseconds at most.
RECEIPTS_IN_PLACE_GAS = 1_000_000
# Up to this many signature recoveries (43 us each) are cheaper on the event loop than in a thread.
DECODE_IN_PLACE_MAX = 4
# The deepest reorganisation that `on_branch` allows for: it reads this many of the newest headers in advance. The chain
# keeps as many in memory, so that takes 0.1 ms.
MOVABLE_MAX = 128


class _Worker:
    """A worker thread with a fair queue of callers."""

    def __init__(self, name: str) -> None:
        self._thread = ThreadPoolExecutor(1, name)
        self._admission = Admission(RpcLimits(in_flight_max=1))  # the server's queue class, used as a fair lock

    async def run[T](self, caller: str, work: Callable[[], T]) -> T:
        """Run `work` in the thread, when it is this caller's turn. Raises QueueFull."""
        # The server limits its concurrent requests. One that only waits for this thread must not keep others out.
        release_request_slot()
        async with self._admission.slot(caller, size=0):  # `size` is that of a request body, irrelevant here
            return await asyncio.get_running_loop().run_in_executor(self._thread, work)

    def close(self) -> None:
        """Cancel queued work."""
        self._thread.shutdown(wait=False, cancel_futures=True)


class _InlineWorker:
    """A `_Worker` for a single in-process caller: work runs in the calling thread."""

    async def run[T](self, _: str, work: Callable[[], T]) -> T:
        return work()

    def close(self) -> None:
        """Do nothing: there is no thread."""


class Lookup:
    """Bounded caches of decoded blocks, their JSON and state snapshots, with the worker threads.

    Each kind of work has its own thread, so that a slow kind does not delay a quick one:

    - `run_in_helper`: decoding, database reads and proofs, first come, first served.
    - `run_contract_work`: contract calls, which take up to a second, mostly without the GIL.
    - `trace`: execution traces, which take several seconds.
    - `run_throttled`: long work that holds the GIL.
    """

    def __init__(self, *, has_one_caller: bool = False) -> None:
        """Create worker threads unless `has_one_caller`, where long work delays no other request."""
        # LRU caches, whose `recall(key, make)` computes a missing entry once, even for concurrent requests.
        self._decoded: ResultCache[tuple[Transaction, ...]] = ResultCache(DECODED_BLOCKS_MAX)
        self._json: ResultCache[Json] = ResultCache(JSON_BYTES_KEPT_MAX, lambda json: len(json.text))
        self._mempool_json: dict[bytes, bytes] = {}  # by transaction hash; emptied when full
        # By block hash. `get(hash, make)` calls `make(hash)` on a miss, which may give None. Entries expire.
        self._past: SnapshotCache[PastState] = SnapshotCache()
        self._frozen: SnapshotCache[FrozenState] = SnapshotCache()
        self._pending_blocks = PendingBlocks()
        # One thread: several would only compete with each other and the loop for the GIL.
        self._helper = None if has_one_caller else ThreadPoolExecutor(1, "rpc-helper")
        self._contracts = _InlineWorker() if has_one_caller else _Worker("rpc-contracts")
        self._traces = _InlineWorker() if has_one_caller else _Worker("rpc-traces")
        self._throttled = _InlineWorker() if has_one_caller else _Worker("rpc-throttled")

    def close(self) -> None:
        """Stop the worker threads."""
        if self._helper is not None:
            self._helper.shutdown(wait=False, cancel_futures=True)
        self._contracts.close()
        self._traces.close()
        self._throttled.close()

    async def run_in_helper[T](self, work: Callable[[], T]) -> T:
        """Run `work` in the helper thread. It must read only immutable data."""
        return work() if self._helper is None else await asyncio.get_running_loop().run_in_executor(self._helper, work)

    async def run_contract_work[T](self, caller: str, work: Callable[[], T]) -> T:
        """Run `work` in the contract thread, with callers taking turns. It may read a `StateSnapshot`."""
        return await self._contracts.run(caller, work)

    async def trace[T](self, caller: str, work: Callable[[], T]) -> T:
        """Run `work` in the trace thread. It must release the GIL regularly (`traces.budget`)."""
        return await self._traces.run(caller, work)

    async def run_throttled[T](self, caller: str, work: Callable[[], T]) -> T:
        """Run `work`, which holds the GIL, in a thread. It may read a `StateSnapshot`.

        The thread then sleeps for a multiple of the CPU time used, which leaves most of the time to the event loop.
        """

        def work_then_sleep() -> T:
            began = time.thread_time()
            try:
                return work()
            finally:
                time.sleep(OTHERS_SHARE * (time.thread_time() - began))

        return await self._throttled.run(caller, work_then_sleep)

    async def pending(self, view: NodeView, caller: str) -> Pending:
        """Return the pending block. If it is not cached, the contract thread builds it on a snapshot of the head."""
        return await self._pending_blocks.get(
            view, lambda head: self.snapshot(view, head), lambda work: self.run_contract_work(caller, work)
        )

    async def snapshot(self, view: NodeView, header: Header) -> StateSnapshot:
        """Return a snapshot of a block's state for `run_contract_work`. Raises RpcError if it is no longer kept.

        The head's state is a snapshot too (0.5 ms per requested block). Running on the live state and retrying after a
        new block would double the work under load.
        """
        if (pending := self._pending_blocks.find(header.hash)) is not None:
            return pending.snapshot
        if (past := self._past_of(view, header)) is not None:
            state = await self.run_in_helper(past.state)
            if state is not None:
                return StateSnapshot(state, past.block_hash)
        elif has_snapshots(view) and (frozen := self._frozen.get(header.hash, view.frozen)) is not None:
            return StateSnapshot(frozen.state(), frozen.block_hash)
        raise state_not_kept(view, header)

    async def transactions(self, view: NodeView, block: Block) -> tuple[Transaction, ...]:
        """Return the block's decoded transactions with their senders."""
        if (pending := self._pending_blocks.find(block.hash)) is not None:
            return pending.transactions
        if (executed := in_memory(view, block)) is not None:
            return executed.transactions

        def decode() -> tuple[Transaction, ...]:
            decode_one = view.decode if has_snapshots(view) else view.ledger.decode
            return tuple(map(decode_one, block.transactions))

        async def make() -> tuple[Transaction, ...]:
            if len(block.transactions) <= DECODE_IN_PLACE_MAX:
                return decode()
            return await self.run_in_helper(decode)

        return await self._decoded.recall(block.hash, make)

    async def receipts(self, view: NodeView, block: Block) -> tuple[Receipt, ...]:
        """Return the block's receipts. Raises RpcError if they are not available."""
        if (pending := self._pending_blocks.find(block.hash)) is not None:
            return pending.receipts
        if (executed := in_memory(view, block)) is not None:
            return executed.receipts
        receipts = None
        if block.header.gas_used > RECEIPTS_IN_PLACE_GAS:
            # Read a large block's receipts in the helper thread, through the head's snapshot of the whole database.
            head = view.head.hash
            frozen = self._frozen.get(head, view.frozen) if has_snapshots(view) else None
            receipts = None if frozen is None else await self.run_in_helper(lambda: frozen.receipts(block.hash))
        if receipts is None:
            receipts = view.receipts(block.hash)
        if receipts is None or len(receipts) != len(block.transactions):
            raise server_error(f"this node does not have the receipts of block {block.number}; ask another node")
        return receipts

    def waiting_json(self, transaction: Transaction) -> bytes:
        """Return a mempool transaction's JSON, cached because clients poll the mempool."""
        text = self._mempool_json.get(transaction.hash)
        if text is None:
            if len(self._mempool_json) >= WAITING_KEPT_MAX:
                self._mempool_json.clear()
            text = self._mempool_json[transaction.hash] = transaction_text(transaction)
        return text

    async def state(self, view: NodeView, header: Header) -> StateReader | None:
        """Return the state after a block, or None if it is no longer kept. It may be live: threads need `snapshot`."""
        if (pending := self._pending_blocks.find(header.hash)) is not None:
            return pending.snapshot.state
        past = self._past_of(view, header)
        return view.state(header.hash) if past is None else await self.run_in_helper(past.state)

    async def require_state(self, view: NodeView, ref: BlockRef) -> tuple[Header, StateReader]:
        """Return a block's header and state. Raises RpcError if it is unknown or its state is not kept."""
        header = require_header(view, ref)
        state = await self.state(view, header)
        if state is None:
            raise state_not_kept(view, header)
        return header, state

    async def prove(self, view: NodeView, header: Header, key: bytes) -> list[bytes] | None:
        """Return the trie nodes from the block's state root to `key`, or None if they are no longer kept."""
        past = self._past_of(view, header)
        return view.prove(header.hash, key) if past is None else await self.run_in_helper(lambda: past.prove(key))

    async def prove_slots(
        self, view: NodeView, header: Header, address: bytes, slots: Sequence[int]
    ) -> list[list[bytes]] | None:
        """Return proofs from an account's storage root to each slot, or None if they are no longer kept."""
        past = self._past_of(view, header)
        if past is not None:
            return await self.run_in_helper(lambda: past.prove_slots(address, slots))
        proofs: list[list[bytes]] = []
        for start in range(0, len(slots), SLOTS_PER_TURN):
            more = view.prove_slots(header.hash, address, slots[start : start + SLOTS_PER_TURN])
            if more is None:
                return None
            proofs += more
            await asyncio.sleep(0)
        return proofs

    def _past_of(self, view: NodeView, header: Header) -> PastState | None:
        """Return the block's state as a `PastState`, or None if it need not or cannot be rebuilt from the history."""
        if header.number >= view.head.number or not has_snapshots(view):
            return None
        return self._past.get(header.hash, view.past)

    async def json(self, label: str, block: Block, make: Callable[[], Awaitable[Any]]) -> Json:
        """Return `make`'s result as JSON, cached by block and `label`. It must depend only on the block."""

        async def encode() -> Json:
            return Json(encode_to_keep(await make()))

        return await self._json.recall(label.encode() + block.hash, encode)


def in_memory(view: NodeView, block: Block) -> Executed | None:
    """Return the block's receipts and decoded transactions if the chain still holds them."""
    return view.in_memory(block.hash) if has_snapshots(view) else None


def find_header(view: NodeView, ref: BlockRef) -> Header | None:
    """Return the header that `ref` names, or None."""
    if ref.made is not None:  # the pending block
        return ref.made.header
    if ref.hash is not None:
        header = view.header(ref.hash)
        if header is not None and ref.canonical and view.canonical(header.number) != header:
            raise server_error("hash is not currently canonical")
        return header
    if ref.number is not None:
        return view.canonical(ref.number)
    match ref.tag:
        case "earliest":
            return view.genesis
        case "safe":
            return view.safe
        case "finalized":
            return view.finalized
        case _:
            return view.head


def first_reorganisable(view: NodeView, first: int, last: int) -> int:
    """Return the first number in the range that a reorganisation may replace; `last` + 1 if none."""
    return min(last + 1, max(first, view.finalized.number + 1, last + 1 - MOVABLE_MAX))


def on_branch(view: NodeView, first: int, last: int, *, newest_first: bool = False) -> Iterator[Header]:
    """Iterate over the canonical headers `first` to `last` as of now, even if the chain reorganises meanwhile."""
    first_unstable = first_reorganisable(view, first, last)
    # Read the headers that may be replaced now, and the older ones only as the caller iterates.
    # `canonical` gives None for a height that the node does not have, and `filter` skips it.
    newest = [view.canonical(number) for number in range(first_unstable, last + 1)]
    if newest_first:
        return filter(None, chain(newest[::-1], map(view.canonical, range(first_unstable - 1, first - 1, -1))))
    return filter(None, chain(map(view.canonical, range(first, first_unstable)), newest))


def require_header(view: NodeView, ref: BlockRef) -> Header:
    """Return the header that `ref` names. Raises RpcError with geth's message if there is none."""
    header = find_header(view, ref)
    if header is None:
        raise server_error("header not found" if ref.hash is None else "header for hash not found")
    return header


def not_found(view: NodeView, what: str, message: str) -> Exception:
    """Return the error for a failed search: Pruned if `what` may be in a pruned block, or else one with `message`."""
    return Pruned(f"{what} is in no kept block", view.first) if view.first else server_error(message)


def state_not_kept(view: NodeView, header: Header) -> Exception:
    """Return the error for a pruned state. Libraries match on geth's "missing trie node"."""
    if header.number < view.oldest_state:
        why = f"is no longer kept; this node has states from block {view.oldest_state} on (node.toml: history)"
    else:
        why = "can be read, but too many values have changed since then to build a proof; ask for a newer block"
    return server_error(f"missing trie node {header.state_root.hex()}: the state of block {header.number} {why}")


def find_block(view: NodeView, ref: BlockRef) -> Block | None:
    """Return the block that `ref` names, or None."""
    if ref.made is not None:  # the pending block
        return ref.made
    header = find_header(view, ref)
    return None if header is None else view.block(header.hash)


@runtime_checkable
class ContractLedger(Protocol):
    """A ledger whose accounts may be contracts, as Ethereum's."""

    # The most gas that a transaction may ask for.
    transaction_gas_max: int
    blobs_per_block: int

    @property
    def begins(self) -> tuple[Activation, ...]:
        """The ledger's forks with their activation points, oldest first."""
        ...

    def code(self, address: bytes, state: StateReader) -> bytes:
        """Return an account's code."""
        ...

    def slot(self, address: bytes, slot: int, state: StateReader) -> int:
        """Return a word of an account's storage."""
        ...

    def message(self, sender: bytes, detail: EthereumTransaction) -> Message:
        """Convert a signed or unsigned transaction to an EVM message. Raises Refused."""
        ...

    def call(self, message: Message, context: BlockContext, state: StateReader) -> Result:
        """Execute a message without writing to the state. Thread-safe. Raises Refused."""
        ...

    def call_if_brief(self, message: Message, context: BlockContext, state: StateReader) -> Result | None:
        """Execute as `call` does if that certainly takes only milliseconds; else return None."""
        ...

    def call_and_write(
        self,
        message: Message,
        context: BlockContext,
        state: StateWriter,
        *,
        strict: bool,
        watcher: ExecutionObserver | None = None,
    ) -> Result:
        """Execute as `call` does, and write the changes. Only `strict` charges and checks the nonce. Raises Refused."""
        ...

    def simulate_transaction(
        self,
        message: Message,
        context: BlockContext,
        state: StateWriter,
        *,
        strict: bool,
        watcher: ExecutionObserver | None = None,
    ) -> Result:
        """Execute a message of any sender, and write its changes. `strict` checks fee and nonce. Raises Refused.

        Unlike `call_and_write`, it charges the offered fee even without `strict`.
        """
        ...

    def environment(self, context: BlockContext) -> Environment:
        """Return the block's values that contracts can read."""
        ...

    def fork_of(self, context: BlockContext, state: StateReader) -> Fork:
        """Return the fork that applies to such a block."""
        ...

    def advance(self, messages: Iterable[Message], context: BlockContext, state: StateWriter) -> list[Result]:
        """Replay a block's start and its first `messages` on `state`, which is its parent's. Raises Refused."""
        ...


def has_contracts(ledger: object) -> TypeGuard[ContractLedger]:
    """Return whether the ledger supports contracts."""
    return fits(ledger, ContractLedger)


def require_contracts(view: NodeView) -> ContractLedger:
    """Return the view's ledger. Raises RpcError if it has no contracts."""
    ledger = view.ledger
    if not has_contracts(ledger):
        raise server_error(f"the {ledger.name} ledger has no contracts")
    return ledger


def has_accounts(ledger: object) -> bool:
    """Return whether the ledger has Ethereum's account records and transactions."""
    return optional_members(ledger).gas_for is not None


def require_accounts(view: NodeView) -> Callable[[bytes | None, bytes, AccessList], int]:
    """Return the ledger's function (to, data, access list) -> gas. Raises RpcError if it has no Ethereum accounts."""
    gas_for = optional_members(view.ledger).gas_for
    if gas_for is None:
        raise server_error(f"the {view.ledger.name} ledger does not support Ethereum accounts and transactions")
    return gas_for


def up_to_certified(view: NodeView, header: Header) -> list[Header]:
    """Return a final block and its descendants up to the first with a certificate; empty if there is none yet.

    A certificate is a proof of finality. It also proves the ancestors, which may have none of their own.
    """
    headers: list[Header] = []
    for number in range(header.number, view.finalized.number + 1):
        canonical = view.canonical(number)
        if canonical is None:
            break
        if not headers and canonical.hash != header.hash:  # `header` itself is on another branch
            break
        headers.append(canonical)
        if view.certificate(canonical.hash):
            return headers
    return []
