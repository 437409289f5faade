"""JSON rendering of headers, blocks, transactions and receipts. Source: Ethereum's execution-apis."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import islice
from typing import Any

import orjson

from raclette.chain.block import Block
from raclette.chain.header import LATER_FIELDS, ZERO_BLOOM, Header
from raclette.chain.ledger import Transaction
from raclette.chain.receipt import Log, Receipt, bloom_of
from raclette.chain.transaction import BLOB, DYNAMIC_FEE, LEGACY, SET_CODE, AccessList, EthereumTransaction
from raclette.ledgers.evm.addresses import created_address
from raclette.ledgers.evm.schedule import GAS_BLOB
from raclette.node.view import SyncProgress
from raclette.primitives.rlp import encode_length
from raclette.primitives.text import sendable
from raclette.rpc.encoding import Json

# Integers beyond this are written as hex text: JavaScript would round them.
EXACT_INTEGER_MAX = 2**53 - 1
# What Ethereum allows in a header's `extraData`: web3.py refuses a block that shows more.
EXTRA_DATA_SHOWN_MAX = 32
# Wei per blob gas: always the minimum, since the blob limit equals the target.
BLOB_BASE_FEE = 1
_NO_BLOOM = "0x" + ZERO_BLOOM.hex()
# JSON names and values of `header.LATER_FIELDS`.
_LATER = {
    "withdrawalsRoot": "0x" + LATER_FIELDS[0].hex(),
    "blobGasUsed": "0x0",
    "excessBlobGas": "0x0",
    "parentBeaconBlockRoot": "0x" + LATER_FIELDS[3].hex(),
    "requestsHash": "0x" + LATER_FIELDS[4].hex(),
}


def hex_data(data: bytes) -> str:
    """Return the bytes as 0x-prefixed hex."""
    return "0x" + data.hex()


def header_json(header: Header, *, whole: bool = False) -> dict[str, Any]:
    """Render all hashed fields of a header. Overlong `extraData` is cut unless `whole`; `consensusData` has it all."""
    out = {
        "number": hex(header.number),
        "hash": hex_data(header.hash),
        "parentHash": hex_data(header.parent_hash),
        "sha3Uncles": hex_data(header.uncles_hash),
        "miner": hex_data(header.beneficiary),
        "stateRoot": hex_data(header.state_root),
        "transactionsRoot": hex_data(header.transactions_root),
        "receiptsRoot": hex_data(header.receipts_root),
        "logsBloom": hex_data(header.logs_bloom),
        "difficulty": hex(header.difficulty),
        "gasLimit": hex(header.gas_limit),
        "gasUsed": hex(header.gas_used),
        "timestamp": hex(header.timestamp),
        "extraData": hex_data(header.extra_data if whole else header.extra_data[:EXTRA_DATA_SHOWN_MAX]),
        "mixHash": hex_data(header.mix_hash),
        "nonce": hex_data(header.nonce),
        "baseFeePerGas": hex(header.base_fee),
        **dict(islice(_LATER.items(), header.later)),
    }
    if header.blob_gas:
        out["blobGasUsed"] = hex(header.blob_gas)
    if len(header.extra_data) > EXTRA_DATA_SHOWN_MAX:
        out["consensusData"] = hex_data(header.extra_data)
    return out


def without_author(shown: dict[str, Any]) -> dict[str, Any]:
    """Set the fields that a pending block lacks to null."""
    return {**shown, "hash": None, "miner": None, "nonce": None}


def block_json(block: Block, transactions: Any, *, whole: bool = False) -> dict[str, Any]:
    """Render a block; `transactions` is the list of hashes or objects, or its JSON. `whole`: as in `header_json`."""
    out = {
        **header_json(block.header, whole=whole),
        "size": hex(block_size(block)),
        "uncles": [],
        "transactions": transactions,
    }
    if block.header.later:
        out["withdrawals"] = []
    return out


def block_size(block: Block) -> int:
    """Return the size of the block's Ethereum RLP, in which typed transactions are wrapped as strings."""
    body = 0
    for raw in block.transactions:
        body += len(raw)
        if raw[:1] < b"\x80":  # typed: a string around it
            body += len(encode_length(len(raw), 0x80))
    empty = 2 if block.header.later else 1  # lists, of uncles and of withdrawals
    inner = len(block.header.encoded) + len(encode_length(body, 0xC0)) + body + empty
    return len(encode_length(inner, 0xC0)) + inner


