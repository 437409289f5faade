"""Opcode-level tracer with stack, memory and storage. Source: geth's struct logger; execution-apis, opcode-tracer."""

from typing import TYPE_CHECKING, Any, NamedTuple

from raclette.ledgers.evm.schedule import Opcode
from raclette.rpc.render import hex_data
from raclette.rpc.traces.budget import Budget
from raclette.rpc.traces.calls import explain_failure, has_returned, name_of
from raclette.rpc.traces.replay import ReplayedTransaction, Tracer

if TYPE_CHECKING:  # the Python EVM is imported only for tracing
    from raclette.ledgers.evm.plain.frame import Call, CallResult, Frame


class StepOptions(NamedTuple):
    """Fields to log for each step, and the maximum number of steps (0: no limit)."""

    stack: bool = True
    storage: bool = True
    memory: bool = False
    returned: bool = False
    limit: int = 0


class _Step(NamedTuple):
    """A running step, whose cost is known at the next event. `slot` is the slot that it accesses."""

    frame: "Frame"
    fields: dict[str, Any]
    slot: int | None


class StepLog:
    """JSON of each step, in `steps`. Implements `ExecutionObserver`."""

    def __init__(self, budget: Budget, wanted: StepOptions) -> None:
        self.steps: list[bytes] = []
        self._budget, self._wanted = budget, wanted
        self._last: _Step | None = None
        # By contract, the slots that it has read or written so far.
        self._slots: dict[bytes, dict[str, str]] = {}

    def enter(self, call: "Call") -> None:
        """Finish the calling step. The gas forwarded to a contract creation is not part of its cost."""
        self._settle(given=call.gas if call.creates else 0)

    def step(self, frame: "Frame", opcode: Opcode | None) -> None:
        """Log an opcode. The implicit STOP of empty code is not logged."""
        self._budget.step()
        self._settle()
        wanted = self._wanted
        if not frame.code.raw or (wanted.limit and len(self.steps) >= wanted.limit):
            return
        name = name_of(frame.code.padded[frame.pc - 1], opcode)
        fields = {
            "pc": frame.pc - 1,
            "op": name,
            "gas": frame.gas,
            "gasCost": 0,
            "depth": frame.call.depth + 1,
        }
        self._last = _Step(frame, fields | self._surroundings(frame), self._slot_of(frame, name))

    def leave(self, frame: "Frame", ending: "CallResult") -> None:
        """Finish the call's last step, and mark it with the error unless the returned code caused the failure."""
        if ending.error is None or has_returned(frame, ending):
            self._settle()
        elif self._last is not None:
            fields = self._last.fields
            if ending.error == "out-of-gas":
                fields["gasCost"] = fields["gas"] - frame.gas
            fields["error"] = explain_failure(frame, ending)
            self._keep(fields)

    def _surroundings(self, frame: "Frame") -> dict[str, Any]:
        wanted = self._wanted
        found: dict[str, Any] = {}
        if wanted.stack:
            found["stack"] = list(map(hex, frame.stack))
        if wanted.memory and frame.memory:
            digits = frame.memory.hex()
            found["memory"] = [f"0x{digits[at : at + 64]}" for at in range(0, len(digits), 64)]
        if wanted.returned and frame.returned:
            found["returnData"] = hex_data(frame.returned)
        if frame.world.refund:
            found["refund"] = frame.world.refund
        return found

    def _slot_of(self, frame: "Frame", name: str) -> int | None:
        return frame.stack[-1] if self._wanted.storage and name in ("SLOAD", "SSTORE") and frame.stack else None

    def _settle(self, given: int = 0) -> None:
        """Record the last step as successful."""
        if self._last is None:
            return
        frame, fields, slot = self._last
        fields["gasCost"] = fields["gas"] - frame.gas - given
        if slot is not None:
            address = frame.call.address
            slots = self._slots.setdefault(address, {})
            slots[_word(slot)] = _word(frame.world.slots(address)[slot])
            fields["storage"] = slots
        self._keep(fields)

    def _keep(self, fields: dict[str, Any]) -> None:
        self._last = None
        self.steps.append(self._budget.encode(fields))


def _word(number: int) -> str:
    return f"0x{number:064x}"


def step_tracer(wanted: StepOptions) -> Tracer:
    """Return a tracer that logs every step."""

    def trace(turn: ReplayedTransaction) -> bytes:
        log = StepLog(turn.budget, wanted)
        result = turn.execute(log)
        returned = result.output if result.error in (None, "revert") else b""
        ending = {"gas": result.gas_used, "failed": not result.succeeded, "returnValue": hex_data(returned)}
        return b"".join((turn.budget.encode(ending)[:-1], b',"structLogs":[', b",".join(log.steps), b"]}"))

    return trace
