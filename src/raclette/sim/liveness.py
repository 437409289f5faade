"""The judge of liveness, which whole nodes, bare engines and the testbed share.

**The rule:** every honest node that runs and can reach a quorum must finish the run's work. If no group of nodes can
reach a quorum, liveness fails. A *steady* chain, which makes blocks without transactions too, must still make them at
the end.

A fault is *lasting* if it has begun and the run will not wait for its end. Only a lasting fault *excuses* a node, so a
node that dies by itself, or stays behind after its fault, fails the run. Miners need no quorum, so a partition excuses
none of them. The *goal* is the heights `SimConfig.blocks` and `final_blocks`. Times are ns from the start of the run.

A hunt chooses the nodes that must finish by itself (`sim.core`), and the judge then excuses none of those.
"""

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from enum import StrEnum
from functools import cached_property
from typing import Any, NamedTuple

from raclette.primitives.units import MILLISECOND, SECOND
from raclette.protocols import PROTOCOLS, find_protocol
from raclette.sim.config import SimConfig, planned_terms, with_defaults
from raclette.sim.faults.spans import Blocked, Deaf, Down, Effect, Paused, timeline_of
from raclette.sim.graph_of_run import graph_of
from raclette.sim.harness.seats import quorum_under
from raclette.sim.idle_probe import idle_block_gap, makes_blocks_only_on_demand
from raclette.sim.liars import simple_plans
from raclette.sim.network import MILLION, Impairment
from raclette.sim.topology import Graph
from raclette.sim.voting_power import voting_power

# A steady chain must show a further block if it has made none for this many of its usual gaps, or since the last fault.
_OVERDUE_GAPS = 3
# It has halted after this many. Miners leave so long a gap once in 500 million blocks.
_HALTED_GAPS = 20
_EXCUSES = {Down: "down", Paused: "paused", Deaf: "cut off"}

# The host's own test of the work, such as the clients' transactions: what these nodes lack, or "" if nothing.
type Unfinished = Callable[[Sequence[int]], str]


class Cause(StrEnum):
    """The kind of a failure of liveness. A report has it as `stall`."""

    NO_QUORUM = "no-quorum"
    NODE_DOWN = "node-down"  # a node is down without a lasting fault
    SPLIT = "split"  # lasting faults keep miners apart
    GOAL = "goal"
    WORK = "work"
    HALT = "halt"  # a steady chain has stopped


# The causes that a longer run cannot mend.
_PERMANENT = frozenset({Cause.NO_QUORUM, Cause.NODE_DOWN, Cause.SPLIT})


class Failure(NamedTuple):
    """Why liveness fails."""

    cause: Cause
    detail: str


class Heights(NamedTuple):
    """The heights of a node's head and of its last final block."""

    head: int = 0
    final: int = 0


class Roster(NamedTuple):
    """The honest nodes that are `required` to finish, and those that are `excused`: "down", "paused" or "cut off".

    `is_split`: the required nodes form several groups that cannot reach each other.
    """

    required: Sequence[int]
    excused: Mapping[int, str]
    has_quorum: bool = True
    is_split: bool = False

    def excused_by_reason(self) -> dict[str, list[int]]:
        """Return the excused nodes as a report lists them."""
        reasons = sorted(set(self.excused.values()))
        return {reason: [node for node, why in self.excused.items() if why == reason] for reason in reasons}


