"""Creates, stores and looks up the invitation links that admit new members to a community.

A *ticket* is the private key in one link. The chain knows only its address. A *batch* is the tickets that one command
has created. The wallet stores it as `invitations/GENESIS/SERIES.NUMBER.json`, and never changes that file. SERIES is a
hash of the command's arguments, so a repeated command finds its earlier batch. NUMBER counts a series' batches from 1.
"""

import json
import re
import secrets
import time
from collections.abc import Sequence
from contextlib import suppress
from hashlib import sha256
from pathlib import Path
from typing import Any, NamedTuple

from raclette.ledgers.community.treasury.actions import TICKETS_MAX
from raclette.primitives.errors import ConfigError, Misuse
from raclette.primitives.keys import AccountKey, checksum_address
from raclette.store.files import create_file, make_folder, visible
from raclette.wallet.chain_facts import genesis_of
from raclette.wallet.client import RpcClient
from raclette.wallet.rpc_errors import FalseAnswer
from raclette.wallet.treasury import query_each

FORMAT = 1
# A mail program may add parameters before the secret, and punctuation around the link.
_LINK = re.compile(r"\W*(https?://[^\s?#]+?)/?(?:\?[^#]*)?(?:#|%23)/join/([0-9a-fA-F]{64})\W*")


class Ticket(NamedTuple):
    """An invitation's key. `page` is the web wallet's URL. `label` names the invitee, and never leaves the wallet."""

    key: AccountKey
    page: str
    label: str = ""

    @property
    def link(self) -> str:
        """The link. Its secret stands behind `#`, which browsers do not send to the server."""
        return f"{self.page}/#/join/{self.key.secret.hex()}"


def parse_link(text: str) -> Ticket:
    """Parse an invitation's link. Raises ConfigError, which does not quote the secret."""
    if found := _LINK.fullmatch(text):
        with suppress(Misuse):
            page, secret = found.groups()
            return Ticket(AccountKey(bytes.fromhex(secret)), page)
    raise ConfigError("this is not an invitation; give the whole link: https://HOST/#/join/ and 64 hex digits")


async def folder_of(client: RpcClient, wallet: Path) -> Path:
    """Return the folder of the batches for the node's chain."""
    genesis = await genesis_of(client)
    return wallet / "invitations" / genesis


def batch_path(folder: Path, terms: Sequence[object], *, is_new: bool) -> Path:
    """Return the file of the last batch with the arguments `terms`; a new name if there is none, or if `is_new`."""
    series = sha256(json.dumps(terms).encode()).hexdigest()[:32]
    numbers = (path.name.split(".")[1] for path in folder.glob(f"{series}.*.json"))
    last = max((int(number) for number in numbers if number.isdecimal()), default=0)
    return folder / f"{series}.{last + 1 if is_new else max(last, 1)}.json"


def create_batch(path: Path, labels: Sequence[str], page: str) -> None:
    """Draw a ticket for each label and store them durably, unless the batch exists. Raises OSError."""
    keys = (AccountKey.from_entropy(secrets.token_bytes(64)) for _ in labels)
    tickets = [{"label": label, "secret": key.secret.hex()} for label, key in zip(labels, keys, strict=True)]
    make_folder(path.parent)
    with suppress(FileExistsError):
        create_file(path, json.dumps({"format": FORMAT, "page": page, "tickets": tickets}, indent=2))


def read_batch(path: Path) -> list[Ticket]:
    """Return a batch's tickets. Raises ConfigError, OSError."""
    try:
        batch = json.loads(path.read_bytes())
        if batch["format"] != FORMAT:
            raise ValueError(f"format {batch['format']}, expected {FORMAT}")
        page = batch["page"]
        return [Ticket(AccountKey(bytes.fromhex(one["secret"])), page, one["label"]) for one in batch["tickets"]]
    except (ValueError, LookupError, TypeError, Misuse) as error:
        raise ConfigError(f"{path}: unreadable invitations ({error}); restore the file, or move it away") from None


def read_tickets(folder: Path) -> list[Ticket]:
    """Return the tickets of all batches, oldest first. Raises as `read_batch`."""
    # `visible` is a glob that skips hidden files.
    paths = sorted(visible(folder, "*.json"), key=lambda path: (path.stat().st_mtime_ns, path))
    return [ticket for path in paths for ticket in read_batch(path)]


async def read_invitations(client: RpcClient, tickets: Sequence[bytes]) -> dict[bytes, dict[str, Any]]:
    """Return the invitations that the chain has for `tickets`, which are addresses here, keyed by these.

    This machine's clock decides on the status `expired`.
    """
    addresses = [checksum_address(ticket) for ticket in tickets]
    # A query takes up to `TICKETS_MAX` addresses, and answers None for each unknown one.
    parts = [addresses[start : start + TICKETS_MAX] for start in range(0, len(addresses), TICKETS_MAX)]
    answers = [one for part in await query_each(client, "invitations", parts) for one in part]
    invitations = {}
    for ticket, address, answer in zip(tickets, addresses, answers, strict=True):
        if answer is not None:
            if answer["status"] not in ("open", "used", "withdrawn"):
                raise FalseAnswer("the query invitations", f"it has the unknown status {answer['status']!r:.40}")
            has_expired = answer["status"] == "open" and answer["until"] <= time.time()
            invitations[ticket] = {"ticket": address, **answer} | ({"status": "expired"} if has_expired else {})
    return invitations
