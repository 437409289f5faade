"""Reads of the node's address index: an account's transactions, transfers and tokens; all tokens and contracts."""

from typing import Any, NamedTuple

from raclette.chain.address_index import CREATED, END, HOLDER, PLACE_BYTES, TOKEN, Place, row_suffixes
from raclette.chain.header import ADDRESS_BYTES, Header
from raclette.chain.receipt import Log
from raclette.explorer.account_rows import AccountRow, account_row, with_unit
from raclette.explorer.reader import NotFound, Reader
from raclette.explorer.transaction_rows import ROWS_A_PAGE
from raclette.explorer.transaction_summaries import Tokens
from raclette.ledgers.evm.tokens import transfer_in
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
    amount: Tokens
    id: int | None


class TokenTransfer(NamedTuple):
    """A log's token transfer. `parts` are (token id, amount), and `more` counts those that are left out."""

    sender: bytes
    receiver: bytes
    parts: list[tuple[int | None, Tokens]]
    more: int


class History(NamedTuple):
    """One page of a list on an account's page, and the cursor of the next."""

    rows: list[Any]
    next: str | None = None


async def gather(reader: Reader, address: bytes, *, is_contract: bool) -> dict[str, Any]:
    """Return the history values of an account page. `no_history` holds the reason if they are unavailable.

    `gaps` name the blocks that the node lacks. Raises NotFound for a malformed query.
    """
    context = reader.context
    found: dict[str, Any] = dict.fromkeys(("transactions", "transfers", "holdings", "holders"), History([]))
    found |= {"creation": None, "has_transfers": False, "no_history": ""}
    found["gaps"] = [entry["note"] for entry in notes_of(context) if "horizon" not in entry]
    before, transfers = read_cursor(reader, "before"), read_cursor(reader, "transfers")
    holdings, holders = read_cursor(reader, "tokens", BALANCE_CURSOR), read_cursor(reader, "holders", BALANCE_CURSOR)
    try:
        found["transactions"] = await _account_rows(reader, address, before)
        hits, following = await page_of(context, (TOKEN, HOLDER), address, transfers, ROWS_A_PAGE)
        found["transfers"] = History([await _transfer_row(reader, hit) for hit in hits], following)
        page = await tokens_of(context, address, holdings, ROWS_A_PAGE)
        found["holdings"] = History([await _holding(reader, row) for row in page["tokens"]], page["next"])
        if is_contract:
            found["creation"] = await first_of(find(context, (CREATED,), address))
            found["has_transfers"] = await first_of(find(context, (TOKEN,), address)) is not None
            page = await holders_of(context, address, holders, ROWS_A_PAGE)
            found["holders"] = History([await _holding(reader, row, address) for row in page["holders"]], page["next"])
    except (RpcError, ValueError) as error:
        found["no_history"] = str(error)
    return found


async def subjects(reader: Reader, kind: int) -> tuple[dict[bytes, IndexHit], str | None]:
    """Return a page of the addresses with a mention of this kind, each with its newest one, and the next cursor.

    Addresses come in ascending order, at one seek each. Raises RpcError without an index, and NotFound.
    """
    index = await up_to_date(reader.context)
    found: dict[bytes, IndexHit] = {}
    address = read_cursor(reader, "after", BALANCE_CURSOR) or b""
    for seen in range(ROWS_A_PAGE + 1):
        row = next(row_suffixes(index, kind, b"", address and address + b"\xff" * PLACE_BYTES), None)
        if row is None:
            return found, None
        if seen < ROWS_A_PAGE:
            address = row[:ADDRESS_BYTES]
            if (hit := await first_of(find(reader.context, (kind,), address))) is not None:
                found[address] = hit
    return found, f"0x{address.hex()}"


def read_cursor(reader: Reader, name: str, kind: Kind = CURSOR) -> bytes | None:
    """Check a query parameter as the RPC methods check their cursors. Raises NotFound."""
    text = reader.visit.query.get(name, "")
    try:
        return kind.read("0x" + text.removeprefix("0x")) if text else None
    except ValueError:
        raise NotFound(f"{name} is a position from the link to the next page, not {text[:70]!r}.") from None


async def read_transfer(reader: Reader, log: Log) -> TokenTransfer | None:
    """Decode a log as a token transfer, or return None."""
    found = transfer_in(log)
    if found is None:
        return None
    shown = found.parts[:BATCH_MAX]
    parts = [(number, await with_unit(reader, amount, log.address, number)) for number, amount in shown]
    return TokenTransfer(found.sender, found.receiver, parts, len(found.parts) - len(parts))


async def _account_rows(reader: Reader, address: bytes, cursor: bytes | None) -> History:
    rows: list[AccountRow] = []
    end = Place.decode(cursor) if cursor else END
    async for event in events_of(reader.context, address, end, once=True):
        if len(rows) == ROWS_A_PAGE:
            return History(rows, hex_data(end.encode()))
        rows.append(await account_row(reader, event, address))
        end = event.place._replace(log=0)
    return History(rows)


async def _transfer_row(reader: Reader, hit: IndexHit) -> tuple[bytes, Header, TokenTransfer | None]:
    return hit.transaction.hash, hit.block.header, await read_transfer(reader, hit.log)


async def _holding(reader: Reader, row: dict[str, Any], contract: bytes = b"") -> Holding:
    of, token_id = bytes.fromhex(row["holder" if contract else "token"][2:]), int(row["id"], 16) if row["id"] else None
    return Holding(of, await with_unit(reader, int(row["balance"], 16), contract or of, token_id), token_id)
