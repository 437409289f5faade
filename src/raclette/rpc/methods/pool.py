"""RPC methods that list the mempool."""

from collections.abc import Iterable, Iterator, Mapping
from functools import lru_cache
from itertools import islice
from typing import Any

from raclette.chain.ledger import Transaction
from raclette.chain.transaction import EthereumTransaction
from raclette.primitives.keys import checksum_address
from raclette.rpc.encoding import encode_each
from raclette.rpc.parameter_types import ADDRESS
from raclette.rpc.render import hex_data
from raclette.rpc.table import Context, MethodTable, Parameter, Reads

# An answer lists at most this many pending transactions, and as many queued ones.
SHOWN_MAX = 1_000
# Clients poll the mempool, so the same senders recur. A transaction's JSON is cached already (`waiting_json`), which
# leaves the sender's checksum as the largest cost of an entry.
_checksummed = lru_cache(4 * SHOWN_MAX)(checksum_address)

# One sender's rendered transactions by nonce, or by hash if the ledger has no nonces.
type _ByNonce = dict[str, Any]


def status(context: Context) -> dict[str, str]:
    """Count executable transactions (`pending`) and those that wait for an earlier nonce (`queued`)."""
    stats = context.view.mempool()
    return {"pending": hex(stats["pending"]), "queued": hex(stats["queued"])}


async def content(context: Context) -> dict[str, dict[str, _ByNonce]]:
    """Return the best 1,000 `pending` and first 1,000 `queued` transactions by sender and nonce (else hash)."""
    bytes_max = context.limits.response_bytes_max
    groups = _pending_and_queued(context)
    texts = {
        name: await encode_each(map(context.lookup.waiting_json, group), bytes_max) for name, group in groups.items()
    }
    return {name: _by_sender(group, texts[name]) for name, group in groups.items()}


async def content_of(context: Context, sender: bytes) -> dict[str, _ByNonce]:
    """Return one sender's `pending` and `queued` transactions by nonce."""
    pooled = list(context.view.pool.waiting(sender))
    texts = await encode_each(context.lookup.waiting_json(each) for each, _ in pooled)
    result: dict[str, _ByNonce] = {"pending": {}, "queued": {}}
    for (transaction, is_pending), text in zip(pooled, texts, strict=True):
        result["pending" if is_pending else "queued"][_nonce_or_hash(transaction)] = text
    return result


def inspect(context: Context) -> dict[str, dict[str, _ByNonce]]:
    """Summarise each transaction of `txpool_content` in one line: recipient, value, gas and price."""
    return {name: _by_sender(group, map(_summary_line, group)) for name, group in _pending_and_queued(context).items()}


async def pending(context: Context) -> list[Any]:
    """Return the best 1,000 executable transactions in block order."""
    waiting = context.view.pooled_transactions(SHOWN_MAX)
    return await encode_each(map(context.lookup.waiting_json, waiting), context.limits.response_bytes_max)


def _pending_and_queued(context: Context) -> Mapping[str, list[Transaction]]:
    queued = (transaction for transaction, is_pending in context.view.pool.waiting() if not is_pending)
    return {
        "pending": list(context.view.pooled_transactions(SHOWN_MAX)),
        "queued": list(islice(queued, SHOWN_MAX)) if context.view.mempool()["queued"] else [],
    }


def _by_sender(transactions: Iterable[Transaction], rendered: Iterable[Any]) -> dict[str, _ByNonce]:
    """Group the `rendered` transactions, which are in the order of `transactions`, by sender and nonce."""
    senders: dict[str, _ByNonce] = {}
    texts: Iterator[Any] = iter(rendered)
    for transaction in transactions:
        senders.setdefault(_checksummed(transaction.sender), {})[_nonce_or_hash(transaction)] = next(texts)
    return senders


def _nonce_or_hash(transaction: Transaction) -> str:
    return hex_data(transaction.hash) if transaction.nonce is None else str(transaction.nonce)


def _summary_line(transaction: Transaction) -> str:
    detail = transaction.detail
    if not isinstance(detail, EthereumTransaction):
        return f"{transaction.size} bytes, {transaction.gas} gas × {transaction.fee}"
    receiver = "contract creation" if detail.to is None else checksum_address(detail.to)
    return f"{receiver}: {detail.value} wei + {detail.gas} gas × {detail.max_fee} wei"


def register(table: MethodTable) -> None:
    """Add this file's methods."""
    add = table.add
    add("txpool_status", Reads.NODE, returns="object", example={"pending": "0x2", "queued": "0x0"})(status)
    add("txpool_content", Reads.NODE, returns="object")(content)
    add("txpool_contentFrom", Reads.NODE, Parameter("sender", ADDRESS), returns="object")(content_of)
    add("txpool_inspect", Reads.NODE, returns="object")(inspect)
    add("eth_pendingTransactions", Reads.NODE, returns="array of transactions")(pending)
