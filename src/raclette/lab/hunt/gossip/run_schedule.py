"""Execution of a gossip schedule: every honest machine must get every item in bounded time, without sync.

In a whole node, block sync could hide an item (transaction or block) that gossip has lost. This discrete-event
simulation thus runs only the nodes' Plumtree state machines (*machines*). A machine pushes items to some peers, and
announces them to the others (IHAVE). A peer requests a missing item by GRAFT, and stops the pushes by PRUNE.

`play` publishes items and breaks links during `ACTIVE_PERIOD_MS`, waits for a grace period, and checks the result.
`Mesh` is the network: it passes events to the machines and carries out the effects that they return. It also plays two
kinds of attackers:

- A *silent* node (`schedule.lies`) has an ordinary machine, but the mesh turns the items that it sends into IHAVEs.
- A *flooder* has no machine. It announces invented ids to crowd out real ones, and answers nothing.

Items are represented by their ids, and nodes by index. Times are nanoseconds here, and milliseconds in the schedule.
"""

from collections import Counter
from collections.abc import Callable, Mapping
from dataclasses import replace
from functools import partial
from heapq import heappop, heappush

from raclette.gossip import Gossip, Topic, Verb
from raclette.gossip.events import (
    Deliver,
    Effect,
    Event,
    GotGraft,
    GotIHave,
    GotItems,
    GotPrune,
    Offer,
    PeerDown,
    PeerUp,
    Publish,
    SendControl,
    SendItems,
    TimerFired,
)
from raclette.gossip.limits import GossipLimits
from raclette.lab.hunt.gossip.schedule import ACTIVE_PERIOD_MS, ITEMS_MAX, Break, GossipSchedule
from raclette.lab.hunt.outcome import Breach, Outcome
from raclette.lab.hunt.tactic import Sink
from raclette.primitives.hashing import sha256
from raclette.primitives.randomness import Random
from raclette.primitives.units import MILLISECOND
from raclette.sim.log import Entry

_STREAM = 129  # selects a seed's random sequence for latencies; the next one is for publications
_EVENT_OF_VERB: Mapping[Verb, Callable[..., Event]] = {Verb.IHAVE: GotIHave, Verb.GRAFT: GotGraft, Verb.PRUNE: GotPrune}
LATENCY_NS = (MILLISECOND, 40 * MILLISECOND)  # the least and the greatest delay of a message
# Time that the deadline allows for round trips and batching, besides the delays of the machine's own limits.
SLACK_NS = 300 * MILLISECOND
# In a run with flooders, the most announced but missing items that a machine tracks for one peer.
MISSING_PER_PEER = 3 * ITEMS_MAX


