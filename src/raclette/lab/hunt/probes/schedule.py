"""Schedules of the tactic `probes`: a committee, its liars, and each event of its honest replicas.

That tactic searches for violations of a protocol's safety proof by *probes*: it gives copies of replicas forged or late
events. A *schedule* is the resulting run as data, which can be replayed, shrunk and stored as JSON. A *liar* is a
Byzantine replica, a *place* is a replica's index, and its *seats* are its voting weight.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace
from typing import Any

from raclette.lab.hunt.forks.schedule import NODES_MAX, committee_of, format_replicas
from raclette.lab.hunt.tactic import Schedule, with_one_removed
from raclette.primitives.errors import ConfigError
from raclette.primitives.spelling import accepted_are
from raclette.sim.harness.replica import replica_name

RECEIVE, FETCH, TIMER, SUBMIT, RESTART = "receive", "fetch", "timer", "submit", "restart"
_TEXTS = {
    RECEIVE: "receives {name} from r{sender}",
    FETCH: "fetches a block from r{sender}",
    TIMER: "reaches its timer {name}",
    SUBMIT: "gets a transaction",
    RESTART: "restarts",
}
# A description lists at most this many steps, the last ones.
_LISTED_MAX = 8


@dataclass(frozen=True, slots=True)
class Step:
    """An event at the replica `place`, no earlier than `time` nanoseconds into the run.

    `name` is that of a timer, or a message's kind. `data`, a message or transaction, and `block` are hexadecimal.
    """

    time: int
    place: int
    action: str
    name: str = ""
    sender: int = 0
    data: str = ""
    block: str = ""

    def __str__(self) -> str:
        return f"r{self.place} " + _TEXTS[self.action].format(name=self.name, sender=self.sender)


@dataclass(frozen=True)
class ProbeSchedule(Schedule):
    """Inputs of a run, and statistics of the search that found it."""

    protocol: str
    seed: int
    nodes: int
    # The seats of each replica; empty if each has one.
    weights: tuple[int, ...] = ()
    liars: tuple[int, ...] = ()
    # The number of probes that the search ran, and why it skipped some of its work, if it did.
    probes: int = 0
    skipped: str = ""
    steps: tuple[Step, ...] = ()
    # Violations that the search suspected and their replay did not show. A replay file does not store this count.
    unconfirmed: int = field(default=0, compare=False)
    parts_field = "steps"  # the field from which shrinking removes items

    @property
    def places(self) -> int:
        return self.nodes

    @property
    def lies(self) -> Mapping[int, str]:
        return dict.fromkeys(self.liars, "liar")

    def simpler(self) -> Iterator[ProbeSchedule]:
        """Yield the schedule without each liar in turn, for shrinking."""
        return (replace(self, liars=fewer) for fewer in with_one_removed(self.liars))

    def name_of(self, place: int) -> str:
        return replica_name(place)

    def describe(self) -> list[str]:
        seats = f" with {', '.join(map(str, self.weights))} seats" if self.weights else ""
        lines = [f"{self.nodes} {self.protocol} engines{seats}; liars: {format_replicas(self.liars) or 'none'}"]
        if len(self.steps) > _LISTED_MAX:
            lines.append(f"the last {_LISTED_MAX} of {len(self.steps)} steps:")
        return [*lines, *map(str, self.steps[-_LISTED_MAX:])]

    def to_json(self) -> dict[str, Any]:
        return {key: value for key, value in super().to_json().items() if key != "unconfirmed"}

    def check(self, path: str) -> None:
        if not 2 <= self.nodes <= NODES_MAX:
            raise ConfigError(f"{path}.nodes: {self.nodes}; accepted are 2 to {NODES_MAX}")
        committee, places = committee_of(self.protocol, self.nodes, self.weights), set(range(self.nodes))
        if not places.issuperset(self.liars) or committee.weigh(set(self.liars)) > committee.faults:
            rule = f"replica numbers below {self.nodes} that together hold at most {committee.faults} of the seats"
            raise ConfigError(
                f"{path}.liars: {list(self.liars)} cannot be the liars (Byzantine replicas); choose {rule}"
            )
        for number, step in enumerate(self.steps):
            where = f"{path}.steps.{number}"
            if step.action not in _TEXTS:
                raise ConfigError(f"{where}.action: {step.action!r} is unknown; {accepted_are(step.action, _TEXTS)}")
            if step.place not in places.difference(self.liars) or step.sender not in places:
                raise ConfigError(
                    f"{where}: {step}; use replica numbers below {self.nodes}; `place` must be an honest replica, and "
                    "only `sender` may be a liar (a Byzantine replica)"
                )
            try:
                bytes.fromhex(f"{step.data} {step.block}")
            except ValueError:
                raise ConfigError(f"{where}: 'data' or 'block' is damaged; both must be hexadecimal bytes") from None
