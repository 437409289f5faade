"""`console.log` for contracts, as in Hardhat and Foundry. Source: Hardhat's console.sol.

The library calls an empty address with the values as arguments. Blocks are not traced, so a transaction that touched
this address is executed again on the Python EVM to collect the output.
"""

import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from functools import cache
from itertools import product
from typing import TYPE_CHECKING

from raclette.chain.ledger import BlockContext, StateWriter
from raclette.ledgers.evm.abi import Value, decode
from raclette.ledgers.evm.contract import Message
from raclette.primitives.errors import DecodeError, RacletteError, Refused
from raclette.primitives.hashing import keccak256
from raclette.primitives.keys import checksum_address

if TYPE_CHECKING:
    from raclette.ledgers.evm.ledger import Evm
    from raclette.ledgers.evm.plain.frame import Call, CallResult, Frame
    from raclette.ledgers.evm.schedule import Opcode

CONSOLE = bytes(9) + b"console.log"
# Traced opcodes at most (half a second); later output is lost.
STEPS_MAX = 300_000
_SAME = {"uint": "uint256", "int": "int256"}
_FORMAT = re.compile("%[sdiofxO%]")


@cache
def _forms() -> dict[bytes, tuple[str, ...]]:
    """Return the argument types by selector. Old library versions hash `uint` instead of `uint256`."""
    few = [(name,) for name in ("int", "int256", "bytes", *(f"bytes{size}" for size in range(1, 33)))]
    many = [
        types
        for number in ("uint", "uint256")
        for count in range(5)
        for types in product((number, "string", "bool", "address"), repeat=count)
    ]
    return {
        keccak256(f"log({','.join(types)})".encode())[:4]: tuple(_SAME.get(each, each) for each in types)
        for types in few + many
    }


def read_line(data: bytes) -> str | None:
    """Return the line that a console call prints; None if the data is not such a call."""
    types = _forms().get(data[:4])
    if types is None:
        return None
    try:
        values = decode(types, data[4:])
    except DecodeError:
        return None
    words = [_written(kind, value) for kind, value in zip(types, values, strict=True)]
    if types[:1] == ("string",):
        rest = iter(words[1:])
        words = [_FORMAT.sub(lambda found: "%" if found[0] == "%%" else next(rest, found[0]), words[0]), *rest]
    return " ".join(words)


def _written(kind: str, value: Value) -> str:
    if isinstance(value, bytes):
        return checksum_address(value) if kind == "address" else "0x" + value.hex()
    return str(value).lower() if isinstance(value, bool) else str(value)


class _StepLimit(RacletteError):
    """The step limit is reached."""


class _ConsoleWatcher:
    """An `ExecutionObserver` that appends console output to `lines`."""

    def __init__(self, lines: list[str], steps: Iterator[int]) -> None:
        self._lines, self._steps = lines, steps

    def enter(self, call: "Call") -> None:
        line = read_line(call.data) if call.code_address == CONSOLE else None
        if line is not None:
            self._lines.append(line)

    def step(self, frame: "Frame", opcode: "Opcode | None") -> None:
        if next(self._steps, None) is None:
            raise _StepLimit

    def leave(self, frame: "Frame", ending: "CallResult") -> None:
        """Do nothing."""


def overhear(ledger: "Evm", message: Message, context: BlockContext, state: StateWriter) -> list[str]:
    """Return the console output of a read-only call."""
    lines: list[str] = []
    with suppress(_StepLimit, Refused):
        ledger.try_out(message, context, state, strict=False, watcher=_ConsoleWatcher(lines, iter(range(STEPS_MAX))))
    return lines


def listen(ledger: "Evm", context: BlockContext, messages: Sequence[Message], state: StateWriter) -> list[list[str]]:
    """Return each transaction's console output, re-executing the block on its parent's state."""
    steps, said = iter(range(STEPS_MAX)), [list[str]() for _ in messages]
    with suppress(_StepLimit, Refused):
        ledger.advance((), context, state)
        for message, lines in zip(messages, said, strict=True):
            ledger.try_out(message, context, state, strict=not message.free, watcher=_ConsoleWatcher(lines, steps))
    return said
