"""Reads of the node's address index: an account's transactions, transfers and tokens; all tokens and contracts.

The index records each *mention* of an address in a transaction, by kind: CREATED (the transaction created the
contract), TOKEN (the contract logged a token transfer) or HOLDER (the account sent or received a token). A `Place`
is the mention's block, transaction and log. Lists are paged by cursors in the URL: a `CURSOR` is an encoded place,
and a `BALANCE_CURSOR` begins with an address.
"""

from typing import Any, NamedTuple

from raclette.chain.address_index import CREATED, END, HOLDER, PLACE_BYTES, TOKEN, Place, row_suffixes
from raclette.chain.header import ADDRESS_BYTES, Header
from raclette.chain.receipt import Log
from raclette.explorer.account_rows import AccountRow, account_row, with_unit
from raclette.explorer.reader import NotFound, Reader
from raclette.explorer.transaction_rows import ROWS_A_PAGE
from raclette.explorer.transaction_summaries import TokenAmount
from raclette.ledgers.evm.tokens import decode_token_transfer
from raclette.rpc.account_history import events_of, notes_of
from raclette.rpc.errors import RpcError
from raclette.rpc.index_queries import IndexHit, find, first_of, up_to_date
from raclette.rpc.methods.explorers import BALANCE_CURSOR, CURSOR, holders_of, page_of, tokens_of
from raclette.rpc.parameter_types import Kind
from raclette.rpc.render import hex_data

# Most token ids shown of one ERC-1155 batch.
BATCH_MAX = 10


class Holding(NamedTuple):
    """A token balance. `of` is the holder on a token's page and the contract on a holder's; `id` is the token id."""

    of: bytes
    amount: TokenAmount
    id: int | None


class TokenTransfer(NamedTuple):
    """A log's token transfer. `parts` are (token id, amount), and `more` counts those that are left out."""

    sender: bytes
    receiver: bytes
    parts: list[tuple[int | None, TokenAmount]]
    more: int


class History(NamedTuple):
    """One page of a list on an account's page, and the cursor of the next."""

    rows: list[Any]
    next: str | None = None


async def read_account_history(reader: Reader, address: bytes, *, is_contract: bool) -> dict[str, Any]:
    """Return the history values of an account page. `no_history` holds the reason if they are unavailable.

    `gaps` name the blocks that the node lacks. Raises NotFound for a malformed query.
    """
    context = reader.context
    values: dict[str, Any] = dict.fromkeys(("transactions", "transfers", "holdings", "holders"), History([]))
    values |= {"creation": None, "has_transfers": False, "no_history": ""}
    # Every page already shows the "horizon" note, which says that the node may be out of date.
    values["gaps"] = [entry["note"] for entry in notes_of(context) if "horizon" not in entry]
    before, transfers_cursor = read_cursor(reader, "before"), read_cursor(reader, "transfers")
    tokens_cursor, holders_cursor = (
        read_cursor(reader, "tokens", BALANCE_CURSOR),
        read_cursor(reader, "holders", BALANCE_CURSOR),
    )
    try:
        values["transactions"] = await _account_rows(reader, address, before)
        hits, next_cursor = await page_of(context, (TOKEN, HOLDER), address, transfers_cursor, ROWS_A_PAGE)
        values["transfers"] = History([await _transfer_row(reader, hit) for hit in hits], next_cursor)
        page = await tokens_of(context, address, tokens_cursor, ROWS_A_PAGE)
        values["holdings"] = History([await _holding(reader, row) for row in page["tokens"]], page["next"])
        if is_contract:
            values["creation"] = await first_of(find(context, (CREATED,), address))
            values["has_transfers"] = await first_of(find(context, (TOKEN,), address)) is not None
            page = await holders_of(context, address, holders_cursor, ROWS_A_PAGE)
            values["holders"] = History([await _holding(reader, row, address) for row in page["holders"]], page["next"])
    except (RpcError, ValueError) as error:
        values["no_history"] = str(error)
    return values


async def list_indexed_addresses(reader: Reader, kind: int) -> tuple[dict[bytes, IndexHit], str | None]:
    """Return a page of the addresses with a mention of this kind, each with its newest one, and the next cursor.

    Addresses come in ascending order, at one seek each. Raises RpcError without an index, and NotFound.
    """
    index = await up_to_date(reader.context)
    newest_mentions: dict[bytes, IndexHit] = {}
    address = read_cursor(reader, "after", BALANCE_CURSOR) or b""
    # The extra iteration only finds out whether there is a next page.
    for count in range(ROWS_A_PAGE + 1):
        # A row is an address and a place. Seeking past the highest place skips to the next address.
        after = address + b"\xff" * PLACE_BYTES if address else b""
        row = next(row_suffixes(index, kind, subject=b"", after=after), None)
        if row is None:
            return newest_mentions, None
        if count < ROWS_A_PAGE:
            address = row[:ADDRESS_BYTES]
            if (hit := await first_of(find(reader.context, (kind,), address))) is not None:
                newest_mentions[address] = hit
    return newest_mentions, f"0x{address.hex()}"


def read_cursor(reader: Reader, name: str, kind: Kind = CURSOR) -> bytes | None:
    """Check a query parameter as the RPC methods check their cursors. Raises NotFound."""
    text = reader.visit.query.get(name, "")
    try:
        return kind.read("0x" + text.removeprefix("0x")) if text else None
    except ValueError:
        raise NotFound(
            f"The URL parameter {name!r} has the invalid value {text[:70]!r}. Use the link to the next page."
        ) from None


async def read_transfer(reader: Reader, log: Log) -> TokenTransfer | None:
    """Decode a log as a token transfer, or return None."""
    transfer = decode_token_transfer(log)
    if transfer is None:
        return None
    shown = transfer.parts[:BATCH_MAX]
    parts = [(token_id, await with_unit(reader, amount, log.address, token_id)) for token_id, amount in shown]
    return TokenTransfer(transfer.sender, transfer.receiver, parts, len(transfer.parts) - len(parts))


async def _account_rows(reader: Reader, address: bytes, cursor: bytes | None) -> History:
    """Return a page of the account's transactions and block rewards before `cursor`, newest first."""
    rows: list[AccountRow] = []
    end = Place.decode(cursor) if cursor else END
    # `once` lists a transaction once, even if several of its logs mention the account.
    async for event in events_of(reader.context, address, end, once=True):
        if len(rows) == ROWS_A_PAGE:
            return History(rows, hex_data(end.encode()))
        rows.append(await account_row(reader, event, address))
        end = event.place._replace(log=0)  # the next page must exclude all logs of this transaction
    return History(rows)


async def _transfer_row(reader: Reader, hit: IndexHit) -> tuple[bytes, Header, TokenTransfer | None]:
    return hit.transaction.hash, hit.block.header, await read_transfer(reader, hit.log)


async def _holding(reader: Reader, row: dict[str, Any], contract: bytes = b"") -> Holding:
    """Convert a row of `holders_of` if `contract` is given, else a row of `tokens_of`."""
    holder_or_token = bytes.fromhex(row["holder" if contract else "token"][2:])
    token_id = int(row["id"], 16) if row["id"] else None
    amount = await with_unit(reader, int(row["balance"], 16), contract or holder_or_token, token_id)
    return Holding(holder_or_token, amount, token_id)
