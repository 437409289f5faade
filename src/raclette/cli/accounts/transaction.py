"""Command `raclette chain tx`: the status, parties, amount and fee of a transaction on any ledger.

`_look_up` merges the node's answers into one dictionary, `fields`, which --json prints and `_display_fields` words. The
node is not trusted: `RpcClient` checks that a transaction matches its hash, and raises FalseAnswer otherwise.

Decoding depends on the *capabilities* of the ledger, the application that the chain runs: PAYMENTS (it has money),
OUTPUTS (it uses UTXOs, as the ledger `coins` does) and CONTRACTS (it runs the EVM).
"""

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
from raclette.wallet.pruned_nodes import first_in, pruning_note
from raclette.wallet.rpc_errors import FalseAnswer, RpcError, refusing_malformed
from raclette.wallet.status_reasons import UNRECORDED

# For examples: the first transaction of Ethereum.
EXAMPLE_HASH = "0x5c504ed432cb51138bcf09aa5e8a410dd4a1e204ef84bfed1be16dfba1b22060"
Hash = Annotated[str, typer.Argument(metavar="HASH", help="Hash of the transaction.")]

# Keys of `fields` that stay None unless they apply. `amount` and `fee` are wei as decimal text, `contract` is a newly
# created one, and `reason` says why the transaction waits, has failed or was removed.
_EMPTY = dict.fromkeys(("status", "reason", "block", "blockHash", "final", "from", "to", "contract", "amount", "fee"))
_BY_HASH = "eth_getTransactionByHash"
_EXIT_CODES = {"pending": WAITS, "failed": VERDICT_FAILED, "removed": REFUSED}  # by status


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
    tx_hash = read_hash(transaction)

    async def work(client: RpcClient) -> tuple[dict[str, Any], dict[str, str]]:
        # Missing fields and undecodable bytes are reported as a false answer of the node.
        with refusing_malformed("the request for a transaction", DecodeError, Refused):
            fields = await _look_up(client, tx_hash)
        return fields, {} if json else await _names(client, Wallet(wallet), fields)

    fields, names = at_node(rpc, work)  # connects, and runs `work` to its end
    if json:
        print_json(fields)
    if fields["status"] == "unknown":
        pruned = pruning_note(fields.get("first", 0))
        fail(f"unknown transaction {tx_hash}: it is neither in the node's chain nor in its mempool{pruned}", REFUSED)
    if not json:
        print_pairs("", _display_fields(fields, names, at_node(rpc, currency_of)))
    raise typer.Exit(_EXIT_CODES.get(fields["status"], 0))


def read_hash(typed: str) -> str:
    """Return a typed transaction hash in lower case with 0x. Raises ConfigError."""
    digits = bare(typed).lower().removeprefix("0x")
    if len(digits) != HASH_DIGITS or digits.strip(hexdigits):
        raise ConfigError(f"{typed[:80]!r} is not a transaction hash; give 0x and {HASH_DIGITS} hex digits")
    return f"0x{digits}"


async def _look_up(client: RpcClient, tx_hash: str) -> dict[str, Any]:
    """Return the fields that --json prints for a transaction.

    First find the transaction: in a block, in the mempool, or among those that a fork has removed. Then decode its
    parties and amount, and finally determine its status.
    """
    # Finality is read first: a block at or below that height cannot be replaced before the receipt is read.
    node_status = await client.call("raclette_status")
    tx_json = await client.call(_BY_HASH, tx_hash)
    fields = {"hash": tx_hash, **_EMPTY, "outputs": None, "depth": None, "removedFrom": None}
    receipt = None if tx_json is None else await client.call("eth_getTransactionReceipt", tx_hash)
    # If a fork has dropped its block, the node may have a record with the `transaction`, that `block`, and whether it
    # is `pending` again.
    removal = await removal_of(client, tx_hash) if receipt is None else None
    if removal is not None:
        tx_json = removal["transaction"]
    if tx_json is None:
        # `first` is the oldest block of a node that has pruned its history.
        return fields | {"status": "unknown"} | ({"first": first} if (first := first_in(node_status)) else {})
    fields |= {"status": "pending", "final": False, "from": _address(tx_json["from"])}  # refined below
    # None stands for a custom ledger, whose module may not be on this machine.
    capabilities = capabilities_in(node_status) if node_status["ledger"] in BUILT_IN else None
    if "input" not in tx_json:  # the ledger's own format instead of Ethereum's
        fields |= _raw_fields(bytes.fromhex(tx_json["raw"][2:]), capabilities, node_status["chainId"])
        if fields["from"] != _address(tx_json["from"]):
            raise FalseAnswer(_BY_HASH, f"{fields['from']} has signed the transaction, not {_address(tx_json['from'])}")
    elif capabilities is None:
        fields |= _custom_ledger_fields(tx_json)
    elif PAYMENTS in capabilities:
        fields |= _ethereum_fields(tx_json, receipt)
    if removal is not None:
        status = "pending" if removal["pending"] else "removed"
        return fields | {"status": status, "reason": await explain(client, removal), "removedFrom": removal["block"]}
    if receipt is None:
        # The transaction is pending, perhaps because an earlier nonce is missing.
        return fields | {"reason": await gap_before(client, tx_json)}
    block = int(receipt["blockNumber"], 16)
    depth = Heights(node_status["finalized"]["number"], node_status["height"]).depth(block)
    is_final = depth is None
    fields |= {"block": block, "blockHash": receipt["blockHash"], "final": is_final, "depth": depth}
    if receipt["status"] == "0x1":
        return fields | {"status": "final" if is_final else "included"}
    has_traces = capabilities is not None and CONTRACTS in capabilities
    reason = await _traced_reason(client, tx_hash) if has_traces else UNRECORDED  # a fixed text
    return fields | {"status": "failed", "contract": None, "reason": reason}


