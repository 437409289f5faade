"""Call frame of the EVM interpreter in plain Python: a call's inputs and machine state (Yellow Paper, 9.3 and 9.4.1).

Each running contract call has a `Frame`. `Frame.run` looks up each opcode's `Step`, checks the stack's size, charges
the fixed gas and calls the *operation*, the function that implements the opcode. That charges any further gas itself,
through the frame's helpers. It returns None to continue, a `CallResult` to finish the call, or a nested `Call`.

Frames never call each other, so deep calls need no recursion in Python. The module `execution` runs a nested call in a
new frame, and then calls `resume` and `run` on the waiting one. It also transfers a call's value, and reverts a failed
call's writes to the *world*, the journalled accounts and storage that all frames share.
"""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import NamedTuple

from raclette.ledgers.evm.contract import Environment
from raclette.ledgers.evm.forks import Fork
from raclette.ledgers.evm.plain.code import Code
from raclette.ledgers.evm.plain.memory import Memory, words
from raclette.ledgers.evm.plain.world import World
from raclette.ledgers.evm.precompiles import Precompile
from raclette.ledgers.evm.schedule import GAS_COLD_ACCOUNT, GAS_COPY_WORD, GAS_WARM, Prices
from raclette.primitives.errors import RacletteError


class Halt(RacletteError):
    """Exceptional halt: the call fails, reverts its changes and consumes its gas (Yellow Paper, 9.4.2)."""

    def __init__(self, reason: str) -> None:
        super().__init__(reason)
        self.reason = reason


class Call(NamedTuple):
    """Inputs of a frame. `kind` is the opcode's name, such as "CALL" or "CREATE2".

    `code`, loaded for `code_address`, runs on the storage and balance of `address`. The two addresses differ for
    DELEGATECALL and CALLCODE. In a creation, both are the new contract's, and `code` is its constructor (init code).
    The first `output_size` bytes of output go to `output_at` in the caller's memory.
    """

    kind: str
    sender: bytes
    address: bytes
    code_address: bytes
    code: Code
    data: bytes
    value: int
    gas: int
    depth: int = 0  # 0 for the transaction's own call
    paid: bool = True  # whether `value` (wei) is transferred; DELEGATECALL only shows it to the callee
    static: bool = False  # state changes are forbidden (STATICCALL)
    output_at: int = 0
    output_size: int = 0
    obstacle: str | None = None  # if set, no code runs, and the call fails with this error (such as "address-taken")

    @property
    def creates(self) -> bool:
        """Whether the call runs init code."""
        return self.kind in ("CREATE", "CREATE2")


class CallResult(NamedTuple):
    """Result of a call: `error` is None on success, and `gas` is what remains. REVERT fails but keeps its gas."""

    error: str | None
    gas: int
    output: bytes


type Outcome = Call | CallResult | None
# The list is the frame's own `stack`: 256-bit words, with the top last.
type Operation = Callable[[Frame, list[int]], Outcome]


class Step(NamedTuple):
    """An opcode's operation and fixed gas; the stack must hold `least` to `most` items before it."""

    operation: Operation
    gas: int
    least: int
    most: int  # the stack's limit, less the number of items by which the opcode grows it


@dataclass(slots=True)
class TransactionContext:
    """Context shared by all frames of a transaction. `steps` is indexed by opcode; undefined ones halt."""

    fork: Fork
    prices: Prices  # the gas prices and limits of this hard fork
    environment: Environment  # the block's values that contracts can read
    world: World
    steps: tuple[Step, ...]
    precompiles: Mapping[bytes, Precompile]  # the built-in contracts, by address
    block_hash: Callable[[int], bytes]  # by block number, for BLOCKHASH
    origin: bytes  # the transaction's sender
    gas_price: int
    blobs: tuple[bytes, ...]  # versioned hashes (EIP-4844)
    may_create: bool = True  # False if the sender lacks the permission to deploy contracts


