"""Running one schedule of whole nodes, and counting what happened in it.

A *schedule* is the simulator's configuration for one run of the hunt. The outcome has the violated invariants
(*breaches*) and the counters for the coverage report, including the checks that were skipped (*excused*).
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
    """An observer that counts forks and reorganisations among honest nodes."""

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
                if self._first_hashes.setdefault(header.number, header.hash) != header.hash:
                    self.counts["forks"] += 1
        elif isinstance(notice, NewFinal):
            self.counts["final-blocks"] += 1


def play(schedule: NodeSchedule, tactic: str, sink: Sink | None = None) -> Outcome:
    """Run the schedule in the simulator. `tactic` labels the outcome, and `sink` receives the event log."""
    # This is a `Simulation` whose honest engines raise the scheduled exceptions, if there are any.
    simulation = FailingEngines(schedule.config, schedule.errors, sink)
    # `PenaltyWatch` reports a breach if a peer is penalised in a run that gives no reason for it.
    counter, penalties = ForkCounter(), PenaltyWatch(schedule.config)
    simulation.world.observers += counter, penalties
    report = _run(simulation)
    counter.counts.update(simulation.upkeep.counts)  # maintenance of the nodes' databases
    # `chain.first` is a node's lowest unpruned height.
    counter.counts["pruned-blocks"] = sum(node.chain.first for _, node in running_nodes(simulation.world))
    counter.counts["engine-errors"] = simulation.raised.total()
    counter.counts["resets"] = len(simulation.resets.made)  # operators replaced the validators without a vote
    counter.counts.update(simulation.usage.counts)  # the answers that simulated clients got
    counter.counts.update(EXCUSED + reason for reason in simulation.excuses)
    breaches = tuple(
        Breach(violation["checker"], violation["detail"], violation["time_ms"] * MILLISECOND, violation["node"])
        for violation in report.violations
    )
    return Outcome(
        schedule.seed, tactic, breaches + penalties.breaches, _happened(schedule, report, counter), report.digest
    )


def _run(simulation: Simulation) -> SimReport:
    """Run to the end, unless a violation is followed by so many events that the run would time out and hide it."""
    for _ in simulation.steps():
        if simulation.world.kernel.events > FAILED_RUN_EVENTS_MAX:
            violated = (checker.name for checker in simulation.checkers if checker.violations)
            if not all(map(is_omitted, violated)):  # ignore invariants that this hunt leaves out
                return simulation.report()
    return simulation.finish()


def _happened(schedule: NodeSchedule, report: SimReport, counter: ForkCounter) -> dict[str, int]:
    """Return the run's non-zero event counters, for `Outcome.happened`."""
    config = schedule.config
    counts: Counter[str] = Counter(counter.counts)
    counts["view-changes"] = report.messages.get("view-change", 0)
    counts["new-views"] = report.messages.get("new-view", 0)
    counts["evidence"] = report.evidence
    counts["crashes"] = report.crashes
    counts["lost"] = sum(report.lost.values())  # frames
    counts["accusations"] = sum(report.misbehaved.values())  # invalid frames from peers
    counts["validator-changes"] = len(config.changes)
    counts["blocks"] = report.height
    counts["tricks"] = config.workload.mischief  # misbehaving clients
    counts["liars"] = len(config.liars)
    counts["events"] = report.events
    for spec in config.liars.values():
        counts[f"liar:{spec.name}"] += 1
    for fault in config.faults:
        counts[f"fault:{fault.kind}"] += 1
    counts["partitions"] = counts["fault:partition"]
    counts["clock-skews"] = counts["fault:skew-clock"] + counts["fault:drift-clock"]
    return {key: count for key, count in sorted(counts.items()) if count}
