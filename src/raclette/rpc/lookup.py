"""Blocks and transactions as callers name them, found through the node's view, decoded off the event loop."""

import asyncio
import time
from collections.abc import Awaitable, Callable, Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from itertools import chain
from typing import TYPE_CHECKING, Any, Protocol, TypeGuard, TypeVar, runtime_checkable

import orjson

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.chain.ledger import BlockContext, StateReader, StateWriter, Transaction
from raclette.chain.past import FrozenState, PastState
from raclette.chain.receipt import Receipt
from raclette.chain.transaction import AccessList, EthereumTransaction
from raclette.ledgers.evm.contract import Message, Result
from raclette.ledgers.evm.forks import Fork
from raclette.ledgers.evm.timetable import Begin
from raclette.node.view import NodeView
from raclette.primitives.units import MEBIBYTE
from raclette.rpc.admission import Admission, leave_place
from raclette.rpc.config import RpcLimits
from raclette.rpc.encoding import Json, Memory
from raclette.rpc.errors import server_error
from raclette.rpc.kinds import BlockRef
from raclette.rpc.loop_time_budget import OTHERS_SHARE
from raclette.rpc.pending import NextBlock, Pending
from raclette.rpc.render import transaction_json
from raclette.rpc.state_snapshots import Moment, Moments, fits, remembers

if TYPE_CHECKING:
    from raclette.ledgers.evm.plain.watching import Watcher

# Decoded blocks kept: about 2 MB for each full one. Explorers ask for the newest few again and again.
DECODED_BLOCKS_MAX = 8
# Bytes of JSON kept of the same blocks: a full one has 1 MB of transactions, and 0.6 MB of receipts.
JSON_BYTES_KEPT_MAX = 16 * MEBIBYTE
# Transactions of the pool whose JSON is kept, at some 700 bytes: as many as wait in a full one.
WAITING_KEPT_MAX = 10_000
# Slots proven before others get their turn: about a millisecond's work.
SLOTS_PER_TURN = 16
# Receipts of blocks that used no more gas than this are read in place: their logs take a few milliseconds at most.
RECEIPTS_IN_PLACE_GAS = 1_000_000
# Up to this many signature recoveries (43 us each) are cheaper in place than in a thread.
DECODE_IN_PLACE_MAX = 4
# Blocks below the head that another branch may replace while somebody reads them one by one: as many as the chain keeps
# in memory. To look them up takes a tenth of a millisecond.
MOVABLE_MAX = 128

T = TypeVar("T")


class _Desk:
    """A thread that serves one caller after the other."""

    def __init__(self, name: str) -> None:
        self._thread = ThreadPoolExecutor(1, name)
        self._line = Admission(RpcLimits(in_flight_max=1))

    async def ask(self, caller: str, work: Callable[[], T]) -> T:
        """What `work` gives. The body that asks leaves its place: another one can be answered meanwhile."""
        leave_place()
        async with self._line.place(caller, 0):
            return await asyncio.get_running_loop().run_in_executor(self._thread, work)

    def close(self) -> None:
        """Begin nothing more."""
        self._thread.shutdown(wait=False, cancel_futures=True)


class _Here:
    """Serves a program whose only caller is itself: in the thread that asks."""

    async def ask(self, _: str, work: Callable[[], T]) -> T:
        """Return what `work` gives."""
        return work()

    def close(self) -> None:
        """Do nothing: there is no thread."""


