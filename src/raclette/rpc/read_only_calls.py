"""Read-only contract calls, gas estimation and access list generation.

Source: go-ethereum's internal/ethapi and eth/gasestimator (error messages and search algorithm).

`prepare_call` prepares a `ReadOnlyCall` from a request. Handlers execute it once (`eth_call`), or pass it to
`estimate` or `find_accesses`, which execute it repeatedly.

The ledger has two EVMs, and neither changes the real state here:

- The fast one is the default. `call_if_brief` tries it on the event loop, and returns None for a long call, which
  `call` then runs in a worker thread.
- The Python one runs if `call_and_write` gets a `watcher`, an observer of the execution. The watcher `Bounded` enforces
  the time and step limits of a `Budget`. Writes go to `overlay_with_overrides(state, {})`, a throwaway layer over the
  state, and `strict=False` waives the fee and the nonce check.

An *invalid* call cannot start, for example for lack of funds: the ledger raises Refused. A *failed* call has run, and
its `Result` has an `error`, such as a revert.
"""

import asyncio
from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any

from raclette.chain.header import ADDRESS_BYTES, Header
from raclette.chain.ledger import StateReader
from raclette.chain.next_block_fees import free_gas_advice
from raclette.chain.storage_keys import is_slot
from raclette.chain.transaction import (
    ACCESS_LIST,
    BLOB,
    DYNAMIC_FEE,
    LEGACY,
    SET_CODE,
    AccessList,
    EthereumTransaction,
)
from raclette.ledgers.evm.abi import reason_of
from raclette.ledgers.evm.contract import Message, Result
from raclette.ledgers.evm.forks import NEWEST, Fork
from raclette.ledgers.evm.opcodes import Op
from raclette.ledgers.evm.overrides import AccountOverride, SimulatedContext, overlay_with_overrides
from raclette.ledgers.evm.records import read_account
from raclette.ledgers.evm.schedule import GAS_TRANSACTION, STIPEND, opcodes_of
from raclette.primitives.errors import Refused
from raclette.rpc.config import RpcLimits
from raclette.rpc.errors import EXECUTION_REVERTED, RpcError, server_error
from raclette.rpc.lookup import ContractLedger, Lookup, require_contracts
from raclette.rpc.overrides import overridden_precompiles
from raclette.rpc.render import hex_data
from raclette.rpc.state_snapshots import StateSnapshot
from raclette.rpc.table import Context
from raclette.rpc.traces.budget import Bounded, Budget
from raclette.rpc.witness import Witness

if TYPE_CHECKING:  # the Python EVM is imported only for tracing
    from raclette.ledgers.evm.plain.frame import CallResult, Frame

# Tolerated relative overestimate, since the next block's state differs anyway (geth's value).
ESTIMATE_ERROR = 0.015
# Most executions in `find_accesses`. It repeats a call because the accesses may depend on the access list itself.
ACCESS_ROUNDS_MAX = 4
# Precompiles (built-in contracts) are always *warm*: cheap to access (EIP-2929), even without an access list.
_PRECOMPILE_ADDRESS_PREFIX = bytes(18)
# EVM error code -> message, where the message is not just the code with spaces.
_FAILURES = {
    "call-depth": "max call depth exceeded",
    "call-funds": "insufficient balance for transfer",
    "bad-jump": "invalid jump destination",
    "return-data": "return data out of bounds",
    "address-taken": "contract address collision",
    "code-size": "max code size exceeded",
    "initcode-size": "max initcode size exceeded",
    "reserved-code": "invalid code: must not begin with 0xef",
    "creation-not-permitted": "the call creates a contract, and its sender lacks the permission deploy",
    "bad-input": "invalid input of a precompiled contract",
    "revert": "execution reverted",
}


