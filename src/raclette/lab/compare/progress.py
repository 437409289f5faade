"""Time to finality of payments on slow networks with offline members, for `raclette lab progress`.

A *hop* is the delay of one message. It is constant within a run, and the same members (validators or miners) are
offline throughout. Protocols start with their default timeouts, and must adapt them to the delay. Only *engines*, the
consensus state machines, are simulated. A payment counts as final when half of the online members have finalised it or,
where blocks have no certificate of votes, have `depth` blocks on top of it.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, field
from statistics import median
from typing import Any

from raclette.lab.compare.plan import DEPTH_DEFAULT, block_time, finality_allowance
from raclette.lab.measured_runs import each_run
from raclette.lab.tolerance import too_many
from raclette.lab.workers import Died
from raclette.primitives.errors import ConfigError, RacletteError
from raclette.primitives.signing import NODE_ID_BYTES
from raclette.primitives.units import MILLISECOND, MINUTE, SECOND
from raclette.protocols import PROTOCOLS, find_protocol, unknown_protocol
from raclette.protocols.outage import tolerance_under
from raclette.sim import measures
from raclette.sim.engines import run_engines
from raclette.sim.engines.run import WORK_START, EnginesRun
from raclette.sim.faults import Crash
from raclette.sim.measured_code import measured_code
from raclette.sim.models import Lan

# Milliseconds that every message takes: a rack, a continent, the longest way round the world, a satellite, and two that
# only a broken or overloaded network has.
HOPS_MS = (5, 50, 200, 1_000, 5_000, 20_000)
SIZES = (4, 10, 31)
PAYMENTS = 12
# Time between two payments, long enough that most find the network idle: in hops, and its minimum in ns.
PACE_HOPS, PACE_MIN = 16, SECOND
# Without certificates, payments are also at least this many block times apart.
PACE_BLOCKS = 8
# Time limit after the last payment: in hops, and its minimum in ns. Without certificates it is at least
# `finality_allowance`, a generous time for mining `depth` more blocks.
PATIENCE_HOPS, PATIENCE_MIN = 400, 2 * MINUTE
# Bandwidth of each member's uplink, high enough to add nothing to a hop.
BITS_PER_SECOND = 10**9


@dataclass(frozen=True)
class Case:
    """One run: `offline` of `nodes` members are never there, and every message takes `hop_ms`."""

    protocol: str
    nodes: int
    offline: int
    hop_ms: int
    parameters: Mapping[str, Any] = field(default_factory=dict)
    depth: int = DEPTH_DEFAULT
    payments: int = PAYMENTS
    seed: int = 1


@dataclass(frozen=True)
class Latency:
    """Payment latencies of one run. They are None if the run failed or a payment did not become final; see `why`.

    `over_ms` is how long the first such payment had waited when the run was cut off.
    """

    protocol: str
    nodes: int
    offline: int
    hop_ms: int
    median_ms: float | None = None
    longest_ms: float | None = None
    why: str = ""
    over_ms: float | None = None

    def to_json(self) -> dict[str, Any]:
        """Return the fields for JSON."""
        return asdict(self)


def offline_max(protocol: str, nodes: int, parameters: Mapping[str, Any] | None = None) -> int:
    """Return how many of `nodes` equal members may stay offline in a new chain; always less than half.

    `parameters` override the protocol's defaults. Raises ConfigError if they are invalid for this many members.
    """
    chosen = dict(parameters or {})
    model = find_protocol(protocol).parameters
    # Build the parameters of a new genesis (`written_out`), with placeholder validators if the protocol lists any.
    ids = ["0x" + number.to_bytes(NODE_ID_BYTES, "big").hex() for number in range(1, nodes + 1)]
    members = {"validators": ids} if "validators" in model.model_fields else {}
    values = model.written_out(members | chosen)
    minority = (nodes - 1) // 2
    if (outage_bound := tolerance_under(protocol, values, [1] * nodes)) is not None:
        return min(outage_bound.offline, minority)
    # The protocol has no known bound for outages, so use the number of Byzantine nodes that it tolerates.
    count = 0
    while count < minority and not too_many(protocol, range(count + 1), nodes, [1] * nodes, chosen):
        count += 1
    return count


def cases_of(
    protocols: Sequence[str] = tuple(PROTOCOLS),
    sizes: Sequence[int] = SIZES,
    hops_ms: Sequence[int] = HOPS_MS,
    parameters: Mapping[str, Mapping[str, Any]] | None = None,
) -> Iterator[Case]:
    """Yield the cases for each protocol, size and hop. Raises ConfigError.

    Each combination runs with all members online, and with as many offline as the protocol tolerates under its
    `parameters`.
    """
    for protocol in protocols:
        if problem := unknown_protocol(protocol):
            raise ConfigError(f"protocols: {problem}")
        overrides = (parameters or {}).get(protocol, {})
        for nodes in sizes:
            try:
                tolerated = offline_max(protocol, nodes, overrides)
            except ConfigError:  # parameters such as `weights` fit only one size; `measure` reports the others
                tolerated = 0
            for offline in sorted({0, tolerated}):
                yield from (Case(protocol, nodes, offline, hop, overrides) for hop in hops_ms)


def measure(case: Case) -> Latency:
    """Run one case. Errors of the protocol become its `why`."""
    try:
        waits, unfinished_wait = _waits(case)
    except RacletteError as error:
        return Latency(*_key(case), why=str(error))
    if len(waits) < case.payments:
        why = f"{len(waits)} of {case.payments} payments became final within the run's time limit"
        return Latency(*_key(case), why=why, over_ms=unfinished_wait / MILLISECOND)
    return Latency(*_key(case), median(waits) / MILLISECOND, max(waits) / MILLISECOND)


def measure_all(
    cases: Sequence[Case], *, jobs: int = 1, progress: Callable[[Latency], None] = lambda latency: None
) -> list[Latency]:
    """Return the latencies in the order of `cases`, calling `progress` as each finishes."""
    latencies: dict[tuple[str, int, int, int], Latency] = {}
    # `each_run` checks this fingerprint around every run, so that all of them use the same code.
    code = measured_code(case.protocol for case in cases)
    for case, result in each_run(code, measure, sorted(cases, key=_relative_cost, reverse=True), jobs):
        if isinstance(result, Died):
            result = Latency(*_key(case), why=str(result))
        latencies[_key(case)] = result
        progress(result)
    return [latencies[_key(case)] for case in cases]


def _key(run: Case | Latency) -> tuple[str, int, int, int]:
    return run.protocol, run.nodes, run.offline, run.hop_ms


def _relative_cost(case: Case) -> int:
    """Return the case's relative cost."""
    return case.nodes**2 * case.hop_ms


