"""Command `raclette chain tx`: the status, parties, amount and fee of a transaction on any ledger."""

from collections.abc import Mapping
from contextlib import suppress
from string import hexdigits
from typing import Annotated, Any

import typer

from raclette.cli.accounts.removals import Heights, explain, removal_of, show_depth
from raclette.cli.commands import examples
from raclette.cli.connection import at_node
from raclette.cli.formatting import HASH_DIGITS
from raclette.cli.names import names_at
from raclette.cli.output import REFUSED, VERDICT_FAILED, WAITS, Json, fail, one_line_errors, print_json, print_pairs
from raclette.cli.shared_options import DEFAULT_RPC, Folder, Rpc
from raclette.ledgers import BUILT_IN
from raclette.ledgers.traits import CONTRACTS, OUTPUTS, PAYMENTS
from raclette.primitives.currency import Currency, show_money
from raclette.primitives.errors import ConfigError, DecodeError, Refused
from raclette.primitives.keys import checksum_address, parse_address
from raclette.primitives.spelling import bare
from raclette.wallet.client import RpcClient
from raclette.wallet.currency import currency_of
from raclette.wallet.folder import Wallet
from raclette.wallet.nonce_gaps import gap_before
from raclette.wallet.operations import capabilities_in
from raclette.wallet.pruned_nodes import first_in, unless_pruned
from raclette.wallet.rpc_errors import FalseAnswer, RpcError, refusing_malformed
from raclette.wallet.status_reasons import UNRECORDED

# For examples: the first transaction of Ethereum.
EXAMPLE_HASH = "0x5c504ed432cb51138bcf09aa5e8a410dd4a1e204ef84bfed1be16dfba1b22060"
Hash = Annotated[str, typer.Argument(metavar="HASH", help="Hash of the transaction.")]

# Keys of --json, with their values where they do not apply.
_EMPTY = dict.fromkeys(("status", "reason", "block", "blockHash", "final", "from", "to", "contract", "amount", "fee"))
_BY_HASH = "eth_getTransactionByHash"
_EXIT_CODES = {"pending": WAITS, "failed": VERDICT_FAILED, "removed": REFUSED}


@examples(f"raclette chain tx {EXAMPLE_HASH}", f"raclette chain tx {EXAMPLE_HASH} --json")
@one_line_errors
def tx(transaction: Hash, rpc: Rpc = DEFAULT_RPC, wallet: Folder = None, json: bool = Json) -> None:
    """Show a transaction: its status, block, sender, recipient, amount and fee.

    The status is final (exit code 0), included in a block that is not final yet (0), pending (6), failed (1), removed
    by a fork (5) or unknown to the node (5). Until the block is final, its depth is the number of blocks on top of it.
    With --json, amounts are in wei.

    The parties and the amount are checked against the hash. The status, the block, the gas fee and the sender of a
    transaction in a custom format are as the node reports them.
    """
    wanted = read_hash(transaction)

    async def work(client: RpcClient) -> tuple[dict[str, Any], dict[str, str]]:
        with refusing_malformed("the request for a transaction", DecodeError, Refused):
            found = await _look_up(client, wanted)
        return found, {} if json else await _names(client, Wallet(wallet), found)

    found, names = at_node(rpc, work)
    if json:
        print_json(found)
    if found["status"] == "unknown":
        pruned = unless_pruned(found.get("first", 0))
        fail(f"unknown transaction {wanted}: it is neither in the node's chain nor in its mempool{pruned}", REFUSED)
    if not json:
        print_pairs("", _for_people(found, names, at_node(rpc, currency_of)))
    raise typer.Exit(_EXIT_CODES.get(found["status"], 0))


def read_hash(typed: str) -> str:
    """Return a typed transaction hash in lower case with 0x. Raises ConfigError."""
    digits = bare(typed).lower().removeprefix("0x")
    if len(digits) != HASH_DIGITS or digits.strip(hexdigits):
        raise ConfigError(f"{typed[:80]!r} is not a transaction; accepted: its hash, 0x and {HASH_DIGITS} digits")
    return f"0x{digits}"


async def _look_up(client: RpcClient, wanted: str) -> dict[str, Any]:
    # Finality is read first: a block at or below that height cannot be replaced before the receipt is read.
    node = await client.call("raclette_status")
    sent = await client.call(_BY_HASH, wanted)
    found = {"hash": wanted, **_EMPTY, "outputs": None, "depth": None, "removedFrom": None}
    receipt = None if sent is None else await client.call("eth_getTransactionReceipt", wanted)
    removal = await removal_of(client, wanted) if receipt is None else None
    if removal is not None:
        sent = removal["transaction"]
    if sent is None:
        return found | {"status": "unknown"} | ({"first": first} if (first := first_in(node)) else {})
    found |= {"status": "pending", "final": False, "from": _address(sent["from"])}
    # A custom ledger's module may not be on this machine.
    offered = capabilities_in(node) if node["ledger"] in BUILT_IN else None
    if "input" not in sent:
        found |= _of_raw(bytes.fromhex(sent["raw"][2:]), offered, node["chainId"])
        if found["from"] != _address(sent["from"]):
            raise FalseAnswer(_BY_HASH, f"{found['from']} has signed the transaction, not {_address(sent['from'])}")
    elif offered is None:
        found |= _of_custom(sent)
    elif PAYMENTS in offered:
        found |= _of_account(sent, receipt)
    if removal is not None:
        status = "pending" if removal["pending"] else "removed"
        return found | {"status": status, "reason": await explain(client, removal), "removedFrom": removal["block"]}
    if receipt is None:
        return found | {"reason": await gap_before(client, sent)}
    block = int(receipt["blockNumber"], 16)
    depth = Heights(node["finalized"]["number"], node["height"]).depth(block)
    is_final = depth is None
    found |= {"block": block, "blockHash": receipt["blockHash"], "final": is_final, "depth": depth}
    if receipt["status"] == "0x1":
        return found | {"status": "final" if is_final else "included"}
    has_traces = offered is not None and CONTRACTS in offered
    reason = await _traced_reason(client, wanted) if has_traces else UNRECORDED
    return found | {"status": "failed", "contract": None, "reason": reason}


