"""Reads of the node's address index: an account's transactions, transfers and tokens; all tokens and contracts.

The block explorer's pages get their lists here. A `Reader` serves one page request: `visit.query` has the URL's
parameters, and `context` gives access to the node, as for an RPC method.

The index has a key (kind, address, place) for each *mention* of an address. A `Place` is a block number, a position in
the block and a log's index. `find` yields mentions newest first, each as an `IndexHit` with its block and transaction.
The kinds used here say that the address is:

- CREATED: the contract that the transaction created;
- TOKEN: a contract that logged a token transfer;
- HOLDER: the sender or receiver of such a transfer.

Each list continues at a cursor in its own URL parameter. Lists in order of time use the format `CURSOR`, an encoded
place. Lists in order of address use `BALANCE_CURSOR`, which begins with an address, even if they show no balances.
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
from raclette.rpc.account_history import events_of, missing_past_of
from raclette.rpc.errors import RpcError
from raclette.rpc.index_queries import IndexHit, find, first_of, up_to_date
from raclette.rpc.methods.explorers import BALANCE_CURSOR, CURSOR, holders_of, page_of, tokens_of
from raclette.rpc.parameter_types import Kind
from raclette.rpc.render import hex_data

# Most token ids shown of one ERC-1155 batch.
BATCH_MAX = 10


class Holding(NamedTuple):
    """A token balance, as a row on an account's page."""

    of: bytes  # the holder, in a token's list of holders; the token's contract, in an account's list of holdings
    amount: TokenAmount
    id: int | None  # the ERC-721 or ERC-1155 token id; None for ERC-20


class TokenTransfer(NamedTuple):
    """A log's token transfer. `parts` are (token id, amount), and `more` counts those that are left out."""

    sender: bytes
    receiver: bytes
    parts: list[tuple[int | None, TokenAmount]]
    more: int


class History(NamedTuple):
    """One page of a list on an account's page, and the cursor of the next."""

    rows: list[Any]  # `read_account_history` gives the row type of each list
    next: str | None = None  # None on the last page


async def read_account_history(reader: Reader, address: bytes, *, is_contract: bool) -> dict[str, Any]:
    """Return the template variables for the history on an account's page. Raises NotFound for a malformed cursor.

    - "transactions", "transfers": a `History` of `AccountRow`s, and one of `_transfer_row`'s tuples.
    - "holdings", "holders": a `History` of `Holding`s each: the tokens that it owns, and who owns its own token.
    - "creation", "has_transfers": a contract's creation (`IndexHit` or None), and whether it has logged any transfer.
    - "gaps": sentences about old blocks that the node lacks.
    - "no_history": "", or why reading failed, as with a disabled index. What was read until then is still returned.
    """
    context = reader.context
    values: dict[str, Any] = dict.fromkeys(("transactions", "transfers", "holdings", "holders"), History([]))
    values |= {"creation": None, "has_transfers": False, "no_history": ""}
    # Every page already warns if the node may lack later blocks.
    values["gaps"] = [entry["note"] for entry in missing_past_of(context)]
    transactions_cursor = read_cursor(reader, "before")
    transfers_cursor = read_cursor(reader, "transfers")
    tokens_cursor = read_cursor(reader, "tokens", BALANCE_CURSOR)
    holders_cursor = read_cursor(reader, "holders", BALANCE_CURSOR)
    try:
        values["transactions"] = await _account_rows(reader, address, transactions_cursor)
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
    address = read_cursor(reader, "after", BALANCE_CURSOR) or b""  # the last one passed; empty at the start
    # The extra iteration only finds out whether there is a next page.
    for count in range(ROWS_A_PAGE + 1):
        # With an empty `subject`, the scan covers all keys of this kind, and `row` is an address followed by a place.
        # Seeking past the highest possible place skips to the next address.
        after = address + b"\xff" * PLACE_BYTES if address else b""
        row = next(row_suffixes(index, kind, subject=b"", after=after), None)
        if row is None:
            return newest_mentions, None
        if count < ROWS_A_PAGE:
            address = row[:ADDRESS_BYTES]
            # There is no hit if all its mentions are pruned or no longer on the chain. The page is then shorter.
            if (hit := await first_of(find(reader.context, (kind,), address))) is not None:
                newest_mentions[address] = hit
    return newest_mentions, f"0x{address.hex()}"


def read_cursor(reader: Reader, name: str, kind: Kind = CURSOR) -> bytes | None:
    """Parse the URL parameter `name` in the cursor format `kind`; None if it is absent or empty. Raises NotFound."""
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
    end = Place.decode(cursor) if cursor else END  # exclusive; END lies after every place
    # `once` lists a transaction once, even if several of its logs mention the account.
    async for event in events_of(reader.context, address, end, once=True):
        if len(rows) == ROWS_A_PAGE:  # this further event shows that there is a next page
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
