"""Settings of a comparison of protocols, and the simulator's configuration for each of its fault `CASES`.

The *load* is the period in which clients submit transactions. A *liar* is a Byzantine node, and its *lie* is its
behaviour. A block is final by a certificate of votes or, without one, *by depth*: once enough blocks are built on it.

Protocols run with their default parameters, apart from the user's overrides and those that a protocol needs to tolerate
one liar among this many nodes (`Declaration.fit`). Nothing is tuned to the network, because tuning for one workload
hurts another; see docs/study/compare-protocols.md.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from statistics import mode
from typing import Any

from raclette.lab.tolerance import too_many
from raclette.ledgers import unknown_ledger
from raclette.primitives.errors import ConfigError
from raclette.primitives.spelling import did_you_mean
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.protocols import PROTOCOLS, find_protocol, unknown_protocol
from raclette.sim.config import MINING_INTERVAL_S, NODES_MAX, SimConfig, Workload, with_defaults
from raclette.sim.faults import Crash, Fault, Partition
from raclette.sim.liars import LIARS, LiarSpec
from raclette.sim.models import NetworkSpec
from raclette.sim.simulate import Simulation, view_of

# The fewest nodes among which every protocol tolerates one liar. The bound of `ballot` is a ninth of the weight.
NODES_DEFAULT = 10
# Virtual seconds of load: enough for a few proof-of-work blocks before, during and after a fault.
SECONDS_DEFAULT = 60
# Transactions per virtual second: far below every protocol's limit, so that queueing adds no latency.
RATE_DEFAULT = 2
# Depth at which a block of proof of work is called final here: Bitcoin's habit.
DEPTH_DEFAULT = 6
# With finality by depth, a run goes on after the load for at most this multiple of the mean time to reach that depth.
FINALITY_TIME_FACTOR = 10
# The default warm-up is the load's duration divided by this.
WARM_UP_PARTS = 10
CASES: Mapping[str, str] = {
    "calm": "nothing goes wrong",
    "crash": "the leader is down for a third of the load",
    "liar": "node 0 equivocates (without an adversary for the protocol, it runs twice with one key)",
    "partition": "two halves do not hear each other for a third of the load",
}
_FIRST_LEADER = 0  # the node that lies


@dataclass(frozen=True)
class Comparison:
    """Settings of a comparison.

    The load lasts `seconds` at `rate`. `depth` makes blocks without certificates final. `parameters` override each
    protocol's defaults. Latency, throughput and traffic exclude the first `warm_up` seconds (None: a tenth), and the
    latter two end with the load.
    """

    protocols: Sequence[str] = tuple(PROTOCOLS)
    nodes: int = NODES_DEFAULT
    network: str | NetworkSpec = "wan"
    seeds: int = 3
    first_seed: int = 1
    seconds: int = SECONDS_DEFAULT
    rate: int = RATE_DEFAULT
    depth: int = DEPTH_DEFAULT
    parameters: Mapping[str, Mapping[str, Any]] = field(default_factory=dict)
    ledger: str = "bank"
    warm_up: int | None = None

    @property
    def warm_up_s(self) -> int:
        """The length of the warm-up in virtual seconds."""
        return self.seconds // WARM_UP_PARTS if self.warm_up is None else self.warm_up

    def validate(self) -> None:
        """Raise ConfigError for an invalid option."""
        for name in (*self.protocols, *self.parameters):
            if problem := unknown_protocol(name):
                raise ConfigError(f"protocols: {problem}")
        if not self.protocols or len(set(self.protocols)) != len(self.protocols):
            raise ConfigError("protocols: the list is empty or repeats a name; give one or more different names")
        if problem := unknown_ledger(self.ledger):
            raise ConfigError(f"ledger: {problem}")
        for name, overrides in self.parameters.items():
            self._check_parameters(name, overrides)
        limits = {
            "nodes": (self.nodes, 4, NODES_MAX),
            "seeds": (self.seeds, 1, 1_000),
            "seconds": (self.seconds, 3, 3_600),
            "rate": (self.rate, 1, 1_000),
            "depth": (self.depth, 1, 1_000),
        }
        for name, (value, low, high) in limits.items():
            if not low <= value <= high:
                raise ConfigError(f"{name}: {value}; accepted are {low} to {high}")
        if not 0 <= self.warm_up_s <= self.seconds // 3:
            raise ConfigError(
                f"warm-up: {self.warm_up} s; accepted are 0 to {self.seconds // 3}, since faults begin after a third "
                f"of the {self.seconds} s of load"
            )

    def _check_parameters(self, protocol: str, overrides: Mapping[str, Any]) -> None:
        if protocol not in self.protocols:
            compared = ", ".join(self.protocols)
            raise ConfigError(
                f"{protocol}.{next(iter(overrides))}: {protocol} is not compared in this run, so its parameters "
                f"cannot be set; accepted are {compared}"
            )
        known = find_protocol(protocol).parameters.model_fields
        for key in overrides:
            if key not in known:
                hint = did_you_mean(key, known)
                raise ConfigError(f"{protocol}.{key}: unknown key; {hint}accepted are {', '.join(known)}")


@dataclass(frozen=True)
class Case:
    """A run's configuration. `beyond` says how its liar exceeds what the protocol tolerates, or is empty."""

    config: SimConfig
    beyond: str