@dataclass(frozen=True, slots=True)
class ReadOnlyCall:
    """A prepared call, which can be executed any number of times on the same state."""

    caller: str  # the RPC client, for fair queueing; the sending account is `message.sender`
    lookup: Lookup  # provides the threads: `run_contract_work` for the fast EVM, `trace` for the Python one
    ledger: ContractLedger
    message: Message  # the transaction, as the EVM takes it
    context: SimulatedContext  # the block that the contract sees; unrelated to the RPC request's `Context`
    state: StateReader
    limits: RpcLimits

    async def ask(self, **changes: Any) -> Result:
        """Execute the call with `changes` to its message. Raises RpcError if the call is invalid."""
        try:
            return await self._execute(changes)
        except Refused as refused:
            raise self._invalid_call_error(refused) from None

    async def attempt(self, gas: int) -> Result | None:
        """Execute the call with `gas`; return None if that is below the intrinsic gas, the cost before any code."""
        try:
            return await self._execute({"gas": gas})
        except Refused as refused:
            if refused.reason == "intrinsic-gas":
                return None
            raise self._invalid_call_error(refused) from None

    def _invalid_call_error(self, refused: Refused) -> RpcError:
        """Return the error for an invalid call, with a hint if it offers a gas price on a chain where gas is free."""
        unaffordable_price = self.message.max_fee if refused.reason == "insufficient-funds" else 0  # 0 gives no hint
        return server_error(f"{refused}{free_gas_advice(self.ledger, unaffordable_price)}")

    async def failure(self, result: Result, **changes: Any) -> RpcError:
        """Return the error for the failed `result` of `ask(**changes)`. Reruns the call to name an unknown opcode."""
        if result.error != "invalid-opcode":
            return failure_of(result)

        def last_opcode() -> int:
            watcher, message = _LastOpcode(Budget(self.limits)), self.message._replace(**changes)
            self.ledger.call_and_write(
                message, self.context, overlay_with_overrides(self.state, {}), strict=False, watcher=watcher
            )
            return watcher.number

        try:
            number = await self.lookup.trace(self.caller, last_opcode)
        except RpcError, Refused:  # the rerun only improves the message
            return failure_of(result)
        return server_error(_unknown_opcode(number, self.ledger.fork_of(self.context, self.state)))

    async def _execute(self, changes: dict[str, Any]) -> Result:
        """Execute the call: on the event loop if it is short, or else in a worker thread. Raises Refused."""
        message = self.message._replace(**changes)
        ledger, context, state = self.ledger, self.context, self.state
        if context.precompiles is None:
            if (result := ledger.call_if_brief(message, context, state)) is not None:
                return result
            return await self.lookup.run_contract_work(self.caller, lambda: ledger.call(message, context, state))

        # Overrides have moved or removed precompiles, which only the Python EVM supports.
        def run_in_python() -> Result:
            watcher = Bounded(Budget(self.limits))
            return ledger.call_and_write(
                message, context, overlay_with_overrides(state, {}), strict=False, watcher=watcher
            )

        return await self.lookup.trace(self.caller, run_in_python)


async def prepare_call(
    context: Context,
    fields: Mapping[str, Any],
    header: Header,
    accounts: Mapping[bytes, AccountOverride],
    block: Mapping[str, Any],
    snapshot: StateSnapshot | None = None,
) -> ReadOnlyCall:
    """Build a call after block `header`, or at `snapshot`. Raises RpcError.

    `context` is that of the RPC request, and `fields` is its parsed transaction object. `accounts` overrides the state,
    and `block` overrides fields of the block context.
    """
    view, ledger = context.view, require_contracts(context.view)
    if fields.get("chainId", view.chain_id) != view.chain_id:
        raise server_error(f"chainId does not match node's (have={fields['chainId']}, want={view.chain_id})")
    snapshot = snapshot or await context.lookup.snapshot(view, header)
    state = overlay_with_overrides(snapshot.state, accounts) if accounts else snapshot.state
    sender = fields.get("from", bytes(ADDRESS_BYTES))
    # The call's own nonce is ignored: a created contract's address derives from the account's.
    nonce = read_account(state, sender).nonce
    gas_max = context.limits.call_gas_max
    unsigned = unsigned_transaction(fields, nonce, min(fields.get("gas", gas_max), gas_max))
    try:
        if unsigned.authorizations:  # recovering their signers is slow
            message = await context.lookup.run_contract_work(context.client, lambda: ledger.message(sender, unsigned))
        else:
            message = ledger.message(sender, unsigned)
    except Refused as refused:
        raise impossible(refused) from None
    block_context = replace(SimulatedContext.of(header, snapshot.block_hash), **block)
    if accounts:
        block_context = replace(
            block_context, precompiles=overridden_precompiles(ledger.fork_of(block_context, state), accounts)
        )
    return ReadOnlyCall(context.client, context.lookup, ledger, message, block_context, state, context.limits)


