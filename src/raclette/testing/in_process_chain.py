"""Development chain without a server: its event loop runs in the caller's thread, only during a call."""

import asyncio
import json
import math
import time
from collections.abc import Callable, Coroutine, Sequence
from concurrent.futures import ThreadPoolExecutor
from threading import RLock
from typing import Any, NamedTuple, TypeVar
from weakref import finalize

import orjson

from raclette.dev.backend import DevBackend, Mode
from raclette.dev.chain import DevChain, Mined
from raclette.dev.rpc_table import LIMITS, keys_of, methods_of
from raclette.dev.signing import Signing
from raclette.dev.snapshots import Point
from raclette.dev.start import StartOptions, start
from raclette.ledgers.evm.contract import Result
from raclette.ledgers.evm.ledger import best_machine
from raclette.ledgers.evm.overrides import SimulatedContext
from raclette.ledgers.evm.records import read_account
from raclette.primitives.errors import Misuse, Refused
from raclette.rpc.dispatch import Dispatcher
from raclette.rpc.errors import RpcError
from raclette.rpc.feed import Feed
from raclette.rpc.filters import Filters
from raclette.rpc.http.loop_time_budget import LoopTimeBudget
from raclette.rpc.lookup import Lookup
from raclette.rpc.read_only_calls import unsigned_transaction
from raclette.rpc.state_snapshots import StateSnapshot
from raclette.rpc.table import Context

T = TypeVar("T")

# Contracts start on the Python EVM. After LOAD_S CPU seconds the native EVM is loaded if it is compiled; after
# COMPILE_S it is compiled, once per machine.
LOAD_S, COMPILE_S = 0.2, 10.0


class Outcome(NamedTuple):
    """A transaction's hash, block number and result."""

    hash: str
    block: int
    result: Result


class Mark(NamedTuple):
    """A restore point of a chain and its backend's mode."""

    dev: DevChain
    point: Point
    mode: Mode


