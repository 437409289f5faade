"""Checker `thin-relay`: a validator that relays to a few peers omits none that needs its copy (REP-10, REP-11).

Repetition repairs each omission within seconds, so no run halts because of one. The rule itself is checked instead.

In a large committee, a validator forwards *news* (a transaction or certificate) from another validator to only a few
peers, its *audience*: this is *thin* relay. The audience must include all linked non-validators, and the leader while
the view timer runs. REP-n are rules of spec/repetition.md.
"""

from collections.abc import Collection, Iterator

from raclette.node.node import Node
from raclette.sim.checkers.contract import Base
from raclette.sim.host import Host
from raclette.sim.world import World


def _omissions(node: Node, origin: bytes, audience: Collection[bytes]) -> Iterator[str]:
    """Describe each rule that the node breaks by relaying news from `origin` to only `audience`."""
    validators, omitted = set(node.engine.validators()), set(node.links).difference(audience)
    if omitted and origin not in validators:
        yield "it relays a non-validator's news to only a few peers"
    if not omitted <= validators:
        yield "its thin relay omits a non-validator"
    status = node.engine.status()
    if status.get("view_timer") is not None and bytes.fromhex(status["leader"][2:]) in omitted:
        yield f"its thin relay omits the leader of view {status['view']}, which it would give up for a transaction"


class ThinRelays(Base):
    """Check of each choice of peers by an honest node."""

    name = "thin-relay"

    def booted(self, world: World, host: Host) -> None:
        """Watch the relay of an honest node that starts."""
        node = host.node
        if not (host.honest and isinstance(node, Node)):
            return
        choose_audience = node.thin_relay.audience

        def checked_audience(origin: bytes) -> Collection[bytes] | None:
            audience = choose_audience(origin)  # None: all peers
            for problem in () if audience is None else _omissions(node, origin, audience):
                self.report(world, host.index, problem)
            return audience

        node.thin_relay.audience = checked_audience  # type: ignore[method-assign]
