"""An account's transaction history and token holdings, read from the node's index."""

from typing import Any, NamedTuple

from raclette.chain.address_index import HOLDER, MET, SENT
from raclette.chain.ledger import Transaction
from raclette.explorer.reader import NotFound, Reader
from raclette.explorer.tokens import Token
from raclette.explorer.transaction_summaries import Story, Tokens
from raclette.rpc.errors import RpcError
from raclette.rpc.methods.explorers import CURSOR, holders_of, page_of, tokens_of

TRANSACTIONS_A_PAGE = 25
HOLDINGS_MAX = 25


class TransactionRow(NamedTuple):
    """A row of a transaction list."""

    transaction: Transaction
    story: Story
    block: int
    succeeded: bool


class Holding(NamedTuple):
    """A token balance. `of` is the holder on a token's page and the contract on a holder's; `id` is the token id."""

    of: bytes
    amount: Tokens | str
    id: str


async def gather(reader: Reader, address: bytes, token: Token | None) -> dict[str, Any]:
    """Return the history values of an account page. `no_history` holds the reason if they are unavailable.

    Raises NotFound for a malformed query.
    """
    context = reader.context
    found: dict[str, Any] = {"deeds": [], "older": None, "holdings": [], "holders": [], "no_history": ""}
    place = _read_cursor(reader.visit.query.get("before", ""))
    try:
        page, found["older"] = await page_of(context, (SENT, MET, HOLDER), address, place, TRANSACTIONS_A_PAGE)
        found["deeds"] = [
            TransactionRow(
                one.transaction, await reader.story(one.transaction), one.block.number, one.receipt.succeeded
            )
            for one in {one.transaction.hash: one for one in page}.values()
        ]
        tokens = await tokens_of(context, address, None, HOLDINGS_MAX)
        found["holdings"] = [await _holding(reader, row, row["token"], row["token"]) for row in tokens["tokens"]]
        if token is not None:
            contract = f"0x{address.hex()}"
            holders = await holders_of(context, address, None, HOLDINGS_MAX)
            found["holders"] = [await _holding(reader, row, row["holder"], contract) for row in holders["holders"]]
    except (RpcError, ValueError) as error:
        found["no_history"] = str(error)
    return found


def _read_cursor(text: str) -> bytes | None:
    """Check the query parameter `before` as the RPC methods do. Raises NotFound."""
    try:
        return CURSOR.read("0x" + text.removeprefix("0x")) if text else None
    except ValueError:
        raise NotFound(f"before is a position from the link to older transactions, not {text[:70]!r}.") from None


async def _holding(reader: Reader, row: dict[str, str | None], of: str, contract: str) -> Holding:
    address, balance = bytes.fromhex(contract[2:]), int(row["balance"] or "0x0", 16)
    token = await reader.token(address)
    amount = f"{balance:,}" if token is None else Tokens(balance, token, address)
    return Holding(bytes.fromhex(of[2:]), amount, str(int(row["id"], 16)) if row["id"] else "")
