"""Paged RPC methods over the address index: an account's transactions, token transfers and holders.

Block explorers list what concerns one address, which would otherwise take a scan of the whole chain. The index
(`chain.address_index`) has sorted *rows* for each address, and `kind` selects what they point to:

- SENT, MET, CREATED: a transaction that the address sent, that involves it otherwise, or that created it.
- TOKEN: a transfer of the token with this address. HOLDER: a token transfer from or to this address.
- HAS_HAD: a token that this account has ever held. WAS_HAD_BY: an account that has ever held this token.

A page's "next" is the `cursor` for the following page, or None at the end. There are two sorts of list:

- Events go back in time from a `Place` (block number, transaction index, log index), which is excluded: at first END,
  which lies after all others, then the cursor. `find` loads each row's block, transaction and receipt (`IndexHit`).
- Balances ascend by row: the other party's address, plus a 32-byte token id for ERC-1155. The cursor is the last row.

`first_block` gives {"first": the oldest block covered} on a pruned node or a *fork* (a development chain that continues
a remote one), and otherwise {}. The handlers' docstrings appear in the RPC reference.
"""

import asyncio
from collections.abc import Iterator
from itertools import islice
from typing import Any

from raclette.chain.address_index import (
    CREATED,
    END,
    HAS_HAD,
    HOLDER,
    MET,
    PLACE_BYTES,
    SENT,
    TOKEN,
    WAS_HAD_BY,
    Place,
    row_suffixes,
)
from raclette.chain.header import ADDRESS_BYTES
from raclette.primitives.hashing import keccak256
from raclette.rpc.account_history import entries_of, events_of, notes_of
from raclette.rpc.encoding import encode_each
from raclette.rpc.index_queries import IndexHit, find, first_block, first_of, short_receipt, transfers_json, up_to_date
from raclette.rpc.lookup import has_accounts
from raclette.rpc.methods.state import transaction_count
from raclette.rpc.parameter_types import ADDRESS, BlockRef, Kind, read_count, read_data
from raclette.rpc.read_only_calls import prepare_call
from raclette.rpc.render import hex_data, transaction_json
from raclette.rpc.table import Context, Finds, MethodTable, Parameter

# Maximum and default page size.
PAGE_MAX = 100
PAGE_DEFAULT = 25
# Gas limit of one `balanceOf` call: a few milliseconds of execution.
BALANCE_GAS_MAX = 500_000
_BALANCE_SELECTOR = keccak256(b"balanceOf(address)")[:4]
_BALANCE_OF_ID_SELECTOR = keccak256(b"balanceOf(address,uint256)")[:4]


async def transactions_of(context: Context, address: bytes, cursor: bytes | None, count: int) -> dict[str, Any]:
    """List the transactions that involve the account, newest first, with `receipts` without logs.

    It counts as involved if it sent the transaction, was called or created, moved coins or emitted a log.
    On a fork or a node that prunes, this and the other paged lists have `first`, the lowest block that they cover.
    Otherwise a ledger with Ethereum's accounts gives `nonce`: the pages list every transaction of the account with a
    lower one. Some may have none, as the genesis file and authorisations (EIP-7702) raise a nonce too.
    """
    coverage = first_block(context)
    if not coverage and has_accounts(context.view.ledger):  # before the search, so that it covers this head
        coverage = {"nonce": int(await transaction_count(context, address, BlockRef(tag="latest")), 16)}
    hits, next_cursor = await page_of(context, (SENT, MET), address, cursor, count)
    rendered = (transaction_json(hit.transaction, hit.block.header, hit.place.position) for hit in hits)
    return {
        "transactions": await encode_each(rendered, context.limits.response_bytes_max),
        "receipts": list(map(short_receipt, hits)),
        "next": next_cursor,
        **(first_block(context) or coverage),  # the node may have pruned meanwhile
    }


