"""Tracer of a transaction's call tree. Source: geth's callTracer."""

from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, NamedTuple

from raclette.chain.receipt import Log
from raclette.ledgers.evm.abi import reason_of
from raclette.ledgers.evm.contract import Result
from raclette.ledgers.evm.opcodes import Op
from raclette.ledgers.evm.schedule import STACK_MAX, Opcode, opcodes_of
from raclette.rpc.read_only_calls import words_of
from raclette.rpc.render import hex_data
from raclette.rpc.traces.budget import Budget
from raclette.rpc.traces.replay import ReplayedTransaction, Tracer

if TYPE_CHECKING:  # the Python EVM is imported only for tracing
    from raclette.ledgers.evm.plain.frame import Call, CallResult, Frame

# What a call takes in memory beside its data and its output.
CALL_BYTES = 500
# Length of a function selector.
SELECTOR_BYTES = 4


class TracedLog(NamedTuple):
    """A log with its index in the transaction (`place`) and the number of subcalls before it (`behind`)."""

    log: Log
    place: int
    behind: int


@dataclass(slots=True)
class TracedCall:
    """A traced call. `level` is 0 for the outermost; static calls have no `value`; SELFDESTRUCT counts as a call."""

    kind: str
    level: int
    sender: bytes
    to: bytes
    value: int | None
    gas: int = 0
    data: bytes = b""
    gas_used: int = 0
    output: bytes = b""
    error: str | None = None
    is_precompiled: bool = False
    has_begun: bool = True
    calls: int = 0
    logs: list[TracedLog] = field(default_factory=list)

    @property
    def creates(self) -> bool:
        """Whether the call creates a contract."""
        return self.kind in ("CREATE", "CREATE2")


class CallTree:
    """The calls of a transaction, in the order of their beginnings. Implements `ExecutionObserver`."""

    def __init__(self, budget: Budget, *, only_top: bool = False) -> None:
        self.calls: list[TracedCall] = []
        self._budget, self._only_top = budget, only_top
        self._open: list[TracedCall] = []
        self._logs = 0
        self._heir: TracedCall | None = None

    def enter(self, call: "Call") -> None:
        borrows = call.kind in ("DELEGATECALL", "CALLCODE")
        told = TracedCall(
            call.kind,
            len(self._open),
            call.address if borrows else call.sender,
            call.code_address,
            None if call.kind == "STATICCALL" else call.value,
            call.gas,
            call.code.raw if call.creates else call.data,
            has_begun=call.obstacle in (None, "address-taken"),
        )
        self._add(told)
        self._open.append(told)

    def _add(self, told: TracedCall) -> None:
        if self._only_top and self._open:
            return
        self._budget.hold(CALL_BYTES + len(told.data))
        if self._open:
            self._open[-1].calls += 1
        self.calls.append(told)

    def step(self, frame: "Frame", opcode: Opcode | None) -> None:
        """Record the log of a preceding successful LOG, and prepare the entry of a SELFDESTRUCT."""
        self._budget.step()
        logs = frame.world.logs
        if len(logs) > self._logs:
            writer = self._open[-1]
            self._budget.hold(CALL_BYTES + len(logs[-1].data))
            writer.logs.append(TracedLog(logs[-1], self._logs, writer.calls))
            self._logs = len(logs)
        if opcode is not None and opcode.number == Op.SELFDESTRUCT and frame.stack:
            owner = frame.call.address
            wealth = frame.world.account(owner).balance
            self._heir = TracedCall(opcode.name, len(self._open), owner, frame.stack[-1].to_bytes(32)[12:], wealth)

    def leave(self, frame: "Frame", ending: "CallResult") -> None:
        if self._heir is not None and ending.error is None:
            self._add(self._heir)
        self._heir = None
        self._logs = len(frame.world.logs)
        told = self._open.pop()
        told.gas_used, told.output = frame.call.gas - ending.gas, ending.output
        told.is_precompiled = frame.call.code_address in frame.context.precompiles
        told.error = None if ending.error is None else explain_failure(frame, ending)
        self._budget.hold(len(ending.output))


def explain_failure(frame: "Frame", ending: "CallResult") -> str:
    """Return geth's error message for a failed call."""
    number, stack = frame.code.padded[frame.pc - 1], len(frame.stack)
    opcode = opcodes_of(frame.context.fork)[number]
    if opcode is None and ending.error == "invalid-opcode":
        return f"invalid opcode: {name_of(number, opcode)}"
    if opcode is not None and ending.error == "stack-underflow":
        return f"stack underflow ({stack} <=> {opcode.takes})"
    if opcode is not None and ending.error == "stack-overflow":
        return f"stack limit reached {stack} ({STACK_MAX + opcode.takes - opcode.leaves})"
    if ending.error == "out-of-gas" and has_returned(frame, ending):
        return "contract creation code storage out of gas"
    return words_of(ending.error or "")


