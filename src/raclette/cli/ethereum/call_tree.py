"""Text rendering of an EVM call trace: callers, arguments, events and results.

`raclette contract trace` passes in the answer of `debug_traceTransaction` in the format of geth's `callTracer`.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from rich.text import Text

from raclette.cli.output import console, readable
from raclette.ledgers.evm.abi import Entry, Interface, Value, decode
from raclette.ledgers.evm.abi.typed import abi_value_to_json, format_abi_value
from raclette.ledgers.evm.compiled import Compiled
from raclette.ledgers.evm.contract import Log
from raclette.primitives.amounts import format_amount
from raclette.primitives.errors import DecodeError
from raclette.primitives.keys import checksum_address

_INDENT = "  "
# Digits shown of data that cannot be decoded.
_DATA_SHOWN_MAX = 40


def walk(call: dict[str, Any]) -> Iterator[tuple[int, dict[str, Any]]]:
    """Yield each call with its depth, depth first and without recursion."""
    stack = [(0, call)]
    while stack:
        depth, call = stack.pop()
        yield depth, call
        stack += [(depth + 1, inner) for inner in reversed(call.get("calls", ()))]


class _Account(NamedTuple):
    """An account's name and, if known, its ABI."""

    name: str
    interface: Interface | None = None


class TracePrinter:
    """Printer of call traces that names addresses and decodes data by known ABIs."""

    def __init__(self, contracts: Sequence[Compiled], codes: Mapping[str, str], names: Mapping[str, str]) -> None:
        """Take the `codes` of the called accounts and the known `names`, both by address."""
        self._contracts = contracts
        # Names used in the output, by address, in order of first use.
        self._legend: dict[str, str] = {}
        self._known = {address: _Account(name) for address, name in names.items()}
        for address, code in codes.items():
            self._name_contract(address, next((each for each in contracts if each.runtime.matches(_bytes(code))), None))

    def _name_contract(self, address: str, contract: Compiled | None) -> None:
        """Name a contract; the second instance of Token becomes Token-2."""
        if contract is None or address in self._known:
            return
        instances = sum(who.interface is contract.interface for who in self._known.values())
        name = contract.name if not instances else f"{contract.name}-{instances + 1}"
        self._known[address] = _Account(name, contract.interface)

    def print_trace(self, root_call: dict[str, Any]) -> None:
        """Print a legend of the names used, then the trace."""
        lines = []
        for depth, call in walk(root_call):
            indent = _INDENT * depth
            text = Text(readable(f"{indent}{self._format_frame(call)}"), style="" if "error" not in call else "red")
            lines.append(text.append(f"  {int(call['gasUsed'], 16):,} gas", style="dim"))
            events = (f"{indent}{_INDENT}{self._format_event(log)}" for log in call.get("logs", ()))
            lines += [Text(readable(event), style="dim") for event in events]
        width = max(map(len, self._legend.values()), default=0)
        for address, name in self._legend.items():
            console.print(Text(f"{name:<{width}}  {checksum_address(_bytes(address))}"), soft_wrap=True)
        for line in lines:
            console.print(line, soft_wrap=True)

    def _format_frame(self, call: dict[str, Any]) -> str:
        kind, to = call["type"], self._name(call.get("to"))
        if kind == "SELFDESTRUCT":
            return f"{self._name(call['from'])} ends and leaves {_coins(call)} to {to}"
        data, output = _bytes(call["input"]), _bytes(call.get("output", "0x"))
        summary = (
            self._format_creation(call, data)
            if kind in ("CREATE", "CREATE2")
            else self._format_call(call, to, data, output)
        )
        summary += f" with {_coins(call)}" if int(call.get("value", "0x0"), 16) and kind != "DELEGATECALL" else ""
        if "error" not in call:
            return summary
        interface = self._interface(call.get("to"))
        reason = call.get("revertReason") or (interface and output and interface.reason(output))
        return f"{summary} failed: {call['error']}" + (f": {reason}" if reason else "")

    def _format_creation(self, call: dict[str, Any], data: bytes) -> str:
        created = next((each for each in self._contracts if each.code and data.startswith(each.code)), None)
        name = "a contract" if created is None else created.name
        values = (
            ""
            if created is None
            else self._format_encoded(created.interface.constructor.inputs, data[len(created.code) :])
        )
        return f"{self._name(call['from'])} creates {name}({values}) at {self._name(call.get('to'))}"

    def _format_call(self, call: dict[str, Any], to: str, data: bytes, output: bytes) -> str:
        """Format a call, with its arguments and result decoded by the callee's ABI, or else by any known ABI."""
        prefix = f"{self._name(call['from'])} → " if call["type"] != "DELEGATECALL" else "by the code of "
        interfaces = [self._interface(call["to"]), *(each.interface for each in self._contracts)]
        # `asked` decodes call data, and returns None if no function matches.
        decoded = next((found for each in interfaces if each and (found := each.asked(data))), None) if data else None
        if decoded is None:
            return f"{prefix}{to}" + (f": {_truncate(call['input'])}" if data else "")
        answer = "" if "error" in call else self._format_encoded(decoded.entry.outputs, output)
        summary = f"{prefix}{to}.{decoded.entry.name}({self._format_inputs(decoded.entry, decoded.values)})"
        return f"{summary} = {answer}" if answer else summary

    def _format_event(self, log: dict[str, Any]) -> str:
        parsed_log = Log(_bytes(log["address"]), tuple(map(_bytes, log["topics"])), _bytes(log["data"]))
        interfaces = [self._interface(log["address"]), *(each.interface for each in self._contracts)]
        decoded = next((found for each in interfaces if each and (found := each.event(parsed_log))), None)
        if decoded is None:
            return f"logs {' '.join(log['topics'])} {_truncate(log['data'])}"
        return f"logs {decoded.entry.name}({self._format_inputs(decoded.entry, decoded.values)})"

    def _interface(self, address: str | None) -> Interface | None:
        return self._known.get(address or "", _Account("")).interface

    def _name(self, address: str | None) -> str:
        """Return the text for an address. A known name is also added to the legend."""
        if address is None:
            return "nowhere"
        if address not in self._known:
            return checksum_address(_bytes(address))
        return self._legend.setdefault(address, self._known[address].name)

    def _format_encoded(self, parts: Iterable[Any], data: bytes) -> str:
        kinds = [part.type for part in parts]
        try:
            return ", ".join(map(self._format_value, kinds, decode(kinds, data), strict=True))
        except DecodeError:
            return f"0x{data.hex()}"

    def _format_inputs(self, entry: Entry, values: Iterable[Value]) -> str:
        return ", ".join(self._format_value(part.type, value) for part, value in zip(entry.inputs, values, strict=True))

    def _format_value(self, kind: str, value: Value) -> str:
        return self._name(f"0x{value.hex()}") if kind == "address" else format_abi_value(abi_value_to_json(kind, value))


def _coins(call: dict[str, Any]) -> str:
    amount = format_amount(int(call["value"], 16))
    return f"{amount} coin{'s' * (amount != '1')}"


def _truncate(text: str) -> str:
    return text if len(text) <= _DATA_SHOWN_MAX else f"{text[:_DATA_SHOWN_MAX]}…"


def _bytes(text: str) -> bytes:
    return bytes.fromhex(text[2:])
