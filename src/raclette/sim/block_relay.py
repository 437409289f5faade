"""Reference kernel for block relay in plain Python; the fast kernel must match it event by event.

A *kernel* (or *wires*) is a discrete-event simulation of how blocks spread among miners. Its driver, `relay.py`, runs
the miners' consensus *engines*. It calls `add` when one finds a block, `announce` when one publishes it, and `run` for
the next *deliveries* of validated blocks to engines. The *wiring*, a `RelayNetwork`, has the graph, latencies and
faults, and selects announced or pushed relay. A block's *slot* is its number in order of creation, a node's *place* is
its region, and a *cut* is a period in which a link is down. Times are virtual ns.

**Announced** relay is Bitcoin's before compact blocks. A node announces a block (INV); a neighbour that lacks it asks
the first announcer (GETDATA), which sends it whole (BLOCK) after the blocks already queued for its uplink. A message
takes the link's latency. Nodes relay at once, without consulting their engines.

**Pushed** relay costs one message a hop. Whenever its uplink is free, a node sends the block to its next neighbour,
unless that neighbour has it or will get another copy sooner. This models the gossip tree of whole nodes, which also
sends a node about one copy. The sender repeats a lost block after `retry`, and after a cut. A push at time t is
computed late, by an INV event at t + `RelayNetwork.lookahead`; the block cannot arrive before that anyway. Uplinks are
thus used in the same order, however far a kernel runs ahead of the engines. That event's receiver field holds an index
into the sender's list of neighbours.

**Ports.** A block occupies its sender's *uplink* and, overlapping with that, its receiver's *port*. The port takes
blocks in the order in which they reach it (PORT). All blocks have one size, and other messages occupy neither.

**Order.** Events are ordered by (time, code), where the code is `pack(kind, slot, receiver, sender)`. Draws are
functions of the code (and of the time where a message may be sent twice). Neither depends on the order of insertion.

**Pruning.** An announcement that would arrive after another one to the same node is counted but not queued. Where
messages are lost or links cut, it is a second source and is kept.

**Loss.** A lost announcement is repeated after `retry`. A node whose request is unanswered after `retry` asks again,
another announcer if it knows one (RETRY); it waits while the block is queued or in flight. A cut link loses what is in
flight; afterwards both ends announce their blocks to each other (LINK). A duplicate announcement is not queued; a
duplicate request sends the block twice.

**Look-ahead.** Engines affect the wires only through `announce`, whose message takes at least `lookahead` (the shortest
latency). With the engines' next own event at `due` and the next delivery at t, all events before min(due, t) +
lookahead are certain, and `run` carries them out in one batch. `announce` may then read state that is newer than its
own time by less than the look-ahead. A neighbour that already has the block or an earlier announcement in that state
has it before the new message could arrive, so skipping the message changes nothing.

**Digest.** Every event with an effect is hashed, as (time, code) in 64-bit integers, in order.
"""

from array import array
from hashlib import blake2b
from heapq import heappop, heappush
from sys import byteorder

from raclette.primitives.randomness import draw64, mix64
from raclette.sim import relay_network as w
from raclette.sim.fast import choose_kernel
from raclette.sim.models import QUANTILE_BITS
from raclette.sim.relay_network import (
    BLOCK,
    GETDATA,
    GOLDEN,
    HELD,
    INV,
    KEPT,
    KIND_SHIFT,
    LINK,
    NEVER,
    NODE_BITS,
    NODE_MASK,
    PORT,
    READY,
    RECEIVED,
    REQUESTED,
    RETRY,
    SLOT_MASK,
    SLOT_SHIFT,
    UNKNOWN,
    Batch,
    RelayKernel,
    RelayNetwork,
    pack,
)

_MASK = (1 << 64) - 1
_TAIL_SHIFT = 64 - QUANTILE_BITS  # shifts a 64-bit draw to the index of its quantile
# Integers that a `Trace` buffers before it hashes them.
_BUFFER_INTEGERS = 1 << 15


