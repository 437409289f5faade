"""What the organiser's commands share: key, saved links, and the election's roll."""

import re
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any, NamedTuple, TypeVar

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

R = TypeVar("R")


@dataclass
class Desk:
    """The options that the organiser's commands share."""

    name: str
    links: Path | None
    sender: str | None
    rpc: str
    wallet: Path | None
    yes: bool = False

    def files(self, role: str, *, must_exist: bool = True) -> LinkFiles:
        """Read the saved links. Raises ConfigError."""
        found = LinkFiles(self.links or Path(f"{self.name}-links"), self.name, role)
        if must_exist and not found.batches:
            said = "accepted: --links with the folder that `raclette election open` wrote"
            raise ConfigError(f"{found.path(1)} does not exist; {said}")
        return found

    def run(self, work: Callable[[Session, AccountKey], Awaitable[R]]) -> R:
        """Do `work` with the organiser's key, once the transactions of an interrupted run are in blocks."""
        wallet = Wallet(self.wallet)
        key = signing_key(wallet, self.sender, self.rpc)
        account = checksum_address(key.address)

        async def settled(client: RpcClient) -> R:
            session, nonce = Session(client, self.name), await operations.next_nonce(client, key.address)
            wait = BlockWait(session)
            while int(await client.call("eth_getTransactionCount", account, "latest"), 16) < nonce:
                await wait.pause(f"an earlier transaction of {account}", "waits-already")
            return await work(session, key)

        return at_node(self.rpc, settled)


def account_of(invitation: Invitation) -> str:
    return checksum_address(invitation.link.key.address)


async def require_phase(session: Session, key: AccountKey, *phases: str) -> dict[str, Any]:
    """Return the status, or raise Refused if the chain would refuse a change: no link is then saved in vain."""
    status = await session.status()
    if status["organiser"] != checksum_address(key.address):
        raise Refused("no-organiser", f"the organiser of {session.name} is {status['organiser']}; choose it by --from")
    if status["phase"] not in phases:
        said = f"{session.name} is in the phase {status['phase']}; accepted: {' or '.join(phases)}"
        raise Refused("wrong-phase", said)
    return status


async def read_roll(session: Session, files: LinkFiles) -> dict[str, dict[str, Any]]:
    """Return the election's current links by account. Raises ConfigError if the folder is another election's."""
    block = hex((await session.status())["height"])
    roll = {voter["account"]: voter for voter in await session.pages("voters", block)}
    if roll and not any(account_of(one) in roll for batch in files.batches.values() for one in batch):
        raise ConfigError(f"no link in {files.folder} is enrolled in {session.name} on this chain; check --links")
    return roll


def find_person(files: LinkFiles, who: str) -> list[Invitation]:
    """Return the invitations of the one person with this name, mail address or both. Raises ConfigError."""
    return find_among(files.by_person(), who, files.folder)


def find_among(history: dict[tuple[str, str], list[Invitation]], who: str, source: Path) -> list[Invitation]:
    """Apply `find_person` to invitations that were read from `source`, grouped by person."""
    found = [links for key, links in history.items() if key == member_of(who).identity or plain(who) in key]
    if len(found) == 1 and who.strip():
        return found[0]
    if found:
        said = f"{who!r} could be {listing(links[0].member for links in found)}"
        raise ConfigError(f'{said}; accepted: one person, as "Name <address>"')
    known = [text for links in history.values() for text in links[0].member[:2] if text]
    raise ConfigError(f"{source} has no voter {who!r}; {did_you_mean(who, known)}accepted: a name or address")


def current_link(history: Sequence[Invitation], roll: dict[str, dict[str, Any]]) -> Invitation | None:
    """Return the valid one of a person's invitations, if there is one."""
    return next((one for one in history if account_of(one) in roll), None)


class Earlier(NamedTuple):
    """What a run-off or the next election takes from an earlier one."""

    members: list[Member]
    trustees: list[str]
    threshold: int
    page: str


def earlier_election(given: str, rpc: str) -> Earlier:
    """Read the election of this name, or with this folder of links. Removed voters are left out. Raises ConfigError."""
    folder = Path(given) if (Path(given) / "voters-1.csv").exists() else Path(f"{given}-links")
    first = folder / "voters-1.csv"
    if not (named := first.exists() and re.search(r"/elections/([a-z0-9-]+)/vote", read_text(first))):
        raise ConfigError(f"--like {given}: {first} has no links; accepted: an election's name, or its folder of links")
    files = LinkFiles(folder, named[1], VOTER)

    async def work(client: RpcClient) -> Earlier:
        session = Session(client, files.name)
        status, roll = await session.status(), await read_roll(session, files)
        members = [one.member for links in files.by_person().values() if (one := current_link(links, roll))]
        if len(members) < len(roll):
            raise ConfigError(
                f"--like {given}: {folder} has only {len(members)} of the {len(roll)} voters; use --voters"
            )
        return Earlier(
            members, [one["name"] for one in status["trustees"]], status["threshold"], files.batches[1][0].page
        )

    return at_node(rpc, work)