def _address(text: str | None) -> str | None:
    """Return a hex address in checksum spelling; None for an absent one, which is null or "0x"."""
    return None if text in (None, "0x") else checksum_address(bytes.fromhex(str(text)[2:]))


def _ethereum_fields(tx_json: Mapping[str, Any], receipt: Mapping[str, Any] | None) -> dict[str, Any]:
    """Return the fields of an Ethereum transaction. Its fee is known once a block contains it."""
    fields = {"to": _address(tx_json["to"]), "amount": str(int(tx_json["value"], 16))}
    if receipt is None:
        return fields
    gas_and_price = (("gasUsed", "effectiveGasPrice"), ("blobGasUsed", "blobGasPrice"))
    fee = sum(int(receipt[gas], 16) * int(receipt[price], 16) for gas, price in gas_and_price if gas in receipt)
    if fee < 0:  # `int` accepts "-0x1"; `tx` reports this error as a false answer
        raise ValueError("negative fee")
    return fields | {"fee": str(fee), "contract": _address(receipt["contractAddress"])}


def _custom_ledger_fields(tx_json: Mapping[str, Any]) -> dict[str, Any]:
    """Return recipient and amount on a custom ledger. The fee is omitted, since only the ledger knows it.

    A transaction to the address `ACTIONS` calls a method of the ledger, and has neither recipient nor amount.
    """
    from raclette.ledgers.kit import ACTIONS

    return {} if _address(tx_json["to"]) == checksum_address(ACTIONS) else _ethereum_fields(tx_json, None)


def _raw_fields(raw: bytes, capabilities: tuple[str, ...] | None, chain_id: int) -> dict[str, Any]:
    """Return what the bytes of a transaction in the ledger's own format prove. Raises DecodeError, Refused."""
    from raclette.ledgers.data.entry import decode_entry

    if capabilities is None:
        return {}
    if OUTPUTS in capabilities:
        return utxo_fields(raw, chain_id)
    # The remaining built-in format is a signed entry of the ledger `data`.
    return {"from": checksum_address(decode_entry(raw, chain_id).author)}


def utxo_fields(raw: bytes, chain_id: int) -> dict[str, Any]:
    """Return the fields of a `coins` transaction. Outputs to the sender are change, and no part of the amount."""
    from raclette.ledgers.coins.script import owner_of
    from raclette.ledgers.coins.transaction import decode_spend

    spend = decode_spend(raw, chain_id, names=True)  # also accept a transaction that requests a name
    outputs = [(owner_of(output.lock), output.amount) for output in spend.outputs if output.amount]
    payees = {owner for owner, _ in outputs} - {spend.owner}
    return {
        "from": checksum_address(spend.owner),
        "to": checksum_address(min(payees)) if len(payees) == 1 else None,  # the sole payee
        "amount": str(sum(amount for owner, amount in outputs if owner in payees)),
        "fee": str(spend.fee),
        "outputs": [{"to": checksum_address(owner), "amount": str(amount)} for owner, amount in outputs],
    }


async def _traced_reason(client: RpcClient, tx_hash: str) -> str:
    """Have the node trace a failed EVM transaction, and return its error: a receipt does not include that."""
    try:
        call = await client.call("debug_traceTransaction", tx_hash, {"tracer": "callTracer"})
    except RpcError as error:
        return f"not available from this node: {error}"
    return ": ".join(call[key] for key in ("error", "revertReason") if call.get(key))


async def _names(client: RpcClient, wallet: Wallet, fields: Mapping[str, Any]) -> dict[str, str]:
    """Return names by address: all of the wallet's and, if there is an amount, the node's for the parties."""
    names = {checksum_address(account.address): account.name for account in wallet.accounts()}
    lookup = names_at(client, wallet)
    with suppress(RpcError):
        for address in (fields["from"], fields["to"]) if fields["amount"] is not None else ():
            if address and address not in names and (name := await lookup.name_of(parse_address(address))):
                names[address] = name
    return names


def _display_fields(fields: Mapping[str, Any], names: Mapping[str, str], currency: Currency | None) -> dict[str, Any]:
    """Return the rows of the text output by label, without those that do not apply."""

    def party(address: str | None) -> str | None:
        return f"{address} ({names[address]})" if address and address in names else address

    def coins(wei: str | None) -> str | None:
        return wei and show_money(int(wei), currency)

    shown = {
        "hash": fields["hash"],
        "status": fields["status"],
        "reason": fields["reason"],
        "block": fields["block"] and f"{fields['block']:,}{show_depth(fields['depth'])}",
        "from": party(fields["from"]),
        "to": party(fields["to"]),
        "new contract": fields["contract"],
        "amount": coins(fields["amount"]),
        "fee": coins(fields["fee"]),
    }
    if fields["status"] in ("failed", "removed") and fields["amount"] not in (None, "0"):
        shown["amount"] += " (not transferred)"
    for number, output in enumerate(fields["outputs"] or (), 1):
        change = ", change" if output["to"] == fields["from"] else ""
        shown[f"output {number}"] = f"{coins(output['amount'])} to {party(output['to'])}{change}"
    return {name: value for name, value in shown.items() if value is not None}
