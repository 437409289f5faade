"""The organiser's list of voters: names, mail addresses and weights. It never leaves the organiser's machine."""

import re
from collections.abc import Callable, Collection, Iterator, Sequence
from typing import NamedTuple

from raclette.ledgers.poll.limits import WEIGHT_MAX
from raclette.primitives.errors import ConfigError
from raclette.primitives.spelling import quoted, same_text
from raclette.primitives.tables import Reading, Row, Table, collect, column_name, listing, parse_table
from raclette.primitives.text import TextError
from raclette.store.spreadsheets import as_cell
from raclette.wallet.secret_elections.doubts import Doubt, Entry, doubts_about, has_numbers

_FULL = ("name", "full name", "member name", "voter name", "voter", "member", "nom", "nombre", "nome", "naam")
_FIRST = ("first name", "firstname", "given name", "forename", "vorname", "prénom", "prenom")
_LAST = ("last name", "lastname", "surname", "family name", "nachname")
_MAIL = ("email", "e mail", "mail", "email address", "e mail address", "e mail adresse", "courriel")
_WEIGHT = ("weight", "weights", "votes", "shares", "gewicht", "stimmen", "poids", "voix")
_DOUBTS_SHOWN_MAX = 20
# The first columns of a mail-merge file.
COLUMNS = ("name", "email", "weight", "link")


def plain(text: str) -> str:
    """Return the form in which names are compared, whether they were typed or come from a file of links."""
    return " ".join(same_text(as_cell(text)).casefold().split())


class Member(NamedTuple):
    """A person who gets a link. One of `name` and `email` may be empty. `more` has other columns, by title."""

    name: str
    email: str = ""
    weight: int = 1
    more: tuple[tuple[str, str], ...] = ()

    @property
    def identity(self) -> tuple[str, str]:
        """What distinguishes people: two may share a name or a mail address, but not both."""
        return plain(self.name), plain(self.email)

    def __str__(self) -> str:
        who = f"{self.name} <{self.email}>" if self.name and self.email else self.name or self.email
        return who + f" (weight {self.weight})" * (self.weight != 1)


def _is_mail(cell: str) -> bool:
    return re.fullmatch(r"[^\s@]+@[^\s@]+", cell) is not None


def member_of(text: str) -> Member:
    """Return the member that a typed `Name`, `address` or `Name <address>` means."""
    if found := re.fullmatch(r"(.*)<([^<>]+@[^<>]+)>", text.strip()):
        return Member(found[1].strip(), found[2].strip())
    return Member("", text.strip()) if _is_mail(text.strip()) else Member(text.strip())


def members_of(text: str) -> list[Member]:
    """Return the members in a typed list. Raises ConfigError if a comma may belong to a name."""
    parts = [part for part in text.split(",") if part.strip()]
    if len(parts) > 1 and " " in text.strip() and not all("@" in part for part in parts):
        accepted = "--voter for each person, without a comma in the name, or --voters FILE"
        raise ConfigError(f"--voter {text!r} could be one person or several; accepted: {accepted}")
    return [*map(member_of, parts)]


def refuse_doubts(doubts: Sequence[Doubt]) -> None:
    """Raise TextError if there are any."""
    if doubts:
        first, *others = doubts[:_DOUBTS_SHOWN_MAX]
        said = "; ".join([first.text, *(f"line {line}: {text}" for line, text in others)])
        lines = ",".join(map(str, sorted({doubt.line for doubt in doubts})))
        raise TextError(f"{said}; correct the list, or confirm it with --accept-lines {lines}", first.line)


def members_in(
    text: str, weights: str | None = None, decide: Callable[[Sequence[Doubt]], None] = refuse_doubts
) -> Reading[Member]:
    """Read a table with a header; without one, its columns are name, email and weight, or email. Raises TextError.

    `weights` is the title or number of their column, or "none". `decide` raises unless the doubts are unfounded.
    """
    known = {*_FULL, *_FIRST, *_LAST, *_MAIL}
    table = parse_table(text, lambda names: not known.isdisjoint(names), _is_mail)
    if table.delimiter == " " and table.header and " ".join(table.names) in known:  # one column, split at its spaces
        table.header = _joined(table.header)
        table.rows = table.rows if table.names[0] in _MAIL else [*map(_joined, table.rows)]
    if table.header is None and table.rows:
        first = table.rows[0].cells
        if len(first) > 3 or not _is_mail(first[min(1, len(first) - 1)]):
            raise table.error("no header; accepted: a first row such as name,email,weight")
        table.header = Row(0, ("name", "email", "weight")[: len(first)] if len(first) > 1 else ("email",))
    weight = _weight_column(table, weights)
    rows = list(_members(table, weight))
    entries = ((row.line, member.identity, member) for row, member in rows)
    found = collect("voter", entries, table.remarks, may_repeat=False)
    top = (table.header and table.header.line) or table.rows[0].line
    doubts = [Doubt(top, said) for said in _header_doubts(table, known, weight, is_chosen=weights is not None)]
    decide(doubts + doubts_about([Entry(row.line, row.cells, *member[:3]) for row, member in rows]))
    return found


