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
# Maximum opcodes to trace, which take about half a second. Later output is lost.
STEPS_MAX = 300_000
_TYPE_ALIASES = {"uint": "uint256", "int": "int256"}
_PLACEHOLDER = re.compile("%[sdiofxO%]")


@cache
def _types_by_selector() -> dict[bytes, tuple[str, ...]]:
    """Return the argument types by selector. Old library versions hash `uint` instead of `uint256`."""
    single_arguments = [(name,) for name in ("int", "int256", "bytes", *(f"bytes{size}" for size in range(1, 33)))]
    combinations = [
        types
        for uint_name in ("uint", "uint256")
        for count in range(5)
        for types in product((uint_name, "string", "bool", "address"), repeat=count)
    ]
    return {
        keccak256(f"log({','.join(types)})".encode())[:4]: tuple(_TYPE_ALIASES.get(each, each) for each in types)
        for types in single_arguments + combinations
    }


def read_line(data: bytes) -> str | None:
    """Return the line that a console call prints; None if the data is not such a call."""
    types = _types_by_selector().get(data[:4])
    if types is None:
        return None
    try:
        values = decode(types, data[4:])
    except DecodeError:
        return None
    words = [_format_value(kind, value) for kind, value in zip(types, values, strict=True)]
    if types[:1] == ("string",):
        # A leading string is a format: its placeholders consume the next values, and the rest are appended.
        rest = iter(words[1:])
        words = [_PLACEHOLDER.sub(lambda match: "%" if match[0] == "%%" else next(rest, match[0]), words[0]), *rest]
    return " ".join(words)


def _format_value(kind: str, value: Value) -> str:
    if isinstance(value, bytes):
        return checksum_address(value) if kind == "address" else "0x" + value.hex()
    return str(value).lower() if isinstance(value, bool) else str(value)


class _StepLimit(RacletteError):
    """The step limit is reached."""


class _ConsoleWatcher:
    """An `ExecutionObserver` that appends console output to `lines`.

    Each opcode consumes one item of `steps`, so the transactions of a block can share one budget.
    """

    def __init__(self, lines: list[str], steps: Iterator[int]) -> None:
        self._lines, self._steps = lines, steps

    def enter(self, call: Call) -> None:
        line = read_line(call.data) if call.code_address == CONSOLE else None
        if line is not None:
            self._lines.append(line)

    def step(self, frame: Frame, opcode: Opcode | None) -> None:
        if next(self._steps, None) is None:
            raise _StepLimit

    def leave(self, frame: Frame, ending: CallResult) -> None:
        """Do nothing."""


def call_output(ledger: Evm, message: Message, context: BlockContext, state: StateWriter) -> list[str]:
    """Return the console output of a read-only call."""
    lines: list[str] = []
    with suppress(_StepLimit, Refused):
        ledger.call_and_write(
            message, context, state, strict=False, watcher=_ConsoleWatcher(lines, iter(range(STEPS_MAX)))
        )
    return lines


def block_output(
    ledger: Evm, context: BlockContext, messages: Sequence[Message], state: StateWriter
) -> list[list[str]]:
    """Return each transaction's console output, re-executing the block on its parent's state."""
    steps, outputs = iter(range(STEPS_MAX)), [list[str]() for _ in messages]
    with suppress(_StepLimit, Refused):
        ledger.advance((), context, state)  # runs only what precedes the block's transactions
        for message, lines in zip(messages, outputs, strict=True):
            # `strict` checks payment and nonce, from which a `free` message is exempt.
            ledger.call_and_write(
                message, context, state, strict=not message.free, watcher=_ConsoleWatcher(lines, steps)
            )
    return outputs
