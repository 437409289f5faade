"""The judge of liveness, which whole nodes, bare engines and the testbed share.

**The rule:** every honest node that runs and can reach a quorum must finish the run's work. If no group of nodes can
reach a quorum, liveness fails.

A fault is *lasting* if it has begun and the run will not wait for its end. Only a lasting fault *excuses* a node, so a
node that dies by itself, or stays behind after its fault, fails the run. Miners need no quorum, so a partition excuses
none of them. The *goal* is the heights `SimConfig.blocks` and `final_blocks`. Times are ns from the start of the run.

A hunt chooses the nodes that must finish by itself (`sim.core`), and the judge then excuses none of those.
"""

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from functools import cached_property
from typing import Any, NamedTuple, TypeAlias

from raclette.protocols import find_protocol
from raclette.sim.config import SimConfig, planned_terms, with_defaults
from raclette.sim.faults.spans import Blocked, Deaf, Down, Effect, Paused, Span, timeline_of
from raclette.sim.graph_of_run import graph_of
from raclette.sim.harness.seats import quorum_under
from raclette.sim.network import MILLION, Impairment
from raclette.sim.topology import Graph
from raclette.sim.voting_power import voting_power

NO_QUORUM = "no group of running nodes can reach a quorum"
_EXCUSES = {Down: "down", Paused: "paused", Deaf: "cut off"}

# The host's own test of the work, such as the clients' transactions: what these nodes lack, or "" if nothing.
Unfinished: TypeAlias = Callable[[Sequence[int]], str]


class Heights(NamedTuple):
    """The heights of a node's head and of its last final block."""

    head: int = 0
    final: int = 0


class Roster(NamedTuple):
    """The honest nodes that are `required` to finish, and those that are `excused`: "down", "paused" or "cut off"."""

    required: Sequence[int]
    excused: Mapping[int, str]
    has_quorum: bool = True

    def excused_by_reason(self) -> dict[str, list[int]]:
        """Return the excused nodes as a report lists them."""
        reasons = sorted(set(self.excused.values()))
        return {reason: [node for node, why in self.excused.items() if why == reason] for reason in reasons}


