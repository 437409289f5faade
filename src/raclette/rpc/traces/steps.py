"""Opcode-level tracer with stack, memory and storage. Source: geth's struct logger; execution-apis, opcode-tracer.

A *step* is one executed opcode. The EVM calls `StepLog.step` before the opcode at `frame.pc - 1` runs, so its gas cost
and its effect on storage are known only at the next event: another step, or the start or end of a call.
"""

from typing import TYPE_CHECKING, Any, NamedTuple

from raclette.ledgers.evm.schedule import Opcode
from raclette.rpc.render import hex_data
from raclette.rpc.traces.budget import Budget
from raclette.rpc.traces.calls import explain_failure, failed_to_store_code, opcode_name
from raclette.rpc.traces.replay import ReplayedTransaction, Tracer

if TYPE_CHECKING:  # the Python EVM is imported only for tracing
    from raclette.ledgers.evm.plain.frame import Call, CallResult, Frame


class StepOptions(NamedTuple):
    """Fields to log for each step, and the maximum number of steps (0: no limit)."""

    stack: bool = True
    storage: bool = True
    memory: bool = False
    returned: bool = False  # the return data of the last subcall
    limit: int = 0


class _Step(NamedTuple):
    """A running step, whose cost is known at the next event. `slot` is the slot that it accesses."""

    frame: Frame
    fields: dict[str, Any]
    slot: int | None


class StepLog:
    """JSON of each step, in `steps`. Implements `ExecutionObserver`."""

    def __init__(self, budget: Budget, options: StepOptions) -> None:
        self.steps: list[bytes] = []
        self._budget, self._options = budget, options
        self._running: _Step | None = None
        # By contract, the slots that it has read or written so far.
        self._slots: dict[bytes, dict[str, str]] = {}

    def enter(self, call: Call) -> None:
        """Finish the calling step. The gas forwarded to a contract creation is not part of its cost."""
        self._finish_step(forwarded_gas=call.gas if call.creates else 0)

    def step(self, frame: Frame, opcode: Opcode | None) -> None:
        """Log an opcode. The implicit STOP of empty code is not logged."""
        self._budget.step()  # counts the opcode towards the trace's limits
        self._finish_step()
        options = self._options
        if not frame.code.raw or (options.limit and len(self.steps) >= options.limit):
            return
        name = opcode_name(frame.code.padded[frame.pc - 1], opcode)
        fields = {
            "pc": frame.pc - 1,
            "op": name,
            "gas": frame.gas,
            "gasCost": 0,
            "depth": frame.call.depth + 1,
        }
        self._running = _Step(frame, fields | self._machine_state(frame), self._accessed_slot(frame, name))

    def leave(self, frame: Frame, ending: CallResult) -> None:
        """Finish the call's last step, with the call's error if it failed.

        If a creation failed only because its code could not be stored, the last step (RETURN) has succeeded.
        """
        if ending.error is None or failed_to_store_code(frame, ending):
            self._finish_step()
        elif self._running is not None:
            fields = self._running.fields
            if ending.error == "out-of-gas":
                fields["gasCost"] = fields["gas"] - frame.gas
            fields["error"] = explain_failure(frame, ending)
            self._record(fields)

    def _machine_state(self, frame: Frame) -> dict[str, Any]:
        options = self._options
        fields: dict[str, Any] = {}
        if options.stack:
            fields["stack"] = list(map(hex, frame.stack))
        if options.memory and frame.memory:
            digits = frame.memory.hex()
            fields["memory"] = [f"0x{digits[at : at + 64]}" for at in range(0, len(digits), 64)]
        if options.returned and frame.returned:
            fields["returnData"] = hex_data(frame.returned)
        if frame.world.refund:
            fields["refund"] = frame.world.refund
        return fields

    def _accessed_slot(self, frame: Frame, name: str) -> int | None:
        return frame.stack[-1] if self._options.storage and name in ("SLOAD", "SSTORE") and frame.stack else None

    def _finish_step(self, forwarded_gas: int = 0) -> None:
        """Record the running step, if there is one, as successful."""
        if self._running is None:
            return
        frame, fields, slot = self._running
        fields["gasCost"] = fields["gas"] - frame.gas - forwarded_gas
        if slot is not None:
            address = frame.call.address
            slots = self._slots.setdefault(address, {})
            slots[_hex_word(slot)] = _hex_word(frame.world.slots(address)[slot])
            fields["storage"] = slots
        self._record(fields)

    def _record(self, fields: dict[str, Any]) -> None:
        self._running = None
        self.steps.append(self._budget.encode(fields))


def _hex_word(number: int) -> str:
    return f"0x{number:064x}"


def step_tracer(options: StepOptions) -> Tracer:
    """Return a tracer that logs every step."""

    def trace(replayed: ReplayedTransaction) -> bytes:
        log = StepLog(replayed.budget, options)
        result = replayed.execute(log)
        returned = result.output if result.error in (None, "revert") else b""
        summary = {"gas": result.gas_used, "failed": not result.succeeded, "returnValue": hex_data(returned)}
        # The steps are encoded already, so splice them in before the summary's closing brace.
        return b"".join((replayed.budget.encode(summary)[:-1], b',"structLogs":[', b",".join(log.steps), b"]}"))

    return trace
