"""Execution of a fork schedule: its rounds, then a healed network, which must make progress without the liar.

A *schedule* describes a simulated run that tries to make a BFT protocol fork. Its *steps* are the faults of each
consensus round: delays, restarts, and what the *liar* (the Byzantine replica, if any) sends or omits. In a run:

1. The `world` (the simulated network) applies the steps, round by round.
2. At the *decision*, one replica finalises a block and is cut off. A flawed protocol lets the others finalise a rival.
3. The network *heals*: all faults end and the liar stops. The honest replicas must now execute all transactions.

The protocol's `adapter` supplies the checkers, which raise `Violation` as soon as an invariant breaks.
`world.excuse(text)` turns no check off: it only notes, for the statistics, how a check was skipped or made easier.
"""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace

from raclette.lab.hunt.engines.reached_situations import ReachedSituations
from raclette.lab.hunt.engines.run_schedule import HEALED, LAST, await_progress, replica_id
from raclette.lab.hunt.forks.schedule import Delay, ForkSchedule, Restart, Silence, Step, parameters_of
from raclette.lab.hunt.forks.world import ForkWorld
from raclette.lab.hunt.outcome import EXCUSED, FINAL_BLOCKS, FORKS_AMONG, Breach, Outcome
from raclette.lab.hunt.parameters import WithDefaults
from raclette.lab.hunt.raised import breach_of
from raclette.lab.hunt.tactic import Sink
from raclette.sim.harness.adapter import Adapter, find_adapter
from raclette.sim.harness.world import Checker, Violation

# A turn is a round that a given replica leads. After the decision, the faults go on for at most this many turns of each
# replica: a rival block may need one for its quorum, and one to become final.
_TURNS_AFTER_DECISION = 2
# Turns of each replica within which a perfect network must finalise a block.
_TURNS_TO_FINALISE = 3
# A run counts as long once it has lasted this many initial timeouts. Adaptive timeouts have grown so much by then that
# simulating the recovery would cost more than the run itself. A `brief` schedule then skips the check of liveness.
_LONG_RUN_TIMEOUTS = 12


def play_forks(schedule: ForkSchedule, tactic: str, sink: Sink | None = None) -> Outcome:
    """Run the schedule. An exception ends the run, and is reported as a violation (`Breach`).

    `tactic` names the kind of run in the outcome, and `sink` receives the run's log entries.
    """
    adapter = find_adapter(schedule.protocol)
    situations = ReachedSituations()  # attached like a checker, to record what the run has covered
    world = _make_world(schedule, [*adapter.checkers(), situations], sink)
    breaches: tuple[Breach, ...] = ()
    try:
        timeout_ms = _run_rounds(world, schedule)
        is_long = world.elapsed_ms > _LONG_RUN_TIMEOUTS * timeout_ms
        if is_long and schedule.brief:
            world.excuse("liveness: not asked after a long search for a fork")
        else:
            world.excuse(HEALED)
            if is_long:
                _outlast_timeouts(world, adapter)
            await_progress(world, adapter)  # raises Violation unless all transactions are executed in time
    except Violation as violation:
        breaches = (Breach.of(violation, world.now - world.start_time),)
    except Exception as error:
        # Nothing is counted, since an engine may be missing or raise again.
        return _with_step_report(Outcome(schedule.seed, tactic, (breach_of(error),)), world)
    # Counters by name, for the report on many runs. A key with the value 1 counts the runs of that sort.
    counts = {**world.tally, **adapter.tally(world), "liars": len(world.liars), "events": world.events}
    counts[FINAL_BLOCKS] = max(replica.height for replica in world.replicas)
    weights_note = " with unequal seats" if schedule.weights else ""
    counts[f"{FORKS_AMONG}{schedule.nodes} replicas" + weights_note] = 1
    counts |= {EXCUSED + reason: 1 for reason in world.excuses}
    happened = {key: count for key, count in sorted(counts.items()) if count}
    digest = f"{world.digest:016x}"  # a hash of all events, which a replay must reproduce
    reached = frozenset(situations.seen)
    return _with_step_report(Outcome(schedule.seed, tactic, breaches, happened, digest, reached), world)


def _with_step_report(outcome: Outcome, world: ForkWorld) -> Outcome:
    """Add which steps took effect (`played`), why others did not, and for a logged run a readable summary."""
    story = () if world.sink is None else world.story.lines()
    return replace(
        outcome,
        story=story,
        letters=world.story.letters() if story else {},
        unplayed=world.unplayed,
        played=world.played,
    )


