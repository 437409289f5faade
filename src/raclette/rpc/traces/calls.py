"""Tracer of a transaction's call tree. Source: geth's callTracer.

The Python EVM reports each call (`enter`, `leave`) and each opcode (`step`, before it runs) to a `CallTree`. That
records the calls as a flat list with their depths, which the functions at the end render as JSON. In these callbacks,
`frame` is the running call's machine state, and `frame.world` has the transaction's accounts and logs. The current
opcode is at `frame.pc - 1` of `frame.code.padded`, which is the code followed by zeros (STOP).

If A calls B, B calls C, and then A calls D, the list is A, B, C, D with the levels 0, 1, 2, 1.

A `Tracer` is a function that executes a `ReplayedTransaction` and returns JSON bytes. The trace's `Budget` limits its
time, opcodes and bytes: each of its methods may abort the trace with RpcError.
"""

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

# Estimated memory of one recorded call or log, without its data and output. It is charged to the trace's budget.
CALL_BYTES = 500
# Length of a function selector.
SELECTOR_BYTES = 4


class TracedLog(NamedTuple):
    """A log, its index in the transaction (`place`), and how many subcalls its call had made before it (`behind`)."""

    log: Log
    place: int
    behind: int


@dataclass(slots=True)
class TracedCall:
    """A traced call. `level` is 0 for the outermost; static calls have no `value`; SELFDESTRUCT counts as a call."""

    kind: str  # the opcode's name, such as "CALL" or "CREATE2"
    level: int
    sender: bytes
    to: bytes
    value: int | None
    gas: int = 0
    data: bytes = b""  # the call data, or a creation's init code
    gas_used: int = 0  # `CallTree.leave` sets this field and the next three
    output: bytes = b""
    error: str | None = None
    is_precompiled: bool = False
    # False if the EVM refused to start it (`Call.obstacle`), as for lack of funds. A creation at a taken address counts
    # as begun; unlike the other refusals, it consumes its gas.
    has_begun: bool = True
    calls: int = 0  # the number of direct subcalls so far
    logs: list[TracedLog] = field(default_factory=list)

    @property
    def creates(self) -> bool:
        """Whether the call creates a contract."""
        return self.kind in ("CREATE", "CREATE2")


class CallTree:
    """The calls of a transaction, in the order of their beginnings. Implements `ExecutionObserver`."""

    def __init__(self, budget: Budget, *, only_top: bool = False) -> None:
        self.calls: list[TracedCall] = []
        self._budget, self._only_top = budget, only_top  # with `only_top`, `calls` gets only the outermost call
        self._call_stack: list[TracedCall] = []  # all running calls, outermost first, even with `only_top`
        self._log_count = 0  # the length of `frame.world.logs` when last seen
        # A SELFDESTRUCT that is about to run. `leave` records it if it has succeeded.
        self._self_destruct: TracedCall | None = None

    def enter(self, call: Call) -> None:
        # A delegated call is shown as a call from the running contract to the owner of the code.
        is_delegated = call.kind in ("DELEGATECALL", "CALLCODE")
        traced = TracedCall(
            kind=call.kind,
            level=len(self._call_stack),
            sender=call.address if is_delegated else call.sender,
            to=call.code_address,
            value=None if call.kind == "STATICCALL" else call.value,
            gas=call.gas,
            data=call.code.raw if call.creates else call.data,
            has_begun=call.obstacle in (None, "address-taken"),
        )
        self._add(traced)
        self._call_stack.append(traced)

    def _add(self, traced: TracedCall) -> None:
        if self._only_top and self._call_stack:
            return
        self._budget.charge_bytes(CALL_BYTES + len(traced.data))
        if self._call_stack:
            self._call_stack[-1].calls += 1
        self.calls.append(traced)

    def step(self, frame: Frame, opcode: Opcode | None) -> None:
        """Record the log of a preceding successful LOG, and prepare the entry of a SELFDESTRUCT."""
        self._budget.step()
        # No callback follows an opcode, so a LOG is noticed one step later. `opcode` is None for an undefined one.
        logs = frame.world.logs
        if len(logs) > self._log_count:
            emitter = self._call_stack[-1]
            self._budget.charge_bytes(CALL_BYTES + len(logs[-1].data))
            emitter.logs.append(TracedLog(logs[-1], self._log_count, emitter.calls))
            self._log_count = len(logs)
        if opcode is not None and opcode.number == Op.SELFDESTRUCT and frame.stack:
            owner = frame.call.address
            balance = frame.world.account(owner).balance
            # The recipient's address is the low 20 bytes of the top stack word.
            self._self_destruct = TracedCall(
                opcode.name, len(self._call_stack), owner, frame.stack[-1].to_bytes(32)[12:], balance
            )

    def leave(self, frame: Frame, ending: CallResult) -> None:
        if self._self_destruct is not None and ending.error is None:
            self._add(self._self_destruct)
        self._self_destruct = None
        self._log_count = len(frame.world.logs)  # a failed call's logs have been reverted
        traced = self._call_stack.pop()
        traced.gas_used, traced.output = frame.call.gas - ending.gas, ending.output
        traced.is_precompiled = frame.call.code_address in frame.context.precompiles
        traced.error = None if ending.error is None else explain_failure(frame, ending)
        self._budget.charge_bytes(len(ending.output))


