"""Flags suspicious rows in a spreadsheet of voters by comparing them: totals, missing cells and duplicates.

A *doubt* is a warning about one row, which the organiser must then accept or skip. `entries` finds the doubts that
concern a single row, and calls `compare_rows`. A *weight* is a voter's number of votes.
"""

from collections import Counter
from collections.abc import Container, Iterator, Sequence
from typing import NamedTuple

from raclette.primitives.spelling import same_text
from raclette.store.workbooks import SheetRow

# The kinds up to "bad-address" come from the module `entries`, where their messages explain them.
KINDS = (
    *("hidden", "struck", "above", "header", "cells", "comment", "standing", "error", "weight", "empty"),
    *("bad-address", "sum", "no-address", "no-name", "gap", "same-voter", "same-name", "same-address"),
)
# A row with a mail address is suspected to be a total only if it sums at least this many rows. Otherwise a list with
# the ordinary weights 1, 2 and 3 would be flagged.
_SUMMANDS_MIN = 3


class Doubt(NamedTuple):
    """A warning about a row: one of `KINDS`, and its message. With `is_fault`, the row cannot be accepted."""

    kind: str
    text: str
    is_fault: bool = False


class Entry(NamedTuple):
    """A row, the voter that it is read as, and the doubts about that. An invalid weight is 0."""

    row: SheetRow
    name: str
    email: str
    weight: int
    doubts: list[Doubt]


def compare_rows(entries: Sequence[Entry], left_out: Container[int]) -> None:
    """Append doubts to the entries. `left_out` has the skipped lines, which make no later row a duplicate."""
    weighed = [entry for entry in entries if entry.weight]
    # Search in both directions, since a total can be below or above its rows.
    sums = {entry.row.line: entry for entry in (*_total_rows(weighed), *_total_rows(weighed[::-1]))}
    for entry in sums.values():
        entry.doubts.append(Doubt("sum", "looks like a row of sums"))
    for entry, doubt in (*_incomplete_rows(entries), *_duplicate_rows(entries, left_out)):
        entry.doubts.append(doubt)


def _total_rows(entries: Sequence[Entry]) -> Iterator[Entry]:
    """Yield the rows whose weight is the sum of the voters before them: of all, or of those since the last sum."""
    count = total = subtotal = 0
    for entry in entries:
        if "@" in entry.email:
            is_sum = entry is entries[-1] and count >= _SUMMANDS_MIN and entry.weight == total
        else:
            is_sum = count > 1 and entry.weight in (total, subtotal)
            # Subtotals that were taken for voters have doubled the total.
            is_sum |= entry is entries[-1] and count > _SUMMANDS_MIN and 2 * entry.weight == total
        if is_sum:
            subtotal = 0
            yield entry
        else:
            count, total, subtotal = count + 1, total + entry.weight, subtotal + entry.weight


def _incomplete_rows(entries: Sequence[Entry]) -> Iterator[tuple[Entry, Doubt]]:
    """Yield the rows without a name or an address; in a list without addresses, those without a usual cell."""
    has_mail, has_names = any(one.email for one in entries), any(one.name for one in entries)
    filled = Counter(column for one in entries for column, cell in enumerate(one.row.cells) if cell)
    usually_filled = [column for column, count in filled.items() if 2 * count >= len(entries)]
    for entry in (one for one in entries if one.name or one.email):
        if has_mail and not entry.email:
            yield entry, Doubt("no-address", "has no mail address, unlike other rows")
        elif has_names and not entry.name:
            yield entry, Doubt("no-name", "has no name, unlike other rows")
        elif not has_mail and not all(map(entry.row.at, usually_filled)):  # `at` gives a column's cell
            yield entry, Doubt("gap", "lacks a cell that most rows have")


def _duplicate_rows(entries: Sequence[Entry], left_out: Container[int]) -> Iterator[tuple[Entry, Doubt]]:
    """Yield the rows that repeat an earlier row's name, its address, or both (the same "voter")."""
    first_line_of: dict[tuple[str, str], int] = {}
    for entry in entries:
        name, email = same_text(entry.name).lower(), same_text(entry.email).lower()  # trimmed, in Unicode NFC
        sorted_name = " ".join(sorted(name.replace(",", " ").split()))  # "Doe, Jane" equals "Jane Doe"
        values = {"voter": f"{name} {email}".strip(), "name": sorted_name, "address": email}
        keys = [(label, value) for label, value in values.items() if value]
        if same := next((key for key in keys if key in first_line_of), None):
            field, _ = same
            text = f"has the same {field} as row {first_line_of[same]}"
            yield entry, Doubt(f"same-{field}", text, is_fault=field == "voter")
        if entry.row.line not in left_out:
            for key in keys:
                first_line_of.setdefault(key, entry.row.line)
