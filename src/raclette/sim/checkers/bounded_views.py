"""Checker `bounded-views`: after the last fault, a pending transaction is decided within a bounded number of views.

Time alone cannot tell a stuck protocol from one that backs off. Let cap be the longest view timeout, and D the number
of times that the timeout can double before it reaches cap. The bound is D + CALM_NS / cap + f + 3 views, because:

- at most D views time out too early (nothing is promised if even cap is too short for the network);
- CALM_NS / cap views pass while links and nodes come back;
- at most f of f+1 consecutive views have Byzantine primaries;
- one view was under way, and one more may be lost because replicas enter it at different times.

Each protocol computes its bound in `OnNodes.views_max`. Views restart with each *term*, the period of one validator
set, and the bound is that of the latest term. The simulator calls `look` periodically.
"""

from typing import Any

from raclette.chain.genesis import Genesis
from raclette.primitives.units import SECOND
from raclette.protocols import find_protocol
from raclette.protocols.parameters import parse_parameters
from raclette.sim.checkers.allowances import slowdown
from raclette.sim.checkers.contract import Base, Subject, on_nodes
from raclette.sim.faults import quiet_from
from raclette.sim.validator_changes import latest_terms
from raclette.sim.world import CONNECT_NS, DETECT_NS, World
from raclette.sim.wrapped_engine import genesis_of

# Time for links to come back and for restarted nodes to get their first answers.
CALM_NS = DETECT_NS + CONNECT_NS + SECOND


def views_max(genesis: Genesis) -> int:
    """Return the most views that a decision may take; 0 if the protocol states no bound. Raises ConfigError."""
    bound = on_nodes(genesis.protocol).views_max
    if bound is None:
        return 0
    parameters: Any = parse_parameters(find_protocol(genesis.protocol).parameters, genesis.protocol_parameters)
    # The second argument is the validators' total voting weight.
    return bound(parameters, sum(parameters.weights) if parameters.weights else len(parameters.node_ids), CALM_NS)


class BoundedViews(Base):
    """Count of the views since the last decision; `most` is the largest so far."""

    name = "bounded-views"

    def __init__(self, subject: Subject, views_max: int) -> None:
        """Allow `views_max` views for a decision. The engine's `status` must have the key "view"."""
        super().__init__(subject.view_of)
        self.bound = views_max
        self.most = 0
        self._faults_end = quiet_from(subject.config.faults)
        self._excused = subject.excused
        self._slowdown = slowdown(subject.config)
        self._height = 0  # the highest final block so far
        # The view from which undecided views are counted; -1 makes `look` take the current one.
        self._start_view = -1
        self._genesis, self._term = subject.genesis, 0

    def look(self, world: World) -> None:
        if world.kernel.now < self._faults_end:
            return
        terms = latest_terms(world)
        if terms is not None and terms.current.number > self._term:
            self._term, self._start_view = terms.current.number, -1
            self.bound = views_max(genesis_of(self._genesis, terms.current))
        excused = self._excused()
        nodes = [self.view_of(host) for host in world.hosts if host.honest and host.alive and host.index not in excused]
        # Height and view are read together: the notice of a final block waits for the disk, and the view does not.
        if (height := max((node.finalized.number for node in nodes), default=0)) > self._height:
            self._height, self._start_view = height, -1
        statuses = [node.consensus() for node in nodes]
        statuses = [status for status in statuses if "stopped" not in status]
        view = max((int(status["view"]) for status in statuses if status.get("term", 0) == self._term), default=0)
        if self._start_view < 0:
            self._start_view = view
        undecided_views = view - self._start_view
        limit = self._slowdown * self.bound
        if undecided_views > limit >= self.most:  # only the first excess is reported
            self.report(
                world, -1, f"{undecided_views} undecided views since height {self._height}; the limit is {limit}"
            )
        self.most = max(self.most, undecided_views)
