"""Round-robin queue: callers take turns, however many requests each has.

The RPC server uses it wherever requests wait for a slot or for CPU time. A *caller* is the name of a client.
"""

import asyncio
from collections import OrderedDict, deque
from collections.abc import Callable


class FairQueue:
    """One FIFO queue of futures per caller."""

    def __init__(self) -> None:
        # The caller whose turn is next comes first. Cancelled futures stay in the queues, and are dropped when reached.
        self._queues: OrderedDict[str, deque[asyncio.Future[None]]] = OrderedDict()
        self._count = 0

    def __len__(self) -> int:
        return self._count

    def join(self, caller: str) -> asyncio.Future[None]:
        """Queue a future for the caller, which completes when its turn comes. Cancel it to leave the queue."""
        future: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._queues.setdefault(caller, deque()).append(future)
        self._count += 1
        future.add_done_callback(self._on_done)
        return future

    def dismiss(self, caller: str, error: Exception) -> bool:
        """Fail the caller's last future with `error`. Return False if there is none."""
        queue = self._queues.get(caller, deque())
        while queue:
            last = queue.pop()
            if not queue:
                del self._queues[caller]
            if not last.done():
                last.set_exception(error)
                return True
        return False

    def _on_done(self, _: asyncio.Future[None]) -> None:
        self._count -= 1

    def wake_next(self) -> bool:
        """Complete the next caller's first future. Return False if all queues are empty."""
        while self._queues:
            caller, queue = next(iter(self._queues.items()))
            future = queue.popleft()
            if queue:
                self._queues.move_to_end(caller)
            else:
                del self._queues[caller]
            if not future.done():
                future.set_result(None)
                return True
        return False

    def wake_next_if(self, admit: Callable[[str], bool]) -> bool:
        """Complete the first future of the next caller for which `admit` is true; return whether there was one.

        `admit` may reserve a resource: whenever it returns True, that caller is woken.
        """
        for caller, queue in list(self._queues.items()):
            while queue and queue[0].done():
                queue.popleft()
            if queue and not admit(caller):
                continue
            has_waiter = bool(queue)
            if has_waiter:
                queue.popleft().set_result(None)
                self._queues.move_to_end(caller)
            if not queue:
                del self._queues[caller]
            if has_waiter:
                return True
        return False
