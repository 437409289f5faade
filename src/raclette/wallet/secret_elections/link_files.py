"""Stores the secret links that an election's organiser hands out to voters and trustees.

A *batch* is the links that one command has created. It has a CSV file for a mail merge, and an HTML page of *slips*: QR
codes to print and cut out. The CSV file is saved before the links are enrolled on the chain. Afterwards the batch is
*finished*: the slips are written, and each link gets its *pin*, a URL parameter that identifies the announced election
and its chain. In a finished batch, only names and mail addresses can change.
"""

import re
from collections.abc import Iterable, Mapping, Sequence
from html import escape
from itertools import zip_longest
from pathlib import Path
from typing import NamedTuple

from raclette.primitives.delimited import split_records, take_delimiter
from raclette.primitives.errors import ConfigError
from raclette.primitives.text import TextError
from raclette.store.files import create_file, make_folder, visible, write_file
from raclette.store.spreadsheets import from_cell, to_csv
from raclette.store.text_files import read_text
from raclette.wallet.secret_elections.links import TRUSTEE, VOTER, Link, parse_link
from raclette.wallet.secret_elections.members import COLUMNS, Member

_STEMS = {VOTER: "voters", TRUSTEE: "trustees"}
_ADVICE = {
    VOTER: "Scan the code to vote. This link is yours alone: do not show it to others.",
    TRUSTEE: "You are a trustee. Scan the code to take part in making the election's key.",
}
_STYLE = (
    "body{font:11pt system-ui,sans-serif;margin:0;color:#000;background:#fff}"
    "section{display:flex;gap:6mm;align-items:center;padding:4mm;border-bottom:1px dashed #777;break-inside:avoid}"
    "svg{width:38mm;height:38mm;flex:none}h2,p{margin:1mm 0;overflow-wrap:anywhere}h2{font-size:13pt}"
)


class Invitation(NamedTuple):
    """A person's link. `page` is the base URL of the node's election pages."""

    member: Member
    page: str
    link: Link

    @property
    def url(self) -> str:
        """The whole link."""
        return self.link.url(self.page)

    def as_typed(self) -> Invitation:
        """Remove the apostrophes with which the CSV file escapes a name or address that looks like a formula."""
        name, email = map(from_cell, (self.member.name, self.member.email))
        return self._replace(member=self.member._replace(name=name, email=email.strip()))


def _parse_row(row: dict[str, str]) -> Invitation:
    more = tuple((title, cell) for title, cell in row.items() if title and title not in COLUMNS)
    return Invitation(Member(row["name"], row["email"], int(row["weight"]), more), *parse_link(row["link"]))


def read_invitations(path: Path) -> list[Invitation]:
    """Read a mail-merge file. Raises ConfigError, OSError."""
    delimiter, text = take_delimiter(read_text(path))  # a spreadsheet program may have changed it
    try:
        records = list(split_records(text, delimiter or ","))
    except TextError as error:
        raise error.within(str(path)) from None
    if not records:
        return []
    header, *rows = records
    accepted = f"accepted: the columns {', '.join(COLUMNS)}"
    if missing := [title for title in COLUMNS if title not in header.cells]:
        raise ConfigError(f"{path}: the header in line {header.first_line} lacks {', '.join(missing)}; {accepted}")
    invitations = []
    for row in rows:
        try:
            invitations.append(_parse_row(dict(zip_longest(header.cells, row.cells, fillvalue=""))))
        except ValueError:
            raise ConfigError(f"{path}: line {row.first_line} is damaged; {accepted}") from None
    for title in COLUMNS:
        if header.cells.count(title) > 1:
            raise ConfigError(f"{path} has several columns {title!r}; rename all but one")
    return invitations


def by_person(invitations: Iterable[Invitation]) -> dict[tuple[str, str], list[Invitation]]:
    """Group invitations by their member's identity, keeping their order."""
    groups: dict[tuple[str, str], list[Invitation]] = {}
    for one in invitations:
        groups.setdefault(one.member.identity, []).append(one)
    return groups


