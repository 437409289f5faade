"""Rows of transaction tables: method, parties, value, fee and outcome, for every ledger.

A transaction's `detail` is its ledger's decoded form: an `EthereumTransaction`, a `Spend` on the UTXO ledger
`coins`, or another type. A `Story` is a one-sentence summary, as a tuple of parts that begins with the sender. A
`Place` is a block number and a position in that block.
"""

import asyncio
from collections.abc import Sequence
from typing import NamedTuple

from raclette.chain.address_index import END, Place
from raclette.chain.block import Block
from raclette.chain.header import EMPTY_ROOT, Header
from raclette.chain.ledger import Transaction
from raclette.chain.transaction import EthereumTransaction
from raclette.chain.validator_registry import ROLL_ADDRESS
from raclette.explorer.reader import Reader
from raclette.explorer.transaction_outcomes import Outcome
from raclette.explorer.transaction_stories import SELECTOR_BYTES, decode_call, is_for_reserve, story_of
from raclette.explorer.transaction_summaries import (
    AccountRef,
    Coins,
    Story,
    TokenAmount,
    has_encrypted_memo,
    only_authorizes,
)
from raclette.ledgers.bank.directory import DIRECTORY_ADDRESS, Entry
from raclette.ledgers.coins.transaction import RollChange, Spend
from raclette.ledgers.community.entries import ENTRIES_ADDRESS
from raclette.ledgers.community.notary import NOTARY_ADDRESS
from raclette.ledgers.community.part import PartTransaction
from raclette.ledgers.community.treasury.actions import RESERVE, action_of, verb_of
from raclette.ledgers.evm.addresses import created_address
from raclette.ledgers.permissions import PERMISSIONS_ADDRESS, permissions_of
from raclette.ledgers.poll.actions import POLL_ADDRESS
from raclette.rpc.errors import RpcError
from raclette.rpc.lookup import DECODE_IN_PLACE_MAX
from raclette.rpc.state_snapshots import has_snapshots

ROWS_A_PAGE = 25
# Headers read between two turns of the event loop: about a millisecond's work.
_HEADERS_PER_YIELD = 100
# Labels for the column "Method", by recipient. A contract creation has no recipient.
_METHOD_BY_RECIPIENT = {None: "Create", DIRECTORY_ADDRESS: "Register", ROLL_ADDRESS: "Validator"}
# Labels by the type of request that a `Spend` carries in `asks`, besides its payment.
_METHOD_BY_REQUEST: dict[type, str] = {Entry: "Register", RollChange: "Validator"}
# Labels by recipient for a `PartTransaction`, which goes to a built-in service of the ledger `community`.
_METHOD_BY_SERVICE = {POLL_ADDRESS: "Election", ENTRIES_ADDRESS: "Entry", NOTARY_ADDRESS: "Stamp"}


class TransactionRow(NamedTuple):
    """A transaction with what tables show of it. `header` is None while it is pending.

    `to` and `value` of a token's `transfer` or `mint` are the recipient and the tokens. Without `outcome`, `fee` is
    the most that it can cost; it is None on ledgers without fees.
    """

    transaction: Transaction
    header: Header | None
    outcome: Outcome | None
    story: Story
    method: str
    to: list[bytes]
    value: Coins | TokenAmount | None
    fee: int | None

    @property
    def has_failed(self) -> bool:
        """Whether it was executed without success."""
        return self.outcome is not None and not self.outcome.succeeded

    @property
    def is_unpaid(self) -> bool:
        """Whether the transaction failed and its value did not move. A failed `Spend` still makes its payment."""
        return self.has_failed and not isinstance(self.transaction.detail, Spend)


