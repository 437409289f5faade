"""The liar `withhold-votes`: proposes normally but does not vote, so that quorums are minimal."""

from collections.abc import Collection

from raclette.node.host import HostedNode, HostEffect, Transmit
from raclette.sim.liars.contract import LiarContext, LiarKind, Parameter
from raclette.sim.liars.frames import can_forge, make_frames
from raclette.sim.liars.liar import Liar


class WithholdVotes(Liar):
    """Liar that sends no message of the `kinds`."""

    def __init__(self, inner: HostedNode, kinds: Collection[str]) -> None:
        super().__init__(inner)
        self.kinds = frozenset(kinds)

    def twist(self, now: int, effects: tuple[HostEffect, ...]) -> tuple[HostEffect, ...]:
        return tuple(effect for effect in effects if not (isinstance(effect, Transmit) and effect.kind in self.kinds))


def _make(context: LiarContext) -> HostedNode:
    frames = make_frames(context)
    votes, phase = frames.adversary.votes, context.parameters["phase"]
    return WithholdVotes(frames.node, votes if phase == 0 or not votes else (votes[(phase - 1) % len(votes)],))


KIND = LiarKind(
    "withhold-votes",
    "proposes and does not vote",
    _make,
    suits=can_forge,
    parameters={"phase": Parameter(0, 0, 8, "which of the protocol's votes it withholds, from 1 on; 0: all")},
)
