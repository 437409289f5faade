"""Tracers in Parity's format: flat call lists and state diffs. Source: OpenEthereum's and Erigon's trace modules.

A tracer executes one transaction and returns encoded JSON. In a flat list, a call's `traceAddress` is its path of child
indexes from the outermost call, and `subtraces` is its number of children. `replayed.budget` limits a trace's cost;
its `encode` returns JSON and charges for the bytes.
"""

from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, Any

import orjson

from raclette.chain.ledger import StateReader
from raclette.ledgers.evm.contract import AccountRecord
from raclette.ledgers.evm.records import read_code
from raclette.ledgers.evm.schedule import Opcode
from raclette.rpc.render import hex_data
from raclette.rpc.traces.calls import CallTree, TracedCall
from raclette.rpc.traces.opcodes import OpcodeTree
from raclette.rpc.traces.replay import ReplayedTransaction, Tracer
from raclette.rpc.traces.touched import NO_ACCOUNT, Touched, execute_recording_accesses

if TYPE_CHECKING:  # the Python EVM is imported only for tracing
    from raclette.ledgers.evm.plain.frame import Call, CallResult, Frame
    from raclette.ledgers.evm.plain.tracing import ExecutionObserver

CALLS, CHANGES, OPCODES = TYPES = ("trace", "stateDiff", "vmTrace")
# Prefixes of geth's error messages, and Parity's equivalents.
_ERRORS = {
    "execution reverted": "Reverted",
    "out of gas": "Out of gas",
    "contract creation code storage out of gas": "Out of gas",
    "max code size exceeded": "Out of gas",
    "invalid jump destination": "Bad jump destination",
    "invalid opcode": "Bad instruction",
    "stack underflow": "Stack underflow",
    "stack limit reached": "Out of stack",
    "return data out of bounds": "Out of bounds",
    "write protection": "Mutable Call In Static Context",
    "invalid input of a precompiled contract": "Built-in failed",
}


def list_calls(
    calls: Sequence[TracedCall], location: Mapping[str, Any], *, precompiles: bool = False, parity_errors: bool = True
) -> list[dict[str, Any]]:
    """Render calls as a flat list, adding to each the fields of `location`, which name its block and transaction.

    Calls that the EVM refused to start are omitted, as are nested precompile calls without value unless `precompiles`
    is set. `parity_errors` selects Parity's error messages instead of geth's.
    """
    entries: list[dict[str, Any]] = []
    ancestors: list[dict[str, Any]] = []  # the latest entry at each `level` (call depth; 0 is the outermost call)
    for call in calls:
        is_hidden = call.is_precompiled and call.level and not call.value and not precompiles
        if not call.has_begun or is_hidden:
            continue
        del ancestors[call.level :]
        trace_address: list[int] = []
        if ancestors:
            trace_address = [*ancestors[-1]["traceAddress"], ancestors[-1]["subtraces"]]
            ancestors[-1]["subtraces"] += 1
        ancestors.append(
            {**_call_json(call, parity_errors=parity_errors), "subtraces": 0, "traceAddress": trace_address, **location}
        )
        entries.append(ancestors[-1])
    return entries


def _call_json(call: TracedCall, *, parity_errors: bool) -> dict[str, Any]:
    if call.kind == "SELFDESTRUCT":
        fields = {"address": hex_data(call.sender), "refundAddress": hex_data(call.to), "balance": hex(call.value or 0)}
        return {"type": "suicide", "action": fields, "result": None}
    action = {"from": hex_data(call.sender), "gas": hex(call.gas), "value": hex(call.value or 0)}
    result = {"gasUsed": hex(call.gas_used)}
    if call.creates:
        action |= {"init": hex_data(call.data), "creationMethod": call.kind.lower()}
        result |= {"address": hex_data(call.to), "code": hex_data(call.output)}
    else:
        action |= {"to": hex_data(call.to), "input": hex_data(call.data), "callType": call.kind.lower()}
        result["output"] = hex_data(call.output)
    entry = {"type": "create" if call.creates else "call", "action": action, "result": result}
    if call.error is None:
        return entry
    error = next((text for prefix, text in _ERRORS.items() if call.error.startswith(prefix)), call.error)
    revert_result = result if error == "Reverted" else None
    return {**entry, "error": error if parity_errors else call.error, "result": revert_result}


