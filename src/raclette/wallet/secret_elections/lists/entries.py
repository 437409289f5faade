"""The rows of a list as voters, under a layout, each with the doubts about it."""

import re
from collections.abc import Container, Iterator, Mapping, Sequence

from raclette.ledgers.poll.limits import WEIGHT_MAX
from raclette.primitives.spelling import bare, quoted
from raclette.store.workbooks import HIDDEN, NO_RESULT, SheetRow
from raclette.wallet.secret_elections.lists.doubts import Doubt, Entry, compare_rows
from raclette.wallet.secret_elections.lists.layout import (
    ADDRESS,
    NAME,
    UNUSED,
    WEIGHT,
    Layout,
    is_address,
    is_comment,
    is_title,
    mailbox,
    means,
    titles_of,
)

_ERROR = re.compile(r"#[A-Z/0]+[!?]|#N/A")
# The apostrophe that a mail-merge file has before a formula.
_GUARD = re.compile(r"""(^|;)'(?=[\s"]*[-=+@\uff1d\uff0b\uff0d\uff20])""")


def read_entries(rows: Sequence[SheetRow], layout: Layout, left_out: Container[int] = ()) -> list[Entry]:
    """Return the rows that may be voters: all but header, titles and comments. Those `left_out` repeat no other."""
    titles = titles_of(rows, layout.header)
    header = next((row for row in rows if row.line == layout.header), SheetRow(0, ()))
    names = sorted(layout.columns(NAME), key=lambda one: [not means(kind, titles[one]) for kind in ("first", "last")])
    body = [row for row in rows if row.line > header.line]
    denials = {column: _denials(body, column, titles[column]) for column in layout.columns(UNUSED)}
    entries = []
    for row in rows:
        is_above = row.line < header.line and len(row.cells) > 1 and any(map(is_address, row.cells))
        if is_above or (row.line > header.line and not is_comment(row)):
            shown, email = mailbox(_text(row, layout.columns(ADDRESS)))
            weight = _text(row, layout.columns(WEIGHT)) if WEIGHT in layout.roles else "1"
            entry = Entry(row, _text(row, names) or shown, email, _weight_of(weight), [])
            entry.doubts.extend((*_of_looks(row, header, denials), *_of_values(entry, weight)))
            entries.append(entry)
    compare_rows(entries, left_out)
    return entries


def _denials(body: Sequence[SheetRow], column: int, title: str) -> set[str]:
    """Return the values by which a column denies a vote: if its title is about that, and it has other values too."""
    is_standing = means("standing", title)
    values = {row.at(column) for row in body} if is_standing or means("status", title) else set()
    found = {value for value in values if means("no", value)}
    blanks = values & {"", "-"}
    if is_standing and found | blanks != values:  # a blank denies only beside a value that allows
        found |= blanks
    return set() if found == values else found


def _text(row: SheetRow, columns: Sequence[int]) -> str:
    return " ".join(filter(None, (_GUARD.sub(r"\1", bare(row.at(column))) for column in columns)))


def _weight_of(cell: str) -> int:
    """Return a cell's weight; 0 if it is none."""
    found = re.fullmatch(r"([0-9]{1,10})(?:[.,]00?)?", re.sub(r"(?<=[0-9])[\s'\u2019](?=[0-9]{3})", "", cell))
    return int(found[1]) if found and int(found[1]) <= WEIGHT_MAX else 0


def _of_looks(row: SheetRow, header: SheetRow, denials: Mapping[int, set[str]]) -> Iterator[Doubt]:
    if row.look:
        yield Doubt(row.look, "is hidden or filtered out" if row.look == HIDDEN else "is struck out")
    if row.line < header.line:
        yield Doubt("above", "stands above the header")
    if row.cells == header.cells or ("@" not in "".join(row.cells) and sum(map(is_title, row.cells)) > 1):
        yield Doubt("header", "looks like the names of columns")
    if 1 < header.width < len(row.cells):
        yield Doubt("cells", f"has {len(row.cells)} cells below a header of {header.width}")
    if re.match(r"#\D", row.cells[0]) and not _ERROR.match(row.cells[0]):
        yield Doubt("comment", "begins with #, and may be a comment")
    for column, values in denials.items():
        if row.at(column) in values:
            yield Doubt("standing", f"has {quoted(row.at(column))} under {quoted(header.at(column))}")


def _of_values(entry: Entry, weight: str) -> Iterator[Doubt]:
    if error := _ERROR.search(f"{entry.name} {weight}"):
        cause = "a formula without a stored result" if error[0] == NO_RESULT else f"the error {error[0]}"
        yield Doubt("error", f"has {cause}", is_fault=True)
    elif not entry.weight:
        accepted = f"a whole number from 1 to {WEIGHT_MAX} (for fractions, multiply all weights by 10 or 100)"
        yield Doubt("weight", f"has the weight {quoted(weight)}, instead of {accepted}", is_fault=True)
    if not entry.name and not entry.email:
        yield Doubt("empty", "has neither a name nor a mail address", is_fault=True)
    elif entry.email and not is_address(entry.email):
        yield Doubt("bad-address", f"has {quoted(entry.email)}, which is not one valid mail address")
