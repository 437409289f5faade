"""Queues of timers and nonce searches for `relay.py`, which simulates thousands of mining engines.

A postponed timer keeps its old queue entry until that is due. Of thousands of searches, which all restart with every
block, only the shortest few are kept in order.

A *search* is a miner's work on one block; the time at which it succeeds is drawn when it starts. Queue entries are
(virtual time in ns, code). The *code* (`relay_network.pack`) breaks ties: it packs the kind of event, the number of the
timer's name (in the field "slot") and the node (in the field "receiver").
"""

from array import array
from heapq import heappop, heappush, nsmallest

from raclette.primitives.units import SECOND
from raclette.sim.relay_network import NEVER, NODE_BITS, NODE_MASK, SLOT_MASK, SLOT_SHIFT, pack

# Kinds of events in a code. At one instant, timers come before successful searches (SEAL).
TIMER, SEAL = 4, 5
# Timers further away than this wait in a heap of their own, mostly to be replaced before their time.
FAR_NS = SECOND
# The heap of searches is rebuilt from the `SHORTLIST` earliest when it is empty or exceeds `SHORTLIST_MAX` entries.
SHORTLIST, SHORTLIST_MAX = 64, 1_024
NOTHING = (NEVER, 0)


class Timers:
    """Timers by node and name. `first` is the earliest entry, which may turn out to be cancelled or moved."""

    __slots__ = ("_codes", "_due_at", "_far", "_names", "_near", "_nodes", "_numbers", "_queued_at", "first")

    def __init__(self, nodes: int) -> None:
        self.first = NOTHING
        self._nodes = nodes
        # Timer names are numbered. `_names` and `_codes` (without a node) are indexed by that number.
        self._numbers: dict[str, int] = {}
        self._names: list[str] = []
        self._codes: list[int] = []
        # By timer and node: when it fires (0: not at all), and the earliest entry for it in a queue (0: none).
        self._due_at: list[array[int]] = []
        self._queued_at: list[array[int]] = []
        self._near: list[tuple[int, int]] = []
        self._far: list[tuple[int, int]] = []

    def set(self, time: int, node: int, name: str, delay: int) -> None:
        """Set or move the timer to `time`, which is `delay` ns from now."""
        number = self._numbers.get(name)
        if number is None:
            number = self._register(name)
        self._due_at[number][node] = time
        queued = self._queued_at[number]
        if not queued[node] or time < queued[node]:
            queued[node] = time
            entry = (time, self._codes[number] | node << NODE_BITS)
            heappush(self._near if delay < FAR_NS else self._far, entry)
            if entry < self.first:
                self.first = entry

    def cancel(self, node: int, name: str) -> None:
        """Cancel the timer. Timers are numbered in the order in which they are first set or cancelled."""
        number = self._numbers.get(name)
        self._due_at[self._register(name) if number is None else number][node] = 0

    def code(self, node: int, name: str) -> int:
        """Return the code that orders the timer among those with the same time."""
        number = self._numbers.get(name)
        return self._codes[self._register(name) if number is None else number] | node << NODE_BITS

    def pop(self) -> str:
        """Remove `first`. Return the timer's name if it fires, or "" if it was cancelled or moved."""
        near, far = self._near, self._far
        time, code = heappop(near if near and near[0] is self.first else far)
        number, node = code >> SLOT_SHIFT & SLOT_MASK, code >> NODE_BITS & NODE_MASK
        name = ""
        queued = self._queued_at[number]
        if queued[node] == time:  # otherwise an earlier entry has superseded this one
            due = self._due_at[number][node]
            queued[node] = 0
            if due == time:
                self._due_at[number][node] = 0
                name = self._names[number]
            elif due:  # postponed: queue it for its new time
                queued[node] = due
                heappush(far, (due, code))
        if not near:
            self.first = far[0] if far else NOTHING
        elif not far or near[0] < far[0]:
            self.first = near[0]
        else:
            self.first = far[0]
        return name

    def _register(self, name: str) -> int:
        """Allocate the tables of a new timer name, and return its number."""
        self._names.append(name)
        self._codes.append(pack(TIMER, slot=len(self._codes), receiver=0, sender=0))
        self._due_at.append(array("q", [0]) * self._nodes)
        self._queued_at.append(array("q", [0]) * self._nodes)
        return self._numbers.setdefault(name, len(self._numbers))


class Searches:
    """The running searches, at most one for each node. `first` is the (time, code) of the one that ends first."""

    __slots__ = ("_closed", "_end_times", "_shortlist", "_shortlist_bound", "first")

    def __init__(self, nodes: int) -> None:
        self.first = NOTHING
        self._end_times = array("q", [NEVER]) * nodes
        # The searches that end before `_shortlist_bound`, as a heap of (time, code). It may contain stopped ones.
        self._shortlist: list[tuple[int, int]] = []
        self._shortlist_bound = NEVER
        self._closed = False

    def start(self, node: int, end: int) -> None:
        """Start a new search of `node` that succeeds at `end`."""
        self._end_times[node] = end
        if end < self._shortlist_bound:
            heappush(self._shortlist, (end, pack(SEAL, 0, node, 0)))
            if len(self._shortlist) > SHORTLIST_MAX:
                self._rebuild_shortlist()
            self._update_first()
        elif self._is_first(node):
            self._update_first()

    def stop(self, node: int) -> None:
        """Stop the search of `node`."""
        self._end_times[node] = NEVER
        if self._is_first(node):
            self._update_first()

    def close(self) -> None:
        """Stop all searches, including future ones."""
        self._closed = True
        self._update_first()

    def _is_first(self, node: int) -> bool:
        _, code = self.first
        return code >> NODE_BITS & NODE_MASK == node

    def _update_first(self) -> None:
        """Discard stopped and restarted searches from the top of the heap, and set `first`."""
        ends, shortlist = self._end_times, self._shortlist
        while shortlist:
            end, code = shortlist[0]
            if ends[code >> NODE_BITS & NODE_MASK] == end:
                break
            heappop(shortlist)
        if not shortlist and self._shortlist_bound < NEVER:
            self._rebuild_shortlist()
        self.first = NOTHING if self._closed or not shortlist else shortlist[0]

    def _rebuild_shortlist(self) -> None:
        """List the `SHORTLIST` earliest searches. Durations are memoryless, so the list stays about that long."""
        last = nsmallest(SHORTLIST, self._end_times)[-1]
        self._shortlist_bound = min(last + 1, NEVER)
        entries = (
            (end, pack(SEAL, 0, node, 0)) for node, end in enumerate(self._end_times) if end <= last and end < NEVER
        )
        self._shortlist[:] = sorted(entries)
