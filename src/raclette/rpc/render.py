"""JSON rendering of headers, blocks, transactions and receipts. Source: Ethereum's execution-apis.

The `*_json` functions return dictionaries and lists. The `*_text` functions build encoded JSON directly, for speed.

Numbers are hex without padding (`hex`), and bytes have two digits each (`hex_data`). `plain` is for Raclette's own
methods, where small numbers stay JSON numbers.

A `Transaction` has the fields common to all ledgers (a chain's applications); its `fee` is a price per unit of gas. Its
`detail` is an `EthereumTransaction`, or a ledger's own type, as for UTXOs.
"""

from collections.abc import Sequence
from functools import lru_cache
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

# Integers beyond this are written as hex text: JavaScript would round them.
EXACT_INTEGER_MAX = 2**53 - 1
# What Ethereum allows in a header's `extraData`: web3.py refuses a block that shows more.
EXTRA_DATA_SHOWN_MAX = 32
# Wei per blob gas: always the minimum, since the blob limit equals the target.
BLOB_BASE_FEE = 1
_NO_BLOOM = ZERO_BLOOM.hex()
# The position of a transaction that is in no block.
_PENDING = '"blockHash":null,"blockNumber":null,"blockTimestamp":null,"transactionIndex":null'
# The header fields that Ethereum's upgrades from Shanghai on have added, in the order of LATER_FIELDS. `header.later`
# counts how many of them a header has. Their values are constant here, except that of `blobGasUsed`.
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
    """Render a header with all the fields that its hash covers.

    Consensus protocols may put more into `extraData` than Ethereum's clients accept. It is then cut unless `whole`, and
    the non-standard field `consensusData` has all of it.
    """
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


def as_pending(rendered: dict[str, Any]) -> dict[str, Any]:
    """Set the fields that a pending block lacks to null."""
    return {**rendered, "hash": None, "miner": None, "nonce": None}


def block_json(block: Block, transactions: Any, *, whole: bool = False) -> dict[str, Any]:
    """Render a block; `transactions` is the list of hashes or objects, or its JSON. `whole`: as in `header_json`."""
    out = {
        **header_json(block.header, whole=whole),
        "size": hex(block_size(block)),
        "uncles": [],
        "transactions": transactions,
    }
    if block.header.later:  # the header has fields of later forks, of which `withdrawalsRoot` is the first
        out["withdrawals"] = []
    return out


def block_size(block: Block) -> int:
    """Return the size of the block's Ethereum RLP, in which typed transactions are wrapped as strings."""
    # In RLP, the length prefix of a string starts at 0x80, and that of a list at 0xC0.
    body = 0
    for raw in block.transactions:
        body += len(raw)
        if raw[:1] < b"\x80":  # a typed transaction starts with its type byte
            body += len(encode_length(len(raw), 0x80))
    empty_lists = 2 if block.header.later else 1  # one byte each: the uncles, and the withdrawals if present
    inner = len(block.header.encoded) + len(encode_length(body, 0xC0)) + body + empty_lists  # [header, transactions, …]
    return len(encode_length(inner, 0xC0)) + inner


def transaction_json(transaction: Transaction, header: Header | None = None, index: int = 0) -> dict[str, Any]:
    """Return `transaction_text` as a dictionary."""
    rendered: dict[str, Any] = orjson.loads(transaction_text(transaction, header, index))
    return rendered


def transaction_text(transaction: Transaction, header: Header | None = None, index: int = 0) -> bytes:
    """Render the transaction at `index` of a block, or a pending one. All values are hex, so none needs escaping.

    Non-Ethereum transactions have the common fields, their bytes in `raw`, and in `conflicts` the resources that only
    one transaction can consume.
    """
    position = (
        _PENDING
        if header is None
        else f'{_position_prefix(header.hash, header.number, header.timestamp)}"{hex(index)}"'
    )
    start = f'{{{position},"hash":"0x{transaction.hash.hex()}","from":"0x{transaction.sender.hex()}"'  # an open object
    detail = transaction.detail  # the decoded fields, whose type depends on the ledger
    if not isinstance(detail, EthereumTransaction):
        return (start + _append_fields(_non_ethereum_fields(transaction)) + "}").encode()
    # `_blob_or_set_code_fields` renders the last three fields.
    kind, chain_id, nonce, tip, max_fee, gas, to, value, data, access_list, parity, r, s, _, _, _ = detail
    price = max_fee if header is None else detail.price(header.base_fee)  # pending: no base fee yet, so show the cap
    extra_fields = "" if chain_id is None else f',"chainId":"{hex(chain_id)}"'  # None: signed without EIP-155
    if kind != LEGACY:
        accesses = orjson.dumps(access_list_json(access_list)).decode() if access_list else "[]"
        extra_fields += f',"yParity":"{hex(parity)}","accessList":{accesses}'
    if kind >= DYNAMIC_FEE:  # the later types BLOB and SET_CODE have the fees of EIP-1559 too
        extra_fields += f',"maxFeePerGas":"{hex(max_fee)}","maxPriorityFeePerGas":"{hex(tip)}"'
    if kind in (BLOB, SET_CODE):
        extra_fields += _append_fields(_blob_or_set_code_fields(detail))
    return (
        f'{start},"to":{_address(to)},"nonce":"{hex(nonce)}","value":"{hex(value)}","input":"0x{data.hex()}",'
        f'"gas":"{hex(gas)}","gasPrice":"{hex(price)}","type":"{hex(kind)}","v":"{hex(detail.v)}","r":"{hex(r)}",'
        f'"s":"{hex(s)}"{extra_fields}}}'
    ).encode()


