"""RPC methods for read-only calls, gas estimates, access lists and simulations.

These methods try a transaction and discard its effects. A ledger without contracts has nothing to execute, so there the
transaction is only validated. The handlers share their parameters:

- `fields`: the request's transaction object, decoded, under its JSON-RPC keys.
- `ref`: the block on whose state it runs. For the tag "pending", `ref.made` is the *pending block*, a preview built
  from the mempool. Only a development chain knows that the next block will match it (`view.pending_is_exact`).
- `accounts` and `block`: overrides of that state, and of block fields such as the timestamp. Empty for none.

An estimate must still suffice when the transaction is mined, with real fees and perhaps after pending transactions. So
it may be made under several such conditions, and the largest wins. An estimate that names no block has the ref `NEXT`,
which means "anywhere in the next block"; see `_estimate_next`.

`prepare_call` binds a message to a state and a block, and the result's `ask` executes it. `estimate` searches for the
least gas up to a cap. `suffices` only checks that a given amount does the same work as the cap.
"""

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace
from typing import Any

from raclette.chain.ledger import StateReader
from raclette.ledgers.evm.overrides import AccountOverride, overlay_with_overrides
from raclette.ledgers.evm.schedule import GAS_TRANSACTION
from raclette.ledgers.permissions import PERMISSIONS_ADDRESS, SEND, permissions_of
from raclette.primitives.errors import Refused
from raclette.primitives.keys import checksum_address
from raclette.rpc.encoding import encode_each
from raclette.rpc.errors import RpcError, refusal, server_error
from raclette.rpc.lookup import has_contracts, require_accounts, require_contracts, require_header
from raclette.rpc.methods.fees import fees_with_defaults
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
    # Check permissions only for payments and permission changes. Wallets set `from` in every call, and a plain read
    # must work even if that account may not send transactions.
    if fields.get("value") or fields.get("to") == PERMISSIONS_ADDRESS:
        await _check_permitted(context, fields, ref)
    if not has_contracts(context.view.ledger):
        await _check_without_contracts(context, fields, ref, accounts, block)
        return "0x"
    prepared = await prepare_call(context, fields, require_header(context.view, ref), accounts, block)
    result = await prepared.ask()
    if result.error is not None:
        raise await prepared.failure(result)
    return hex_data(result.output)


async def estimate_gas(context: Context, fields: Fields, ref: BlockRef, accounts: Accounts, block: Fields) -> str:
    """Return the least gas with which the transaction does all its work, up to 1.5 % more. Fails as `eth_call` does."""
    view = context.view
    ledger = view.ledger
    await _check_permitted(context, fields, ref)
    if not has_contracts(ledger):
        return hex(await _gas_without_contracts(context, fields, ref, accounts, block))
    requested_gas = fields.get("gas", 0)
    node_gas_cap = min(ledger.transaction_gas_max, context.limits.call_gas_max)
    # A requested limit below the cost of a plain transfer counts as no limit.
    gas_cap = min(requested_gas, node_gas_cap) if requested_gas >= GAS_TRANSACTION else node_gas_cap
    if ref == NEXT:
        return hex(await _estimate_next(context, fields, accounts, block, gas_cap))
    prepared = await prepare_call(context, fields, require_header(view, ref), accounts, block)
    gas = await _estimate_with_fees(context, fields, prepared, gas_cap)
    if ref.made is not None and ref.made.transactions and not view.pending_is_exact:
        # The estimate ran on the pending block (`ref.made`), whose transactions may have made this one cheaper. A
        # network may order them differently, so the gas must also suffice without them.
        with suppress(RpcError):
            without_pending = await _prepare_first_in_next_block(context, fields, accounts, block)
            gas = max(gas, await _estimate_with_fees(context, fields, without_pending, gas_cap))
    return hex(gas)


