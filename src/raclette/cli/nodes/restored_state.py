"""What a restored backup brings back: administrators, recoveries, invitations and elections that may have ended."""

import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from typing import Any

from raclette.chain.chain import Chain
from raclette.chain.ledger import optional_members
from raclette.cli.formatting import format_utc
from raclette.ledgers import capabilities_of
from raclette.ledgers.community.treasury.records import RECOVERY, TICKET
from raclette.ledgers.permissions import ADMIN
from raclette.ledgers.traits import ELECTIONS, TREASURY
from raclette.primitives.errors import Misuse
from raclette.primitives.keys import ADDRESS_BYTES

Ask = Callable[..., Any]


def restored_state(chain: Chain) -> dict[str, Any]:
    """Return the head's `time`, and those of `administrators`, `recoveries`, `invitations`, `elections` that apply."""
    state, capabilities = chain.state(chain.head.hash), capabilities_of(chain.ledger)

    def ask(path: str, *arguments: Any) -> Any:
        return chain.ledger.query(path, arguments, state)

    def addresses(prefix: bytes) -> list[str]:
        rests = (key.removeprefix(prefix) for key in state.keys(prefix))
        return [f"0x{rest.hex()}" for rest in rests if len(rest) == ADDRESS_BYTES]

    found: dict[str, Any] = {"time": chain.head.timestamp}
    if optional_members(chain.ledger).permission_rules is not None:
        found["administrators"] = [
            {"address": address, "name": ask("member", address)["name"] if TREASURY in capabilities else None}
            for address in ask("permissions")[ADMIN]["holders"]
        ]
    if TREASURY in capabilities:
        recoveries = (ask("member", old)["recovery"] for old in addresses(RECOVERY))
        found["recoveries"] = [one for one in recoveries if one and one["open"]]
        invitations = (ask("invitations", ticket)[0] for ticket in addresses(TICKET))
        found["invitations"] = sum(one["status"] == "open" and one["until"] >= time.time() for one in invitations)
    if ELECTIONS in capabilities:
        found["elections"] = [
            {"name": one["id"], "phase": one["phase"], "closes_at": one.get("closes_at"), "secret": "trustees" in one}
            for one in _running(ask)
        ]
    return found


def _running(ask: Ask) -> Iterator[dict[str, Any]]:
    """Yield the elections that have no result yet."""
    yield from (one for name in ask("elections") if (one := ask("election", name))["phase"] != "closed")
    with suppress(Misuse):  # a chain without secret ballots
        start = 0
        while names := ask("secret_elections", start)["entries"]:
            start += len(names)
            elections = (ask("secret_election", name) for name in names)
            yield from (one for one in elections if one["phase"] in ("ceremony", "voting", "closed"))


def restored_lines(found: Mapping[str, Any]) -> Iterator[str]:
    """Describe a result of `restored_state`."""
    yield f"The backup's last block is dated {format_utc(found['time'])}."
    for one in found.get("administrators", ()):
        yield f"  Administrator: {_named(one['name'], one['address'])}"
    for one in found.get("recoveries", ()):
        when = "at once" if one["due"] <= time.time() else f"from {format_utc(one['due'])}"
        yield (
            f"  Open recovery of {_named(one['name'], one['old'])}: the key {one['new']} can claim the account {when}, "
            "even if its owner refused after the backup."
        )
    if count := found.get("invitations"):
        yield f"  Open invitations: {count:,}. They work even if they were used or withdrawn after the backup."
    for one in found.get("elections", ()):
        deadline = f", deadline {format_utc(one['closes_at'])}" if one["closes_at"] else ""
        yield f"  Election {one['name']} ({one['phase']}{deadline}): it lacks the ballots and changes after the backup."
        # An election that was closed in the backup has its last ballots and links, so counting it again is safe.
        if one["secret"] and one["phase"] != "closed":
            yield (
                "    If a trustee has already decrypted it, a second count reveals votes. In that case, tell all "
                f"trustees not to decrypt, and have its organiser run: raclette election cancel {one['name']}"
            )
            yield (
                "    Links that were replaced or removed after the backup can vote again, and newer links cannot. Its "
                "organiser must repeat replacements, removals, added voters and extensions at once: "
                "raclette docs election-rules"
            )


def _named(name: str | None, address: str) -> str:
    return f"{name} ({address})" if name else address
