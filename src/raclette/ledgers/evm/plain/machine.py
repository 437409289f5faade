"""Transaction execution of the plain EVM interpreter (Yellow Paper, 6).

This is everything around the bytecode loop, which is `execute`. A machine serves one block. For each transaction (a
`Message`), it checks validity, charges for the whole gas limit, runs the outermost call, pays back the unused gas and
pays the block's beneficiary. A `Reader` supplies the parent's state; writes collect in `World` until `changes` returns
them.

An invalid transaction changes nothing and yields a `Refusal`, a reason code: from `flaw` if it is invalid in any state,
or from `obstacle` if in the current one. A valid one yields a `Result`, and pays its fee even if its call fails.
"""

from collections.abc import Mapping

from raclette.ledgers.evm.addresses import DELEGATION, created_address, delegate_of
from raclette.ledgers.evm.admission import (
    authority_obstacle,
    authorization_flaw,
    blob_gas,
    flaw,
    floor_gas,
    intrinsic_gas,
    obstacle,
)
from raclette.ledgers.evm.contract import (
    INTERRUPTED,
    Authorization,
    Changes,
    Environment,
    Message,
    Reader,
    Refusal,
    Result,
)
from raclette.ledgers.evm.forks import Fork
from raclette.ledgers.evm.plain.code import Code
from raclette.ledgers.evm.plain.execution import execute
from raclette.ledgers.evm.plain.frame import Call, CallResult, TransactionContext
from raclette.ledgers.evm.plain.opcodes import steps_of
from raclette.ledgers.evm.plain.tracing import ExecutionObserver, traced_steps
from raclette.ledgers.evm.plain.world import World
from raclette.ledgers.evm.precompiles import Precompile, precompiles_of
from raclette.ledgers.evm.schedule import REFUND_AUTHORIZATION, opcodes_of, prices_of
from raclette.primitives.errors import Misuse

# Sender and gas of system calls (EIP-4788, EIP-2935).
SYSTEM_ADDRESS = bytes.fromhex("fffffffffffffffffffffffffffffffffffffffe")
SYSTEM_GAS = 30_000_000