class LivenessJudge:
    """The judge of one run. Its host calls `failure` whenever the run could end.

    Only `observe` changes a verdict; a host that never calls it has no goal dropped, and no halt noticed.
    The argument `running` of the methods has the heights of each honest node that runs.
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
        self._faults_begin = [span.begin for span in spans]
        self._rosters: dict[tuple[Effect, ...], Roster] = {}  # a cache, by the effects of the lasting faults
        self._goal = Heights(config.blocks, config.final_blocks)
        # The lowest heights since the planned end, and when they last changed.
        self._reached, self._reached_at = Heights(-1, -1), 0
        # The highest head at the last `observe`, and when it last rose. None before the first call.
        self._top = 0
        self._grown_at: int | None = None
        # Why a goal was dropped as a mistake of the scenario; empty if none was.
        self.unreachable_goal = ""
        if config.final_blocks and not self._finalises():
            self._goal = Heights(head=config.blocks)
            self.unreachable_goal = (
                f"stop.final_blocks = {config.final_blocks} cannot be reached, since {config.protocol} makes no block "
                "final under these parameters; use stop.blocks"
            )

    def observe(self, now: int, running: Mapping[int, Heights], unfinished: Unfinished, *, is_over: bool) -> None:
        """Note the chain's growth. `is_over` says that the planned duration, faults and workload have ended.

        A chain that makes blocks only on demand, has finished its work and has then stood still for `settle` will grow
        no further. Its goal is dropped.
        """
        roster = self.roster(now)
        nodes = [node for node in roster.required if node in running]
        top = max((running[node].head for node in nodes), default=self._top)
        if self._grown_at is None or top > self._top:
            self._grown_at = now if top else 0
        self._top = top
        if not (is_over and self.shortfall(now, running)):
            return
        if (reached := self.lowest(now, running)) != self._reached:
            self._reached, self._reached_at = reached, now
        is_idle = now - self._reached_at >= self._config.settle and roster.has_quorum and bool(nodes)
        if is_idle and not unfinished(nodes) and self._is_on_demand:
            is_head = reached.head < self._goal.head
            key, index = ("blocks", 0) if is_head else ("final_blocks", 1)
            self.unreachable_goal = (
                f"stop.{key} = {self._goal[index]} cannot be reached, since {self._config.protocol} makes blocks only "
                f"for transactions, and the workload ended at height {reached[index]}; lower it, or lengthen the "
                "workload"
            )
            self._goal = Heights()

    def failure(self, now: int, running: Mapping[int, Heights], unfinished: Unfinished) -> Failure | None:
        """Return why liveness fails if the run ends now; None if it holds."""
        roster = self.roster(now)
        if not roster.has_quorum:
            causes = [f"nodes {nodes} are {reason}" for reason, nodes in roster.excused_by_reason().items()]
            causes += [f"nodes {sorted(self._silent)} are silent"] if self._silent else []
            lack = "mines" if self._protocol.declared.final_by_work else "can reach a quorum"
            detail = f"no group of running nodes {lack}" + (f" ({', '.join(causes)})" if causes else "")
            return Failure(Cause.NO_QUORUM, detail)
        nodes = [node for node in roster.required if node in running]
        dead = [node for node in roster.required if node not in running]
        if not nodes or any(node not in self._removed for node in dead):
            return Failure(Cause.NODE_DOWN, f"nodes {dead} are down")
        if shortfall := self.shortfall(now, running):
            return Failure(Cause.GOAL, shortfall)
        if lacking := unfinished(nodes):
            if roster.is_split:
                return Failure(Cause.SPLIT, f"{lacking}, and lasting faults keep the nodes apart")
            return Failure(Cause.WORK, lacking)
        if (gap := self._usual_gap(now)) is not None and (still := now - (self._grown_at or 0)) >= _HALTED_GAPS * gap:
            due = f"although a block is due about every {gap / SECOND:.3g} s"
            return Failure(Cause.HALT, f"the chain has stood at height {self._top} for {still // SECOND} s, {due}")
        return None

    def awaits_block(self, now: int) -> bool:
        """Return whether a steady chain may have halted, so that the run should go on until its next block."""
        if self._grown_at is None or (gap := self._usual_gap(now)) is None:
            return False
        disturbances = [begin for begin in self._faults_begin if begin <= now] + ([0] if self._config.liars else [])
        return now - self._grown_at > _OVERDUE_GAPS * gap or any(begin >= self._grown_at for begin in disturbances)

    def halt_known_at(self, now: int) -> int:
        """Return the time from which a steady chain without a further block has halted; `now` if none is judged."""
        gap = self._usual_gap(now)
        return now if gap is None else (self._grown_at or 0) + _HALTED_GAPS * gap

    def _usual_gap(self, now: int) -> int | None:
        """Return the time in which a block is due, or the mean so far if that is longer; None if no halt is judged."""
        if self._grown_at is None or self._config.core or (gap := self._block_gap) is None:
            return None
        if "mine_empty" in self._parameters:  # blocks are mined, and so come later with fewer miners
            shares = self._config.hash_shares or [1] * (self._config.nodes - self._config.observers)
            mining = sum(shares[node] for node in self.roster(now).required if node < len(shares))
            gap = gap * sum(shares) // mining if mining else gap
        return max(gap, self._grown_at // max(1, self._top))

    def shortfall(self, now: int, running: Mapping[int, Heights]) -> str:
        """Describe the goal that the required nodes have not reached; empty if there is none."""
        reached, goal = self.lowest(now, running), self._goal
        if reached.head < goal.head:
            return f"only height {reached.head} of {goal.head} is reached"
        return f"only height {reached.final} of {goal.final} is final" if reached.final < goal.final else ""

    def lowest(self, now: int, running: Mapping[int, Heights]) -> Heights:
        """Return the heights that all running nodes without an excuse have reached."""
        excused = self.roster(now).excused
        heights = [each for node, each in running.items() if node not in excused] or [Heights()]
        return Heights(min(each.head for each in heights), min(each.final for each in heights))

    def roster(self, now: int) -> Roster:
        """Return which nodes must finish. Without a quorum, that is all which have no fault of their own."""
        lasting = (span for span in self.unawaited if span.begin <= now and span.lasts_until(now))
        effects = tuple(effect for span in lasting for effect in span.effects_at(now, self._config.nodes))
        if effects not in self._rosters:
            self._rosters[effects] = self._roster_under(effects)
        return self._rosters[effects]

    def _roster_under(self, effects: Sequence[Effect]) -> Roster:
        config, honest = self._config, self._config.honest
        if config.core or not (effects or self._silent):
            return Roster([node for node in honest if not config.core or node in config.core], {})
        excuses = {each.node: _EXCUSES[type(each)] for each in effects if isinstance(each, Down | Paused | Deaf)}
        # Other Byzantine nodes count towards a quorum here. If they withhold their votes, the work remains unfinished.
        working = set(range(config.nodes)) - excuses.keys() - self._silent
        groups = _linked_groups(graph_of(config), working, effects)
        deciding = [group for group in groups if self._is_quorum(group, working) and not set(honest).isdisjoint(group)]
        if deciding:
            excuses |= dict.fromkeys(working.difference(*deciding), "cut off")
        required = [node for node in honest if node not in excuses]
        excused = {node: excuses[node] for node in honest if node in excuses}
        return Roster(required, excused, has_quorum=bool(deciding), is_split=len(deciding) > 1)

    @cached_property
    def _silent(self) -> frozenset[int]:
        """The Byzantine nodes that never send a frame."""
        return frozenset(node for node, spec in self._config.liars.items() if spec.name == simple_plans.SILENT.name)

    def _is_quorum(self, group: Collection[int], working: Collection[int]) -> bool:
        """Return whether `group` can decide blocks without the other `working` nodes."""
        protocol, power = self._protocol, self._power
        if protocol.declared.final_by_work:
            return any(power[node] for node in group)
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
    def _block_gap(self) -> int | None:
        """The time between the blocks of an idle chain without faults; None if it makes none, or very few."""
        parameters = self._parameters
        idle_ns = int(parameters.get("idle_interval_ms", 0)) * MILLISECOND
        if "mine_empty" in parameters:
            mining_ns = int(parameters["block_interval_s"]) * SECOND
            return mining_ns if parameters["mine_empty"] else (idle_ns + mining_ns if idle_ns else None)
        return idle_ns or (None if self._config.protocol in PROTOCOLS else idle_block_gap(self._config))

    @cached_property
    def _is_on_demand(self) -> bool:
        """Whether the chain is known to make blocks only for transactions."""
        config = self._config
        return self._block_gap is None and (config.protocol in PROTOCOLS or makes_blocks_only_on_demand(config))

    def _finalises(self) -> bool:
        """Return whether any block can become final."""
        if own_rule := getattr(self._protocol.lab("liveness"), "finalises", None):
            return bool(own_rule(self._parameters))
        return self._parameters.get("finality_depth") != 0


def _linked_groups(graph: Graph, nodes: Collection[int], effects: Sequence[Effect]) -> Iterator[list[int]]:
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


def advise_longer_run(
    violations: Sequence[dict[str, Any]], stall: str, key: str, *, has_liars_and_faults: bool = False
) -> None:
    """Add to a report's failure of liveness that the scenario's `key` may be too low, unless more time cannot help.

    `stall` is the failure's `Cause`, or empty.
    """
    checkers = {violation["checker"] for violation in violations}
    if checkers and checkers <= {"liveness", "progress", "idle-blocks"} and stall not in _PERMANENT:
        advice = f"the run may be too short for its network: raise {key}, the protocol's timeouts or the bandwidth"
        if has_liars_and_faults:
            violations[0]["detail"] += "; liars and faulty nodes together may have exceeded what the protocol tolerates"
        violations[0]["detail"] += f"; {'or ' if has_liars_and_faults else ''}{advice}"
