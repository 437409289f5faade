"""Execution outside of consensus for `Evm`: read-only calls, simulations and replays of old transactions.

RPC clients ask what a transaction would do, or what an old one did. `Evm`, the ledger that executes contracts, inherits
the methods that answer them. Each takes unsigned transactions (`Message`), the block to run in (`context`) and a state.

    method                  used for         writes the state   charges the fee
    call, call_if_brief     eth_call         no                 no
    call_and_write          traces           yes                if `strict`
    simulate_transaction    eth_simulateV1   yes                if `strict`, or if the message offers one
    advance                 replays          yes                yes

An invalid message raises Refused. A valid one that reverts or runs out of gas returns a `Result` with an `error`.

A *machine* is an EVM interpreter for one block: either the compiled one, or the *plain* one in Python, which can report
each step to a *watcher*. A machine buffers its writes; `write_changes(machine.changes(), state)` applies them.

These fields of a message matter here:

- `max_fee`: the highest price per gas that it offers; 0 if it names none.
- `free`: the machine charges no fee and does not check the sender's nonce, code or funds. It raises the sender's nonce
  only if the message has EIP-7702 `authorizations`. So the methods here check the funds and raise the nonce.
- `unlocked`: the sender may be a contract, and the gas may exceed the fork's cap per transaction.
"""

from abc import ABC, abstractmethod
from collections.abc import Callable, Iterable, Mapping
from dataclasses import replace
from functools import cache, lru_cache
from typing import TYPE_CHECKING

from raclette.chain.ledger import BlockContext, StateReader, StateWriter
from raclette.chain.transaction import NONCE_MAX
from raclette.ledgers.evm.addresses import delegate_of
from raclette.ledgers.evm.admission import explain, flaw
from raclette.ledgers.evm.block_hashes import HISTORY_ADDRESS
from raclette.ledgers.evm.contract import AccountChange, Changes, Environment, Machine, Message, Result
from raclette.ledgers.evm.deploy_permission import restrict_creations
from raclette.ledgers.evm.forks import Fork
from raclette.ledgers.evm.opcodes import PUSHES, Op
from raclette.ledgers.evm.overrides import SimulatedContext
from raclette.ledgers.evm.precompiles import Precompile, precompiles_of
from raclette.ledgers.evm.records import StateView, read_account, read_code, read_slot, write_changes
from raclette.ledgers.permissions import Permissions
from raclette.primitives.errors import Refused
from raclette.primitives.keys import checksum_address

if TYPE_CHECKING:
    from raclette.ledgers.evm.plain.tracing import ExecutionObserver

# Addresses of the BN254 and BLAKE2b precompiles. In Python, one call of them can take minutes and cannot be
# interrupted. Traces do not show their internals, so a traced call can leave them to the compiled interpreter.
_SLOW_PRECOMPILES = tuple(number.to_bytes(20) for number in (6, 7, 8, 9))
# Gas for a precompile that `delegate_slow_precompiles` hands to another machine. The tracing machine has already
# charged the precompile's price, so this only has to exceed any price.
_PRECOMPILE_GAS = 2**40
# The gas limit of `call_if_brief`: at most 4 ms on the compiled interpreter. A token transfer uses half of it.
BRIEF_GAS = 100_000
# Opcodes that depend on the remaining gas; calls forward a part of it.
_GAS_DEPENDENT = frozenset({Op.GAS, Op.CALL, Op.CALLCODE, Op.DELEGATECALL, Op.STATICCALL, Op.CREATE, Op.CREATE2})
# Bytes after these are unreachable until the next JUMPDEST, and are often data.
_NO_FALL_THROUGH = frozenset({Op.STOP, Op.JUMP, Op.RETURN, Op.REVERT, Op.INVALID, Op.SELFDESTRUCT})


@lru_cache(maxsize=256)
def ignores_gas(code: bytes) -> bool:
    """Return whether the code behaves the same with any sufficient gas. Cached: long code takes milliseconds.

    That is so if no reachable opcode depends on the remaining gas. If such code finishes within `BRIEF_GAS`, it has the
    same result as with the caller's gas limit, under which a call could run for a second.
    """
    if delegate_of(code) is not None:  # an EIP-7702 delegation: another account's code runs
        return False
    offset, is_reachable = 0, True
    while offset < len(code):
        opcode = code[offset]
        if opcode == Op.JUMPDEST:
            is_reachable = True
        elif is_reachable and opcode in _GAS_DEPENDENT:
            return False
        elif opcode in _NO_FALL_THROUGH:
            is_reachable = False
        operand_bytes = opcode - PUSHES[0] + 1 if opcode in PUSHES else 0  # PUSHES is PUSH1 to PUSH32
        offset += 1 + operand_bytes
    return True


