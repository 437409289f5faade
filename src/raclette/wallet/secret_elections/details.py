"""Corrects voters' names and mail addresses in the organiser's files of voting links (`link_files`).

An election's organiser imports a list of people, and each gets a *link*: a voting URL that ends in "#SECRET", from
which the key of a voting account derives. Importing a list again must not give anybody a second vote. So if "Jon" is
corrected to "John", `former.json` keeps `[account, "Jon", email]`, and an old list with "Jon" still means that voter.

- A `Member` is a person's row in a list. Its `identity`, the normalised pair (name, email), tells people apart.
- An `Invitation` is a saved link with its member. A voter whose link was replaced has several; all get corrected.

`match_rows` finds corrections, and `save_corrections` writes them. The web page does the same in `booth/details.js`.
"""

import json
from collections.abc import Sequence
from typing import NamedTuple

from raclette.primitives.errors import ConfigError
from raclette.store.files import write_file
from raclette.store.spreadsheets import as_cell
from raclette.wallet.secret_elections.link_files import Invitation, LinkFiles
from raclette.wallet.secret_elections.members import Member

FORMER_FILE = "former.json"
FORMAT = 1  # the version of that file's layout


class Correction(NamedTuple):
    """A voter's saved invitation, and the member that it should name."""

    saved: Invitation
    member: Member

    @property
    def is_change(self) -> bool:
        """Whether name or email differ, even if only in case."""
        # Compare the values as a CSV file stores them, with formulas and control characters escaped.
        old, new = self.saved.member, self.member
        return (as_cell(old.name), as_cell(old.email)) != (as_cell(new.name), as_cell(new.email))

    @property
    def is_new_address(self) -> bool:
        """Whether mail goes to another mailbox."""
        (_, old_email), (_, new_email) = self.saved.member.identity, self.member.identity
        return old_email != new_email

    @property
    def leaves_address(self) -> bool:
        """Whether the link may have reached a mailbox that is no longer the voter's."""
        return self.is_new_address and bool(self.saved.member.email)

    def __str__(self) -> str:
        return f"{self.saved.member} becomes {self.member}"


def _read_former(files: LinkFiles) -> list[tuple[str, str, str]]:
    """Return (account in hex, former name, former email) for each correction so far. Raises ConfigError."""
    if not (path := files.folder / FORMER_FILE).exists():
        return []
    try:
        stored = json.loads(path.read_bytes())
        if stored["format"] == FORMAT:
            return [(str(account), str(name), str(email)) for account, name, email in stored["former"]]
    except KeyError, TypeError, ValueError:
        pass
    raise ConfigError(f"{path} is damaged or from a later version; this version reads only format {FORMAT}")


def save_corrections(files: LinkFiles, corrections: Sequence[Correction], title: str) -> None:
    """Correct the CSV files and the printable pages, which show the election's `title`. Raises ConfigError, OSError."""
    if changes := [one for one in corrections if one.is_change]:
        former = _read_former(files)
        for saved, _ in changes:
            former.append((saved.link.key.address.hex(), saved.member.name, saved.member.email))
        # Write the former details first, so that a crash between the two writes does not lose them.
        write_file(files.folder / FORMER_FILE, json.dumps({"format": FORMAT, "former": former}).encode(), 0o600)
        files.rename({one.saved.member.identity: one.member for one in changes}, title)


def match_rows(files: LinkFiles, rows: Sequence[Member]) -> tuple[list[Member], list[Correction]]:
    """Match the rows of an imported list with the saved voters. Raises ConfigError.

    Returns each row's member with the latest details, and the corrections that the list implies. A row matches by a
    link in one of its extra columns (`more`), or else by its current or former name and address. Only a row with a link
    can correct a voter. A row without a match is a new voter, and is returned as it is.
    """
    # `people` maps an identity to its invitations, oldest first. In all lookups, the newest stands for the voter.
    people = files.by_person()
    by_secret = {one.link.secret: links[-1] for links in people.values() for one in links}
    former_rows = _read_former(files)
    by_account: dict[str, Invitation] = {}
    if former_rows:  # otherwise save the work of deriving every link's key
        by_account = {one.link.key.address.hex(): links[-1] for links in people.values() for one in links}
    former = {Member(name, email).identity: by_account.get(account) for account, name, email in former_rows}
    members, corrections = [], []
    matched_rows: dict[Invitation, Member] = {}  # the first row that has matched each voter
    for row in rows:
        possible_secrets = (cell.rpartition("#")[2] for _column, cell in row.more)
        link_match = next((by_secret[secret] for secret in possible_secrets if secret in by_secret), None)
        identity_match = people[row.identity][-1] if row.identity in people else former.get(row.identity)
        if (saved := link_match or identity_match) is None:
            members.append(row)
            continue
        if matched_rows.setdefault(saved, row) is not row:
            raise ConfigError(f"{matched_rows[saved]} and {row} are the same voter; remove one of the two rows")
        latest = row._replace(name=saved.member.name, email=saved.member.email)
        # A row that has the same voter's former details corrects nothing.
        is_outdated = identity_match == link_match and row.identity not in people
        if link_match and not is_outdated:
            # An empty cell keeps the saved value.
            latest = row._replace(name=row.name or latest.name, email=row.email or latest.email)
            is_another_voter = latest.identity in people and people[latest.identity][-1] != saved
            if is_another_voter:
                raise ConfigError(
                    f"{row} has the invitation link of {saved.member}; put each link in its own voter's row"
                )
            corrections.append(Correction(saved, latest))
        members.append(latest)
    return members, [one for one in corrections if one.is_change]
