"""Execution of an engine schedule: inject faults, heal the network, then check liveness.

A protocol must always be safe, but owes progress only once faults end. So `play` runs one random test case, a
*schedule*, in a *world* (a simulated network of bare consensus engines) in three stages:

1. For `schedule.duration` ms, a `StepRunner` applies the schedule's *steps*: crashes, partitions, lies and so on.
2. The world is *healed*: links work again, and crashed replicas restart.
3. The replicas must finish their work in bounded time.

Checkers watch every stage. The first `Violation` that is raised ends the run, and becomes the outcome's `Breach`.

The *adapter* supplies all that depends on the protocol; `adapter.seals` means proof of work. *Liars* are Byzantine
replicas, and *twins* are liars that run twice with one key. `world.instances` has all engines, indexed by `place`.
A `sink` receives the run's log entries, and `tactic` only labels the outcome.
"""

from collections.abc import Sequence

from raclette.lab.hunt.engines.reached_situations import ReachedSituations
from raclette.lab.hunt.engines.schedule import EngineSchedule
from raclette.lab.hunt.engines.steps import Crash, RoundCut, StepRunner
from raclette.lab.hunt.outcome import EXCUSED, Breach, Outcome
from raclette.lab.hunt.parameters import WithDefaults
from raclette.lab.hunt.tactic import Sink
from raclette.primitives.units import MILLISECOND
from raclette.sim.harness.adapter import Adapter, find_adapter
from raclette.sim.harness.invariants import Innocence
from raclette.sim.harness.world import GREETING_NS, Checker, EngineWorld, Replica, Violation

# Polling interval while a healed world settles.
PROGRESS_POLL_MS = 50
# The transaction that is submitted after healing, so that there is always something left to decide.
LAST = b"last"
# Notes for `world.excuse`, which turns no check off: it only records how a run made a check easier to pass.
HEALED = "liveness: asked only after delays were reset and all members restarted"
SILENCED = "liveness: asked only after the liars had been switched off"


def replica_id(number: int) -> bytes:
    """Return a replica's 32-byte node id, which is recognisable in dumps."""
    return bytes((0xA0, number)) * 16


def make_world(schedule: EngineSchedule, adapter: Adapter, sink: Sink | None = None) -> EngineWorld:
    """Create the schedule's world without starting it."""
    ids = [replica_id(number) for number in range(schedule.nodes)]
    parameters = adapter.parameters(schedule.parameters, ids)
    world = EngineWorld(
        adapter.factory(),
        parameters,
        ids,
        seed=schedule.seed,
        twins=schedule.twins,
        liars=schedule.liars,
        observers=schedule.observers,
        checkers=adapter.checkers(),
        keeps_all_blocks=adapter.seals,  # disks then also keep blocks that are not final
        power=adapter.power(parameters, schedule.nodes),  # each replica's hashes per second
        sink=sink,
    )
    world.wire = schedule.wire  # whether honest messages are encoded and verified, or passed as objects
    # Indexing a parameter that the schedule omits gives the protocol's default.
    world.parameters = WithDefaults(parameters, schedule.protocol, complete=parameters)
    return world