class BlockReader(StateView):
    """What a machine reads: accounts, code and storage from `StateView`, and `block_hash(number)`."""

    def __init__(self, state: StateReader, block_hash: Callable[[int], bytes]) -> None:
        super().__init__(state)
        self.block_hash = block_hash


def _transact_or_raise(machine: Machine, message: Message, fork: Fork) -> Result:
    """Execute a message. If the machine returns a reason code instead of a result, raise Refused with geth's text."""
    outcome = machine.transact(message)
    if not isinstance(outcome, Result):
        raise Refused(outcome, explain(outcome, message, fork))
    return outcome


def delegate_slow_precompiles(fork: Fork, make: Callable[[], Machine]) -> Mapping[bytes, Precompile]:
    """Return the fork's precompiles; the slow ones run on a machine that `make` creates on first use."""
    get_machine = cache(make)

    def run(address: bytes, data: bytes) -> bytes | None:
        """Return the precompile's output, or None if it fails."""
        result = get_machine().transact(
            Message(sender=bytes(20), nonce=0, to=address, value=0, data=data, gas=_PRECOMPILE_GAS, free=True)
        )
        return result.output if isinstance(result, Result) and result.succeeded else None

    def delegate_if_slow(address: bytes, precompile: Precompile) -> Precompile:
        return precompile._replace(run=lambda data: run(address, data)) if address in _SLOW_PRECOMPILES else precompile

    return {address: delegate_if_slow(address, precompile) for address, precompile in precompiles_of(fork).items()}


