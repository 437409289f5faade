"""Lists the parts of a restored state that may be dangerously outdated, for `db restore` and `node restore`.

A restore undoes everything after the backup. So removed administrators, used invitations, finished elections and
refused *recoveries* (moves of a member's account to a new key) can become active again. A *ticket* is the key in an
invitation. *Trustees* jointly decrypt the count of a secret election; they make its key in the phase "ceremony".
A *link* is a voter's personal URL for such an election.
"""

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

LedgerQuery = Callable[..., Any]


def restored_state(chain: Chain) -> dict[str, Any]:
    """Summarise the state at the chain's head as JSON.

    It has the head's `time` and, if the ledger supports them, `administrators`, open `recoveries`, the number of open
    `invitations`, and unfinished `elections`.
    """
    state, capabilities = chain.state(chain.head.hash), capabilities_of(chain.ledger)

    def query(path: str, *arguments: Any) -> Any:
        return chain.ledger.query(path, arguments, state)

    def addresses_under(prefix: bytes) -> list[str]:
        suffixes = (key.removeprefix(prefix) for key in state.keys(prefix))
        return [f"0x{suffix.hex()}" for suffix in suffixes if len(suffix) == ADDRESS_BYTES]

    summary: dict[str, Any] = {"time": chain.head.timestamp}
    if optional_members(chain.ledger).permission_rules is not None:
        summary["administrators"] = [
            {"address": address, "name": query("member", address)["name"] if TREASURY in capabilities else None}
            for address in query("permissions")[ADMIN]["holders"]
        ]
    if TREASURY in capabilities:
        recoveries = (query("member", old)["recovery"] for old in addresses_under(RECOVERY))
        summary["recoveries"] = [one for one in recoveries if one and one["open"]]
        invitations = (query("invitations", ticket)[0] for ticket in addresses_under(TICKET))
        summary["invitations"] = sum(one["status"] == "open" and one["until"] >= time.time() for one in invitations)
    if ELECTIONS in capabilities:
        summary["elections"] = [
            {"name": one["id"], "phase": one["phase"], "closes_at": one.get("closes_at"), "secret": "trustees" in one}
            for one in _unfinished_elections(query)
        ]
    return summary


def _unfinished_elections(query: LedgerQuery) -> Iterator[dict[str, Any]]:
    """Yield the elections without a result. Unlike other elections, a secret one that is "closed" still has none."""
    yield from (election for name in query("elections") if (election := query("election", name))["phase"] != "closed")
    with suppress(Misuse):  # a chain without secret ballots
        start = 0
        while names := query("secret_elections", start)["entries"]:
            start += len(names)
            elections = (query("secret_election", name) for name in names)
            yield from (election for election in elections if election["phase"] in ("ceremony", "voting", "closed"))


def restored_lines(summary: Mapping[str, Any]) -> Iterator[str]:
    """Describe a result of `restored_state`."""
    yield f"The backup's last block is dated {format_utc(summary['time'])}."
    for entry in summary.get("administrators", ()):
        yield f"  Administrator: {_named(entry['name'], entry['address'])}"
    for entry in summary.get("recoveries", ()):
        when = "at once" if entry["due"] <= time.time() else f"from {format_utc(entry['due'])}"
        yield (
            f"  Open recovery of {_named(entry['name'], entry['old'])}: the key {entry['new']} can claim the account "
            f"{when}, even if its owner refused after the backup."
        )
    if count := summary.get("invitations"):
        yield f"  Open invitations: {count:,}. They work even if they were used or withdrawn after the backup."
    for entry in summary.get("elections", ()):
        deadline = f", deadline {format_utc(entry['closes_at'])}" if entry["closes_at"] else ""
        yield (
            f"  Election {entry['name']} ({entry['phase']}{deadline}): "
            "it lacks the ballots and changes after the backup."
        )
        # An election that was closed in the backup has its last ballots and links, so counting it again is safe.
        if entry["secret"] and entry["phase"] != "closed":
            yield (
                "    If a trustee has already decrypted it, a second count reveals votes. In that case, tell all "
                f"trustees not to decrypt, and have its organiser run: raclette election cancel {entry['name']}"
            )
            yield (
                "    Links that were replaced or removed after the backup can vote again, and newer links cannot. Its "
                "organiser must repeat replacements, removals, added voters and extensions at once: "
                "raclette docs election-rules"
            )


def _named(name: str | None, address: str) -> str:
    return f"{name} ({address})" if name else address