def explain_failure(frame: Frame, ending: CallResult) -> str:
    """Return geth's error message for a failed call."""
    number, stack_size = frame.code.padded[frame.pc - 1], len(frame.stack)
    # None if undefined in this hard fork. `takes` and `leaves` count the stack words that it pops and pushes.
    opcode = opcodes_of(frame.context.fork)[number]
    if opcode is None and ending.error == "invalid-opcode":
        return f"invalid opcode: {opcode_name(number, opcode)}"
    if opcode is not None and ending.error == "stack-underflow":
        return f"stack underflow ({stack_size} <=> {opcode.takes})"
    if opcode is not None and ending.error == "stack-overflow":
        return f"stack limit reached {stack_size} ({STACK_MAX + opcode.takes - opcode.leaves})"
    if ending.error == "out-of-gas" and failed_to_store_code(frame, ending):
        return "contract creation code storage out of gas"
    return words_of(ending.error or "")  # translates the EVM's error code


def opcode_name(number: int, opcode: Opcode | None) -> str:
    """Return geth's name of an opcode; PREVRANDAO keeps its pre-merge name."""
    if opcode is None:
        return "INVALID" if number == Op.INVALID else f"opcode {number:#x} not defined"
    return "DIFFICULTY" if number == Op.PREVRANDAO else opcode.name


def failed_to_store_code(frame: Frame, ending: CallResult) -> bool:
    """Return whether the init code succeeded but the returned code could not be stored."""
    is_about_code = ending.error in ("out-of-gas", "code-size", "reserved-code")
    # Negative gas would mean that RETURN itself ran out of gas.
    return is_about_code and frame.pc > 0 and frame.code.padded[frame.pc - 1] == Op.RETURN and frame.gas >= 0


# JSON


def call_tracer(*, only_top: bool = False, with_logs: bool = False) -> Tracer:
    """Return a tracer of the nested calls."""

    def trace(replayed: ReplayedTransaction) -> bytes:
        # Read the number of the block's earlier logs now, since `execute` adds this transaction's to it.
        tree, logs_before = CallTree(replayed.budget, only_top=only_top), replayed.logs_before
        result = replayed.execute(tree)
        calls_with_logs = _with_logs(tree.calls, logs_before) if with_logs else ((call, []) for call in tree.calls)
        return _encode_nested(
            (
                (call.level, _call_json(call, replayed, result) | _optional_field("logs", logs))
                for call, logs in calls_with_logs
            ),
            replayed,
        )

    return trace


def selector_tracer(replayed: ReplayedTransaction) -> bytes:
    """Count the functions that a transaction called, as geth's 4byteTracer: by selector and bytes of arguments."""
    tree, counts = CallTree(replayed.budget), Counter[str]()
    replayed.execute(tree)
    for call in tree.calls:
        if (
            not (call.creates or call.is_precompiled or call.kind == "SELFDESTRUCT")
            and len(call.data) >= SELECTOR_BYTES
        ):
            counts[f"{hex_data(call.data[:SELECTOR_BYTES])}-{len(call.data) - SELECTOR_BYTES}"] += 1
    return replayed.budget.encode(dict(counts))


def _encode_nested(calls: Iterator[tuple[int, dict[str, Any]]], replayed: ReplayedTransaction) -> bytes:
    """Encode (level, fields) pairs as nested JSON objects. Calls may nest a thousand deep, too deep for JSON encoders.

    Each object is written without its closing brace, so that its `calls` can follow. It is closed when the next call is
    at the same or an outer level.
    """
    parts, previous_level = [], -1
    for level, fields in calls:
        if level > previous_level:  # the outermost call, or the previous call's first subcall
            parts.append(b',"calls":[' if level else b"")
        else:
            # Close the previous call, and then the array and object of each ancestor that has ended.
            parts.append(b"}" + b"]}" * (previous_level - level) + b",")
        parts.append(replayed.budget.encode(fields)[:-1])
        previous_level = level
    return b"".join((*parts, b"}", b"]}" * previous_level))


def _with_logs(calls: list[TracedCall], logs_before: int) -> Iterator[tuple[TracedCall, list[dict[str, Any]]]]:
    """Yield each call with its logs, none if it or an ancestor failed. Logs are numbered from `logs_before`."""
    failed_level = None  # the level of the outermost failed call, while within its subtree
    for call in calls:
        if failed_level is not None and call.level <= failed_level:
            failed_level = None
        if failed_level is None and call.error is not None:
            failed_level = call.level
        yield call, [_log_json(traced, logs_before) for traced in call.logs if failed_level is None]


def _log_json(traced: TracedLog, logs_before: int) -> dict[str, Any]:
    return {
        "address": hex_data(traced.log.address),
        "topics": list(map(hex_data, traced.log.topics)),
        "data": hex_data(traced.log.data),
        "index": hex(logs_before + traced.place),
        "position": hex(traced.behind),
    }


def _call_json(call: TracedCall, replayed: ReplayedTransaction, result: Result) -> dict[str, Any]:
    """Render a call. The outermost one reports the gas of the whole transaction."""
    gas, used = (call.gas, call.gas_used) if call.level else (replayed.message.gas, result.gas_used)
    fields: dict[str, Any] = {"type": call.kind, "from": hex_data(call.sender), "gas": hex(gas), "gasUsed": hex(used)}
    if not (call.creates and call.error):
        fields["to"] = hex_data(call.to)
    fields["input"] = hex_data(call.data)
    fields |= _optional_field("output", hex_data(call.output) if call.output else "")
    fields |= _optional_field("error", call.error)
    fields |= _optional_field("revertReason", reason_of(call.output) if call.error else None)
    return fields if call.value is None else {**fields, "value": hex(call.value)}


def _optional_field(name: str, value: Any) -> dict[str, Any]:
    """Return the field, or no field if `value` is empty."""
    return {name: value} if value else {}