class InProcessChain:
    """An in-process development chain with serialised access. Its clock is stopped and moves only on request."""

    def __init__(self, options: StartOptions) -> None:
        """Start the chain. Raises ConfigError, and Elsewhere if the forked node is unreachable."""
        self._loop = asyncio.new_event_loop()
        finalize(self, self._loop.close)  # also without `close`
        # Serialises requests and direct access from several threads.
        self._lock = RLock()
        self._helper: ThreadPoolExecutor | None = None
        self._spent, self._patience = 0.0, LOAD_S
        self.is_closed = False
        # Called in the caller's thread before anything that can change the chain.
        self.before_use: Callable[[], None] = lambda: None
        dev = self.run(start(options))
        dev.clock.stop()
        self.backend = DevBackend(dev, self._hear)
        self._newest: Mined | None = None
        self._feed = Feed(self.backend, LoopTimeBudget())
        self._context = Context(self.backend, LIMITS, Lookup(has_one_caller=True), Filters(self._feed))
        table = methods_of(self.backend)
        self._fit, self.backend.on_begin = self.backend.on_begin, self._begin
        self._methods = table.methods
        self._dispatcher = Dispatcher(table, LIMITS)
        self.backend.impersonates_all = True
        self._signing = Signing(self.backend, keys_of(dev.genesis))

    @property
    def dev(self) -> DevChain:
        """The chain: another one after `anvil_reset` to a node's chain."""
        return self.backend.dev

    def _begin(self) -> None:
        self._fit()
        self.dev.clock.stop()

    def run(self, work: Coroutine[Any, Any, T]) -> T:
        """Run `work` to completion and return its result; this blocks asynchronous callers too."""
        if self.is_closed:
            work.close()
            raise Misuse("this chain is closed")
        with self._lock:
            self.before_use()
            began = time.thread_time()
            if _is_in_loop():  # a thread cannot run two loops
                self._helper = self._helper or ThreadPoolExecutor(1, "raclette-testing")
                result = self._helper.submit(self._loop.run_until_complete, work).result()
            else:
                result = self._loop.run_until_complete(work)
            self._spent += time.thread_time() - began
        if self._spent > self._patience:
            self._quicken()
        return result

    def _quicken(self) -> None:
        from raclette.ledgers.evm.native.machine import is_compiled

        if self._spent > COMPILE_S or is_compiled():
            best_machine()
            self._patience = math.inf
        else:
            self._patience = COMPILE_S

    def _hear(self, mined: Mined) -> None:
        self._newest = mined
        for line in (line for lines in mined.said for line in lines):
            print(line)  # pytest shows it for failed tests

    def complete(self, work: Callable[[], T]) -> T:
        """Run `work`, fetching missing forked state as needed. Raises Elsewhere."""
        with self._lock:
            self.before_use()
            return work() if self.dev.origin is None else self.run(self.backend.complete(work))

    # Snapshots

    def mark(self) -> Mark:
        """Return a restore point."""
        with self._lock:
            return Mark(self.dev, self.dev.remember(), self.backend.mode)

    def go_back(self, mark: Mark) -> None:
        """Restore everything as it was at the mark. Raises Misuse if the chain was reset meanwhile."""
        with self._lock:
            left = self.complete(lambda: self.dev.restore(mark.point)) if self.dev is mark.dev else None
            if left is None:
                raise Misuse("the chain was reset meanwhile: it cannot be restored")
            self.backend.left(left)
            if mark.mode != self.backend.mode:
                self.run(self.backend.restore(mark.mode))

    @property
    def version(self) -> object:
        """Value that changes with everything that `go_back` restores."""
        return self.dev, self.backend.view.version, self.backend.mode

    # JSON-RPC

    def answer(self, body: bytes) -> bytes:
        """Return the response to a JSON-RPC body."""
        return self.run(self._dispatcher.answer(body, self._context))

    def request(self, method: str, values: Sequence[Any]) -> Any:
        """Call an RPC method and return its result. Raises RpcError; Misuse for values that JSON lacks."""
        try:  # orjson would write NaN as null, which selects a default
            body = json.dumps({"jsonrpc": "2.0", "id": 1, "method": method, "params": values}, allow_nan=False)
        except (TypeError, ValueError) as wrong:
            raise Misuse(f"the parameters of {method} are not JSON: {wrong}") from None
        answer = orjson.loads(self.answer(body.encode()))
        if "error" in answer:
            raise RpcError(**answer["error"])
        return answer["result"]

    # The same without JSON

    def ask(self, method: str, *values: Any) -> Any:
        """Call an RPC handler with parsed arguments; not for forked chains. Raises RpcError."""
        return self.run(self._methods[method].handler(self._context, *values))

    def send(self, fields: dict[str, Any]) -> Outcome:
        """Send a transaction, mine it and return its outcome. Raises Refused if no block can contain it."""

        async def work() -> tuple[str, Outcome | None]:
            self._newest = None  # it may have been undone, with the same transaction in it
            origin = self.dev.origin
            if origin is None:
                sent = await self._signing.send_unsigned(self._context, fields)
            else:
                sent = await origin.complete(lambda: self._signing.send_unsigned(self._context, fields))
            outcome = self._find(sent)
            if outcome is None:  # automine is off
                await self.backend.mine()
                outcome = self._find(sent)
            return sent, outcome

        try:  # in one run, or another thread's block could come in between
            sent, outcome = self.run(work())
        except RpcError as error:
            raise Refused("impossible", error.message) from None
        if outcome is None:
            raise Refused("waits", f"{sent} waits for an earlier transaction of its sender")
        return outcome

    def _find(self, transaction_hash: str) -> Outcome | None:
        """Return the transaction's outcome if it is in the newest block."""
        if self._newest is None:
            return None
        executed, results = self._newest.executed, self._newest.results
        for transaction, result in zip(executed.transactions, results, strict=True):
            if transaction_hash == "0x" + transaction.hash.hex():
                return Outcome(transaction_hash, executed.header.number, result)
        return None

    def call(self, fields: dict[str, Any]) -> Result:
        """Execute a read-only call on the head's state. Raises Refused."""
        dev, ledger = self.dev, self.dev.ledger

        def work() -> Result:
            moment = StateSnapshot(dev.state, lambda number: dev.chain.hash_before(dev.head.parent_hash, number))
            nonce = read_account(dev.state, fields["from"]).nonce
            message = ledger.message(fields["from"], unsigned_transaction(fields, nonce, LIMITS.call_gas_max))
            return ledger.call(message, SimulatedContext.of(dev.head, moment.block_hash), dev.state)

        return self.complete(work)

    def close(self) -> None:
        """Close the chain. Idempotent."""
        if self.is_closed:
            return
        self.backend.close()
        self._context.filters.close()
        self.run(self._feed.close())
        self._context.lookup.close()
        self.is_closed = True
        if self._helper is not None:
            self._helper.shutdown()
        self._loop.close()
        self.dev.store.close()


def _is_in_loop() -> bool:
    try:
        asyncio.get_running_loop()
    except RuntimeError:
        return False
    return True
