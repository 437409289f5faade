"""Schedule of the tactic `gossip`: published items, withholding peers, flooders and link failures.

A *schedule* is the input of one seed's randomised test, which `run_schedule` plays. A *machine* is one node's gossip
state machine (Plumtree). A failing schedule is shrunk by removing `breaks` and through `simpler`.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace

from raclette.gossip import Topic
from raclette.lab.hunt.tactic import Schedule
from raclette.primitives.errors import ConfigError
from raclette.primitives.randomness import Random

# Ids of independent random streams of a seed.
_STREAM, _STREAM_FLOODERS = 128, 142
# All items are published and all links repaired by this time.
ACTIVE_PERIOD_MS = 6_000
ITEMS_MAX, BREAKS_MAX, FLOODERS_MAX = 60, 24, 12


@dataclass(frozen=True, slots=True)
class Break:
    """Failure of the link between `a` and `b` from `at` for `lasting` ms; messages in flight are lost."""

    at: int
    a: int
    b: int
    lasting: int


@dataclass(frozen=True)
class GossipSchedule(Schedule):
    """A full mesh of `nodes` machines, of which the last `silent` announce items but never send them.

    The others publish `items` items. A peer is pruned (told to send only announcements) when its duplicates exceed its
    new items by `waste`.

    `flooders` counts further peers, which only announce. Every `flood_ms`, each sends all honest machines as many
    invented ids as they track for one peer, and with `echo` also the real ids, even before these are published.
    """

    protocol: str
    seed: int
    nodes: int = 4
    silent: int = 0
    items: int = 1
    topic: int = int(Topic.TRANSACTIONS)
    waste: int = 1
    breaks: tuple[Break, ...] = ()
    flooders: int = 0
    flood_ms: int = 1_000
    echo: bool = False
    parts_field = "breaks"

    @property
    def places(self) -> int:
        """The number of nodes in the run's diagram."""
        return self.nodes

    @property
    def honest(self) -> range:
        """Machines that send what they announce."""
        return range(self.nodes - self.silent)

    @property
    def lies(self) -> Mapping[int, str]:
        """The Byzantine machines by index, each with the name of its behaviour."""
        return dict.fromkeys(range(self.nodes - self.silent, self.nodes), "withhold")

    def simpler(self) -> Iterator[GossipSchedule]:
        if self.items > 1:
            yield replace(self, items=self.items // 2)
        if self.silent:
            yield replace(self, nodes=self.nodes - 1, silent=self.silent - 1)
        if self.flooders:
            yield replace(self, flooders=self.flooders - 1)
        if self.echo:
            yield replace(self, echo=False)

    def describe(self) -> list[str]:
        summary = f"{self.nodes} gossip machines, {self.silent} of which only announce; {self.items} items"
        if self.flooders:
            summary += (
                f"; {self.flooders} flooders announce {'all and ' * self.echo}invented ids every {self.flood_ms} ms"
            )
        return [
            summary,
            *(f"{cut.at:>6} ms  n{cut.a:02d} - n{cut.b:02d} broken for {cut.lasting} ms" for cut in self.breaks),
        ]

    def check(self, path: str) -> None:
        if not 0 <= self.silent <= self.nodes - 2:
            raise ConfigError(f"{path}.silent: {self.silent}; accepted are 0 to {self.nodes - 2}")
        if not 0 <= self.flooders <= FLOODERS_MAX:
            raise ConfigError(f"{path}.flooders: {self.flooders}; accepted are 0 to {FLOODERS_MAX}")
        if self.flood_ms < 1:
            raise ConfigError(f"{path}.flood_ms: {self.flood_ms}; accepted are 1 and more")
        if any(not 0 <= node < self.nodes for cut in self.breaks for node in (cut.a, cut.b)):
            raise ConfigError(f"{path}.breaks: a link names an unknown node; use nodes 0 to {self.nodes - 1}")


def draw_gossip(protocol: str, seed: int) -> GossipSchedule:
    """Draw the schedule of this seed."""
    random = Random(seed, _STREAM)
    nodes = random.between(3, 7)
    breaks = []
    for _ in range(random.below(BREAKS_MAX + 1)):
        a, b = random.sample(range(nodes), 2)
        lasting = random.between(1, 400)
        breaks.append(Break(random.below(ACTIVE_PERIOD_MS - lasting), a, b, lasting))
    schedule = GossipSchedule(
        protocol,
        seed,
        nodes=nodes,
        silent=random.below(nodes - 1),
        items=random.between(1, ITEMS_MAX),
        topic=random.choice(tuple(map(int, Topic))),
        waste=random.choice((1, 1, 4, 32)),
        breaks=tuple(breaks),
    )
    random = Random(seed, _STREAM_FLOODERS)
    if random.chance(1, 2):
        return schedule
    flooders, flood_ms = random.between(4, FLOODERS_MAX), random.between(300, 1_400)
    return replace(schedule, flooders=flooders, flood_ms=flood_ms, echo=random.chance(1, 2))