class Lookup:
    """Bounded memory of decoded blocks over a view, and of what they look like."""

    def __init__(self, *, has_one_caller: bool = False) -> None:
        """`has_one_caller`: no other request waits, so that long work needs no thread of its own."""
        self._decoded: Memory[tuple[Transaction, ...]] = Memory(DECODED_BLOCKS_MAX)
        self._json: Memory[Json] = Memory(JSON_BYTES_KEPT_MAX, lambda json: len(json.text))
        self._waiting: dict[bytes, bytes] = {}
        self._past: Moments[PastState] = Moments()
        self._frozen: Moments[FrozenState] = Moments()
        self._next = NextBlock()
        # One thread: several would only fight for the interpreter, and the loop with them.
        self._helper = None if has_one_caller else ThreadPoolExecutor(1, "rpc-helper")
        # Contracts have their own: they may take a second, for most of which native code leaves the interpreter alone.
        # Traces take seconds, for which calls should not wait.
        self._contracts, self._traces, self._uploads = (
            _Here() if has_one_caller else _Desk(name) for name in ("rpc-contracts", "rpc-traces", "rpc-uploads")
        )

    def close(self) -> None:
        """Look for nothing more."""
        if self._helper is not None:
            self._helper.shutdown(wait=False, cancel_futures=True)
        self._contracts.close()
        self._traces.close()
        self._uploads.close()

    async def elsewhere(self, work: Callable[[], T]) -> T:
        """What `work` gives, which takes long and touches nothing that changes."""
        return work() if self._helper is None else await asyncio.get_running_loop().run_in_executor(self._helper, work)

    async def ask_contract(self, caller: str, work: Callable[[], T]) -> T:
        """What `work` finds out, beside the event loop: one question after the other, caller by caller. It may use a
        `Moment`."""
        return await self._contracts.ask(caller, work)

    async def trace(self, caller: str, work: Callable[[], T]) -> T:
        """The same for work that watches contracts in plain Python. It must let others have the interpreter: see
        `traces.budget`."""
        return await self._traces.ask(caller, work)

    async def read_upload(self, caller: str, work: Callable[[], T]) -> T:
        """The same for files that visitors of the explorer send. Parsers keep the interpreter for themselves, so the
        thread rests several times as long as it has worked."""

        def work_and_rest() -> T:
            began = time.thread_time()
            try:
                return work()
            finally:
                time.sleep(OTHERS_SHARE * (time.thread_time() - began))

        return await self._uploads.ask(caller, work_and_rest)

    async def pending(self, view: NodeView, caller: str) -> Pending:
        """The block that would come next."""

        return await self._next.get(
            view, lambda head: self.moment(view, head), lambda work: self.ask_contract(caller, work)
        )

    async def moment(self, view: NodeView, header: Header) -> Moment:
        """A block's state for `ask_contract`. Raises RpcError if it is no longer kept.

        It is a snapshot, of the head's state, too: blocks may come and go while a contract runs, and what it sees
        stays. To run it on the live state, and once more if that has moved, would cost the same work twice just when
        there is most to do; a snapshot takes half a millisecond, once a block, and only if somebody asks.
        """
        if (pending := self._next.find(header.hash)) is not None:
            return pending.moment
        if (past := self._past_of(view, header)) is not None:
            state = await self.elsewhere(past.state)
            if state is not None:
                return Moment(state, past.block_hash)
        elif remembers(view) and (frozen := self._frozen.get(header.hash, view.frozen)) is not None:
            return Moment(frozen.state(), frozen.block_hash)
        raise state_not_kept(view, header)

    async def transactions(self, view: NodeView, block: Block) -> tuple[Transaction, ...]:
        """The block's transactions with their senders."""
        if (pending := self._next.find(block.hash)) is not None:
            return pending.transactions

        def decode() -> tuple[Transaction, ...]:
            one = view.decode if remembers(view) else view.ledger.decode
            return tuple(map(one, block.transactions))

        async def make() -> tuple[Transaction, ...]:
            if len(block.transactions) <= DECODE_IN_PLACE_MAX:
                return decode()
            return await self.elsewhere(decode)

        return await self._decoded.recall(block.hash, make)

    async def receipts(self, view: NodeView, block: Block) -> tuple[Receipt, ...]:
        """One for each transaction. Raises RpcError if they are not there (yet)."""
        if (pending := self._next.find(block.hash)) is not None:
            return pending.receipts
        receipts = None
        if block.header.gas_used > RECEIPTS_IN_PLACE_GAS:
            head = view.head.hash
            frozen = self._frozen.get(head, view.frozen) if remembers(view) else None
            receipts = None if frozen is None else await self.elsewhere(lambda: frozen.receipts(block.hash))
        if receipts is None:
            receipts = view.receipts(block.hash)
        if receipts is None or len(receipts) != len(block.transactions):
            raise server_error(f"the receipts of block {block.number} are not here")
        return receipts

    def waiting_json(self, transaction: Transaction) -> orjson.Fragment:
        """A transaction that waits. Whoever looks at the pool again sees most of them again."""
        text = self._waiting.get(transaction.hash)
        if text is None:
            if len(self._waiting) >= WAITING_KEPT_MAX:
                self._waiting.clear()
            text = self._waiting[transaction.hash] = orjson.dumps(transaction_json(transaction))
        return orjson.Fragment(text)

    async def state(self, view: NodeView, header: Header) -> StateReader | None:
        """The state after a block, or None if it is no longer kept."""
        if (pending := self._next.find(header.hash)) is not None:
            return pending.moment.state
        past = self._past_of(view, header)
        return view.state(header.hash) if past is None else await self.elsewhere(past.state)

    async def require_state(self, view: NodeView, ref: BlockRef) -> tuple[Header, StateReader]:
        """A block and the state after it. Raises RpcError if it is unknown or its state is no longer kept."""
        header = require_header(view, ref)
        state = await self.state(view, header)
        if state is None:
            raise state_not_kept(view, header)
        return header, state

    async def prove(self, view: NodeView, header: Header, key: bytes) -> list[bytes] | None:
        """Trie nodes from the block's state root to `key`, or None if they are no longer kept."""
        past = self._past_of(view, header)
        return view.prove(header.hash, key) if past is None else await self.elsewhere(lambda: past.prove(key))

    async def prove_slots(
        self, view: NodeView, header: Header, address: bytes, slots: Sequence[int]
    ) -> list[list[bytes]] | None:
        """As `prove`, from an account's storage root to each of its slots."""
        past = self._past_of(view, header)
        if past is not None:
            return await self.elsewhere(lambda: past.prove_slots(address, slots))
        proofs: list[list[bytes]] = []
        for start in range(0, len(slots), SLOTS_PER_TURN):
            more = view.prove_slots(header.hash, address, slots[start : start + SLOTS_PER_TURN])
            if more is None:
                return None
            proofs += more
            await asyncio.sleep(0)
        return proofs

    def _past_of(self, view: NodeView, header: Header) -> PastState | None:
        if header.number >= view.head.number or not remembers(view):
            return None
        return self._past.get(header.hash, view.past)

    async def json(self, what: str, block: Block, make: Callable[[], Awaitable[Any]]) -> Json:
        """JSON of what `make` gives, kept under the block and `what`: it must follow from the block alone."""

        async def encode() -> Json:
            return Json(orjson.dumps(await make()))

        return await self._json.recall(what.encode() + block.hash, encode)