def _append_fields(fields: dict[str, Any]) -> str:
    """Return `,"key":value,...` for insertion into the text of a JSON object. `fields` must not be empty."""
    return "," + orjson.dumps(fields)[1:-1].decode()


def _address(address: bytes | None) -> str:
    """Return an address as JSON text, with its quotes."""
    return "null" if address is None else f'"0x{address.hex()}"'


@lru_cache(maxsize=1)  # a block's transactions are rendered one after another
def _position_prefix(block_hash: bytes, number: int, timestamp: int) -> str:
    """Return the JSON fields that locate a transaction in a block. The caller appends the value of the last one."""
    return (
        f'"blockHash":"0x{block_hash.hex()}","blockNumber":"{hex(number)}","blockTimestamp":"{hex(timestamp)}",'
        '"transactionIndex":'
    )


def _blob_or_set_code_fields(detail: EthereumTransaction) -> dict[str, Any]:
    """Render the fields that only the types `BLOB` and `SET_CODE` have."""
    if detail.type == BLOB:
        return {"maxFeePerBlobGas": hex(detail.max_blob_fee), "blobVersionedHashes": list(map(hex_data, detail.blobs))}
    return {
        "authorizationList": [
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
    }


def access_list_json(accesses: AccessList) -> list[dict[str, Any]]:
    """Render an access list (EIP-2930)."""
    return [{"address": hex_data(address), "storageKeys": list(map(hex_data, slots))} for address, slots in accesses]


def _non_ethereum_fields(transaction: Transaction) -> dict[str, Any]:
    return {
        "nonce": None if transaction.nonce is None else hex(transaction.nonce),
        "gas": hex(transaction.gas),
        "gasPrice": hex(transaction.fee),
        "conflicts": [hex_data(claim) for claim in transaction.conflicts],
        "raw": hex_data(transaction.raw),
    }


def receipt_json(
    transaction: Transaction, receipt: Receipt, header: Header, index: int, gas: int, logs: Any
) -> dict[str, Any]:
    """Return `receipt_text` as a dictionary, with the value `logs`."""
    return {**orjson.loads(receipt_text(transaction, receipt, header, index, gas)), "logs": logs}


def receipt_text(
    transaction: Transaction, receipt: Receipt, header: Header, index: int, gas: int, logs: str = ""
) -> bytes:
    """Render the receipt at `index`; `gas` is the transaction's own gas used, `logs` its logs' JSON with commas."""
    detail = transaction.detail
    to, created, price, extra_fields = None, None, transaction.fee, ""
    if isinstance(detail, EthereumTransaction):
        to, price = detail.to, detail.price(header.base_fee)
        if to is None:  # a contract creation; its address is shown even if it has failed
            created = created_address(transaction.sender, detail.nonce)
        if detail.blobs:
            extra_fields = _append_fields(
                {"blobGasUsed": hex(GAS_BLOB * len(detail.blobs)), "blobGasPrice": hex(BLOB_BASE_FEE)}
            )
    return (
        f'{{"transactionHash":"0x{transaction.hash.hex()}","transactionIndex":"{hex(index)}",'
        f'"blockHash":"0x{header.hash.hex()}","blockNumber":"{hex(header.number)}",'
        f'"from":"0x{transaction.sender.hex()}","to":{_address(to)},"type":"{hex(receipt.type)}",'
        f'"status":"{"0x1" if receipt.succeeded else "0x0"}","gasUsed":"{hex(gas)}",'
        f'"cumulativeGasUsed":"{hex(receipt.cumulative_gas)}","effectiveGasPrice":"{hex(price)}",'
        f'"contractAddress":{_address(created)},"logs":[{logs}],'
        f'"logsBloom":"0x{bloom_of(receipt.logs).hex() if receipt.logs else _NO_BLOOM}"{extra_fields}}}'
    ).encode()


def log_json(log: Log, log_index: int, block: Block, index: int, *, removed: bool = False) -> dict[str, Any]:
    """Render a log. `log_index` is its index within the block, and `index` is that of its transaction.

    `removed` means that a reorganisation has removed the block.
    """
    return {
        "address": hex_data(log.address),
        "topics": list(map(hex_data, log.topics)),
        "data": hex_data(log.data),
        "blockNumber": hex(block.number),
        "transactionHash": hex_data(block.transaction_hashes[index]),
        "transactionIndex": hex(index),
        "blockHash": hex_data(block.hash),
        "blockTimestamp": hex(block.header.timestamp),
        "logIndex": hex(log_index),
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
        return sendable(value)  # replaces lone surrogates, which UTF-8 cannot encode
    if isinstance(value, int) and not isinstance(value, bool) and abs(value) > EXACT_INTEGER_MAX:
        return hex(value)
    return value


def plain_key(key: Any) -> str:
    """Convert a key to a JSON object key."""
    return hex_data(key) if isinstance(key, bytes) else sendable(str(key))
