"""An account's history as single movements of coins and tokens, for commands, exports and the explorer."""

from collections.abc import AsyncIterator, Iterator
from typing import Any, NamedTuple

from raclette.chain.address_index import HOLDER, MET, SENT, Place
from raclette.chain.transaction import EthereumTransaction
from raclette.ledgers import capabilities_of
from raclette.ledgers.evm.tokens import transfer_in
from raclette.ledgers.traits import CONTRACTS, PAYMENTS
from raclette.primitives.keys import checksum_address
from raclette.rpc.block_earnings import Earning, earnings_of
from raclette.rpc.index_queries import IndexHit, find, short_receipt
from raclette.rpc.render import hex_data
from raclette.rpc.table import Context
from raclette.store.spreadsheets import note_entry

FEE = "fee"
_DIRECTIONS = {(True, True): "self", (True, False): "out", (False, True): "in", (False, False): None}
_PRICES = (("gasUsed", "effectiveGasPrice"), ("blobGasUsed", "blobGasPrice"))


class Movement(NamedTuple):
    """An amount of wei, or of the smallest units of `token`. A block's payments have no `sender`."""

    kind: str
    sender: bytes | None
    receiver: bytes | None
    amount: int
    token: bytes | None = None
    token_id: int | None = None


async def events_of(
    context: Context, address: bytes, end: Place, *, once: bool = False
) -> AsyncIterator[IndexHit | Earning]:
    """Yield the account's transactions, token logs and earnings before `end`, newest first. `once` is as for `find`."""
    earnings = earnings_of(context, address, end)
    earning = await anext(earnings, None)
    async for hit in find(context, (SENT, MET, HOLDER), address, end=end, once=once):
        while earning is not None and earning.place > hit.place:
            yield earning
            earning = await anext(earnings, None)
        yield hit
    while earning is not None:
        yield earning
        earning = await anext(earnings, None)


def movements_of(
    context: Context, event: IndexHit | Earning, address: bytes, *, all_logs: bool = False
) -> Iterator[Movement]:
    """Return the movements from or to `address` at a place of the index, or with `all_logs` in its transaction."""
    if isinstance(event, Earning):
        paid = (("fee-income", event.fees), ("reward", event.reward))
        return (Movement(kind, None, address, amount) for kind, amount in paid if amount)
    logs = range(len(event.receipt.logs) or 1) if all_logs else (event.place.log,)
    found = (one for log in logs for one in _movements(context, event._replace(place=event.place._replace(log=log))))
    return (one for one in found if address in (one.sender, one.receiver))


def entries_of(context: Context, hit: IndexHit | Earning, address: bytes) -> Iterator[dict[str, Any]]:
    """Yield the account's movements at a place of the index, last first; a transaction has at least one entry."""
    found = list(movements_of(context, hit, address))
    if isinstance(hit, Earning):
        header, transaction, succeeded = hit.header, None, True
        if hit.reward is None:
            note = f"The reward of block {header.number} is not listed: the node lacks the blocks that decide it."
            yield note_entry(note, header.number, header.timestamp)
    else:
        header, transaction, succeeded = hit.block.header, hex_data(hit.transaction.hash), hit.receipt.succeeded
        found = found or [Movement("other", hit.transaction.sender, None, 0)]
    for one in reversed(found):
        yield {
            "time": header.timestamp,
            "block": header.number,
            "final": header.number <= context.view.finalized.number,
            "transaction": transaction,
            "succeeded": succeeded,
            "kind": one.kind,
            "direction": _DIRECTIONS[one.sender == address, one.receiver == address],
            "from": one.sender and checksum_address(one.sender),
            "to": one.receiver and checksum_address(one.receiver),
            "amount": str(one.amount),
            "token": one.token and checksum_address(one.token),
            "tokenId": None if one.token_id is None else str(one.token_id),
        }


def notes_of(context: Context) -> Iterator[dict[str, Any]]:
    """Yield an entry for each reason why this node's histories may be incomplete."""
    first = context.view.genesis
    if first.number:
        note = f"This history begins after block {first.number}: the node lacks earlier transactions."
        yield note_entry(note, first.number, first.timestamp)
    if (kept := context.view.first) and (header := context.view.canonical(kept)) is not None:
        note = f"This history begins with block {kept}: the node has pruned earlier transactions."
        if CONTRACTS in capabilities_of(context.view.ledger):  # a snapshot has no moves
            note += " Transfers by contracts in that block may be missing."
        yield note_entry(note, kept, header.timestamp)
    if (horizon := context.horizon()).note:
        yield note_entry(horizon.note, horizon.head, context.view.head.timestamp) | {"horizon": horizon.to_json()}


def _movements(context: Context, hit: IndexHit) -> Iterator[Movement]:
    if not hit.place.log and PAYMENTS in capabilities_of(context.view.ledger):
        yield from _coins(hit)
    if hit.receipt.logs and (transfer := transfer_in(hit.log)) is not None:
        for token_id, amount in transfer.parts:
            yield Movement("token", transfer.sender, transfer.receiver, amount, hit.log.address, token_id)


def _coins(hit: IndexHit) -> Iterator[Movement]:
    sender, detail = hit.transaction.sender, hit.transaction.detail
    if isinstance(detail, EthereumTransaction):
        receipt = short_receipt(hit)
        receiver = detail.to or bytes.fromhex(receipt["contractAddress"][2:])
        yield Movement("payment", sender, receiver, detail.value if hit.receipt.succeeded else 0)
        yield from (Movement("internal", *move[1:]) for move in hit.receipt.moves if move.value)
        fee = sum(int(receipt[gas], 16) * int(receipt[price], 16) for gas, price in _PRICES if gas in receipt)
        yield Movement(FEE, sender, None, fee)
    else:
        yield from _outputs(sender, detail)


def _outputs(sender: bytes, detail: object) -> Iterator[Movement]:
    # Chains with accounts do not load the ledger `coins`.
    from raclette.ledgers.coins.script import owner_of
    from raclette.ledgers.coins.transaction import Spend

    if isinstance(detail, Spend):
        # The first input's owner pays all outputs and the fee, so the other owners' inputs go to it.
        inputs = ((owner_of(coin.output.lock), coin.output.amount) for coin in detail.coins)
        yield from (Movement("input", owner, sender, amount) for owner, amount in inputs if owner != sender)
        outputs = ((owner_of(output.lock), output.amount) for output in detail.outputs if output.amount)
        yield from (Movement("payment", sender, owner, amount) for owner, amount in outputs)
        yield Movement(FEE, sender, None, detail.fee)
