"""An account's history as single movements of coins and tokens, for commands, exports and the explorer.

The history is read from the address index (`chain.address_index`), in three steps:

- `events_of` finds the *events*: transactions and logs that mention the account, and blocks that pay it.
- `movements_of` turns an event into *movements*: single transfers, such as a payment and its fee.
- `entries_of` renders an event's movements as *entries*, the JSON rows of a history.

A `Place` locates an event by block number, position in the block, and log index within the transaction.
"""

from collections.abc import AsyncIterator, Iterator
from typing import Any, NamedTuple

from raclette.chain.address_index import HOLDER, MET, SENT, Place
from raclette.chain.transaction import EthereumTransaction
from raclette.ledgers import capabilities_of
from raclette.ledgers.evm.tokens import decode_token_transfer
from raclette.ledgers.traits import CONTRACTS, PAYMENTS
from raclette.primitives.keys import checksum_address
from raclette.rpc.block_earnings import Earning, earnings_of
from raclette.rpc.index_queries import IndexHit, find, short_receipt
from raclette.rpc.render import hex_data
from raclette.rpc.table import Context
from raclette.store.spreadsheets import note_entry

FEE = "fee"
# The key is (the account is the sender, the account is the receiver).
_DIRECTIONS = {(True, True): "self", (True, False): "out", (False, True): "in", (False, False): None}
# The (gas, price per gas) fields of a JSON receipt whose products add up to the fee.
_FEE_FIELDS = (("gasUsed", "effectiveGasPrice"), ("blobGasUsed", "blobGasPrice"))


class Movement(NamedTuple):
    """A transfer of `amount` wei, or of that many smallest units of the token at the address `token`.

    Rewards and fee income have no `sender`, and a paid fee has no `receiver`.
    """

    kind: str
    sender: bytes | None
    receiver: bytes | None
    amount: int
    token: bytes | None = None
    token_id: int | None = None


async def events_of(
    context: Context, address: bytes, end: Place, *, once: bool = False
) -> AsyncIterator[IndexHit | Earning]:
    """Yield the account's transactions, token logs and earnings before `end`, merged newest first.

    With `once`, a transaction is yielded only once, even if several of its logs mention the account.
    """
    earnings = earnings_of(context, address, end)
    earning = await anext(earnings, None)
    # SENT: the account sent the transaction. MET: it is otherwise involved. HOLDER: it sent or received a token.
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
    """Return the event's movements from or to `address`; with `all_logs`, those of its whole transaction."""
    if isinstance(event, Earning):
        paid = (("fee-income", event.fees), ("reward", event.reward))
        return (Movement(kind, None, address, amount) for kind, amount in paid if amount)
    # Index 0 also stands for the transaction's coin movements, so it is needed even without logs.
    log_indexes = range(len(event.receipt.logs) or 1) if all_logs else (event.place.log,)
    movements = (
        movement
        for index in log_indexes
        for movement in _movements(context, event._replace(place=event.place._replace(log=index)))
    )
    return (movement for movement in movements if address in (movement.sender, movement.receiver))


def entries_of(context: Context, event: IndexHit | Earning, address: bytes) -> Iterator[dict[str, Any]]:
    """Yield a JSON row for each of the account's movements in an event, last first. A transaction has at least one."""
    movements = list(movements_of(context, event, address))
    if isinstance(event, Earning):
        header, transaction, succeeded = event.header, None, True
        if event.reward is None:
            note = f"The reward of block {header.number} is not listed: the node lacks the blocks that decide it."
            yield note_entry(note, header.number, header.timestamp)
    else:
        header, transaction, succeeded = event.block.header, hex_data(event.transaction.hash), event.receipt.succeeded
        movements = movements or [Movement("other", event.transaction.sender, None, 0)]
    for movement in reversed(movements):
        yield {
            "time": header.timestamp,
            "block": header.number,
            "final": header.number <= context.view.finalized.number,
            "transaction": transaction,
            "succeeded": succeeded,
            "kind": movement.kind,
            "direction": _DIRECTIONS[movement.sender == address, movement.receiver == address],
            "from": movement.sender and checksum_address(movement.sender),
            "to": movement.receiver and checksum_address(movement.receiver),
            "amount": str(movement.amount),
            "token": movement.token and checksum_address(movement.token),
            "tokenId": None if movement.token_id is None else str(movement.token_id),
        }


def notes_of(context: Context) -> Iterator[dict[str, Any]]:
    """Yield an entry for each reason why this node's histories may be incomplete."""
    yield from missing_past_of(context)
    if (horizon := context.horizon()).note:  # the node may lack later blocks
        yield note_entry(horizon.note, horizon.head, context.view.head.timestamp) | {"horizon": horizon.to_json()}


def missing_past_of(context: Context) -> Iterator[dict[str, Any]]:
    """Yield an entry for each reason why this node's histories may lack early transactions."""
    # The genesis block has a number above 0 if this chain was forked from another one.
    genesis = context.view.genesis
    if genesis.number:
        note = f"This history begins after block {genesis.number}: the node lacks earlier transactions."
        yield note_entry(note, genesis.number, genesis.timestamp)
    if (first_kept := context.view.first) and (header := context.view.canonical(first_kept)) is not None:
        note = f"This history begins with block {first_kept}: the node has pruned earlier transactions."
        if CONTRACTS in capabilities_of(context.view.ledger):  # snapshots do not record transfers by contracts
            note += " Transfers by contracts in that block may be missing."
        yield note_entry(note, first_kept, header.timestamp)


def _movements(context: Context, hit: IndexHit) -> Iterator[Movement]:
    """Yield the token transfers of the hit's log. Log index 0 also stands for the transaction's coin movements."""
    if not hit.place.log and PAYMENTS in capabilities_of(context.view.ledger):
        yield from _coin_movements(hit)
    if hit.receipt.logs and (transfer := decode_token_transfer(hit.log)) is not None:
        for token_id, amount in transfer.parts:
            yield Movement("token", transfer.sender, transfer.receiver, amount, hit.log.address, token_id)


def _coin_movements(hit: IndexHit) -> Iterator[Movement]:
    """Yield a transaction's movements of coins: its payment, transfers by contracts, and its fee."""
    sender, detail = hit.transaction.sender, hit.transaction.detail
    if isinstance(detail, EthereumTransaction):
        receipt = short_receipt(hit)
        receiver = detail.to or bytes.fromhex(receipt["contractAddress"][2:])
        yield Movement("payment", sender, receiver, detail.value if hit.receipt.succeeded else 0)
        # `moves` are the transfers by contracts, each as (kind, sender, receiver, value).
        yield from (Movement("internal", *move[1:]) for move in hit.receipt.moves if move.value)
        fee = sum(int(receipt[gas], 16) * int(receipt[price], 16) for gas, price in _FEE_FIELDS if gas in receipt)
        yield Movement(FEE, sender, None, fee)
    else:
        yield from _utxo_movements(sender, detail)


def _utxo_movements(sender: bytes, detail: object) -> Iterator[Movement]:
    """Yield the movements of a transaction of the UTXO ledger `coins`; nothing for any other kind of `detail`."""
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
