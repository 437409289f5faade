"""Corrects voters' names and mail addresses in the organiser's files of voting links (`link_files`).

A correction rewrites the rows of all the voter's links. `former.json` keeps the old details as `[account, name,
email]`, so that importing an outdated list neither undoes the correction nor adds the voter again. A member's
`identity` is the normalised pair (name, email), and `member[:2]` is that pair as written. The web page does the same in
`booth/details.js`.

A *link* is a personal voting URL that ends in "#SECRET". An `Invitation` is a link with its member. A voter whose link
was replaced has several invitations.
"""

import json
from collections.abc import Sequence
from typing import NamedTuple

from raclette.primitives.errors import ConfigError
from raclette.store.files import write_file
from raclette.store.spreadsheets import as_cell
from raclette.wallet.secret_elections.link_files import Invitation, LinkFiles
from raclette.wallet.secret_elections.members import Member

FORMER_FILE, FORMAT = "former.json", 1


class Correction(NamedTuple):
    """A voter's saved invitation, and the member that it should name."""

    saved: Invitation
    member: Member

    @property
    def is_change(self) -> bool:
        """Whether name or address differ, even if only in case."""
        # Compare the values as a CSV file stores them, with formulas and control characters escaped.
        return [*map(as_cell, self.saved.member[:2])] != [*map(as_cell, self.member[:2])]

    @property
    def is_new_address(self) -> bool:
        """Whether mail goes to another mailbox."""
        (_, old_email), (_, new_email) = self.saved.member.identity, self.member.identity
        return old_email != new_email

    def __str__(self) -> str:
        return f"{self.saved.member} becomes {self.member}"


def _read_former(files: LinkFiles) -> list[tuple[str, str, str]]:
    if not (path := files.folder / FORMER_FILE).exists():
        return []
    try:
        stored = json.loads(path.read_bytes())
        if stored["format"] == FORMAT:
            return [(str(account), str(name), str(email)) for account, name, email in stored["former"]]
    except (KeyError, TypeError, ValueError):
        pass
    raise ConfigError(f"{path} is damaged or from a later version; this version reads only format {FORMAT}")


def save_corrections(files: LinkFiles, corrections: Sequence[Correction], title: str) -> None:
    """Apply the corrections to the CSV files and the printable pages of links. Raises ConfigError, OSError."""
    if changes := [one for one in corrections if one.is_change]:
        former = _read_former(files) + [(one.saved.link.key.address.hex(), *one.saved.member[:2]) for one in changes]
        write_file(files.folder / FORMER_FILE, json.dumps({"format": FORMAT, "former": former}).encode(), 0o600)
        files.rename({one.saved.member.identity: one.member for one in changes}, title)


def match_rows(files: LinkFiles, rows: Sequence[Member]) -> tuple[list[Member], list[Correction]]:
    """Match the rows of an imported list with the saved voters. Raises ConfigError.

    Returns each row's member with the latest details, and the corrections that the list implies. A row matches by a
    link in one of its extra columns (`more`), or else by its current or former name and address. Only a row with a link
    can correct a voter.
    """
    # `people` maps an identity to its invitations, oldest first. In all lookups, the newest stands for the voter.
    people = files.by_person()
    by_secret = {one.link.secret: links[-1] for links in people.values() for one in links}
    former_rows = _read_former(files)
    # Deriving the accounts is skipped if there are no former details to look up.
    by_account = {one.link.key.address.hex(): links[-1] for links in people.values() for one in links if former_rows}
    former = {Member(name, email).identity: by_account.get(account) for account, name, email in former_rows}
    members, corrections, matched_rows = [], [], dict[Invitation, Member]()
    for row in rows:
        by_link = next(filter(None, (by_secret.get(cell.rpartition("#")[2]) for _, cell in row.more)), None)
        by_name = people[row.identity][-1] if row.identity in people else former.get(row.identity)
        if (saved := by_link or by_name) is None:
            members.append(row)
            continue
        if matched_rows.setdefault(saved, row) is not row:
            raise ConfigError(f"{matched_rows[saved]} and {row} are the same voter; remove one of the two rows")
        latest = row._replace(name=saved.member.name, email=saved.member.email)
        # A row that has the same voter's former details corrects nothing.
        is_outdated = by_name == by_link and row.identity not in people
        if by_link and not is_outdated:
            latest = row._replace(name=row.name or latest.name, email=row.email or latest.email)
            if people.get(latest.identity, [saved])[-1] != saved:  # the new details are those of another voter
                raise ConfigError(f"{row} has the link of {saved.member}; put each link in its own voter's row")
            corrections.append(Correction(saved, latest))
        members.append(latest)
    return members, [one for one in corrections if one.is_change]
