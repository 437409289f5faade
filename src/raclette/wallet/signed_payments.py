"""The payments that a signed transaction makes, whatever its ledger's format."""

from collections.abc import Mapping
from typing import Any, NamedTuple

from raclette.ledgers.traits import OUTPUTS
from raclette.primitives.errors import DecodeError, Refused
from raclette.primitives.keys import parse_address
from raclette.wallet import operations
from raclette.wallet.client import RpcClient
from raclette.wallet.rpc_errors import RpcError, Unreachable, refusing_malformed
from raclette.wallet.verification import read_bytes


class PaidFee(NamedTuple):
    """A transaction's fee in wei. Unless it `is_exact`, the transaction is pending, and may pay less."""

    wei: int
    is_exact: bool


async def fee_paid(client: RpcClient, transaction_hash: str) -> PaidFee | None:
    """Return the fee of a payment; None if the node does not tell it."""
    from raclette.ledgers.coins.transaction import decode_spend

    try:
        sent = await client.call("eth_getTransactionByHash", transaction_hash)
        if sent is not None and "input" not in sent:  # a UTXO payment leaves the same fee in any block
            spend = decode_spend(read_bytes(sent["raw"]), await operations.chain_id(client), names=True)
            return PaidFee(spend.fee, is_exact=True)
        if receipt := await client.call("eth_getTransactionReceipt", transaction_hash):
            return PaidFee(int(receipt["gasUsed"], 16) * int(receipt["effectiveGasPrice"], 16), is_exact=True)
    except RpcError, Unreachable:  # the payment is sent, so its command must not fail now
        return None
    return None if sent is None else PaidFee(int(sent["gas"], 16) * int(sent["gasPrice"], 16), is_exact=False)


async def payments_in(client: RpcClient, sent: Mapping[str, Any], method: str) -> list[tuple[bytes, bytes, int]]:
    """Return (payer, payee, wei) for each payment in the transaction `sent`, except change back to the payer.

    `sent` is a node's JSON. `method` is the RPC method that returned it, for error messages.
    """
    from raclette.ledgers.coins.script import owner_of
    from raclette.ledgers.coins.transaction import decode_spend

    if "input" in sent:  # an Ethereum transaction
        wei = int(sent["value"], 16)
        return [(parse_address(sent["from"]), parse_address(sent["to"]), wei)] if sent["to"] and wei else []
    # The only other format with payments is that of a UTXO ledger.
    if OUTPUTS not in await operations.capabilities_of(client):
        return []
    with refusing_malformed(method, DecodeError, Refused):
        spend = decode_spend(read_bytes(sent["raw"]), await operations.chain_id(client), names=True)
    paid = ((owner_of(output.lock), output.amount) for output in spend.outputs if output.amount)
    return [(spend.owner, payee, wei) for payee, wei in paid if payee != spend.owner]
