"""Execution of a comparison of protocols on simulated whole nodes, and its summary over seeds.

A `Comparison` holds the settings that put several protocols under the same network and load. It expands into `Job`s:
one protocol under one seed in one *case*, which is "calm" (no fault), "crash", "liar" (a Byzantine node) or
"partition". `run_comparison` turns each job into a `Row`, and `summarise` averages the rows that differ only in seed.

- The *load* is the period in which clients submit transactions. Its first part is the *warm-up*.
- A block is *final* once an honest node finalises it or has `depth` blocks on top of it. Protocols with certificates
  (a quorum's votes) get `depth` 0, which turns the second way off.
- A simulation's *report* has totals and violated invariants. Its *record* is the timeline that `sim.measures` reads.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import asdict, dataclass, field, replace
from itertools import islice
from typing import Any

from raclette.lab.compare.plan import Comparison, Job, case_of, finality_allowance, jobs_of
from raclette.lab.compare.timeouts import timeout_of
from raclette.lab.measured_runs import each_run
from raclette.lab.report.statistics import Estimate, mean
from raclette.lab.workers import Died, WorkerDied
from raclette.node.node import Node
from raclette.primitives.errors import InvariantBroken
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.sim import measures
from raclette.sim.censored_waits import Waits
from raclette.sim.config import SimConfig
from raclette.sim.measured_code import measured_code
from raclette.sim.record import NEVER, RunRecord, WarmUp
from raclette.sim.simulate import SimReport, Simulation, view_of

# The percentiles of latency that each run keeps; 100 is the longest wait.
PERCENTS = (0, 1, *range(5, 100, 5), 99, 100)


@dataclass(frozen=True)
class Row:
    """The results of one run. None stands for a quantity that the run did not measure.

    Quantities are those of `sim.measures`; latency and pause end with finality at the first honest node. Latency is of
    the `measured` transactions, which were submitted after the warm-up; `latency_quantiles_ms` has a value for each of
    `PERCENTS`. Throughput, traffic and `blocks` are counted from the warm-up to the end of the load. All other numbers
    cover the whole run, which took `virtual_s`.

    `pause_s` is the longest virtual time in which a transaction waited and none became final; it is a lower bound
    unless the run `recovered`. `held`: no checker objected and nothing final was reverted. `parameters` are all of the
    protocol's, as the run had them.
    """

    protocol: str
    case: str
    seed: int
    finality: str  # how blocks became final, such as "certificate" or "depth 6"
    lie: str  # the Byzantine node's behaviour; empty without one
    beyond: str  # how that node exceeds what the protocol tolerates; empty if it does not
    submitted: int
    final: int  # submitted transactions that became final
    height: int
    latency_p50_ms: float | None
    latency_p99_ms: float | None
    throughput: float | None
    pause_s: float
    messages_per_block: float | None
    bytes_per_block: float | None
    messages_per_transaction: float | None
    bytes_per_transaction: float | None
    evidence: int  # proofs of misbehaviour, at the node that has most
    reverted: int  # final blocks that a reorganisation removed
    held: bool
    violated: str  # names of the checkers that found a violation
    digest: str  # a hash of all events, which identifies the run
    measured: int = 0
    latency_quantiles_ms: tuple[float | None, ...] = ()
    timeout_ms: float | None = None  # after which a silent leader is replaced
    timeout_parameter: str = ""  # the name of the protocol's parameter that sets this timeout
    blocks: int | None = None
    virtual_s: float | None = None
    parameters: tuple[tuple[str, str], ...] = ()

    @property
    def recovered(self) -> bool:
        """Whether all submitted transactions became final."""
        return self.final == self.submitted

    def to_json(self) -> dict[str, Any]:
        """Return the fields and `recovered` for JSON."""
        return asdict(self) | {"parameters": dict(self.parameters), "recovered": self.recovered}


# The fields of `Row` that a `Summary` averages, with their units, in the order in which they are shown.
QUANTITIES: Mapping[str, str] = {
    "latency_p50_ms": "ms",
    "latency_p99_ms": "ms",
    "throughput": "1/s",
    "pause_s": "s",
    "messages_per_block": "messages",
    "bytes_per_block": "bytes",
    "messages_per_transaction": "messages",
    "bytes_per_transaction": "bytes",
}


def run_job(comparison: Comparison, job: Job) -> Row:
    """Run one job; the result is deterministic."""
    case = case_of(comparison, job)
    simulation, depth = build_simulation(comparison, case.config)
    report, record = run_until_final(simulation, depth, case.config.duration)
    # In this list, `executed` is the time at which a transaction became final, or `NEVER`.
    transactions = measures.confirmations(record, depth)
    waits, reverted = measures.latencies(record, transactions), len(measures.reverted_blocks(record, depth))
    quantiles = dict(zip(PERCENTS, latency_quantiles(waits, PERCENTS), strict=True))
    messages_per_block, bytes_per_block = measures.traffic_per_block(record) or (None, None)
    messages_per_transaction, bytes_per_transaction = measures.traffic_per_transaction(record) or (None, None)
    timeout_ms, timeout_parameter = timeout_of(job.protocol, record.conditions.parameters)
    return Row(
        protocol=job.protocol,
        case=job.case,
        seed=job.seed,
        finality=_describe_finality(depth, record),
        lie=", ".join(report.liars.values()),
        beyond=case.beyond,
        submitted=report.submitted,
        final=sum(transaction.executed != NEVER for transaction in transactions),
        height=report.height,
        latency_p50_ms=quantiles[50],
        latency_p99_ms=quantiles[99],
        throughput=measures.throughput(record),
        pause_s=measures.longest_pause(transactions, record.end) / SECOND,
        messages_per_block=messages_per_block,
        bytes_per_block=bytes_per_block,
        messages_per_transaction=messages_per_transaction,
        bytes_per_transaction=bytes_per_transaction,
        evidence=report.evidence,
        reverted=reverted,
        held=not report.violations and not reverted,
        violated=", ".join(dict.fromkeys(violation["checker"] for violation in report.violations)),
        digest=report.digest,
        measured=len(waits.ended) + len(waits.censored),  # a censored wait was still open when the run ended
        latency_quantiles_ms=tuple(quantiles.values()),
        timeout_ms=timeout_ms,
        timeout_parameter=timeout_parameter,
        blocks=len(measures.window_blocks(record)),
        virtual_s=record.end / SECOND,
        parameters=tuple((key, str(value)) for key, value in record.conditions.parameters.items()),
    )


def build_simulation(comparison: Comparison, config: SimConfig) -> tuple[Simulation, int]:
    """Build the simulation; return it with its finality depth, which is 0 with certificates.

    Only a built node tells whether it uses certificates. If it does not, the simulation is built again with extra time
    (`finality_allowance`) for the last transactions to reach the depth.
    """

    def simulation_of(config: SimConfig) -> Simulation:
        warm_up = WarmUp(time=config.workload.start + comparison.warm_up_s * SECOND)
        return Simulation(config, record=True, warm_up=warm_up, rates_until=load_end)

    load_end = config.duration  # `simulation_of` measures rates up to here, even if the duration is extended
    simulation = simulation_of(config)
    nodes = (host.node for host in simulation.world.hosts if host.honest)
    if any(isinstance(node, Node) and node.engine.needs_certificate for node in nodes):
        return simulation, 0
    extended_duration = load_end + finality_allowance(config.protocol, config.parameters, comparison.depth)
    return simulation_of(replace(config, duration=extended_duration)), comparison.depth


def run_until_final(simulation: Simulation, depth: int, load_end: int) -> tuple[SimReport, RunRecord]:
    """Run a recorded simulation. With a `depth`, stop early once every transaction lies that deep.

    An early stop also needs the load to be over (`load_end`, ns) and the nodes to have converged: `simulation.missing`
    returns what they still lack. Otherwise the simulation runs to its own end.
    """
    world = simulation.world
    for _ in simulation.steps():  # each step advances virtual time by one slice
        if (
            depth
            and world.kernel.now >= load_end
            and _are_all_at_depth(simulation, depth)
            and not simulation.missing(world)
        ):
            break
    report = simulation.finish()
    if simulation.record is None:
        raise InvariantBroken("the run has no record")
    return report, simulation.record


def _are_all_at_depth(simulation: Simulation, depth: int) -> bool:
    """Return whether all transactions were executed, and none is in the top `depth` blocks of an honest node."""
    host = next(host for host in simulation.world.hosts if host.honest and host.alive)
    top = islice(simulation.archive.branch(view_of(host).head), depth)  # from the head downwards
    return not simulation.clients.waiting and not any(block.transactions for block in top)


def is_by_depth(comparison: Comparison) -> bool:
    """Return whether any compared protocol has finality by depth. Raises ConfigError."""
    comparison.validate()
    calm = (case_of(comparison, Job(name, "calm", comparison.first_seed)) for name in comparison.protocols)
    return any(build_simulation(comparison, case.config)[1] for case in calm)


def _describe_finality(depth: int, record: RunRecord) -> str:
    """Describe how blocks became final. "Its own word" means that nodes declared them final without a certificate."""
    if not depth:
        return "certificate"
    is_declared = any(record.honest[final.node] for final in record.finals)
    return f"its own word, or depth {depth}" if is_declared else f"depth {depth}"


def latency_quantiles(waits: Waits, percents: Sequence[int]) -> list[float | None]:
    """Return percentiles in ms; None for those beyond what was observed. 100 is the longest wait, if all ended."""
    longest = waits.ended[-1] if waits.ended and not waits.censored else None  # `ended` is ascending
    times = (longest if percent == 100 else waits.percentile(percent) for percent in percents)
    return [None if time is None else time / MILLISECOND for time in times]


def _run_task(task: tuple[Comparison, Job]) -> Row:
    return run_job(*task)


def run_comparison(
    comparison: Comparison, *, jobs: int = 1, progress: Callable[[Row], None] | None = None
) -> list[Row]:
    """Run every `Job` on `jobs` worker processes. Raises ConfigError, WorkerDied.

    `progress` gets each row as it arrives; the result is in the order of `jobs_of`.
    """
    planned, rows = list(jobs_of(comparison)), {}
    # A fingerprint of the source code. `each_run` checks it around every run, so that all runs use the same code.
    code = measured_code(comparison.protocols, [comparison.ledger])
    for (_, job), row in each_run(code, _run_task, [(comparison, job) for job in planned], jobs):
        if isinstance(row, Died):  # the worker process ended without a result
            raise WorkerDied(f"{job.protocol}, {job.case}, seed {job.seed}: {row}")
        rows[job] = row
        if progress is not None:
            progress(row)
    return [rows[job] for job in planned]


@dataclass(frozen=True)
class Summary:
    """A protocol in a case, over all seeds.

    `estimates` are means with 95 % confidence intervals (Student's t) of the `samples`. Both have only the quantities
    that every run measured: if some runs lack a value, a mean over the rest would leave out the worst runs.
    `quantiles` are such means for each of `PERCENTS`.

    `held` and `recovered` count runs. `final`, `submitted` and `reverted` are sums of the rows' fields, and `evidence`
    is their maximum.
    """

    protocol: str
    case: str
    finality: str
    lie: str
    beyond: str
    runs: int
    held: int
    recovered: int
    final: int
    submitted: int
    reverted: int
    evidence: int
    violated: str
    estimates: Mapping[str, Estimate]
    samples: Mapping[str, Sequence[float]] = field(default_factory=dict)
    quantiles: Mapping[int, Estimate] = field(default_factory=dict)
    timeout_ms: float | None = None
    timeout_parameter: str = ""

    def is_lower_bound(self, quantity: str) -> bool:
        """Return whether the end of a run cut the quantity short: a pause, while transactions still waited."""
        return quantity == "pause_s" and self.recovered < self.runs

    def to_json(self) -> dict[str, Any]:
        """Return the counts, and value, low and high of each quantity; None for what was not measured."""
        values = {key: value for key, value in vars(self).items() if key not in ("estimates", "samples", "quantiles")}
        return values | {name: _estimate_json(self.estimates.get(name)) for name in QUANTITIES}


def _estimate_json(estimate: Estimate | None) -> dict[str, float | None] | None:
    if estimate is None:
        return None
    return estimate._asdict() if estimate.has_interval else {"value": estimate.value, "low": None, "high": None}


def summarise(rows: Sequence[Row]) -> list[Summary]:
    """Return a summary for each protocol and case, in order of appearance."""
    groups: dict[tuple[str, str], list[Row]] = {}
    for row in rows:
        groups.setdefault((row.protocol, row.case), []).append(row)
    return [_summary(group) for group in groups.values()]


def _summary(rows: Sequence[Row]) -> Summary:
    first = rows[0]  # supplies the descriptive fields, which are taken to be equal for all seeds
    samples = {
        name: values for name in QUANTITIES if (values := _values_if_complete([getattr(row, name) for row in rows]))
    }
    # Transpose the rows' percentiles into pairs of (percent, its value in each run); none if the rows have none.
    columns = zip(PERCENTS, zip(*(row.latency_quantiles_ms for row in rows), strict=True), strict=False)
    return Summary(
        protocol=first.protocol,
        case=first.case,
        finality=first.finality,
        lie=first.lie,
        beyond=first.beyond,
        runs=len(rows),
        held=sum(row.held for row in rows),
        recovered=sum(row.recovered for row in rows),
        final=sum(row.final for row in rows),
        submitted=sum(row.submitted for row in rows),
        reverted=sum(row.reverted for row in rows),
        evidence=max(row.evidence for row in rows),
        violated=", ".join(dict.fromkeys(row.violated for row in rows if row.violated)),
        estimates={name: mean(values) for name, values in samples.items()},
        samples=samples,
        quantiles={percent: mean(values) for percent, column in columns if (values := _values_if_complete(column))},
        timeout_ms=first.timeout_ms,
        timeout_parameter=first.timeout_parameter,
    )


def _values_if_complete(values: Sequence[float | None]) -> list[float]:
    """Return the values, or an empty list if one is missing."""
    return [] if None in values else [value for value in values if value is not None]


__all__ = ["QUANTITIES", "Row", "Summary", "build_simulation", "run_comparison", "run_job", "summarise"]
