"""A thread for the slow checks of a ledger (`chain.ledger.ChecksSlowly`), such as the proofs of a ballot.

The *ledger* is the application that executes transactions. It caches the result of each slow check, so this module only
runs the checks early, and ignores their results. Clients' and peers' transactions wait for that before the node sees
them.

The event loop *selects* the checks: it asks the ledger which one a transaction needs in the head's state. So a
transaction that the cheap rules refuse costs no verification. There is only one thread, so a transaction that arrives
twice finds its cached result. A check that cannot be selected in the head's state runs on the loop, when its block is
executed.
"""

import asyncio
import time
from collections.abc import Callable, Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor

from raclette.chain.ledger import ChecksSlowly, Transaction
from raclette.live.logs import Logger
from raclette.node.host import Parcel
from raclette.node.sync import Bodies
from raclette.node.view import NodeView
from raclette.node.wire import BlockTransactions, Transactions

_log = Logger("host")

# Seconds for which the loop selects checks before it does something else.
SELECTION_S = 0.005


class SlowChecks:
    """The slow checks of one node. Use it on the event loop."""

    def __init__(self, ledger: ChecksSlowly, view: NodeView, decode: Callable[[bytes], Transaction]) -> None:
        self._ledger, self._view, self._decode = ledger, view, decode
        self._thread = ThreadPoolExecutor(1, "proofs")
        self._running: set[asyncio.Task[float]] = set()

    def start(self, transactions: Iterable[Transaction]) -> asyncio.Task[float] | None:
        """Return a task that runs the transactions' checks and returns their CPU seconds; None if none is needed."""
        remaining = iter(transactions)
        checks, is_last = self._select(remaining)
        if is_last and not checks:
            return None
        task = asyncio.create_task(self._run_batches(checks, is_last, remaining))
        self._running.add(task)
        task.add_done_callback(self._running.discard)
        return task

    def txs_in(self, parcel: Parcel) -> Iterable[Transaction]:
        """Return the transactions in a parcel, which is a peer's decoded and verified frame."""
        match parcel.content:
            case Transactions(transactions):  # gossip for the mempool
                return transactions
            case BlockTransactions(_, indexed):  # requested transactions of one block, as (index, transaction)
                return (transaction for _, transaction in indexed)
            case Bodies(_, bodies):  # blocks fetched while catching up, as (block hash, encoded transactions)
                return (self._decode(raw) for _, raws in bodies for raw in raws)
        return ()

    def _select(self, remaining: Iterable[Transaction]) -> tuple[list[Callable[[], object]], bool]:
        """Consume transactions for up to SELECTION_S; return their checks, and whether this batch is the last."""
        checks: list[Callable[[], object]] = []
        state, began = None, 0.0
        try:
            for transaction in remaining:
                # Fetch the state only at the first transaction, since most frames carry none.
                if state is None:
                    state, began = self._view.state(self._view.head.hash), time.perf_counter()
                if state is not None and (check := self._ledger.slow_check(transaction, state)) is not None:
                    checks.append(check)
                if time.perf_counter() - began > SELECTION_S:
                    return checks, False
        except Exception:  # the node meets the same fault when it admits the transaction, and handles it there
            _log.exception("ledger-failed")
        return checks, True

    async def _run_batches(
        self, checks: Sequence[Callable[[], object]], is_last: bool, remaining: Iterable[Transaction]
    ) -> float:
        """Run `checks` in the thread, then select and run further batches; return the thread's CPU seconds."""
        seconds = 0.0
        while True:
            seconds += await asyncio.get_running_loop().run_in_executor(self._thread, _run_checks, checks)
            if is_last:
                return seconds
            checks, is_last = self._select(remaining)

    def close(self) -> None:
        """Cancel the waiting checks and stop the thread."""
        for task in self._running:
            task.cancel()
        self._thread.shutdown(wait=False, cancel_futures=True)


def _run_checks(checks: Sequence[Callable[[], object]]) -> float:
    began = time.thread_time()
    try:
        for check in checks:
            check()
    except Exception:  # as in `_select`
        _log.exception("ledger-failed")
    return time.thread_time() - began
