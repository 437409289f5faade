"""Text rendering of an EVM call trace: callers, arguments, events and results."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from rich.text import Text

from raclette.cli.output import console, readable
from raclette.ledgers.evm.abi import Entry, Interface, Value, decode
from raclette.ledgers.evm.abi.typed import plain_value, shown_value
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
    waiting = [(0, call)]
    while waiting:
        depth, call = waiting.pop()
        yield depth, call
        waiting += [(depth + 1, inner) for inner in reversed(call.get("calls", ()))]


class _Who(NamedTuple):
    """An account's name and, if known, its ABI."""

    name: str
    interface: Interface | None = None


class TracePrinter:
    """Printer of call traces that names addresses and decodes data by known ABIs."""

    def __init__(self, contracts: Sequence[Compiled], codes: Mapping[str, str], names: Mapping[str, str]) -> None:
        """Take the `codes` of the called accounts and the known `names`, both by address."""
        self._contracts = contracts
        # Names used in the output, by address, in order of first use.
        self._said: dict[str, str] = {}
        self._known = {address: _Who(name) for address, name in names.items()}
        for address, code in codes.items():
            self._meet(address, next((each for each in contracts if each.runtime.matches(_bytes(code))), None))

    def _meet(self, address: str, contract: Compiled | None) -> None:
        """Name a contract; the second instance of Token becomes Token-2."""
        if contract is None or address in self._known:
            return
        before = sum(who.interface is contract.interface for who in self._known.values())
        name = contract.name if not before else f"{contract.name}-{before + 1}"
        self._known[address] = _Who(name, contract.interface)

    def tell(self, found: dict[str, Any]) -> None:
        """Print a legend of the names used, then the trace."""
        lines = []
        for depth, call in walk(found):
            indent = _INDENT * depth
            text = Text(readable(f"{indent}{self._call(call)}"), style="" if "error" not in call else "red")
            lines.append(text.append(f"  {int(call['gasUsed'], 16):,} gas", style="dim"))
            events = (f"{indent}{_INDENT}{self._event(log)}" for log in call.get("logs", ()))
            lines += [Text(readable(event), style="dim") for event in events]
        width = max(map(len, self._said.values()), default=0)
        for address, name in self._said.items():
            console.print(Text(f"{name:<{width}}  {checksum_address(_bytes(address))}"), soft_wrap=True)
        for line in lines:
            console.print(line, soft_wrap=True)

    def _call(self, call: dict[str, Any]) -> str:
        kind, to = call["type"], self._name(call.get("to"))
        if kind == "SELFDESTRUCT":
            return f"{self._name(call['from'])} ends and leaves {_coins(call)} to {to}"
        data, output = _bytes(call["input"]), _bytes(call.get("output", "0x"))
        told = self._creation(call, data) if kind in ("CREATE", "CREATE2") else self._asked(call, to, data, output)
        told += f" with {_coins(call)}" if int(call.get("value", "0x0"), 16) and kind != "DELEGATECALL" else ""
        if "error" not in call:
            return told
        interface = self._interface(call.get("to"))
        reason = call.get("revertReason") or (interface and output and interface.reason(output))
        return f"{told} failed: {call['error']}" + (f": {reason}" if reason else "")

    def _creation(self, call: dict[str, Any], data: bytes) -> str:
        made = next((each for each in self._contracts if each.code and data.startswith(each.code)), None)
        name = "a contract" if made is None else made.name
        values = "" if made is None else self._group(made.interface.constructor.inputs, data[len(made.code) :])
        return f"{self._name(call['from'])} creates {name}({values}) at {self._name(call.get('to'))}"

    def _asked(self, call: dict[str, Any], to: str, data: bytes, output: bytes) -> str:
        begins = f"{self._name(call['from'])} → " if call["type"] != "DELEGATECALL" else "by the code of "
        interfaces = [self._interface(call["to"]), *(each.interface for each in self._contracts)]
        named = next((found for each in interfaces if each and (found := each.asked(data))), None) if data else None
        if named is None:
            return f"{begins}{to}" + (f": {_cut(call['input'])}" if data else "")
        answer = "" if "error" in call else self._group(named.entry.outputs, output)
        told = f"{begins}{to}.{named.entry.name}({self._group_of(named.entry, named.values)})"
        return f"{told} = {answer}" if answer else told

    def _event(self, log: dict[str, Any]) -> str:
        written = Log(_bytes(log["address"]), tuple(map(_bytes, log["topics"])), _bytes(log["data"]))
        interfaces = [self._interface(log["address"]), *(each.interface for each in self._contracts)]
        named = next((found for each in interfaces if each and (found := each.event(written))), None)
        if named is None:
            return f"logs {' '.join(log['topics'])} {_cut(log['data'])}"
        return f"logs {named.entry.name}({self._group_of(named.entry, named.values)})"

    def _interface(self, address: str | None) -> Interface | None:
        return self._known.get(address or "", _Who("")).interface

    def _name(self, address: str | None) -> str:
        if address is None:
            return "nowhere"
        if address not in self._known:
            return checksum_address(_bytes(address))
        return self._said.setdefault(address, self._known[address].name)

    def _group(self, parts: Iterable[Any], data: bytes) -> str:
        kinds = [part.type for part in parts]
        try:
            return ", ".join(map(self._value, kinds, decode(kinds, data)))
        except DecodeError:
            return f"0x{data.hex()}"

    def _group_of(self, entry: Entry, values: Iterable[Value]) -> str:
        return ", ".join(self._value(part.type, value) for part, value in zip(entry.inputs, values, strict=True))

    def _value(self, kind: str, value: Value) -> str:
        return self._name(f"0x{value.hex()}") if kind == "address" else shown_value(plain_value(kind, value))


def _coins(call: dict[str, Any]) -> str:
    amount = format_amount(int(call["value"], 16))
    return f"{amount} coin{'s' * (amount != '1')}"


def _cut(text: str) -> str:
    return text if len(text) <= _DATA_SHOWN_MAX else f"{text[:_DATA_SHOWN_MAX]}…"


def _bytes(text: str) -> bytes:
    return bytes.fromhex(text[2:])
