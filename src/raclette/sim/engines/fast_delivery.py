"""Message delivery between simulated consensus engines in the fast kernel, which queues no event per counted vote.

Votes are held back until their count at a node reaches a *threshold*, such as a quorum. A *ballot* describes a vote:
its *place* is its phase, view and height, and its *statement* the value that it supports. A broadcast's arrival times
are known when it is sent, so the vote is inserted into its place's *row*, a sorted list for each receiver
(`compiled.Book`). One *wake* per row is queued, for the first count that reaches a threshold. The run's trace equals
that of `delivery.ReferenceDelivery`.

A place without a row is *closed* if its votes can affect no node, or *slow* if the plain Python tallies count them. It
becomes slow in rare cases: its votes conflict, a crash reopens it, or the rows run out. Relayed votes (`is_word`) are
queued hop by hop. A vote marked `alone` counts in its row, but is delivered singly.
"""

from collections.abc import Hashable, Mapping, Sequence
from typing import Any

import numpy as np
import numpy.typing as npt

from raclette.engine.events import Gathered
from raclette.engine.vote_counting import VoteInfo
from raclette.sim.engines import trace
from raclette.sim.engines.compiled import (
    ALONE,
    FATE_ARRIVAL,
    FATE_DUPLICATE,
    KEY,
    KEY_SHIFT,
    WHEN,
    WHO,
    file_votes,
    wake_up,
)
from raclette.sim.engines.delivery import Delivery, Told
from raclette.sim.engines.fast_links import FastLinkModel
from raclette.sim.engines.fault_plan import NEVER
from raclette.sim.engines.links import WHY
from raclette.sim.engines.messages import Envelope, Policy
from raclette.sim.engines.rows import COLLECT_LEAST, LAST, NO_WAKE, Row, Rows, Wake
from raclette.sim.engines.tally import Waiting
from raclette.sim.engines.world import EPOCH, EngineLoop, Node
from raclette.sim.kernel import NODES_MAX, Kind, place

Words = npt.NDArray[Any]

# Sets of receivers kept as arrays: one for each node's broadcasts and one for its neighbours, and some to spare.
PACKED_MAX = 4_096
_NODE_MASK = NODES_MAX - 1
_NODE_BITS = _NODE_MASK.bit_length()
_NUMBER_MASK = (1 << KEY_SHIFT) - 1
# An arrival's sort key in the event queue is this | receiver << _NODE_BITS | sender. `kernel.place`, which packs such
# keys, has nothing to do with a vote's place.
_ARRIVAL = place(Kind.ARRIVAL, 0)


