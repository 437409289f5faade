"""Tracers in Parity's format: flat call lists and state diffs. Source: OpenEthereum's and Erigon's trace modules."""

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
from raclette.rpc.traces.touched import NO_ACCOUNT, Touched, execute_and_look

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
    calls: Sequence[TracedCall], place: Mapping[str, Any], *, precompiles: bool = False, explain: bool = True
) -> list[dict[str, Any]]:
    """Flatten calls and add the fields of `place` to each. `explain` selects Parity's error messages over geth's.

    Calls that never began are omitted, as are precompile calls without value unless `precompiles` is set.
    """
    shown: list[dict[str, Any]] = []
    above: list[dict[str, Any]] = []
    for call in calls:
        is_hidden = call.is_precompiled and call.level and not call.value and not precompiles
        if not call.has_begun or is_hidden:
            continue
        del above[call.level :]
        address: list[int] = []
        if above:
            address = [*above[-1]["traceAddress"], above[-1]["subtraces"]]
            above[-1]["subtraces"] += 1
        above.append({**_call_json(call, explain=explain), "subtraces": 0, "traceAddress": address, **place})
        shown.append(above[-1])
    return shown


def _call_json(call: TracedCall, *, explain: bool) -> dict[str, Any]:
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
    told = {"type": "create" if call.creates else "call", "action": action, "result": result}
    if call.error is None:
        return told
    error = next((words for begins, words in _ERRORS.items() if call.error.startswith(begins)), call.error)
    shown = result if error == "Reverted" else None
    return {**told, "error": error if explain else call.error, "result": shown}


def list_of_calls(turn: ReplayedTransaction) -> bytes:
    """Trace a transaction's calls as comma-separated JSON objects, each with its block position."""
    tree = CallTree(turn.budget)
    turn.execute(tree)
    return b",".join(map(turn.budget.encode, list_calls(tree.calls, turn.place)))


def flat_call_tracer(*, precompiles: bool, explain: bool) -> Tracer:
    """Return geth's flatCallTracer: a call list in Parity's format."""

    def trace(turn: ReplayedTransaction) -> bytes:
        tree = CallTree(turn.budget)
        turn.execute(tree)
        return turn.budget.encode(list_calls(tree.calls, turn.place, precompiles=precompiles, explain=explain))

    return trace


def replayer(wanted: Sequence[str]) -> Tracer:
    """Return a tracer of the transaction's output and the `wanted` entries of `TYPES`."""

    def trace(turn: ReplayedTransaction) -> bytes:
        tree, opcodes = CallTree(turn.budget), OpcodeTree(turn.budget)
        watchers = [watcher for name, watcher in ((CALLS, tree), (OPCODES, opcodes)) if name in wanted]
        touched, output = execute_and_look(turn, _Several(watchers) if watchers else None)
        told = {
            "output": hex_data(output),
            CALLS: list_calls(tree.calls, {}),
            CHANGES: _changes_json(touched, turn.state) if CHANGES in wanted else None,
            OPCODES: orjson.Fragment(opcodes.text()) if OPCODES in wanted else None,
        }
        return turn.budget.encode(told)

    return trace


class _Several:
    """A `ExecutionObserver` that forwards each event to several others."""

    def __init__(self, watchers: "Sequence[ExecutionObserver]") -> None:
        self._watchers = watchers

    def enter(self, call: "Call") -> None:
        for watcher in self._watchers:
            watcher.enter(call)

    def step(self, frame: "Frame", opcode: Opcode | None) -> None:
        for watcher in self._watchers:
            watcher.step(frame, opcode)

    def leave(self, frame: "Frame", ending: "CallResult") -> None:
        for watcher in self._watchers:
            watcher.leave(frame, ending)


# State diff


def _changes_json(touched: Sequence[Touched], state: StateReader) -> dict[str, Any]:
    changes = {}
    for each in touched:
        slots = {slot: words for slot, words in each.slots.items() if words[0] != words[1]}
        if each.before == each.after and not slots:
            continue
        before, after = _values(each.before, state), _values(each.after, state)
        fields = {name: _change(before.get(name), after.get(name)) for name in before or after}
        fields["storage"] = {
            _word(slot): _change(_word(old) if before else None, _word(new))
            for slot, (old, new) in slots.items()
            if after
        }
        changes[hex_data(each.address)] = fields
    return changes


def _values(account: AccountRecord, state: StateReader) -> dict[str, str]:
    """Return the account's fields; empty if it does not exist."""
    if account == NO_ACCOUNT:
        return {}
    code = read_code(state, account.code_hash)
    return {"balance": hex(account.balance), "nonce": hex(account.nonce), "code": hex_data(code)}


def _change(before: str | None, after: str | None) -> Any:
    if before == after:
        return "="
    if before is None:
        return {"+": after}
    return {"-": before} if after is None else {"*": {"from": before, "to": after}}


def _word(number: int) -> str:
    return f"0x{number:064x}"
