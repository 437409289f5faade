"""`ots_*` and `erigon_*` RPC methods for the block explorer Otterscan.

`register`, at the end, maps the RPC names to the handlers, whose docstrings are published in the RPC reference. A
handler gets parsed parameters and a `context`, whose `view` reads the chain and whose `lookup` fetches receipts and
states. Results of the types `Json` and `orjson.Fragment` (from `encode_each`) are already encoded.

Searches by address use `find` on the address index. It lists the transactions that an account has sent (SENT), that
involve it otherwise (MET) or that created it (CREATED), newest first unless `newest` is False. A range is given by two
`Place`s (block number, transaction index), and excludes its end. `find` skips pruned blocks silently, so handlers call
`require_kept(view.first, low, high)`, which raises Pruned if a block from `low` to `high` is gone.

`view.first` is the oldest block that a pruning node keeps, and 0 if nothing is pruned. A receipt's `moves` are the
transfers and creations that contracts made during the transaction.

Sources: Otterscan's docs/custom-jsonrpc.md; Erigon's otterscan_api.go.
"""

import asyncio
from collections.abc import Iterator, Sequence
from itertools import islice
from typing import Any

import orjson

from raclette.chain.address_index import CREATED, MET, SENT, START, Place
from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.chain.receipt import CREATE, CREATE2, Move
from raclette.chain.rewards import own_part, total_of
from raclette.node.block_reads import require_kept
from raclette.node.view import NodeView
from raclette.primitives.errors import Pruned
from raclette.rpc.encoding import Json, encode_each
from raclette.rpc.errors import invalid_parameters, server_error
from raclette.rpc.index_queries import IndexHit, find, first_of, full_receipt, short_receipt
from raclette.rpc.logs import SEARCH, FoundLogs, Search
from raclette.rpc.lookup import find_block, find_header, has_contracts, not_found, on_branch, require_header
from raclette.rpc.methods.logs import get_logs
from raclette.rpc.parameter_types import (
    ADDRESS,
    COUNT,
    HASH,
    LATEST,
    BlockRef,
    Kind,
    read_block,
    read_count,
    read_object,
)
from raclette.rpc.render import block_json, gas_used, header_json, hex_data, price_paid, transaction_json
from raclette.rpc.table import Context, Finds, MethodTable, Parameter, Reads
from raclette.rpc.traces.calls import CallTree
from raclette.rpc.traces.replay import ReplayedTransaction, locate_transaction, trace_transactions

# Version of Otterscan's API that this module implements.
API_LEVEL = 8
# Largest page of transactions that a client may ask for. Erigon allows 25, which is what Otterscan asks for.
PAGE_MAX = 100
# Maximum logs in an answer to erigon_getLatestLogs, and maximum transactions in one to parity_pendingTransactions.
LATEST_LOGS_MAX = 1_000
# Headers read before other tasks get the event loop: some milliseconds' work.
HEADERS_PER_TURN = 200
# These kinds of call transfer no coins, so their `value` is null.
_WITHOUT_VALUE = ("DELEGATECALL", "STATICCALL")


def api_level(context: Context) -> int:
    """Return the version of the Otterscan API."""
    return API_LEVEL


async def has_code(context: Context, address: bytes, ref: BlockRef) -> bool:
    """Return whether the address has code after the block."""
    _, state = await context.lookup.require_state(context.view, ref)
    ledger = context.view.ledger
    return has_contracts(ledger) and bool(ledger.code(address, state))


# Blocks


def _block_json(context: Context, block: Block, transactions: Any) -> dict[str, Any]:
    """Render a block without its logs bloom, which Otterscan does not use."""
    rendered = block_json(block, transactions, whole=context.whole_extra_data)
    return {**rendered, "logsBloom": None, "transactionCount": len(block.transactions)}