class FastDelivery(Delivery):
    """A `Delivery` that counts votes in compiled rows."""

    kernel = "fast"

    def __init__(
        self,
        world: EngineLoop,
        wires: FastLinkModel,
        policies: Mapping[str, Policy],
        default: Policy,
        neighbours: Sequence[Sequence[int]] | None,
        *,
        voters: int,
    ) -> None:
        super().__init__(world, wires, policies, default, neighbours)
        self._links = wires
        self._arrivals, self._duplicates = wires.fates[FATE_ARRIVAL].data, wires.fates[FATE_DUPLICATE].data
        # Receivers as arrays, by the `id` of their tuple. The tuple is kept too, so that its `id` cannot be reused.
        self._packed: dict[int, tuple[tuple[int, ...], Words]] = {}
        self._singles = np.arange(len(world.nodes), dtype=np.int64)  # sliced for a single receiver
        self._rows = Rows(len(world.nodes), voters)
        # Places whose votes go through the tallies, and places that are closed everywhere, with a ballot of each.
        self._slow: dict[Hashable, VoteInfo] = {}
        self._closed: dict[Hashable, VoteInfo] = {}
        self._never_restarting = {down.node for down in world.plan.down if down.end >= NEVER}

    # --- sending --------------------------------------------------------------------------------------------------

    def _mail(self, envelope: Envelope, node: Node, receivers: tuple[int, ...]) -> None:
        ballot = envelope.ballot
        if ballot is None or envelope.is_word:
            super()._mail(envelope, node, receivers)
            return
        row = self._row_of(ballot)
        if row is not None or ballot.place in self._closed:
            self._launch(envelope, node.index, receivers, row)
        else:
            super()._mail(envelope, node, receivers)

    def _row_of(self, ballot: VoteInfo) -> Row | None:
        """Return the row for a ballot, or None if its place is slow or closed."""
        rows = self._rows
        row = rows.rows.get(ballot.place)
        if row is not None:
            if row.ballot.statement == ballot.statement:
                return row
            self._move_to_tallies(row)
            return None
        if ballot.place in self._slow or ballot.place in self._closed:
            return None
        if len(rows.rows) >= rows.collect_at or not rows.free:
            self._collect(rows)
            rows.collect_at = max(COLLECT_LEAST, 2 * len(rows.rows))
        return rows.open(ballot)

    def _launch(self, envelope: Envelope, sender: int, receivers: tuple[int, ...], row: Row | None = None) -> None:
        world = self._world
        packed = self._pack(receivers)
        count, arriving, lost, shut, down, latest, duplicates = self._links.launch(
            world.now, sender, packed, envelope.size
        )
        world.trace.update(trace.row(world.now, sender, envelope.size, envelope.content))
        world.trace.update(trace.words(self._arrivals[:count]))
        if duplicates:
            world.trace.update(trace.words(self._duplicates[:count]))
        if lost or shut or down:
            self._count_losses(lost, shut, down)
        self._account(envelope, count, arriving)
        if not world.undone:  # all nodes are done, so these copies may arrive after the run's end
            for arrival in (*self._arrivals[:count], *self._duplicates[:count]):
                if arrival > 0:
                    self._late.append((arrival, envelope.kind))
        elif latest > self.latest:
            self.latest = latest
        if row is None:
            ballot = envelope.ballot
            # The remaining case is a vote of a closed place, which needs no event.
            if ballot is None or ballot.alone or envelope.is_word or ballot.place in self._slow:
                self._queue_all(envelope, sender, receivers)
            return
        if latest > row.latest:
            row.latest = latest
        self._file(envelope, sender, receivers, packed, row)

    def _pack(self, receivers: tuple[int, ...]) -> Words:
        if len(receivers) == 1:
            return self._singles[receivers[0] : receivers[0] + 1]
        cached = self._packed.get(id(receivers))
        if cached is None:
            cached = self._packed[id(receivers)] = (receivers, np.array(receivers, dtype=np.int64))
            if len(self._packed) > PACKED_MAX:
                del self._packed[next(iter(self._packed))]
        return cached[1]

    def _count_losses(self, *counts: int) -> None:
        """Add the numbers of lost copies, given in the order of the reasons -1, -2 and -3 of `links.WHY`."""
        for why, count in enumerate(counts, start=1):
            if count:
                self.lost[WHY[-why]] += count

    def _queue_all(self, envelope: Envelope, sender: int, receivers: tuple[int, ...]) -> None:
        """Queue every copy of the envelope that was launched last."""
        schedule, arrive, fates = self._world.schedule, self._arrive, self._links.fates[:, : len(receivers)]
        for receiver, arrival, duplicate_at, number in zip(receivers, *fates.tolist(), strict=True):
            if arrival > 0:
                where = _ARRIVAL | receiver << _NODE_BITS | sender
                schedule(arrival, where, number, 1, arrive, (envelope, sender, receiver, number))
            if duplicate_at:
                self._queue_copy(envelope, sender, receiver, duplicate_at, number + 1)

    def _queue_copy(self, envelope: Envelope, sender: int, receiver: int, arrival: int, number: int) -> None:
        where = _ARRIVAL | receiver << _NODE_BITS | sender
        self._world.schedule(arrival, where, number, 1, self._arrive, (envelope, sender, receiver, number))

    def _file(self, envelope: Envelope, sender: int, receivers: tuple[int, ...], packed: Words, row: Row) -> None:
        """Write the vote that was launched last into its row."""
        world, book = self._world, self._rows.book
        is_alone = envelope.ballot is not None and envelope.ballot.alone
        tag, own_order = sender | ALONE if is_alone else sender, self._order_here(sender)
        final, fates = world.nodes[sender].chain.finalized.number, self._links.fates
        reached, repeats, time, node, key = file_votes(
            book, row.index, sender, tag, envelope.content, final, world.now, own_order, packed, fates, row.thresholds
        )
        if reached:
            self._complete(row, sender, reached)
        if repeats:
            self._queue_repeats(None if is_alone else envelope, row.envelopes.get(sender), sender, repeats)
        if is_alone:
            self._queue_all(envelope, sender, receivers)
        else:
            row.envelopes[sender] = envelope
            row.messages[sender] = envelope.message
        if (time, node, key) != row.wake:
            self._set_wake(row, (time, node, key))

    def _queue_repeats(self, current: Envelope | None, previous: Envelope | None, sender: int, repeats: int) -> None:
        """Queue the copies that `file_votes` left out: of the vote just filed, or of one that it overtakes."""
        for receiver, arrival, number, is_overtaken in self._rows.book.again[:repeats].tolist():
            envelope = previous if is_overtaken else current
            if envelope is not None:
                self._queue_copy(envelope, sender, receiver, arrival, number)

    # --- waking ---------------------------------------------------------------------------------------------------

    def _plan_wake(self, row: Row) -> None:
        self._set_wake(row, self._rows.next_wake(row))

    def _set_wake(self, row: Row, wake: Wake) -> None:
        """Replace the row's wake. Its step of 0 puts it before an arrival with the same key, which has step 1."""
        if wake != row.wake and wake != NO_WAKE:
            time, node, key = wake
            where = _ARRIVAL | node << _NODE_BITS | key >> KEY_SHIFT
            self._world.schedule(time, where, key & _NUMBER_MASK, 0, self._wake, (row, wake))
        row.wake = wake

    def _wake(self, argument: tuple[Row, Wake]) -> None:
        row, wake = argument
        if row.wake != wake:  # replaced since it was queued
            return
        rows, node = self._rows, self._world.nodes[wake[1]]
        final = node.chain.finalized.number
        taken, content, time, next_node, key = wake_up(rows.book, row.index, node.index, final, row.thresholds)
        self._set_wake(row, (time, next_node, key))
        if taken:
            self._world.tell(node, Gathered(EPOCH + self._world.now, rows.votes(row, taken)), content)

    def _order_here(self, node: int) -> int:
        """Return the highest order among votes of this instant that have already reached `node`.

        A vote's *order* breaks ties in time: sender << KEY_SHIFT | frame number.
        """
        _, where, number = self._world.key
        sender = where - (_ARRIVAL | node << _NODE_BITS)
        if not 0 <= sender <= _NODE_MASK:
            # The current event comes before or after all arrivals at this node.
            return LAST if sender > 0 else -1
        return sender << KEY_SHIFT | number

    def _count_now(self, row: Row, node: int, tag: int) -> None:
        """Count a vote at `node` from now on. `tag` is its author, with the flag ALONE if it is delivered singly."""
        reached = self._rows.count_at(row, node, self._world.now, tag, self._order_here(node))
        if reached:
            self._complete(row, node, reached)

    def _complete(self, row: Row, node: int, reached: int) -> None:
        """Queue the first `reached` votes for delivery right after the current event."""
        taken, content = self._rows.take(row, node, reached)
        if taken:
            self._world.due.append((Gathered(EPOCH + self._world.now, self._rows.votes(row, taken)), content))

    # --- receiving ------------------------------------------------------------------------------------------------

    def _arrive(self, argument: tuple[Envelope, int, int, int]) -> None:
        """Handle an arrival; counted votes get here only if single, repeated or of a slow place."""
        envelope, sender, receiver, _ = argument
        ballot = envelope.ballot
        if ballot is None or envelope.is_word or ballot.place in self._slow:
            super()._arrive(argument)
            return
        # A vote that is delivered singly is counted already, unless a crash has erased it.
        row = None if ballot.alone and not self._world.plan.down else self._rows.rows.get(ballot.place)
        if row is not None and not self._rows.is_closed(
            row, receiver, self._world.nodes[receiver].chain.finalized.number
        ):
            self._arrive_counted(envelope, sender, receiver, row)
        elif ballot.alone:
            self._world.deliver(receiver, envelope)

    def _arrive_counted(self, envelope: Envelope, sender: int, receiver: int, row: Row) -> None:
        """Handle a single or repeated vote of an open row. A repeat is dropped while the first copy is held."""
        rows, world = self._rows, self._world
        is_alone = envelope.ballot is not None and envelope.ballot.alone
        index = rows.find(row, receiver, sender)
        if index < 0:
            # A crash has erased the first copy at the receiver, so this one counts.
            self._count_now(row, receiver, sender | ALONE if is_alone else sender)
            self._plan_wake(row)
            while world.due:
                world.tell(world.nodes[receiver], *world.due.pop(0))
            if is_alone:
                world.deliver(receiver, envelope)
            return
        is_held = (
            index >= rows.book.handed[row.index, receiver] and rows.book.votes[row.index, receiver, index, WHO] < ALONE
        )
        if is_alone or not is_held:
            world.deliver(receiver, envelope)

    # --- votes that wait ------------------------------------------------------------------------------------------

    def flush(self, node: int) -> Told | None:
        final = self._world.nodes[node].chain.finalized.number
        waiting = self._tallies[node].flush(final)
        for row in self._rows.rows.values():
            if not self._rows.is_closed(row, node, final):
                waiting += self._take_waiting(row, node)
        if self._rows.rows:
            self._collect(self._rows)
        waiting.sort(key=lambda entry: entry[:3])  # by time, sender and frame number
        return self._gather(waiting) if waiting else None

    def _take_waiting(self, row: Row, node: int) -> list[Waiting]:
        rows = self._rows
        count = rows.arrived(row, node, self._world.now, self._order_here(node))
        held = self._waiting(row, node, count)
        rows.book.handed[row.index, node] = max(int(rows.book.handed[row.index, node]), count)
        return held

    def _waiting(self, row: Row, node: int, count: int) -> list[Waiting]:
        """Return those of the first `count` votes that the engine has not received."""
        rows, index = self._rows, row.index
        held = []
        for at in range(int(rows.book.handed[index, node]), count):
            author = int(rows.book.votes[index, node, at, WHO])
            if author < ALONE:
                number = int(rows.book.votes[index, node, at, KEY]) & _NUMBER_MASK
                held.append(Waiting(int(rows.book.votes[index, node, at, WHEN]), author, number, row.envelopes[author]))
        return held

    def forget(self, node: int) -> None:
        super().forget(node)
        for row in self._rows.rows.values():
            self._rows.forget(row, node, self._world.now)
            self._plan_wake(row)
        # A place that is closed for all other nodes has reopened for this one: continue with tallies.
        for vote_place, ballot in self._closed.items():
            self._slow[vote_place] = ballot
            for other, tally in enumerate(self._tallies):
                if other != node:
                    tally.resume(ballot, (), (), spent=True)
        self._closed.clear()

    # --- closing rows ---------------------------------------------------------------------------------------------

    def _collect(self, rows: Rows) -> None:
        """Close unneeded rows; if none is free then, move the oldest to the tallies."""
        world = self._world
        listening = [
            index for index in np.flatnonzero(rows.book.listeners).tolist() if index not in self._never_restarting
        ]
        lowest_final = min((world.nodes[index].chain.finalized.number for index in listening), default=0)
        listeners = np.array(listening, dtype=np.int64)
        for row in list(rows.rows.values()):
            if row.latest < world.now and rows.is_closed_everywhere(row, lowest_final, listeners):
                self._closed[row.ballot.place] = row.ballot
                rows.close(row)
        for places in (self._closed, self._slow):
            for vote_place in [
                vote_place for vote_place, ballot in places.items() if ballot.useless_from <= lowest_final
            ]:
                del places[vote_place]
        if not rows.free:
            self._move_to_tallies(next(iter(rows.rows.values())))

    def _move_to_tallies(self, row: Row) -> None:
        """Move a row's place to the reference tallies."""
        rows, world, ballot = self._rows, self._world, row.ballot
        for node in world.nodes:
            index = node.index
            count = rows.arrived(row, index, world.now, self._order_here(index))
            authors = [int(tag) & (ALONE - 1) for tag in rows.book.votes[row.index, index, :count, WHO]]
            waiting = self._waiting(row, index, count)
            spent = bool(rows.book.stage[row.index, index] == len(row.thresholds))
            ids = [world.nodes[author].node_id for author in authors]
            self._tallies[index].resume(ballot, ids, waiting, spent=spent)
            # Votes that are still in flight now need an event each.
            for at in range(count, int(rows.book.filled[row.index, index])):
                author = int(rows.book.votes[row.index, index, at, WHO])
                if author < ALONE:
                    number = int(rows.book.votes[row.index, index, at, KEY]) & _NUMBER_MASK
                    self._queue_copy(
                        row.envelopes[author], author, index, int(rows.book.votes[row.index, index, at, WHEN]), number
                    )
        self._slow[ballot.place] = ballot
        rows.close(row)
