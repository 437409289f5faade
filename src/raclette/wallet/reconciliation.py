"""The decision whether something was paid: `reconcile` matches the rows of a table with the payer's earlier payments.

A single payment is a table of one row. Payees are *persons*: the address that an account has after all its recoveries.
The page's `wallet/table/reconcile.js` decides alike, and both run `tests/wallet/reconciliation_cases.json`.
"""

import re
from collections import defaultdict, deque
from collections.abc import Container, Iterable, Iterator, Sequence
from typing import Literal, NamedTuple

# Where the rows' ids come from: a single command's --id, a column, the table's --id, or the table's own contents.
type Ids = Literal["single", "rows", "table", "none"]
# What the wallet knows about the purpose of a payment:
# - settled: it has made it as a single payment, or has reported its table as finished.
# - unfinished: it belongs to a table that the wallet has begun, and has not reported as finished.
# - dismissed: the user has said that it was for something else than these rows.
# - foreign: nothing, since another wallet, program or key has made it.
type Origin = Literal["settled", "unfinished", "dismissed", "foreign"]
# What else connects a payment with the table in question:
# - version: an earlier version of the table has made it.
# - listed: it has been shown as a doubt about one of the table's ids.
type Tie = Literal["", "version", "listed"]
# - paid: the payment, which may still be pending, carries the row's id.
# - taken: the row's own id has paid something else. The payment is that one, or one that may have paid the row.
# - doubtful: the payment may have been meant for the row.
type State = Literal["paid", "taken", "doubtful", "unpaid"]


class Purpose(NamedTuple):
    """What is asked for, apart from nonce, coins and fee. A memo is no `data`, since each is encrypted anew."""

    payee: bytes  # b"" creates a contract
    wei: int
    data: bytes = b""


class Row(NamedTuple):
    """A payment that is to be made once under its own id, or its table's."""

    purpose: Purpose
    id: str


class Question(NamedTuple):
    """The question whether a payment was meant for a row. An answer holds for no other id or amount."""

    reference: str
    id: str
    wei: int


class Paid(NamedTuple):
    """An earlier payment: a transaction, or one of its outputs. `ids` are those that it is known to carry.

    `table` names the first of this wallet's tables that has had its id, which connects rows with ids of their own.
    """

    hash: str
    output: int
    purpose: Purpose
    ids: tuple[str, ...]
    origin: Origin
    table: str = ""
    tie: Tie = ""

    @property
    def reference(self) -> str:
        """A text that identifies it."""
        return f"{self.hash}:{self.output}"

    def question(self, row: Row) -> Question:
        """Return the question whether it was meant for a row."""
        return Question(self.reference, row.id, row.purpose.wei)


class Verdict(NamedTuple):
    """A row's state, and the payment that causes it; None only if the row is unpaid.

    A doubtful row's `suspects` are the person's payments of any amount that may have been meant for it, newest first.
    """

    state: State
    payment: Paid | None = None
    suspects: Sequence[Paid] = ()


