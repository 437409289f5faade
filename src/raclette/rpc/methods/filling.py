"""`eth_fillTransaction`: defaults for the missing fields of an unsigned transaction."""

from collections.abc import Mapping
from typing import Any

from raclette.chain.ledger import Transaction
from raclette.chain.transaction import EthereumTransaction, encode_transaction
from raclette.primitives.hashing import keccak256
from raclette.rpc.errors import server_error
from raclette.rpc.lookup import require_accounts
from raclette.rpc.methods.calls import estimate_gas
from raclette.rpc.methods.fees import fees_with_defaults
from raclette.rpc.parameter_types import CALL, NEXT
from raclette.rpc.read_only_calls import unsigned_transaction
from raclette.rpc.render import hex_data, transaction_json
from raclette.rpc.table import Context, MethodTable, Parameter, Reads

# Fields that only signed or included transactions have.
_OMITTED_FIELDS = ("blockHash", "blockNumber", "blockTimestamp", "transactionIndex", "hash", "v", "r", "s", "yParity")


async def fill(context: Context, fields: Mapping[str, Any]) -> dict[str, Any]:
    """Fill in missing nonce, gas and fees. Returns `tx` to sign, and `raw`, its bytes with an empty signature."""
    unsigned = await _with_defaults(context, fields)
    raw = encode_transaction(unsigned)
    sender = fields.get("from", bytes(20))
    # `transaction_json` needs the ledger's `Transaction` record. Its fee (0) and empty conflicts are placeholders.
    rendered = transaction_json(Transaction(raw, keccak256(raw), sender, unsigned.nonce, 0, unsigned.gas, (), unsigned))
    return {
        "raw": hex_data(raw),
        "tx": {name: value for name, value in rendered.items() if name not in _OMITTED_FIELDS},
    }


async def _with_defaults(context: Context, fields: Mapping[str, Any]) -> EthereumTransaction:
    view = context.view
    require_accounts(view)
    if fields.get("chainId", view.chain_id) != view.chain_id:
        raise server_error(f"chainId does not match node's (have={fields['chainId']}, want={view.chain_id})")
    if fields.get("to") is None and not fields.get("input"):
        raise server_error("contract creation without any data provided")
    tip, max_fee = fees_with_defaults(view, fields)
    gas = fields.get("gas")
    if gas is None:
        gas = int(await estimate_gas(context, fields, NEXT, accounts={}, block={}), 16)
    nonce = fields["nonce"] if "nonce" in fields else view.next_nonce(fields.get("from", bytes(20)))
    return unsigned_transaction(fields, nonce, gas, view.chain_id)._replace(max_priority_fee=tip, max_fee=max_fee)


def register(table: MethodTable) -> None:
    """Add this file's methods."""
    table.add("eth_fillTransaction", Reads.NODE, Parameter("transaction", CALL), returns="object")(fill)
