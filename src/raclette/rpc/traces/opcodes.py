"""Tracer of opcodes nested by call, with their stack, memory and storage writes. Source: OpenEthereum, vmTrace.

A call is {"code", "ops"}, and each of its opcodes is {"sub", "pc", "cost", "ex"}. `sub` is the call that the opcode
made, or null. `ex` has the opcode's effects, or is null if it failed; `used` in there is the gas that remains.

The EVM calls `step` before an opcode runs. So an opcode's entry is finished only at the same call's next `step`, or at
its `leave`.
"""

from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

import orjson

from raclette.ledgers.evm.schedule import Opcode
from raclette.rpc.traces.budget import Budget

if TYPE_CHECKING:  # the Python EVM is imported only for tracing
    from raclette.ledgers.evm.plain.frame import Call, CallResult, Frame

# For opcodes that write a range of memory: the stack positions of its offset and size, where 1 is the top.
_MEMORY_OPERANDS = {
    **dict.fromkeys(("CALLDATACOPY", "CODECOPY", "RETURNDATACOPY", "MCOPY"), (1, 3)),
    "EXTCODECOPY": (2, 4),
    **dict.fromkeys(("CALL", "CALLCODE"), (6, 7)),
    **dict.fromkeys(("DELEGATECALL", "STATICCALL"), (5, 6)),
}
# Opcodes that access a fixed number of bytes, at the offset on top of the stack. MLOAD's read is reported too.
_FIXED_SIZES = {"MLOAD": 32, "MSTORE": 32, "MSTORE8": 1}


@dataclass(slots=True)
class _RunningOpcode:
    """An opcode whose entry is not finished yet.

    `gas` is the gas before it ran, `leaves` the number of stack items that it pushes, `written` its (offset, size) in
    memory, and `store` its write to storage. `cost` is set only if it has started a subcall.
    """

    frame: Frame
    pc: int
    gas: int
    leaves: int
    written: tuple[int, int]
    store: dict[str, str] | None
    cost: int | None = None


class OpcodeTree:
    """An `ExecutionObserver` that writes its JSON incrementally, since calls may nest a thousand deep."""

    def __init__(self, budget: Budget) -> None:
        self._budget = budget  # raises when the trace exceeds its time, steps or bytes
        self._parts: list[bytes] = []
        # The last opcode of each open call.
        self._running: list[_RunningOpcode | None] = []
        self._is_first_in_call = True

    def text(self) -> bytes:
        """Return the JSON."""
        return b"".join(self._parts)

    def enter(self, call: Call) -> None:
        if self._running and (caller := self._running[-1]) is not None:
            caller.cost = caller.gas - caller.frame.gas
            self._write(b'{"sub":')
        self._write(b'{"code":"0x%b","ops":[' % call.code.raw.hex().encode())
        self._running.append(None)
        self._is_first_in_call = True

    def step(self, frame: Frame, opcode: Opcode | None) -> None:
        """Finish the previous opcode's entry and begin the next. `opcode` is None for an undefined byte."""
        self._budget.step()
        self._finish(frame)
        if not frame.code.raw:  # a call to an account without code lists no opcodes
            return
        self._write(b"" if self._is_first_in_call else b",")
        self._is_first_in_call = False
        stack, name = frame.stack, "" if opcode is None else opcode.name
        store = None
        if name == "SSTORE" and len(stack) > 1:
            store = {"key": hex(stack[-1]), "val": hex(stack[-2])}
        leaves = 0 if opcode is None else opcode.leaves
        # `frame.pc` already points past the opcode's byte.
        self._running[-1] = _RunningOpcode(frame, frame.pc - 1, frame.gas, leaves, _memory_range(name, stack), store)

    def leave(self, frame: Frame, ending: CallResult) -> None:
        self._finish(frame, has_failed=ending.error not in (None, "revert"))
        self._running.pop()
        self._write(b"]}")
        self._is_first_in_call = False

    def _finish(self, frame: Frame, *, has_failed: bool = False) -> None:
        """Write the entry of the current call's last opcode."""
        running = self._running[-1]
        if running is None:
            return
        self._running[-1] = None
        offset, size = running.written
        cost = running.gas - frame.gas if running.cost is None else running.cost
        fields: dict[str, Any] = {"pc": running.pc, "cost": cost, "ex": None}
        if not has_failed:
            fields["ex"] = {
                "used": frame.gas,
                "push": list(map(hex, frame.stack[-running.leaves :])) if running.leaves else [],
                "mem": {"off": offset, "data": f"0x{frame.memory[offset : offset + size].hex()}"} if size else None,
                "store": running.store,
            }
        # After a subcall, `enter` has opened the entry already. [1:] drops the opening brace of `fields`.
        self._write((b'{"sub":null,' if running.cost is None else b",") + orjson.dumps(fields)[1:])

    def _write(self, part: bytes) -> None:
        self._budget.charge_bytes(len(part))
        self._parts.append(part)


def _memory_range(name: str, stack: list[int]) -> tuple[int, int]:
    """Return (offset, size) of the memory that the opcode is about to access, or (0, 0)."""
    if name in _FIXED_SIZES and stack:
        return stack[-1], _FIXED_SIZES[name]
    offset_position, size_position = _MEMORY_OPERANDS.get(name, (0, 0))
    return (stack[-offset_position], stack[-size_position]) if size_position and len(stack) >= size_position else (0, 0)
