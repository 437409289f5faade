"""Helpers for the commands of a secret election's organiser, which match people to the accounts on the chain.

Each voter and each trustee (who holds a share of the decryption key) gets a *link*: a personal URL with the private key
of an account. Who may vote is thus recorded in two places:

- The *roll*, on the chain, has the accounts of the valid links, without names. A `Session` queries it by RPC.
- The organiser's folder (`LinkFiles`) has the names, in CSV files such as `voters-1.csv`. Each row is an `Invitation`:
  a person (`member`) and a link. `LinkFiles.batches` maps a file's number, from 1, to its rows.

A person whose link was replaced has several invitations; the one whose account is on the roll is valid.
"""

import re
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, NamedTuple

from raclette.cli.connection import at_node
from raclette.cli.keystores import signing_key
from raclette.primitives.errors import ConfigError, Refused
from raclette.primitives.keys import AccountKey, checksum_address
from raclette.primitives.spelling import did_you_mean
from raclette.primitives.tables import listing
from raclette.store.text_files import read_text
from raclette.wallet import operations
from raclette.wallet.client import RpcClient
from raclette.wallet.folder import Wallet
from raclette.wallet.secret_elections.link_files import Invitation, LinkFiles
from raclette.wallet.secret_elections.links import VOTER
from raclette.wallet.secret_elections.members import Member, member_of, plain
from raclette.wallet.secret_elections.session import BlockWait, Session


@dataclass
class OrganiserOptions:
    """The options that the organiser's commands share."""

    name: str  # of the election
    links: Path | None  # the folder of links; None means NAME-links
    sender: str | None  # --from, the organiser's account; None means the wallet's default
    rpc: str
    wallet: Path | None
    yes: bool = False  # skip confirmation prompts

    def files(self, role: str, *, must_exist: bool = True) -> LinkFiles:
        """Read the saved links of the voters or of the trustees, as `role` says. Raises ConfigError."""
        saved = LinkFiles(self.links or Path(f"{self.name}-links"), self.name, role)
        if must_exist and not saved.batches:
            advice = "set --links to the folder that `raclette election open` wrote"
            raise ConfigError(f"{saved.path(1)} does not exist; {advice}")
        return saved

    def run[R](self, work: Callable[[Session, AccountKey], Awaitable[R]]) -> R:
        """Do `work` with the organiser's key, once the transactions of an interrupted run are in blocks."""
        wallet = Wallet(self.wallet)
        key = signing_key(wallet, self.sender, self.rpc)
        account = checksum_address(key.address)

        async def wait_then_work(client: RpcClient) -> R:
            session = Session(client, self.name)
            # The next nonce counts pending transactions too, while the count at "latest" has only those in blocks.
            next_nonce = await operations.next_nonce(client, key.address)
            wait = BlockWait(session)
            while int(await client.call("eth_getTransactionCount", account, "latest"), 16) < next_nonce:
                # Sleeps for one poll. On a timeout or a stalled node, it raises Refused with these texts.
                await wait.pause(what=f"an earlier transaction of {account}", reason="waits-already")
            return await work(session, key)

        return at_node(self.rpc, wait_then_work)


def account_of(invitation: Invitation) -> str:
    return checksum_address(invitation.link.key.address)


async def require_phase(session: Session, key: AccountKey, *phases: str) -> dict[str, Any]:
    """Return the election's status. Raises Refused unless `key` is the organiser's and the phase is in `phases`.

    Commands call this first, so that they save no links for a change that the chain would refuse.
    """
    status = await session.status()
    if status["organiser"] != checksum_address(key.address):
        raise Refused(
            "no-organiser",
            f"the organiser of {session.name} is {status['organiser']}, and only that account may do this; choose it "
            "with --from. A recovery does not move an election to the new key",
        )
    if status["phase"] not in phases:
        message = f"{session.name} is in the phase {status['phase']}, but this command needs {' or '.join(phases)}"
        raise Refused("wrong-phase", message)
    return status


async def read_roll(session: Session, files: LinkFiles) -> dict[str, dict[str, Any]]:
    """Return the chain's voter entries by account. Raises ConfigError if the folder is another election's."""
    block = hex((await session.status())["height"])  # all pages are read at one block, so that they are consistent
    roll = {voter["account"]: voter for voter in await session.pages("voters", block)}
    if roll and not any(account_of(one) in roll for batch in files.batches.values() for one in batch):
        raise ConfigError(
            f"no invitation link in {files.folder} is enrolled in {session.name} on this chain; give --links the "
            "folder with this election's voting links"
        )
    return roll


def find_person(files: LinkFiles, who: str) -> list[Invitation]:
    """Return the invitations of the one person with this name, mail address or both. Raises ConfigError."""
    return find_among(files.by_person(), who, files.folder)


def find_among(people: dict[tuple[str, str], list[Invitation]], who: str, source: Path) -> list[Invitation]:
    """Do as `find_person` on invitations grouped by normalised (name, email). `source` is named in errors."""
    # `plain` normalises case and spaces as in the keys, and `member_of` splits "Name <address>".
    matches = [
        invitations
        for (name, email), invitations in people.items()
        if (name, email) == member_of(who).identity or plain(who) in (name, email)
    ]
    if len(matches) == 1 and who.strip():  # a blank `who` would select a person who lacks a name or an address
        return matches[0]
    if matches:
        message = f"{who!r} could be {listing(links[0].member for links in matches)}"
        raise ConfigError(f'{message}; name one person, as "Name <address>"')
    known = [text for links in people.values() for text in (links[0].member.name, links[0].member.email) if text]
    raise ConfigError(f"{source} has no voter {who!r}; {did_you_mean(who, known)}give a listed name or address")


def current_link(history: Sequence[Invitation], roll: dict[str, dict[str, Any]]) -> Invitation | None:
    """Return the valid one of a person's invitations, if there is one."""
    return next((one for one in history if account_of(one) in roll), None)


class EarlierElection(NamedTuple):
    """What a run-off or the next election takes from an earlier one."""

    members: list[Member]  # the voters
    trustees: list[str]  # their names
    threshold: int  # how many trustees are needed to decrypt the result
    page: str  # the base URL of the links


def earlier_election(source: str, rpc: str) -> EarlierElection:
    """Read the election that --like gives by name or folder, without its removed voters. Raises ConfigError."""
    folder = Path(source) if (Path(source) / "voters-1.csv").exists() else Path(f"{source}-links")
    first_batch = folder / "voters-1.csv"
    # The folder may have any name, so the election's name is taken from the URL of a link.
    name_match = first_batch.exists() and re.search(r"/elections/([a-z0-9-]+)/vote", read_text(first_batch))
    if not name_match:
        raise ConfigError(
            f"--like {source}: {first_batch} has no invitation links; give an election's name or its folder of links"
        )
    files = LinkFiles(folder, name_match[1], VOTER)

    async def work(client: RpcClient) -> EarlierElection:
        session = Session(client, files.name)
        status, roll = await session.status(), await read_roll(session, files)
        members = [one.member for links in files.by_person().values() if (one := current_link(links, roll))]
        if len(members) < len(roll):
            raise ConfigError(
                f"--like {source}: {folder} has only {len(members)} of the {len(roll)} voters; use --voters"
            )
        trustees = [trustee["name"] for trustee in status["trustees"]]
        first_invitation = files.batches[1][0]
        return EarlierElection(members, trustees, status["threshold"], first_invitation.page)

    return at_node(rpc, work)
