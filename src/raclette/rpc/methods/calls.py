"""RPC methods for read-only calls, gas estimates, access lists and simulations."""

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace
from typing import Any

from raclette.chain.ledger import StateReader
from raclette.ledgers.evm.overrides import AccountOverride, suppose
from raclette.ledgers.evm.schedule import GAS_TRANSACTION
from raclette.ledgers.permissions import PERMISSIONS_ADDRESS, SEND, permissions_of
from raclette.primitives.errors import Refused
from raclette.primitives.keys import checksum_address
from raclette.rpc.encoding import encode_each
from raclette.rpc.errors import RpcError, refusal, server_error
from raclette.rpc.lookup import has_contracts, require_accounts, require_contracts, require_header
from raclette.rpc.methods.fees import bid
from raclette.rpc.methods.state import ask_ledger
from raclette.rpc.overrides import ACCOUNTS, BLOCK_FIELDS
from raclette.rpc.parameter_types import BLOCK, CALL, LATEST, NEXT, BlockRef
from raclette.rpc.read_only_calls import ReadOnlyCall, estimate, find_accesses, prepare_call, suffices, words_of
from raclette.rpc.render import access_list_json, hex_data
from raclette.rpc.simulation import PLAN, Plan, Simulation
from raclette.rpc.state_snapshots import StateSnapshot
from raclette.rpc.table import Context, MethodTable, Parameter, Reads

Fields = Mapping[str, Any]
Accounts = Mapping[bytes, AccountOverride]


async def call(context: Context, fields: Fields, ref: BlockRef, accounts: Accounts, block: Fields) -> str:
    """Run a call without signature or fee; return its output (0x without a contract). Reverts: code 3, `data`."""
    # Reading needs no permission, and wallets name their account in every call.
    if fields.get("value") or fields.get("to") == PERMISSIONS_ADDRESS:
        await _check_permitted(context, fields, ref)
    if not has_contracts(context.view.ledger):
        await _check_without_contracts(context, fields, ref, accounts, block)
        return "0x"
    question = await prepare_call(context, fields, require_header(context.view, ref), accounts, block)
    result = await question.ask()
    if result.error is not None:
        raise await question.failure(result)
    return hex_data(result.output)


async def estimate_gas(context: Context, fields: Fields, ref: BlockRef, accounts: Accounts, block: Fields) -> str:
    """Return the least gas with which the transaction does all its work, up to 1.5 % more. Fails as `eth_call` does."""
    view, ledger = context.view, context.view.ledger
    await _check_permitted(context, fields, ref)
    if not has_contracts(ledger):
        return hex(await _gas_without_contracts(context, fields, ref, accounts, block))
    asked = fields.get("gas", 0)
    most = min(ledger.transaction_gas_max, context.limits.call_gas_max)
    high = min(asked, most) if asked >= GAS_TRANSACTION else most
    if ref == NEXT:
        return hex(await _estimate_next(context, fields, accounts, block, high))
    question = await prepare_call(context, fields, require_header(view, ref), accounts, block)
    least = await _estimate_with_fees(context, fields, question, high)
    if ref.made is not None and ref.made.transactions and not view.pending_is_exact:
        # A network may put the pending transactions, and the work that they save this one, into another block.
        with suppress(RpcError):
            alone = await _ask_first_in_next(context, fields, accounts, block)
            least = max(least, await _estimate_with_fees(context, fields, alone, high))
    return hex(least)


async def _check_permitted(context: Context, fields: Fields, ref: BlockRef) -> None:
    """Raise RpcError if a named sender may not send the transaction. The EVM checks `deploy`."""
    rules = permissions_of(context.view.ledger)
    if rules is None or "from" not in fields:
        return
    _, state = await context.lookup.require_state(context.view, LATEST if ref == NEXT else ref)
    try:
        if fields.get("to") == PERMISSIONS_ADDRESS:
            rules.check_change(fields["from"], fields.get("input", b""), fields.get("value", 0), state)
        rules.require(SEND, fields["from"], state)
    except Refused as refused:
        raise refusal(refused) from None


async def _estimate_with_fees(context: Context, fields: Fields, question: ReadOnlyCall, high: int) -> int:
    """Return gas that also suffices once missing fees are filled in: without them BASEFEE and GASPRICE give 0."""
    least, message = await estimate(question, high), question.message
    if least == GAS_TRANSACTION or "gasPrice" in fields or {"maxFeePerGas", "maxPriorityFeePerGas"} <= fields.keys():
        return least
    tip, fee = bid(context.view, fields)
    fee = max(fee, question.context.base_fee)
    priced = replace(question, message=message._replace(max_priority_fee=tip, max_fee=fee))
    try:
        return least if await suffices(priced, least, high) else max(least, await estimate(priced, high))
    except RpcError:  # a call without fees needs no funds
        return least


async def _ask_first_in_next(context: Context, fields: Fields, accounts: Accounts, block: Fields) -> ReadOnlyCall:
    """Build the call as the first transaction of the next block."""
    view, head = context.view, context.view.head
    drafted = view.next_context()  # before the head can change
    snapshot = await context.lookup.snapshot(view, head)
    names = ("number", "timestamp", "beneficiary", "base_fee", "gas_limit", "parent_hash")
    surroundings = {name: getattr(drafted, name) for name in names} | dict(block)
    # The block's system calls run before its first transaction.
    state = suppose(snapshot.state, {})
    require_contracts(view).advance((), drafted, state)
    after_head = StateSnapshot(
        state, lambda number: head.hash if number == head.number else snapshot.block_hash(number)
    )
    return await prepare_call(context, fields, head, accounts, surroundings, after_head)