class PlainMachine:
    """EVM interpreter in plain Python. Implements `raclette.ledgers.evm.contract.Machine`."""

    is_quick = False  # not compiled, unlike the native machine
    flaw = staticmethod(flaw)  # lets the ledger check a transaction without creating a machine

    def __init__(
        self,
        fork: Fork,
        environment: Environment,
        reader: Reader,
        watcher: ExecutionObserver | None = None,
        precompiles: Mapping[bytes, Precompile] | None = None,
    ) -> None:
        """Set up a block. `precompiles` replace the fork's, and a `watcher` traces the execution."""
        if fork < Fork.LONDON:  # forks compare by age, and London introduced the base fee (EIP-1559)
            environment = environment._replace(base_fee=0)
        self._fork = fork
        self._prices = prices_of(fork, environment.code_max)  # `code_max` overrides the fork's limit of code size
        self._environment = environment
        self._reader = reader
        self._world = World(fork, reader)
        self._is_interrupted = False
        self._gas_left = environment.gas_limit  # what the block's remaining transactions may use
        self._watcher = watcher
        self._precompiles = precompiles or precompiles_of(fork)
        # The dispatch table, indexed by opcode.
        steps = steps_of(fork)
        self._steps = steps if watcher is None else traced_steps(steps, opcodes_of(fork), watcher)

    def transact(self, message: Message) -> Result | Refusal:
        """Execute one transaction after those before it, its fee included."""
        refusal = flaw(message, self._fork, self._environment.code_max)
        if refusal is not None:
            return refusal
        if self._is_interrupted:
            raise Misuse(INTERRUPTED)
        # If an exception leaves the state half changed, this flag stays set and prevents further transactions.
        self._is_interrupted = True
        outcome = self._transact(message)
        self._is_interrupted = False
        return outcome

    def _transact(self, message: Message) -> Result | Refusal:
        if message.free:
            return self._transact_free(message)
        world, fork, environment = self._world, self._fork, self._environment
        sender = world.account(message.sender)
        refusal = obstacle(message, fork, environment, sender, world.code(message.sender).raw, self._gas_left)
        if refusal is not None:
            return refusal
        world.begin()  # resets what lasts for one transaction: journal, logs, refund and accessed addresses
        price = min(message.max_fee, environment.base_fee + message.max_priority_fee)  # wei per gas
        # Blob gas (EIP-4844) has its own price, and none of it is paid back.
        cost = message.gas * price + blob_gas(message) * environment.blob_base_fee
        world.change(message.sender, nonce=sender.nonce + 1, balance=sender.balance - cost)
        self._warm_up(message)
        for authorization in message.authorizations or ():
            self._authorize(authorization)
        # A failed call reverts only its own writes; the fee, nonce and authorizations above stay.
        result = self._run_outermost_call(message, price)
        gas_used, gas_before_refunds = self._gas_used(message, result)
        world.credit(message.sender, (message.gas - gas_used) * price)
        # On a chain that does not burn the base fee, the beneficiary receives it along with the tip.
        world.credit(environment.beneficiary, gas_used * (price - environment.base_fee if environment.burns else price))
        world.finish()  # deletes self-destructed accounts, and touched ones that are empty
        self._gas_left -= gas_used
        return self._result(message, result, gas_used, gas_before_refunds)

    def _transact_free(self, message: Message) -> Result:
        """Execute a message without a fee, as for `eth_call`. A sender that cannot afford the value is topped up.

        It skips `obstacle` and uses none of the block's gas, but its writes stay in the world like any others.
        """
        world = self._world
        world.begin()
        sender = world.account(message.sender)
        if message.value > sender.balance:
            world.credit(message.sender, message.value - sender.balance)
        if message.authorizations:
            # An authorization that the sender signed itself is valid only for its raised nonce (EIP-7702). Other free
            # calls leave the nonce alone, because they also set up the contracts of a genesis state.
            world.change(message.sender, nonce=sender.nonce + 1)
        self._warm_up(message)
        for authorization in message.authorizations or ():
            self._authorize(authorization)
        result = self._run_outermost_call(
            message, min(message.max_fee, self._environment.base_fee + message.max_priority_fee)
        )
        world.finish()
        return self._result(message, result, *self._gas_used(message, result))

    def _result(self, message: Message, result: CallResult, gas_used: int, gas_before_refunds: int) -> Result:
        world, succeeded = self._world, result.error is None
        created = created_address(message.sender, message.nonce) if message.to is None and succeeded else None
        logs, moves = tuple(world.logs), tuple(world.moves)  # moves are internal transfers and creations
        return Result(succeeded, gas_used, result.output, logs, created, result.error, moves, gas_before_refunds)

    def _gas_used(self, message: Message, result: CallResult) -> tuple[int, int]:
        """Return the gas charged, and the gas before refunds."""
        gas_used = message.gas - result.gas  # `result.gas` is the gas left over
        # Refunds, as for cleared storage, are capped at a fraction of the gas used (EIP-3529).
        refund = min(self._world.refund, gas_used // self._prices.refund_divisor)
        floor = floor_gas(message, self._fork)  # the minimum charge for the transaction's data (EIP-7623)
        return max(gas_used - refund, floor), max(gas_used, floor)

    def system_call(self, to: bytes, data: bytes) -> None:
        """Make a fee-free system call at the start of a block (EIP-2935, EIP-4788)."""
        code = self._world.code(to)
        if code.raw:
            self._world.begin()
            self._warm_up(Message(SYSTEM_ADDRESS, nonce=0, to=to, value=0, data=data, gas=SYSTEM_GAS))
            call = Call("CALL", SYSTEM_ADDRESS, to, code_address=to, code=code, data=data, value=0, gas=SYSTEM_GAS)
            execute(self._context(SYSTEM_ADDRESS, price=0), call, self._watcher)
            self._world.finish()

    def credit(self, address: bytes, amount: int) -> None:
        """Mint money to an account, for a block reward or withdrawal."""
        self._world.begin()
        self._world.credit(address, amount)
        self._world.finish()

    def changes(self) -> Changes:
        """Return all differences from the parent's state, sorted by address."""
        return self._world.changes()

    def _context(self, origin: bytes, price: int, blobs: tuple[bytes, ...] = ()) -> TransactionContext:
        """Return what a transaction's calls share. The opcodes ORIGIN, GASPRICE and BLOBHASH read the arguments."""
        fork = self._fork
        return TransactionContext(
            fork,
            self._prices,
            self._environment,
            self._world,
            self._steps,
            self._precompiles,
            self._reader.block_hash,
            origin,
            price,
            blobs,
        )

    def _warm_up(self, message: Message) -> None:
        """Mark the transaction's addresses and slots as warm, so that access is cheaper (EIP-2929, 2930, 3651)."""
        if self._fork < Fork.BERLIN:
            return
        warm = self._world.warm
        for address in (message.sender, message.to, *precompiles_of(self._fork)):
            if address is not None:
                warm[address] = True
        if self._fork >= Fork.SHANGHAI:
            warm[self._environment.beneficiary] = True
        for address, slots in message.access_list:
            warm[address] = True
            for slot in slots:
                warm[address, int.from_bytes(slot)] = True

    def _authorize(self, authorization: Authorization) -> None:
        """Apply an authorization if valid (EIP-7702). It persists even if the transaction fails.

        It makes the account of its signer, `authority`, run the code at `address`. `authority` is None if the signature
        is invalid.
        """
        world = self._world
        _chain_id, address, nonce, authority = authorization
        if authority is None or authorization_flaw(authorization, self._environment.chain_id):
            return
        world.warm[authority] = True
        code = world.code(authority).raw
        if authority_obstacle(authorization, world.account(authority).nonce, code):
            return
        if world.accounts[authority] is not None:  # it exists, but the intrinsic gas paid for a new account
            world.refund += REFUND_AUTHORIZATION
        world.change(authority, nonce=nonce + 1, code=b"" if authorization.is_revocation else DELEGATION + address)

    def _run_outermost_call(self, message: Message, price: int) -> CallResult:
        """Execute the outermost call or creation. `price` is only for contracts to read; nothing is charged here."""
        world, to, data = self._world, message.to, message.data
        gas = message.gas - intrinsic_gas(message, self._fork)
        context = self._context(message.sender, price, message.blobs or ())
        context.may_create = message.may_create  # if False, CREATE and CREATE2 halt their frame
        if to is None:
            to = created_address(message.sender, message.nonce)
            collision = "address-taken" if world.is_taken(to) else None
            world.warm[to] = True
            # The data runs as init code. A collision fails the call at once, but the transaction stays valid.
            call = Call(
                "CREATE",
                message.sender,
                to,
                code_address=to,
                code=Code(data),
                data=b"",
                value=message.value,
                gas=gas,
                obstacle=collision,
            )
            return execute(context, call, self._watcher)
        code = world.code(to)
        # Code of the form DELEGATION + address, which `_authorize` writes, stands for the code at that address.
        delegate = delegate_of(code.raw) if self._fork >= Fork.PRAGUE else None
        if delegate is not None:
            world.warm[delegate] = True
            code = world.code(delegate)
        call = Call("CALL", message.sender, to, code_address=to, code=code, data=data, value=message.value, gas=gas)
        return execute(context, call, self._watcher)
