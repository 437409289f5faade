"""Checker `thin-relay`: a validator that relays to a few peers omits none that needs its copy (REP-11, REP-21).

Repetition repairs each omission within seconds, so no run halts because of one. The rule itself is checked instead.

In a large committee, a validator forwards another validator's *news* along a *ring* of a few peers, which must include
all linked non-validators. While its view timer runs, it must tell the leader of overdue transactions. REP-n are rules
of spec/repetition.md.
"""

from collections.abc import Collection, Iterator

from raclette.node.node import Node
from raclette.sim.checkers.contract import Base
from raclette.sim.host import Host
from raclette.sim.world import World


def _omissions(node: Node, origin: bytes, ring: Collection[bytes]) -> Iterator[str]:
    """Describe each rule that the node breaks by relaying news from `origin` only along this ring."""
    validators, omitted = set(node.engine.validators()), set(node.links).difference(ring)
    if omitted and origin not in validators:
        yield "it relays a non-validator's news to only a few peers"
    if not omitted <= validators:
        yield "its thin relay omits a non-validator"


class ThinRelays(Base):
    """Check of each choice of peers by an honest node."""

    name = "thin-relay"

    def booted(self, world: World, host: Host) -> None:
        """Watch the relay of an honest node that starts."""
        node = host.node
        if not (host.honest and isinstance(node, Node)):
            return
        choose_ring, choose_leaders = node.thin_relay.ring, node.thin_relay.leaders

        def checked_ring(origin: bytes) -> Collection[bytes] | None:
            ring = choose_ring(origin)  # None: all peers
            for problem in () if ring is None else _omissions(node, origin, ring):
                self.report(world, host.index, problem)
            return ring

        def checked_leaders() -> tuple[bytes, ...]:
            leaders, status = choose_leaders(), node.engine.status()
            omitted = set(node.links).difference(leaders)
            if status.get("view_timer") is not None and bytes.fromhex(status["leader"][2:]) in omitted:
                problem = f"it omits the leader of view {status['view']}, which it would give up for a transaction"
                self.report(world, host.index, problem)
            return leaders

        node.thin_relay.ring = checked_ring  # type: ignore[method-assign]
        node.thin_relay.leaders = checked_leaders  # type: ignore[method-assign]
