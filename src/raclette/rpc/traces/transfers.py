"""Tracer that reports coin transfers as ERC-20 logs. Source: execution-apis, eth_simulateV1."""

from collections.abc import Sequence
from typing import TYPE_CHECKING

from raclette.chain.receipt import Log
from raclette.ledgers.evm.schedule import Opcode
from raclette.primitives.hashing import keccak256
from raclette.rpc.traces.budget import Bounded, Budget

if TYPE_CHECKING:  # the Python EVM is imported only for tracing
    from raclette.ledgers.evm.plain.frame import Call, CallResult, Frame

# Address and first topic (ERC-20's Transfer event) of the synthetic logs.
MONEY = b"\xee" * 20
TRANSFER_TOPIC = keccak256(b"Transfer(address,address,uint256)")


class Transfers(Bounded):
    """An `ExecutionObserver` that collects a transaction's coin transfers as logs."""

    def __init__(self, budget: Budget) -> None:
        super().__init__(budget)
        # Each with the number of real logs before it.
        self._found: list[tuple[int, Log]] = []
        # Length of `_found` at the start of each open call.
        self._open: list[int] = []
        self._logs: Sequence[Log] = ()

    def enter(self, call: "Call") -> None:
        self._open.append(len(self._found))
        if call.paid and call.value:
            self._note(call.sender, call.address, call.value)

    def step(self, frame: "Frame", opcode: Opcode | None) -> None:
        super().step(frame, opcode)
        self._logs = frame.world.logs
        if opcode is not None and opcode.name == "SELFDESTRUCT" and frame.stack:
            owner = frame.call.address
            if balance := frame.world.account(owner).balance:
                self._note(owner, frame.stack[-1].to_bytes(32)[12:], balance)

    def leave(self, frame: "Frame", ending: "CallResult") -> None:
        """Drop the call's transfers if it failed."""
        began = self._open.pop()
        if ending.error is not None:
            del self._found[began:]

    def _note(self, sender: bytes, receiver: bytes, amount: int) -> None:
        parties = (sender.rjust(32, b"\0"), receiver.rjust(32, b"\0"))
        log = Log(MONEY, (TRANSFER_TOPIC, *parties), amount.to_bytes(32))
        self._found.append((len(self._logs), log))

    def among(self, logs: Sequence[Log]) -> tuple[Log, ...]:
        """Merge the transfer logs into the transaction's logs in execution order."""
        merged = list(logs)
        for place, log in reversed(self._found):
            merged.insert(place, log)
        return tuple(merged)
