"""Round-robin queue: callers take turns, however many requests each has."""

import asyncio
from collections import OrderedDict, deque
from collections.abc import Callable


class FairQueue:
    """One FIFO queue of futures per caller."""

    def __init__(self) -> None:
        self._lines: OrderedDict[str, deque[asyncio.Future[None]]] = OrderedDict()
        self._count = 0

    def __len__(self) -> int:
        return self._count

    def join(self, caller: str) -> "asyncio.Future[None]":
        """Append a future to the caller's queue; it completes when called. Cancel it to leave."""
        future: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._lines.setdefault(caller, deque()).append(future)
        self._count += 1
        future.add_done_callback(self._leave)
        return future

    def dismiss(self, caller: str, error: Exception) -> bool:
        """Fail the caller's last future with `error`. Return False if there is none."""
        line = self._lines.get(caller, deque())
        while line:
            last = line.pop()
            if not line:
                del self._lines[caller]
            if not last.done():
                last.set_exception(error)
                return True
        return False

    def _leave(self, _: "asyncio.Future[None]") -> None:
        self._count -= 1

    def call(self) -> bool:
        """Complete the next caller's first future. Return False if all queues are empty."""
        while self._lines:
            caller, line = next(iter(self._lines.items()))
            future = line.popleft()
            if line:
                self._lines.move_to_end(caller)
            else:
                del self._lines[caller]
            if not future.done():
                future.set_result(None)
                return True
        return False

    def call_if(self, may_go: Callable[[str], bool]) -> bool:
        """Complete the first future of the next caller for which `may_go` is true; return whether there was one."""
        for caller, line in list(self._lines.items()):
            while line and line[0].done():
                line.popleft()
            if line and not may_go(caller):
                continue
            is_called = bool(line)
            if is_called:
                line.popleft().set_result(None)
                self._lines.move_to_end(caller)
            if not line:
                del self._lines[caller]
            if is_called:
                return True
        return False
