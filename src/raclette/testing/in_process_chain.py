"""Synchronous access for tests to the asynchronous development chain, without a server or background work.

The chain has a private event loop that runs only during `run`. There are three ways in:

- `answer` and `request` go through JSON-RPC, as a client would.
- `ask` calls an RPC handler directly.
- `send` and `call` return the EVM's own result. Their `fields` are a parsed transaction object of JSON-RPC, with bytes
  and integers in place of hex.

`testing.Chain` is the public wrapper. `DevChain` holds the blocks and the state, and `DevBackend` mines. A *forked*
chain continues that of a remote node (`dev.origin`, otherwise None) and fetches state from it on demand.
"""

import asyncio
import json
import math
import time
from collections.abc import Callable, Coroutine, Sequence
from concurrent.futures import ThreadPoolExecutor
from threading import RLock
from typing import Any, NamedTuple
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

# Contracts first run on the Python EVM. Once the chain has used LOAD_S CPU seconds, it switches to the faster native
# EVM if that is already compiled. After COMPILE_S it switches in any case, and compiles it (once per machine).
LOAD_S, COMPILE_S = 0.2, 10.0


class Outcome(NamedTuple):
    """A transaction's hash, block number and result."""

    hash: str
    block: int
    result: Result


class Mark(NamedTuple):
    """A restore point: the chain, its saved state, and the backend's settings, such as automatic mining."""

    dev: DevChain
    point: Point
    mode: Mode