class Trace:
    """A rolling hash over pairs of integers."""

    __slots__ = ("_hash", "_rows")

    def __init__(self) -> None:
        self._rows: list[int] = []
        self._hash = blake2b(digest_size=32)

    def add(self, time: int, code: int) -> None:
        """Add one event."""
        self._rows += (time, code)
        if len(self._rows) >= _BUFFER_INTEGERS:
            self.fold()

    def fold(self) -> None:
        """Hash the buffered events."""
        packed = array("Q", self._rows)
        if byteorder == "big":
            packed.byteswap()
        self._hash.update(packed.tobytes())
        self._rows.clear()

    def hexdigest(self) -> str:
        """Return the hex digest so far."""
        self.fold()
        return self._hash.hexdigest()


class _BlockProgress:
    """Relay state of one block. `held` counts the nodes that have it; the other fields are indexed by node."""

    __slots__ = ("arrivals", "earliest", "held", "other", "source", "state")

    def __init__(self, nodes: int) -> None:
        # UNKNOWN, REQUESTED, RECEIVED (but not checked), HELD (and announced) or KEPT (mined here, not announced).
        self.state = bytearray(nodes)
        self.arrivals = [-1] * nodes  # when the node mined the block or finished validating it; -1 until then
        # The next expected arrival at the node, or NEVER. A run uses it in at most one of three ways:
        # - pushed relay: the earliest copy in flight, so that later copies are not sent;
        # - announced, with pruning: the earliest announcement, so that later ones are not queued;
        # - announced, with loss or cuts: the requested block, so that a retry waits for it.
        self.earliest = [NEVER] * nodes
        # The peer that was asked for the block, and a second announcer to ask next; -1 for none.
        self.source = [-1] * nodes
        self.other = [-1] * nodes
        self.held = 0


