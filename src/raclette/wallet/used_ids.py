"""The answer to a command whose `--id` has a record with other contents or another account.

A recovery gives a member another address, so the same words may have become another request.
"""

from dataclasses import replace
from typing import Any

from raclette.ledgers.traits import TREASURY
from raclette.primitives.currency import show_money
from raclette.primitives.errors import Refused
from raclette.primitives.keys import checksum_address, parse_address
from raclette.wallet import operations
from raclette.wallet.client import RpcClient
from raclette.wallet.currency import currency_of
from raclette.wallet.pruned_nodes import first_block, unless_pruned
from raclette.wallet.send_records import IdTaken, Request
from raclette.wallet.sending import in_block
from raclette.wallet.signed_payments import payments_in
from raclette.wallet.treasury import successors_of

_BY_HASH = "eth_getTransactionByHash"
# Transactions of a record that a refusal describes.
SHOWN_MAX = 3


async def sent_before(client: RpcClient, request: Request, taken: IdTaken, steps: int) -> list[dict[str, Any]]:
    """Return the record's outcomes if it has carried out the request before a recovery; else raise Refused."""
    sent = list(taken.transactions.values())
    outcomes = [await in_block(client, one) for one in sent]
    succeeded = [one for one in outcomes if one is not None and one["succeeded"]]
    if len(succeeded) == len(sent) == steps and await _is_same_by_recovery(client, request, taken):
        return succeeded
    told = [await _describe(client, one["hash"], found) for one, found in zip(sent[:SHOWN_MAX], outcomes, strict=False)]
    more = f"; and {len(sent) - SHOWN_MAX:,} more" if len(sent) > SHOWN_MAX else ""
    said = f"{taken}. That command has sent {'; '.join(told)}{more}"
    raise Refused(taken.reason, f"{said}. Nothing was sent now; another --id would send a further transaction")


async def _is_same_by_recovery(client: RpcClient, request: Request, taken: IdTaken) -> bool:
    """Return whether the request equals the recorded one with its payer's and payee's addresses of that time."""
    if TREASURY not in await operations.capabilities_of(client):
        return False
    sent = await client.call(_BY_HASH, next(iter(taken.transactions.values()))["hash"])
    if sent is None or not sent.get("to"):
        return False
    payer, payee = parse_address(sent["from"]), parse_address(sent["to"])
    if request.account not in (payer, *await successors_of(client, payer)):
        return False
    later = await successors_of(client, payee)
    contents = tuple(payee if part in later else part for part in request.contents)
    return replace(request, account=payer, contents=contents).digest == taken.request


async def _describe(client: RpcClient, transaction_hash: str, outcome: dict[str, Any] | None) -> str:
    sent = await client.call(_BY_HASH, transaction_hash)
    if sent is None:
        pruned = unless_pruned(await first_block(client))
        return f"{transaction_hash}, which this node lacks and which may have been paid{pruned}"
    currency = await currency_of(client)
    payments = await payments_in(client, sent, _BY_HASH)
    paid = ", ".join(f"{show_money(wei, currency)} to {checksum_address(payee)}" for _, payee, wei in payments)
    if outcome is None:
        return f"{transaction_hash}, which is pending" + (f" and will pay {paid}" if paid else "")
    if not outcome["succeeded"]:
        return f"{transaction_hash}, which failed in block {outcome['block']:,}"
    return f"{transaction_hash}, which {f'has paid {paid}' if paid else 'succeeded'} in block {outcome['block']:,}"
