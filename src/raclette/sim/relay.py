"""Simulation of proof of work at *engine fidelity*: thousands of real engines, without gossip or store.

To reach that size, a node is only its consensus state machine (*engine*) with a `LightChain` of headers, and nothing is
really mined. An engine asks to *seal* (find a nonce for) its *candidate* block, and the time of that *search* is drawn.

Two event loops take turns. The *wires* (a `RelayKernel`, see `block_relay`) simulate the network, and return deliveries
of blocks in batches. The driver in this module passes them to the engines, and carries out the engines' effects: it
queues timers and searches, and announces blocks on the wires. At one instant deliveries come first, then timers, then
finished searches. Both loops hash their events, so that runs on different implementations can be compared (`digest`).

- A block's *slot* is its number in order of creation; genesis has 0.
- A queued timer or search is (time, code). The *code* breaks ties; its bits are, from the top, the kind of event, the
  timer's number, the node, and NODE_BITS zeros. A queue's `first` is its earliest entry, at the time NEVER if empty.
- Times are virtual ns from the start of the run. Engines see them plus `epoch`.
"""

import gc
from abc import ABC, abstractmethod
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from functools import lru_cache
from hashlib import blake2b

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.contract import Engine
from raclette.engine.effects import Adopt, CancelTimer, Effect, Fetch, Publish, Seal, SetTimer, StopSealing
from raclette.engine.events import BlockReceived, Event, Sealed, Started, TimerFired
from raclette.engine.message import carries_block
from raclette.primitives.errors import Misuse
from raclette.primitives.randomness import draw64
from raclette.primitives.units import SECOND
from raclette.protocols.mining.engine import RuleEngine
from raclette.protocols.nakamoto.seal import IdealSeal
from raclette.sim import fixed_point
from raclette.sim.block_relay import Trace
from raclette.sim.hash_rates import Rate, mean_search
from raclette.sim.light import BlockRegistry, LightChain
from raclette.sim.relay_network import LOOKAHEAD_MAX_NS, NEVER, NODE_BITS, NODE_MASK, STREAM_SEAL, RelayKernel
from raclette.sim.timers import Searches, Timers


class Draws:
    """Search durations: a sequence of exponential draws per node, of mean 1 in units of 2**-48."""

    def __init__(self, nodes: int, seed: int) -> None:
        self._seed = seed
        self._drawn = [0] * nodes  # the number of each node's draws so far

    def next(self, node: int) -> int:
        """Return the node's next draw."""
        number = self._drawn[node] = self._drawn[node] + 1
        return unit_exponential(draw64(self._seed, STREAM_SEAL + node, number))


def unit_exponential(draw: int) -> int:
    """Convert a uniform 64-bit number to an exponential one of mean 1, in units of 2**-48."""
    # For u = (draw + 1) / 2**64, -ln(u) is -log2(u) (`surprisal`) times ln(2). The shift rescales the product.
    return (fixed_point.surprisal(draw) * fixed_point.LN2) >> fixed_point.FRACTION_BITS