async def _check_permitted(context: Context, fields: Fields, ref: BlockRef) -> None:
    """Raise RpcError if the account in `from` may not send the transaction.

    The permission to deploy contracts is checked by the EVM, not here.
    """
    rules = permissions_of(context.view.ledger)  # None on a chain that is open to all
    if rules is None or "from" not in fields:
        return
    _, state = await context.lookup.require_state(context.view, LATEST if ref == NEXT else ref)
    try:
        if fields.get("to") == PERMISSIONS_ADDRESS:
            # A transaction to this address changes permissions.
            rules.check_change(fields["from"], fields.get("input", b""), fields.get("value", 0), state)
        rules.require(SEND, fields["from"], state)
    except Refused as refused:
        raise refusal(refused) from None


async def _estimate_with_fees(context: Context, fields: Fields, prepared: ReadOnlyCall, gas_cap: int) -> int:
    """Return a gas estimate that still suffices after the wallet has filled in the missing fee fields.

    In a call without fees, the opcodes BASEFEE and GASPRICE return 0, so a contract may take a different path.
    """
    gas = await estimate(prepared, gas_cap)
    is_plain_transfer = gas == GAS_TRANSACTION
    has_fees = "gasPrice" in fields or {"maxFeePerGas", "maxPriorityFeePerGas"} <= fields.keys()
    if is_plain_transfer or has_fees:
        return gas
    tip, max_fee = fees_with_defaults(context.view, fields)
    max_fee = max(max_fee, prepared.context.base_fee)  # this `context` is the call's block, not the request's
    priced = replace(prepared, message=prepared.message._replace(max_priority_fee=tip, max_fee=max_fee))
    try:
        return gas if await suffices(priced, gas, gas_cap) else max(gas, await estimate(priced, gas_cap))
    except RpcError:  # for example, the sender cannot pay the fees that were added here
        return gas


async def _prepare_first_in_next_block(
    context: Context, fields: Fields, accounts: Accounts, block: Fields
) -> ReadOnlyCall:
    """Build the call as the first transaction of the next block."""
    view, head = context.view, context.view.head
    next_block = view.next_context()  # read before the first await, during which the head can change
    snapshot = await context.lookup.snapshot(view, head)
    names = ("number", "timestamp", "beneficiary", "base_fee", "gas_limit", "parent_hash")
    block_fields = {name: getattr(next_block, name) for name in names} | dict(block)  # the request's overrides win
    # A block begins with system calls, such as storing its parent's hash (EIP-2935). `advance` without transactions
    # runs just those, here on a throwaway overlay. `require_contracts` returns the ledger as one that has an EVM.
    state = overlay_with_overrides(snapshot.state, {})
    require_contracts(view).advance((), next_block, state)
    # The lambda serves BLOCKHASH, for which the head is now an ancestor too.
    after_head = StateSnapshot(
        state, lambda number: head.hash if number == head.number else snapshot.block_hash(number)
    )
    return await prepare_call(context, fields, head, accounts, block_fields, after_head)


async def _estimate_next(context: Context, fields: Fields, accounts: Accounts, block: Fields, gas_cap: int) -> int:
    """Return gas that suffices with and without pending transactions. Raises RpcError if both cases fail."""
    without_pending = await _prepare_first_in_next_block(context, fields, accounts, block)
    if not _may_depend_on_pending(context, without_pending.message.sender):
        return await _estimate_with_fees(context, fields, without_pending, gas_cap)
    try:
        gas = await _estimate_with_fees(context, fields, without_pending, gas_cap)
    except RpcError:
        gas = 0  # no estimate yet: the call fails alone, but may succeed after the pending transactions
    # `client` identifies the caller, whose quota this work counts against.
    pending = await context.lookup.pending(context.view, context.client)
    after_pending = await prepare_call(context, fields, pending.block.header, accounts, block, pending.snapshot)
    try:
        if gas and await suffices(after_pending, gas, gas_cap):
            return gas
        return max(gas, await _estimate_with_fees(context, fields, after_pending, gas_cap))
    except RpcError:
        if not gas:
            raise
        return gas


def _may_depend_on_pending(context: Context, sender: bytes) -> bool:
    """Return whether pending transactions may affect the sender's next one.

    On a network only the sender's transactions count: executing the whole mempool for each estimate is too slow.
    """
    view = context.view
    if view.pending_is_exact:  # a development chain
        return bool(view.mempool()["pending"])
    return view.pool.has_pending_from(sender)


