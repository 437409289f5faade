"""Execution of a call and its nested calls (Yellow Paper, 7 and 8).

Waiting frames are kept in a list, so a call depth of 1,024 needs no recursion in Python.

This is part of the EVM interpreter in plain Python. A `Frame` runs one call's opcodes until it returns either its
`CallResult` or a nested `Call`. The *world* is the journalled state that all frames share.

A `CallResult` is (error, remaining gas, output); its error is None on success.
"""

from raclette.chain.receipt import CREATE, CREATE2, TRANSFER, Move
from raclette.ledgers.evm.forks import Fork
from raclette.ledgers.evm.plain.frame import Call, CallResult, Frame, TransactionContext
from raclette.ledgers.evm.plain.tracing import ExecutionObserver
from raclette.ledgers.evm.schedule import GAS_CODE_BYTE

# EIP-3541: a new contract's code may not begin with this byte, which is reserved for other formats.
_RESERVED_PREFIX = b"\xef"
# A `Move` records a nested call's value transfer or contract creation for the receipt.
_MOVE_KINDS = {"CALL": TRANSFER, "CREATE": CREATE, "CREATE2": CREATE2}


class _Precompiled(Frame):
    """Frame of a precompile call."""

    __slots__ = ()

    def run(self) -> CallResult:
        price_of, function = self.context.precompiles[self.call.code_address]
        gas_left = self.gas - price_of(self.call.data)
        if gas_left < 0:
            return CallResult(error="out-of-gas", gas=0, output=b"")
        output = function(self.call.data)
        return CallResult("bad-input", gas=0, output=b"") if output is None else CallResult(None, gas_left, output)


class _NotStarted(Frame):
    """Frame of a call that fails at once with the error `call.obstacle`. Only an address collision consumes its gas."""

    __slots__ = ()

    def run(self) -> CallResult:
        return CallResult(self.call.obstacle, 0 if self.call.obstacle == "address-taken" else self.gas, b"")


def execute(context: TransactionContext, call: Call, watcher: ExecutionObserver | None = None) -> CallResult:
    """Execute a call; a failed one changes nothing. A `watcher` is told of each call's start and end, for tracing."""
    frames: list[Frame] = []
    outcome: Call | CallResult = call
    while True:
        if isinstance(outcome, Call):
            if watcher is not None:
                watcher.enter(outcome)
            frames.append(_enter(context, outcome))
            outcome = frames[-1].run()
            continue
        frame = frames.pop()
        result = _leave(frame, outcome)
        if watcher is not None:
            watcher.leave(frame, result)
        if not frames:
            return result
        frames[-1].resume(frame.call, result)  # hands unused gas, output and status to the caller
        outcome = frames[-1].run()


def _enter(context: TransactionContext, call: Call) -> Frame:
    """Create a call's frame, which takes a checkpoint of the state, then transfer the value and begin any creation."""
    if call.obstacle is not None:
        return _NotStarted(context, call)
    frame = (_Precompiled if call.code_address in context.precompiles else Frame)(context, call)
    world = context.world
    # Depth 0 is the transaction's own call, which gets no `Move`.
    if call.depth and (call.creates or (call.kind == "CALL" and call.value)):
        world.moves.append(Move(_MOVE_KINDS[call.kind], call.sender, call.address, call.value))
    if call.paid:  # false for DELEGATECALL, whose code sees a value that is not transferred again
        world.debit(call.sender, call.value)
        world.credit(call.address, call.value)
    if call.creates:
        # SELFDESTRUCT must know which accounts this transaction created (EIP-6780). `put` is a write that can be
        # undone.
        world.put(world.created, call.address, True)
        if context.fork >= Fork.SPURIOUS:  # EIP-161: a contract's nonce begins at 1
            world.change(call.address, nonce=1)
    return frame


def _leave(frame: Frame, result: CallResult) -> CallResult:
    """Finish a call: store a new contract's code, and on any failure revert to the frame's checkpoint."""
    if frame.call.creates and result.error is None:
        result = _deposit_code(frame, result)
    if result.error is not None:
        frame.world.undo(frame.mark)
    return result


def _deposit_code(frame: Frame, result: CallResult) -> CallResult:
    """Validate, charge and store the output of init code as the contract's code."""
    fork, code_max, code = frame.context.fork, frame.context.prices.code_max, result.output
    gas_left = result.gas - GAS_CODE_BYTE * len(code)
    if gas_left < 0:
        # Before Homestead (EIP-2), such a creation succeeds and leaves a contract without code.
        return CallResult(None, result.gas, b"") if fork < Fork.HOMESTEAD else CallResult("out-of-gas", 0, b"")
    if code_max is not None and len(code) > code_max:  # EIP-170
        return CallResult("code-size", gas=0, output=b"")
    if fork >= Fork.LONDON and code.startswith(_RESERVED_PREFIX):
        return CallResult("reserved-code", gas=0, output=b"")
    frame.world.change(frame.call.address, code=code)
    return CallResult(None, gas_left, code)
