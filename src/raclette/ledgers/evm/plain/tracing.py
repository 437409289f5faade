"""Tracing hooks of the plain interpreter, for call trees and opcode logs. They cost nothing when unused.

The plain interpreter is the EVM in Python. It dispatches through a table with one `Step` per opcode: the function, its
fixed gas, and the `least` and `most` stack items that it allows. Tracing replaces that table.
"""

from typing import Protocol

from raclette.ledgers.evm.plain.frame import Call, CallResult, Frame, Outcome, Step
from raclette.ledgers.evm.schedule import STACK_MAX, Opcode


class ExecutionObserver(Protocol):
    """Read-only observer of an execution. `enter` and `leave` nest, also for calls that could not start."""

    def enter(self, call: Call) -> None:
        """Observe the start of a call."""

    def step(self, frame: Frame, opcode: Opcode | None) -> None:
        """Observe the opcode at `frame.pc` - 1 (None if invalid), before its gas and stack checks."""

    def leave(self, frame: Frame, ending: CallResult) -> None:
        """Observe the end of a call. The changes of a failed call are already reverted."""


def traced_steps(
    steps: tuple[Step, ...], opcodes: tuple[Opcode | None, ...], watcher: ExecutionObserver
) -> tuple[Step, ...]:
    """Wrap the steps so that each is reported to the watcher first. Both tables are indexed by the opcode's byte."""

    def wrap(step: Step, opcode: Opcode | None) -> Step:
        def operation(frame: Frame, stack: list[int]) -> Outcome:
            watcher.step(frame, opcode)
            frame.require(len(stack) >= step.least, "stack-underflow")
            frame.require(len(stack) <= step.most, "stack-overflow")
            frame.charge(step.gas)
            return step.operation(frame, stack)

        # The wrapper checks gas and stack itself, so that the watcher also sees an opcode that fails these checks.
        return Step(operation, gas=0, least=0, most=STACK_MAX)

    return tuple(map(wrap, steps, opcodes, strict=False))
