"""Time to finality of payments where hops are slow and members stay offline.

Each run has constant delays and the same offline members from its beginning to its end: nothing heals. Protocols start
with their default timeouts and have to learn the rest. Their engines order payments over modelled wires, as in
`choice`; a payment counts as final when half of the members that are online have made it final, or have it `depth`
blocks deep where blocks have no certificate.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, field
from statistics import median
from typing import Any

from raclette.lab.compare.plan import DEPTH_DEFAULT
from raclette.lab.measured_runs import each_run
from raclette.lab.tolerance import too_many
from raclette.lab.workers import Died
from raclette.primitives.errors import ConfigError, RacletteError
from raclette.primitives.signing import NODE_ID_BYTES
from raclette.primitives.units import MILLISECOND, MINUTE, SECOND
from raclette.protocols import PROTOCOLS, find_protocol, unknown_protocol
from raclette.protocols.outage import tolerance
from raclette.protocols.parameters import parse_parameters
from raclette.sim.config import MINING_INTERVAL_S
from raclette.sim.engines import run_engines
from raclette.sim.engines.run import WORK_START, EnginesReport, EnginesRun
from raclette.sim.faults import Crash
from raclette.sim.measured_code import measured_code
from raclette.sim.models import Lan

# Milliseconds that every message takes: a rack, a continent, the longest way round the world, a satellite, and two that
# only a broken or overloaded network has.
HOPS_MS = (5, 50, 200, 1_000, 5_000, 20_000)
SIZES = (4, 10, 31)
PAYMENTS = 12
# Between two payments, so that most find an idle network: hops, and the least in ns.
PACE_HOPS, PACE_MIN = 16, SECOND
# Where blocks come by luck, payments have to wait for many of them.
PACE_MINED = 8 * MINING_INTERVAL_S * SECOND
# Timeout after the last payment, in hops and at least in ns.
PATIENCE_HOPS, PATIENCE_MIN = 100, 2 * MINUTE
# Of each member's uplink: wide enough to add nothing to a hop.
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
    """Payment latencies of one run. They are None if the run failed or a payment did not become final; see `why`."""

    protocol: str
    nodes: int
    offline: int
    hop_ms: int
    median_ms: float | None = None
    longest_ms: float | None = None
    why: str = ""

    def to_json(self) -> dict[str, Any]:
        """Return the fields for JSON."""
        return asdict(self)


def offline_max(protocol: str, nodes: int) -> int:
    """Return how many of `nodes` equal members may stay offline in a new chain; always less than half."""
    model = find_protocol(protocol).parameters
    ids = ["0x" + number.to_bytes(NODE_ID_BYTES, "big").hex() for number in range(1, nodes + 1)]
    named = {"validators": ids} if "validators" in model.model_fields else {}
    parameters = parse_parameters(model, model.written_out(named))
    most = (nodes - 1) // 2
    if (found := tolerance(parameters, [1] * nodes)) is not None:
        return min(found.offline, most)
    count = 0
    while count < most and not too_many(protocol, range(count + 1), nodes, [1] * nodes):
        count += 1
    return count


def cases_of(
    protocols: Sequence[str] = tuple(PROTOCOLS),
    sizes: Sequence[int] = SIZES,
    hops_ms: Sequence[int] = HOPS_MS,
    parameters: Mapping[str, Mapping[str, Any]] | None = None,
) -> Iterator[Case]:
    """Yield each size with no and with the most tolerated offline members. Raises ConfigError."""
    for protocol in protocols:
        if wrong := unknown_protocol(protocol):
            raise ConfigError(f"protocols: {wrong}")
        chosen = (parameters or {}).get(protocol, {})
        for nodes in sizes:
            for offline in sorted({0, offline_max(protocol, nodes)}):
                yield from (Case(protocol, nodes, offline, hop, chosen) for hop in hops_ms)


def measure(case: Case) -> Latency:
    """Run one case. Errors of the protocol become its `why`."""
    try:
        waits = _waits(case)
    except RacletteError as error:
        return Latency(*_key(case), why=str(error))
    if len(waits) < case.payments:
        return Latency(*_key(case), why=f"{len(waits)} of {case.payments} payments became final")
    return Latency(*_key(case), median(waits) / MILLISECOND, max(waits) / MILLISECOND)


def measure_all(
    cases: Sequence[Case], *, jobs: int = 1, progress: Callable[[Latency], None] = lambda latency: None
) -> list[Latency]:
    """Return the latencies in the order of `cases`, calling `progress` as each finishes."""
    found: dict[tuple[str, int, int, int], Latency] = {}
    code = measured_code(case.protocol for case in cases)
    for case, result in each_run(code, measure, sorted(cases, key=_effort, reverse=True), jobs):
        if isinstance(result, Died):
            result = Latency(*_key(case), why=str(result))
        found[_key(case)] = result
        progress(result)
    return [found[_key(case)] for case in cases]


def _key(of: Case | Latency) -> tuple[str, int, int, int]:
    return of.protocol, of.nodes, of.offline, of.hop_ms


def _effort(case: Case) -> int:
    """Return the case's relative cost."""
    return case.nodes**2 * case.hop_ms


def _waits(case: Case) -> list[float]:
    """Return the latency in ns of each payment that became final."""
    # Engines say themselves whether certificates make their blocks final: for some it depends on the parameters.
    engine = EnginesRun.make(protocol=case.protocol, nodes=case.nodes, parameters=case.parameters).world.nodes[0].engine
    depth = 0 if engine.needs_certificate else case.depth
    pace = max(PACE_MINED if depth else PACE_MIN, PACE_HOPS * case.hop_ms * MILLISECOND)
    patience = max(PATIENCE_MIN, PATIENCE_HOPS * case.hop_ms * MILLISECOND)
    # Spread over the committee, the first leader among them.
    offline = [place * case.nodes // case.offline for place in range(case.offline)]
    report = run_engines(
        protocol=case.protocol,
        nodes=case.nodes,
        network=Lan(case.hop_ms * MILLISECOND, BITS_PER_SECOND),
        parameters=case.parameters,
        blocks=case.payments + depth,
        items=1,
        pace=pace,
        seed=case.seed,
        faults=tuple(Crash(0, node) for node in offline),
        deadline=WORK_START + case.payments * pace + patience,
    )
    return list(_latencies(report, pace, depth))[: case.payments]


def _latencies(report: EnginesReport, pace: int, depth: int) -> Iterator[float]:
    """Yield latencies, assuming that payments became final in the order of submission."""
    final = [median(decision.settled) for decision in report.decisions if decision.settled][depth:]
    number = 0
    for end, decision in zip(final, report.decisions, strict=False):
        for _ in range(decision.items):
            yield end - WORK_START - number * pace
            number += 1
