"""An account's history as single movements of coins and tokens, for exports."""

from collections.abc import Iterator
from typing import Any, NamedTuple

from raclette.chain.transaction import EthereumTransaction
from raclette.ledgers import capabilities_of
from raclette.ledgers.evm.tokens import transfer_in
from raclette.ledgers.traits import CONTRACTS, PAYMENTS
from raclette.primitives.keys import checksum_address
from raclette.rpc.index_queries import IndexHit, short_receipt
from raclette.rpc.render import hex_data
from raclette.rpc.table import Context
from raclette.store.spreadsheets import note_entry

_DIRECTIONS = {(True, True): "self", (True, False): "out", (False, True): "in", (False, False): None}
_PRICES = (("gasUsed", "effectiveGasPrice"), ("blobGasUsed", "blobGasPrice"))


class Movement(NamedTuple):
    """An amount of wei, or of the smallest units of `token`."""

    kind: str
    sender: bytes
    receiver: bytes | None
    amount: int
    token: bytes | None = None
    token_id: int | None = None


def entries_of(context: Context, hit: IndexHit, address: bytes) -> Iterator[dict[str, Any]]:
    """Return the movements from or to `address` at a place of the index, last first; without any, one empty entry."""
    found = [one for one in _movements(context, hit) if address in (one.sender, one.receiver)]
    about = {
        "time": hit.block.header.timestamp,
        "block": hit.block.number,
        "final": hit.block.number <= context.view.finalized.number,
        "transaction": hex_data(hit.transaction.hash),
        "succeeded": hit.receipt.succeeded,
    }
    return (
        {
            **about,
            "kind": one.kind,
            "direction": _DIRECTIONS[one.sender == address, one.receiver == address],
            "from": checksum_address(one.sender),
            "to": one.receiver and checksum_address(one.receiver),
            "amount": str(one.amount),
            "token": one.token and checksum_address(one.token),
            "tokenId": None if one.token_id is None else str(one.token_id),
        }
        for one in reversed(found or [Movement("other", hit.transaction.sender, None, 0)])
    )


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
        yield Movement("fee", sender, None, fee)
    else:
        yield from _outputs(sender, detail)


def _outputs(sender: bytes, detail: object) -> Iterator[Movement]:
    # Chains with accounts do not load the ledger `coins`.
    from raclette.ledgers.coins.script import owner_of
    from raclette.ledgers.coins.transaction import Spend

    if isinstance(detail, Spend):
        outputs = ((owner_of(output.lock), output.amount) for output in detail.outputs if output.amount)
        yield from (Movement("payment", sender, owner, amount) for owner, amount in outputs)
        yield Movement("fee", sender, None, detail.fee)