class Mesh:
    """Fully connected gossip machines. `received_at[node]` maps each item to the time at which the node got it.

    `happened` counts events for the coverage report, and `sink` gets a log entry for each delivered message.
    """

    def __init__(self, schedule: GossipSchedule, sink: Sink | None) -> None:
        self.schedule, self.topic = schedule, Topic(schedule.topic)
        self.now = 0
        self.happened: Counter[str] = Counter()
        self.node_ids = [sha256(b"gossip %d" % node) for node in range(schedule.nodes)]
        self.received_at: list[dict[bytes, int]] = [{} for _ in self.node_ids]
        # A run tests one topic (kind of item). `self.limits` is that topic's part of `machine_limits`. A peer is pruned
        # when its duplicates exceed its new items by `waste_max`. A machine remembers at least `seen_max` / 2 ids to
        # detect duplicates, so it forgets no real item, and the limit is still cheap to overflow.
        topic_defaults = GossipLimits().topics[self.topic]
        self.limits = replace(topic_defaults, waste_max=schedule.waste, seen_max=4 * schedule.items)
        machine_limits = GossipLimits(topics={self.topic: self.limits})
        self._flooders = [sha256(b"flooder %d" % number) for number in range(schedule.flooders)]
        if self._flooders:
            # Make the table of announced but missing items small enough to flood. A peer's equal share of it still
            # holds all real items (at most ITEMS_MAX), as does the least quota of a peer that fails to deliver.
            participants = schedule.nodes + schedule.flooders
            machine_limits = replace(
                machine_limits,
                missing_max=participants * ITEMS_MAX,
                missing_peer_max=MISSING_PER_PEER,
                missing_peer_min=ITEMS_MAX,
            )
        self._machines = [Gossip(node_id, machine_limits) for node_id in self.node_ids]
        self._sink = sink
        self._random = Random(schedule.seed, _STREAM)
        self._node_of_id = {node_id: node for node, node_id in enumerate(self.node_ids)}
        # How often each link came up or broke; odd while it is up. A message is lost if this changes in flight.
        self._link_changes: Counter[frozenset[int]] = Counter()
        # How many breaks keep a link down; they may overlap.
        self._active_breaks: Counter[frozenset[int]] = Counter()
        # How often each (node, timer name) was set. Only the latest setting fires.
        self._timer_generations: Counter[tuple[int, str]] = Counter()
        # A heap of (due time, sequence number, action). The number keeps simultaneous actions in order.
        self._events: list[tuple[int, int, Callable[[], None]]] = []
        self._sequence = 0
        for a in range(schedule.nodes):
            for b in range(a):
                self._connect(frozenset((a, b)))
        for node in schedule.honest:
            for flooder in self._flooders:
                self._handle(node, PeerUp(0, flooder))

    def later(self, delay: int, action: Callable[[], None]) -> None:
        """Schedule an action in `delay` ns."""
        self._sequence += 1
        heappush(self._events, (self.now + delay, self._sequence, action))

    def run_until(self, time: int) -> None:
        """Run all events up to `time`."""
        while self._events and self._events[0][0] <= time:
            self.now, _, action = heappop(self._events)
            action()
        self.now = time

    def publish(self, node: int, item: bytes) -> None:
        """Publish a client's item at this machine."""
        self.received_at[node][item] = self.now
        self._handle(node, Publish(self.now, self.topic, (item,)))

    def flood(self, real_ids: tuple[bytes, ...]) -> None:
        """Let the flooders announce `real_ids` and invented ones, now and again every `flood_ms`."""
        self.later(self.schedule.flood_ms * MILLISECOND, partial(self.flood, real_ids))
        self.happened["floods"] += 1
        for flooder in self._flooders:
            ids = (*real_ids, *(flooder + bytes([number]) for number in range(MISSING_PER_PEER)))
            for node in self.schedule.honest:
                self._handle(node, GotIHave(self.now, flooder, self.topic, ids))

    def count_remembered_after_overflow(self, node: int) -> int:
        """Publish more items than a machine may remember, without sending any; return how many it remembers."""
        machine = self._machines[node]
        surplus = range(2 * self.limits.seen_max)
        machine.handle(Publish(self.now, self.topic, tuple(number.to_bytes(32) for number in surplus)))
        return machine.stats()[self.topic.name.lower()]["seen"]

    # Links

    def _connect(self, link: frozenset[int]) -> None:
        """Bring a link up; each end announces all its items to the other."""
        self._link_changes[link] += 1
        a, b = sorted(link)
        for node, peer in ((a, b), (b, a)):
            self._handle(node, PeerUp(self.now, self.node_ids[peer]))
            self._handle(node, Offer(self.now, self.node_ids[peer], self.topic, tuple(self.received_at[node])))

    def cut(self, link_failure: Break) -> None:
        """Break a link now, and schedule its repair."""
        link = frozenset((link_failure.a, link_failure.b))
        self._active_breaks[link] += 1
        self.later(link_failure.lasting * MILLISECOND, partial(self._repair, link))
        if self._link_changes[link] % 2:  # it is up
            self._link_changes[link] += 1
            self.happened["broken-links"] += 1
            for node, peer in ((link_failure.a, link_failure.b), (link_failure.b, link_failure.a)):
                self._handle(node, PeerDown(self.now, self.node_ids[peer]))

    def _repair(self, link: frozenset[int]) -> None:
        self._active_breaks[link] -= 1
        if not self._active_breaks[link]:
            self._connect(link)

    # Machines

    def _handle(self, node: int, event: Event) -> None:
        for effect in self._machines[node].handle(event):
            self._carry_out(node, effect)

    def _carry_out(self, node: int, effect: Effect) -> None:
        """Do what the machine's node would. A message travels as the receiver's event, with 0 as a stand-in time."""
        match effect:
            case Deliver(peer, topic, ids):
                self.received_at[node] |= dict.fromkeys(ids, self.now)
                # A machine forwards new items only when its node has validated and published them. Here all are valid.
                self._handle(node, Publish(self.now, topic, ids, peer))
            case SendItems(peers, topic, ids):
                held = tuple(item for item in ids if item in self.received_at[node])
                is_silent = node in self.schedule.lies
                event_type: Callable[..., Event] = GotIHave if is_silent else GotItems
                self._send(node, peers, event_type(0, self.node_ids[node], topic, held))
            case SendControl(peers, verb, topic, ids):
                self.happened[verb.name.lower()] += 1
                self._send(node, peers, _EVENT_OF_VERB[verb](0, self.node_ids[node], topic, ids))
            case _:  # set a timer
                self._timer_generations[node, effect.name] += 1
                generation = self._timer_generations[node, effect.name]
                self.later(effect.delay, partial(self._fire, node, effect.name, generation))

    def _fire(self, node: int, name: str, generation: int) -> None:
        if self._timer_generations[node, name] == generation:
            self._handle(node, TimerFired(self.now, name))

    def _send(self, node: int, peers: tuple[bytes, ...], event: Event) -> None:
        """Deliver the event to each peer but the flooders after a random delay. `_arrive` fills in its time."""
        for peer in [self._node_of_id[node_id] for node_id in peers if node_id in self._node_of_id]:
            link = frozenset((node, peer))
            arrive = partial(self._arrive, link, self._link_changes[link], peer, event)
            self.later(self._random.between(*LATENCY_NS), arrive)

    def _arrive(self, link: frozenset[int], changes_at_send: int, node: int, event: Event) -> None:
        if self._link_changes[link] != changes_at_send:
            return
        if self._sink is not None:
            (peer,) = link - {node}
            self._sink(Entry(self.now, node, type(event).__name__, {"from": peer}))
        self._handle(node, event._replace(now=self.now))


