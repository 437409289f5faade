"""Questions to contracts: what a call would do, what it would need, what it would touch.

Source: go-ethereum's internal/ethapi and eth/gasestimator, whose words and whose search these are.
"""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any

from raclette.chain.header import ADDRESS_BYTES, Header
from raclette.chain.ledger import StateReader
from raclette.chain.storage import is_slot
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
from raclette.ledgers.evm.records import read_account
from raclette.ledgers.evm.schedule import GAS_TRANSACTION, STIPEND
from raclette.ledgers.evm.supposed import Supposed, SupposedContext, suppose
from raclette.primitives.errors import Refused
from raclette.rpc.config import RpcLimits
from raclette.rpc.errors import EXECUTION_REVERTED, RpcError, server_error
from raclette.rpc.lookup import ContractLedger, Lookup, require_contracts
from raclette.rpc.overrides import rearranged
from raclette.rpc.render import hex_data
from raclette.rpc.state_snapshots import Moment
from raclette.rpc.table import Context
from raclette.rpc.traces.budget import Bounded, Budget
from raclette.rpc.witness import Witness

# An estimate may be too high by this part: the next block is another one anyway (geth's figure).
ESTIMATE_ERROR = 0.015
# What a call touches may depend on what it has been told to touch; so often it is asked again.
ACCESS_ROUNDS_MAX = 4
# What the addresses of contracts that are part of the machine begin with: to meet them is free.
_PRECOMPILES = bytes(18)
# Failures that geth calls something else.
_FAILURES = {
    "call-depth": "max call depth exceeded",
    "call-funds": "insufficient balance for transfer",
    "bad-jump": "invalid jump destination",
    "return-data": "return data out of bounds",
    "address-taken": "contract address collision",
    "code-size": "max code size exceeded",
    "initcode-size": "max initcode size exceeded",
    "reserved-code": "invalid code: must not begin with 0xef",
    "bad-input": "invalid input of a precompiled contract",
    "revert": "execution reverted",
}


@dataclass(frozen=True, slots=True)
class Question:
    """A call, in a block, on a state that does not move."""

    caller: str
    lookup: Lookup
    ledger: ContractLedger
    message: Message
    context: SupposedContext
    state: StateReader
    limits: RpcLimits

    async def ask(self, **changes: Any) -> Result:
        """What the call would do, perhaps with other fields. Raises RpcError if there can be no such call."""
        try:
            return await self._ask(changes)
        except Refused as refused:
            raise impossible(refused) from None

    async def attempt(self, gas: int) -> Result | None:
        """The same with so much gas; None if that is too little to begin."""
        try:
            return await self._ask({"gas": gas})
        except Refused as refused:
            if refused.reason == "intrinsic-gas":
                return None
            raise impossible(refused) from None

    async def _ask(self, changes: dict[str, Any]) -> Result:
        message = self.message._replace(**changes)
        ledger, context, state = self.ledger, self.context, self.state
        if context.precompiles is None:
            if (result := ledger.call_at_once(message, context, state)) is not None:
                return result
            return await self.lookup.ask_contract(self.caller, lambda: ledger.call(message, context, state))

        def watched() -> Result:
            watcher = Bounded(Budget(self.limits))
            return ledger.try_out(message, context, suppose(state, {}), strict=False, watcher=watcher)

        return await self.lookup.trace(self.caller, watched)


async def make_question(
    context: Context,
    fields: Mapping[str, Any],
    header: Header,
    accounts: Mapping[bytes, Supposed],
    block: Mapping[str, Any],
    moment: Moment | None = None,
) -> Question:
    """From a transaction object, after the block `header`, or at a `moment` within it. `accounts` and `block` are what
    the asker supposes. Raises RpcError."""
    view, ledger = context.view, require_contracts(context.view)
    if fields.get("chainId", view.chain_id) != view.chain_id:
        raise server_error(f"chainId does not match node's (have={fields['chainId']}, want={view.chain_id})")
    moment = moment or await context.lookup.moment(view, header)
    state = suppose(moment.state, accounts) if accounts else moment.state
    sender = fields.get("from", bytes(20))
    # Whatever the call says: a contract that it creates gets its address from this one.
    nonce = read_account(state, sender).nonce
    gas_max = context.limits.call_gas_max
    unsigned = unsigned_transaction(fields, nonce, min(fields.get("gas", gas_max), gas_max))
    try:
        if unsigned.authorizations:  # each names who has signed it only by its signature
            message = await context.lookup.ask_contract(context.client, lambda: ledger.message(sender, unsigned))
        else:
            message = ledger.message(sender, unsigned)
    except Refused as refused:
        raise impossible(refused) from None
    surroundings = replace(SupposedContext.of(header, moment.block_hash), **block)
    if accounts:
        surroundings = replace(surroundings, precompiles=rearranged(ledger.fork_of(surroundings, state), accounts))
    return Question(context.client, context.lookup, ledger, message, surroundings, state, context.limits)


