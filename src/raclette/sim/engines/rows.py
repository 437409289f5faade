"""Storage of simulated votes in flight: the Python interface to the arrays and loops of `compiled`.

One event per vote and receiver would make large committees slow to simulate. But an engine acts only when its count of
votes reaches a *threshold*, such as a quorum. So `fast_delivery` sorts each receiver's votes by their arrival times,
known in advance. For a threshold of 67, one event at the 67th time, a *wake*, hands the engine all 67 votes.

A *ballot* (`VoteInfo`) describes a vote: `place` is its phase, view and height, and `acts_at` its thresholds. A *row*
holds all receivers' votes of one place. They support one value; on a conflict, `fast_delivery` stops using the row.
A vote in a row is three integers: its arrival time (ns), an *order* that breaks ties, and a *tag*, which is its
author's index among all nodes, with the flags ALONE (a separate event delivers it) and OWN (the receiver's own vote).

A row `is_closed` at a node once the ballot's height `useless_from` is final there, or once `spent_from` is final and
the last threshold was reached. That is only a test: the row stays allocated until the caller calls `close`.
"""

from collections.abc import Hashable
from operator import itemgetter
from typing import Any

import numpy as np
import numpy.typing as npt

from raclette.engine.vote_counting import VoteInfo
from raclette.sim.engines import compiled
from raclette.sim.engines.fault_plan import NEVER
from raclette.sim.engines.messages import Envelope

IntArray = npt.NDArray[Any]

# The memory budget that sets the number of rows, within ROWS_MIN and ROWS_MAX. A vote takes 24 bytes at each receiver.
ROWS_BYTES_MAX = 256 * 1024 * 1024
ROWS_MIN, ROWS_MAX = 8, 512
# The minimum of `RowPool.collect_at`. Collecting often costs a few microseconds per row, but the rows that it frees are
# reused while they are still in the CPU's cache.
COLLECT_AT_MIN = 12
_KEY_MAX = (1 << 62) - 1
# (time, node, order) of the vote with which a count reaches its next threshold.
type Wake = tuple[int, int, int]
NO_WAKE: Wake = (NEVER, 0, 0)


class Row:
    """The Python objects that belong to row `index` of the arrays. `fast_delivery` updates them as votes are sent."""

    __slots__ = ("ballot", "envelopes", "index", "last_arrival", "messages", "thresholds", "wake")

    def __init__(self, index: int, ballot: VoteInfo, thresholds: IntArray, nodes: int) -> None:
        self.index = index
        self.ballot = ballot
        self.thresholds = thresholds
        self.envelopes: dict[int, Envelope] = {}  # by author: its vote as the network carries it
        self.messages: list[Any] = [None] * nodes  # by author: the message in that envelope, or None
        self.wake = NO_WAKE  # any other wake of this row in the event queue is outdated
        self.last_arrival = 0  # the last arrival time of any of its votes


