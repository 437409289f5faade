"""Handles a command whose `--id` (an idempotency key) was already used for a different request.

Usually the command is refused, with a description of what the earlier one sent. The exception is a *recovery*, which
moves a community member to a new address, its *successor*. The same command line then resolves to other addresses, but
still counts as a retry.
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
from raclette.wallet.pruned_nodes import first_block, pruning_note
from raclette.wallet.send_records import IdTaken, Request
from raclette.wallet.sending import in_block
from raclette.wallet.signed_payments import payments_in
from raclette.wallet.treasury import successors_of

_BY_HASH = "eth_getTransactionByHash"
# Transactions of a record that a refusal describes.
SHOWN_MAX = 3


async def sent_before(client: RpcClient, request: Request, taken: IdTaken, steps: int) -> list[dict[str, Any]]:
    """Return the earlier command's results if it has succeeded and differs from `request` only by a recovery.

    `steps` is the number of transactions that the command needs. In all other cases, raise Refused.
    """
    sent = list(taken.transactions.values())
    outcomes = [await in_block(client, one) for one in sent]
    succeeded = [one for one in outcomes if one is not None and one["succeeded"]]
    if len(succeeded) == len(sent) == steps and await _is_same_by_recovery(client, request, taken):
        return succeeded
    descriptions = [
        await _describe(client, one["hash"], outcome) for one, outcome in zip(sent[:SHOWN_MAX], outcomes, strict=False)
    ]
    more = f"; and {len(sent) - SHOWN_MAX:,} more" if len(sent) > SHOWN_MAX else ""
    message = f"{taken}. That command has sent {'; '.join(descriptions)}{more}"
    raise Refused(
        taken.reason, f"{message}. Nothing was sent now; use another --id only if you want to send one more transaction"
    )


async def _is_same_by_recovery(client: RpcClient, request: Request, taken: IdTaken) -> bool:
    """Return whether the request equals the recorded one once payer and payee get their earlier addresses back."""
    if TREASURY not in await operations.capabilities_of(client):
        return False
    sent = await client.call(_BY_HASH, next(iter(taken.transactions.values()))["hash"])
    if sent is None or not sent.get("to"):
        return False
    payer, payee = parse_address(sent["from"]), parse_address(sent["to"])
    if request.account not in (payer, *await successors_of(client, payer)):
        return False
    payee_successors = await successors_of(client, payee)
    contents = tuple(payee if part in payee_successors else part for part in request.contents)
    return replace(request, account=payer, contents=contents).digest == taken.request


async def _describe(client: RpcClient, transaction_hash: str, outcome: dict[str, Any] | None) -> str:
    sent = await client.call(_BY_HASH, transaction_hash)
    if sent is None:
        pruned = pruning_note(await first_block(client))
        return f"{transaction_hash}, which this node lacks and which may have been paid{pruned}"
    currency = await currency_of(client)
    payments = await payments_in(client, sent, _BY_HASH)
    paid = ", ".join(f"{show_money(wei, currency)} to {checksum_address(payee)}" for _, payee, wei in payments)
    if outcome is None:
        return f"{transaction_hash}, which is pending" + (f" and will pay {paid}" if paid else "")
    if not outcome["succeeded"]:
        return f"{transaction_hash}, which failed in block {outcome['block']:,}"
    return f"{transaction_hash}, which {f'has paid {paid}' if paid else 'succeeded'} in block {outcome['block']:,}"