class LivenessJudge:
    """The judge of one run. Its host calls `failure` whenever the run could end.

    The argument `running` of its methods has the heights of each honest node that runs.
    """

    def __init__(self, config: SimConfig, *, limit: int | None, removed: Collection[int] = ()) -> None:
        """Judge a run that waits for the end of faults until the time `limit`, or for all of them if that is None.

        The nodes that validator changes have `removed` may be down.
        """
        self._config, self._removed = config, removed
        self._protocol = find_protocol(config.protocol)
        spans = [] if config.core else timeline_of(config.faults)
        # The faults that are lasting once they have begun.
        self.unawaited = [span for span in spans if span.end is None or (limit is not None and span.lasts_until(limit))]
        self._lasting: list[Span] = []
        self._roster = Roster([node for node in config.honest if not config.core or node in config.core], {})
        self._goal = Heights(config.blocks, config.final_blocks)
        self._reached, self._reached_at = Heights(-1, -1), 0
        # Why a goal was dropped as a mistake of the scenario; empty if none was.
        self.unreachable_goal = ""
        if config.final_blocks and not self._finalises():
            self._goal = Heights(head=config.blocks)
            self.unreachable_goal = (
                f"stop.final_blocks = {config.final_blocks} cannot be reached, since {config.protocol} makes no block "
                "final under these parameters; use stop.blocks"
            )

    def failure(self, now: int, running: Mapping[int, Heights], unfinished: Unfinished) -> str:
        """Return why liveness fails if the run ends now; empty if it holds."""
        roster = self.roster(now)
        if not roster.has_quorum:
            causes = [f"nodes {nodes} are {reason}" for reason, nodes in roster.excused_by_reason().items()]
            return f"{NO_QUORUM} ({', '.join(causes)})" if causes else NO_QUORUM
        nodes = [node for node in roster.required if node in running]
        dead = [node for node in roster.required if node not in running]
        if not nodes or any(node not in self._removed for node in dead):
            return f"nodes {dead} are down"
        return self.shortfall(now, running, unfinished) or unfinished(nodes)

    def shortfall(self, now: int, running: Mapping[int, Heights], unfinished: Unfinished) -> str:
        """Describe the goal that the required nodes have not reached; empty if there is none.

        A chain that makes blocks only on demand, has finished its work and has then stood still for `settle` will grow
        no further. Its goal is dropped.
        """
        roster, reached = self.roster(now), self.lowest(now, running)
        if reached.head < self._goal.head:
            key, height, goal, state = "blocks", reached.head, self._goal.head, "reached"
        elif reached.final < self._goal.final:
            key, height, goal, state = "final_blocks", reached.final, self._goal.final, "final"
        else:
            return ""
        if reached != self._reached:
            self._reached, self._reached_at = reached, now
        nodes = [node for node in roster.required if node in running]
        is_idle = self._makes_blocks_on_demand and now - self._reached_at >= self._config.settle
        if not (is_idle and roster.has_quorum and nodes) or unfinished(nodes):
            return f"only height {height} of {goal} is {state}"
        self._goal = Heights()
        self.unreachable_goal = (
            f"stop.{key} = {goal} cannot be reached, since {self._config.protocol} makes blocks only for transactions, "
            f"and the workload ended at height {height}; lower it, or lengthen the workload"
        )
        return ""

    def lowest(self, now: int, running: Mapping[int, Heights]) -> Heights:
        """Return the heights that all running nodes without an excuse have reached."""
        excused = self.roster(now).excused
        heights = [each for node, each in running.items() if node not in excused] or [Heights()]
        return Heights(min(each.head for each in heights), min(each.final for each in heights))

    def roster(self, now: int) -> Roster:
        """Return which nodes must finish. Without a quorum, that is all which have no fault of their own."""
        lasting = [span for span in self.unawaited if span.begin <= now and span.lasts_until(now)]
        if lasting != self._lasting:
            self._lasting, self._roster = lasting, self._roster_under([span.effect for span in lasting])
        return self._roster

    def _roster_under(self, effects: Sequence[Effect | None]) -> Roster:
        config, honest = self._config, self._config.honest
        excuses = {each.node: _EXCUSES[type(each)] for each in effects if isinstance(each, Down | Paused | Deaf)}
        # Byzantine nodes count towards a quorum here. If they withhold their votes, the work remains unfinished.
        working = set(range(config.nodes)) - excuses.keys()
        groups = _linked_groups(graph_of(config), working, effects)
        in_quorum = {node for group in groups if self._is_quorum(group, working) for node in group}
        if has_quorum := not in_quorum.isdisjoint(honest):
            excuses |= dict.fromkeys(working - in_quorum, "cut off")
        required = [node for node in honest if node not in excuses]
        return Roster(required, {node: excuses[node] for node in honest if node in excuses}, has_quorum)

    def _is_quorum(self, group: Collection[int], working: Collection[int]) -> bool:
        """Return whether `group` can decide blocks without the other `working` nodes."""
        protocol, power = self._protocol, self._power
        if protocol.declared.final_by_work:
            return True
        if own_rule := getattr(protocol.lab("liveness"), "is_quorum", None):
            return bool(own_rule(self._parameters, power, group))
        held = sum(power[node] for node in group)
        if protocol.enrolls:  # committees are drawn by stake
            return 3 * held > 2 * sum(power)
        if protocol.seals or "validators" not in protocol.parameters.model_fields:
            # No fixed committee decides, so the chain goes on among the nodes that are left.
            return 2 * held > sum(power[node] for node in working)
        return held >= quorum_under(protocol.parameters, sum(power))

    @cached_property
    def _power(self) -> Sequence[int]:
        """Each node's voting power after the last planned change of validators."""
        if terms := planned_terms(self._config):
            return [terms[-1].seats.get(node, 0) for node in range(self._config.nodes)]
        return voting_power(self._config).amounts

    @cached_property
    def _parameters(self) -> dict[str, Any]:
        """The protocol's parameters after the last planned change."""
        config = self._config
        parameters = with_defaults(config.protocol, self._protocol.parameters.written_out(config.parameters))
        for change in config.changes:
            parameters |= change.parameters
        return parameters

    @cached_property
    def _makes_blocks_on_demand(self) -> bool:
        switches = [self._parameters[name] for name in ("idle_interval_ms", "mine_empty") if name in self._parameters]
        return bool(switches) and not any(switches)

    def _finalises(self) -> bool:
        """Return whether any block can become final."""
        if own_rule := getattr(self._protocol.lab("liveness"), "finalises", None):
            return bool(own_rule(self._parameters))
        return self._parameters.get("finality_depth") != 0


def _linked_groups(graph: Graph, nodes: Collection[int], effects: Sequence[Effect | None]) -> Iterator[list[int]]:
    """Yield the connected components of `nodes`, counting the links that carry frames in both directions."""
    blocked = {pair for each in effects if isinstance(each, Blocked) for pair in each.pairs}
    total_losses = [each for each in effects if isinstance(each, Impairment) and each.faults.loss_ppm >= MILLION]

    def carries(sender: int, receiver: int) -> bool:
        return (sender, receiver) not in blocked and not any(loss.covers(sender, receiver) for loss in total_losses)

    unvisited = set(nodes)
    while unvisited:
        group = [unvisited.pop()]
        for node in group:  # the list grows during the loop
            linked = [peer for peer in graph[node] if peer in unvisited and carries(node, peer) and carries(peer, node)]
            unvisited.difference_update(linked)
            group += linked
        yield group


def advise_longer_run(violations: Sequence[dict[str, Any]], key: str, *, has_liars: bool = False) -> None:
    """Add to a report's failure of liveness that the scenario's `key` may be too low, unless more time cannot help."""
    is_only_stalled = violations and all(violation["checker"] in ("liveness", "progress") for violation in violations)
    if is_only_stalled and not violations[0]["detail"].startswith((NO_QUORUM, "nodes [")):
        advice = f"the run may be too short for its network: raise {key} or the protocol's timeouts"
        if has_liars:
            violations[0]["detail"] += "; liars and faulty nodes together may have exceeded what the protocol tolerates"
        violations[0]["detail"] += f"; {'or ' if has_liars else ''}{advice}"
