"""Byzantine Mysticeti replicas for tests, with hand-made vertices."""

from collections.abc import Callable
from dataclasses import replace
from typing import Any

from worlds import StoryWorld

from raclette.primitives.units import MILLISECOND
from raclette.protocols.kit.finalisation import extra_data
from raclette.protocols.mysticeti.messages import Ref, Vertex


def forge(liar: Any, round: int, like: Vertex, parents: tuple[Ref, ...]) -> Vertex:
    """Return a well-formed vertex signed by the liar's engine."""
    header = replace(like.header, number=round, extra_data=extra_data(liar.node_id, round))
    block = replace(like.block, header=header)
    made: Vertex = liar.codec.sign(Vertex(round, header, parents, False, block=block), liar.signer)
    return made


class Spoilers:
    """Liars whose vertices arrive first and omit the round's first leader: a quorum with them has one vote less.

    Other vertices take `distance_ms`, by sender, receiver and round. A liar's own is held back for `held_ms`, by round
    and receiver.
    """

    def __init__(
        self,
        world: StoryWorld,
        distance_ms: Callable[[int, int, int], int] = lambda sender, receiver, round: 10,
        held_ms: Callable[[int, int], int] = lambda round, receiver: 0,
    ) -> None:
        self.world = world
        self.held_ms = held_ms
        # round -> author -> its vertex.
        self.heard: dict[int, dict[int, Ref]] = {}

        def on_link(sender: Any, receiver: Any, message: Any) -> bool:
            far = isinstance(message, Vertex) and receiver.honest
            ms = distance_ms(sender.place, receiver.place, message.round) if far else 1
            world.delay = (ms, ms)
            return not sender.honest

        world.drops, world.overhear = on_link, self.overhear

    def overhear(self, replica: Any, message: Any) -> None:
        """Record vertices; the first liar listens for all."""
        if isinstance(message, Vertex) and replica.number == min(self.world.liars):
            refs = self.heard.setdefault(message.round, {})
            ref = replica.engine._ref(message)
            refs[ref.author] = ref
            self.speak(message, message.round)
            if len(refs) == len(self.world.ids):
                self.speak(message, message.round + 1)

    def speak(self, like: Vertex, round: int) -> None:
        """Send one vertex per liar and round, once a quorum of the previous round is known."""
        world, below = self.world, self.heard.get(round - 1, {})
        quorum = len(world.replicas)
        chosen = {author: below[author] for author in sorted(below) if author != (round - 1) % len(world.ids)}
        chosen = chosen if len(chosen) >= quorum else below
        said = self.heard.setdefault(round, {})
        if not world.liars.isdisjoint(said) or (round > 1 and len(chosen) < quorum):
            return
        for liar in sorted(world.liars):
            mine = forge(world[liar].engine, round, like, tuple(chosen.values()))
            said[liar] = world[liar].engine._ref(mine)
            for receiver in world.replicas:
                delay = 1 + self.held_ms(round, receiver.place)
                world.at(delay * MILLISECOND, world.arrival(world[liar], receiver, mine))


class Hiders:
    """The world's liars, each with the same plan: in every second round it shows its vertex to no replica. Its next one
    refers to that, and goes to all replicas but one; then that one gets both, and refers to them.

    Nothing in these vertices is false. `play` is False for liars that are silent.
    """

    def __init__(self, world: StoryWorld, *, play: bool = True) -> None:
        self.world = world
        self.hidden: dict[int, Vertex | None] = dict.fromkeys(sorted(world.liars))
        self.last = 0
        world.drops = lambda sender, receiver, message: not sender.honest
        if play:
            self.look()

    def look(self) -> None:
        """Speak in the first round after the last that all honest replicas have spoken in."""
        world = self.world
        honest = {replica.number for replica in world.replicas}
        graph = max((replica.engine for replica in world.replicas), key=lambda engine: engine.quorum_round).graph
        below = max((round for round in graph.rounds if honest <= graph.authors(round).keys()), default=0)
        if below > max(1, self.last):
            self.last = below
            refs = tuple(graph.authors(below)[author][0] for author in sorted(honest))
            for liar in self.hidden:
                self.speak(liar, below + 1, graph.vertices[refs[0].digest], refs)
        world.at(MILLISECOND // 2, self.look)

    def speak(self, liar: int, round: int, like: Vertex, below: tuple[Ref, ...]) -> None:
        """Hide a vertex, or show the one that stands on it."""
        world, hidden = self.world, self.hidden[liar]
        engine = world[liar].engine
        if hidden is None:
            self.hidden[liar] = forge(engine, round, like, below)
            return
        self.hidden[liar] = None
        shown = forge(engine, round, like, (*below, engine._ref(hidden)))
        # Another victim each time, and another one for each liar.
        victim = world.replicas[(round // 2 + liar) % len(world.replicas)]
        for replica in world.replicas:
            if replica is not victim:
                world.at(MILLISECOND // 10, world.arrival(world[liar], replica, shown))
        world.at(1 * MILLISECOND, world.arrival(world[liar], victim, hidden))
        world.at(2 * MILLISECOND, world.arrival(world[liar], victim, shown))


def payment_ms(world: StoryWorld, seconds: int) -> list[int]:
    """Pay again and again for a while; how long each payment took, in order of duration."""
    took: list[int] = []
    while world.elapsed_ms < seconds * 1_000:
        payment, begun = b"payment %d" % len(took), world.now
        world.submit(payment)
        world.run_until(lambda payment=payment: world.included_everywhere([payment]), ms=600_000)
        took.append((world.now - begun) // MILLISECOND)
        world.run_for(20)
    return sorted(took)
