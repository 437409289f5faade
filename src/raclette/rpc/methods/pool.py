"""RPC methods that list the mempool."""

from collections.abc import Iterable, Iterator, Mapping
from functools import lru_cache
from itertools import islice
from typing import Any, TypeAlias

from raclette.chain.ledger import Transaction
from raclette.chain.transaction import EthereumTransaction
from raclette.primitives.keys import checksum_address
from raclette.rpc.encoding import encode_each
from raclette.rpc.parameter_types import ADDRESS
from raclette.rpc.render import hex_data
from raclette.rpc.table import Context, MethodTable, Parameter, Reads

# Transactions of each sort shown by one answer.
SHOWN_MAX = 1_000
# Senders recur in each answer while they wait, and a checksum costs more than the rest of a cached entry.
_checksummed = lru_cache(4 * SHOWN_MAX)(checksum_address)

# By place: the nonce, or the hash where there are no nonces.
_Shown: TypeAlias = dict[str, Any]


def status(context: Context) -> dict[str, str]:
    """Count executable transactions (`pending`) and those that wait for an earlier nonce (`queued`)."""
    stats = context.view.mempool()
    return {"pending": hex(stats["pending"]), "queued": hex(stats["queued"])}


async def content(context: Context) -> dict[str, dict[str, _Shown]]:
    """Return the best 1,000 `pending` and first 1,000 `queued` transactions by sender and nonce (else hash)."""
    room = context.limits.response_bytes_max
    chosen = _by_sort(context)
    texts = {sort: await encode_each(map(context.lookup.waiting_json, found), room) for sort, found in chosen.items()}
    return {sort: _by_sender(found, texts[sort]) for sort, found in chosen.items()}


async def content_of(context: Context, sender: bytes) -> dict[str, _Shown]:
    """Return one sender's `pending` and `queued` transactions by nonce."""
    found = list(context.view.pool.waiting(sender))
    texts = await encode_each(context.lookup.waiting_json(each) for each, _ in found)
    shown: dict[str, _Shown] = {"pending": {}, "queued": {}}
    for (transaction, is_pending), text in zip(found, texts, strict=True):
        shown["pending" if is_pending else "queued"][_place(transaction)] = text
    return shown


def inspect(context: Context) -> dict[str, dict[str, _Shown]]:
    """Summarise each transaction of `txpool_content` in one line: recipient, value, gas and price."""
    return {sort: _by_sender(found, map(_line, found)) for sort, found in _by_sort(context).items()}


async def pending(context: Context) -> list[Any]:
    """Return the best 1,000 executable transactions in block order."""
    waiting = context.view.pooled_transactions(SHOWN_MAX)
    return await encode_each(map(context.lookup.waiting_json, waiting), context.limits.response_bytes_max)


def _by_sort(context: Context) -> Mapping[str, list[Transaction]]:
    queued = (transaction for transaction, is_pending in context.view.pool.waiting() if not is_pending)
    return {
        "pending": list(context.view.pooled_transactions(SHOWN_MAX)),
        "queued": list(islice(queued, SHOWN_MAX)) if context.view.mempool()["queued"] else [],
    }


def _by_sender(found: Iterable[Transaction], shown: Iterable[Any]) -> dict[str, _Shown]:
    senders: dict[str, _Shown] = {}
    texts: Iterator[Any] = iter(shown)
    for transaction in found:
        senders.setdefault(_checksummed(transaction.sender), {})[_place(transaction)] = next(texts)
    return senders


def _place(transaction: Transaction) -> str:
    return hex_data(transaction.hash) if transaction.nonce is None else str(transaction.nonce)


def _line(transaction: Transaction) -> str:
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
