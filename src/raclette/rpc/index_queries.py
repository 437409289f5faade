"""Queries of the address index: an account's transactions, token transfers and contract creations.

The index (`raclette.chain.address_index`) saves a scan of all blocks. It keeps the rows of reverted blocks, so rows are
only hints: `find` checks each against the chain and yields `IndexHit`s, which the functions at the end render as JSON.

A row says that a transaction *mentions* an address in some way, its *kind*: SENT for the sender, MET for any other
party, and so on. Its `Place` is (block `number`, `position` in the block, `log` index within the transaction). `places`
scans the rows in a range. `view` reads the node's live chain, which can change at each `await`; its blocks below
`view.first` are pruned. `index.reached` is the last indexed block.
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
from raclette.ledgers.evm.tokens import decode_token_transfer
from raclette.rpc.errors import server_error
from raclette.rpc.render import gas_used, hex_data, log_json, receipt_json
from raclette.rpc.state_snapshots import SnapshotView
from raclette.rpc.table import Context
from raclette.store.contract import Reader

# Missing blocks that a request indexes itself; a longer backlog is left to the node's background work.
BEHIND_MAX = 100
# Seconds that a request waits for an index that only queries build (`on_demand`), as on a development chain.
CATCH_UP_S = 10.0


@runtime_checkable
class Indexed(Protocol):
    """A backend that supports an address index. `index` is None if it is disabled."""

    @property
    def index(self) -> Index | None: ...


class IndexHit(NamedTuple):
    """A transaction, and possibly one of its logs, that mentions the searched address."""

    block: Block
    place: Place
    transaction: Transaction
    receipts: Sequence[Receipt]  # of the whole block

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
        """The log that mentions the address. Valid only for the kinds that come from logs, such as token transfers."""
        return self.receipt.logs[self.place.log]


def index_of(context: Context) -> Index | None:
    """Return the host's address index, or None if it keeps none."""
    backend: Any = context.backend
    return backend.index if isinstance(backend, Indexed) else None


def knows_receivers(context: Context) -> bool:
    """Return whether the index is nearly up to date and also lists the transactions that an account has received."""
    index, view = index_of(context), context.view
    is_current = index is not None and view.head.number - index.reached <= BEHIND_MAX
    # A ledger's optional method `mentions` names the parties besides the sender. `OptionalMembers()` has the defaults,
    # so this tests whether the ledger defines its own.
    return is_current and optional_members(view.ledger).mentions is not OptionalMembers().mentions


async def blocks_mentioning(reader: Reader, addresses: Iterable[bytes], first: int, last: int) -> AsyncIterator[int]:
    """Yield in order the numbers from `first` to `last` of the indexed blocks that may involve one of the addresses."""

    def next_block(address: bytes, start: int) -> int:
        # Seek again for each block. That skips a busy address's other rows in the same block, and no database iterator
        # stays open across an `await`.
        found = places(reader, (SENT, MET), address, Place(start, 0), Place(last + 1, 0), newest=False)
        return next(found, END).number  # END lies beyond every block

    # Merge the addresses with a heap of (next block, address). Each entry starts just below the range, so its first
    # visit yields nothing and only seeks.
    heap, previous = sorted((first - 1, address) for address in addresses), first - 1
    while heap and heap[0][0] <= last:
        number, address = heap[0]
        if number > previous:
            previous = number
            yield number
        else:  # nothing new to yield, but let other tasks run
            await asyncio.sleep(0)
        heapreplace(heap, (next_block(address, number + 1), address))


async def up_to_date(context: Context) -> Reader:
    """Index up to the head and return the reader. Raises RpcError if the index is disabled or far behind."""
    index = index_of(context)
    if index is None:
        raise server_error("this node has no address index: set index = true under [node] in node.toml")
    deadline, head = time.monotonic() + CATCH_UP_S, context.view.head.number
    # `turn` indexes a small batch, and returns False if nothing is left.
    while (reached := index.reached) < head and index.turn():
        if time.monotonic() > deadline or (head - reached > BEHIND_MAX and not index.on_demand):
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
    The newest comes first, unless `newest` is False. Pruned blocks are not searched, so the caller must tell the
    client: by adding `first_block` to its response, or by raising Pruned.
    """
    view, mentions_in = context.view, mention_finder(context.view.ledger)
    decode = view.decode if isinstance(view, SnapshotView) else view.ledger.decode  # the same result, but cached
    block, receipts = None, tuple[Receipt, ...]()  # reused while the rows stay in one block
    reader, last_yielded = await up_to_date(context), None
    for place in places(reader, kinds, address, max(first, Place(view.first, 0)), end, newest=newest):
        await asyncio.sleep(0)
        if place.number < view.first or (once and (place.number, place.position) == last_yielded):
            continue  # pruned during the search, or already yielded
        header = view.canonical(place.number)
        if header is not None and (block is None or block.hash != header.hash):
            block = view.block(header.hash)
            receipts = () if block is None else await context.lookup.receipts(view, block)
        if header is None or block is None or place.position >= len(receipts):
            continue  # a stale row: the chain has no transaction at this place
        transaction = decode(block.transactions[place.position])
        # After a reorganisation another transaction may be at this place, so compute its mentions again.
        mentions = mentions_in(transaction, receipts[place.position])
        if any(Mention(kind, address, place.log) in mentions for kind in kinds):
            last_yielded = place.number, place.position
            yield IndexHit(block, place, transaction, receipts)


def first_block(context: Context) -> dict[str, int]:
    """Return {"first": the oldest searchable block} for a response, or {} if the index covers the whole chain.

    Older blocks are missing if they were pruned, or if this chain was forked from another one.
    """
    forked_at = context.view.genesis.number  # 0 unless a development chain continues a remote chain
    first = max(context.view.first, forked_at + 1 if forked_at else 0)
    return {"first": first} if first else {}


async def first_of(hits: AsyncIterator[IndexHit]) -> IndexHit | None:
    """Return the first item, or None."""
    async for hit in hits:
        return hit
    return None


def full_receipt(hit: IndexHit, *, logs: bool = True) -> dict[str, Any]:
    """Render the receipt with its block's timestamp."""
    block, (_, position, _), transaction, receipts = hit
    numbered = enumerate(hit.receipt.logs, hit.logs_before)  # JSON-RPC numbers logs across the whole block
    logs_json = [log_json(log, log_index, block, position) for log_index, log in numbered] if logs else None
    receipt = receipt_json(transaction, hit.receipt, block.header, position, gas_used(receipts, position), logs_json)
    return {**receipt, "timestamp": block.header.timestamp}


def short_receipt(hit: IndexHit) -> dict[str, Any]:
    """Render the receipt without logs and bloom filter."""
    return {**full_receipt(hit, logs=False), "logsBloom": None}


def transfers_json(hit: IndexHit) -> list[dict[str, Any]]:
    """Render the log's token transfers, one entry per token id; the id is None for ERC-20."""
    transfer = decode_token_transfer(hit.log)
    if transfer is None:
        return []
    common_fields = {
        "token": hex_data(hit.log.address),
        "standard": f"ERC-{transfer.standard}",
        "from": hex_data(transfer.sender),
        "to": hex_data(transfer.receiver),
        "transactionHash": hex_data(hit.transaction.hash),
        "blockNumber": hex(hit.block.number),
        "blockTimestamp": hex(hit.block.header.timestamp),
        "logIndex": hex(hit.logs_before + hit.place.log),
    }
    return [
        {**common_fields, "id": None if token_id is None else hex(token_id), "value": hex(amount)}
        for token_id, amount in transfer.parts
    ]