def call_in_python(
    ledger: ContractLedger, fields: Mapping[str, Any], header: Header, snapshot: StateSnapshot, limits: RpcLimits
) -> Result:
    """Execute a call in the Python EVM, in this thread. Raises Refused, RpcError.

    It reads the same state keys on every machine, so a wallet can repeat the call on the keys that a node has proven.
    """
    sender = fields.get("from", bytes(ADDRESS_BYTES))
    gas = min(fields.get("gas", limits.call_gas_max), limits.call_gas_max)
    message = ledger.message(sender, unsigned_transaction(fields, read_account(snapshot.state, sender).nonce, gas))
    context, state = SimulatedContext.of(header, snapshot.block_hash), overlay_with_overrides(snapshot.state, {})
    return ledger.call_and_write(message, context, state, strict=False, watcher=Bounded(Budget(limits)))


def unsigned_transaction(
    fields: Mapping[str, Any], nonce: int, gas: int, chain_id: int | None = None
) -> EthereumTransaction:
    """Build an unsigned transaction from a transaction object."""
    price = fields.get("gasPrice", 0)
    return EthereumTransaction(
        type=type_of(fields),
        chain_id=chain_id,
        nonce=nonce,
        max_priority_fee=fields.get("maxPriorityFeePerGas", price),
        max_fee=fields.get("maxFeePerGas", price),
        gas=gas,
        to=fields.get("to"),
        value=fields.get("value", 0),
        data=fields.get("input", b""),
        access_list=fields.get("accessList", ()),
        y_parity=0,
        r=0,
        s=0,
        authorizations=fields.get("authorizationList", ()),
        blobs=fields.get("blobVersionedHashes", ()),
        max_blob_fee=fields.get("maxFeePerBlobGas", 0),
    )


def type_of(fields: Mapping[str, Any]) -> int:
    """Return the transaction type that the fields imply; EIP-1559 by default."""
    if "authorizationList" in fields:
        return SET_CODE
    if "blobVersionedHashes" in fields:
        return BLOB
    if "gasPrice" in fields:
        return ACCESS_LIST if fields.get("accessList") else LEGACY
    return DYNAMIC_FEE


# Failures


def impossible(refused: Refused) -> RpcError:
    """Return the error for an invalid call. It has no `data`, which libraries would decode as revert data."""
    return server_error(str(refused))


def failure_of(result: Result) -> RpcError:
    """Return the error for a failed call, with the revert reason and data if any."""
    message = words_of(result.error or "")
    if result.error != "revert":
        return server_error(message)
    reason = reason_of(result.output)
    message += "" if reason is None else f": {reason}"
    return RpcError(EXECUTION_REVERTED, message, hex_data(result.output))


class _LastOpcode(Bounded):
    """An observer of the `number` of the opcode at which a call ends."""

    number = 0

    def leave(self, frame: Frame, ending: CallResult) -> None:
        """Record a call frame's last opcode when it ends. The outermost frame ends last, so its opcode remains."""
        self.number = frame.code.padded[frame.pc - 1]  # `pc` has already moved past the opcode


def _unknown_opcode(number: int, fork: Fork) -> str:
    """Return geth's message for an opcode that the fork lacks, with the remedy."""
    if number == Op.INVALID:
        return "invalid opcode: INVALID"
    definition, fork_name = opcodes_of(NEWEST)[number], fork.name.lower()
    name = f"opcode {number:#x} not defined" if definition is None else definition.name
    remedy = "compile with this or an older evmVersion"
    return f"invalid opcode: {name}; this chain follows the fork {fork_name}, so {remedy}"


def words_of(error: str) -> str:
    """Return geth's message for an EVM error code."""
    return _FAILURES.get(error, error.replace("-", " "))


# Gas


