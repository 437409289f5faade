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
COIN_ADDRESS = b"\xee" * 20
TRANSFER_TOPIC = keccak256(b"Transfer(address,address,uint256)")


class Transfers(Bounded):
    """An `ExecutionObserver` that collects a transaction's coin transfers as logs."""

    def __init__(self, budget: Budget) -> None:
        super().__init__(budget)
        # (number of real logs before the transfer, its synthetic log), in execution order.
        self._transfers: list[tuple[int, Log]] = []
        # Length of `_transfers` at the start of each open call.
        self._call_starts: list[int] = []
        self._real_logs: Sequence[Log] = ()

    def enter(self, call: Call) -> None:
        self._call_starts.append(len(self._transfers))
        if call.paid and call.value:  # not `paid`: the callee only sees the value, as in DELEGATECALL
            self._record(call.sender, call.address, call.value)

    def step(self, frame: Frame, opcode: Opcode | None) -> None:
        super().step(frame, opcode)
        self._real_logs = frame.world.logs
        if opcode is not None and opcode.name == "SELFDESTRUCT" and frame.stack:
            owner = frame.call.address
            if balance := frame.world.account(owner).balance:
                # The recipient's address is the low 20 bytes of the top stack word.
                self._record(owner, frame.stack[-1].to_bytes(32)[12:], balance)

    def leave(self, frame: Frame, ending: CallResult) -> None:
        """Drop the call's transfers if it failed."""
        start = self._call_starts.pop()
        if ending.error is not None:
            del self._transfers[start:]

    def _record(self, sender: bytes, receiver: bytes, amount: int) -> None:
        parties = (sender.rjust(32, b"\0"), receiver.rjust(32, b"\0"))
        log = Log(COIN_ADDRESS, (TRANSFER_TOPIC, *parties), amount.to_bytes(32))
        self._transfers.append((len(self._real_logs), log))

    def merged_with(self, logs: Sequence[Log]) -> tuple[Log, ...]:
        """Merge the transfer logs into the transaction's logs in execution order."""
        merged = list(logs)
        for index, log in reversed(self._transfers):
            merged.insert(index, log)
        return tuple(merged)