class TotalDifficulty:
    """The sum of difficulties from genesis to a block. Headers lack it, so it is derived from the previous answer."""

    def __init__(self) -> None:
        self._cached: tuple[Header, int] | None = None

    async def up_to(self, view: NodeView, header: Header) -> int:
        """Return the total difficulty at any block. Takes about 10 us per block of distance."""
        # For a block on a side branch, first walk back to the canonical chain.
        side_branch_total = 0
        while view.canonical(header.number) != header and (parent := view.header(header.parent_hash)) is not None:
            side_branch_total += header.difficulty
            header = parent
        # Start from the cached (header, total), unless a reorganisation has removed that block or genesis is nearer.
        genesis = view.genesis, view.genesis.difficulty
        start, total = self._cached or genesis
        if view.canonical(start.number) != start or header.number < start.number - header.number:
            start, total = genesis
        low, high = sorted((start.number, header.number))
        # Walk the canonical headers in between: add them if `header` is above `start`, and subtract them if below.
        for each in on_branch(view, low + 1, high):
            total += each.difficulty if header.number == high else -each.difficulty
            if each.number % HEADERS_PER_TURN == 0:
                await asyncio.sleep(0)
        self._cached = header, total
        return total + side_branch_total


async def block_details(context: Context, ref: BlockRef, total_difficulty: TotalDifficulty) -> dict[str, Any] | None:
    """Return a block without transactions, with its reward (`issuance`) and total fees.

    `totalDifficulty` is null on a node that has pruned blocks.
    """
    block = find_block(context.view, ref)
    if block is None:
        return None
    view = context.view
    receipts = await context.lookup.receipts(view, block)
    transactions = await context.lookup.transactions(view, block)
    prices = (price_paid(transaction, block.header) for transaction in transactions)
    fees = sum(gas_used(receipts, index) * price for index, price in enumerate(prices))
    reward = view.reward(block.header)
    block_reward, total = own_part(reward), total_of(reward)  # the own part goes to the block's beneficiary
    rendered = _block_json(context, block, transactions=None)
    del rendered["transactions"]
    return {
        "block": {
            **rendered,
            "totalDifficulty": None if view.first else hex(await total_difficulty.up_to(view, block.header)),
        },
        "issuance": {"blockReward": hex(block_reward), "uncleReward": hex(total - block_reward), "issuance": hex(total)}
        if total
        else {},
        "totalFees": hex(fees),
    }


async def block_transactions(context: Context, ref: BlockRef, page: int, size: int) -> dict[str, Any] | None:
    """Return a page of a block's transactions and receipts, without logs and with 4 bytes of `input`.

    Page 0 has the last transactions.
    """
    block = find_block(context.view, ref)
    if block is None:
        return None
    receipts = await context.lookup.receipts(context.view, block)
    transactions = await context.lookup.transactions(context.view, block)
    end = max(0, len(transactions) - page * size)
    indexes = range(max(0, end - size), end)
    rendered = (_with_short_input(transaction_json(transactions[index], block.header, index)) for index in indexes)
    hits = (IndexHit(block, Place(block.number, index), transactions[index], receipts) for index in indexes)
    return {
        "fullblock": _block_json(context, block, await encode_each(rendered)),
        "receipts": list(map(short_receipt, hits)),
    }


def _with_short_input(transaction: dict[str, Any]) -> dict[str, Any]:
    """Truncate `input` to its function selector: "0x" and eight hex digits."""
    return {**transaction, "input": transaction["input"][:10]} if "input" in transaction else transaction


# An account's transactions


async def search_before(context: Context, address: bytes, number: int, size: int) -> dict[str, Any]:
    """List an account's transactions before block `number` (0: the newest), newest first.

    A page ends with a whole block, so it may exceed `size`.
    """
    end = Place(number, 0) if number else Place(context.view.head.number + 1, 0)
    page, has_more = await _search(context, address, START, end, size, newest=True)
    if not page:
        # Raise Pruned rather than return an empty page, if pruned blocks could have had more transactions.
        require_kept(context.view.first, 1, end.number - 1)
    # After pruning, no page is known to be the last: older transactions may have existed.
    return await _page_json(context, page, is_first=not number, is_last=not (has_more or context.view.first))


async def search_after(context: Context, address: bytes, number: int, size: int) -> dict[str, Any]:
    """List transactions as `ots_searchTransactionsBefore` does, but after block `number` (0: the oldest)."""
    end = Place(context.view.head.number + 1, 0)
    page, has_more = await _search(context, address, Place(number + 1 if number else 0, 0), end, size, newest=False)
    require_kept(context.view.first, number + 1, end.number)
    return await _page_json(context, page[::-1], is_first=not has_more, is_last=not number)