async def history_of(context: Context, address: bytes, cursor: bytes | None, count: int) -> dict[str, Any]:
    """List the account's payments, fees, rewards, transfers by contracts and token transfers, newest first.

    Amounts are decimal, in wei or a token's smallest unit. A page ends with the transaction, log or block
    that fills it. The kinds `reward` and `fee-income` have no `transaction` and no `from`.
    If the node may lack entries, the last page ends with one of kind `note`, whose `note` says why.
    """
    entries: list[dict[str, Any]] = []
    # An event is a transaction, a token log or a block's earnings. A cursor cannot point inside one, so all its entries
    # go on the same page, which may then exceed `count`.
    async for hit in events_of(context, address, Place.decode(cursor) if cursor else END):
        for entry in entries_of(context, hit, address):
            entries.append(entry)
            await asyncio.sleep(0)  # one log or transaction may have tens of thousands of entries
        if len(entries) >= count:
            return {"entries": entries, "next": hex_data(hit.place.encode()), **first_block(context)}
    return {"entries": [*entries, *notes_of(context)], "next": None, **first_block(context)}


async def transfers_of_token(context: Context, token: bytes, cursor: bytes | None, count: int) -> dict[str, Any]:
    """List a token's transfers (ERC-20, -721, -1155), newest first. Mints and burns use address zero."""
    return await _transfers(context, TOKEN, token, cursor, count)


async def transfers_of_holder(context: Context, holder: bytes, cursor: bytes | None, count: int) -> dict[str, Any]:
    """List all token transfers to or from the account, newest first."""
    return await _transfers(context, HOLDER, holder, cursor, count)


async def _transfers(context: Context, kind: int, address: bytes, cursor: bytes | None, count: int) -> dict[str, Any]:
    """Return the transfers in `count` logs of the kind TOKEN or HOLDER. One ERC-1155 log may hold several."""
    hits, next_cursor = await page_of(context, (kind,), address, cursor, count)
    transfers = [entry for hit in hits for entry in transfers_json(hit)]
    return {"transfers": transfers, "next": next_cursor, **first_block(context)}


async def page_of(
    context: Context, kinds: tuple[int, ...], address: bytes, cursor: bytes | None, count: int
) -> tuple[list[IndexHit], str | None]:
    """Return up to `count` hits older than `cursor`, newest first, and the next cursor if more exist."""
    page: list[IndexHit] = []
    async for hit in find(context, kinds, address, end=Place.decode(cursor) if cursor else END):
        if len(page) == count:
            return page, hex_data(page[-1].place.encode())
        page.append(hit)
    return page, None


async def tokens_of(context: Context, holder: bytes, cursor: bytes | None, count: int) -> dict[str, Any]:
    """List the account's token balances by contract, and by `id` for ERC-1155.

    With `first`, the list may lack tokens that the account received only below that block.
    Even without `first`, it lacks tokens that the account has only from the genesis file.
    """
    return await _holdings(context, HAS_HAD, holder, cursor, count)


async def holders_of(context: Context, token: bytes, cursor: bytes | None, count: int) -> dict[str, Any]:
    """List the token's current holders by address, and by `id` for ERC-1155.

    With `first`, the list may lack holders that received the token only below that block.
    It is at least 1 if no transaction has created the token, as for one from the genesis file (`new network --alloc`).
    """
    page = await _holdings(context, WAS_HAD_BY, token, cursor, count)
    # A token that no transaction created may have holders from the genesis state, whom no transfer log has put into the
    # index. So report block 0 as not covered.
    if "first" not in page and await first_of(find(context, (CREATED,), token)) is None:
        page["first"] = 1
    return page


async def _holdings(context: Context, kind: int, address: bytes, cursor: bytes | None, count: int) -> dict[str, Any]:
    """Return a page of non-zero balances. The index lists past holders too, so the contracts are queried."""
    # `up_to_date` first indexes any new blocks. It raises RpcError if the index is disabled or far behind.
    rows: Iterator[bytes] = row_suffixes(await up_to_date(context), kind, address, cursor or b"")
    name, list_name = ("token", "tokens") if kind == HAS_HAD else ("holder", "holders")
    balances = []
    # A page covers `count` rows, so zero balances make it shorter. One more row shows whether a next page exists.
    page_rows = list(islice(rows, count + 1))
    for row in page_rows[:count]:
        other, token_id = row[:ADDRESS_BYTES], row[ADDRESS_BYTES:]
        token, holder = (other, address) if kind == HAS_HAD else (address, other)
        if balance := await _balance(context, token, holder, token_id):
            shown_id = hex(int.from_bytes(token_id)) if token_id else None
            balances.append({name: hex_data(other), "id": shown_id, "balance": hex(balance)})
    next_cursor = hex_data(page_rows[count - 1]) if len(page_rows) > count else None
    return {list_name: balances, "next": next_cursor, **first_block(context)}