def _address(text: str | None) -> str | None:
    return None if text in (None, "0x") else checksum_address(bytes.fromhex(str(text)[2:]))


def _of_account(sent: Mapping[str, Any], receipt: Mapping[str, Any] | None) -> dict[str, Any]:
    """Return the fields of an Ethereum transaction. Its fee is known once a block contains it."""
    found = {"to": _address(sent["to"]), "amount": str(int(sent["value"], 16))}
    if receipt is None:
        return found
    paid = (("gasUsed", "effectiveGasPrice"), ("blobGasUsed", "blobGasPrice"))
    fee = sum(int(receipt[gas], 16) * int(receipt[price], 16) for gas, price in paid if gas in receipt)
    if fee < 0:
        raise ValueError("negative fee")
    return found | {"fee": str(fee), "contract": _address(receipt["contractAddress"])}


def _of_custom(sent: Mapping[str, Any]) -> dict[str, Any]:
    """Return the signed recipient and amount, except for an action. Only the ledger knows if it charges a fee."""
    from raclette.ledgers.kit import ACTIONS

    return {} if _address(sent["to"]) == checksum_address(ACTIONS) else _of_account(sent, None)


def _of_raw(raw: bytes, offered: tuple[str, ...] | None, chain_id: int) -> dict[str, Any]:
    """Return what the bytes of a transaction in the ledger's own format prove. Raises DecodeError, Refused."""
    from raclette.ledgers.data.entry import decode_entry

    if offered is None:
        return {}
    if OUTPUTS in offered:
        return of_outputs(raw, chain_id)
    return {"from": checksum_address(decode_entry(raw, chain_id).author)}


def of_outputs(raw: bytes, chain_id: int) -> dict[str, Any]:
    """Return the fields of a `coins` transaction. Outputs to the sender are change, and no part of the amount."""
    from raclette.ledgers.coins.script import owner_of
    from raclette.ledgers.coins.transaction import decode_spend

    spend = decode_spend(raw, chain_id, names=True)
    outputs = [(owner_of(output.lock), output.amount) for output in spend.outputs if output.amount]
    payees = {owner for owner, _ in outputs} - {spend.owner}
    return {
        "from": checksum_address(spend.owner),
        "to": checksum_address(min(payees)) if len(payees) == 1 else None,
        "amount": str(sum(amount for owner, amount in outputs if owner in payees)),
        "fee": str(spend.fee),
        "outputs": [{"to": checksum_address(owner), "amount": str(amount)} for owner, amount in outputs],
    }


async def _traced_reason(client: RpcClient, wanted: str) -> str:
    try:
        call = await client.call("debug_traceTransaction", wanted, {"tracer": "callTracer"})
    except RpcError as error:
        return f"not available from this node: {error}"
    return ": ".join(call[key] for key in ("error", "revertReason") if call.get(key))


async def _names(client: RpcClient, wallet: Wallet, found: Mapping[str, Any]) -> dict[str, str]:
    """Return the parties' names: each is shown beside its address."""
    names = {checksum_address(account.address): account.name for account in wallet.accounts()}
    lookup = names_at(client, wallet)
    with suppress(RpcError):
        for address in (found["from"], found["to"]) if found["amount"] is not None else ():
            if address and address not in names and (name := await lookup.name_of(parse_address(address))):
                names[address] = name
    return names


def _for_people(found: Mapping[str, Any], names: Mapping[str, str], currency: Currency | None) -> dict[str, Any]:
    def party(address: str | None) -> str | None:
        return f"{address} ({names[address]})" if address and address in names else address

    def coins(wei: str | None) -> str | None:
        return wei and show_money(int(wei), currency)

    shown = {
        "hash": found["hash"],
        "status": found["status"],
        "reason": found["reason"],
        "block": found["block"] and f"{found['block']:,}{show_depth(found['depth'])}",
        "from": party(found["from"]),
        "to": party(found["to"]),
        "new contract": found["contract"],
        "amount": coins(found["amount"]),
        "fee": coins(found["fee"]),
    }
    if found["status"] in ("failed", "removed") and found["amount"] not in (None, "0"):
        shown["amount"] += " (not transferred)"
    for place, output in enumerate(found["outputs"] or (), 1):
        change = ", change" if output["to"] == found["from"] else ""
        shown[f"output {place}"] = f"{coins(output['amount'])} to {party(output['to'])}{change}"
    return {name: value for name, value in shown.items() if value is not None}