class InProcessChain:
    """An in-process development chain with serialised access. Its clock is stopped and moves only on request."""

    def __init__(self, options: StartOptions) -> None:
        """Start the chain. Raises ConfigError, and ForkError if the forked node is unreachable."""
        self._loop = asyncio.new_event_loop()
        finalize(self, self._loop.close)  # also without `close`
        # Serialises requests and direct access from several threads.
        self._lock = RLock()
        self._loop_thread: ThreadPoolExecutor | None = None  # only for callers that run an event loop themselves
        # The calling threads' CPU time in `run`, and the total at which to try the native EVM (infinite once loaded).
        self._cpu_used_s, self._switch_after_s = 0.0, LOAD_S
        self.is_closed = False
        # Called in the caller's thread before anything that can change the chain, perhaps repeatedly. `testing.Chain`
        # sets it, to restore the chain between Hypothesis examples.
        self.before_use: Callable[[], None] = lambda: None
        dev = self.run(start(options))
        dev.clock.stop()
        self.backend = DevBackend(dev, self._on_block)
        self._newest_block: Mined | None = None  # set by `_on_block`; `send` clears it, then finds its result here
        self._feed = Feed(self.backend, LoopTimeBudget())
        # What every RPC handler gets. With `has_one_caller`, long work runs inline instead of in worker threads.
        self._context = Context(self.backend, LIMITS, Lookup(has_one_caller=True), Filters(self._feed))
        table = methods_of(self.backend)
        # A reset can replace the chain. Extend the backend's callback to stop the new chain's clock.
        self._original_on_replaced = self.backend.on_chain_replaced
        self.backend.on_chain_replaced = self._on_chain_replaced
        self._methods = table.methods
        self._dispatcher = Dispatcher(table, LIMITS)
        self.backend.impersonates_all = True  # any account may send without its key
        self._signing = Signing(self.backend, keys_of(dev.genesis))

    @property
    def dev(self) -> DevChain:
        """The current chain. `anvil_reset` replaces it when it forks a remote node's chain."""
        return self.backend.dev

    def _on_chain_replaced(self) -> None:
        self._original_on_replaced()
        self.dev.clock.stop()

    def run[T](self, work: Coroutine[Any, Any, T]) -> T:
        """Run `work` to completion and return its result; this blocks asynchronous callers too."""
        if self.is_closed:
            work.close()
            raise Misuse("this chain is closed")
        with self._lock:
            self.before_use()
            began = time.thread_time()
            if _is_in_loop():  # a thread cannot run two loops
                self._loop_thread = self._loop_thread or ThreadPoolExecutor(1, "raclette-testing")
                result = self._loop_thread.submit(self._loop.run_until_complete, work).result()
            else:
                result = self._loop.run_until_complete(work)
            self._cpu_used_s += time.thread_time() - began
        if self._cpu_used_s > self._switch_after_s:
            self._try_native_evm()
        return result

    def _try_native_evm(self) -> None:
        from raclette.ledgers.evm.native.machine import is_compiled

        if self._cpu_used_s > COMPILE_S or is_compiled():
            best_machine()  # called for its side effect: it loads the native EVM
            self._switch_after_s = math.inf
        else:
            self._switch_after_s = COMPILE_S

    def _on_block(self, mined: Mined) -> None:
        """Remember a new block, and print the `console.log` output of its contracts."""
        self._newest_block = mined
        for line in (line for lines in mined.said for line in lines):
            print(line)  # pytest shows it for failed tests

    def complete[T](self, work: Callable[[], T]) -> T:
        """Call `work` under the lock. On a fork it is repeated after each fetch of missing state. Raises ForkError."""
        with self._lock:
            self.before_use()
            return work() if self.dev.origin is None else self.run(self.backend.run_fetching(work))

    # Snapshots

    def mark(self) -> Mark:
        """Return a restore point."""
        with self._lock:
            return Mark(self.dev, self.dev.remember(), self.backend.mode)

    def go_back(self, mark: Mark) -> None:
        """Restore everything as it was at the mark. Raises Misuse if the chain was reset meanwhile."""
        with self._lock:
            reverted_blocks = self.complete(lambda: self.dev.restore(mark.point)) if self.dev is mark.dev else None
            if reverted_blocks is None:  # a reset has replaced `dev`, or has invalidated its restore points
                raise Misuse(
                    "the chain was reset meanwhile, so the state that was saved before the reset cannot be restored"
                )
            self.backend.publish_reverted(reverted_blocks)  # tells subscribers of the removed blocks
            if mark.mode != self.backend.mode:
                self.run(self.backend.restore(mark.mode))

    @property
    def version(self) -> object:
        """Opaque value for comparisons: while it stays equal, `go_back` has nothing to undo."""
        return self.dev, self.backend.view.version, self.backend.mode

    # JSON-RPC

    def answer(self, body: bytes) -> bytes:
        """Return the response to a JSON-RPC body."""
        return self.run(self._dispatcher.answer(body, self._context))

    def request(self, method: str, values: Sequence[Any]) -> Any:
        """Call an RPC method and return its result. Raises RpcError; Misuse for values that JSON lacks."""
        try:  # orjson would write NaN as null, which selects a default
            body = json.dumps({"jsonrpc": "2.0", "id": 1, "method": method, "params": values}, allow_nan=False)
        except (TypeError, ValueError) as error:
            raise Misuse(f"the parameters of {method} are not JSON: {error}") from None
        answer = orjson.loads(self.answer(body.encode()))
        if "error" in answer:
            raise RpcError(**answer["error"])
        return answer["result"]

    # Direct calls, without JSON encoding

    def ask(self, method: str, *values: Any) -> Any:
        """Call an async RPC handler with all its arguments, already parsed; not for forked chains. Raises RpcError."""
        return self.run(self._methods[method].handler(self._context, *values))

    def send(self, fields: dict[str, Any]) -> Outcome:
        """Send a transaction, mine it and return its outcome. Raises Refused if no block can contain it."""

        async def work() -> tuple[str, Outcome | None]:
            self._newest_block = None  # a block that `go_back` has undone may contain the very same transaction
            origin = self.dev.origin
            if origin is None:
                sent_hash = await self._signing.send_unsigned(self._context, fields)
            else:
                sent_hash = await origin.run_fetching(lambda: self._signing.send_unsigned(self._context, fields))
            outcome = self._outcome_of(sent_hash)
            if outcome is None:  # automatic mining is off, or the transaction has to wait
                await self.backend.mine()
                outcome = self._outcome_of(sent_hash)
            return sent_hash, outcome

        try:  # in one run, or another thread's block could come in between
            sent_hash, outcome = self.run(work())
        except RpcError as error:
            raise Refused("impossible", error.message) from None
        if outcome is None:
            raise Refused(
                "waits",
                f"{sent_hash} waits for an earlier transaction of its sender and is not in a block yet; send the "
                "transactions with the lower nonces first",
            )
        return outcome

    def _outcome_of(self, transaction_hash: str) -> Outcome | None:
        """Return the transaction's outcome if it is in the newest block."""
        if self._newest_block is None:
            return None
        executed, results = self._newest_block.executed, self._newest_block.results
        for transaction, result in zip(executed.transactions, results, strict=True):
            if transaction_hash == "0x" + transaction.hash.hex():
                return Outcome(transaction_hash, executed.header.number, result)
        return None

    def call(self, fields: dict[str, Any]) -> Result:
        """Execute a read-only call on the head's state. Raises Refused."""
        dev, ledger = self.dev, self.dev.ledger

        def work() -> Result:
            # Only its `block_hash` is used, which serves the opcode BLOCKHASH.
            snapshot = StateSnapshot(dev.state, lambda number: dev.chain.hash_before(dev.head.parent_hash, number))
            nonce = read_account(dev.state, fields["from"]).nonce
            message = ledger.message(fields["from"], unsigned_transaction(fields, nonce, LIMITS.call_gas_max))
            return ledger.call(message, SimulatedContext.of(dev.head, snapshot.block_hash), dev.state)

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
        if self._loop_thread is not None:
            self._loop_thread.shutdown()
        self._loop.close()
        self.dev.store.close()


def _is_in_loop() -> bool:
    try:
        asyncio.get_running_loop()
    except RuntimeError:
        return False
    return True