async def create_access_list(context: Context, fields: Fields, ref: BlockRef, accounts: Accounts) -> dict[str, Any]:
    """Return the transaction's `accessList` and the gas used with it, plus `error` if it fails."""
    if not has_contracts(context.view.ledger):
        return {"accessList": [], "gasUsed": hex(await _gas_without_contracts(context, fields, ref, accounts, {}))}
    prepared = await prepare_call(context, fields, require_header(context.view, ref), accounts, {})
    accesses, result = await find_accesses(prepared)
    response: dict[str, Any] = {"accessList": access_list_json(accesses), "gasUsed": hex(result.gas_used)}
    if result.error is None:
        return response
    return {**response, "error": words_of(result.error)}  # in geth's wording


async def simulate(context: Context, plan: Plan, ref: BlockRef) -> list[Any]:
    """Run dependent calls in simulated blocks; return each one's output, gas and logs.

    All calls share the gas limit of one `eth_call`. The blocks' `stateRoot` is zero.
    """
    view, ledger = context.view, require_contracts(context.view)
    header = require_header(view, ref)
    snapshot = await context.lookup.snapshot(view, header)
    simulation = Simulation(ledger, view.chain_id, snapshot, header, context.limits)
    # A *watched* plan traces transfers or moves precompiles. That needs the slow Python EVM, which must not delay
    # ordinary calls.
    run_in_thread = context.lookup.trace if plan.is_watched else context.lookup.run_contract_work
    return await encode_each(await run_in_thread(context.client, lambda: simulation.run(plan)))


# Ledgers without contracts


async def _check_without_contracts(
    context: Context, fields: Fields, ref: BlockRef, accounts: Accounts, block: Fields
) -> None:
    """Raise RpcError if the call has overrides, or is not a transfer that the sender can afford at `ref`."""
    name = context.view.ledger.name
    if accounts or block:
        raise server_error(f"the {name} ledger has no contracts, so it does not support overrides; leave them out")
    _, state = await context.lookup.require_state(context.view, ref)
    _check_transfer(context, fields, state)


async def _gas_without_contracts(
    context: Context, fields: Fields, ref: BlockRef, accounts: Accounts, block: Fields
) -> int:
    """Return the exact gas, which depends only on the transaction."""
    gas_for = require_accounts(context.view)  # the ledger's gas formula; raises if it has no Ethereum accounts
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


def _check_transfer(context: Context, fields: Fields, state: StateReader) -> None:
    """Raise RpcError if the call creates a contract, or sends more than the sender's balance."""
    if fields.get("to") is None:
        raise server_error("contract creation refused: this ledger has no contracts")
    sender = fields.get("from", bytes(20))  # by default the zero address
    value = fields.get("value", 0)
    if value:
        have = ask_ledger(context, "balance", [sender], state)
        if value > have:
            who = checksum_address(sender)
            raise server_error(f"insufficient funds for gas * price + value: address {who} have {have} want {value}")


def register(table: MethodTable) -> None:
    """Add this file's methods. `add` returns a decorator for the handler; `Reads.STATE` declares what it reads."""
    # `Parameter(public name, type, default)`. Handlers get them by position, under other names: the public "call",
    # "block" and "fields" are their `fields`, `ref` and `block`.
    transaction, block = Parameter("call", CALL), Parameter("block", BLOCK, LATEST)
    overrides = Parameter("accounts", ACCOUNTS, {})
    block_fields = Parameter("fields", BLOCK_FIELDS, {})
    add = table.add
    add("eth_call", Reads.STATE, transaction, block, overrides, block_fields, returns="data", example="0x")(call)
    add(
        "eth_estimateGas",
        Reads.STATE,
        transaction,
        Parameter("block", BLOCK, NEXT),
        overrides,
        block_fields,
        returns="quantity",
        example="0x5208",
    )(estimate_gas)
    add(
        "eth_createAccessList",
        Reads.STATE,
        transaction,
        block,
        overrides,
        returns="object",
        example={"accessList": [], "gasUsed": "0x5208"},
    )(create_access_list)
    add("eth_simulateV1", Reads.STATE, Parameter("plan", PLAN), block, returns="array of blocks, each with `calls`")(
        simulate
    )
