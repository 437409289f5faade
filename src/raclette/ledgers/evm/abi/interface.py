"""A contract's functions, events and errors, parsed from the ABI JSON that compilers write.

The ABI is Ethereum's encoding of the data that goes into and out of a contract. `Interface` converts between those
bytes and Python values (`Value`: int, bool, bytes, str, or lists and tuples of them). It never runs a contract.

- Call data is a *selector*, the first four bytes of the hash of a signature such as "transfer(address,uint256)",
  followed by the arguments. `call` encodes it and `asked` decodes it.
- A function's output has no selector, so `answer` needs the function's name to decode it.
- A reverted call's output looks like call data, with an error's selector. `reason` turns it into text.
- An event's log has *topics*, words of 32 bytes: the signature's hash, then each `indexed` parameter. The other
  parameters are in the log's data. `event` decodes both.

Misuse means a mistake of the caller, such as an unknown name, and DecodeError bytes that do not fit their types.
"""

from collections.abc import Iterable, Mapping
from functools import cached_property
from typing import Any, NamedTuple

from raclette.ledgers.evm.abi.types import Value, decode, encode, parse_type
from raclette.ledgers.evm.contract import Log
from raclette.primitives.errors import DecodeError, Misuse
from raclette.primitives.hashing import keccak256

_SELECTOR_BYTES = 4
# Selectors of Solidity's two built-in errors, which no ABI lists.
_ERROR = keccak256(b"Error(string)")[:_SELECTOR_BYTES]
_PANIC = keccak256(b"Panic(uint256)")[:_SELECTOR_BYTES]
# Solidity's panic codes (its documentation, "Panic via assert and Error via require") with geth's messages, which
# wallets recognise.
_PANICS = {
    0x00: "generic panic",
    0x01: "assert(false)",
    0x11: "arithmetic underflow or overflow",
    0x12: "division or modulo by zero",
    0x21: "enum overflow",
    0x22: "invalid encoded storage byte array accessed",
    0x31: "out-of-bounds array access; popping on an empty array",
    0x32: "out-of-bounds access of an array or bytesN",
    0x41: "out of memory",
    0x51: "uninitialized function",
}


class Parameter(NamedTuple):
    """Input or output of an ABI entry. An event stores `indexed` parameters in its topics."""

    name: str
    type: str
    indexed: bool = False


class Entry(NamedTuple):
    """One item of the ABI. An unnamed one (constructor, fallback, receive) has its `kind` as its `name`."""

    kind: str  # the "type" in the ABI JSON, such as "function" or "event"
    name: str
    inputs: tuple[Parameter, ...]
    outputs: tuple[Parameter, ...] = ()
    # "view" and "pure" functions change nothing, "payable" ones take money.
    mutability: str = "nonpayable"
    anonymous: bool = False  # an anonymous event omits the first topic, so its logs cannot be identified

    @property
    def signature(self) -> str:
        """Canonical signature, such as transfer(address,uint256)."""
        return f"{self.name}({','.join(part.type for part in self.inputs)})"

    @property
    def hash(self) -> bytes:
        """Hash of the signature: an event's first topic. Its first four bytes select a function or error."""
        return keccak256(self.signature.encode())


class Decoded(NamedTuple):
    """A call, event or error, and its values, in the order of its inputs."""

    entry: Entry
    values: tuple[Value, ...]

    def __str__(self) -> str:
        return f"{self.entry.name}({', '.join(map(_format_value, self.values))})"


