"""The liar `selective`: sends nothing to some peers, so that nodes disagree about whether it is alive."""

from collections.abc import Collection

from raclette.node.host import HostedNode, HostEffect, Transmit
from raclette.sim.liars.contract import LiarContext, LiarKind
from raclette.sim.liars.liar import Liar


class SelectiveSilence(Liar):
    """Liar that sends nothing to `shunned` (node ids)."""

    def __init__(self, inner: HostedNode, shunned: Collection[bytes]) -> None:
        super().__init__(inner)
        self.shunned = frozenset(shunned)

    def twist(self, now: int, effects: tuple[HostEffect, ...]) -> tuple[HostEffect, ...]:
        return tuple(self._shun(effect) if isinstance(effect, Transmit) else effect for effect in effects)

    def _shun(self, effect: Transmit) -> Transmit:
        return effect._replace(peers=tuple(peer for peer in effect.peers if peer not in self.shunned))


def _make(context: LiarContext) -> HostedNode:
    peers = context.peers
    return SelectiveSilence(
        context.make(""), context.random.sample(peers, 1 + context.random.below(max(1, len(peers) - 1)))
    )


KIND = LiarKind("selective", "sends nothing to a random subset of its peers", _make)