def _waits(case: Case) -> tuple[list[float], int]:
    """Return the latency in ns of each payment that became final, and how long the next one had waited at the end."""
    # Engines say themselves whether certificates make their blocks final: for some it depends on the parameters.
    engine = EnginesRun.make(protocol=case.protocol, nodes=case.nodes, parameters=case.parameters).world.nodes[0].engine
    depth = 0 if engine.needs_certificate else case.depth
    hop_ns, block_ns = case.hop_ms * MILLISECOND, block_time(case.protocol, case.parameters)
    pace_ns = max(PACE_BLOCKS * block_ns if depth else PACE_MIN, PACE_HOPS * hop_ns)
    timeout_ns = max(
        PATIENCE_MIN, PATIENCE_HOPS * hop_ns, finality_allowance(case.protocol, case.parameters, depth) if depth else 0
    )
    # Spread the offline members evenly, starting with node 0, the first leader.
    offline = [index * case.nodes // case.offline for index in range(case.offline)]
    report = run_engines(
        protocol=case.protocol,
        nodes=case.nodes,
        network=Lan(hop_ns, BITS_PER_SECOND),
        parameters=case.parameters,
        # The workload is `blocks` batches of `items` payments, `pace_ns` ns apart, from the time `WORK_START` on.
        blocks=case.payments + depth,
        items=1,
        pace=pace_ns,
        seed=case.seed,
        faults=tuple(Crash(0, node) for node in offline),  # at time 0, without a restart
        deadline=WORK_START + case.payments * pace_ns + timeout_ns,
    )
    # `settled` has the times at which the members finalised or adopted a block. Dropping the first `depth` times pairs
    # block i with the time of block i + depth. `ends` then has (time of finality, payments) for each block.
    settled_times = [round(median(decision.settled)) - WORK_START for decision in report.decisions if decision.settled]
    final_times = settled_times[depth:]
    ends = [(end, decision.items) for end, decision in zip(final_times, report.decisions, strict=False)]
    # All engines are handed a payment at the same instant. Add the hop that gossip between whole nodes would take.
    waits = [wait + hop_ns for wait in measures.portion_waits(ends, items=1, pace=pace_ns)][: case.payments]
    return waits, report.virtual_ns - WORK_START - len(waits) * pace_ns
