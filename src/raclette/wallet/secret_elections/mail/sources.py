"""Loads the voting links that are to be mailed.

They come from one CSV file that the organiser's web page has saved, or from the folder of CSV files that the election
commands write. A link's `name` and `pin` identify its election.
"""

from pathlib import Path

from raclette.primitives.errors import ConfigError
from raclette.wallet.secret_elections.link_files import Invitation, LinkFiles, read_invitations
from raclette.wallet.secret_elections.links import VOTER


def read_source(path: Path) -> list[Invitation]:
    """Return the voters' invitations to one election, with names as they were typed. Raises ConfigError, OSError."""
    invitations = read_invitations(path / "voters-1.csv" if path.is_dir() else path)
    if invitations and path.is_dir():
        invitations = [
            one for batch in LinkFiles(path, invitations[0].link.name, VOTER).batches.values() for one in batch
        ]
    if {one.link.role for one in invitations} != {VOTER}:
        raise ConfigError(f"{path} is not a list of voters; give a mail-merge file, or the folder of links")
    if len({one.link.name for one in invitations}) > 1 or len({one.link.pin for one in invitations} - {""}) > 1:
        raise ConfigError(f"{path} has invitation links of several elections; keep only the links of one election")
    owners = {one.link.secret: one.member for one in invitations}
    for one in invitations:
        if (other := owners[one.link.secret]) != one.member:
            raise ConfigError(
                f"{path}: {one.member} and {other} have the same invitation link; each voter needs a separate link"
            )
    return [one.as_typed() for one in invitations]