def reconcile(rows: Sequence[Row], payments: Sequence[Paid], ids: Ids, begun_at: int | None = None) -> list[Verdict]:
    """Return each row's verdict. `payments` are sorted from the oldest, and each pays at most one row.

    If the wallet has the table as unfinished, `begun_at` is the number of payments that preceded it.
    """
    verdicts = _match_by_id(rows, payments)
    explained = {verdict.payment for verdict in verdicts.values()}
    if ids in ("single", "rows"):
        carrier = {one: payment for payment in reversed(payments) for one in payment.ids}
        verdicts |= {at: Verdict("taken", carrier[row.id]) for at, row in _open(rows, verdicts) if row.id in carrier}
    if ids == "rows":
        resaved = _match_resaved(_open(rows, verdicts), [one for one in payments if one not in explained])
        explained |= {one for at, (_, one, _) in resaved.items() if one and one.purpose == rows[at].purpose}
        verdicts |= resaved
    # A new id says that the rows differ from the settled payments before it. Later ones may have continued the table.
    table_ids = {row.id for row in rows}
    carriers = [at for at, payment in enumerate(payments) if not table_ids.isdisjoint(payment.ids)]
    # Another wallet that has paid rows may have skipped others: for any equal payment, or for any later one.
    shared = [at for at in carriers if payments[at].origin == "foreign"]
    begun_at = min([*shared, len(payments) if begun_at is None else begun_at])
    start = 0 if ids == "none" or shared else min([begun_at, *(carriers if ids == "table" else ())])
    unexplained = [payment for payment in reversed(payments) if payment not in explained]
    trusted = {one for one in payments[:start] if one.origin == "settled" and not one.tie}
    equal = _equal_suspects(unexplained, trusted)
    newest_equal = {purpose: candidates[0] for purpose, candidates in equal.items()}
    for at, row in enumerate(rows):
        state, carrying, _ = verdicts.get(at, Verdict("doubtful"))
        if not (candidates := equal[row.purpose]):
            continue
        # The rows may have been renumbered if an id has paid another person, or the table has an equal payment.
        if carrying is None or (
            state == "taken" and ids == "rows" and (candidates[0].tie or carrying.purpose.payee != row.purpose.payee)
        ):
            verdicts[at] = Verdict(state, candidates.popleft())
    if ids != "single":
        # An amount may have been edited after it was paid. Any of that person's open rows can be the edited one.
        listed = {one for at, (_, one, _) in verdicts.items() if one and one.purpose.payee == rows[at].purpose.payee}
        related = related_ids(rows, listed)
        later, edited = set(payments[begun_at:]), dict[bytes, list[Paid]]()
        newest_row = {one.purpose: one for one in payments if one.table}  # a single payment may be newer
        copied = {one.table for row in rows if ids == "none" and (one := newest_row.get(row.purpose))}
        for payment in unexplained:
            is_related = payment.tie == "listed" or payment.table in copied or not related.isdisjoint(payment.ids)
            may_be_of_table = payment.origin == "unfinished" or payment in later or is_related
            if may_be_of_table and payment not in listed and payment.origin != "dismissed":
                edited.setdefault(payment.purpose.payee, []).append(payment)
        for at, row in enumerate(rows):
            if suspects := edited.get(row.purpose.payee):
                verdict = verdicts.get(at, Verdict("doubtful", suspects[0]))
                verdicts[at] = verdict._replace(suspects=suspects) if verdict.state == "doubtful" else verdict
    # Only the user knows which of a person's equal rows a payment was for.
    shared_by = ((at, newest_equal.get(row.purpose)) for at, row in _open(rows, verdicts))
    verdicts |= {at: Verdict("doubtful", payment) for at, payment in shared_by if payment}
    return [verdicts.get(at, Verdict("unpaid")) for at in range(len(rows))]


def related_ids(rows: Iterable[Row], matched: Iterable[Paid | None]) -> set[str]:
    """Return the rows' ids, and those of their payments: an edited table without ids has another id than before."""
    return {row.id for row in rows}.union(*(payment.ids for payment in matched if payment is not None))


def as_resaved(payment_id: str) -> str:
    """Return an id as a spreadsheet may save it, which drops a number's leading zeros."""
    return re.sub(r"(?<![^ ])0+(?=[0-9]+$)", "", payment_id)


def _open(rows: Sequence[Row], verdicts: dict[int, Verdict]) -> Iterator[tuple[int, Row]]:
    return ((at, row) for at, row in enumerate(rows) if at not in verdicts)


def _match_by_id(rows: Sequence[Row], payments: Sequence[Paid]) -> dict[int, Verdict]:
    """Return the paid rows by position. Of equal rows, the first ones count as paid."""
    unmatched = defaultdict[Row, deque[int]](deque)
    for at, row in enumerate(rows):
        unmatched[row].append(at)
    verdicts = {}
    for payment in payments:
        waiting = (unmatched.get(Row(payment.purpose, one)) for one in payment.ids)
        if positions := next(filter(None, waiting), None):
            verdicts[positions.popleft()] = Verdict("paid", payment)
    return verdicts


def _match_resaved(rows: Iterable[tuple[int, Row]], payments: Sequence[Paid]) -> dict[int, Verdict]:
    """Return the rows whose person has been paid under their id with other leading zeros, as doubtful."""
    undecided = (one for one in payments if one.origin != "dismissed")
    carrier = {(one.purpose.payee, as_resaved(name)): one for one in undecided for name in one.ids}
    found = ((at, carrier.get((row.purpose.payee, as_resaved(row.id)))) for at, row in rows)
    return {at: Verdict("doubtful", payment) for at, payment in found if payment}


def _equal_suspects(newest_first: Sequence[Paid], trusted: Container[Paid]) -> defaultdict[Purpose, deque[Paid]]:
    """Return the payments that may have been meant for an equal row, newest first.

    A trusted or dismissed payment also clears the older ones, unless they may be of this very table.
    """
    suspects, cleared = defaultdict[Purpose, deque[Paid]](deque), set[Purpose]()
    for payment in newest_first:
        if payment.origin == "dismissed" or payment in trusted:
            cleared.add(payment.purpose)
        elif payment.origin == "unfinished" or payment.tie or payment.purpose not in cleared:
            suspects[payment.purpose].append(payment)
    return suspects
