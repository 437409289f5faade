"""Message delivery between simulated consensus engines in the fast kernel, which queues no event per counted vote.

With n voters, one phase of voting has n * n arrivals. But an engine acts only when its count reaches a *threshold*,
such as a quorum, and arrival times are known when a vote is sent. So this module sorts each receiver's votes by arrival
in advance. For a threshold of 67, a single event at the 67th arrival, a *wake*, hands the engine the votes *held* so
far, as one `Gathered`. The run's trace must equal that of `delivery.ReferenceDelivery`, which queues every arrival.

A *ballot* (`VoteInfo`) describes a vote: its *place* is its phase, view and height, and its *statement* the value that
it supports. An envelope without a ballot is not counted. A known place is in one of three states:

- It has a *row* of `compiled.VoteTable`, with each receiver's sorted votes. Only the row's earliest wake is pending.
- It is *closed*: its votes can affect no node any more, so its row was freed.
- It is *slow*: each arrival is an event, counted by the base class. This happens if its votes conflict, if the rows run
  out, or if a node crashes while the place is closed.

Votes that neighbours relay (`is_word`) bypass the rows. A message that holds more than a vote (`alone`) counts in its
row, but is delivered by its own event. A *copy* is one transmission to one receiver, and `number` its serial number on
that link. `content` is the hash of a message, or the sum for several, for the run's trace.

`table.votes[row, receiver]` lists `filled` votes, arrived or in flight, of which the engine has the first `handed`.
Each has a time, an *order* that breaks ties (see `_current_order`), and a *tag*. A tag below `ALONE` is the author's
index. A higher one adds a flag for a vote that is never held: an `alone` one, or the receiver's own.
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
    AUTHOR_MASK,
    FATE_ARRIVAL,
    FATE_DUPLICATE,
    SENDER_SHIFT,
    VOTE_ORDER,
    VOTE_TAG,
    VOTE_TIME,
    insert_broadcast,
    wake_up,
)
from raclette.sim.engines.delivery import ARRIVAL_STEP, WAKE_STEP, Delivery, VoteBatch
from raclette.sim.engines.fast_links import FastLinkModel
from raclette.sim.engines.fault_plan import NEVER
from raclette.sim.engines.links import LOSS_REASONS
from raclette.sim.engines.messages import Envelope, Policy
from raclette.sim.engines.rows import COLLECT_AT_MIN, LAST_ORDER, NO_WAKE, Row, RowPool, Wake
from raclette.sim.engines.tally import HeldVote
from raclette.sim.engines.world import EPOCH, EngineLoop, Node
from raclette.sim.kernel import NODES_MAX, Kind, place

IntArray = npt.NDArray[Any]

# The most entries of `_receiver_arrays`: one for each node's broadcasts, one for its neighbours, and some to spare.
PACKED_MAX = 4_096
_NODE_MASK = NODES_MAX - 1
_NODE_BITS = _NODE_MASK.bit_length()
_NUMBER_MASK = (1 << SENDER_SHIFT) - 1
# An arrival's sort key in the event queue is this | receiver << _NODE_BITS | sender. `kernel.place`, which packs such
# keys, has nothing to do with a vote's place.
_ARRIVAL = place(Kind.ARRIVAL, 0)


class FastDelivery(Delivery):
    """A `Delivery` that counts votes in compiled rows, each with room for `voters` votes per receiver.

    The base class chooses receivers and calls `_send_own` or `_transmit`. It owns the event loop `_world`, each node's
    Python vote counter in `_tallies`, and the statistics `lost`, `last_arrival` and `_late_arrivals`.
    """

    kernel = "fast"

    def __init__(
        self,
        world: EngineLoop,
        link_model: FastLinkModel,
        policies: Mapping[str, Policy],
        default: Policy,
        neighbours: Sequence[Sequence[int]] | None,
        *,
        voters: int,
    ) -> None:
        super().__init__(world, link_model, policies, default, neighbours)
        self._links = link_model
        # Each `launch` overwrites `fates`, which has for each receiver the arrival time (not positive if lost), that of
        # a duplicate (0 if none), and the frame number. These are live views of the first two.
        self._arrivals, self._duplicates = link_model.fates[FATE_ARRIVAL].data, link_model.fates[FATE_DUPLICATE].data
        # Receivers as arrays, by the `id` of their tuple. The tuple is kept too, so that its `id` cannot be reused.
        self._receiver_arrays: dict[int, tuple[tuple[int, ...], IntArray]] = {}
        self._node_indices = np.arange(len(world.nodes), dtype=np.int64)  # sliced for a single receiver
        self._rows = RowPool(len(world.nodes), voters)
        # Places whose votes are counted in Python (`Tally`), and places that are closed everywhere, each with a ballot.
        self._slow_places: dict[Hashable, VoteInfo] = {}
        self._closed_places: dict[Hashable, VoteInfo] = {}
        self._never_restarting = {down.node for down in world.plan.down if down.end >= NEVER}  # `plan.down`: crashes

    # --- sending --------------------------------------------------------------------------------------------------

    def _send_own(self, envelope: Envelope, node: Node, receivers: tuple[int, ...]) -> None:
        ballot = envelope.ballot
        if ballot is None or envelope.is_word:
            super()._send_own(envelope, node, receivers)
            return
        row = self._row_of(ballot)
        if row is not None or ballot.place in self._closed_places:
            self._transmit(envelope, node.index, receivers, row)
        else:
            super()._send_own(envelope, node, receivers)

    def _row_of(self, ballot: VoteInfo) -> Row | None:
        """Find or open the ballot's row; None if its place is closed or slow. A conflicting ballot makes it slow."""
        rows = self._rows
        row = rows.by_place.get(ballot.place)
        if row is not None:
            if row.ballot.statement == ballot.statement:
                return row
            self._move_to_tallies(row)  # two votes of this place conflict
            return None
        if ballot.place in self._slow_places or ballot.place in self._closed_places:
            return None
        # Close unneeded rows when the open ones have doubled since the last collection, or no row is free.
        if len(rows.by_place) >= rows.collect_at or not rows.free:
            self._collect_rows(rows)
            rows.collect_at = max(COLLECT_AT_MIN, 2 * len(rows.by_place))
        return rows.open(ballot)

    def _transmit(self, envelope: Envelope, sender: int, receivers: tuple[int, ...], row: Row | None = None) -> None:
        """Compute, trace and count the arrivals; then insert them into `row`, or else queue an event for each."""
        world = self._world
        receiver_array = self._as_array(receivers)
        # `lost`, `blocked` and `down` count the copies lost to noise, blocked links and crashed nodes.
        count, arriving, lost, blocked, down, last_arrival, duplicates = self._links.launch(
            world.now, sender, receiver_array, envelope.size
        )
        world.trace.update(trace.encode_event(world.now, sender, envelope.size, envelope.content))
        world.trace.update(trace.encode_buffer(self._arrivals[:count]))
        if duplicates:
            world.trace.update(trace.encode_buffer(self._duplicates[:count]))
        if lost or blocked or down:
            self._count_losses(lost, blocked, down)
        self._count_traffic(envelope, count, arriving)
        if not world.unfinished_nodes:  # all nodes are done, so these copies may arrive after the run's end
            for arrival in (*self._arrivals[:count], *self._duplicates[:count]):
                if arrival > 0:
                    self._late_arrivals.append((arrival, envelope.kind))
        elif last_arrival > self.last_arrival:
            self.last_arrival = last_arrival
        if row is None:
            ballot = envelope.ballot
            # Only a plain vote of a closed place needs no event.
            if ballot is None or ballot.alone or envelope.is_word or ballot.place in self._slow_places:
                self._queue_all(envelope, sender, receivers)
            return
        if last_arrival > row.last_arrival:
            row.last_arrival = last_arrival
        self._insert_into_row(envelope, sender, receivers, receiver_array, row)

    def _as_array(self, receivers: tuple[int, ...]) -> IntArray:
        if len(receivers) == 1:
            return self._node_indices[receivers[0] : receivers[0] + 1]
        cached = self._receiver_arrays.get(id(receivers))
        if cached is None:
            cached = self._receiver_arrays[id(receivers)] = (receivers, np.array(receivers, dtype=np.int64))
            if len(self._receiver_arrays) > PACKED_MAX:
                del self._receiver_arrays[next(iter(self._receiver_arrays))]
        return cached[1]

    def _count_losses(self, *counts: int) -> None:
        """Add the numbers of lost copies, given in the order of the reasons -1, -2 and -3 of `links.LOSS_REASONS`."""
        for reason, count in enumerate(counts, start=1):
            if count:
                self.lost[LOSS_REASONS[-reason]] += count

    def _queue_all(self, envelope: Envelope, sender: int, receivers: tuple[int, ...]) -> None:
        """Queue every copy of the envelope that was launched last."""
        schedule, arrive, fates = self._world.schedule, self._arrive, self._links.fates[:, : len(receivers)]
        for receiver, arrival, duplicate_at, number in zip(receivers, *fates.tolist(), strict=True):
            if arrival > 0:
                sort_key = _ARRIVAL | receiver << _NODE_BITS | sender
                schedule(arrival, sort_key, number, ARRIVAL_STEP, arrive, (envelope, sender, receiver, number))
            if duplicate_at:
                self._queue_copy(envelope, sender, receiver, duplicate_at, number + 1)

    def _queue_copy(self, envelope: Envelope, sender: int, receiver: int, arrival: int, number: int) -> None:
        sort_key = _ARRIVAL | receiver << _NODE_BITS | sender
        self._world.schedule(
            arrival, sort_key, number, ARRIVAL_STEP, self._arrive, (envelope, sender, receiver, number)
        )

    def _insert_into_row(
        self, envelope: Envelope, sender: int, receivers: tuple[int, ...], receiver_array: IntArray, row: Row
    ) -> None:
        """Write the vote that was launched last into its row."""
        world, table = self._world, self._rows.table
        is_alone = envelope.ballot is not None and envelope.ballot.alone
        tag = (sender | ALONE) if is_alone else sender
        own_order = self._current_order(sender)  # the sender counts its own vote at once
        final_height = world.nodes[sender].chain.finalized.number
        fates = self._links.fates
        # The results: the threshold that the sender's own vote reaches (0: none), the number of surplus copies, and the
        # row's next wake.
        reached, repeats, time, node, order = insert_broadcast(
            table,
            row.index,
            sender,
            tag,
            envelope.content,
            final_height,
            world.now,
            own_order,
            receiver_array,
            fates,
            row.thresholds,
        )
        if reached:
            self._release_votes(row, sender, reached)
        if repeats:
            self._queue_repeats(None if is_alone else envelope, row.envelopes.get(sender), sender, repeats)
        if is_alone:
            self._queue_all(envelope, sender, receivers)
        else:
            row.envelopes[sender] = envelope
            row.messages[sender] = envelope.message
        if (time, node, order) != row.wake:
            self._set_wake(row, (time, node, order))

    def _queue_repeats(self, current: Envelope | None, previous: Envelope | None, sender: int, repeats: int) -> None:
        """Queue an event for each of the `repeats` surplus copies that `insert_broadcast` wrote to `table.again`.

        A row keeps only an author's earliest copy at each receiver. The surplus one is of the `current` envelope, or of
        the `previous` one if the new copy overtakes it. None stands for an `alone` vote, which `_queue_all` queues.
        """
        for receiver, arrival, number, is_overtaken in self._rows.table.again[:repeats].tolist():
            envelope = previous if is_overtaken else current
            if envelope is not None:
                self._queue_copy(envelope, sender, receiver, arrival, number)

    # --- waking ---------------------------------------------------------------------------------------------------

    def _plan_wake(self, row: Row) -> None:
        self._set_wake(row, self._rows.next_wake(row))

    def _set_wake(self, row: Row, wake: Wake) -> None:
        """Replace the row's wake. The old one stays in the event queue, and `_on_wake` ignores it."""
        if wake != row.wake and wake != NO_WAKE:
            time, node, order = wake
            # A wake sorts with the arrival of the vote that reaches the threshold; see `_current_order`.
            sort_key = _ARRIVAL | node << _NODE_BITS | order >> SENDER_SHIFT
            self._world.schedule(time, sort_key, order & _NUMBER_MASK, WAKE_STEP, self._on_wake, (row, wake))
        row.wake = wake

    def _on_wake(self, argument: tuple[Row, Wake]) -> None:
        row, wake = argument
        if row.wake != wake:  # replaced since it was queued
            return
        _, node_index, _ = wake
        rows, node = self._rows, self._world.nodes[node_index]
        final_height = node.chain.finalized.number
        # `taken` counts the released votes, and the last three results are the row's next wake.
        taken, content, time, next_node, order = wake_up(
            rows.table, row.index, node.index, final_height, row.thresholds
        )
        self._set_wake(row, (time, next_node, order))
        if taken:
            self._world.dispatch(node, Gathered(EPOCH + self._world.now, rows.taken_messages(row, taken)), content)

    def _current_order(self, node: int) -> int:
        """Return the highest order among votes of this instant that have already reached `node`.

        A vote's *order* breaks ties in time: sender << SENDER_SHIFT | frame number.
        """
        _, sort_key, number = self._world.current_key
        # If the current event is an arrival at `node`, the difference of the keys is its sender.
        sender = sort_key - (_ARRIVAL | node << _NODE_BITS)
        if not 0 <= sender <= _NODE_MASK:
            # The current event comes before or after all arrivals at this node.
            return LAST_ORDER if sender > 0 else -1
        return sender << SENDER_SHIFT | number

    def _count_now(self, row: Row, node: int, tag: int) -> None:
        """Count a vote at `node` from now on. `tag` is its author, with the flag ALONE if it is delivered singly."""
        reached = self._rows.insert_now(row, node, self._world.now, tag, self._current_order(node))
        if reached:
            self._release_votes(row, node, reached)

    def _release_votes(self, row: Row, node: int, reached: int) -> None:
        """Queue the first `reached` votes for delivery right after the current event."""
        taken, content = self._rows.take(row, node, reached)
        if taken:
            self._world.released_votes.append(
                (Gathered(EPOCH + self._world.now, self._rows.taken_messages(row, taken)), content)
            )

    # --- receiving ------------------------------------------------------------------------------------------------

    def _arrive(self, argument: tuple[Envelope, int, int, int]) -> None:
        """Handle an arrival event. A vote that a row counts has one only if it is marked `alone` or is a repeat."""
        envelope, sender, receiver, _ = argument
        ballot = envelope.ballot
        if ballot is None or envelope.is_word or ballot.place in self._slow_places:
            super()._arrive(argument)
            return
        # A vote that is delivered singly is counted already, unless a crash has erased it.
        row = None if ballot.alone and not self._world.plan.down else self._rows.by_place.get(ballot.place)
        if row is not None and not self._rows.is_closed(
            row, receiver, self._world.nodes[receiver].chain.finalized.number
        ):
            self._arrive_counted(envelope, sender, receiver, row)
        elif ballot.alone:
            self._world.deliver(receiver, envelope)

    def _arrive_counted(self, envelope: Envelope, sender: int, receiver: int, row: Row) -> None:
        """Handle an `alone` or repeated vote of an open row. A repeat is dropped while the first copy is held."""
        rows, world = self._rows, self._world
        is_alone = envelope.ballot is not None and envelope.ballot.alone
        index = rows.find(row, receiver, sender)
        if index < 0:
            # A crash has erased the first copy at the receiver, so this one counts.
            self._count_now(row, receiver, sender | ALONE if is_alone else sender)
            self._plan_wake(row)
            while world.released_votes:
                world.dispatch(world.nodes[receiver], *world.released_votes.pop(0))
            if is_alone:
                world.deliver(receiver, envelope)
            return
        is_held = (
            index >= rows.table.handed[row.index, receiver]
            and rows.table.votes[row.index, receiver, index, VOTE_TAG] < ALONE
        )
        if is_alone or not is_held:
            world.deliver(receiver, envelope)

    # --- votes that wait ------------------------------------------------------------------------------------------

    def flush(self, node: int) -> VoteBatch | None:
        """Release all votes that are held for the node, in the order of their arrival."""
        final_height = self._world.nodes[node].chain.finalized.number
        waiting = self._tallies[node].flush(final_height)
        for row in self._rows.by_place.values():
            if not self._rows.is_closed(row, node, final_height):
                waiting += self._take_held(row, node)
        if self._rows.by_place:
            self._collect_rows(self._rows)
        waiting.sort(key=lambda entry: entry[:3])  # by time, sender and frame number
        return self._make_batch(waiting) if waiting else None

    def _take_held(self, row: Row, node: int) -> list[HeldVote]:
        """Return the row's votes that have arrived at `node` and are held, and mark them as delivered."""
        rows = self._rows
        count = rows.count_arrived(row, node, self._world.now, self._current_order(node))
        held = self._held_votes(row, node, count)
        rows.table.handed[row.index, node] = max(int(rows.table.handed[row.index, node]), count)
        return held

    def _held_votes(self, row: Row, node: int, count: int) -> list[HeldVote]:
        """Return those of the first `count` votes that the engine has not received."""
        table = self._rows.table
        held = []
        for position in range(int(table.handed[row.index, node]), count):
            author = int(table.votes[row.index, node, position, VOTE_TAG])
            if author < ALONE:  # a tag with a flag marks a vote that is never held
                number = int(table.votes[row.index, node, position, VOTE_ORDER]) & _NUMBER_MASK
                arrival = int(table.votes[row.index, node, position, VOTE_TIME])
                held.append(HeldVote(arrival, author, number, row.envelopes[author]))
        return held

    def on_crash(self, node: int) -> None:
        """Forget the votes that have reached the node, so that it counts from zero after a restart."""
        super().on_crash(node)
        for row in self._rows.by_place.values():
            self._rows.drop_arrived(row, node, self._world.now)
            self._plan_wake(row)
        # A place that is closed for all other nodes has reopened for this one: continue with tallies.
        for vote_place, ballot in self._closed_places.items():
            self._slow_places[vote_place] = ballot
            for other, tally in enumerate(self._tallies):
                if other != node:
                    tally.resume(ballot, authors=(), waiting=(), spent=True)  # spent: past all thresholds
        self._closed_places.clear()

    # --- closing rows ---------------------------------------------------------------------------------------------

    def _collect_rows(self, rows: RowPool) -> None:
        """Close unneeded rows; if none is free then, move the oldest to the tallies."""
        world = self._world
        # The nodes that have sent or been sent a vote, except those that crash for good.
        listening = [
            index for index in np.flatnonzero(rows.table.listeners).tolist() if index not in self._never_restarting
        ]
        lowest_final = min((world.nodes[index].chain.finalized.number for index in listening), default=0)
        listeners = np.array(listening, dtype=np.int64)
        for row in list(rows.by_place.values()):
            if row.last_arrival < world.now and rows.is_closed_everywhere(row, lowest_final, listeners):
                self._closed_places[row.ballot.place] = row.ballot
                rows.close(row)
        # Forget a place once all listeners have finalised the height that makes its votes irrelevant.
        for places in (self._closed_places, self._slow_places):
            for vote_place in [
                vote_place for vote_place, ballot in places.items() if ballot.useless_from <= lowest_final
            ]:
                del places[vote_place]
        if not rows.free:
            self._move_to_tallies(next(iter(rows.by_place.values())))

    def _move_to_tallies(self, row: Row) -> None:
        """Make the row's place slow: copy each node's count and held votes to its tally, and free the row."""
        rows, world, ballot = self._rows, self._world, row.ballot
        for node in world.nodes:
            receiver = node.index
            count = rows.count_arrived(row, receiver, world.now, self._current_order(receiver))
            authors = [int(tag) & AUTHOR_MASK for tag in rows.table.votes[row.index, receiver, :count, VOTE_TAG]]
            waiting = self._held_votes(row, receiver, count)
            # `stage` counts the thresholds that the node has reached.
            spent = bool(rows.table.stage[row.index, receiver] == len(row.thresholds))
            ids = [world.nodes[author].node_id for author in authors]
            self._tallies[receiver].resume(ballot, ids, waiting, spent=spent)
            # Votes that are still in flight now need an event each.
            for position in range(count, int(rows.table.filled[row.index, receiver])):
                author = int(rows.table.votes[row.index, receiver, position, VOTE_TAG])
                if author < ALONE:
                    number = int(rows.table.votes[row.index, receiver, position, VOTE_ORDER]) & _NUMBER_MASK
                    arrival = int(rows.table.votes[row.index, receiver, position, VOTE_TIME])
                    self._queue_copy(row.envelopes[author], author, receiver, arrival, number)
        self._slow_places[ballot.place] = ballot
        rows.close(row)
