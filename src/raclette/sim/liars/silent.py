"""The Byzantine node ("liar") `silent`: keeps its links but sends nothing."""

from raclette.node.host import HostEffect, Transmit
from raclette.sim.liars.contract import LiarKind
from raclette.sim.liars.liar import Liar


class Silent(Liar):
    """Liar that drops all outgoing frames."""

    def alter_effects(self, now: int, effects: tuple[HostEffect, ...]) -> tuple[HostEffect, ...]:
        return tuple(effect for effect in effects if not isinstance(effect, Transmit))


# `make("")` creates the honest node inside the liar, on its host's disk.
KIND = LiarKind("silent", "keeps its links but sends nothing", lambda context: Silent(context.make("")))
