"""The method `raclette_books`: the bookkeeping report of a period, on the ledger `community`.

The report lists each *movement* (transfer) of the community's own money, and each member's opening balance, receipts,
payments and closing balance. The movements come from a `Journal`, which caches those of all final blocks. Balances are
computed backwards from the state after the journal's last block (`top`), so a node needs no block or state from before
the period.

A *recovery* moves a member's account to a new address after a lost key. Both addresses count as one member.
"""

import asyncio
from collections import Counter
from collections.abc import AsyncIterator, Iterable
from typing import Any

from raclette.chain.ledger import StateReader
from raclette.ledgers.bank import directory
from raclette.ledgers.community.treasury import records
from raclette.primitives.keys import checksum_address
from raclette.rpc.errors import invalid_parameters, server_error
from raclette.rpc.money_journal import RECOVERY, Journal, Movement
from raclette.rpc.render import hex_data
from raclette.rpc.table import Context
from raclette.store.times import format_time

# Movements in one response.
PAGE = 1_000
# Items processed between two yields to the event loop.
_ITEMS_PER_YIELD = 100


class Books:
    """The handler of one server. Its requests share a journal and run one at a time, so no block is read twice."""

    def __init__(self) -> None:
        self._journal: Journal | None = None
        self._lock = asyncio.Lock()

    async def page(self, context: Context, start: int, end: int, skipped: int) -> dict[str, Any]:
        """Return one page of the report on the times from `start` to before `end` (Unix seconds). Raises RpcError.

        The page omits the first `skipped` movements, and only the first page lists the members. While the journal is
        incomplete, the result is only `progress`: [blocks read, blocks in all]. The client then asks again.
        """
        if end <= start:
            raise invalid_parameters("invalid argument 1: the period ends before it begins")
        if context.view.genesis.base_fee:
            raise server_error("this chain burns fees, which the books do not cover")
        async with self._lock:
            journal = self._journal_covering(context, start)
            if not await journal.catch_up(context):
                first = journal.base.number
                return {"progress": [journal.top.number - first, context.view.finalized.number - first]}
            period = range(journal.index_at(start), journal.index_at(end))
            shown = (journal.movements[index] for index in period[skipped : skipped + PAGE])
            return {
                "block": journal.top.number,
                "closed": journal.top.timestamp >= end,
                "count": len(period),
                "members": None if skipped else await _members(context, journal, period),
                "movements": [
                    _movement_json(movement, state) async for movement, state in _with_state(context, journal, shown)
                ],
            }

    def _journal_covering(self, context: Context, start: int) -> Journal:
        """Return the cached journal, or a new one if it cannot be continued. Raises RpcError if `start` is pruned."""
        view, journal = context.view, self._journal
        # `view.first` is the oldest kept block. It counts as pruned too: if it came with a snapshot, its receipts lack
        # the internal transfers.
        base = view.canonical(view.first) or view.genesis
        if base.number and start <= base.timestamp:
            date = format_time(base.timestamp)
            raise server_error(
                f"this node has pruned its blocks up to {date}; choose a period that begins later, or ask another node"
            )
        # A journal cannot continue if blocks that it has yet to read are pruned, or its last block has left the chain.
        if journal is None or journal.top.number < base.number or view.canonical(journal.top.number) != journal.top:
            journal = self._journal = Journal(base)
        return journal


async def _with_state[T](
    context: Context, journal: Journal, items: Iterable[T]
) -> AsyncIterator[tuple[T, StateReader]]:
    """Yield each item with the state after the journal's last block, regularly yielding to the event loop."""
    state = None
    for index, item in enumerate(items):
        if state is None or not index % _ITEMS_PER_YIELD:
            await asyncio.sleep(0)
            state = await _state(context, journal)
        yield item, state


async def _state(context: Context, journal: Journal) -> StateReader:
    if (state := await context.lookup.state(context.view, journal.top)) is None:
        raise server_error(f"the state of block {journal.top.number} is no longer kept; try again")
    return state


async def _members(context: Context, journal: Journal, period: range) -> list[dict[str, Any]]:
    """List the members with money or movements in the period, each under its address at the period's end."""
    # Walk back from the newest movement to the start of the period. All sums are keyed by a member's present address.
    # `later_change` is the net change of a balance after the period.
    receipts, payments, later_change = Counter[bytes](), Counter[bytes](), Counter[bytes]()
    # Former address -> present address.
    present: dict[bytes, bytes] = {}
    # Present address -> address at the end of the period, if they differ.
    at_end: dict[bytes, bytes] = {}
    # Here, `_with_state` serves only to let the event loop run.
    async for index, _ in _with_state(context, journal, reversed(range(period.start, len(journal.movements)))):
        movement = journal.movements[index]
        sender, receiver = (
            present.get(movement.sender, movement.sender),
            present.get(movement.receiver, movement.receiver),
        )
        if movement.kind == RECOVERY:
            present[movement.sender] = receiver
            if index not in period:
                at_end[receiver] = movement.sender
        elif sender == receiver:
            continue  # neither a receipt nor a payment, as in the member's statement
        elif index in period:
            payments[sender] += movement.amount
            receipts[receiver] += movement.amount
        else:
            later_change[sender] -= movement.amount
            later_change[receiver] += movement.amount

    # Derive each member's closing and opening balance from the present one.
    rows, member_count = [], records.number_at(records.COUNT, await _state(context, journal))
    async for index, state in _with_state(context, journal, range(member_count)):
        account = records.member_at(index, state) or b""
        closing = records.balance_of(account, state) - later_change[account]
        sums = {
            "opening": closing - receipts[account] + payments[account],
            "receipts": receipts[account],
            "payments": payments[account],
            "closing": closing,
        }
        if any(sums.values()):
            member = {"name": present_name(account, state), "address": checksum_address(at_end.get(account, account))}
            rows.append(member | {name: str(amount) for name, amount in sums.items()})
    return rows


def present_name(account: bytes, state: StateReader) -> str | None:
    """Return the name of an account, or of the one that has succeeded it by recoveries."""
    while (successor := state.get(records.SUCCESSOR + account)) is not None:
        account = successor
    entry = directory.read_entry(account, state)
    return None if entry is None else entry.name


def _movement_json(movement: Movement, state: StateReader) -> dict[str, Any]:
    return {
        "time": movement.time,
        "block": movement.block,
        "transaction": hex_data(movement.transaction),
        "kind": movement.kind,
        "from": checksum_address(movement.sender),
        "fromName": present_name(movement.sender, state),
        "to": checksum_address(movement.receiver),
        "toName": present_name(movement.receiver, state),
        "amount": str(movement.amount),
    }