class ReferenceRelay:
    """Reference `RelayKernel`. With `lookahead=1` it returns deliveries one instant at a time."""

    name = "reference"

    def __init__(self, wiring: RelayNetwork, lookahead: int = 1) -> None:
        self.nodes = wiring.nodes
        # How far `run` goes ahead of the engines. It affects only the size of batches, unlike `_push_lag`.
        self.lookahead = min(lookahead, wiring.lookahead, w.LOOKAHEAD_MAX_NS)
        self.now = 0  # the time of the last event
        self.events = 0  # all announcements, also skipped ones, plus the other events that had an effect
        self.skipped = 0  # redundant announcements and pushes
        self.lost = 0  # messages lost at random or in cuts
        self.incomplete = 0  # blocks that some node lacks
        self._wiring = wiring
        self._prune = wiring.is_pruned
        self._impaired = wiring.is_impaired  # whether messages can be lost, at random or by cuts
        self._is_fault_free = not (wiring.is_impaired or wiring.duplicate_ppm)
        # `_delays` and `_transfer_times` are indexed by the sender's place and then the receiver's.
        self._delays = [[(delay, delay.quantiles()) for delay in row] for row in wiring.delays]
        self._delay_key = draw64(wiring.seed, w.STREAM_DELAY, 0)
        self._fault_key = draw64(wiring.seed, w.STREAM_FATE, 0)
        # A uniform 64-bit draw below its threshold loses or duplicates the message.
        self._loss_threshold = w.threshold(wiring.loss_ppm)
        self._duplicate_threshold = w.threshold(wiring.duplicate_ppm)
        self._uplink_free_at = [0] * self.nodes
        self._port_free_at = [0] * self.nodes
        self._transfer_times = wiring.transfers()  # a block's ns (on the uplink, at the port, on the whole idle path)
        self._pushed = wiring.is_pushed
        self._push_lag = wiring.lookahead  # how long after its nominal time a push is computed
        # With `eager_retry`, a node repeats a request even while the block is under way.
        self._postpones_retries = wiring.is_impaired and not (wiring.eager_retry or wiring.is_pushed)
        self._cpu_free_at = [0] * self.nodes
        self._heap: list[tuple[int, int]] = []  # (time, code)
        self._blocks = [_BlockProgress(0)]  # by slot; slot 0 is a placeholder for genesis, which is never relayed
        self._trace = Trace()
        # The batch that `run` is collecting: its end time, and its deliveries as (time, node, sender, slot).
        self._batch_end = 0
        self._deliveries: list[tuple[int, int, int, int]] = []
        self._cuts: dict[tuple[int, int], list[w.Cut]] = {}  # by (lower node, higher node)
        for cut in wiring.cuts:
            low, high = sorted((cut.a, cut.b))
            self._cuts.setdefault((low, high), []).append(cut)
            heappush(self._heap, (wiring.link_time(cut), pack(LINK, 0, low, high)))

    @property
    def pending(self) -> bool:
        return bool(self._heap)

    def add(self, time: int, node: int) -> int:
        """Add a block that `node` has mined but not announced; return its slot."""
        self._blocks.append(_BlockProgress(self.nodes))
        self.incomplete += 1
        slot = len(self._blocks) - 1
        self._record_arrival(time, slot, node, KEPT)
        return slot

    def arrivals(self, slot: int) -> list[int]:
        return self._blocks[slot].arrivals

    def digest(self) -> str:
        return self._trace.hexdigest()

    def run(self, due: int) -> Batch:
        """Run the events that are certain if no engine announces before `due`; return their deliveries."""
        self._batch_end = due + self.lookahead
        self._deliveries = []
        while self._heap and self._heap[0][0] < self._batch_end:
            self._step(*heappop(self._heap))
        return Batch(self._batch_end, self._deliveries)

    def finish(self) -> None:
        """Let all that is under way arrive, without returning the deliveries."""
        self._batch_end = NEVER
        while self._heap:
            self._step(*heappop(self._heap))

    def _step(self, time: int, code: int) -> None:
        """Run one event at its receiver, `node`. A handler returns whether it had an effect, and so is hashed."""
        kind = code >> KIND_SHIFT
        slot = code >> SLOT_SHIFT & SLOT_MASK
        node = code >> NODE_BITS & NODE_MASK
        peer = code & NODE_MASK
        self.now = time
        if kind == PORT:
            is_traced = self._on_port(time, slot, node, peer)
        elif self._pushed and kind in (INV, RETRY, LINK):
            is_traced = self._on_push(time - self._push_lag, kind, slot, node, peer)
        elif kind == INV:
            is_traced = self._on_inv(time, slot, node, peer)
        elif kind == GETDATA:
            is_traced = self._on_getdata(time, slot, node, peer)
        elif kind == BLOCK:
            is_traced = self._on_block(time, slot, node, peer)
        elif kind == READY:
            is_traced = self._on_ready(time, slot, node, peer)
        elif kind == RETRY:
            is_traced = self._on_retry(time, slot, node)
        else:
            is_traced = self._on_link(time, node, peer)
        if is_traced:
            self._trace.add(time, code)
            if kind != INV:  # an announcement was counted when it was made
                self.events += 1

    # Messages. `node` is the one that acts: the receiver in an `_on_*` handler, and the sender in a method that sends.

    def announce(self, time: int, slot: int, node: int) -> None:
        """Offer a block to all neighbours of `node`. That counts as one event for each, even if nothing is sent."""
        neighbours = self._wiring.graph[node]
        block = self._blocks[slot]
        if block.held == self.nodes:
            self.events += len(neighbours)
            self.skipped += len(neighbours)
            return
        block.state[node] = HELD
        if self._pushed:
            self.events += len(neighbours)
            heappush(self._heap, (time + self._push_lag, pack(INV, slot, 0, node)))  # from the first neighbour on
            return
        for peer in neighbours:
            self._send_inv(time, slot, block, peer, node)

    def _send_inv(self, time: int, slot: int, block: _BlockProgress, peer: int, node: int) -> None:
        """Send one announcement from `node` to `peer`."""
        self.events += 1
        if self._prune and block.state[peer] != UNKNOWN:
            self.skipped += 1
            return
        code = pack(INV, slot, peer, node)
        arrival = time + self._wiring.overhead + self._draw_delay(code)
        if self._prune:
            if arrival > block.earliest[peer]:
                self.skipped += 1
                return
            block.earliest[peer] = arrival
        if self._impaired:
            fault_draw = self._draw_fault(time, code)
            noisy_until = self._wiring.noise_until + arrival - time  # as a time of arrival
            # Each loss delays the announcement by one `retry`.
            while fault_draw < self._loss_threshold and arrival < noisy_until:
                fault_draw = mix64((fault_draw + GOLDEN) & _MASK)  # the next draw of splitmix64
                arrival += self._wiring.retry
                self.lost += 1
            if self._is_cut(peer, node, time, arrival):
                self.lost += 1
                return
        heappush(self._heap, (arrival, code))

    def _on_inv(self, time: int, slot: int, node: int, peer: int) -> bool:
        """Request an unknown block. If a request may be lost, remember a second announcer."""
        block = self._blocks[slot]
        state = block.state[node]
        if state == UNKNOWN:
            block.state[node] = REQUESTED
            self._send_getdata(time, slot, block, node, peer)
            return True
        if self._impaired and state == REQUESTED and block.other[node] < 0 and block.source[node] != peer:
            block.other[node] = peer
            return True
        return False

    def _send_getdata(self, time: int, slot: int, block: _BlockProgress, node: int, peer: int) -> None:
        code = pack(GETDATA, slot, peer, node)
        self._send(time, time + self._wiring.overhead + self._draw_delay(code), code)
        if self._impaired:
            block.source[node] = peer
            heappush(self._heap, (time + self._wiring.retry, pack(RETRY, slot, node, peer)))

    def _on_getdata(self, time: int, slot: int, node: int, peer: int) -> bool:
        """Send the block to `peer` when the uplink of `node` is free."""
        start = max(time, self._uplink_free_at[node])
        arrival = self._arrival_time(start, slot, node, peer)
        self._postpone_retry(slot, peer, arrival)
        self._transfer(start, arrival, slot, node, peer)
        return True

    def _arrival_time(self, start: int, slot: int, node: int, peer: int) -> int:
        """Return when `peer` has a block that begins to leave `node` at `start`, if its receiving port is idle."""
        wiring = self._wiring
        _, _, path_ns = self._transfer_times[wiring.places[node]][wiring.places[peer]]
        arrival = start + path_ns + self._draw_delay(pack(BLOCK, slot, peer, node))
        # `overhead` is a fixed time for each message. The `stop_and_wait` model (SimBlock's) exempts blocks from it.
        return arrival + (0 if wiring.stop_and_wait else wiring.overhead) + self._validation_delay_ns()

    def _validation_delay_ns(self) -> int:
        """Return the validation time to add to a block's arrival. With `serial` validation, `_on_block` adds it."""
        return 0 if self._wiring.serial else self._wiring.processing

    def _transfer(self, start: int, arrival: int, slot: int, node: int, peer: int) -> bool:
        """Occupy the uplink of `node` with a block for `peer`; return whether the block will arrive."""
        wiring = self._wiring
        sending_ns, receiving_ns, _ = self._transfer_times[wiring.places[node]][wiring.places[peer]]
        # With `stop_and_wait`, a node sends its next block only when this one has arrived.
        self._uplink_free_at[node] = arrival if wiring.stop_and_wait else start + sending_ns
        # `arrival` includes the time at the port and the validation, which `_on_port` adds again after any queueing.
        # `receiving_ns` is 0 if the wiring models no ports; then there is no PORT event.
        port_lead_ns = receiving_ns + self._validation_delay_ns() if receiving_ns else 0
        return self._send(start, arrival, pack(BLOCK, slot, peer, node), port_lead_ns)

    def _on_port(self, time: int, slot: int, node: int, peer: int) -> bool:
        """Queue a block at the receiving port of `node`. Only its BLOCK event is traced."""
        places = self._wiring.places
        _, receiving_ns, _ = self._transfer_times[places[peer]][places[node]]
        self._port_free_at[node] = max(time, self._port_free_at[node]) + receiving_ns
        arrival = self._port_free_at[node] + self._validation_delay_ns()
        self._postpone_retry(slot, node, arrival)
        heappush(self._heap, (arrival, pack(BLOCK, slot, node, peer)))
        return False

    def _postpone_retry(self, slot: int, node: int, arrival: int) -> None:
        """Postpone the node's next request for a block until `arrival`."""
        block = self._blocks[slot]
        if self._postpones_retries and block.state[node] == REQUESTED:
            block.earliest[node] = arrival

    # Pushed blocks. `time` is one look-ahead before the event.

    def _on_push(self, time: int, kind: int, slot: int, node: int, peer: int) -> bool:
        """Carry out an INV, RETRY or LINK event of the pushed relay. Only the BLOCK events that follow are traced."""
        if kind == INV:
            # Here `peer` is the pushing node, and `node` an index into its neighbours.
            self._push_round(time, slot, node=peer, first=node)
        elif kind == RETRY:
            self._push(time, slot, node=peer, peer=node)  # the sender of the lost block tries again
        else:  # LINK: both ends of the restored link push the blocks that they have
            for block_slot in range(1, len(self._blocks)):
                block = self._blocks[block_slot]
                for sender, receiver in ((node, peer), (peer, node)):
                    if block.state[sender] == HELD and block.arrivals[sender] <= time:
                        self._push(time, block_slot, sender, receiver)
        return False

    def _push_round(self, time: int, slot: int, node: int, first: int) -> None:
        """Push to the neighbours from position `first` on; continue later when the uplink is busy."""
        neighbours, state = self._wiring.graph[node], self._blocks[slot].state
        for position in range(first, len(neighbours)):
            if state[neighbours[position]] == UNKNOWN and self._uplink_free_at[node] > time:
                heappush(self._heap, (self._uplink_free_at[node] + self._push_lag, pack(INV, slot, position, node)))
                return
            if not self._push(time, slot, node, neighbours[position]):
                self.skipped += 1

    def _push(self, time: int, slot: int, node: int, peer: int) -> bool:
        """Send the block unless `peer` has it or gets it sooner; return whether it was sent, even if it is lost."""
        block = self._blocks[slot]
        if block.state[peer] != UNKNOWN:
            return False
        start = max(time, self._uplink_free_at[node])
        arrival = self._arrival_time(start, slot, node, peer)
        if arrival >= block.earliest[peer]:
            return False
        if self._is_cut(node, peer, start, start):
            self.lost += 1  # the LINK event at the cut's end pushes again
        elif self._transfer(start, arrival, slot, node, peer):
            block.earliest[peer] = arrival
        else:
            retry_at = max(start + self._wiring.retry, arrival)
            heappush(self._heap, (retry_at + self._push_lag, pack(RETRY, slot, peer, node)))
        return True

    # Blocks that arrive

    def _on_block(self, time: int, slot: int, node: int, peer: int) -> bool:
        """Deliver a new block. With `serial` validation it first queues for the node's CPU, until a READY event."""
        block = self._blocks[slot]
        if block.state[node] >= RECEIVED:  # also HELD and KEPT
            return False
        if not self._wiring.serial:
            self._deliver(time, slot, node, peer)
            return True
        block.state[node] = RECEIVED
        ready = self._cpu_free_at[node] = max(time, self._cpu_free_at[node]) + self._wiring.processing
        heappush(self._heap, (ready, pack(READY, slot, node, peer)))
        return True

    def _on_ready(self, time: int, slot: int, node: int, peer: int) -> bool:
        self._deliver(time, slot, node, peer)
        return True

    def _deliver(self, time: int, slot: int, node: int, peer: int) -> None:
        """Pass a validated block to the node's engine and announce it."""
        self._record_arrival(time, slot, node, HELD)
        self.announce(time, slot, node)
        self._deliveries.append((time, node, peer, slot))
        self._batch_end = min(self._batch_end, time + self.lookahead)  # the engine may react to this delivery

    def _record_arrival(self, time: int, slot: int, node: int, state: int) -> None:
        """Record that `node` has the block. Once all nodes have it, free the lists that only relaying needs."""
        block = self._blocks[slot]
        block.state[node] = state
        block.arrivals[node] = time
        block.held += 1
        if block.held == self.nodes:
            self.incomplete -= 1
            block.earliest = block.source = block.other = []  # read only for nodes that lack the block

    # Faults

    def _on_retry(self, time: int, slot: int, node: int) -> bool:
        """Request a block again, from the other announcer if there is one. Wait if the block is on its way."""
        block = self._blocks[slot]
        if block.state[node] != REQUESTED:
            return False
        peer = block.source[node]
        if time < block.earliest[node] < NEVER:
            heappush(self._heap, (block.earliest[node], pack(RETRY, slot, node, peer)))
            return False
        if block.other[node] >= 0:
            peer, block.other[node] = block.other[node], peer
        self._send_getdata(time, slot, block, node, peer)
        return True

    def _on_link(self, time: int, node: int, peer: int) -> bool:
        """Let both ends of a restored link announce to each other the blocks that some node still lacks."""
        for slot in range(1, len(self._blocks)):
            block = self._blocks[slot]
            if block.held == self.nodes:
                continue
            if block.state[node] == HELD:
                self._send_inv(time, slot, block, peer, node)
            if block.state[peer] == HELD:
                self._send_inv(time, slot, block, node, peer)
        return True

    def _send(self, start: int, arrival: int, code: int, port_lead_ns: int = 0) -> bool:
        """Send a request or a block that travels from `start` to `arrival`; return False if it is lost.

        With `port_lead_ns`, the block reaches a receiving port that long before `arrival`.
        """
        # PORT has all three bits of the kind set, so the OR turns the BLOCK event into a PORT event.
        event = code | PORT << KIND_SHIFT if port_lead_ns else code
        if self._is_fault_free:
            heappush(self._heap, (arrival - port_lead_ns, event))
            return True
        fault_draw = self._draw_fault(start, code)
        receiver, sender = code >> NODE_BITS & NODE_MASK, code & NODE_MASK
        is_noisy = start < self._wiring.noise_until
        if (is_noisy and fault_draw < self._loss_threshold) or self._is_cut(receiver, sender, start, arrival):
            self.lost += 1
            return False
        heappush(self._heap, (arrival - port_lead_ns, event))
        if is_noisy and mix64(fault_draw ^ w.SALT_DUPLICATE) < self._duplicate_threshold:
            duplicate_lag_ns = 1 + (mix64(fault_draw ^ w.SALT_LATE) >> w.LATE_SHIFT)
            heappush(self._heap, (arrival - port_lead_ns + duplicate_lag_ns, event))
        return True

    def _is_cut(self, a: int, b: int, start: int, end: int) -> bool:
        """Return whether the link is down at any moment from `start` to `end`."""
        if not self._cuts:
            return False
        return any(cut.start <= end and start < cut.end for cut in self._cuts.get((min(a, b), max(a, b)), ()))

    # Draws

    def _draw_delay(self, code: int) -> int:
        """Draw the latency of the message `code` from a table of quantiles, or exactly in the long tail (index 0)."""
        places = self._wiring.places
        receiver, sender = code >> NODE_BITS & NODE_MASK, code & NODE_MASK
        delay, quantiles = self._delays[places[sender]][places[receiver]]
        # Output number `code` of the generator splitmix64, whose increment is GOLDEN.
        draw = mix64((self._delay_key + code * GOLDEN) & _MASK)
        index = draw >> _TAIL_SHIFT
        return quantiles[index] if index else delay.exact(draw)

    def _draw_fault(self, time: int, code: int) -> int:
        """Return the uniform 64-bit draw that decides whether a message is lost or duplicated."""
        draw = mix64((self._fault_key + code * GOLDEN) & _MASK)
        return mix64((draw + time * GOLDEN) & _MASK)


def make_wires(wiring: RelayNetwork, kernel: str = "auto") -> RelayKernel:
    """Return the relay kernel "auto", "reference" or "fast". Raises ConfigError."""
    if choose_kernel(kernel) == "reference":
        return ReferenceRelay(wiring)
    from raclette.sim.fast.relay import FastRelay

    return FastRelay(wiring)
