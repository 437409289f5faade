"""Figures of a run's committees: stake against blocks led, and seats by day.

In the protocol `senate`, a lottery by stake picks the node that *makes* a block, and a committee member *leads* the
vote on it. A *holder* is a node with stake. In `hybrid`, mining elects a committee for each *day*, which is one
committee's term and has no fixed duration. *Seats* are voting weight.
"""

from raclette.lab.figures import Axis, Bars, Figure, Heatmap
from raclette.lab.report.committees import committees_of, largest_holders
from raclette.lab.report.names import counted
from raclette.lab.report.traffic_figures import NODES_MAX
from raclette.sim.record import RunRecord

# The maximum number of days in one picture.
DAYS_MAX = 40


def stake_and_leaders(record: RunRecord) -> Figure | None:
    """Draw the largest holders' shares of stake and of blocks; return None unless stake draws the committees."""
    holders = largest_holders(committees_of(record).get("holders", ()))
    if not holders:
        return None
    blocks = sum(holder["made"] for holder in holders.values())
    # The stake is already a fraction of 1; the other two are counts of blocks.
    layers = [
        Bars(name, list(holders), [100 * holder[key] / whole for holder in holders.values()])
        for name, key, whole in (("stake", "stake", 1), ("blocks made", "made", blocks), ("blocks led", "led", blocks))
    ]
    caption = (
        f"Shares of {counted(blocks, 'final block')}. Without faults, the blocks made approach the stake in a long "
        "run. The largest holder may lead more."
    )
    return Figure("stake", "Stake and blocks led", Axis("holder"), Axis("share", unit="%"), layers, caption, wide=True)


def seats_by_day(record: RunRecord) -> Figure | None:
    """Draw each node's seats in the last committees; return None without an election, or with too many nodes."""
    days = record.days[-DAYS_MAX:]
    if len(days) < 2 or record.nodes > NODES_MAX:
        return None
    # None leaves the cell of a node without seats empty.
    seats = [[day.seats[node] or None for day in days] for node in range(record.nodes)]
    cells = Heatmap("seats", [str(day.day) for day in days], [str(node) for node in range(record.nodes)], seats)
    caption = "Each column is a committee. Genesis names that of day 1, and mining elects the others."
    return Figure("committees", "Seats in each committee", Axis("day"), Axis("node"), [cells], caption, wide=True)