class LinkFiles:
    """The batches of one role in the election `name`: `voters-1.csv`, `voters-2.csv`, …, or `trustees-1.csv`, …"""

    def __init__(self, folder: Path, name: str, role: str) -> None:
        """Read the folder, which need not exist. Raises ConfigError, OSError."""
        self.folder, self.name, self.role = folder, name, role
        matches = (re.fullmatch(rf"{_STEMS[role]}-([1-9][0-9]*)\.csv", path.name) for path in visible(folder, "*.csv"))
        self.batches = {number: self._read(number) for number in sorted(int(match[1]) for match in matches if match)}

    def path(self, number: int) -> Path:
        """Return the CSV file of a batch."""
        return self.folder / f"{_STEMS[self.role]}-{number}.csv"

    def _read(self, number: int) -> list[Invitation]:
        invitations = read_invitations(self.path(number))
        if {(one.link.name, one.link.role) for one in invitations} != {(self.name, self.role)}:
            raise ConfigError(f"{self.path(number)} is not a list of {_STEMS[self.role]} of {self.name}")
        return invitations

    def by_person(self) -> dict[tuple[str, str], list[Invitation]]:
        """Return each person's invitations, oldest first."""
        return by_person(one for batch in self.batches.values() for one in batch)

    def add(self, members: Sequence[Member], page: str) -> list[Invitation]:
        """Draw a link for each member, and save them durably as the next batch. Raises OSError."""
        # Reuse the pin of the first batch, if there is one.
        pin = next((earlier[0].link.pin for earlier in self.batches.values()), "")
        batch = [Invitation(member, page, Link.new(self.name, self.role)._replace(pin=pin)) for member in members]
        number = max(self.batches, default=0) + 1
        make_folder(self.folder)
        create_file(self.path(number), _render_csv(batch))
        self.batches[number] = batch
        return batch

    def rename(self, details: Mapping[tuple[str, str], Member], title: str) -> None:
        """Give the people with these identities another name and address, in files and slips. Raises OSError."""

        def renamed(one: Invitation) -> Invitation:
            new = details.get(one.member.identity, one.member)
            return one._replace(member=one.member._replace(name=new.name, email=new.email))

        for number, batch in self.batches.items():
            if (changed := [*map(renamed, batch)]) != batch:
                if self.is_finished(number):
                    typed = [one.as_typed() for one in changed]
                    write_file(self.path(number).with_suffix(".html"), _render_slips(typed, title).encode(), 0o600)
                write_file(self.path(number), _render_csv(changed), 0o600)
                self.batches[number] = changed

    def is_finished(self, number: int) -> bool:
        """Return whether a batch has its slips, which a command writes last."""
        return self.path(number).with_suffix(".html").exists()

    def files_of(self, invitations: Sequence[Invitation], title: str, pin: str = "") -> list[Path]:
        """Return the files that have these invitations, and finish their batches. Raises OSError."""
        wanted, paths = {one.link for one in invitations}, []
        for number, batch in self.batches.items():
            if any(one.link in wanted for one in batch):
                slips = self.path(number).with_suffix(".html")
                if not self.is_finished(number):
                    pinned = [one._replace(link=one.link._replace(pin=pin)) for one in batch]
                    write_file(self.path(number), _render_csv(pinned), 0o600)
                    create_file(slips, _render_slips(pinned, title))
                paths += [self.path(number), slips]
        return paths


def _render_csv(batch: Sequence[Invitation]) -> bytes:
    titles = [*dict.fromkeys(title for one in batch for title, _ in one.member.more)]
    # `member[:3]` is name, email and weight. `more` has the extra columns of the organiser's list.
    rows = ((*one.member[:3], one.url, *map(dict(one.member.more).get, titles)) for one in batch)
    return to_csv([(*COLUMNS, *titles), *rows])


def _render_slips(batch: Sequence[Invitation], title: str) -> str:
    import segno

    parts = [f'<!doctype html><html lang="en"><meta charset="utf-8"><title>{escape(title)}</title>']
    parts.append(f"<style>{_STYLE}</style>")
    for one in batch:
        # Every mask is valid; choosing the best takes most of the time.
        code = segno.make_qr(one.url, error="m", mask=2).svg_inline(omitsize=True, title="QR code of the link")
        lines = (escape(title), _ADVICE[one.link.role], f"<code>{escape(one.url)}</code>")
        text = "".join(f"<p>{line}</p>" for line in lines)
        parts.append(f"<section>{code}<div><h2>{escape(str(one.member))}</h2>{text}</div></section>")
    return "\n".join(parts) + "\n"