class RowPool:
    """A fixed pool of rows for `nodes` receivers and `authors` voters. `free` has the indices of the unused rows."""

    def __init__(self, nodes: int, authors: int) -> None:
        count = min(ROWS_MAX, max(ROWS_MIN, ROWS_BYTES_MAX // (24 * nodes * authors)))
        self.table = compiled.VoteTable(
            votes=np.empty((count, nodes, authors, 3), dtype=np.int64),
            filled=np.zeros((count, nodes), dtype=np.int64),  # each receiver's number of votes, arrived or not
            handed=np.zeros((count, nodes), dtype=np.int64),  # how many of them its engine has received
            stage=np.zeros((count, nodes), dtype=np.int64),  # how many thresholds it has reached
            contents=np.zeros((count, nodes), dtype=np.int64),  # the hash of each author's vote
            spoke=np.zeros((count, nodes), dtype=np.int64),  # whether each author has voted
            limits=np.zeros((count, 2), dtype=np.int64),  # `useless_from` and `spent_from`
            listeners=np.zeros(nodes, dtype=np.int64),  # a flag for each node: whether any vote was sent by or to it
            again=np.zeros((3 * nodes, 4), dtype=np.int64),  # surplus copies of a vote, from `insert_broadcast`
            authors=np.zeros(authors, dtype=np.int64),
        )
        # `take` writes the authors of its votes here. A memoryview is much cheaper to slice than the array.
        self._authors = self.table.authors.data
        self.nodes = nodes
        self.free = list(range(count - 1, -1, -1))
        # The rows in use by place, oldest first.
        self.by_place: dict[Hashable, Row] = {}
        # Number of rows in use at which `fast_delivery` next frees (*collects*) the unneeded ones.
        self.collect_at = COLLECT_AT_MIN
        self._thresholds: dict[tuple[int, ...], IntArray] = {}  # cache of each `acts_at` as an array

    def open(self, ballot: VoteInfo) -> Row:
        """Allocate an empty row for a place that has none. `free` must not be empty."""
        index = self.free.pop()
        for table in (self.table.filled, self.table.handed, self.table.stage, self.table.spoke):
            table[index] = 0
        # Capping the heights at NEVER, which stands for infinity, keeps them within 64 bits.
        self.table.limits[index] = min(ballot.useless_from, NEVER), min(ballot.spent_from, NEVER)
        thresholds = self._thresholds.get(ballot.acts_at)
        if thresholds is None:
            thresholds = self._thresholds[ballot.acts_at] = np.array(ballot.acts_at, dtype=np.int64)
        row = self.by_place[ballot.place] = Row(index, ballot, thresholds, self.nodes)
        return row

    def close(self, row: Row) -> None:
        """Free a row."""
        del self.by_place[row.ballot.place]
        self.free.append(row.index)
        row.wake = NO_WAKE

    def next_wake(self, row: Row) -> Wake:
        """Return when and where the next threshold is reached."""
        return compiled.next_wake(self.table, row.index, row.thresholds)

    def insert_now(self, row: Row, node: int, time: int, tag: int, order: int) -> int:
        """Insert a vote that arrives now, unless its author has one; return the threshold that it reaches, or 0."""
        reached: int = compiled.insert_now(self.table, row.index, node, time, order, tag, row.thresholds)
        return reached

    def find(self, row: Row, node: int, author: int) -> int:
        """Return the index of an author's vote at a node, or -1."""
        index: int = compiled.find_vote(self.table, row.index, node, author)
        return index

    def take(self, row: Row, node: int, count: int) -> tuple[int, int]:
        """Mark the node's first `count` votes as handed over; `taken_messages` then gives those that were still held.

        Returns their number and, for the run's trace, the sum of their hashes.
        """
        return compiled.take_votes(self.table, row.index, node, count)

    def taken_messages(self, row: Row, taken: int) -> tuple[Any, ...]:
        """Return the `taken` (at least 1) messages last handed over, by arrival. The next `take` overwrites them."""
        messages = itemgetter(*self._authors[:taken].tolist())(row.messages)
        return messages if taken > 1 else (messages,)  # `itemgetter` returns a single item bare

    def count_arrived(self, row: Row, node: int, time: int, order: int) -> int:
        """Count the votes that have reached `node` by the instant (`time`, `order`)."""
        count: int = compiled.count_arrived(self.table, row.index, node, time, order)
        return count

    def drop_arrived(self, row: Row, node: int, now: int) -> None:
        """Drop the arrived votes of a crashed node."""
        compiled.drop_arrived(self.table, row.index, node, now)

    def is_closed(self, row: Row, node: int, final_height: int) -> bool:
        """Return whether the row's votes can no longer affect `node`, which has finalised `final_height`."""
        return bool(compiled.is_closed(self.table, row.index, node, final_height, row.thresholds))

    def is_closed_everywhere(self, row: Row, lowest_final: int, listeners: IntArray) -> bool:
        """Return whether the row is closed at all `listeners` (indices, not flags), given their lowest final height."""
        ballot = row.ballot
        if ballot.useless_from <= lowest_final:
            return True
        return ballot.spent_from <= lowest_final and bool(
            (self.table.stage[row.index, listeners] == len(row.thresholds)).all()
        )


# An order after that of every vote. With it, `count_arrived` includes all votes that arrive exactly at `time`.
LAST_ORDER = _KEY_MAX
__all__ = ["LAST_ORDER", "Row", "RowPool", "Wake"]
