"""RPC methods that submit transactions and look up transactions and receipts."""

import asyncio
from typing import Any

from raclette.node.host import NewHead
from raclette.primitives.errors import Refused
from raclette.rpc.backend import NoticeStream
from raclette.rpc.encoding import Json
from raclette.rpc.errors import LIMIT_EXCEEDED, RpcError, refusal, server_error
from raclette.rpc.http.admission import release_request_slot
from raclette.rpc.http.clients import Slots, limit_exceeded
from raclette.rpc.logs import encode_receipt
from raclette.rpc.parameter_types import COUNT, DATA, HASH, Kind, read_data, read_list
from raclette.rpc.render import hex_data, transaction_json
from raclette.rpc.table import Context, MethodTable, Parameter, Reads

# Default seconds of waiting for a receipt (geth's).
RECEIPT_TIMEOUT_S = 20.0
# geth's code: sent, but not yet in a block.
NOT_MINED = 4
# Transactions in one raclette_sendRawTransactions.
SEND_MANY_MAX = 5_000


async def send_raw(context: Context, raw: bytes) -> str:
    """Validate a signed transaction, add it to the mempool and broadcast it. Errors give the reason."""
    try:
        return hex_data(await context.backend.submit(raw))
    except Refused as refused:
        raise refusal(refused) from None


class SyncSender:
    """Handler of `eth_sendRawTransactionSync`.

    While a request waits for its receipt, it releases its slot among the server's concurrent requests, so that others
    can run. `_slots` limits the waiting requests instead, with the same limits as the server's queue.
    """

    def __init__(self) -> None:
        self._slots: Slots | None = None

    async def send(self, context: Context, raw: bytes, patience_ms: int) -> Json:
        """Submit a transaction and wait for its receipt.

        On timeout the error has code 4 and the hash as `data`. The transaction is still pending: do not resend it.
        """
        self._slots = self._slots or Slots(context.limits.waiting_max, context.limits.client_share)
        if not self._slots.can_take(context.client):
            raise RpcError(LIMIT_EXCEEDED, limit_exceeded(self._slots, "waits for receipts", "max_queued_requests"))
        # Time out before the server's own limit does, so that the client gets the error with the transaction's hash.
        timeout_s = min(patience_ms / 1_000 or RECEIPT_TIMEOUT_S, context.limits.request_s * 0.9)
        new_heads = context.backend.subscribe(NewHead)
        slot = self._slots.add(context.client, cut=None)  # no callback by which another client could end this wait
        try:
            hash_hex = await send_raw(context, raw)
            release_request_slot()
            async with asyncio.timeout(timeout_s):
                return await self._wait_for_receipt(context, bytes.fromhex(hash_hex[2:]), new_heads)
        except TimeoutError:
            message = f"The transaction was added to the transaction pool but wasn't processed in {timeout_s:g}s"
            raise RpcError(NOT_MINED, message, hash_hex) from None
        finally:
            slot.close()
            new_heads.close()

    async def _wait_for_receipt(self, context: Context, transaction_hash: bytes, new_heads: NoticeStream) -> Json:
        """Look for the receipt now and after each new head. Raises RpcError if the node stops first."""
        found = await receipt(context, transaction_hash)
        if found is None:
            async for _ in new_heads:
                found = await receipt(context, transaction_hash)
                if found is not None:
                    break
        if found is None:
            raise server_error("the node is stopping")
        return found


async def send_raw_many(context: Context, raws: list[bytes]) -> list[Any]:
    """Submit transactions in order, faster than singly. Errors have `code`, `message` and `data.reason`."""
    outcomes = await context.backend.submit_many(raws)
    return [hex_data(entry) if isinstance(entry, bytes) else refusal(entry).as_json() for entry in outcomes]


def by_hash(context: Context, transaction_hash: bytes) -> dict[str, Any] | None:
    """Return a canonical or pending transaction; a pending one has no block."""
    located = context.view.locate(transaction_hash)
    if located is not None:
        return transaction_json(located.transaction, located.header, located.index)
    pooled = context.view.pooled(transaction_hash)
    return None if pooled is None else transaction_json(pooled)


def raw_by_hash(context: Context, transaction_hash: bytes) -> str:
    """Return the signed bytes of a canonical or pending transaction, or 0x."""
    located = context.view.locate(transaction_hash)
    transaction = context.view.pooled(transaction_hash) if located is None else located.transaction
    return "0x" if transaction is None else hex_data(transaction.raw)


async def receipt(context: Context, transaction_hash: bytes) -> Json | None:
    """Return the transaction's receipt; null until it is in a block."""
    view = context.view
    located = view.locate(transaction_hash)
    block = None if located is None else view.block(located.header.hash)
    if located is None or block is None:
        return None
    receipts = await context.lookup.receipts(view, block)
    logs_before = sum(len(each.logs) for each in receipts[: located.index])
    lookup = context.lookup
    return Json(await encode_receipt(lookup, located.transaction, block, receipts, located.index, logs_before))


RAW_TRANSACTIONS = Kind("array of data", "Signed transactions.", read_list(read_data, SEND_MANY_MAX), ["0x02f8…"])


def register(table: MethodTable) -> None:
    """Add this file's methods."""
    transaction_hash = Parameter("hash", HASH)
    raw = Parameter("transaction", DATA, about="The signed transaction.", example="0x02f8…")
    add = table.add
    add("eth_sendRawTransaction", Reads.NODE, raw, returns="hash", example=HASH.example)(send_raw)
    add(
        "eth_sendRawTransactionSync",
        Reads.NODE,
        raw,
        Parameter("patience", COUNT, 0, about="Timeout in milliseconds; 0 means 20 seconds.", example=1_000),
        returns="receipt",
        example={"status": "0x1", "…": "…"},
    )(SyncSender().send)
    add("eth_getTransactionByHash", Reads.TRANSACTION, transaction_hash, returns="transaction or null")(by_hash)
    add("eth_getRawTransactionByHash", Reads.TRANSACTION, transaction_hash, returns="data", example="0x02f8…")(
        raw_by_hash
    )
    add(
        "eth_getTransactionReceipt",
        Reads.TRANSACTION,
        transaction_hash,
        returns="receipt or null",
        example={"status": "0x1", "…": "…"},
    )(receipt)
    add(
        "raclette_sendRawTransactions",
        Reads.NODE,
        Parameter("transactions", RAW_TRANSACTIONS),
        returns="array of hashes or errors",
        example=[HASH.example],
    )(send_raw_many)