def name_of(number: int, opcode: Opcode | None) -> str:
    """Return geth's name of an opcode; PREVRANDAO keeps its pre-merge name."""
    if opcode is None:
        return "INVALID" if number == Op.INVALID else f"opcode {number:#x} not defined"
    return "DIFFICULTY" if number == Op.PREVRANDAO else opcode.name


def has_returned(frame: "Frame", ending: "CallResult") -> bool:
    """Return whether the init code succeeded but the returned code could not be stored."""
    is_about_code = ending.error in ("out-of-gas", "code-size", "reserved-code")
    return is_about_code and frame.pc > 0 and frame.code.padded[frame.pc - 1] == Op.RETURN and frame.gas >= 0


# JSON


def call_tracer(*, only_top: bool = False, with_logs: bool = False) -> Tracer:
    """Return a tracer of the nested calls."""

    def trace(turn: ReplayedTransaction) -> bytes:
        tree, logs_before = CallTree(turn.budget, only_top=only_top), turn.logs_before
        result = turn.execute(tree)
        shown = _with_logs(tree.calls, logs_before) if with_logs else ((call, []) for call in tree.calls)
        return _nested(
            ((call.level, _call_json(call, turn, result) | _some("logs", logs)) for call, logs in shown), turn
        )

    return trace


def selector_tracer(turn: ReplayedTransaction) -> bytes:
    """Count the functions that a transaction called, as geth's 4byteTracer: by selector and bytes of arguments."""
    tree, counts = CallTree(turn.budget), Counter[str]()
    turn.execute(tree)
    for call in tree.calls:
        if (
            not (call.creates or call.is_precompiled or call.kind == "SELFDESTRUCT")
            and len(call.data) >= SELECTOR_BYTES
        ):
            counts[f"{hex_data(call.data[:SELECTOR_BYTES])}-{len(call.data) - SELECTOR_BYTES}"] += 1
    return turn.budget.encode(dict(counts))


def _nested(calls: Iterator[tuple[int, dict[str, Any]]], turn: ReplayedTransaction) -> bytes:
    """Encode nested calls without recursion: they may nest a thousand deep, too deep for JSON encoders."""
    parts, above = [], -1
    for level, fields in calls:
        if level > above:
            parts.append(b',"calls":[' if level else b"")
        else:
            parts.append(b"}" + b"]}" * (above - level) + b",")
        parts.append(turn.budget.encode(fields)[:-1])
        above = level
    return b"".join((*parts, b"}", b"]}" * above))


def _with_logs(calls: list[TracedCall], logs_before: int) -> Iterator[tuple[TracedCall, list[dict[str, Any]]]]:
    """Yield each call with its logs; there are none if it or an ancestor failed."""
    failed = None
    for call in calls:
        if failed is not None and call.level <= failed:
            failed = None
        if failed is None and call.error is not None:
            failed = call.level
        yield call, [_log_json(written, logs_before) for written in call.logs if failed is None]


def _log_json(written: TracedLog, logs_before: int) -> dict[str, Any]:
    return {
        "address": hex_data(written.log.address),
        "topics": list(map(hex_data, written.log.topics)),
        "data": hex_data(written.log.data),
        "index": hex(logs_before + written.place),
        "position": hex(written.behind),
    }


def _call_json(call: TracedCall, turn: ReplayedTransaction, result: Result) -> dict[str, Any]:
    """Render a call. The outermost one reports the gas of the whole transaction."""
    gas, used = (call.gas, call.gas_used) if call.level else (turn.message.gas, result.gas_used)
    fields: dict[str, Any] = {"type": call.kind, "from": hex_data(call.sender), "gas": hex(gas), "gasUsed": hex(used)}
    if not (call.creates and call.error):
        fields["to"] = hex_data(call.to)
    fields["input"] = hex_data(call.data)
    fields |= _some("output", hex_data(call.output) if call.output else "") | _some("error", call.error)
    fields |= _some("revertReason", reason_of(call.output) if call.error else None)
    return fields if call.value is None else {**fields, "value": hex(call.value)}


def _some(name: str, value: Any) -> dict[str, Any]:
    """Return the field, or no field if `value` is empty."""
    return {name: value} if value else {}