@lru_cache(maxsize=256)
def search_work(target: int) -> int:
    """Return the mean time (ns) to meet `target` at one hash per second."""
    return ((1 << 256) // (target + 1)) * SECOND


def reject_unsupported(effect: Effect) -> None:
    """Raise Misuse for an unsupported effect. `Fetch` is ignored, since the relay delivers every block."""
    if not isinstance(effect, Fetch):
        raise Misuse(
            f'the engine returned the effect {type(effect).__name__}, which a run with fidelity = "engine" cannot '
            'simulate; run it with fidelity = "full", which simulates complete nodes'
        )


@contextmanager
def gc_disabled() -> Iterator[None]:
    """Disable the cycle collector: a run keeps millions of objects, and engines create no cycles."""
    was_on = gc.isenabled()
    gc.disable()
    try:
        yield
    finally:
        if was_on:
            gc.enable()


@dataclass(slots=True)
class Spread:
    """A block's sealing time and its sorted delays to each node (ns)."""

    sealed_at: int
    delays: list[int]


class Relayed(ABC):
    """Base class of the drivers of mining engines: `Relay`, and the memoising `fast.shared.SharedRelay`.

    Call `join` for each node of the wires, then `run`, and then read the results. `calls` counts the calls to engines.
    Here it equals `happened`; a driver that reuses one call's result for several nodes overrides that property.
    """

    def __init__(
        self, wires: RelayKernel, register: BlockRegistry, seal: IdealSeal, *, hash_power: Sequence[Rate], epoch: int
    ) -> None:
        self.now = self.calls = 0
        self.wires = wires
        # Sealing time and miner of each block, by slot. The entries for genesis are placeholders.
        self.sealed_at = [0]
        self.miners = [0]
        self.register = register  # all blocks by slot, and the slots by hash
        self._fired = 0  # the number of fired timers and finished searches
        self._seal = seal  # makes a simulated proof of work, without searching
        self._epoch = epoch
        # The remaining fields are indexed by node. A candidate is None until the node's first search.
        self._hash_power = hash_power
        self._engines: list[Engine] = []
        self._chains: list[LightChain] = []
        self._ids: list[bytes] = []
        self._candidates: list[Header | None] = [None] * wires.nodes

    def join(self, node_id: bytes, chain: LightChain, engine: Engine) -> None:
        """Add the next node."""
        self._ids.append(node_id)
        self._chains.append(chain)
        self._engines.append(engine)

    @abstractmethod
    def run(self, blocks: int) -> None:
        """Start all engines; run until `blocks` are sealed and have reached all reachable nodes."""

    @abstractmethod
    def fired(self) -> str:
        """Return the hex digest of the fired timers and finished searches."""

    def digest(self) -> str:
        """Return the hex digest of all events with an effect, on the wires and at the engines."""
        return blake2b((self.wires.digest() + self.fired()).encode(), digest_size=32).hexdigest()

    @property
    def events(self) -> int:
        """The number of network events, fired timers and finished searches so far."""
        return self.wires.events + self._fired

    @property
    def happened(self) -> int:
        """The number of events at engines: starts, deliveries, timers and finished searches."""
        return self.calls

    @property
    def pruned(self) -> int:
        """The number of block announcements that were redundant, and so were counted but not queued."""
        return self.wires.skipped

    @property
    def spreads(self) -> list[Spread]:
        """The spread of each block; that of genesis is empty."""
        return [Spread(0, []), *(self._spread(slot) for slot in range(1, len(self.sealed_at)))]

    def _spread(self, slot: int) -> Spread:
        start = self.sealed_at[slot]
        # A node that never got the block has the arrival time -1.
        return Spread(start, sorted(time - start for time in self.wires.arrivals(slot) if time >= 0))

    def common_head(self) -> Header:
        """Return the head that most nodes have. In a tie, the lowest node number decides."""
        heads = Counter(head.hash for head in self.heads())
        head_hash, _ = heads.most_common(1)[0]
        return self.register.blocks[self.register.slots[head_hash]].header

    def heads(self) -> list[Header]:
        """Return each node's head."""
        return [chain.head for chain in self._chains]

    def _make_block(self, time: int, node: int) -> tuple[Header, int]:
        """Seal and register the node's candidate; return its header and slot."""
        candidate = self._candidates[node]
        if candidate is None:
            raise Misuse(f"node {node} found a block although it was not mining; please report this bug in Raclette")
        sealed = self._seal.seal(candidate)
        self.sealed_at.append(time)
        self.miners.append(node)
        engine = self._engines[node]
        # A custom mining rule may add references to stale blocks. Peers get the header with them, while the miner's
        # engine gets back the one that it asked to have sealed.
        header = engine.completed(sealed) if isinstance(engine, RuleEngine) else sealed
        return sealed, self.register.add(Block(header))


class Relay(Relayed):
    """Driver that passes every event to the node's own engine, and works with any `RelayKernel`.

    As a shortcut, a timer that a node sets during a delivery is not queued if it is *imminent*: due before the node's
    next delivery and before all queued timers and searches. It fires at once, with `now` advanced, so `now` may step
    back for the batch's next delivery. That is safe, because no engine can affect the deliveries of the current batch.
    """

    def __init__(
        self,
        wires: RelayKernel,
        register: BlockRegistry,
        seal: IdealSeal,
        *,
        draws: Draws,
        hash_power: Sequence[Rate],
        epoch: int,
    ) -> None:
        super().__init__(wires, register, seal, hash_power=hash_power, epoch=epoch)
        self._blocks_wanted = 0
        self._last_block_event_at = 0  # the time of the last delivery or finished search
        self._next_draw = draws.next
        self._timers = Timers(wires.nodes)
        self._searches = Searches(wires.nodes)
        self._trace = Trace()  # the running hash behind `fired`
        # (time, code) of the timers and searches that fired in the current batch of deliveries.
        self._unhashed: list[tuple[int, int]] = []
        # The node that is handling a delivery gets no other before this time; 0 if that is not known.
        self._undisturbed_until = 0

    def run(self, blocks: int) -> None:
        self._blocks_wanted = blocks
        with gc_disabled():
            for node in range(len(self._engines)):
                self._handle(node, Started(self._epoch))
            # Alternate between wires and engines until the end time, or until neither has an event queued. The wires
            # run ahead as far as no engine can affect them, and return all deliveries before the time `limit`.
            while (due := self._next_due()) <= self._end_time() and (due < NEVER or self.wires.pending):
                limit, deliveries = self.wires.run(due)
                self._deliver(list(deliveries), limit)
                self._fire_before(min(limit, self._end_time() + 1))  # the end time itself is included
                self._hash_fired()
            self.wires.finish()  # lets everything that is still under way arrive

    def fired(self) -> str:
        return self._trace.hexdigest()

    # Time

    def _next_due(self) -> int:
        """Return the time of the next timer or finished search."""
        return min(self._timers.first[0], self._searches.first[0])

    def _end_time(self) -> int:
        """Return when the run ends, or NEVER if that is not known yet.

        No kernel runs more than `LOOKAHEAD_MAX_NS` ahead, so with this margin all kernels stop at the same event.
        """
        if len(self.sealed_at) <= self._blocks_wanted:  # blocks remain to be mined; the list includes genesis
            return NEVER
        if not self.wires.incomplete:  # every node has every block
            return self._last_block_event_at + LOOKAHEAD_MAX_NS
        # Some node lacks a block. Once the wires have nothing queued, it will never get that block.
        return NEVER if self.wires.pending else self.wires.now + LOOKAHEAD_MAX_NS

    def _deliver(self, deliveries: Sequence[tuple[int, int, int, int]], limit: int) -> None:
        """Deliver all blocks due before `limit`, each after the timers and searches that precede it."""
        ids, blocks, epoch = self._ids, self.register.blocks, self._epoch
        timers, searches = self._timers, self._searches
        # If no node occurs twice in this batch, none gets another block before `limit`.
        is_one_per_node = len({node for _, node, _, _ in deliveries}) == len(deliveries)
        for time, node, peer, slot in deliveries:
            if timers.first[0] < time or searches.first[0] < time:
                self._fire_before(time)
            self.now = self._last_block_event_at = time
            self._undisturbed_until = limit if is_one_per_node else 0
            self._handle(node, BlockReceived(epoch + time, ids[peer], blocks[slot], certificate=b""))
            self._undisturbed_until = 0

    def _fire_before(self, limit: int) -> None:
        """Run the timers and searches that end before `limit`, in order."""
        timers, searches = self._timers, self._searches
        while True:
            if searches.first < timers.first:
                time, code = searches.first
                if time >= limit:
                    return
                self._end_search(time, code)
                continue
            time, code = timers.first
            if time >= limit:
                return
            name = timers.pop()
            if name:  # empty if the timer was cancelled or postponed
                self.now = time
                self._record_fired(time, code)
                node = code >> NODE_BITS & NODE_MASK
                self._handle(node, TimerFired(self._epoch + time, name))

    def _record_fired(self, time: int, code: int) -> None:
        self._fired += 1
        self._unhashed.append((time, code))

    def _hash_fired(self) -> None:
        """Hash the batch's timers and searches in order of time; `_fire_now` may have run some out of order."""
        self._unhashed.sort()
        for time, code in self._unhashed:
            self._trace.add(time, code)
        self._unhashed.clear()

    # Engines

    def _handle(self, node: int, event: Event) -> None:
        """Pass an event to an engine and carry out its effects."""
        # A timer that is certain to be this node's next event bypasses the queue, and fires after the other effects.
        imminent: SetTimer | None = None
        self.calls += 1
        for effect in self._engines[node].handle(event):
            if isinstance(effect, SetTimer):
                due = self.now + effect.delay
                if (
                    due < self._undisturbed_until
                    and self._is_next_event(due)
                    and (imminent is None or imminent.name == effect.name)  # only one timer can bypass the queue
                ):
                    imminent = effect
                else:
                    self._timers.set(due, node, effect.name, effect.delay)
            elif isinstance(effect, Adopt):
                register = self.register
                self._chains[node].head = register.blocks[register.slots[effect.block_hash]].header
            elif isinstance(effect, StopSealing):
                self._searches.stop(node)
            elif isinstance(effect, CancelTimer):
                self._timers.cancel(node, effect.name)
                if imminent is not None and imminent.name == effect.name:
                    imminent = None
            elif isinstance(effect, Seal):
                self._start_search(node, effect)
            elif isinstance(effect, Publish):
                self._publish(node, effect)
            else:
                reject_unsupported(effect)
        if imminent is not None:
            self._fire_now(node, imminent)

    def _is_next_event(self, due: int) -> bool:
        """Return whether `due` precedes the queued timers and searches of all nodes."""
        return due < self._timers.first[0] and due < self._searches.first[0]

    def _fire_now(self, node: int, timer: SetTimer) -> None:
        """Advance the clock to an imminent timer and fire it, in place of any queued timer of the same name."""
        timers = self._timers
        timers.cancel(node, timer.name)
        self.now += timer.delay
        self._record_fired(self.now, timers.code(node, timer.name))
        self._handle(node, TimerFired(self._epoch + self.now, timer.name))

    def _start_search(self, node: int, effect: Seal) -> None:
        """Draw when the search ends: exponential, as long as 2**256 / target hashes take."""
        mean_ns = mean_search(search_work(effect.target), self._hash_power[node])
        duration_ns = mean_ns * self._next_draw(node) >> fixed_point.FRACTION_BITS
        self._candidates[node] = effect.header
        self._searches.start(node, min(self.now + 1 + duration_ns, NEVER))  # a search takes at least 1 ns

    def _end_search(self, time: int, code: int) -> None:
        node = code >> NODE_BITS & NODE_MASK
        self.now = self._last_block_event_at = time
        self._record_fired(time, code)
        self._searches.stop(node)
        sealed, slot = self._make_block(time, node)
        slot_on_wires = self.wires.add(time, node)  # only the miner has the block, until its engine publishes it
        if slot != slot_on_wires:
            raise Misuse(
                "two parts of the simulator gave one block different numbers; please report this bug in Raclette"
            )
        if len(self.sealed_at) > self._blocks_wanted:
            self._searches.close()  # stops all mining for good
        self._handle(node, Sealed(self._epoch + time, sealed))

    def _publish(self, node: int, effect: Publish) -> None:
        """Announce the message's block to the node's neighbours. The wires carry no other messages."""
        message = effect.message
        if carries_block(message):
            self.wires.announce(self.now, self.register.slots[message.header.hash], node)