async def estimate(call: ReadOnlyCall, high: int) -> int:
    """Return nearly the least gas with which the call does the same work as with `high` gas.

    1. Lower `high` to what the sender can pay for, and try the fixed cost of a plain transfer.
    2. Execute the call with `high` as the reference. Raise RpcError if that fails.
    3. Try two likely values, then bisect between `low` (too little) and `high` (enough).
    """
    message, state = call.message, call.state
    requested = high
    high = _affordable_gas(call, high)
    is_transfer = message.to is not None and not message.data and not call.ledger.code(message.to, state)
    if is_transfer and high > GAS_TRANSACTION and _has_succeeded(await call.attempt(GAS_TRANSACTION)):
        return GAS_TRANSACTION
    result = await call.attempt(high)
    if result is None or result.error == "out-of-gas":
        # The hint about free gas applies only if the sender's balance has lowered the limit.
        advice = free_gas_advice(call.ledger, message.max_fee) if high < requested else ""
        raise server_error(f"gas required exceeds allowance ({high}){advice}")
    if result.error is not None:
        raise await call.failure(result, gas=high)
    low = result.gas_used - 1
    reference = _ReferenceRun(call, high, result)
    # Most calls need exactly the gas that they used. Nested calls need a margin: a contract can pass on only 63/64 of
    # its gas (EIP-150), and a call with value adds a stipend.
    for guess in (result.gas_used, (result.gas_used + STIPEND) * 64 // 63):
        if guess >= high:
            break
        if await reference.same_work_with(guess):
            high = guess
            break
        low = guess
    while low + 1 < high and high - low > high * ESTIMATE_ERROR:
        await asyncio.sleep(0)  # attempts may run on the event loop
        middle = min((low + high) // 2, 2 * low)  # the result is usually close to `low`
        if await reference.same_work_with(middle):
            high = middle
        else:
            low = middle
    return high


async def suffices(call: ReadOnlyCall, gas: int, high: int) -> bool:
    """Return whether the call succeeds with `gas` and does the same work as with `high`, capped as in `estimate`."""
    high = _affordable_gas(call, high)
    return await _ReferenceRun(call, high, await call.attempt(high)).same_work_with(gas)


def _affordable_gas(call: ReadOnlyCall, gas: int) -> int:
    """Return `gas`, or as much of it as the sender can pay for besides the call's value."""
    message = call.message
    if not message.max_fee:
        return gas
    wei_for_gas = max(0, read_account(call.state, message.sender).balance - message.value)
    return min(gas, wei_for_gas // message.max_fee)


@dataclass(slots=True)
class _ReferenceRun:
    """The `result` of the call `question` with the maximum `gas`. Runs with less gas are compared with it.

    Success alone is not enough: a contract may ignore that a nested call ran out of gas, and succeed with less work.
    """

    question: ReadOnlyCall
    gas: int
    result: Result | None  # None if even `gas` is below the intrinsic gas
    # Whether the work already differs with slightly less gas, for example because a nested call burns all that it gets.
    # Then no comparison is possible, and any success counts. None until it has been tested.
    depends_on_gas: bool | None = None

    async def same_work_with(self, gas: int) -> bool:
        """Return whether the call succeeds with `gas`, and either does the same work or `depends_on_gas`."""
        if not _has_succeeded(result := await self.question.attempt(gas)):
            return False
        if _work_of(result) == _work_of(self.result):
            return True
        if self.depends_on_gas is None:
            nearly_all = await self.question.attempt(self.gas - self.gas // 128)  # about 0.8 % less
            self.depends_on_gas = _work_of(nearly_all) != _work_of(self.result)
        return self.depends_on_gas


def _has_succeeded(result: Result | None) -> bool:
    return result is not None and result.succeeded


def _work_of(result: Result | None) -> object:
    """Return what tells execution paths apart: gas after and before refunds, event types, and the transfer count.

    Output and log data are left out, since they may contain the remaining gas.
    """
    if result is None:
        return None
    event_types = [log.topics[:1] for log in result.logs]
    return result.gas_used, result.gas_most, event_types, len(result.moves)


# Access lists


async def find_accesses(call: ReadOnlyCall) -> tuple[AccessList, Result]:
    """Return the accounts and slots that the call reads, as an access list (EIP-2930), and the call's result with it.

    If the list still changes in the last round, the result is that of the list before it.
    """
    access_list: AccessList = call.message.access_list
    for _ in range(ACCESS_ROUNDS_MAX):
        witness = Witness(overlay_with_overrides(call.state, {}))  # records every read in `seen`
        result = await replace(call, state=witness).ask(access_list=access_list)
        accessed = _accesses(call, witness.seen)
        if accessed == access_list:
            break
        access_list = accessed
    return access_list, result


def _accesses(call: ReadOnlyCall, seen: Mapping[bytes, bytes | None]) -> AccessList:
    """Build an access list from `seen`, the state keys that the call read with their values.

    Accounts that do not exist are left out: the call may create them, and then listing them only costs gas.
    """
    message = call.message
    slots: dict[bytes, list[bytes]] = {}
    for key in sorted(filter(is_slot, seen)):
        # A slot's key is a prefix byte, the address (20 bytes) and the slot. An account's key is its address.
        slots.setdefault(key[1:21], []).append(key[21:])
    always_warm = (message.sender, message.to, call.context.beneficiary)
    for key, value in seen.items():
        if (
            len(key) == ADDRESS_BYTES
            and value
            and key not in always_warm
            and not key.startswith(_PRECOMPILE_ADDRESS_PREFIX)
        ):
            slots.setdefault(key, [])
    return tuple((address, tuple(slots[address])) for address in sorted(slots))
