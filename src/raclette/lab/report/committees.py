"""Tables of a run's committees: stake against blocks led, and elections with their handovers.

In the protocol `senate`, stake draws the committees: a *holder* is a node with stake, a *director* makes a block, and a
*senator* leads the vote on it. In `hybrid`, mining elects one committee for each *day*, the period in which that
committee orders the blocks of transactions. *Seats* are voting weight.
"""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from raclette.lab.report.names import counted
from raclette.rpc.committee_texts import say_ends, say_seats
from raclette.sim.committee_record import PARTS
from raclette.sim.record import RunRecord

Json = Mapping[str, Any]

# Most rows of the tables; the JSON has all.
HOLDERS_MAX, DAYS_MAX = 8, 12
NUMBERS = ("stake", "seats", "expected", "blocks made", "blocks led")


class Table(NamedTuple):
    """A table of text, with a note on how to read it. The columns in `NUMBERS` are aligned right."""

    title: str
    head: Sequence[str]
    rows: Sequence[Sequence[str]]
    note: str


def committees_of(record: RunRecord) -> dict[str, Any]:
    """Return `holders` (with mean shares from 0 to 1) or `committees` for JSON; nothing if the run had neither."""
    if blocks := sum(holder.made for holder in record.holders):
        # A holder's `stake` and `seats` are its shares summed over all blocks, in fixed point with `PARTS` as 1.
        whole = PARTS * blocks
        holders = [
            {"node": node, "stake": each.stake / whole, "seats": each.seats / whole, "led": each.led, "made": each.made}
            for node, each in enumerate(record.holders)
            if each.stake
        ]
        return {"holders": holders}
    return {"committees": [day._asdict() for day in record.days]} if record.days else {}


def largest_holders(holders: Sequence[Json]) -> dict[str, Json]:
    """Return at most `HOLDERS_MAX` holders by label, largest first; if there are more, the last sums up the rest."""
    ranked = sorted(holders, key=lambda holder: -holder["stake"])
    named_count = len(ranked) if len(ranked) <= HOLDERS_MAX else HOLDERS_MAX - 1
    rows = {f"node {holder['node']}": holder for holder in ranked[:named_count]}
    if rest := ranked[named_count:]:
        rows[f"{len(rest)} others"] = {key: sum(one[key] for one in rest) for key in ("stake", "seats", "led", "made")}
    return rows


def committee_tables(found: Json, seed: int) -> Iterator[Table]:
    """Yield the tables for the result of `committees_of`."""
    if "holders" in found:
        yield _holders_table(found["holders"], seed)
    if "committees" in found:
        yield _days_table(found["committees"], seed)


def _holders_table(holders: Sequence[Json], seed: int) -> Table:
    blocks = sum(holder["made"] for holder in holders)
    rows = [
        (
            label,
            f"{holder_row['stake']:.1%}",
            f"{holder_row['seats']:.1%}",
            f"{holder_row['stake'] * blocks:,.1f}",
            f"{holder_row['made']:,}",
            f"{holder_row['led']:,}",
        )
        for label, holder_row in largest_holders(holders).items()
    ]
    note = (
        "A lottery picks the director that makes a block: expected is stake times blocks. A leader puts the block to "
        "the senate's vote. Senators lead in turns, and the largest may come first more often than its stake says."
    )
    return Table(f"Stake and leaders of {counted(blocks, 'block')}, seed {seed}", ("holder", *NUMBERS), rows, note)


def _days_table(days: Sequence[Json], seed: int) -> Table:
    """Tabulate the last committees, each a `DayRecord` as a dictionary.

    `mined` (the blocks that elected it) and `ordered` (those that it decided) are [first height, last height] or empty.
    `say_ends` formats such a range.
    """
    rows = [
        (
            str(day["day"]),
            say_ends(day["mined"]) or "genesis",
            say_seats(((f"node-{node}", seats) for node, seats in enumerate(day["seats"]) if seats), HOLDERS_MAX),
            say_ends(day["ordered"]) or "none",
            day["state"],  # a text, as the protocol reports it
        )
        for day in days[-DAYS_MAX:]
    ]
    note = "The mined blocks elect a day's committee. Its last ordered block is the handover to the next."
    if len(days) > DAYS_MAX:
        note += f" These are the last {DAYS_MAX} of {len(days):,}; the JSON has all."
    head = ("day", "mined blocks", "member:seats", "ordered blocks", "state")
    return Table(f"Committees, seed {seed}", head, rows, note)
