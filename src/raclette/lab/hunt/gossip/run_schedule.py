"""Execution of a gossip schedule: every honest machine must get every item in bounded time, without sync."""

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
from raclette.lab.hunt.gossip.schedule import ITEMS_MAX, LASTING_MS, Break, GossipSchedule
from raclette.lab.hunt.outcome import Breach, Outcome
from raclette.lab.hunt.tactic import Sink
from raclette.primitives.hashing import sha256
from raclette.primitives.randomness import Random
from raclette.primitives.units import MILLISECOND
from raclette.sim.log import Entry

_STREAM = 129
_HEARD: Mapping[Verb, Callable[..., Event]] = {Verb.IHAVE: GotIHave, Verb.GRAFT: GotGraft, Verb.PRUNE: GotPrune}
LATENCY_NS = (MILLISECOND, 40 * MILLISECOND)
# Round trips and batches, beside the delays that the machine's own limits allow.
SLACK_NS = 300 * MILLISECOND
# Open announcements of one peer in a run with flooders.
SHARE = 3 * ITEMS_MAX


class Mesh:
    """Fully connected gossip machines. `had[node]` maps each item to the time at which the node got it."""

    def __init__(self, schedule: GossipSchedule, sink: Sink | None) -> None:
        self.schedule, self.topic = schedule, Topic(schedule.topic)
        self.now = 0
        self.happened: Counter[str] = Counter()
        self.names = [sha256(b"gossip %d" % node) for node in range(schedule.nodes)]
        self.had: list[dict[bytes, int]] = [{} for _ in self.names]
        limits = GossipLimits()
        self.limits = replace(limits.topics[self.topic], waste_max=schedule.waste, seen_max=4 * schedule.items)
        limits = GossipLimits(topics={self.topic: self.limits})
        self._flooders = [sha256(b"flooder %d" % number) for number in range(schedule.flooders)]
        if self._flooders:
            # Small tables, which the flooders can fill; an equal part of one still holds all items.
            links = schedule.nodes + schedule.flooders
            limits = replace(limits, missing_max=links * ITEMS_MAX, missing_peer_max=SHARE, missing_peer_min=ITEMS_MAX)
        self._machines = [Gossip(name, limits) for name in self.names]
        self._sink = sink
        self._random = Random(schedule.seed, _STREAM)
        self._index = {name: node for node, name in enumerate(self.names)}
        # How often each link came up or broke: what was sent in between is lost. Odd while it is up.
        self._sessions: Counter[frozenset[int]] = Counter()
        # How many breaks keep a link down.
        self._broken: Counter[frozenset[int]] = Counter()
        self._timers: Counter[tuple[int, str]] = Counter()
        self._events: list[tuple[int, int, Callable[[], None]]] = []
        self._count = 0
        for a in range(schedule.nodes):
            for b in range(a):
                self._connect(frozenset((a, b)))
        for node in schedule.honest:
            for flooder in self._flooders:
                self._tell(node, PeerUp(0, flooder))

    def later(self, delay: int, action: Callable[[], None]) -> None:
        """Schedule an action in `delay` ns."""
        self._count += 1
        heappush(self._events, (self.now + delay, self._count, action))

    def run_until(self, time: int) -> None:
        """Run all events up to `time`."""
        while self._events and self._events[0][0] <= time:
            self.now, _, action = heappop(self._events)
            action()
        self.now = time

    def publish(self, node: int, item: bytes) -> None:
        """Publish a client's item at this machine."""
        self.had[node][item] = self.now
        self._tell(node, Publish(self.now, self.topic, (item,)))

    def flood(self, real: tuple[bytes, ...]) -> None:
        """Let the flooders announce the `real` items and invented ones, now and in each later period."""
        self.later(self.schedule.flood_ms * MILLISECOND, partial(self.flood, real))
        self.happened["floods"] += 1
        for flooder in self._flooders:
            ids = (*real, *(flooder + bytes([number]) for number in range(SHARE)))
            for node in self.schedule.honest:
                self._tell(node, GotIHave(self.now, flooder, self.topic, ids))

    def seen_after_surplus(self, node: int) -> int:
        """Publish more items than a machine may remember, without sending any; return how many it remembers."""
        machine, surplus = self._machines[node], range(2 * self.limits.seen_max)
        machine.handle(Publish(self.now, self.topic, tuple(number.to_bytes(32) for number in surplus)))
        return machine.stats()[self.topic.name.lower()]["seen"]

    # Links

    def _connect(self, link: frozenset[int]) -> None:
        self._sessions[link] += 1
        a, b = sorted(link)
        for node, peer in ((a, b), (b, a)):
            self._tell(node, PeerUp(self.now, self.names[peer]))
            self._tell(node, Offer(self.now, self.names[peer], self.topic, tuple(self.had[node])))

    def cut(self, one: Break) -> None:
        """Break a link now, and schedule its repair."""
        link = frozenset((one.a, one.b))
        self._broken[link] += 1
        self.later(one.lasting * MILLISECOND, partial(self._mend, link))
        if self._sessions[link] % 2:
            self._sessions[link] += 1
            self.happened["broken-links"] += 1
            for node, peer in ((one.a, one.b), (one.b, one.a)):
                self._tell(node, PeerDown(self.now, self.names[peer]))

    def _mend(self, link: frozenset[int]) -> None:
        self._broken[link] -= 1
        if not self._broken[link]:
            self._connect(link)

    # Machines

    def _tell(self, node: int, event: Event) -> None:
        for effect in self._machines[node].handle(event):
            self._carry_out(node, effect)

    def _carry_out(self, node: int, effect: Effect) -> None:
        match effect:
            case Deliver(peer, topic, ids):
                self.had[node] |= dict.fromkeys(ids, self.now)
                self._tell(node, Publish(self.now, topic, ids, peer))
            case SendItems(peers, topic, ids):
                held = tuple(item for item in ids if item in self.had[node])
                heard: Callable[..., Event] = GotIHave if node in self.schedule.lies else GotItems
                self._send(node, peers, heard(0, self.names[node], topic, held))
            case SendControl(peers, verb, topic, ids):
                self.happened[verb.name.lower()] += 1
                self._send(node, peers, _HEARD[verb](0, self.names[node], topic, ids))
            case _:
                self._timers[node, effect.name] += 1
                self.later(effect.delay, partial(self._fire, node, effect.name, self._timers[node, effect.name]))

    def _fire(self, node: int, name: str, number: int) -> None:
        if self._timers[node, name] == number:
            self._tell(node, TimerFired(self.now, name))

    def _send(self, node: int, peers: tuple[bytes, ...], event: Event) -> None:
        for peer in [self._index[name] for name in peers if name in self._index]:
            link = frozenset((node, peer))
            arrive = partial(self._arrive, link, self._sessions[link], peer, event)
            self.later(self._random.between(*LATENCY_NS), arrive)

    def _arrive(self, link: frozenset[int], session: int, node: int, event: Event) -> None:
        if self._sessions[link] != session:
            return
        if self._sink is not None:
            (peer,) = link - {node}
            self._sink(Entry(self.now, node, type(event).__name__, {"from": peer}))
        self._tell(node, event._replace(now=self.now))