class Interface:
    """A contract's ABI. Functions are called by name, or by signature where several have the name."""

    def __init__(self, abi: Iterable[Mapping[str, Any]]) -> None:
        """Parse the ABI. Raises Misuse if it is malformed."""
        try:
            self.entries = tuple(map(_parse_entry, abi))
        except (KeyError, TypeError, AttributeError, RecursionError) as error:
            raise Misuse(f"invalid ABI: {type(error).__name__}: {error}") from error

    # Functions

    def function(self, name: str) -> Entry:
        """Find a function by name or signature. Raises Misuse."""
        functions = [entry for entry in self.entries if entry.kind == "function"]
        matches = [entry for entry in functions if name in (entry.name, entry.signature)]
        if len(matches) == 1:
            return matches[0]
        accepted = ", ".join(entry.signature for entry in matches or functions)
        problem = f"there are {len(matches)} functions" if matches else "there is no function"
        raise Misuse(f"{problem} {name!r}; accepted: {accepted}")

    def call(self, name: str, *arguments: Value) -> bytes:
        """Encode the call data for a function. Raises Misuse."""
        function = self.function(name)
        return function.hash[:_SELECTOR_BYTES] + _encode(function, arguments)

    def creation(self, code: bytes, *arguments: Value) -> bytes:
        """Return the data that deploys the contract: its creation `code`, then the arguments. Raises Misuse."""
        return code + _encode(self.constructor, arguments)

    @property
    def constructor(self) -> Entry:
        """Entry of the constructor; one without inputs if the ABI has none."""
        default = Entry(kind="constructor", name="constructor", inputs=())
        return next((entry for entry in self.entries if entry.kind == "constructor"), default)

    def answer(self, name: str, output: bytes) -> Value:
        """Decode output to a value, a tuple of several, or None if none is declared. Raises Misuse, DecodeError."""
        values = decode([part.type for part in self.function(name).outputs], output)
        return values[0] if len(values) == 1 else values or None

    def asked(self, data: bytes) -> Decoded | None:
        """Decode call data; return None if it matches no function."""
        return self._decode_by_selector("function", data)

    # Events and errors

    def event(self, log: Log) -> Decoded | None:
        """Decode a log; return None if it matches no event."""
        entry = self._events.get(log.topics[0]) if log.topics else None
        if entry is None or len(log.topics) != 1 + sum(part.indexed for part in entry.inputs):
            return None  # another contract's event may have the same signature but index other parameters
        topics = iter(log.topics[1:])
        try:
            unindexed = iter(decode([part.type for part in entry.inputs if not part.indexed], log.data))
            values = [_read_topic(part, next(topics)) if part.indexed else next(unindexed) for part in entry.inputs]
        except DecodeError:
            return None
        return Decoded(entry, tuple(values))

    @cached_property
    def _events(self) -> dict[bytes, Entry]:
        """The events by their first topic."""
        return {entry.hash: entry for entry in self.entries if entry.kind == "event" and not entry.anonymous}

    def reason(self, output: bytes) -> str | None:
        """Decode a revert reason like `reason_of`, including the contract's custom errors."""
        return str(error) if (error := self._decode_by_selector("error", output)) else reason_of(output)

    def _decode_by_selector(self, kind: str, data: bytes) -> Decoded | None:
        """Decode `data` as the function or error (`kind`) that its first four bytes select; None if that fails."""
        for entry in self.entries:
            if entry.kind == kind and entry.hash[:_SELECTOR_BYTES] == data[:_SELECTOR_BYTES]:
                try:
                    return Decoded(entry, decode([part.type for part in entry.inputs], data[_SELECTOR_BYTES:]))
                except DecodeError:
                    return None
        return None


def reason_of(output: bytes) -> str | None:
    """Decode a standard revert reason (the text of `require`, or a panic); return None for anything else."""
    selector, rest = output[:_SELECTOR_BYTES], output[_SELECTOR_BYTES:]
    try:
        if selector == _ERROR:
            text: str = decode(["string"], rest)[0]
            return text
        if selector == _PANIC:
            number = decode(["uint256"], rest)[0]
            return _PANICS.get(number, f"unknown panic code: {number:#x}")
    except DecodeError:
        pass
    return None


def _parse_entry(item: Mapping[str, Any]) -> Entry:
    kind = item.get("type", "function")
    inputs, outputs = (tuple(map(_parse_parameter, item.get(side, ()))) for side in ("inputs", "outputs"))
    return Entry(kind, item.get("name", kind), inputs, outputs, _mutability(item), item.get("anonymous", False))


def _mutability(item: Mapping[str, Any]) -> str:
    """Return `stateMutability`, or derive it from `constant` and `payable`, which Solidity wrote before 0.4.16.

    Before 0.4.0 there was only `constant`, and every function took money.
    """
    if stated := item.get("stateMutability"):
        return str(stated)
    if item.get("constant"):
        return "view"
    # An item that has "constant" but no "payable" is from before 0.4.0. One with neither counts as nonpayable.
    return "payable" if item.get("payable", "constant" in item) else "nonpayable"


def _parse_parameter(item: Mapping[str, Any]) -> Parameter:
    # `parse_type` validates the type and gives its canonical name, such as uint256 for uint.
    return Parameter(item.get("name", ""), parse_type(_type_of(item)).name, item.get("indexed", False))


def _type_of(item: Mapping[str, Any]) -> str:
    """Return the type with structs spelled out: "tuple[2]" with its components becomes, say, "(bool,bytes)[2]"."""
    name: str = item["type"]
    if not name.startswith("tuple"):
        return name
    return f"({','.join(map(_type_of, item['components']))}){name.removeprefix('tuple')}"


def _encode(entry: Entry, arguments: tuple[Value, ...]) -> bytes:
    if len(arguments) != len(entry.inputs):
        raise Misuse(f"{entry.signature} takes {len(entry.inputs)} values, not {len(arguments)}")
    return encode([part.type for part in entry.inputs], arguments)


def _read_topic(parameter: Parameter, topic: bytes) -> Value:
    """Decode an indexed value. For a string, `bytes`, array or tuple, the topic is only a hash; return that."""
    is_hash = parse_type(parameter.type).is_dynamic or parameter.type.endswith(("]", ")"))
    return topic if is_hash else decode([parameter.type], topic)[0]


def _format_value(value: Value) -> str:
    if isinstance(value, bytes):
        return f"0x{value.hex()}"
    if isinstance(value, (list, tuple)):
        return f"[{', '.join(map(_format_value, value))}]"
    return repr(value)
