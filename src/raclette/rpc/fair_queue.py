"""Waiting in line, fairly: callers take turns, however many requests each of them has."""

import asyncio
from collections import OrderedDict, deque
from collections.abc import Callable


class Lines:
    """One line for each caller. Who waits holds a future, which is done when it is called."""

    def __init__(self) -> None:
        self._lines: OrderedDict[str, deque[asyncio.Future[None]]] = OrderedDict()
        self._count = 0

    def __len__(self) -> int:
        """How many wait."""
        return self._count

    def join(self, caller: str) -> "asyncio.Future[None]":
        """Wait at the end of the caller's line. Cancel the future to leave it."""
        future: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._lines.setdefault(caller, deque()).append(future)
        self._count += 1
        future.add_done_callback(self._leave)
        return future

    def dismiss(self, caller: str, error: Exception) -> bool:
        """Raise `error` for the last one in the caller's line. False if there is none."""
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
        """Call the first of the next line. False if nobody waits."""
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
        """Call the first of the next line whose caller `may_go`, which is asked once for each until one may."""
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
