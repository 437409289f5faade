"""Tracer of opcodes nested by call, with their stack, memory and storage writes. Source: OpenEthereum, vmTrace."""

from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

import orjson

from raclette.ledgers.evm.schedule import Opcode
from raclette.rpc.traces.budget import Budget

if TYPE_CHECKING:  # the Python EVM is imported only for tracing
    from raclette.ledgers.evm.plain.frame import Call, CallResult, Frame

# Opcodes that write memory (or read it, as MLOAD): stack depth of the offset, and of the size unless it is fixed.
_WRITERS = {
    **dict.fromkeys(("CALLDATACOPY", "CODECOPY", "RETURNDATACOPY", "MCOPY"), (1, 3)),
    "EXTCODECOPY": (2, 4),
    **dict.fromkeys(("CALL", "CALLCODE"), (6, 7)),
    **dict.fromkeys(("DELEGATECALL", "STATICCALL"), (5, 6)),
}
_SIZES = {"MLOAD": 32, "MSTORE": 32, "MSTORE8": 1}


@dataclass(slots=True)
class _Done:
    """A running opcode: it pushes `leaves` items and writes (offset, size) of memory. Calls know `cost` early."""

    frame: "Frame"
    pc: int
    gas: int
    leaves: int
    written: tuple[int, int]
    store: dict[str, str] | None
    cost: int | None = None


class OpcodeTree:
    """An `ExecutionObserver` that writes its JSON incrementally, since calls may nest a thousand deep."""

    def __init__(self, budget: Budget) -> None:
        self._budget = budget
        self._parts: list[bytes] = []
        # The last opcode of each open call.
        self._open: list[_Done | None] = []
        self._is_first = True

    def text(self) -> bytes:
        """Return the JSON."""
        return b"".join(self._parts)

    def enter(self, call: "Call") -> None:
        if self._open and (caller := self._open[-1]) is not None:
            caller.cost = caller.gas - caller.frame.gas
            self._put(b'{"sub":')
        self._put(b'{"code":"0x%b","ops":[' % call.code.raw.hex().encode())
        self._open.append(None)
        self._is_first = True

    def step(self, frame: "Frame", opcode: Opcode | None) -> None:
        self._budget.step()
        self._finish(frame)
        if not frame.code.raw:
            return
        self._put(b"" if self._is_first else b",")
        self._is_first = False
        stack, name = frame.stack, "" if opcode is None else opcode.name
        store = None
        if name == "SSTORE" and len(stack) > 1:
            store = {"key": hex(stack[-1]), "val": hex(stack[-2])}
        leaves = 0 if opcode is None else opcode.leaves
        self._open[-1] = _Done(frame, frame.pc - 1, frame.gas, leaves, _written(name, stack), store)

    def leave(self, frame: "Frame", ending: "CallResult") -> None:
        self._finish(frame, has_failed=ending.error not in (None, "revert"))
        self._open.pop()
        self._put(b"]}")
        self._is_first = False

    def _finish(self, frame: "Frame", *, has_failed: bool = False) -> None:
        """Write the entry of the current call's last opcode."""
        done = self._open[-1]
        if done is None:
            return
        self._open[-1] = None
        at, size = done.written
        cost = done.gas - frame.gas if done.cost is None else done.cost
        fields: dict[str, Any] = {"pc": done.pc, "cost": cost, "ex": None}
        if not has_failed:
            fields["ex"] = {
                "used": frame.gas,
                "push": list(map(hex, frame.stack[-done.leaves :])) if done.leaves else [],
                "mem": {"off": at, "data": f"0x{frame.memory[at : at + size].hex()}"} if size else None,
                "store": done.store,
            }
        self._put((b'{"sub":null,' if done.cost is None else b",") + orjson.dumps(fields)[1:])

    def _put(self, part: bytes) -> None:
        self._budget.hold(len(part))
        self._parts.append(part)


def _written(name: str, stack: list[int]) -> tuple[int, int]:
    if name in _SIZES and stack:
        return stack[-1], _SIZES[name]
    place, size = _WRITERS.get(name, (0, 0))
    return (stack[-place], stack[-size]) if size and len(stack) >= size else (0, 0)