def spell_out(schedule: ForkSchedule) -> ForkSchedule:
    """Rerun a failing schedule, and return it with the liar's actual messages in place of the seeds that drew them."""
    world = _make_world(schedule, find_adapter(schedule.protocol).checkers(), None)
    # The run is known to fail, by a violation or by any exception of the protocol.
    with suppress(Exception):
        _run_rounds(world, schedule)
    # The other steps are `Say` (one given message) and `Propose` (messages drawn during the run). `sent_lies` has a
    # `Say` for each message that either has sent.
    steps: list[Step] = [
        *(step for step in schedule.steps if isinstance(step, Delay | Restart | Silence)),
        *world.sent_lies,
    ]
    return replace(schedule, steps=tuple(sorted(steps, key=lambda step: step.round)))


def _make_world(schedule: ForkSchedule, checkers: Sequence[Checker], sink: Sink | None) -> ForkWorld:
    factory = find_adapter(schedule.protocol).factory()
    ids = [replica_id(place) for place in range(schedule.nodes)]
    parameters = parameters_of(schedule.protocol, schedule.nodes, schedule.weights)
    # `schedule.lies` is keyed by the liar's index, and is empty without a liar.
    world = ForkWorld(factory, parameters, ids, seed=schedule.seed, liars=schedule.lies, checkers=checkers, sink=sink)
    # Without `wire`, honest messages are passed as objects instead of being encoded and verified.
    world.wire = False
    # Indexing a parameter that the schedule omits gives the protocol's default.
    world.parameters = WithDefaults(parameters, schedule.protocol, complete=parameters)
    return world


def _run_rounds(world: ForkWorld, schedule: ForkSchedule) -> int:
    """Run the rounds with faults, heal the network, and return the protocol's initial timeout in milliseconds.

    The faults end when the schedule's rounds are over, a round gets stuck, or a rival block has had its chance.
    """
    world.begin(schedule)
    timeout_ms = find_adapter(schedule.protocol).unit_ms(world.parameters)
    # Timeouts double, so a round may last as long as all before it. Allow twice that, plus three initial timeouts.
    while _run_round(world, 3 * timeout_ms + 2 * world.elapsed_ms) and world.round <= schedule.rounds:
        if world.decision is not None and world.round > world.decision.round + _TURNS_AFTER_DECISION * schedule.nodes:
            break
    _check_progress_despite_liar(world, schedule)
    world.end()  # stops the liar and all faults
    return timeout_ms


def _check_progress_despite_liar(world: ForkWorld, schedule: ForkSchedule) -> None:
    """Check that a tolerated liar alone, on a perfect network, has not kept blocks from becoming final."""
    committee = world.replicas[0].engine.committee
    is_network_perfect = not any(isinstance(step, Delay | Restart) for step in schedule.steps)
    # `faults` is f, the Byzantine voting weight that the committee tolerates.
    if not is_network_perfect or world.decision is not None or committee.weigh(world.liars) > committee.faults:
        return
    rounds_without_block = schedule.rounds - world.last_finalising_round
    # The rounds to allow for one turn of each replica. A liar may lead one round per unit of its weight in a row.
    rotation = max(schedule.nodes, committee.weigh(world.liars))
    # `unsettled` describes the work that the replicas have not finished; it is empty if there is none.
    if rounds_without_block >= _TURNS_TO_FINALISE * rotation and find_adapter(schedule.protocol).unsettled(world):
        detail = (
            "on a perfect network, no block became final "
            f"in rounds {world.last_finalising_round + 1} to {schedule.rounds}"
        )
        raise Violation("liveness", detail)


def _outlast_timeouts(world: ForkWorld, adapter: Adapter) -> None:
    """Submit the last transaction early, and grant it two more rounds before `await_progress` starts its deadline."""
    world.submit(LAST)
    # As in `_run_rounds`, allow twice the elapsed time for the first round. The second may take twice that again.
    world.run_until(lambda: not adapter.unsettled(world), (2 + 4) * world.elapsed_ms)


def _run_round(world: ForkWorld, limit_ms: int) -> bool:
    """Run until a later round begins; return False if none does in this time."""
    starting_round = world.round

    def has_ended() -> bool:
        world.poll_new_round()  # updates `world.round`, and schedules a new round's steps
        return world.round > starting_round

    return world.run_until(has_ended, limit_ms)