async def _balance(context: Context, token: bytes, holder: bytes, token_id: bytes) -> int:
    """Call `balanceOf` at the head; return 0 if it fails or the contract is gone. Only ERC-1155 has a `token_id`."""
    data = (_BALANCE_OF_ID_SELECTOR if token_id else _BALANCE_SELECTOR) + holder.rjust(32, b"\0") + token_id
    fields = {"to": token, "input": data, "gas": BALANCE_GAS_MAX}
    call = await prepare_call(context, fields, context.view.head, accounts={}, block={})  # no overrides
    result = await call.ask()  # executes it without changing the state
    return int.from_bytes(result.output) if result.succeeded and len(result.output) == 32 else 0


def _cursor_parser(size: int) -> Any:
    """Return a parser for cursors of `size` bytes. After an address, it also allows a token id."""

    def read(value: Any) -> bytes:
        data = read_data(value)
        if len(data) != size and not (size == ADDRESS_BYTES and len(data) == size + 32):
            raise ValueError("not a cursor of this method: use `next` of the previous page")
        return data

    return read


def _read_page_size(value: Any) -> int:
    count = read_count(value)
    if not 0 < count <= PAGE_MAX:
        raise ValueError(f"a page has 1 to {PAGE_MAX} entries")
    return count


_CURSOR_HELP = "`next` of the previous page; omit it for the first page."
# Types of parameters, unrelated to the kinds of rows: name, description, parser and example.
CURSOR = Kind("cursor", _CURSOR_HELP, _cursor_parser(PLACE_BYTES), "0x0000000010000002000000")
BALANCE_CURSOR = Kind("cursor", _CURSOR_HELP, _cursor_parser(ADDRESS_BYTES), ADDRESS.example)
PAGE_SIZE = Kind("page size", f"A quantity or a number, from 1 to {PAGE_MAX}.", _read_page_size, PAGE_DEFAULT)


def register(table: MethodTable) -> None:
    """Add this file's methods. `Finds.OWN` tells a fork to search only its local blocks.

    `add(...)` returns a decorator for the handler, which gets the `Context` and then the parsed parameters in order. A
    `Parameter` takes a name, a type and optionally a default. `returns` and `example` are for the RPC reference.
    """
    add = table.add
    cursor, balance_cursor = Parameter("cursor", CURSOR, None), Parameter("cursor", BALANCE_CURSOR, None)
    count = Parameter("count", PAGE_SIZE, PAGE_DEFAULT)
    token, holder = Parameter("token", ADDRESS), Parameter("holder", ADDRESS)
    add(
        "raclette_transactionsOf",
        Finds.OWN,
        Parameter("address", ADDRESS),
        cursor,
        count,
        returns="object",
        example={"transactions": ["…"], "receipts": ["…"], "next": None},
    )(transactions_of)
    history = {"entries": [{"block": 16, "kind": "payment", "direction": "in", "amount": "5", "…": "…"}], "next": None}
    add("raclette_history", Finds.OWN, Parameter("address", ADDRESS), cursor, count, returns="object", example=history)(
        history_of
    )
    transfers = {"transfers": [{"token": ADDRESS.example, "value": "0x5", "…": "…"}], "next": None}
    add("raclette_tokenTransfers", Finds.OWN, token, cursor, count, returns="object", example=transfers)(
        transfers_of_token
    )
    add("raclette_tokenTransfersOf", Finds.OWN, holder, cursor, count, returns="object", example=transfers)(
        transfers_of_holder
    )
    add(
        "raclette_tokensOf",
        Finds.OWN,
        holder,
        balance_cursor,
        count,
        returns="object",
        example={"tokens": [{"token": ADDRESS.example, "id": None, "balance": "0x5"}], "next": None},
    )(tokens_of)
    add(
        "raclette_holdersOf",
        Finds.OWN,
        token,
        balance_cursor,
        count,
        returns="object",
        example={"holders": [{"holder": ADDRESS.example, "id": None, "balance": "0x5"}], "next": None},
    )(holders_of)
