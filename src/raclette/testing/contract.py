"""Contract proxies for tests: contract functions are called like Python methods.

`Chain.deploy` and `Chain.at` return a `Contract` on the in-process test chain. In `token.transfer(bob, 5)`, the lookup
of `transfer` yields a `Function`. Calling that encodes the arguments, runs them on the chain, and decodes the output.

An `Interface` is a contract's parsed ABI, and an `Entry` one of its items, such as a function. An `Account` is an
address string bound to the chain. `to_abi` and `from_abi` convert between a test's values and those of the ABI codec,
such as an `Account` and its 20 bytes. `Misuse` reports a mistake in the test, and `Reverted` a failure in the contract.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from raclette.ledgers.evm.abi import Entry, Interface, decode, encode
from raclette.primitives.errors import DecodeError, Misuse, RacletteError
from raclette.primitives.spelling import did_you_mean
from raclette.testing.account import Account
from raclette.testing.values import from_abi, to_abi

if TYPE_CHECKING:
    from raclette.testing.chain import Chain

_READ_ONLY = ("view", "pure")


class Reverted(RacletteError):
    """A reverted call. `reason` is the decoded `require` message or custom error, `data` its bytes."""

    def __init__(self, reason: str, data: bytes = b"") -> None:
        super().__init__(reason)
        self.reason, self.data = reason, data


@dataclass(frozen=True)
class Event:
    """A log that `contract` emitted, with its arguments by name: `event["to"]`.

    If no known ABI describes the log, `name` is "" and `values` has the raw "topics" and "data".
    """

    contract: Account
    name: str
    values: Mapping[str, Any]

    def __getitem__(self, name: str) -> Any:
        return self.values[name]


@dataclass(frozen=True)
class Receipt:
    """A successful transaction in block number `block`. `returned` is its decoded output, which real receipts lack."""

    hash: str
    block: int
    gas_used: int
    returned: Any = None
    events: list[Event] = field(default_factory=list)


class Contract:
    """A deployed contract. `view` and `pure` functions return their result; others send a transaction.

    Examples: `token.balanceOf(bob)`, `token.transfer(bob, 5, sender=alice)`, and `token["f(uint256)"]` for an overload.
    """

    def __init__(self, chain: Chain, address: Account, interface: Interface) -> None:
        self.address = address
        self._chain, self._interface = chain, interface

    def __getattr__(self, name: str) -> Function:
        # Python's special names are never contract functions. And `copy` makes instances without `__init__`, on which
        # reading `self._interface` would call this method again without end.
        if name.startswith("__") or "_interface" not in vars(self):
            raise AttributeError(name)
        entries = [entry for entry in self._functions() if entry.name == name]
        if not entries:
            known = [entry.name for entry in self._functions()]
            hint = did_you_mean(name, known) or f"there are: {', '.join(known) or 'none'}"
            raise AttributeError(f"this contract has no function {name!r}; {hint}")
        return Function(self._chain, self.address, self._interface, entries)

    def __getitem__(self, signature: str) -> Function:
        return Function(self._chain, self.address, self._interface, [self._interface.function(signature)])

    def _functions(self) -> Iterator[Entry]:
        return (entry for entry in self._interface.entries if entry.kind == "function")

    def __bytes__(self) -> bytes:
        # The 20 bytes of the address, not the contract's code.
        return bytes(self.address)

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Contract) and other.address == self.address

    def __hash__(self) -> int:
        return hash(self.address)

    def __repr__(self) -> str:
        return f"<Contract {self.address}>"

    def __dir__(self) -> list[str]:
        return ["address", *(entry.name for entry in self._functions())]


class Function:
    """A contract's function. `entries` are its overloads, at least one; a call selects by the number of arguments.

    Calling the object chooses between `call` and `send` by the ABI. Use those directly to override that choice, for
    example to preview a transaction's result. The parameters are:

    - `values`: the arguments of the contract's function.
    - `sender`: an account or address, whose key is not needed. None means the chain's first account.
    - `value`: the wei to send along.
    - `gas`: the transaction's gas limit. None leaves it to the chain, and a read-only call ignores it.
    """

    def __init__(self, chain: Chain, address: Account, interface: Interface, entries: list[Entry]) -> None:
        self._chain = chain
        self._address = address
        self._interface = interface
        self._entries = entries

    def __call__(self, *values: Any, sender: object = None, value: int = 0, gas: int | None = None) -> Any:
        """Return the result of a read-only function, else the transaction's Receipt. Raises Reverted."""
        if self._overload_for(values).mutability in _READ_ONLY:
            return self.call(*values, sender=sender, value=value)
        return self.send(*values, sender=sender, value=value, gas=gas)

    def call(self, *values: Any, sender: object = None, value: int = 0) -> Any:
        """Return the function's result without changing the state. Raises Reverted."""
        entry = self._overload_for(values)
        output = self._chain.call(self._address, self._call_data(entry, values), sender=sender, value=value)
        return self._decode_output(entry, output)

    def send(self, *values: Any, sender: object = None, value: int = 0, gas: int | None = None) -> Receipt:
        """Call the function in a transaction, which is mined at once. Raises Reverted."""
        entry = self._overload_for(values)
        data = self._call_data(entry, values)
        return self._chain.send(
            self._address,
            data,
            sender=sender,
            value=value,
            gas=gas,
            read=lambda output: self._decode_output(entry, output),  # gives `Receipt.returned`
        )

    def _overload_for(self, values: tuple[Any, ...]) -> Entry:
        """Return the overload that takes this many arguments. Raises Misuse if that is ambiguous."""
        # If none fits, keep all for the sake of the error: several are listed below, and for a single one
        # `encode_arguments` reports the wrong count.
        fitting = [entry for entry in self._entries if len(entry.inputs) == len(values)] or self._entries
        if len(fitting) > 1:
            choices = ", ".join(f'["{entry.signature}"]' for entry in fitting)
            raise Misuse(f"there are {len(fitting)} functions {fitting[0].name!r}; say which: {choices}")
        return fitting[0]

    @staticmethod
    def _call_data(entry: Entry, values: tuple[Any, ...]) -> bytes:
        """Return the function's selector, which is the start of its signature's hash, and the encoded arguments."""
        return entry.hash[:4] + encode_arguments(entry, values)

    def _decode_output(self, entry: Entry, output: bytes) -> Any:
        """Decode a function's output: None for no value, the value itself for one, and a tuple for several."""
        abi_types = [part.type for part in entry.outputs]
        try:
            results = [
                from_abi(abi_type, value, self._chain.account)
                for abi_type, value in zip(abi_types, decode(abi_types, output), strict=True)
            ]
        except DecodeError as error:
            raise Misuse(
                f"{entry.signature} at {self._address} returned data that does not match its ABI: {error}"
            ) from None
        if not results:
            return None
        return results[0] if len(results) == 1 else tuple(results)


def encode_arguments(entry: Entry, values: tuple[Any, ...]) -> bytes:
    """ABI-encode the arguments of a function or, for `Chain.deploy`, of a constructor. Raises Misuse."""
    abi_types = [part.type for part in entry.inputs]
    if len(abi_types) != len(values):
        raise Misuse(f"{entry.signature} takes {len(abi_types)} values, not {len(values)}")
    return encode(abi_types, [to_abi(abi_type, value) for abi_type, value in zip(abi_types, values, strict=True)])
