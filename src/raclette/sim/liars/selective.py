"""The Byzantine node `selective`: sends nothing to some peers, so that nodes disagree about whether it is alive."""

from collections.abc import Collection

from raclette.node.host import HostedNode, HostEffect, Transmit
from raclette.sim.liars.contract import LiarContext, LiarKind
from raclette.sim.liars.liar import Liar


class SelectiveSilence(Liar):
    """Wrapper of an honest node that removes the `shunned` node ids from the receivers of all its frames."""

    def __init__(self, inner: HostedNode, shunned: Collection[bytes]) -> None:
        super().__init__(inner)
        self.shunned = frozenset(shunned)

    def alter_effects(self, now: int, effects: tuple[HostEffect, ...]) -> tuple[HostEffect, ...]:
        return tuple(self._shun(effect) if isinstance(effect, Transmit) else effect for effect in effects)

    def _shun(self, effect: Transmit) -> Transmit:
        return effect._replace(peers=tuple(peer for peer in effect.peers if peer not in self.shunned))


def _make(context: LiarContext) -> HostedNode:
    """Wrap an honest node on its host's disk (""). Shun at least one peer and, if there are several, not all."""
    peers = context.peers
    return SelectiveSilence(
        context.make(""), context.random.sample(peers, 1 + context.random.below(max(1, len(peers) - 1)))
    )


KIND = LiarKind("selective", "sends nothing to a random subset of its peers", _make)
