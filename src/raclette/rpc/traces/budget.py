"""Time, step and size limits of a trace. Traces use the Python EVM, about 100 times slower than the native one."""

import time
from collections.abc import Iterable, Iterator
from typing import TYPE_CHECKING, Any

from raclette.rpc.config import RpcLimits
from raclette.rpc.encoding import encode_to_keep
from raclette.rpc.errors import RESPONSE_TOO_LARGE, RpcError, server_error

if TYPE_CHECKING:  # the Python EVM is imported only for tracing
    from raclette.ledgers.evm.plain.frame import Call, CallResult, Frame
    from raclette.ledgers.evm.schedule import Opcode


# Opcodes between two time checks: about half a millisecond.
STEPS_PER_CHECK = 256
# A trace runs in a worker thread, and sleeps this long at each check to release the GIL. Otherwise each iteration of
# the event loop would wait 5 ms for the GIL.
PAUSE_S = 0.00001


class Budget:
    """A trace's remaining seconds, steps and bytes. All methods raise RpcError when one is used up."""

    def __init__(self, limits: RpcLimits) -> None:
        self._limits = limits
        self._deadline = time.monotonic() + limits.trace_s
        self._steps = self._bytes = 0

    def step(self) -> None:
        """Count one opcode."""
        self._steps += 1
        if not self._steps % STEPS_PER_CHECK:
            self.pause_and_check()

    def pause_and_check(self) -> None:
        """Release the GIL, then check steps and time."""
        time.sleep(PAUSE_S)
        if self._steps > self._limits.trace_steps_max:
            raise server_error(f"trace too long: it has more than {self._limits.trace_steps_max} steps")
        self.check_time()

    def check_time(self) -> None:
        """Check the time without sleeping, for work in the event loop."""
        if time.monotonic() > self._deadline:
            raise server_error(f"execution timeout: a trace may take {self._limits.trace_s:g} s")

    def each[T](self, items: Iterable[T]) -> Iterator[T]:
        """Yield the items, checking the budget before each."""
        for item in items:
            self.pause_and_check()
            yield item

    def charge_bytes(self, size: int) -> None:
        """Count `size` more bytes of output."""
        self._bytes += size
        if self._bytes > self._limits.response_bytes_max:
            raise RpcError(RESPONSE_TOO_LARGE, f"trace too large: over {self._limits.response_bytes_max} bytes")

    def encode(self, value: Any) -> bytes:
        """Encode `value` as JSON and count its bytes."""
        text = encode_to_keep(value)
        self.charge_bytes(len(text))
        return text


class Bounded:
    """An `ExecutionObserver` that only stops execution when the budget is used up."""

    def __init__(self, budget: Budget) -> None:
        self._budget = budget

    def enter(self, call: Call) -> None:
        """Do nothing."""

    def step(self, frame: Frame, opcode: Opcode | None) -> None:
        self._budget.step()

    def leave(self, frame: Frame, ending: CallResult) -> None:
        """Do nothing."""
