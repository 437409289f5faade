"""The plain EVM's stack, memory, jump and halting opcodes (Yellow Paper, H.2).

Before an operation runs, `Frame.run` has checked the stack's size, charged the fixed gas and moved `frame.pc` past the
opcode. A halting operation returns a `CallResult`: (error or None, remaining gas, output).

`frame.read(offset, size)` and `frame.expand_memory` grow the memory as needed and charge gas for that. `frame.require`
fails the call with the given error unless its condition holds.
"""

from raclette.ledgers.evm.plain.frame import CallResult, Frame, Operation
from raclette.ledgers.evm.plain.memory import words
from raclette.ledgers.evm.schedule import GAS_COPY_WORD


def _push(size: int) -> Operation:
    def operation(frame: Frame, stack: list[int]) -> None:
        start = frame.pc
        frame.pc = end = start + size
        stack.append(int.from_bytes(frame.code.padded[start:end]))  # zeros follow the code's end

    return operation


def _dup(depth: int) -> Operation:
    def operation(_: Frame, stack: list[int]) -> None:
        stack.append(stack[-depth])

    return operation


def _swap(depth: int) -> Operation:
    below = -depth - 1

    def operation(_: Frame, stack: list[int]) -> None:
        stack[-1], stack[below] = stack[below], stack[-1]

    return operation


def _pop(_: Frame, stack: list[int]) -> None:
    stack.pop()


def _load(frame: Frame, stack: list[int]) -> None:
    stack.append(int.from_bytes(frame.read(stack.pop(), 32)))


def _store(frame: Frame, stack: list[int]) -> None:
    offset, word = stack.pop(), stack.pop()
    frame.expand_memory(offset, 32)
    frame.memory.put(offset, word.to_bytes(32))


def _store_byte(frame: Frame, stack: list[int]) -> None:
    offset, word = stack.pop(), stack.pop()
    frame.expand_memory(offset, 1)
    frame.memory[offset] = word & 0xFF


def _copy_memory(frame: Frame, stack: list[int]) -> None:
    """Copy within memory; the ranges may overlap (EIP-5656)."""
    target, source, size = stack.pop(), stack.pop(), stack.pop()
    frame.charge(GAS_COPY_WORD * words(size))
    frame.expand_memory(max(target, source), size)
    frame.memory.put(target, frame.memory[source : source + size])


def _jump(frame: Frame, stack: list[int]) -> None:
    target = stack.pop()
    frame.require(target in frame.code.jumps, "bad-jump")  # `jumps` has the offsets of the JUMPDEST instructions
    frame.pc = target


def _jump_if(frame: Frame, stack: list[int]) -> None:
    target, condition = stack.pop(), stack.pop()
    if condition:
        frame.require(target in frame.code.jumps, "bad-jump")
        frame.pc = target


def _pc(frame: Frame, stack: list[int]) -> None:
    """Push this opcode's position; `frame.pc` has already advanced."""
    stack.append(frame.pc - 1)


def _memory_size(frame: Frame, stack: list[int]) -> None:
    stack.append(len(frame.memory))


def _gas(frame: Frame, stack: list[int]) -> None:
    stack.append(frame.gas)


def _jump_destination(_: Frame, __: list[int]) -> None:
    """Do nothing."""


def _stop(frame: Frame, _: list[int]) -> CallResult:
    return CallResult(None, frame.gas, b"")


def _return(frame: Frame, stack: list[int]) -> CallResult:
    output = frame.read(stack.pop(), stack.pop())
    return CallResult(None, frame.gas, output)


def _revert(frame: Frame, stack: list[int]) -> CallResult:
    """Fail with output, keeping the remaining gas (EIP-140)."""
    output = frame.read(stack.pop(), stack.pop())
    return CallResult("revert", frame.gas, output)


OPERATIONS: dict[str, Operation] = {
    "STOP": _stop,
    "POP": _pop,
    "MLOAD": _load,
    "MSTORE": _store,
    "MSTORE8": _store_byte,
    "JUMP": _jump,
    "JUMPI": _jump_if,
    "PC": _pc,
    "MSIZE": _memory_size,
    "GAS": _gas,
    "JUMPDEST": _jump_destination,
    "MCOPY": _copy_memory,
    **{f"PUSH{size}": _push(size) for size in range(33)},
    **{f"DUP{depth}": _dup(depth) for depth in range(1, 17)},
    **{f"SWAP{depth}": _swap(depth) for depth in range(1, 17)},
    "RETURN": _return,
    "REVERT": _revert,
}