async def _search(
    context: Context, address: bytes, first: Place, end: Place, size: int, *, newest: bool
) -> tuple[list[IndexHit], bool]:
    """Collect whole blocks until there are `size` transactions; also return whether more exist."""
    page: list[IndexHit] = []
    async for hit in find(context, (SENT, MET), address, first, end, newest=newest):
        if len(page) >= size and hit.block.number != page[-1].block.number:
            return page, True
        page.append(hit)
    return page, False


async def _page_json(context: Context, page: Sequence[IndexHit], *, is_first: bool, is_last: bool) -> dict[str, Any]:
    """Render a page. In either direction of search, the first page is the newest and the last is the oldest."""
    rendered = (transaction_json(each.transaction, each.block.header, each.place.position) for each in page)
    return {
        "txs": await encode_each(rendered, context.limits.response_bytes_max),
        "receipts": await encode_each(map(full_receipt, page), context.limits.response_bytes_max),
        "firstPage": is_first,
        "lastPage": is_last,
    }


async def by_sender_and_nonce(context: Context, sender: bytes, nonce: int) -> str | None:
    """Find the hash of the account's transaction with that nonce, by binary search."""
    first, end = START, Place(context.view.head.number + 1, 0)
    # Narrow the range to one block. An account's nonces increase along the chain.
    # If the first transaction from `middle` on is missing or has a higher nonce, the wanted one is before `middle`.
    while first.number + 1 < end.number:
        middle = Place((first.number + end.number) // 2, 0)
        hit = await first_of(find(context, (SENT,), sender, middle, end, newest=False))
        if hit is None or (hit.transaction.nonce or 0) > nonce:
            end = middle
        else:
            first = hit.place
    async for hit in find(context, (SENT,), sender, first, end, newest=False):
        if hit.transaction.nonce == nonce:
            return hex_data(hit.transaction.hash)
    if context.view.first and nonce < context.view.next_nonce(sender):  # the nonce is used, but was not found
        raise Pruned(f"the transaction with nonce {nonce} is in no kept block", context.view.first)
    return None


async def contract_creator(context: Context, address: bytes) -> dict[str, str] | None:
    """Return a contract's `creator` and the transaction's `hash`; null for other or genesis accounts."""
    if not await has_code(context, address, BlockRef(tag="latest")):
        return None
    hit = await first_of(find(context, (CREATED,), address))
    if hit is None and context.view.first:
        raise Pruned("the contract's creation is in no kept block", context.view.first)
    if hit is None:
        return None
    # The creator is the last contract that created this address in the transaction, or else the transaction's sender.
    creators = [
        move.sender for move in hit.receipt.moves if move.kind in (CREATE, CREATE2) and move.receiver == address
    ]
    return {"hash": hex_data(hit.transaction.hash), "creator": hex_data((creators or [hit.transaction.sender])[-1])}


# What a transaction did


def _require_location(context: Context, transaction_hash: bytes) -> tuple[Block, int]:
    location = locate_transaction(context, transaction_hash)
    if location is None:
        raise not_found(context.view, "the transaction", f"transaction {hex_data(transaction_hash)} not found")
    return location


async def internal_operations(context: Context, transaction_hash: bytes) -> Json | list[dict[str, Any]]:
    """List a transaction's successful transfers (`type` 0), SELFDESTRUCTs (1), CREATEs (2), CREATE2s (3)."""
    block, index = _require_location(context, transaction_hash)
    receipts = await context.lookup.receipts(context.view, block)
    return [_move_json(move) for move in receipts[index].moves]


def _move_json(move: Move) -> dict[str, Any]:
    return {
        "type": move.kind,
        "from": hex_data(move.sender),
        "to": hex_data(move.receiver),
        "value": hex(move.value),
    }


async def trace_transaction(context: Context, transaction_hash: bytes) -> Json:
    """List the transaction's calls in order, each with its `depth`. Needs the state before its block."""
    block, index = _require_location(context, transaction_hash)

    def trace(replayed: ReplayedTransaction) -> bytes:
        tree = CallTree(replayed.budget)
        replayed.execute(tree)
        return b"[" + b",".join(map(replayed.budget.encode, _calls_json(tree))) + b"]"

    return Json((await trace_transactions(context, block, trace, index, index + 1))[0])


def _calls_json(tree: CallTree) -> Iterator[dict[str, Any]]:
    for call in tree.calls:
        if call.has_begun and not call.is_precompiled:  # not begun: the EVM refused it, as for lack of funds
            yield {
                "type": call.kind,
                "depth": call.level,
                "from": hex_data(call.sender),
                "to": hex_data(call.to),
                "value": None if call.kind in _WITHOUT_VALUE else hex(call.value or 0),
                "input": hex_data(call.data),
                "output": hex_data(call.output),
            }


async def transaction_error(context: Context, transaction_hash: bytes) -> Any:
    """Return the transaction's revert data, or 0x. Needs the state before its block."""
    block, index = _require_location(context, transaction_hash)
    if (await context.lookup.receipts(context.view, block))[index].succeeded:
        return "0x"

    def trace(replayed: ReplayedTransaction) -> bytes:
        result = replayed.execute()
        return replayed.budget.encode(hex_data(result.output if result.error == "revert" else b""))

    return Json((await trace_transactions(context, block, trace, index, index + 1))[0])


# Extensions of Erigon and Parity


def header_by_number(context: Context, ref: BlockRef) -> dict[str, Any]:
    """Return the block's header."""
    header = find_header(context.view, ref)
    if header is None:
        raise server_error(f"block header not found: {ref.number}")
    return header_json(header, whole=context.whole_extra_data)


def header_by_hash(context: Context, block_hash: bytes) -> dict[str, Any]:
    """Return the block's header."""
    header = context.view.header(block_hash)
    if header is None:
        raise server_error(f"block header not found: {hex_data(block_hash)}")
    return header_json(header, whole=context.whole_extra_data)


async def latest_logs(context: Context, search: Search, options: dict[str, int]) -> list[orjson.Fragment]:
    """Return matching logs, newest first: `logCount` logs, or those of `blockCount` blocks with any (default 1)."""
    logs_max, blocks_left = latest_limits(options)
    if search.block_hash is not None:
        return (await get_logs(context, search))[::-1][:logs_max]
    view, logs = context.view, list[orjson.Fragment]()
    last = require_header(view, search.last).number
    # An omitted `fromBlock` is parsed as LATEST. Here that means no lower bound, apart from `log_blocks_max`.
    first = 0 if search.first == LATEST else require_header(view, search.first).number
    for header in islice(on_branch(view, first, last, newest_first=True), context.limits.log_blocks_max):
        block_matches = FoundLogs(context, search.wanted)
        await block_matches.add(header)  # collects the block's matching logs in `logs`
        logs += block_matches.logs[::-1]
        blocks_left -= bool(block_matches.logs)
        if not blocks_left or len(logs) >= logs_max:
            break
    return logs[:logs_max]


def latest_limits(options: dict[str, int]) -> tuple[int, int]:
    """Return (maximum logs, maximum blocks with matching logs) for `erigon_getLatestLogs`. Raises RpcError."""
    logs, blocks = options.get("logCount", 0), options.get("blockCount", 0)
    if logs and blocks:
        raise invalid_parameters("logs count & block count are ambiguous")
    logs_max = min(logs or LATEST_LOGS_MAX, LATEST_LOGS_MAX)
    # Each counted block has a log, so with `logCount` alone, a limit of `logs_max` blocks cuts nothing off.
    return logs_max, blocks or (logs_max if logs else 1)


async def parity_pending(context: Context, limit: int, _: Any) -> list[Any]:
    """Return executable transactions in block order."""
    waiting = context.view.pooled_transactions(min(limit, LATEST_LOGS_MAX))
    return await encode_each(map(context.lookup.waiting_json, waiting), context.limits.response_bytes_max)


# Parameter parsers


def _read_height(value: Any) -> BlockRef:
    """Parse a block reference; Otterscan sends plain JSON numbers."""
    return read_block(value) if isinstance(value, (str, dict)) else BlockRef(number=read_count(value))


def _read_page_size(value: Any) -> int:
    size = read_count(value)
    if not 0 < size <= PAGE_MAX:
        raise ValueError(f"max allowed page size: {PAGE_MAX}")
    return size


def _read_options(value: Any) -> dict[str, int]:
    fields = read_object(value, ("logCount", "blockCount"))
    return {name: read_count(count) for name, count in fields.items() if count is not None}


# Parameter types: Kind(name, description, parser, example).
HEIGHT = Kind("height", "As `block`, or a plain JSON number.", _read_height, 0)
SIZE = Kind("page length", f"A quantity or a number, from 1 to {PAGE_MAX}.", _read_page_size, 25)
LOG_OPTIONS = Kind("log options", "An object with `logCount` or `blockCount`.", _read_options, {"logCount": 5})
ANYTHING = Kind("anything", "Ignored.", lambda value: value, None)


def register(table: MethodTable) -> None:
    """Add this file's methods."""
    # `add(name, reads, *parameters)(handler)` registers a method; `returns` and `example` only document it. `reads`
    # tells a development fork of a remote chain when to forward the request (`Reads`), or how to merge local and
    # remote results (`Finds`). A `Parameter`'s third argument is its default; without one, it is required.
    add = table.add
    address, transaction_hash, block_hash = (
        Parameter("address", ADDRESS),
        Parameter("hash", HASH),
        Parameter("hash", HASH),
    )
    height, latest = Parameter("block", HEIGHT), Parameter("block", HEIGHT, BlockRef(tag="latest"))
    number, size = Parameter("number", COUNT), Parameter("size", SIZE)
    details = {"block": {"transactionCount": 2, "…": "…"}, "issuance": {}, "totalFees": "0x5208"}
    page = {"txs": ["…"], "receipts": ["…"], "firstPage": True, "lastPage": False}
    add("ots_getApiLevel", Reads.NODE, returns="number", example=API_LEVEL)(api_level)
    add("ots_hasCode", Reads.STATE, address, latest, returns="boolean", example=False)(has_code)
    total_difficulty = TotalDifficulty()

    async def by_number(context: Context, ref: BlockRef) -> dict[str, Any] | None:
        return await block_details(context, ref, total_difficulty)

    async def by_hash(context: Context, block_hash: bytes) -> dict[str, Any] | None:
        if context.view.header(block_hash) is None:
            raise server_error(f"couldn't find block number for hash {hex_data(block_hash)}")
        return await block_details(context, BlockRef(hash=block_hash), total_difficulty)

    by_number.__doc__ = by_hash.__doc__ = block_details.__doc__
    add("ots_getBlockDetails", Reads.BLOCK, height, returns="object or null", example=details)(by_number)
    add("ots_getBlockDetailsByHash", Reads.BLOCK, block_hash, returns="object", example=details)(by_hash)
    add(
        "ots_getBlockTransactions",
        Reads.BLOCK,
        height,
        Parameter("page", COUNT, example=0),
        size,
        returns="object or null",
    )(block_transactions)
    add(
        "ots_searchTransactionsBefore", Finds.OLDER_TRANSACTIONS, address, number, size, returns="object", example=page
    )(search_before)
    add("ots_searchTransactionsAfter", Finds.NEWER_TRANSACTIONS, address, number, size, returns="object", example=page)(
        search_after
    )
    add(
        "ots_getTransactionBySenderAndNonce",
        Finds.ONE_TRANSACTION,
        address,
        Parameter("nonce", COUNT),
        returns="hash or null",
    )(by_sender_and_nonce)
    add("ots_getContractCreator", Finds.ONE_TRANSACTION, address, returns="object or null")(contract_creator)
    add("ots_getInternalOperations", Reads.TRANSACTION, transaction_hash, returns="array of objects")(
        internal_operations
    )
    add("ots_traceTransaction", Reads.TRANSACTION, transaction_hash, returns="array of calls")(trace_transaction)
    add("ots_getTransactionError", Reads.TRANSACTION, transaction_hash, returns="data", example="0x")(transaction_error)
    add("erigon_getHeaderByNumber", Reads.BLOCK, latest, returns="object")(header_by_number)
    add("erigon_getHeaderByHash", Reads.BLOCK, block_hash, returns="object")(header_by_hash)
    add(
        "erigon_getLatestLogs",
        Finds.NEWEST_LOGS,
        Parameter("search", SEARCH),
        Parameter("options", LOG_OPTIONS, {}),
        returns="array of logs",
    )(latest_logs)
    add(
        "parity_pendingTransactions",
        Reads.NODE,
        Parameter("limit", COUNT, LATEST_LOGS_MAX),
        Parameter("filter", ANYTHING, None),
        returns="array of transactions",
    )(parity_pending)
