"""Sends, finds and verifies *stamps*: records of a file's SHA-256 on the chain, which prove that the file existed.

Two ledgers (chain applications) support them. On `community`, a stamp is a transaction to the *notary*, which indexes
stamps by hash. On `data`, it is an *entry* in a plain list, so finding it needs a scan, and the state has no time for
it. A *receipt* here is a verified proof that a transaction is final.
"""

from collections.abc import Callable
from contextlib import suppress
from typing import Any

from raclette.ledgers import ledger_of
from raclette.ledgers.community.notary import NOTARY_ADDRESS, sign_stamp
from raclette.ledgers.community.part import PartTransaction
from raclette.ledgers.data import Entry, sign_entry
from raclette.ledgers.data.ledger import ENTRIES_SHOWN_MAX
from raclette.ledgers.traits import STAMPS, has_own_entries
from raclette.primitives.hashing import keccak256
from raclette.primitives.keys import AccountKey, checksum_address, parse_address
from raclette.wallet import operations
from raclette.wallet.client import RpcClient
from raclette.wallet.pending_transactions import Keep, equal_request, find_stuck_duplicate
from raclette.wallet.receipts import FalseReceipt, ProvenTransaction
from raclette.wallet.rpc_errors import FalseAnswer, refusing_malformed

_QUERY = "raclette_query"
# A search ends after this many stamps, since anyone can stamp with new keys, and a node can claim any count.
FOUND_MAX = 10_000


def entry_of(digest: bytes) -> bytes:
    """Return the entry of `data` that stamps the file with this SHA-256."""
    return b'{"stamp":"%b"}' % digest.hex().encode()


async def _uses_entries(client: RpcClient) -> bool:
    """Return whether the chain's stamps are entries. Raises Refused if it does not support stamps."""
    if has_own_entries(await operations.capabilities_of(client)):
        return True
    await operations.require_capability(client, STAMPS, "files are stamped")
    return False


async def own_stamp(client: RpcClient, key: AccountKey, digest: bytes) -> dict[str, Any] | None:
    """Return {"hash", "block"} of the account's stamp of a file, if a block has one. Raises Refused."""
    if await _uses_entries(client):
        # An entry's signature is deterministic, so signing it again gives the earlier transaction's hash.
        raw = sign_entry(key, chain_id=await operations.chain_id(client), data=entry_of(digest))
        receipt = await client.call("eth_getTransactionReceipt", transaction_hash := "0x" + keccak256(raw).hex())
        return None if receipt is None else {"hash": transaction_hash, "block": int(receipt["blockNumber"], 16)}
    stamp = await client.call(_QUERY, "stamp", ["0x" + digest.hex(), checksum_address(key.address)])
    return None if stamp is None else {"hash": stamp["transaction"], "block": stamp["block"]}


async def submit(client: RpcClient, key: AccountKey, digest: bytes, keep: Keep) -> dict[str, Any]:
    """Submit a stamp and return {"hash", "nonce"}. If an equal stamp is pending, return its hash. Raises Refused.

    `keep` records the signed transaction before the node gets it.
    """
    if await _uses_entries(client):
        return await operations.add_entry(client, key, entry_of(digest), keep)
    if earlier := await find_stuck_duplicate(client, key.address, equal_request(NOTARY_ADDRESS, value=0, data=digest)):
        return {"hash": earlier, "nonce": None}
    chain = await operations.chain_id(client)
    return await operations.send_next(
        client, key.address, lambda nonce: sign_stamp(key, chain_id=chain, nonce=nonce, digest=digest), keep=keep
    )


async def find(client: RpcClient, digest: bytes, progress: Callable[[int, int], None]) -> list[dict[str, Any]]:
    """Return a file's stamps in the chain's state, earliest first, as {"author", "time", "block", "transaction"}.

    At most `FOUND_MAX`. On `data` only `author` is known, and `entry` is added. `progress` gets the records read and
    their total. Raises Refused, FalseAnswer.
    """
    search = _scan_entries if await _uses_entries(client) else _list_stamps
    with refusing_malformed(_QUERY):  # turns the errors from a malformed response into FalseAnswer
        return (await search(client, digest, progress))[:FOUND_MAX]


async def _list_stamps(client: RpcClient, digest: bytes, progress: Callable[[int, int], None]) -> list[dict[str, Any]]:
    stamps: list[dict[str, Any]] = []
    page = await client.call(_QUERY, "stamps", ["0x" + digest.hex()])
    count = page["count"]
    while True:
        stamps += (
            _stamp_json(one["author"], int(one["time"]), int(one["block"]), one["transaction"])
            for one in page["stamps"]
        )
        if len(stamps) >= min(count, FOUND_MAX):
            return stamps
        if not page["stamps"]:
            raise FalseAnswer(_QUERY, f"it counts {count} stamps and lists {len(stamps)}")
        progress(len(stamps), count)
        page = await client.call(_QUERY, "stamps", ["0x" + digest.hex(), len(stamps)])


async def _scan_entries(client: RpcClient, digest: bytes, progress: Callable[[int, int], None]) -> list[dict[str, Any]]:
    stamps, wanted, count = [], "0x" + entry_of(digest).hex(), await client.call(_QUERY, "count", [])
    for first in range(0, count, ENTRIES_SHOWN_MAX):
        progress(first, count)
        page = await client.call(_QUERY, "entries", [first, ENTRIES_SHOWN_MAX])
        if not page:
            raise FalseAnswer(_QUERY, f"it counts {count} entries and lists {first}")
        stamps += [
            _stamp_json(entry["author"]) | {"entry": number}
            for number, entry in enumerate(page, first)
            if entry["data"] == wanted
        ]
        if len(stamps) >= FOUND_MAX:
            break
    return stamps


def _stamp_json(
    author: str, time: int | None = None, block: int | None = None, hash_: str | None = None
) -> dict[str, Any]:
    return {"author": checksum_address(parse_address(author)), "time": time, "block": block, "transaction": hash_}


def check_own(proven: ProvenTransaction, digest: bytes, author: str) -> None:
    """Raise FalseAnswer unless the transaction that a node has named is this author's stamp of this file."""
    with suppress(FalseReceipt):
        if (found := stamp_in(proven, digest)) is not None and found["author"] == author:
            return
    raise FalseAnswer(_QUERY, f"0x{keccak256(proven.raw).hex()} is not this account's stamp of this file")


def stamp_in(proven: ProvenTransaction, digest: bytes) -> dict[str, Any] | None:
    """Return the stamp that a receipt proves, as `find` does; None if it stamps another file.

    Raises FalseReceipt if its transaction is no successful stamp.
    """
    transaction = ledger_of(proven.rules).decode(proven.raw)
    detail = transaction.detail  # the fields that are specific to the ledger
    if isinstance(transaction, PartTransaction) and detail.to == NOTARY_ADDRESS:  # the ledger `community`
        is_same = detail.data == digest
    elif isinstance(detail, Entry) and detail.data.startswith(b'{"stamp":'):
        is_same = detail.data == entry_of(digest)
    else:
        raise FalseReceipt(f"its transaction 0x{transaction.hash.hex()} is not a stamp")
    if not proven.receipt.succeeded:
        raise FalseReceipt(f"its transaction 0x{transaction.hash.hex()} has failed")
    author, header = checksum_address(transaction.sender), proven.header
    return _stamp_json(author, header.timestamp, header.number, "0x" + transaction.hash.hex()) if is_same else None