def transaction_json(transaction: Transaction, header: Header | None = None, index: int = 0) -> dict[str, Any]:
    """Render the transaction at `index` of a block, or a pending one.

    Non-Ethereum transactions have the common fields, their bytes in `raw` and their exclusive claims in `conflicts`.
    """
    if not isinstance(transaction.detail, EthereumTransaction):
        return _foreign_json(transaction, header, index)
    detail = transaction.detail
    price = detail.max_fee if header is None else detail.price(header.base_fee)
    out: dict[str, Any] = {
        **_place(header, index),
        "hash": hex_data(transaction.hash),
        "from": hex_data(transaction.sender),
        "to": None if detail.to is None else hex_data(detail.to),
        "nonce": hex(detail.nonce),
        "value": hex(detail.value),
        "input": hex_data(detail.data),
        "gas": hex(detail.gas),
        "gasPrice": hex(price),
        "type": hex(detail.type),
        "v": hex(detail.v),
        "r": hex(detail.r),
        "s": hex(detail.s),
    }
    if detail.chain_id is not None:
        out["chainId"] = hex(detail.chain_id)
    if detail.type != LEGACY:
        out["yParity"] = hex(detail.y_parity)
        out["accessList"] = access_list_json(detail.access_list) if detail.access_list else []
    if detail.type >= DYNAMIC_FEE:
        out["maxFeePerGas"] = hex(detail.max_fee)
        out["maxPriorityFeePerGas"] = hex(detail.max_priority_fee)
    if detail.type == BLOB:
        out["maxFeePerBlobGas"] = hex(detail.max_blob_fee)
        out["blobVersionedHashes"] = list(map(hex_data, detail.blobs))
    if detail.type == SET_CODE:
        out["authorizationList"] = [
            {
                "chainId": hex(signed.chain_id),
                "address": hex_data(signed.address),
                "nonce": hex(signed.nonce),
                "yParity": hex(signed.y_parity),
                "r": hex(signed.r),
                "s": hex(signed.s),
            }
            for signed in detail.authorizations
        ]
    return out


def included_texts(block: Block, transactions: Iterable[Transaction], pending: Mapping[bytes, Json]) -> Iterator[Any]:
    """Render a block's transactions. The text that one had while `pending` is reused: only place and price differ."""
    header = block.header
    before_index = orjson.dumps(_place(header, 0)).removesuffix(b'0"}')
    for index, transaction in enumerate(transactions):
        known = pending.get(transaction.hash)
        if known is None:
            yield transaction_json(transaction, header, index)
            continue
        rest, detail = known.text[_NO_PLACE_BYTES:], transaction.detail
        if isinstance(detail, EthereumTransaction) and (price := detail.price(header.base_fee)) != detail.max_fee:
            rest = rest.replace(_PRICE % detail.max_fee, _PRICE % price)
        yield Json(b'%b%x"%b' % (before_index, index, rest))


def access_list_json(accesses: AccessList) -> list[dict[str, Any]]:
    """Render an access list (EIP-2930)."""
    return [{"address": hex_data(address), "storageKeys": list(map(hex_data, slots))} for address, slots in accesses]


def _place(header: Header | None, index: int) -> dict[str, str | None]:
    """Render a transaction's position; null fields if it is pending."""
    return {
        "blockHash": None if header is None else hex_data(header.hash),
        "blockNumber": None if header is None else hex(header.number),
        "blockTimestamp": None if header is None else hex(header.timestamp),
        "transactionIndex": None if header is None else hex(index),
    }


# The start of a pending transaction's text, up to the comma after its place.
_NO_PLACE_BYTES = len(orjson.dumps(_place(None, 0))) - 1
_PRICE = b'"gasPrice":"0x%x"'


