"""RPC methods for headers and for blocks, receipts and transactions in Ethereum's binary encoding."""

from typing import Any

from raclette.chain.block import Block
from raclette.primitives import rlp
from raclette.rpc.errors import server_error
from raclette.rpc.lookup import find_block, find_header, require_header
from raclette.rpc.methods.transactions import raw_by_hash
from raclette.rpc.parameter_types import BLOCK, HASH, INDEX, BlockRef
from raclette.rpc.render import as_pending, header_json, hex_data
from raclette.rpc.table import Context, MethodTable, Parameter, Reads


def header_by_ref(context: Context, ref: BlockRef) -> dict[str, Any] | None:
    """Return the block's header."""
    header = find_header(context.view, ref)
    # `whole` says whether this caller gets all of the header's `extraData`.
    if ref.made is not None:  # the pending block, which was built for this request
        return as_pending(header_json(ref.made.header, whole=context.whole_extra_data))
    return None if header is None else header_json(header, whole=context.whole_extra_data)


def header_by_hash(context: Context, block_hash: bytes) -> dict[str, Any] | None:
    """Return the block's header."""
    return header_by_ref(context, BlockRef(hash=block_hash))


def transaction_by_ref_and_index(context: Context, ref: BlockRef, index: int) -> str:
    """Return the signed transaction at that index, or 0x."""
    block = find_block(context.view, ref)
    return "0x" if block is None or index >= len(block.transactions) else hex_data(block.transactions[index])


def transaction_by_hash_and_index(context: Context, block_hash: bytes, index: int) -> str:
    """Return the signed transaction at that index, or 0x."""
    return transaction_by_ref_and_index(context, BlockRef(hash=block_hash), index)


def no_uncle(_: Context, _ref: BlockRef, _index: int) -> None:
    """Return null: blocks have no uncles."""


def no_uncle_by_hash(_: Context, _hash: bytes, _index: int) -> None:
    """Return null: blocks have no uncles."""


def raw_header(context: Context, ref: BlockRef) -> str:
    """Return the header's RLP, whose keccak256 is the block hash."""
    return hex_data(require_header(context.view, ref).encoded)


def raw_block(context: Context, ref: BlockRef) -> str:
    """Return the block's RLP: header, transactions, and empty lists of uncles and (by fork) withdrawals."""
    block = _require_block(context, ref)
    # A legacy transaction is an RLP list (first byte from 0xC0). A typed one is wrapped in an RLP string (EIP-2718).
    transactions = [raw if raw[0] >= 0xC0 else rlp.encode_bytes(raw) for raw in block.transactions]
    # `later` counts the header's fields from forks after London. If there are any, the block also lists withdrawals.
    empty_lists = [rlp.wrap_list([])] * (2 if block.header.later else 1)
    return hex_data(rlp.wrap_list([block.header.encoded, rlp.wrap_list(transactions), *empty_lists]))


async def raw_receipts(context: Context, ref: BlockRef) -> list[str]:
    """Return the encoded receipts, to which `receiptsRoot` commits."""
    receipts = await context.lookup.receipts(context.view, _require_block(context, ref))
    # Encode in the helper thread, to keep the event loop free.
    return await context.lookup.run_in_helper(lambda: [hex_data(receipt.encode()) for receipt in receipts])


def _require_block(context: Context, ref: BlockRef) -> Block:
    header = require_header(context.view, ref)
    block = context.view.block(header.hash)
    if block is None:
        raise server_error(f"this node does not have the transactions of block {header.number}; ask another node")
    return block


def register(table: MethodTable) -> None:
    """Add this file's methods."""
    block, hash_, index = Parameter("block", BLOCK), Parameter("hash", HASH), Parameter("index", INDEX)
    # `Reads` names what a method reads, so that a fork of a remote chain knows when to forward the request.
    add = table.add
    add("eth_getHeaderByNumber", Reads.BLOCK, block, returns="header or null")(header_by_ref)
    add("eth_getHeaderByHash", Reads.BLOCK, hash_, returns="header or null")(header_by_hash)
    add("eth_getRawTransactionByBlockNumberAndIndex", Reads.BLOCK, block, index, returns="data")(
        transaction_by_ref_and_index
    )
    add("eth_getRawTransactionByBlockHashAndIndex", Reads.BLOCK, hash_, index, returns="data")(
        transaction_by_hash_and_index
    )
    add("eth_getUncleByBlockNumberAndIndex", Reads.BLOCK, block, index, returns="null")(no_uncle)
    add("eth_getUncleByBlockHashAndIndex", Reads.BLOCK, hash_, index, returns="null")(no_uncle_by_hash)
    add("debug_getRawHeader", Reads.BLOCK, block, returns="data")(raw_header)
    add("debug_getRawBlock", Reads.BLOCK, block, returns="data")(raw_block)
    add("debug_getRawReceipts", Reads.BLOCK, block, returns="array of data")(raw_receipts)
    add("debug_getRawTransaction", Reads.TRANSACTION, hash_, returns="data")(raw_by_hash)