def unsigned_transaction(
    fields: Mapping[str, Any], nonce: int, gas: int, chain_id: int | None = None
) -> EthereumTransaction:
    """From a transaction object."""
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
    """Of a transaction object: the newest type, unless something in it asks for another."""
    if "authorizationList" in fields:
        return SET_CODE
    if "blobVersionedHashes" in fields:
        return BLOB
    if "gasPrice" in fields:
        return ACCESS_LIST if fields.get("accessList") else LEGACY
    return DYNAMIC_FEE


# Failures


def impossible(refused: Refused) -> RpcError:
    """There can be no such call. Without `data`, in which libraries look for a contract's words."""
    return server_error(str(refused))


def failure_of(result: Result) -> RpcError:
    """What is told of a call that failed."""
    said = words_of(result.error or "")
    if result.error != "revert":
        return server_error(said)
    reason = reason_of(result.output)
    said += "" if reason is None else f": {reason}"
    return RpcError(EXECUTION_REVERTED, said, hex_data(result.output))


def words_of(error: str) -> str:
    """Why a call failed, in short."""
    return _FAILURES.get(error, error.replace("-", " "))


# Gas


async def estimate(question: Question, high: int) -> int:
    """Gas with which the call succeeds: the least, or a little more, and at most `high`. Raises RpcError if it fails
    with that, too."""
    message, state = question.message, question.state
    if message.max_fee:
        high = min(high, max(0, read_account(state, message.sender).balance - message.value) // message.max_fee)
    is_transfer = message.to is not None and not message.data and not question.ledger.code(message.to, state)
    if is_transfer and high > GAS_TRANSACTION and await _suffices(question, GAS_TRANSACTION):
        return GAS_TRANSACTION
    result = await question.attempt(high)
    if result is None or result.error == "out-of-gas":
        raise server_error(f"gas required exceeds allowance ({high})")
    if result.error is not None:
        raise failure_of(result)
    low = result.gas_used - 1
    # Most calls need what they have used, or what they have passed on as well: 63/64 of the gas, and the stipend.
    for guess in (result.gas_used, (result.gas_used + STIPEND) * 64 // 63):
        if guess >= high:
            break
        if await _suffices(question, guess):
            high = guess
            break
        low = guess
    while low + 1 < high and high - low > high * ESTIMATE_ERROR:
        middle = min((low + high) // 2, 2 * low)
        if await _suffices(question, middle):
            high = middle
        else:
            low = middle
    return high


async def _suffices(question: Question, gas: int) -> bool:
    result = await question.attempt(gas)
    return result is not None and result.succeeded


# What a call touches


async def find_accesses(question: Question) -> tuple[AccessList, Result]:
    """The accounts and slots that the call is better off to name in advance, and what it does with them named."""
    named: AccessList = question.message.access_list
    for _ in range(ACCESS_ROUNDS_MAX):
        witness = Witness(suppose(question.state, {}))
        result = await replace(question, state=witness).ask(access_list=named)
        found = _accesses(question, witness.seen)
        if found == named:
            break
        named = found
    return named, result


def _accesses(question: Question, seen: Mapping[bytes, bytes | None]) -> AccessList:
    """An address where nothing is may be that of a contract which the call creates. To name it would cost more than it
    could save."""
    message = question.message
    slots: dict[bytes, list[bytes]] = {}
    for key in sorted(filter(is_slot, seen)):
        slots.setdefault(key[1:21], []).append(key[21:])
    known = (message.sender, message.to, question.context.beneficiary)
    for key, value in seen.items():
        if len(key) == ADDRESS_BYTES and value and key not in known and not key.startswith(_PRECOMPILES):
            slots.setdefault(key, [])
    return tuple((address, tuple(slots[address])) for address in sorted(slots))