@dataclass(frozen=True)
class Job:
    """One run: a protocol in a case under a seed."""

    protocol: str
    case: str
    seed: int


def jobs_of(comparison: Comparison) -> Iterator[Job]:
    """Yield all runs, protocol by protocol. Raises ConfigError."""
    comparison.validate()
    for protocol in comparison.protocols:
        for case in CASES:
            for seed in range(comparison.first_seed, comparison.first_seed + comparison.seeds):
                yield Job(protocol, case, seed)


def case_of(comparison: Comparison, job: Job) -> Case:
    """Build a job's configuration. A crash or partition lasts for the middle third of the load."""
    third = comparison.seconds * SECOND // 3
    start = SECOND  # when the load begins
    faults: tuple[Fault, ...] = ()
    liars: dict[int, LiarSpec] = {}
    parameters = parameters_of(comparison, job.protocol)
    if job.case == "crash":
        calm = case_of(comparison, Job(job.protocol, "calm", job.seed)).config
        faults = (Crash(start + third, _leader_at(calm, start + third), lasting=third),)
    elif job.case == "partition":
        half = comparison.nodes // 2
        groups = (tuple(range(half)), tuple(range(half, comparison.nodes)))
        faults = (Partition(start + third, groups, lasting=third),)
    elif job.case == "liar":
        liars = {_FIRST_LEADER: LiarSpec(lie_in(job.protocol))}
    config = SimConfig(
        protocol=job.protocol,
        ledger=comparison.ledger,
        nodes=comparison.nodes,
        seed=job.seed,
        network=comparison.network,
        parameters=parameters,
        workload=Workload(count=comparison.seconds * comparison.rate, interval=SECOND // comparison.rate, start=start),
        faults=faults,
        liars=liars,
        duration=start + comparison.seconds * SECOND,
    )
    hash_power = [1] * comparison.nodes
    return Case(config, beyond=too_many(job.protocol, liars, comparison.nodes, hash_power, parameters))


def _leader_at(config: SimConfig, time: int) -> int:
    """Simulate up to `time` (ns), and return the leader that most nodes name; node 0 if the protocol names none."""
    world = Simulation(config).world
    world.run_until(time)
    indices = {"0x" + host.node_id.hex(): host.index for host in world.hosts}
    named = (view_of(host).consensus().get("leader") for host in world.hosts)
    return mode([indices[leader] for leader in named if leader in indices] or [_FIRST_LEADER])


def block_time(protocol: str, parameters: Mapping[str, Any]) -> int:
    """Return the expected ns per block: the mining interval, or the voting window (`window_ms`) if that is longer."""
    resolved = with_defaults(protocol, {"block_interval_s": MINING_INTERVAL_S, **parameters})
    return max(int(resolved["block_interval_s"]) * SECOND, int(resolved.get("window_ms", 0)) * MILLISECOND)


def finality_allowance(protocol: str, parameters: Mapping[str, Any], depth: int) -> int:
    """Return the most virtual ns that a transaction may take to be mined, and to get `depth` blocks on top."""
    return FINALITY_TIME_FACTOR * (depth + 1) * block_time(protocol, parameters)


def parameters_of(comparison: Comparison, protocol: str) -> dict[str, Any]:
    """Return the protocol's overrides: those fitted to the number of nodes, then the user's."""
    overrides = comparison.parameters.get(protocol, {})
    return {**find_protocol(protocol).declared.fit(comparison.nodes, overrides), **overrides}


def lie_in(protocol: str) -> str:
    """Return "equivocate" if the protocol supports that lie, else "twins": two copies of a node that share its key."""
    return "equivocate" if LIARS["equivocate"].fits(protocol) else "twins"