def play(schedule: EngineSchedule, tactic: str, sink: Sink | None = None, checkers: Sequence[Checker] = ()) -> Outcome:
    """Run the schedule with the protocol's checkers and `checkers`. Exceptions other than Violation propagate."""
    adapter = find_adapter(schedule.protocol)
    world = make_world(schedule, adapter, sink)
    situations = ReachedSituations()  # records which risky situations occur, for the coverage report
    world.checkers += [situations, *checkers]
    # Every run checks that no honest replica accuses another honest one.
    if not any(isinstance(checker, Innocence) for checker in world.checkers):
        world.checkers.append(Innocence())
    runner = StepRunner(world, adapter, schedule.steps)
    breaches: tuple[Breach, ...] = ()
    try:
        world.start()
        if adapter.seals:
            emulate_sync(world, adapter)
        world.run_for(schedule.duration)
        # Three fields say how far healing goes. The replicas listed in `absent_end` stay down. With `silent_end` the
        # liars stop; otherwise, with `keeps_lying`, all their lies are in force again.
        if not schedule.absent_end:
            world.excuse(HEALED)
        if schedule.silent_end and schedule.liars:
            world.excuse(SILENCED)
        runner.heal(silence_liars=schedule.silent_end, absent=schedule.absent_end)
        if schedule.keeps_lying and not schedule.silent_end:
            # Unsolicited messages recur with this period. `unit_ms` is the protocol's time scale, such as a timeout.
            runner.keep_lying(max(schedule.duration, adapter.unit_ms(schedule.parameters)))
        await_progress(world, adapter)
        adapter.finish(world)  # the protocol's own final checks
    except Violation as violation:
        breaches = (Breach.of(violation, world.now - world.start_time),)
    happened = count_events(schedule, world, runner, adapter)
    digest = f"{world.digest:016x}"  # a fingerprint of the events, by which runs are compared
    return Outcome(schedule.seed, tactic, breaches, happened, digest, frozenset(situations.seen))


def await_progress(world: EngineWorld, adapter: Adapter) -> None:
    """Check liveness: after healing, all replicas execute all submitted transactions in bounded time."""
    world.submit(LAST)
    waited_ms = 0
    # `unsettled` describes what the replicas have not finished yet, and `patience_ms` is the time allowed for it.
    while adapter.unsettled(world):
        if waited_ms >= adapter.patience_ms(world):
            raise Violation("liveness", f"{waited_ms:,} ms after everything healed: {adapter.unsettled(world)}")
        world.run_for(PROGRESS_POLL_MS)
        waited_ms += PROGRESS_POLL_MS


def emulate_sync(world: EngineWorld, adapter: Adapter) -> None:
    """Emulate sync for an engine that never retransmits: peers offer their heads periodically."""

    def offer(replica: Replica) -> None:
        """Send the replica's head (its *greeting*) to the peers that lack it, and again after `GREETING_NS`."""
        message = adapter.greeting(replica) if replica.up else None
        if message is not None:
            for other in world.instances:
                if other is not replica and other.chain.header(replica.chain.head.hash) is None:
                    world.deliver(replica, other, message)
        world.at(GREETING_NS, lambda: offer(replica))

    # `at` takes a delay from now. The replicas' offers are one millisecond apart.
    for instance in world.instances:
        world.at(GREETING_NS + instance.place * MILLISECOND, lambda instance=instance: offer(instance))  # type: ignore[misc]


def count_events(schedule: EngineSchedule, world: EngineWorld, runner: StepRunner, adapter: Adapter) -> dict[str, int]:
    """Return the run's non-zero event counters and its relaxed checks, for `Outcome.happened`."""
    counts = dict(runner.tally)
    counts |= adapter.tally(world)
    counts["mid-event-crashes"] = world.crashed_mid_event
    counts["lost"] = world.lost  # messages
    counts["refused-at-the-gate"] = world.refused  # messages that failed decoding or verification
    counts["round-partitions"] = sum(isinstance(step, RoundCut) for step in schedule.steps)
    counts["wiped-disks"] = sum(isinstance(step, Crash) and step.wipe for step in schedule.steps)
    counts["liars"] = len(world.liars)
    counts["liar:twins"] = len(schedule.twins)
    # "Lasting" faults go on after healing. A run that failed before healing had none.
    counts["lasting-lies"] = int(schedule.keeps_lying and runner.healed)
    counts["lasting-absences"] = len(schedule.absent_end) if runner.healed else 0
    counts["events"] = world.events
    counts |= {EXCUSED + reason: 1 for reason in world.excuses}
    return {key: count for key, count in sorted(counts.items()) if count}