def find_header(view: NodeView, ref: BlockRef) -> Header | None:
    """The header that `ref` names, or None if there is none."""
    if ref.made is not None:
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


def movable_from(view: NodeView, first: int, last: int) -> int:
    """Number of the first of these blocks that another branch may replace while they are read; `last` + 1 if none."""
    return min(last + 1, max(first, view.finalized.number + 1, last + 1 - MOVABLE_MAX))


def on_branch(view: NodeView, first: int, last: int, *, newest_first: bool = False) -> Iterator[Header]:
    """The blocks from `first` to `last` on the head's branch as it is now, oldest first if nothing is said: while they
    are read, it may change."""
    movable = movable_from(view, first, last)
    newest = [view.canonical(number) for number in range(movable, last + 1)]
    if newest_first:
        return filter(None, chain(newest[::-1], map(view.canonical, range(movable - 1, first - 1, -1))))
    return filter(None, chain(map(view.canonical, range(first, movable)), newest))


def require_header(view: NodeView, ref: BlockRef) -> Header:
    """As `find_header`. Raises RpcError, worded as geth's, where there is none."""
    header = find_header(view, ref)
    if header is None:
        raise server_error("header not found" if ref.hash is None else "header for hash not found")
    return header


def state_not_kept(view: NodeView, header: Header) -> Exception:
    """geth says "missing trie node" and libraries look for these words."""
    if header.number < view.oldest_state:
        why = f"is no longer kept; this node has states from block {view.oldest_state} on (node.toml: history)"
    else:
        why = "can be read, but too much has changed since to prove anything of it"
    return server_error(f"missing trie node {header.state_root.hex()}: the state of block {header.number} {why}")


