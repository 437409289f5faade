"""Queries of the address index: an account's transactions, token transfers and contract creations.

Index rows are only hints (`raclette.chain.address_index`): each is verified against the chain, and skipped if stale.
"""

import asyncio
import time
from collections.abc import AsyncIterator, Iterable, Sequence
from heapq import heapreplace
from typing import Any, NamedTuple, Protocol, runtime_checkable

from raclette.chain.address_index import END, MET, SENT, START, Mention, Place, mention_finder, places
from raclette.chain.block import Block
from raclette.chain.indexing import Index
from raclette.chain.ledger import OptionalMembers, Transaction, optional_members
from raclette.chain.receipt import Log, Receipt
from raclette.ledgers.evm.tokens import transfer_in
from raclette.rpc.errors import server_error
from raclette.rpc.render import gas_used, hex_data, log_json, receipt_json
from raclette.rpc.state_snapshots import SnapshotView
from raclette.rpc.table import Context
from raclette.store.contract import Reader

# Missing blocks that a request indexes itself; a longer backlog is left to the node's background work.
BEHIND_MAX = 100
# Seconds that a request waits for an index that is built on demand.
CATCH_UP_S = 10.0


@runtime_checkable
class Indexed(Protocol):
    """A host that keeps the index, or could."""

    @property
    def index(self) -> Index | None: ...


class IndexHit(NamedTuple):
    """A transaction, and possibly one of its logs, that mentions the searched address."""

    block: Block
    place: Place
    transaction: Transaction
    receipts: Sequence[Receipt]

    @property
    def receipt(self) -> Receipt:
        """The transaction's receipt."""
        return self.receipts[self.place.position]

    @property
    def logs_before(self) -> int:
        """Number of logs of the block's earlier transactions."""
        return sum(len(receipt.logs) for receipt in self.receipts[: self.place.position])

    @property
    def log(self) -> Log:
        """The log that mentions the address."""
        return self.receipt.logs[self.place.log]


def index_of(context: Context) -> Index | None:
    """Return the host's address index, or None if it keeps none."""
    backend: Any = context.backend
    return backend.index if isinstance(backend, Indexed) else None


def knows_receivers(context: Context) -> bool:
    """Return whether `find` can answer at once, and with the transactions that an account has received."""
    index, view = index_of(context), context.view
    is_level = index is not None and view.head.number - index.reached <= BEHIND_MAX
    return is_level and optional_members(view.ledger).mentions is not OptionalMembers().mentions


async def blocks_mentioning(reader: Reader, addresses: Iterable[bytes], first: int, last: int) -> AsyncIterator[int]:
    """Yield in order the numbers from `first` to `last` of the indexed blocks that may involve one of the addresses."""

    def next_block(address: bytes, start: int) -> int:
        # A seek per block: a busy address has a row for each transaction, and no iterator stays open between turns.
        found = places(reader, (SENT, MET), address, Place(start, 0), Place(last + 1, 0), newest=False)
        return next(found, END).number

    # Each address with its next block; the first turn of each only seeks.
    heap, previous = sorted((first - 1, address) for address in addresses), first - 1
    while heap and heap[0][0] <= last:
        number, address = heap[0]
        if number > previous:
            previous = number
            yield number
        else:
            await asyncio.sleep(0)
        heapreplace(heap, (next_block(address, number + 1), address))


async def up_to_date(context: Context) -> Reader:
    """Index up to the head and return the reader. Raises RpcError if the index is disabled or far behind."""
    index = index_of(context)
    if index is None:
        raise server_error("this node has no address index: set index = true under [node] in node.toml")
    until, head = time.monotonic() + CATCH_UP_S, context.view.head.number
    while (reached := index.reached) < head and index.turn():
        if time.monotonic() > until or (head - reached > BEHIND_MAX and not index.on_demand):
            raise server_error(f"the index is still being built: it has {reached + 1} of {head + 1} blocks")
        await asyncio.sleep(0)
    return index.reader


async def find(
    context: Context,
    kinds: Sequence[int],
    address: bytes,
    first: Place = START,
    end: Place = END,
    *,
    newest: bool = True,
    once: bool = False,
) -> AsyncIterator[IndexHit]:
    """Yield the transactions from `first` to before `end` that mention `address` in one of the `kinds`.

    With `once`, a transaction is yielded only for the first of its logs that is found.
    Only kept blocks are searched: an answer must say so, with `first_block` or Pruned.
    """
    view, tell = context.view, mention_finder(context.view.ledger)
    decode = view.decode if isinstance(view, SnapshotView) else view.ledger.decode
    block, receipts = None, tuple[Receipt, ...]()
    reader, last = await up_to_date(context), None
    for place in places(reader, kinds, address, max(first, Place(view.first, 0)), end, newest=newest):
        await asyncio.sleep(0)
        if place.number < view.first or (once and place[:2] == last):  # pruned meanwhile, or yielded
            continue
        header = view.canonical(place.number)
        if header is not None and (block is None or block.hash != header.hash):
            block = view.block(header.hash)
            receipts = () if block is None else await context.lookup.receipts(view, block)
        if header is None or block is None or place.position >= len(receipts):
            continue
        transaction = decode(block.transactions[place.position])
        mentions = tell(transaction, receipts[place.position])
        if any(Mention(kind, address, place.log) in mentions for kind in kinds):
            last = place[:2]
            yield IndexHit(block, place, transaction, receipts)


def first_block(context: Context) -> dict[str, int]:
    """Return the member that marks an answer from the index as lacking the blocks below `first`; none if it has all."""
    forked_at = context.view.genesis.number
    first = max(context.view.first, forked_at + 1 if forked_at else 0)
    return {"first": first} if first else {}


async def first_of(found: AsyncIterator[IndexHit]) -> IndexHit | None:
    """Return the first item, or None."""
    async for one in found:
        return one
    return None


def full_receipt(found: IndexHit, *, logs: bool = True) -> dict[str, Any]:
    """Render the receipt with its block's timestamp."""
    block, (_, index, _), transaction, receipts = found
    numbered = enumerate(found.receipt.logs, found.logs_before)
    shown = [log_json(log, place, block, index) for place, log in numbered] if logs else None
    receipt = receipt_json(transaction, found.receipt, block.header, index, gas_used(receipts, index), shown)
    return {**receipt, "timestamp": block.header.timestamp}


def short_receipt(found: IndexHit) -> dict[str, Any]:
    """Render the receipt without logs and bloom filter."""
    return {**full_receipt(found, logs=False), "logsBloom": None}


def transfers_json(found: IndexHit) -> list[dict[str, Any]]:
    """Render the log's token transfers, one entry per token id."""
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
