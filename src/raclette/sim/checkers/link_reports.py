"""Checker `link-reports`: a validator repeats its own link report while any peer reports missing links (REP-3).

A lost report halts a chain only if no link changes afterwards, which few runs show. So the rule itself is checked.

A node periodically sends its *status* to its peers. The *link report* in it (`neighbours`) names the validators to
which the node is connected, so that peers can relay votes over the gaps. REP-n are rules of spec/repetition.md.
"""

from collections.abc import Iterator, Sequence

from raclette.node import wire
from raclette.node.host import HostEffect, Transmit
from raclette.node.node import Node
from raclette.sim.checkers.contract import Base
from raclette.sim.host import Host
from raclette.sim.world import World


def _check_link_report(node: Node, effects: Sequence[HostEffect]) -> Iterator[str]:
    """Yield what is wrong with the link report among the effects of one repetition."""
    terms = node.view.terms()
    # The current term has the present validator set. `routes.reports` holds the peers' reports.
    validators = set(() if terms is None else terms.current.record.validators)
    if node.node_id not in validators or not node.routes.reports:
        return
    others = validators - {node.node_id}
    for sent in (effect for effect in effects if isinstance(effect, Transmit) and effect.kind == "status"):
        status = wire.parse(sent.frame).status
        # With `all_but`, the report lists the missing links instead of the existing ones.
        linked = others - set(status.neighbours.ids) if status.neighbours.all_but else set(status.neighbours.ids)
        if not status.HasField("neighbours"):
            yield "a peer has reported missing links, but the repeated status has no link report"
        elif linked != others.intersection(node.links):
            yield "the repeated link report differs from the node's links"


class LinkReports(Base):
    """Check of each repeated status of an honest node."""

    name = "link-reports"

    def booted(self, world: World, host: Host) -> None:
        """Watch the repetitions of an honest node that starts."""
        node = host.node
        if not (host.honest and isinstance(node, Node)):
            return
        repeat = node.sync._repeat

        def checked_repeat() -> None:
            effects_before = node.out.count
            repeat()
            for problem in _check_link_report(node, node.out.since(effects_before)):
                self.report(world, host.index, problem)

        node.sync._repeat = checked_repeat  # type: ignore[method-assign]