def call_list_tracer(replayed: ReplayedTransaction) -> bytes:
    """Trace a transaction's calls as comma-separated JSON objects, each with its block position."""
    tree = CallTree(replayed.budget)
    replayed.execute(tree)
    return b",".join(map(replayed.budget.encode, list_calls(tree.calls, replayed.place)))


def flat_call_tracer(*, precompiles: bool, parity_errors: bool) -> Tracer:
    """Return geth's flatCallTracer: a call list in Parity's format."""

    def trace(replayed: ReplayedTransaction) -> bytes:
        tree = CallTree(replayed.budget)
        replayed.execute(tree)
        return replayed.budget.encode(
            list_calls(tree.calls, replayed.place, precompiles=precompiles, parity_errors=parity_errors)
        )

    return trace


def replay_tracer(wanted: Sequence[str]) -> Tracer:
    """Return a tracer of the transaction's output and the `wanted` entries of `TYPES`."""

    def trace(replayed: ReplayedTransaction) -> bytes:
        tree, opcodes = CallTree(replayed.budget), OpcodeTree(replayed.budget)
        observers = [observer for name, observer in ((CALLS, tree), (OPCODES, opcodes)) if name in wanted]
        touched, output = execute_recording_accesses(replayed, _ObserverGroup(observers) if observers else None)
        result = {
            "output": hex_data(output),
            CALLS: list_calls(tree.calls, {}),
            CHANGES: _changes_json(touched, replayed.state) if CHANGES in wanted else None,
            OPCODES: orjson.Fragment(opcodes.text()) if OPCODES in wanted else None,
        }
        return replayed.budget.encode(result)

    return trace


class _ObserverGroup:
    """An `ExecutionObserver` that forwards each event to several others."""

    def __init__(self, observers: Sequence[ExecutionObserver]) -> None:
        self._observers = observers

    def enter(self, call: Call) -> None:
        for observer in self._observers:
            observer.enter(call)

    def step(self, frame: Frame, opcode: Opcode | None) -> None:
        for observer in self._observers:
            observer.step(frame, opcode)

    def leave(self, frame: Frame, ending: CallResult) -> None:
        for observer in self._observers:
            observer.leave(frame, ending)


# State diff


def _changes_json(touched: Sequence[Touched], state: StateReader) -> dict[str, Any]:
    changes = {}
    for account in touched:
        slots = {slot: (old, new) for slot, (old, new) in account.slots.items() if old != new}
        if account.before == account.after and not slots:
            continue
        before, after = _account_fields(account.before, state), _account_fields(account.after, state)
        fields = {name: _change(before.get(name), after.get(name)) for name in before or after}
        fields["storage"] = {
            _hex_word(slot): _change(_hex_word(old) if before else None, _hex_word(new))
            for slot, (old, new) in slots.items()
            if after  # a deleted account lists no slots
        }
        changes[hex_data(account.address)] = fields
    return changes


def _account_fields(account: AccountRecord, state: StateReader) -> dict[str, str]:
    """Return the account's fields; empty if it does not exist."""
    if account == NO_ACCOUNT:
        return {}
    code = read_code(state, account.code_hash)
    return {"balance": hex(account.balance), "nonce": hex(account.nonce), "code": hex_data(code)}


def _change(before: str | None, after: str | None) -> Any:
    """Return Parity's notation of a change: "=" unchanged, "+" created, "-" deleted, "*" modified."""
    if before == after:
        return "="
    if before is None:
        return {"+": after}
    return {"-": before} if after is None else {"*": {"from": before, "to": after}}


def _hex_word(number: int) -> str:
    return f"0x{number:064x}"