class SimulatedCalls(ABC):
    """Base of `Evm` with its call, simulation and replay methods. The subclass supplies `permission_rules`."""

    permission_rules: Permissions | None  # may restrict who deploys contracts; None on a chain without permissions
    # Unless 0, this replaces the fork's limit on a contract's size in bytes.
    code_max = 0

    @abstractmethod
    def machine(self, context: BlockContext, state: StateReader) -> Machine:
        """Create the interpreter for this block and state."""

    @abstractmethod
    def fork_of(self, context: BlockContext, state: StateReader) -> Fork:
        """Return the fork whose rules apply."""

    @abstractmethod
    def environment(self, context: BlockContext) -> Environment:
        """Return the block's values that contracts can read."""

    @property
    @abstractmethod
    def is_quick(self) -> bool:
        """Whether the interpreter is compiled."""

    def code(self, address: bytes, state: StateReader) -> bytes:
        """Return an account's code."""
        return read_code(state, read_account(state, address).code_hash)

    def slot(self, address: bytes, slot: int, state: StateReader) -> int:
        """Return a word of an account's storage."""
        return read_slot(state, address, slot)

    def call(self, message: Message, context: BlockContext, state: StateReader) -> Result:
        """Execute a message without changing the state, as `eth_call` does. Raises Refused.

        No fee is charged, but the sender must be able to afford it. A message without a gas price sees a base fee of 0.
        """
        result, _ = self._call_free(message, context, state)
        return result

    def call_if_brief(self, message: Message, context: BlockContext, state: StateReader) -> Result | None:
        """Execute like `call` if that surely takes only milliseconds, so that RPC can do it on the event loop.

        The gas is capped at BRIEF_GAS. None means that the cap might change the result, or that the message was
        refused; the caller then uses `call`.
        """
        if message.to is None:  # a creation, whose code is not analysed
            return None
        if message.max_fee:  # the funds that the sender needs would depend on the cap
            return None
        if not self.is_quick or not ignores_gas(self.code(message.to, state)):
            return None
        try:
            result = self.call(message._replace(gas=min(message.gas, BRIEF_GAS)), context, state)
        except Refused:
            return None
        # Any other error may be due to the reduced gas.
        return result if result.error in (None, "revert") else None

    def call_and_write(
        self,
        message: Message,
        context: BlockContext,
        state: StateWriter,
        *,
        strict: bool,
        watcher: ExecutionObserver | None = None,
    ) -> Result:
        """Execute like `call` and write the changes. Raises Refused before writing.

        With `strict`, it runs as a real transaction instead: the fee is charged and the nonce must match.
        """
        if strict:
            machine = self._watched_machine(context, state, watcher)
            result = _transact_or_raise(machine, message, self.fork_of(context, state))
        else:
            result, machine = self._call_free(message, context, state, watcher)
        write_changes(machine.changes(), state)
        if not strict:
            # Move the account's nonce past the message's. It may be there already: the message's nonce is unchecked,
            # and authorizations raise the account's. Empty `storage` and `codes` leave those unchanged.
            sender = read_account(state, message.sender)
            after = AccountChange(sender._replace(nonce=max(sender.nonce, message.nonce + 1)), storage={})
            write_changes(Changes({message.sender: after}, codes={}), state)
        return result

    def simulate_transaction(
        self,
        message: Message,
        context: BlockContext,
        state: StateWriter,
        *,
        strict: bool,
        watcher: ExecutionObserver | None = None,
    ) -> Result:
        """Execute a simulated transaction of any sender, charge the fee that it offers and write the changes.

        Without `strict`, the message's nonce is ignored, and a message that offers no fee runs free whatever the base
        fee is. Raises Refused before writing.
        """
        sender = read_account(state, message.sender)
        is_free = not strict and not message.max_fee
        if not strict:
            # Use the account's own nonce, capped at the highest that a valid transaction may have (EIP-2681).
            message = message._replace(nonce=min(sender.nonce, NONCE_MAX))
        # The machine would top up the sender of a free message, so check its funds here.
        if is_free and sender.balance < message.value:
            raise Refused("insufficient-funds")
        machine = self._watched_machine(context, state, watcher)
        message = message._replace(free=is_free, unlocked=True)
        result = _transact_or_raise(machine, message, self.fork_of(context, state))
        write_changes(machine.changes(), state)
        if is_free and not message.authorizations:  # with authorizations, the machine has raised the nonce
            sender = read_account(state, message.sender)
            after = sender._replace(nonce=(sender.nonce + 1) % 2**64)  # wraps, since a nonce has 64 bits
            write_changes(Changes({message.sender: AccountChange(after, storage={})}, codes={}), state)
        return result

    def open_block(self, context: BlockContext, state: StateWriter) -> tuple[Fork, Machine]:
        """Return a block's fork and a machine, whose buffered writes record the parent hash from Prague on."""
        fork, machine = self.fork_of(context, state), self.machine(context, state)
        if fork >= Fork.PRAGUE:
            machine.system_call(HISTORY_ADDRESS, context.parent_hash)  # EIP-2935
        return fork, machine

    def advance(self, messages: Iterable[Message], context: BlockContext, state: StateWriter) -> list[Result]:
        """Replay a block's first `messages`, turning its parent's `state` into the one after them. Raises Refused."""
        fork, machine = self.open_block(context, state)
        results = [_transact_or_raise(machine, message, fork) for message in messages]
        write_changes(machine.changes(), state)
        return results

    def _watched_machine(self, context: BlockContext, state: StateReader, watcher: ExecutionObserver | None) -> Machine:
        """Create an interpreter: the plain one if there is a watcher, since only it supports tracing."""
        if watcher is None:
            return self.machine(context, state)
        from raclette.ledgers.evm.plain import PlainMachine

        fork, reader = self.fork_of(context, state), BlockReader(state, context.block_hash)
        precompiles = delegate_slow_precompiles(fork, lambda: self.machine(context, state))
        # A simulation may move or remove precompiles. `context.precompiles` then lists all that remain, as
        # address in this simulation -> standard address.
        if isinstance(context, SimulatedContext) and context.precompiles is not None:
            precompiles = {address: precompiles[original] for address, original in context.precompiles.items()}
        machine = PlainMachine(fork, self.environment(context), reader, watcher, precompiles)
        return restrict_creations(machine, self.permission_rules, state)  # enforces who may deploy contracts

    def _call_free(
        self, message: Message, context: BlockContext, state: StateReader, watcher: ExecutionObserver | None = None
    ) -> tuple[Result, Machine]:
        """Check and execute a message as `call` describes. Return the result and the machine that holds the changes."""
        message = message._replace(free=True)
        fork = self.fork_of(context, state)
        reason = flaw(message, fork, self.code_max)  # a reason code if a check that needs no state fails
        if reason is not None:
            raise Refused(reason, explain(reason, message, fork, self.code_max))
        if not message.max_fee:
            context = replace(context, base_fee=0)
        elif message.max_fee < context.base_fee:
            fees = f"maxFeePerGas: {message.max_fee}, baseFee: {context.base_fee}"
            address = checksum_address(message.sender)
            raise Refused("fee-below-base", f"max fee per gas less than block base fee: address {address}, {fees}")
        want = message.gas * message.max_fee + message.value
        if want and (have := read_account(state, message.sender).balance) < want:
            details = f"address {checksum_address(message.sender)} have {have} want {want}"
            raise Refused("insufficient-funds", f"insufficient funds for gas * price + value: {details}")
        machine = self._watched_machine(context, state, watcher)
        return _transact_or_raise(machine, message, fork), machine
