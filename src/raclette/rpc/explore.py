"""What the index of mentions finds: an account's transactions, tokens that change hands, who has made a contract.

Rows are hints (`raclette.chain.address_index`): each is looked after here, and passed over if it leads nowhere.
"""

import asyncio
import time
from collections.abc import AsyncIterator, Sequence
from typing import Any, NamedTuple, Protocol, runtime_checkable

from raclette.chain.address_index import END, START, Mention, Place, places, teller_of
from raclette.chain.block import Block
from raclette.chain.indexing import Index
from raclette.chain.ledger import Transaction
from raclette.chain.receipt import Log, Receipt
from raclette.ledgers.evm.tokens import transfer_in
from raclette.rpc.errors import server_error
from raclette.rpc.render import gas_used, hex_data, log_json, receipt_json
from raclette.rpc.state_snapshots import LongMemory
from raclette.rpc.table import Context
from raclette.store.contract import Reader

# Blocks that an index may lack when somebody asks: it gets them at once. More are for when the node has time.
BEHIND_MAX = 100
# Seconds for which a question waits, where the index is made only for those who ask.
CATCH_UP_S = 10.0


@runtime_checkable
class Indexed(Protocol):
    """A host that keeps the index, or could."""

    @property
    def index(self) -> Index | None: ...


class Found(NamedTuple):
    """A transaction that mentions whom somebody looks for, in a log perhaps."""

    block: Block
    place: Place
    transaction: Transaction
    receipts: Sequence[Receipt]

    @property
    def receipt(self) -> Receipt:
        """The transaction's own."""
        return self.receipts[self.place.position]

    @property
    def logs_before(self) -> int:
        """Logs of the block's transactions before it."""
        return sum(len(receipt.logs) for receipt in self.receipts[: self.place.position])

    @property
    def log(self) -> Log:
        """The one that mentions."""
        return self.receipt.logs[self.place.log]


async def up_to_date(context: Context) -> Reader:
    """The table, with all blocks that there are now. Raises RpcError if there is no index, or not yet."""
    backend: Any = context.backend
    index = backend.index if isinstance(backend, Indexed) else None
    if index is None:
        raise server_error("this node keeps no index of who has to do with what: node.toml, [node], index = true")
    until, head = time.monotonic() + CATCH_UP_S, context.view.head.number
    while (reached := index.reached) < head and index.turn():
        if time.monotonic() > until or (head - reached > BEHIND_MAX and not index.on_demand):
            raise server_error(f"the index is still being made: it has {reached + 1} of {head + 1} blocks")
        await asyncio.sleep(0)
    return index.reader


async def find(
    context: Context,
    kinds: Sequence[int],
    whom: bytes,
    first: Place = START,
    end: Place = END,
    *,
    newest: bool = True,
) -> AsyncIterator[Found]:
    """Transactions from `first` on and before `end` that mention somebody so, the newest first or last."""
    view, tell = context.view, teller_of(context.view.ledger)
    decode = view.decode if isinstance(view, LongMemory) else view.ledger.decode
    block, receipts = None, tuple[Receipt, ...]()
    for place in places(await up_to_date(context), kinds, whom, first, end, newest=newest):
        await asyncio.sleep(0)
        header = view.canonical(place.number)
        if header is not None and (block is None or block.hash != header.hash):
            block = view.block(header.hash)
            receipts = () if block is None else await context.lookup.receipts(view, block)
        if header is None or block is None or place.position >= len(receipts):
            continue
        transaction = decode(block.transactions[place.position])
        mentions = tell(transaction, receipts[place.position])
        if any(Mention(kind, whom, place.log) in mentions for kind in kinds):
            yield Found(block, place, transaction, receipts)


async def first_of(found: AsyncIterator[Found]) -> Found | None:
    """The first, if there is any."""
    async for one in found:
        return one
    return None


def full_receipt(found: Found, *, logs: bool = True) -> dict[str, Any]:
    """The receipt, and when that was."""
    block, (_, index, _), transaction, receipts = found
    numbered = enumerate(found.receipt.logs, found.logs_before)
    shown = [log_json(log, place, block, index) for place, log in numbered] if logs else None
    receipt = receipt_json(transaction, found.receipt, block.header, index, gas_used(receipts, index), shown)
    return {**receipt, "timestamp": block.header.timestamp}


def short_receipt(found: Found) -> dict[str, Any]:
    """The same without its logs, which lists do not show."""
    return {**full_receipt(found, logs=False), "logsBloom": None}


def transfers_json(found: Found) -> list[dict[str, Any]]:
    """Tokens that change hands by the log: one entry for each id."""
    transfer = transfer_in(found.log)
    if transfer is None:
        return []
    about = {
        "token": hex_data(found.log.address),
        "standard": f"ERC-{transfer.standard}",
        "from": hex_data(transfer.sender),
        "to": hex_data(transfer.receiver),
        "transactionHash": hex_data(found.transaction.hash),
        "blockNumber": hex(found.block.number),
        "blockTimestamp": hex(found.block.header.timestamp),
        "logIndex": hex(found.logs_before + found.place.log),
    }
    return [
        {**about, "id": None if token_id is None else hex(token_id), "value": hex(amount)}
        for token_id, amount in transfer.parts
    ]
