"""Decoding of contract calls, events and state changes for display."""

from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple

from raclette.chain.receipt import Log
from raclette.explorer.reader import Reader
from raclette.explorer.tokens import STANDARD_TOKEN_ABI
from raclette.explorer.transaction_summaries import AccountRef
from raclette.ledgers.evm.abi import Decoded, Value
from raclette.ledgers.evm.abi.interface import Parameter
from raclette.ledgers.evm.abi.typed import abi_value_to_json, format_abi_value

# Most calls of a call tree, and most storage slots of an account, on one page.
CALLS_MAX = 300
SLOTS_MAX = 50


class NamedValue(NamedTuple):
    """A named ABI value. Addresses are kept as `AccountRef`, so that pages can link them."""

    name: str
    type: str
    value: AccountRef | str


class Event(NamedTuple):
    """A contract event. `name` is empty if no known ABI decodes it."""

    contract: bytes
    name: str
    values: list[NamedValue]
    log: Log


class Call(NamedTuple):
    """One call of a call tree. `depth` is 0 for the outermost. `is_undone` means that an enclosing call failed."""

    depth: int
    kind: str
    sender: bytes
    to: bytes | None
    value: int
    gas: int
    function: str
    values: list[NamedValue]
    error: str
    is_undone: bool = False


class Change(NamedTuple):
    """An account's state change. `balance` and `nonce` are (before, after), or None if unchanged.

    `slots` lists (storage slot, before, after), and `more` counts the changed slots that are left out.
    """

    account: bytes
    balance: tuple[int, int] | None
    nonce: tuple[int, int] | None
    is_new: bool
    slots: list[tuple[str, str, str]]
    more: int
    has_new_code: bool = False


def values_of(decoded: Decoded) -> list[NamedValue]:
    """Return the values of a decoded call or event with their ABI names."""
    return [
        format_value(parameter, value) for parameter, value in zip(decoded.entry.inputs, decoded.values, strict=True)
    ]


def format_value(parameter: Parameter, value: Value) -> NamedValue:
    """Format one ABI value for display."""
    shown = (
        AccountRef(value) if parameter.type == "address" else format_abi_value(abi_value_to_json(parameter.type, value))
    )
    return NamedValue(parameter.name, parameter.type, shown)


async def read_event(reader: Reader, log: Log) -> Event:
    """Decode a log with its contract's ABI, falling back to the standard token ABI."""
    contract = await reader.contract(log.address)
    decoded = (contract.interface.event(log) if contract else None) or STANDARD_TOKEN_ABI.event(log)
    return Event(log.address, decoded.entry.name if decoded else "", values_of(decoded) if decoded else [], log)


async def read_calls(reader: Reader, tree: Mapping[str, Any]) -> tuple[list[Call], int]:
    """Flatten the output of geth's callTracer in call order; also return the number of omitted calls."""
    calls: list[Call] = []
    left_out = 0
    for depth, is_undone, call in _walk_calls(tree):
        if len(calls) == CALLS_MAX:
            left_out += 1
            continue
        to = bytes.fromhex(call["to"][2:]) if "to" in call else None
        data = bytes.fromhex(call["input"][2:])
        contract = await reader.contract(to) if to else None
        # `asked` decodes call data, and returns None if no function matches.
        decoded = (contract.interface if contract else STANDARD_TOKEN_ABI).asked(data) if data else None
        error = call.get("error", "")
        reason = call.get("revertReason") or (
            contract.interface.reason(bytes.fromhex(call.get("output", "0x")[2:])) if contract and error else None
        )
        # Without an ABI, show the 4-byte selector. A creation's input is code, which has no selector.
        selector = f"0x{data[:4].hex()}" if data and "CREATE" not in call["type"] else ""
        calls.append(
            Call(
                depth,
                call["type"],
                bytes.fromhex(call["from"][2:]),
                to,
                int(call.get("value", "0x0"), 16),
                int(call["gasUsed"], 16),
                decoded.entry.name if decoded else selector,
                values_of(decoded) if decoded else [],
                f"{error}: {reason}" if reason else error,
                is_undone,
            )
        )
    return calls, left_out


def _walk_calls(tree: Mapping[str, Any]) -> Iterator[tuple[int, bool, Mapping[str, Any]]]:
    """Yield (depth, whether an outer call failed, call) without recursion, since calls may nest a thousand deep."""
    stack = [(0, False, tree)]
    while stack:
        depth, is_undone, call = stack.pop()
        yield depth, is_undone, call
        stack += ((depth + 1, is_undone or "error" in call, inner) for inner in reversed(call.get("calls", ())))


def read_changes(trace: Mapping[str, Any]) -> list[Change]:
    """Parse the output of geth's prestateTracer in diffMode."""
    before, after = trace["pre"], trace["post"]
    return [_change(address, before.get(address), after.get(address, {})) for address in sorted({**before, **after})]


def _change(address: str, before: Mapping[str, Any] | None, after: Mapping[str, Any]) -> Change:
    """Compare an account's two states. `after` omits unchanged fields, and slots that became zero."""
    old = before or {}
    slots = [*{**old.get("storage", {}), **after.get("storage", {})}]
    return Change(
        account=bytes.fromhex(address[2:]),
        balance=_before_and_after(old.get("balance", "0x0"), after.get("balance")),
        nonce=_before_and_after(old.get("nonce", 0), after.get("nonce")),
        is_new=before is None,
        slots=[(slot, _slot_value(old, slot), _slot_value(after, slot)) for slot in sorted(slots)[:SLOTS_MAX]],
        more=max(0, len(slots) - SLOTS_MAX),
        has_new_code="code" in after,
    )


def _before_and_after(old: str | int, new: str | int | None) -> tuple[int, int] | None:
    if new is None:
        return None
    first, second = (int(value, 16) if isinstance(value, str) else value for value in (old, new))
    return first, second


def _slot_value(account: Mapping[str, Any], slot: str) -> str:
    """Return a storage slot's value in hex, without leading zeros."""
    return hex(int(account.get("storage", {}).get(slot, "0x0"), 16))
