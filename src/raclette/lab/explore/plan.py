"""An explored schedule as data, and its exact replay without caching or state merging.

The model checker delivers messages in rounds. Its *calm* schedule is the fault-free one, and a *deviation* changes one
round at one *place* (a replica's index). Plans are saved and replayed like the schedules of the *hunt*, Raclette's
randomised fault testing.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from raclette.lab.explore.moves import FAULTS, Move, Moves
from raclette.lab.explore.search import TimedMove, calm_rounds_limit
from raclette.lab.explore.single_replica import ReplicaHost
from raclette.lab.explore.transitions import Broken, Machine
from raclette.lab.hunt.engines.schedule import NODES_MAX
from raclette.lab.hunt.outcome import Breach, Outcome
from raclette.lab.hunt.tactic import Schedule, Sink, format_pairs
from raclette.primitives.errors import ConfigError
from raclette.primitives.units import MILLISECOND
from raclette.sim.harness.adapter import find_adapter
from raclette.sim.harness.replica import replica_name

# The name under which the hunt knows this kind of schedule.
TACTIC = "explored"
# Length of a round in transcripts and diagrams.
ROUND_NS = 10 * MILLISECOND
# The description of each kind of deviation; it follows the replica's name.
_DESCRIPTIONS: Mapping[str, str] = {
    "lost": "loses message {which} of this round",
    "late": "gets message {which} of this round a round later",
    "lie": "first receives a conflicting message from the same author (lie {which})",
    "false": "broadcasts a false proposal (lie {which})",
    "alone": "is the only replica to receive the previous round's messages",
    "slow": "and all others time out before this round's messages arrive",
    "early": "has its timer {which} run out before this round's messages",
    "crash": "crashes between two effects (moment {which}) and starts again",
}


@dataclass(frozen=True)
class Deviation:
    """A `fault` at `place` in one round, applied to the message, crash point or timer `which`."""

    round: int
    fault: str
    place: int
    which: str = "0"


@dataclass(frozen=True)
class Plan(Schedule):
    """The calm schedule of `nodes` replicas with these deviations. See `hunt.tactic.Schedule`."""

    protocol: str
    nodes: int
    parameters: Mapping[str, Any] = field(default_factory=dict)
    deviations: tuple[Deviation, ...] = ()
    seed: int = 0
    parts_field = "deviations"  # the field that lists the schedule's removable parts

    @property
    def places(self) -> int:
        return self.nodes

    @property
    def weight(self) -> int:
        """The number of deviations, with those of the kinds `FAULTS` counted twice."""
        return sum(2 if deviation.fault in FAULTS else 1 for deviation in self.deviations)

    def name_of(self, place: int) -> str:
        return replica_name(place)

    def describe(self) -> list[str]:
        parameters = format_pairs(self.parameters, ", ")
        lines = [f"{self.nodes} {self.protocol} engines, in rounds", f"parameters {parameters or 'as they are'}"]
        for deviation in self.deviations:
            description = _DESCRIPTIONS[deviation.fault].format(which=deviation.which)
            lines.append(f"{deviation.round:>4}  r{deviation.place} {description}")
        return lines

    def check(self, path: str) -> None:
        if not 1 <= self.nodes <= NODES_MAX:
            raise ConfigError(f"{path}.nodes: {self.nodes}; accepted are 1 to {NODES_MAX}")
        for number, deviation in enumerate(self.deviations):
            if deviation.fault not in _DESCRIPTIONS:
                raise ConfigError(
                    f"{path}.deviations.{number}.fault: {deviation.fault!r}; accepted are {', '.join(_DESCRIPTIONS)}"
                )
            if not 0 <= deviation.place < self.nodes or deviation.round < 0:
                raise ConfigError(
                    f"{path}.deviations.{number}: place {deviation.place} or round {deviation.round} is out of range; "
                    f"the place (a replica's number) must be 0 to {self.nodes - 1}, and the round must not be negative"
                )


def make_plan(protocol: str, nodes: int, parameters: Mapping[str, Any], timed_moves: Sequence[TimedMove]) -> Plan:
    """Build the plan of a search finding."""
    return Plan(protocol, nodes, parameters, tuple(Deviation(at, *move) for at, move in timed_moves))


def play(plan: Plan, sink: Sink | None = None) -> Outcome:
    """Replay a plan, and return its outcome with the first violation, if any. `sink` receives the log of events."""
    host = ReplicaHost(find_adapter(plan.protocol), plan.nodes, plan.parameters)
    machine = Machine(host, exact=True)  # never merge equivalent states
    moves, remaining, rounds = Moves(machine), sorted(plan.deviations, key=lambda deviation: deviation.round), 0
    breaches: tuple[Breach, ...] = ()
    try:
        state = machine.start()
        while True:
            while remaining and remaining[0].round == rounds:
                deviation = remaining.pop(0)
                host.sink = sink
                if deviation.fault == "crash":  # log the events before the crash
                    # A state lists each replica's local state, and then the index of the messages in flight.
                    local_state = state[deviation.place]
                    inboxes = machine.nets[state[plan.nodes]]
                    machine.step(local_state, inboxes[deviation.place])
                _log_deviation(host, deviation)
                host.sink = None  # `make` tries out other moves, which must not be logged
                state = moves.make(state, Move(deviation.fault, deviation.place, deviation.which))
            host.sink = sink
            after = machine.calm(state)  # one round without a deviation
            host.sink = None
            if after is None:  # all transactions are final
                break
            state, rounds = after, rounds + 1
            host.now += ROUND_NS
            if rounds > calm_rounds_limit(host.slots) + max(
                (deviation.round for deviation in plan.deviations), default=0
            ):
                raise Broken(Breach("liveness", f"{rounds} rounds, and not everything is final"))
    except Broken as broken:
        breaches = (replace(broken.breach, time=host.now - host.start_time).named(plan.name_of),)
    counts = {"rounds": rounds, "deviations": len(plan.deviations)}
    return Outcome(plan.seed, TACTIC, breaches, counts, f"{machine.digest:016x}")


def _log_deviation(host: ReplicaHost, deviation: Deviation) -> None:
    """Log a deviation for the transcript and the diagram."""
    replica = host.instances[deviation.place]
    if deviation.fault == "crash":
        host.note(replica, "crash", {"wiped": False})
        host.note(replica, "restart", {"wiped": False})
    else:
        host.note(replica, deviation.fault, {"which": deviation.which})


__all__ = ["TACTIC", "Deviation", "Plan", "make_plan", "play"]
