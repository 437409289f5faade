"""Sentences and tables about the results of `rpc.committees`, in the same words for pages and commands.

A *committee* is the set of nodes that vote on a block; a member's *seats* are its voting weight. The JSON field
`chosenBy` says how the seats were assigned:

- "stake": by a lottery for one block. The protocol `senate` calls the members senators and the proposer director.
- "blocks" or "fruits": by a separate mined chain, for a term of office called a *day* (protocol `hybrid`). Seats go
  to the miners of blocks, or of *fruits*, the small proofs of work that mined blocks include.
- "genesis": by the genesis file, for the first day.
- None: the committee is too old for the node to report.
"""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any, NamedTuple

from raclette.primitives.amounts import DECIMALS, format_amount

Json = Mapping[str, Any]

# The names of the numeric columns.
NUMBERS = ("stake (coins)", "of all stake", "seats", "of all seats", "seats signed")
_WEI_PER_COIN = 10**DECIMALS


class Table(NamedTuple):
    """Column names, and rows of text. The columns in `NUMBERS` are aligned right."""

    head: list[str]
    rows: list[list[str]]


def _table(rows: Sequence[Mapping[str, str]]) -> Table:
    """Build a table from rows of {column: text}. Columns that are empty in every row are left out."""
    head = [column for column in (rows[0] if rows else ()) if any(row[column] for row in rows)]
    return Table(head, [[row[column] for column in head] for row in rows])


def say_ends(ends: Sequence[int]) -> str:
    """Format a range [first, last] as "3-8", or as "3" if both are equal. An empty list gives ""."""
    return "-".join(str(number) for number in dict.fromkeys(ends))


def say_seats(seats: Iterable[tuple[str, int]], shown: int = 4) -> str:
    """Format (name, seats) pairs as "ann:3, bob:1, 2 more", naming the `shown` largest."""
    ranked = sorted(seats, key=lambda pair: -pair[1])
    parts = [f"{name}:{count}" for name, count in ranked[:shown]]
    if len(ranked) > shown:
        parts.append(f"{len(ranked) - shown:,} more")
    return ", ".join(parts)


def name(node: Json | None) -> str:
    """Return a node's name, or else the first eight hex digits of its id."""
    return "unknown" if node is None else node["name"] or node["id"][2:10]


def is_drawn(committee: Json) -> bool:
    """Return whether the committee was drawn by stake for one block."""
    return bool(committee["chosenBy"] == "stake")


def title(committee: Json) -> str:
    """Name the committee."""
    return f"Senate of block {committee['block']:,}" if is_drawn(committee) else f"Committee of day {committee['day']}"


def origin(committee: Json) -> str:
    """Say how the seats were given and how many must sign, and what the node can no longer tell."""
    match committee["chosenBy"]:
        case None:
            signers = ", ".join(map(name, committee.get("signers", ())))
            unknown = f"A node reports only the latest committees, and day {committee['day']} is not among them."
            return f"{unknown} The block was signed by {signers}." if signers else unknown
        case "stake":
            when = f"after block {committee['stakedAt']:,}" if committee["stakedAt"] else "in genesis"
            selection = f"Seats were drawn by the stakes {when}."
            if committee["totalStake"] is None:
                selection += " The node no longer has the state that gives these stakes."
        case "genesis":
            selection = "Genesis gave each validator a seat."
        case "fruits":
            selection = f"Seats were drawn among the fruits in mined blocks {say_ends(committee['mined'])}."
        case _:  # "blocks"
            selection = f"Mined blocks {say_ends(committee['mined'])} each gave their miner a seat."
    signed_object = "" if is_drawn(committee) else " each block that the committee has agreed on"
    return f"{selection} {committee['needed']:,} of {committee['seats']:,} seats must sign{signed_object}."


def roles(committee: Json) -> str:
    """Explain the columns of `blocks_table`."""
    late = "Signatures that came after the decision may be missing."
    if is_drawn(committee):
        return f"The director won the lottery and made the block; the leader put it to the vote. {late}"
    return late


def outlook(current: Json) -> str:
    """Say when the next election or handover is due. `current` is the result of `raclette_committees`."""
    newest = current["days"][-1]
    event = f"handover to day {newest['day']}" if newest["state"] == "elected" else "next election"
    mined, due = current["minedHeight"], current["changeDue"]
    if newest["state"] == "elected" and mined > due:
        return f"Mining has reached block {mined}; the {event}, due at {due}, still needs a quorum's signatures."
    return f"Mining has reached block {mined}; the {event} is due at {due}."


def members_table(committee: Json) -> Table:
    """List the members with their seats, and the stake or mined blocks behind those."""
    total = int(committee.get("totalStake") or 0)
    rows = [
        {
            "senator" if is_drawn(committee) else "member": name(member),
            "stake (coins)": _format_coins(int(member["stake"])) if total else "",
            "of all stake": f"{int(member['stake']) / total:.1%}" if total else "",
            "seats": f"{member['seats']:,}",
            "of all seats": f"{member['seats'] / committee['seats']:.1%}",
            "signed": "yes" if member.get("signed") else "",
            "mined blocks": ", ".join(map(str, member.get("mined", ()))),
        }
        for member in committee["members"]
    ]
    return _table(rows)


def blocks_table(committees: Sequence[Json]) -> Table:
    """List blocks with their leaders and largest members."""
    rows = [
        {
            "block": str(committee["block"]),
            "day": str(committee.get("day", "")),
            "leader": name(committee["leader"]),
            "director": name(committee["proposer"]) if is_drawn(committee) else "",
            "seats signed": f"{committee['signedSeats']:,} of {committee['seats']:,}"
            if committee["signedSeats"]
            else "unknown",
            "senator:seats" if is_drawn(committee) else "member:seats": _largest_members(committee),
        }
        for committee in committees
    ]
    return _table(rows)


def days_table(days: Sequence[Json]) -> Table:
    """List elected committees with the mined blocks that elected them, and the blocks that they ordered."""
    rows = [
        {
            "day": str(day["day"]),
            "mined blocks": say_ends(day["mined"]) or "genesis",
            "member:seats": _largest_members(day),
            "ordered blocks": say_ends(day["ordered"]) or "none",
            "state": day["state"],
        }
        for day in days
    ]
    return _table(rows)


def _largest_members(committee: Json) -> str:
    return say_seats((name(member), member["seats"]) for member in committee["members"]) or "unknown"


def _format_coins(wei: int) -> str:
    return f"{wei / _WEI_PER_COIN:,.2f}" if wei >= _WEI_PER_COIN else format_amount(wei)