def find_block(view: NodeView, ref: BlockRef) -> Block | None:
    """The whole block that `ref` names, or None."""
    if ref.made is not None:
        return ref.made
    header = find_header(view, ref)
    return None if header is None else view.block(header.hash)


@runtime_checkable
class AccountLedger(Protocol):
    """A ledger whose accounts (their records included) and transactions are Ethereum's. It says so by saying what a
    transaction costs before it is signed."""

    def gas_for(self, to: bytes | None, data: bytes, access_list: AccessList = ()) -> int:
        """Gas that such a transaction uses. Raises Refused."""
        ...


@runtime_checkable
class ContractLedger(Protocol):
    """A ledger whose accounts may be contracts, as Ethereum's."""

    # The most gas that a transaction may ask for.
    transaction_gas_max: int
    blobs_per_block: int

    @property
    def begins(self) -> tuple[Begin, ...]:
        """By which rules its blocks work, and from when on; the oldest first."""
        ...

    def code(self, address: bytes, state: StateReader) -> bytes:
        """An account's code."""
        ...

    def slot(self, address: bytes, slot: int, state: StateReader) -> int:
        """A word of an account's storage."""
        ...

    def message(self, sender: bytes, detail: EthereumTransaction) -> Message:
        """What a transaction, signed or not, asks the machine. Raises Refused."""
        ...

    def call(self, message: Message, context: BlockContext, state: StateReader) -> Result:
        """What it would do in a block with that context, on that state. Any thread may ask. Raises Refused."""
        ...

    def call_at_once(self, message: Message, context: BlockContext, state: StateReader) -> Result | None:
        """The same, if that is sure to take some milliseconds at most; else None."""
        ...

    def try_out(
        self,
        message: Message,
        context: BlockContext,
        state: StateWriter,
        *,
        strict: bool,
        watcher: "Watcher | None" = None,
    ) -> Result:
        """The same, and what it changes is written. If `strict`, it must pay, and have the right nonce. A `watcher` is
        told of each call. Raises Refused."""
        ...

    def play(
        self,
        message: Message,
        context: BlockContext,
        state: StateWriter,
        *,
        strict: bool,
        watcher: "Watcher | None" = None,
    ) -> Result:
        """A transaction of a block that nobody has made: it pays what it bids, and what it changes is written. If
        `strict`, it must bid enough, and have the right nonce. Raises Refused."""
        ...

    def fork_of(self, context: BlockContext, state: StateReader) -> Fork:
        """By which rules such a block works."""
        ...

    def advance(self, messages: Iterable[Message], context: BlockContext, state: StateWriter) -> list[Result]:
        """Begin a block on the state before it, and execute its first transactions again. Raises Refused."""
        ...


def has_contracts(ledger: object) -> TypeGuard[ContractLedger]:
    """May its accounts be contracts?"""
    return fits(ledger, ContractLedger)


def require_contracts(view: NodeView) -> ContractLedger:
    """The view's ledger. Raises RpcError if it has no contracts."""
    ledger = view.ledger
    if not has_contracts(ledger):
        raise server_error(f"the {ledger.name} ledger has no contracts")
    return ledger


def require_accounts(view: NodeView) -> AccountLedger:
    """The view's ledger. Raises RpcError if it is of another kind."""
    ledger = view.ledger
    if not isinstance(ledger, AccountLedger):
        raise server_error(f"the {ledger.name} ledger has no accounts and transactions as Ethereum's")
    return ledger