class Frame:
    """The state of one call. `returned` is the output of its latest nested call (EIP-211)."""

    __slots__ = ("call", "code", "context", "gas", "mark", "memory", "pc", "returned", "stack", "world")

    def __init__(self, context: TransactionContext, call: Call) -> None:
        self.context = context
        self.world = context.world
        self.mark = context.world.mark()  # the checkpoint to which a failure of this call reverts
        self.call = call
        self.code = call.code
        self.gas = call.gas
        self.memory = Memory()
        self.pc = 0
        self.returned = b""
        self.stack: list[int] = []

    def run(self) -> Call | CallResult:
        """Execute opcodes; return the result when the call ends, or a nested `Call` that must run first."""
        # The padded code ends in zeros (STOP), so `pc` needs no bounds check.
        code, steps, stack = self.code.padded, self.context.steps, self.stack
        outcome: Outcome = None
        try:
            while outcome is None:
                operation, gas, stack_min, stack_max = steps[code[self.pc]]
                if not stack_min <= len(stack) <= stack_max:
                    raise Halt("stack-underflow" if len(stack) < stack_min else "stack-overflow")
                self.gas -= gas
                if self.gas < 0:
                    raise Halt("out-of-gas")
                self.pc += 1  # so an operation sees the position after its opcode
                outcome = operation(self, stack)
        except Halt as halt:
            return CallResult(error=halt.reason, gas=0, output=b"")
        return outcome

    def resume(self, call: Call, ending: CallResult) -> None:
        """Take over unused gas, output and status from `ending`, the result of the nested `call`."""
        succeeded = ending.error is None
        self.gas += ending.gas
        if call.creates:
            # The creating frame does not receive the new code as return data.
            self.returned = b"" if succeeded else ending.output
            self.stack.append(int.from_bytes(call.address) if succeeded else 0)
        else:
            self.returned = ending.output
            self.stack.append(int(succeeded))
            # The calling opcode has already expanded the memory for this range, and paid for it.
            self.memory.put(call.output_at, ending.output[: call.output_size])

    def pop(self, count: int) -> list[int]:
        """Pop `count` items, top first. `count` must be positive: 0 would clear the stack."""
        items = self.stack[: -count - 1 : -1]
        del self.stack[-count:]
        return items

    def charge(self, gas: int) -> None:
        """Deduct gas. Raises Halt if it runs out."""
        self.gas -= gas
        if self.gas < 0:
            raise Halt("out-of-gas")

    def expand_memory(self, offset: int, size: int) -> None:
        """Expand the memory to cover `size` bytes at `offset`, and charge for it. A size of 0 is free anywhere."""
        if size and offset + size > len(self.memory):
            self.charge(self.memory.price(offset + size))
            self.memory.grow(offset + size)

    def read(self, offset: int, size: int) -> bytes:
        """Read from memory, expanding it if necessary."""
        self.expand_memory(offset, size)
        return bytes(self.memory[offset : offset + size])

    def copy(self, data: bytes, target: int, offset: int, size: int) -> None:
        """Copy `size` bytes of `data` from `offset` to `target` in memory, padding with zeros."""
        self.charge(GAS_COPY_WORD * words(size))  # per 32 bytes, rounded up
        self.expand_memory(target, size)
        if size:
            self.memory.put(target, data[offset : offset + size].ljust(size, b"\0"))

    def warm(self, key: bytes | tuple[bytes, int]) -> bool:
        """Mark an address or (address, slot) as accessed; return whether it was cold, which costs more (EIP-2929)."""
        # A key is cold until the transaction first accesses it. Before the Berlin fork, that costs nothing extra.
        if self.context.fork < Fork.BERLIN or self.world.warm[key]:
            return False
        self.world.put(self.world.warm, key, True)  # journalled, so a revert makes the key cold again
        return True

    def charge_access(self, address: bytes) -> None:
        """Warm an account and charge the additional gas if it was cold."""
        if self.warm(address):
            self.charge(GAS_COLD_ACCOUNT - GAS_WARM)  # the price of a warm access has already been charged

    def require(self, holds: bool, reason: str) -> None:
        """Raise Halt with `reason` unless the condition holds."""
        if not holds:
            raise Halt(reason)

    def require_writable(self) -> None:
        """Raise Halt in a static call (EIP-214)."""
        self.require(not self.call.static, "write-protection")