async def _estimate_next(context: Context, fields: Fields, accounts: Accounts, block: Fields, high: int) -> int:
    """Return gas that suffices with and without pending transactions. Raises RpcError if both cases fail."""
    question = await _ask_first_in_next(context, fields, accounts, block)
    if not _waits_before(context, question.message.sender):
        return await _estimate_with_fees(context, fields, question, high)
    try:
        least = await _estimate_with_fees(context, fields, question, high)
    except RpcError:
        least = 0
    pending = await context.lookup.pending(context.view, context.client)
    later = await prepare_call(context, fields, pending.block.header, accounts, block, pending.snapshot)
    try:
        if least and await suffices(later, least, high):
            return least
        return max(least, await _estimate_with_fees(context, fields, later, high))
    except RpcError:
        if not least:
            raise
        return least


def _waits_before(context: Context, sender: bytes) -> bool:
    """Return whether pending transactions may affect the sender's next one.

    On a network only the sender's own count: executing the whole mempool for each estimate would be too slow.
    """
    view = context.view
    if view.pending_is_exact:
        return bool(view.mempool()["pending"])
    return view.pool.has_pending_from(sender)


async def create_access_list(context: Context, fields: Fields, ref: BlockRef, accounts: Accounts) -> dict[str, Any]:
    """Return the transaction's `accessList` and the gas used with it, plus `error` if it fails."""
    if not has_contracts(context.view.ledger):
        return {"accessList": [], "gasUsed": hex(await _gas_without_contracts(context, fields, ref, accounts, {}))}
    question = await prepare_call(context, fields, require_header(context.view, ref), accounts, {})
    accesses, result = await find_accesses(question)
    found: dict[str, Any] = {"accessList": access_list_json(accesses), "gasUsed": hex(result.gas_used)}
    return found if result.error is None else {**found, "error": words_of(result.error)}


async def simulate(context: Context, plan: Plan, ref: BlockRef) -> list[Any]:
    """Run dependent calls in simulated blocks; return each one's output, gas and logs.

    All calls share the gas limit of one `eth_call`. The blocks' `stateRoot` is zero.
    """
    view, ledger = context.view, require_contracts(context.view)
    header = require_header(view, ref)
    snapshot = await context.lookup.snapshot(view, header)
    run = Simulation(ledger, view.chain_id, snapshot, header, context.limits)
    # Traced execution is slow and must not delay ordinary calls.
    desk = context.lookup.trace if plan.is_watched else context.lookup.run_contract_work
    return await encode_each(await desk(context.client, lambda: run.run(plan)))


# Ledgers without contracts


async def _check_without_contracts(
    context: Context, fields: Fields, ref: BlockRef, accounts: Accounts, block: Fields
) -> None:
    """Raise RpcError if the call is invalid."""
    name = context.view.ledger.name
    if accounts or block:
        raise server_error(f"the {name} ledger has no contracts for which something could be overridden")
    _, state = await context.lookup.require_state(context.view, ref)
    _check_funds(context, fields, state)


async def _gas_without_contracts(
    context: Context, fields: Fields, ref: BlockRef, accounts: Accounts, block: Fields
) -> int:
    """Return the exact gas, which depends only on the transaction."""
    gas_for = require_accounts(context.view)
    await _check_without_contracts(context, fields, ref, accounts, block)
    try:
        gas = gas_for(fields["to"], fields.get("input", b""), fields.get("accessList", ()))
    except Refused as refused:
        raise refusal(refused) from None
    limit = require_header(context.view, ref).gas_limit
    allowed = min(fields.get("gas") or limit, limit)
    if gas > allowed:
        raise server_error(f"gas required exceeds allowance ({allowed})")
    return gas


def _check_funds(context: Context, fields: Fields, state: StateReader) -> None:
    if fields.get("to") is None:
        raise server_error("contract creation refused: this ledger has no contracts")
    sender, value = fields.get("from", bytes(20)), fields.get("value", 0)
    if value:
        have = ask_ledger(context, "balance", [sender], state)
        if value > have:
            who = checksum_address(sender)
            raise server_error(f"insufficient funds for gas * price + value: address {who} have {have} want {value}")


def register(table: MethodTable) -> None:
    """Add this file's methods."""
    asked, block = Parameter("call", CALL), Parameter("block", BLOCK, LATEST)
    overrides = Parameter("accounts", ACCOUNTS, {})
    surroundings = Parameter("fields", BLOCK_FIELDS, {})
    add = table.add
    add("eth_call", Reads.STATE, asked, block, overrides, surroundings, returns="data", example="0x")(call)
    add(
        "eth_estimateGas",
        Reads.STATE,
        asked,
        Parameter("block", BLOCK, NEXT),
        overrides,
        surroundings,
        returns="quantity",
        example="0x5208",
    )(estimate_gas)
    add(
        "eth_createAccessList",
        Reads.STATE,
        asked,
        block,
        overrides,
        returns="object",
        example={"accessList": [], "gasUsed": "0x5208"},
    )(create_access_list)
    add("eth_simulateV1", Reads.STATE, Parameter("plan", PLAN), block, returns="array of blocks, each with `calls`")(
        simulate
    )
