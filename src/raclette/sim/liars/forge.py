"""The liar `forge`: sends false, stale and stolen certificates, votes in other nodes' names and unjustified new views.

It also repeats other nodes' messages with a signature bit flipped, and selects the proofs in its own: a VIEW-CHANGE
that hides a prepared block, a NEW-VIEW from the least informative VIEW-CHANGEs. Frames that gates reject are sent
rarely and to one peer at a time, because the first one ends the connection.
"""

from collections import deque
from collections.abc import Sequence

from raclette.node.host import Delivered, HostedNode, HostEffect, Lane, NodeEvent, Transmit
from raclette.node.node import Node
from raclette.node.wire import ConsensusMessage
from raclette.primitives.randomness import Random
from raclette.primitives.units import MILLISECOND
from raclette.sim.liars.busy import Busy
from raclette.sim.liars.contract import LiarKind, Parameter, Scene
from raclette.sim.liars.forging import Forger, has_forger, make_forger
from raclette.sim.liars.forging.craft import REMEMBERED_MAX, misspelt


class Forge(Busy):
    """Liar that forges a message every `every_ms` milliseconds; `told` counts them by name."""

    def __init__(self, inner: HostedNode, forger: Forger, scene: Scene) -> None:
        super().__init__(inner, "forge", scene.parameters["every_ms"] * MILLISECOND)
        self.forger = forger
        self.told: dict[str, int] = {}
        self._random: Random = scene.random
        self._peers = scene.peers
        self._refused = scene.parameters["refused_percent"]
        # What others have signed, the latest last.
        self._heard: deque[ConsensusMessage] = deque(maxlen=REMEMBERED_MAX)

    def handle(self, event: NodeEvent) -> tuple[HostEffect, ...]:
        if isinstance(event, Delivered):
            self.forger.hear(event)
            said = event.parcel.content
            if isinstance(said, ConsensusMessage) and said.message.claims():
                self._heard.append(said)
        return super().handle(event)

    def twist(self, now: int, effects: tuple[HostEffect, ...]) -> tuple[HostEffect, ...]:
        return tuple(self._chosen(effect) if isinstance(effect, Transmit) else effect for effect in effects)

    def _chosen(self, effect: Transmit) -> Transmit:
        message = self.forger.open(effect.frame)
        twisted = None if message is None else self.forger.twist(message, self._random)
        return effect if twisted is None else self.forger.wrap(effect.peers, twisted)

    def act(self, now: int) -> Sequence[HostEffect]:
        random = self._random
        refused = random.chance(self._refused, 100)
        if refused and self._heard and isinstance(self.inner, Node) and random.chance(1, 4):
            forged = misspelt(self.inner, random.choice(self._heard), random)
        else:
            forged = self.forger.forge(random, refused=refused)
        if forged is None:
            return ()
        self.told[forged.what] = self.told.get(forged.what, 0) + 1
        alone = forged.refused or random.chance(1, 3)
        peers = (random.choice(self._peers),) if alone else tuple(self._peers)
        return (Transmit(peers, Lane.CONSENSUS, forged.frame, forged.kind),)


def _make(scene: Scene) -> HostedNode:
    inner = scene.make("")
    return Forge(inner, make_forger(scene.protocol, inner), scene)


KIND = LiarKind(
    "forge",
    "shows false, stale and stolen certificates, and votes in others' names",
    _make,
    suits=has_forger,
    parameters={
        "every_ms": Parameter(150, 1, 60_000, "how often it does, in milliseconds"),
        "refused_percent": Parameter(6, 0, 100, "percentage of forgeries that honest gates reject"),
    },
)