async def make_row(
    reader: Reader, transaction: Transaction, header: Header | None = None, outcome: Outcome | None = None
) -> TransactionRow:
    """Build a transaction's row. `header` and `outcome` are None if it is not in a block."""
    story, detail = await story_of(reader, transaction, outcome), transaction.detail
    row = TransactionRow(transaction, header, outcome, story, method="", to=[], value=None, fee=None)
    other_accounts = [part.address for part in story[1:] if isinstance(part, AccountRef)]
    if isinstance(detail, Spend):
        paid = Coins(sum(part.wei for part in story if isinstance(part, Coins)))
        method = _METHOD_BY_REQUEST.get(type(detail.asks), "Payment")
        return row._replace(method=method, to=other_accounts or [detail.owner], value=paid, fee=detail.fee)
    if not isinstance(detail, EthereumTransaction):
        return row
    fee = outcome.gas * detail.price(header.base_fee) if header and outcome else detail.gas * detail.max_fee
    row = row._replace(method=await _method(reader, transaction), fee=fee if reader.has_payments else None)
    # The reserve holds a community's money that is not in circulation. Treasury actions are sent to its address.
    if is_for_reserve(reader, transaction):
        action = action_of(detail)
        verb = "withdrawal" if action is None else verb_of(action)
        moved = Coins(detail.value + (outcome.moved if outcome else 0))
        return row._replace(method=verb.capitalize(), to=other_accounts[:1] or [RESERVE], value=moved)
    tokens = next((part for part in story if isinstance(part, TokenAmount)), None)
    if tokens is not None and row.method in ("transfer", "mint"):
        return row._replace(to=other_accounts, value=tokens)
    return row._replace(to=[detail.to or created_address(transaction.sender, detail.nonce)], value=Coins(detail.value))


async def _method(reader: Reader, transaction: Transaction) -> str:
    """Return the called function's name or selector, or the kind of an Ethereum transaction that calls none."""
    detail = transaction.detail
    if detail.to in _METHOD_BY_RECIPIENT:
        return _METHOD_BY_RECIPIENT[detail.to]
    if detail.to == PERMISSIONS_ADDRESS and permissions_of(reader.view.ledger) is not None:
        return "Permission"
    if isinstance(transaction, PartTransaction):
        return _METHOD_BY_SERVICE[detail.to]
    if has_encrypted_memo(transaction):
        return "Message"
    if only_authorizes(detail):
        return "Authorization"
    if len(detail.data) < SELECTOR_BYTES:
        return "Payment"
    call = await decode_call(reader, detail)
    return call.entry.name if call else f"0x{detail.data[:SELECTOR_BYTES].hex()}"


async def outcomes_of(reader: Reader, block: Block) -> tuple[Outcome, ...]:
    """Return the cached outcomes of a block's transactions.

    The result is empty if the node has no receipts, for example because the block was never on its chain.
    """

    async def load() -> tuple[Outcome, ...]:
        receipts = await reader.context.lookup.receipts(reader.view, block)
        return tuple(Outcome.at(receipts, index) for index in range(len(receipts)))

    try:
        return await reader.caches.outcomes.recall(block.hash, load)
    except RpcError:
        return ()


async def _decode(reader: Reader, block: Block, positions: slice) -> Sequence[Transaction]:
    """Decode a slice of a block's transactions; large slices run in a thread, as sender recovery is slow."""
    decode = reader.view.decode if has_snapshots(reader.view) else reader.view.ledger.decode
    raws = block.transactions[positions]
    if len(raws) <= DECODE_IN_PLACE_MAX:
        return [decode(raw) for raw in raws]
    return await reader.context.lookup.run_in_helper(lambda: [decode(raw) for raw in raws])


async def rows_of(reader: Reader, block: Block, first: int, end: int) -> list[TransactionRow]:
    """Describe a block's transactions from position `first` to before `end`."""
    outcomes = await outcomes_of(reader, block)
    return [
        await make_row(reader, transaction, block.header, outcomes[index] if outcomes else None)
        for index, transaction in enumerate(await _decode(reader, block, slice(first, end)), first)
    ]


async def latest_rows(
    reader: Reader, count: int, blocks_max: int, before: Place = END
) -> tuple[list[TransactionRow], Place | None]:
    """Return up to `count` transactions before a position, newest first, from at most `blocks_max` blocks.

    Also return the position at which to continue, or None at the start of the chain.
    """
    rows: list[TransactionRow] = []
    view = reader.view
    top = min(view.head.number, before.number if before.position else before.number - 1)
    # Stop above genesis, or at the oldest block that is not pruned (`view.first`).
    for number in range(top, max(view.genesis.number, view.first - 1), -1):
        if top - number == blocks_max:
            return rows, Place(number + 1, 0)
        if not number % _HEADERS_PER_YIELD:
            await asyncio.sleep(0)
        header = view.canonical(number)
        if header is None or header.transactions_root == EMPTY_ROOT:
            continue
        block = reader.block(header)
        end = min(len(block.transactions), before.position) if number == before.number else len(block.transactions)
        first = max(0, end - count + len(rows))
        rows += reversed(await rows_of(reader, block, first, end))
        if first:  # the page is full, and this block has earlier transactions
            return rows, Place(number, first)
    return rows, None