def _foreign_json(transaction: Transaction, header: Header | None, index: int) -> dict[str, Any]:
    return {
        **_place(header, index),
        "hash": hex_data(transaction.hash),
        "from": hex_data(transaction.sender),
        "nonce": None if transaction.nonce is None else hex(transaction.nonce),
        "gas": hex(transaction.gas),
        "gasPrice": hex(transaction.fee),
        "conflicts": [hex_data(claim) for claim in transaction.conflicts],
        "raw": hex_data(transaction.raw),
    }


def receipt_json(
    transaction: Transaction, receipt: Receipt, header: Header, index: int, gas: int, logs: Any
) -> dict[str, Any]:
    """Render the receipt at `index`; `gas` is the transaction's own gas used, `logs` the JSON of its logs."""
    detail = transaction.detail
    is_ethereum = isinstance(detail, EthereumTransaction)
    creates = is_ethereum and detail.to is None
    blobs = detail.blobs if is_ethereum else ()
    return {
        "transactionHash": hex_data(transaction.hash),
        "transactionIndex": hex(index),
        "blockHash": hex_data(header.hash),
        "blockNumber": hex(header.number),
        "from": hex_data(transaction.sender),
        "to": hex_data(detail.to) if is_ethereum and detail.to is not None else None,
        "type": hex(receipt.type),
        "status": "0x1" if receipt.succeeded else "0x0",
        "gasUsed": hex(gas),
        "cumulativeGasUsed": hex(receipt.cumulative_gas),
        "effectiveGasPrice": hex(price_paid(transaction, header)),
        "contractAddress": hex_data(created_address(transaction.sender, detail.nonce)) if creates else None,
        "logs": logs,
        "logsBloom": hex_data(bloom_of(receipt.logs)) if receipt.logs else _NO_BLOOM,
        **({"blobGasUsed": hex(GAS_BLOB * len(blobs)), "blobGasPrice": hex(BLOB_BASE_FEE)} if blobs else {}),
    }


def log_json(log: Log, place: int, block: Block, index: int, *, removed: bool = False) -> dict[str, Any]:
    """Render log `place` of the block, emitted by transaction `index`. `removed` marks a reorganised block."""
    return {
        "address": hex_data(log.address),
        "topics": list(map(hex_data, log.topics)),
        "data": hex_data(log.data),
        "blockNumber": hex(block.number),
        "transactionHash": hex_data(block.transaction_hashes[index]),
        "transactionIndex": hex(index),
        "blockHash": hex_data(block.hash),
        "blockTimestamp": hex(block.header.timestamp),
        "logIndex": hex(place),
        "removed": removed,
    }


def progress_json(progress: SyncProgress) -> dict[str, Any]:
    """Render sync progress."""
    return {
        "startingBlock": hex(progress.starting),
        "currentBlock": hex(progress.current),
        "highestBlock": hex(progress.highest),
    }


def price_paid(transaction: Transaction, header: Header) -> int:
    """Return the effective gas price in that block."""
    detail = transaction.detail
    return detail.price(header.base_fee) if isinstance(detail, EthereumTransaction) else transaction.fee


def gas_used(receipts: Sequence[Receipt], index: int) -> int:
    """Return the gas used by the transaction at `index` alone."""
    return receipts[index].cumulative_gas - (receipts[index - 1].cumulative_gas if index else 0)


def plain(value: Any) -> Any:
    """Convert a value to JSON data: bytes become hex, large integers hex quantities."""
    if isinstance(value, dict):
        return {plain_key(key): plain(item) for key, item in value.items()}
    if isinstance(value, (list, tuple)):
        return [plain(item) for item in value]
    if isinstance(value, bytes):
        return hex_data(value)
    if isinstance(value, str):
        return sendable(value)
    if isinstance(value, int) and not isinstance(value, bool) and abs(value) > EXACT_INTEGER_MAX:
        return hex(value)
    return value


def plain_key(key: Any) -> str:
    """Convert a key to a JSON object key."""
    return hex_data(key) if isinstance(key, bytes) else sendable(str(key))