def play(schedule: GossipSchedule, tactic: str, sink: Sink | None = None) -> Outcome:
    """Run the schedule. The deadline for an item allows a request to each silent peer, and log2 of the flooders."""
    mesh, random = Mesh(schedule, sink), Random(schedule.seed, _STREAM + 1)
    for one in schedule.breaks:
        mesh.later(one.at * MILLISECOND, partial(mesh.cut, one))
    items = [sha256(b"item %d" % number) for number in range(schedule.items)]
    for item in items:
        node, at = random.choice(schedule.honest), random.below(LASTING_MS) * MILLISECOND
        mesh.later(at, partial(mesh.publish, node, item))
    if schedule.flooders:
        mesh.flood(tuple(items) if schedule.echo else ())
    limits = mesh.limits
    rounds = schedule.silent + 1 + (schedule.flooders.bit_length() + 1) * schedule.echo
    patience = limits.ihave_delay + limits.missing_delay + rounds * limits.graft_delay + SLACK_NS
    mesh.run_until(LASTING_MS * MILLISECOND + patience)
    breaches = []
    for node in schedule.honest:
        lacking = [number for number, item in enumerate(items) if item not in mesh.had[node]]
        if lacking:
            detail = f"it lacks item {lacking[0]}, {patience // MILLISECOND} ms after all links are whole"
            breaches.append(Breach("gossip", detail, mesh.now, node))
    node = schedule.honest[0]
    if (seen := mesh.seen_after_surplus(node)) > limits.seen_max:
        breaches.append(Breach("memory", f"gossip remembers {seen} ids, at most {limits.seen_max}", mesh.now, node))
    digest = sha256(repr([sorted(had.items()) for had in mesh.had]).encode()).hex()[:16]
    return Outcome(schedule.seed, tactic, tuple(breaches[:1]), dict(sorted(mesh.happened.items())), digest)
