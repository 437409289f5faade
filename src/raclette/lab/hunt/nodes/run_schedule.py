"""Running one schedule of whole nodes, and counting what happened in it.

The *hunt* searches for bugs by simulating many random *schedules*: configurations with faults and Byzantine nodes
(*liars*). Here they run on *whole nodes*, which have a ledger, a database and gossip besides the consensus engine.

`play` returns the violated invariants (*breaches*). Since a run without any proves little if nothing happened in it,
it also returns counters for the hunt's coverage report. They come from three sources: `ForkCounter` watches the run,
`play` reads the simulation afterwards, and `_happened` adds figures of the simulator's report and of the schedule.
"""

from collections import Counter

from raclette.lab.hunt.nodes.engine_errors import FailingEngines
from raclette.lab.hunt.nodes.penalties import PenaltyWatch
from raclette.lab.hunt.nodes.schedule import NodeSchedule
from raclette.lab.hunt.outcome import EXCUSED, Breach, Outcome
from raclette.lab.hunt.tactic import Sink
from raclette.node.host import NewFinal, NewHead, Notice
from raclette.primitives.units import MILLISECOND
from raclette.sim.harness.checker import is_omitted
from raclette.sim.host import Host
from raclette.sim.simulate import SimReport, Simulation
from raclette.sim.upkeep import running_nodes
from raclette.sim.world import World

# A run with a violation is ended once it has had this many events, ten times those of an ordinary run.
FAILED_RUN_EVENTS_MAX = 40_000


class ForkCounter:
    """An observer that counts forks and reorganisations among honest nodes.

    The simulated network (`World`) calls `observe` with each notice of each node. `counts` has, over all honest nodes:

    - "reorganisations": changes of head that removed blocks. "deepest-reorganisation" is the most that one removed.
    - "forks": adoptions of a block other than the first seen at its height. Three nodes that adopt it count as three.
    - "final-blocks": notices of a new final block, likewise once for each node.
    """

    def __init__(self) -> None:
        self.counts: Counter[str] = Counter()
        # By height, the first block that any honest node adopted.
        self._first_hashes: dict[int, bytes] = {}

    def observe(self, world: World, host: Host, notice: Notice) -> None:
        """Count the forks, reorganisations and final blocks in a node's notice."""
        if not host.honest:
            return
        if isinstance(notice, NewHead):
            if notice.removed:
                self.counts["reorganisations"] += 1
                self.counts["deepest-reorganisation"] = max(self.counts["deepest-reorganisation"], len(notice.removed))
            for header in notice.added:
                first_hash = self._first_hashes.setdefault(header.number, header.hash)
                if header.hash != first_hash:
                    self.counts["forks"] += 1
        elif isinstance(notice, NewFinal):
            self.counts["final-blocks"] += 1


def play(schedule: NodeSchedule, tactic: str, sink: Sink | None = None) -> Outcome:
    """Simulate the schedule. `tactic` names the part of the hunt that drew it, and `sink` receives the event log."""
    # This is a `Simulation` whose honest engines raise the scheduled exceptions, if there are any.
    simulation = FailingEngines(schedule.config, schedule.errors, sink)
    counter = ForkCounter()
    # It records a breach if a peer is penalised without cause. The simulator's report does not include that breach.
    penalties = PenaltyWatch(schedule.config)
    simulation.world.observers += counter, penalties
    report = _run(simulation)
    counter.counts.update(simulation.upkeep.counts)  # operators' maintenance of the nodes' databases, by kind
    # `chain.first` is a node's lowest unpruned height, and so the number of heights that it has pruned.
    counter.counts["pruned-blocks"] = sum(node.chain.first for _, node in running_nodes(simulation.world))
    counter.counts["engine-errors"] = simulation.raised.total()
    counter.counts["resets"] = len(simulation.resets.made)  # operators replaced the validators without a vote
    counter.counts.update(simulation.usage.counts)  # the answers that simulated clients got
    # An *excuse* is the reason for which a checker skipped a check. Its counter's name has the prefix EXCUSED.
    counter.counts.update(EXCUSED + reason for reason in simulation.excuses)
    breaches = tuple(
        Breach(violation["checker"], violation["detail"], violation["time_ms"] * MILLISECOND, violation["node"])
        for violation in report.violations
    )
    happened = _happened(schedule, report, counter)
    return Outcome(schedule.seed, tactic, breaches + penalties.breaches, happened, report.digest)


def _run(simulation: Simulation) -> SimReport:
    """Run to the end, unless a violation is followed by so many events that the run would time out and hide it."""
    for _ in simulation.steps():  # each step runs a slice of virtual time
        if simulation.world.kernel.events > FAILED_RUN_EVENTS_MAX:
            violated = (checker.name for checker in simulation.checkers if checker.violations)
            # The user can turn invariants off (*omit* them); their violations do not end the run.
            if any(not is_omitted(name) for name in violated):
                return simulation.report()  # without the final checks, which `finish` runs first
    return simulation.finish()


def _happened(schedule: NodeSchedule, report: SimReport, counter: ForkCounter) -> dict[str, int]:
    """Return the run's non-zero counters. Those from `config` count what was scheduled, even if it never took place."""
    config = schedule.config
    counts: Counter[str] = Counter(counter.counts)
    counts["view-changes"] = report.messages.get("view-change", 0)  # messages of this kind, not completed changes
    counts["new-views"] = report.messages.get("new-view", 0)
    counts["evidence"] = report.evidence  # the most proofs of misbehaviour that one honest node holds
    counts["crashes"] = report.crashes
    counts["lost"] = sum(report.lost.values())  # frames (encoded messages) that the network dropped
    counts["accusations"] = sum(report.misbehaved.values())  # invalid frames from peers
    counts["validator-changes"] = len(config.changes)
    counts["blocks"] = report.height  # the lowest head among the running honest nodes
    counts["tricks"] = config.workload.mischief  # attacks by clients (`sim.bad_clients`)
    counts["liars"] = len(config.liars)
    counts["events"] = report.events
    for spec in config.liars.values():
        counts[f"liar:{spec.name}"] += 1
    for fault in config.faults:
        counts[f"fault:{fault.kind}"] += 1
    counts["partitions"] = counts["fault:partition"]
    counts["clock-skews"] = counts["fault:skew-clock"] + counts["fault:drift-clock"]
    return {key: count for key, count in sorted(counts.items()) if count}
