"""The books of a period: each movement of a community's money, and each member's balances and sums.

Balances are counted back from the last final state, so a node needs no block or state from before the period.
"""

import asyncio
from collections import Counter
from collections.abc import AsyncIterator, Iterable
from typing import Any, TypeVar

from raclette.chain.ledger import StateReader
from raclette.ledgers.bank import directory
from raclette.ledgers.community.treasury import records
from raclette.primitives.keys import checksum_address
from raclette.rpc.errors import invalid_parameters, server_error
from raclette.rpc.money_journal import RECOVERY, Journal, Movement
from raclette.rpc.render import hex_data
from raclette.rpc.table import Context
from raclette.store.times import format_time

PAGE = 1_000
_BETWEEN_TURNS = 100
T = TypeVar("T")


class Books:
    """One server's journal. Its requests take turns, so that none reads a block twice."""

    def __init__(self) -> None:
        self._journal: Journal | None = None
        self._turn = asyncio.Lock()

    async def page(self, context: Context, start: int, end: int, skipped: int) -> dict[str, Any]:
        """Answer `raclette_books`. Raises RpcError."""
        if end <= start:
            raise invalid_parameters("invalid argument 1: the period ends before it begins")
        if context.view.genesis.base_fee:
            raise server_error("this chain burns fees, which the books do not cover")
        async with self._turn:
            journal = self._journal_from(context, start)
            if not await journal.read_on(context):
                first = journal.base.number
                return {"progress": [journal.top.number - first, context.view.finalized.number - first]}
            period = range(journal.place_of(start), journal.place_of(end))
            shown = (journal.movements[place] for place in period[skipped : skipped + PAGE])
            return {
                "block": journal.top.number,
                "closed": journal.top.timestamp >= end,
                "count": len(period),
                "members": None if skipped else await _members(context, journal, period),
                "movements": [_movement_json(one, state) async for one, state in _in_turns(context, journal, shown)],
            }

    def _journal_from(self, context: Context, start: int) -> Journal:
        view, journal = context.view, self._journal
        # A snapshot lacks the moves of its first block, so that block counts as pruned.
        base = view.canonical(view.first) or view.genesis
        if base.number and start <= base.timestamp:
            date = format_time(base.timestamp)
            raise server_error(f"this node has pruned its blocks up to {date}; begin later, or ask another node")
        if journal is None or journal.top.number < base.number or view.canonical(journal.top.number) != journal.top:
            journal = self._journal = Journal(base)
        return journal


async def _in_turns(context: Context, journal: Journal, items: Iterable[T]) -> AsyncIterator[tuple[T, StateReader]]:
    """Yield each item with the state after the journal, and let the node work in between."""
    state = None
    for place, item in enumerate(items):
        if state is None or not place % _BETWEEN_TURNS:
            await asyncio.sleep(0)
            state = await _state(context, journal)
        yield item, state


async def _state(context: Context, journal: Journal) -> StateReader:
    if (state := await context.lookup.state(context.view, journal.top)) is None:
        raise server_error(f"the state of block {journal.top.number} is no longer kept; try again")
    return state


async def _members(context: Context, journal: Journal, period: range) -> list[dict[str, Any]]:
    """List the members with money or movements in the period, each under its address at the period's end."""
    receipts, payments, later = Counter[bytes](), Counter[bytes](), Counter[bytes]()
    # By an account's former address, its present one; and by that, the one at the period's end.
    present: dict[bytes, bytes] = {}
    at_end: dict[bytes, bytes] = {}
    async for place, _ in _in_turns(context, journal, reversed(range(period.start, len(journal.movements)))):
        one = journal.movements[place]
        sender, receiver = present.get(one.sender, one.sender), present.get(one.receiver, one.receiver)
        if one.kind == RECOVERY:
            present[one.sender] = receiver
            if place not in period:
                at_end[receiver] = one.sender
        elif sender == receiver:
            continue  # neither a receipt nor a payment, as in the member's statement
        elif place in period:
            payments[sender] += one.amount
            receipts[receiver] += one.amount
        else:
            later[sender] -= one.amount
            later[receiver] += one.amount

    rows, count = [], records.number_at(records.COUNT, await _state(context, journal))
    async for place, state in _in_turns(context, journal, range(count)):
        account = records.member_at(place, state) or b""
        closing = records.balance_of(account, state) - later[account]
        sums = {
            "opening": closing - receipts[account] + payments[account],
            "receipts": receipts[account],
            "payments": payments[account],
            "closing": closing,
        }
        if any(sums.values()):
            who = {"name": present_name(account, state), "address": checksum_address(at_end.get(account, account))}
            rows.append(who | {name: str(amount) for name, amount in sums.items()})
    return rows


def present_name(account: bytes, state: StateReader) -> str | None:
    """Return the name of an account, or of the one that has succeeded it by recoveries."""
    while (successor := state.get(records.SUCCESSOR + account)) is not None:
        account = successor
    entry = directory.read_entry(account, state)
    return None if entry is None else entry.name


def _movement_json(one: Movement, state: StateReader) -> dict[str, Any]:
    return {
        "time": one.time,
        "block": one.block,
        "transaction": hex_data(one.transaction),
        "kind": one.kind,
        "from": checksum_address(one.sender),
        "fromName": present_name(one.sender, state),
        "to": checksum_address(one.receiver),
        "toName": present_name(one.receiver, state),
        "amount": str(one.amount),
    }