def _weight_column(table: Table, chosen: str | None) -> int | None:
    """Return the column that the organiser has chosen, else the one with a usual title. Raises TextError."""
    if chosen == "none":
        return None
    names = _WEIGHT if chosen is None else (column_name(chosen),)
    found = [column for column, name in enumerate(table.names) if name in names or chosen == str(column + 1)]
    if len(found) > 1:
        titles = " and ".join(map(table.title, found))
        raise table.error(f"columns {titles} could each hold the weight; choose one with --weights COLUMN")
    if chosen is not None and not found:
        titles = listing(map(table.title, range(len(table.names))))
        raise table.error(f"--weights: there is no column {quoted(chosen)}; accepted: {titles}, or none")
    return found[0] if found else None


def _header_doubts(table: Table, known: set[str], weight: int | None, *, is_chosen: bool) -> Iterator[str]:
    """Yield what may be wrong with the header, and with the column of weights unless that `is_chosen`."""
    if table.header and known.isdisjoint(table.names):
        yield f"{quoted(' '.join(table.header.cells))} is read as the header, but may be a voter"
    if table.header and not table.header.line:  # the file has none
        yield from (f"{note}, but may be a voter" for note in table.notes if " is a title: " in note)
    if weight is None and not is_chosen:
        for column in range(table.width):
            if column not in table.used and has_numbers([row.at(column) for row in table.rows]):
                said = f"column {table.title(column)} has numbers, but each voter would get one vote"
                yield f"{said} (pass --weights {table.title(column)} or --weights none)"


def _joined(row: Row) -> Row:
    return Row(row.line, (" ".join(row.cells),))


def _other_columns(table: Table, copied: Collection[int | None]) -> dict[str, int]:
    """Return the columns that are not in `copied`, by a title that no other column of the mail-merge file has."""
    found: dict[str, int] = {}
    for column, name in enumerate(table.names):
        if column not in copied and table.header:
            title = " ".join(table.header.at(column).split())
            is_taken = not name or name in (*COLUMNS, *table.names[:column])
            found[f"{title} ({column + 1})".strip() if is_taken else title] = column
    return found


def _members(table: Table, weight: int | None) -> Iterator[tuple[Row, Member]]:
    names = [column for column in (table.column(_FIRST), table.column(_LAST)) if column is not None]
    full = next((column for name in _FULL if (column := table.column([name])) is not None), None)
    if len(names) < 2 and full is not None:
        names.append(full)
    mail = table.column(_MAIL)
    if mail is None:
        holding = {place for row in table.rows for place, cell in enumerate(row.cells) if _is_mail(cell)}
        mail = table.only(sorted(holding - set(names)), "mail address")
    if not names:  # their columns have unknown titles
        rest = [column for column in range(len(table.names)) if column not in (mail, weight)]
        names = [column for column in rest if not has_numbers([row.at(column) for row in table.rows])]
    others = _other_columns(table, [mail, weight, *(names if len(names) == 1 else ())])
    for row in table.rows:
        cells = [table.cell(row, column, optional=True) for column in names]
        name = " ".join(" ".join(cells).split())
        email = "" if mail is None else table.cell(row, mail, optional=True)
        if not name and not email:
            raise TextError("neither name nor mail address; accepted: one of them in each row", row.line)
        more = tuple((title, " ".join(row.at(column).split())) for title, column in others.items())
        yield row, Member(name, email, 1 if weight is None else _weight(table.cell(row, weight), row.line), more)


def _weight(cell: str, line: int) -> int:
    found = re.fullmatch(r"([0-9]{1,10})(?:[.,]00?)?", re.sub(r"(?<=[0-9])[\s'\u2019](?=[0-9]{3})", "", cell))
    if found is None or not 1 <= int(found[1]) <= WEIGHT_MAX:
        accepted = f"a whole number from 1 to {WEIGHT_MAX}; for fractions, multiply all weights by 10 or 100"
        raise TextError(f"the weight is {quoted(cell)}; accepted: {accepted}", line)
    return int(found[1])