def play(schedule: GossipSchedule, tactic: str, sink: Sink | None = None) -> Outcome:
    """Run the schedule, and report the first violation: a missing item, or too many remembered ids.

    `tactic` is the name of the kind of test, and only labels the outcome.
    """
    mesh, random = Mesh(schedule, sink), Random(schedule.seed, _STREAM + 1)
    for link_break in schedule.breaks:
        mesh.later(link_break.at * MILLISECOND, partial(mesh.cut, link_break))
    items = [sha256(b"item %d" % number) for number in range(schedule.items)]
    for item in items:
        node = random.choice(schedule.honest)
        at = random.below(ACTIVE_PERIOD_MS) * MILLISECOND
        mesh.later(at, partial(mesh.publish, node, item))
    if schedule.flooders:
        mesh.flood(tuple(items) if schedule.echo else ())
    limits = mesh.limits
    # An item is announced within `ihave_delay`, and first requested `missing_delay` later. Each round of requests takes
    # `graft_delay`. At worst, every silent peer is asked before an honest one.
    rounds = schedule.silent + 1
    if schedule.echo:  # flooders announce real items too, which may cost about log2(flooders) further rounds
        rounds += schedule.flooders.bit_length() + 1
    grace_ns = limits.ihave_delay + limits.missing_delay + rounds * limits.graft_delay + SLACK_NS
    mesh.run_until(ACTIVE_PERIOD_MS * MILLISECOND + grace_ns)
    breaches = []
    for node in schedule.honest:
        lacking = [number for number, item in enumerate(items) if item not in mesh.received_at[node]]
        if lacking:
            detail = f"it lacks item {lacking[0]}, {grace_ns // MILLISECOND} ms after all links are whole"
            breaches.append(Breach("gossip", detail, mesh.now, node))
    node = schedule.honest[0]  # all machines have the same limits, so one stands for all
    if (seen := mesh.count_remembered_after_overflow(node)) > limits.seen_max:
        breaches.append(Breach("memory", f"gossip remembers {seen} ids, at most {limits.seen_max}", mesh.now, node))
    # A fingerprint of the run, which a replay must reproduce.
    digest = sha256(repr([sorted(received_at.items()) for received_at in mesh.received_at]).encode()).hex()[:16]
    return Outcome(schedule.seed, tactic, tuple(breaches[:1]), dict(sorted(mesh.happened.items())), digest)
