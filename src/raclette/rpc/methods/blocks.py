"""RPC methods that look up blocks, their transactions and their receipts.

`context.lookup.json(label, block, build)` caches an encoded answer by its label and block.
"""

from typing import Any

import orjson

from raclette.rpc.encoding import Json, encode_each
from raclette.rpc.logs import encode_receipt
from raclette.rpc.lookup import find_block
from raclette.rpc.parameter_types import BLOCK, BOOLEAN, HASH, INDEX, BlockRef
from raclette.rpc.render import (
    EXTRA_DATA_SHOWN_MAX,
    as_pending,
    block_json,
    gas_used,
    hex_data,
    receipt_text,
    transaction_json,
    transaction_text,
)
from raclette.rpc.table import Context, MethodTable, Parameter, Reads

# Receipts without logs that are encoded between two yields to the event loop: a fifth of a millisecond's work.
RECEIPTS_PER_TURN = 32


def block_number(context: Context) -> str:
    """Return the head's height."""
    return hex(context.view.head.number)


async def block_by_ref(context: Context, ref: BlockRef, full: bool) -> Json | None:
    """Return the block with transaction hashes, or objects if `full`. Pending: null `hash`, `miner`, `nonce`."""
    block = find_block(context.view, ref)
    if block is None:
        return None
    # Some clients get a long `extraData` truncated (see `rpc.extra_data`). A short one is the same for all clients, so
    # they share one cached answer.
    whole_extra_data = context.whole_extra_data and len(block.header.extra_data) > EXTRA_DATA_SHOWN_MAX

    async def with_hashes() -> dict[str, Any]:
        return block_json(block, [hex_data(item) for item in block.transaction_hashes], whole=whole_extra_data)

    async def with_transactions() -> dict[str, Any]:
        transactions = await context.lookup.transactions(context.view, block)
        encoded = (transaction_text(transaction, block.header, i) for i, transaction in enumerate(transactions))
        return block_json(block, await encode_each(encoded), whole=whole_extra_data)

    if ref.made is not None:  # the pending block, whose JSON is not cached
        return Json(orjson.dumps(as_pending(await (with_transactions() if full else with_hashes()))))
    cache_label = "whole block" if whole_extra_data else "block"
    if full:
        return await context.lookup.json(f"{cache_label} with transactions", block, with_transactions)
    return await context.lookup.json(cache_label, block, with_hashes)


async def block_by_hash(context: Context, block_hash: bytes, full: bool) -> Json | None:
    """Return the block, canonical or not, with transaction hashes, or objects if `full`."""
    return await block_by_ref(context, BlockRef(hash=block_hash), full)


def transaction_count(context: Context, ref: BlockRef) -> str | None:
    """Count the block's transactions."""
    block = find_block(context.view, ref)
    return None if block is None else hex(len(block.transactions))


def transaction_count_by_hash(context: Context, block_hash: bytes) -> str | None:
    """Count the block's transactions."""
    return transaction_count(context, BlockRef(hash=block_hash))


def uncle_count(context: Context, ref: BlockRef) -> str | None:
    """Return 0x0: blocks have no uncles."""
    return None if find_block(context.view, ref) is None else "0x0"


def uncle_count_by_hash(context: Context, block_hash: bytes) -> str | None:
    """Return 0x0: blocks have no uncles."""
    return uncle_count(context, BlockRef(hash=block_hash))


async def block_receipts(context: Context, ref: BlockRef) -> Json | None:
    """Return the block's receipts in order."""
    view = context.view
    block = find_block(view, ref)
    if block is None:
        return None

    async def encode_receipts() -> list[orjson.Fragment]:
        receipts = await context.lookup.receipts(view, block)
        transactions = await context.lookup.transactions(view, block)
        encoded, logs_before = [], 0
        for index, (transaction, receipt) in enumerate(zip(transactions, receipts, strict=True)):
            if receipt.logs or not index % RECEIPTS_PER_TURN:  # `encode_receipt` also yields to the event loop
                text = await encode_receipt(context.lookup, transaction, block, receipts, index, logs_before)
            else:
                text = receipt_text(transaction, receipt, block.header, index, gas_used(receipts, index))
            encoded.append(orjson.Fragment(text))
            logs_before += len(receipt.logs)
        return encoded

    return await context.lookup.json("receipts", block, encode_receipts)


def transaction_by_ref_and_index(context: Context, ref: BlockRef, index: int) -> dict[str, Any] | None:
    """Return the transaction at that index."""
    block = find_block(context.view, ref)
    if block is None or index >= len(block.transactions):
        return None
    return transaction_json(context.view.ledger.decode(block.transactions[index]), block.header, index)


def transaction_by_hash_and_index(context: Context, block_hash: bytes, index: int) -> dict[str, Any] | None:
    """Return the transaction at that index."""
    return transaction_by_ref_and_index(context, BlockRef(hash=block_hash), index)


_BLOCK_EXAMPLE = {"number": "0x1", "hash": HASH.example, "transactions": ["…"], "…": "…"}


def register(table: MethodTable) -> None:
    """Add this file's methods. `Reads` tells a forked development chain which requests it may have to forward."""
    block, block_hash, index = Parameter("block", BLOCK), Parameter("hash", HASH), Parameter("index", INDEX)
    full = Parameter("full", BOOLEAN, False)
    add = table.add
    add("eth_blockNumber", Reads.NODE, returns="quantity", example="0x10")(block_number)
    add("eth_getBlockByNumber", Reads.BLOCK, block, full, returns="block or null", example=_BLOCK_EXAMPLE)(block_by_ref)
    add("eth_getBlockByHash", Reads.BLOCK, block_hash, full, returns="block or null", example=_BLOCK_EXAMPLE)(
        block_by_hash
    )
    add("eth_getBlockTransactionCountByNumber", Reads.BLOCK, block, returns="quantity or null", example="0x2")(
        transaction_count
    )
    add("eth_getBlockTransactionCountByHash", Reads.BLOCK, block_hash, returns="quantity or null", example="0x2")(
        transaction_count_by_hash
    )
    add("eth_getUncleCountByBlockNumber", Reads.BLOCK, block, returns="quantity or null", example="0x0")(uncle_count)
    add("eth_getUncleCountByBlockHash", Reads.BLOCK, block_hash, returns="quantity or null", example="0x0")(
        uncle_count_by_hash
    )
    add(
        "eth_getBlockReceipts",
        Reads.BLOCK,
        block,
        returns="array of receipts, or null",
        example=[{"status": "0x1", "…": "…"}],
    )(block_receipts)
    add("eth_getTransactionByBlockNumberAndIndex", Reads.BLOCK, block, index, returns="transaction or null")(
        transaction_by_ref_and_index
    )
    add("eth_getTransactionByBlockHashAndIndex", Reads.BLOCK, block_hash, index, returns="transaction or null")(
        transaction_by_hash_and_index
    )
