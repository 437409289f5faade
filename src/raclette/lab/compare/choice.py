"""Latency-throughput curves of the protocols, and their longest waits with a faulty leader (`lab compare --which`).

To choose a protocol, a user needs its latency under load on a given network, a `Place`. `measure_all` makes a `Trial`
of each protocol and place. `Trial.measure` returns a `Curve` of `Load` points, and `Trial.trouble` the longest waits.

For speed, curves simulate only *engines*, the consensus state machines, without a ledger or processing time. The gossip
of transactions is modelled as one more hop and less uplink capacity. Whole nodes, up to `WHOLE_NODES_MAX`, run only
with a faulty leader and at the rate that the user asked for.

- Transactions (*items*) arrive in batches (*portions*) that are `pace` ns apart. In a *burst* all arrive at once.
- `speed` and `rate` both mean transactions per second. The *limit* is a burst's throughput, capped by the uplinks.
- A *wait* is the time from submission to finality, and the *latency* is the mean wait.
- A block is final by a certificate of votes, or *by depth*: once enough blocks are built on it.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import asdict, dataclass, replace
from functools import cached_property
from itertools import accumulate, pairwise
from math import ceil, inf
from statistics import fmean, linear_regression
from typing import Any, NamedTuple

from raclette.chain.genesis import GAS_LIMIT_DEFAULT
from raclette.chain.mempool import SHORT_ID_BYTES
from raclette.chain.transaction import GAS_PER_TRANSACTION
from raclette.engine.contract import Engine
from raclette.lab.compare.plan import Comparison, Job, block_time, parameters_of
from raclette.lab.compare.run import run_job, run_until_final
from raclette.lab.compare.steady import growth, steady_mean
from raclette.lab.measured_runs import each_run
from raclette.lab.workers import Died
from raclette.primitives.errors import ConfigError, RacletteError
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.protocols import declaration_of, find_protocol
from raclette.sim import measures
from raclette.sim.config import MINING_INTERVAL_S, SimConfig, Workload, with_defaults
from raclette.sim.engines import EnginesRun, run_engines
from raclette.sim.engines.run import WORK_START
from raclette.sim.measured_code import measured_code
from raclette.sim.models import Lan, NetworkSpec
from raclette.sim.record import NEVER
from raclette.sim.simulate import Simulation

# Size of a gossiped transaction; blocks carry its short id.
ITEM_BYTES = 250
BLOCK_ITEMS = GAS_LIMIT_DEFAULT // GAS_PER_TRANSACTION  # transactions in a full block
# An assumption: the transactions per second that one core validates and executes. It is a round number near what
# `raclette lab bench live` finds on a server.
CPU_RATE_LIMIT = 5_000
# Portions in a run of the base duration (see `Schedule`).
PORTIONS = 24
# With finality by depth: the length of a run in blocks, and the loads as fractions of the limit. They stay below 1,
# since at the limit the queue of transactions has no steady state.
MINED_BLOCKS, MINED_LOAD_FRACTIONS = 32, (0.5, 0.85)
# The bisection for the highest sustainable load stops at this resolution, as a fraction of the limit.
LOAD_RESOLUTION = 0.16
# Only a timer of at most so many times the interval of full blocks is tried as the limit of the throughput.
_TIMER_BLOCKS_MAX = 32
# Share of an uplink left for votes and blocks at the highest load.
UPLINK_RESERVE = 0.04
# A latency is steady if it grows by no more than the first factor within a run (`steady.growth`). A load is over the
# limit if it still grows by the second factor in the longest run.
STEADY_GROWTH, OVERLOAD_GROWTH = 1.04, 1.25
# A latency above this multiple of the idle one indicates a queue. The queue may grow too slowly to show in a short run,
# so the run is extended.
QUEUEING_FACTOR = 1.75
# Fraction of the offered rate that the throughput must reach in a run that was extended twice or more.
SUSTAINED_FRACTION = 0.95
# Virtual time after the last arrival at which a run is abandoned. With finality by depth it is scaled by block time.
DEADLINE_NS = 900 * SECOND
# Seconds of a run with a faulty leader, each with one transaction. A crash lasts for the middle third.
FAULT_RUN_S = 39
# Most replicas that run as whole nodes, and most executions (replicas times transactions) of such a run.
WHOLE_NODES_MAX, EXECUTIONS_MAX = 20, 30_000
# A run of whole nodes at the user's rate lasts at least this many idle latencies, seconds and transactions.
USER_RUN_LATENCIES, USER_RUN_SECONDS, USER_RUN_TRANSACTIONS = 8, 2, PORTIONS


class Schedule(NamedTuple):
    """Run lengths and loads for a place."""

    full: int  # full blocks in the burst that measures the throughput limit
    single: int  # single transactions that measure the idle latency
    parts: tuple[float, ...]  # the loads, as fractions of the limit
    span: int  # base duration of a load, in idle latencies; 0: as long as the burst took
    carried: float  # a throughput below this fraction of the offered rate means overload
    lengths: tuple[int, ...]  # multiples of the base duration, tried in turn while latency grows


# Simulating n replicas costs n**2, or n**3 if all propose, so more than `FEW_MAX` replicas get shorter runs.
FEW_MAX = 30
SMALL_NETWORK_SCHEDULE = Schedule(
    full=16, single=24, parts=(0.4, 0.7, 0.85, 1.0), span=9, carried=0.8, lengths=(1, 4, 12, 32)
)
LARGE_NETWORK_SCHEDULE = Schedule(full=4, single=4, parts=(0.4, 0.8), span=0, carried=0.65, lengths=(1, 3, 8))
# For `effort`: the measured factor by which the runs for a steady state exceed a protocol's declared CPU seconds.
STEADY_EFFORT = 2.4
# The further factor for the runs with a faulty leader, and the CPU seconds for one node to execute one transaction.
TROUBLE_EFFORT, EXECUTION_S = 1, 0.001


@dataclass(frozen=True)
class Place:
    """A network in which every message takes `delay_ms`, and each replica has an uplink of `mbit_s`."""

    name: str
    nodes: int
    delay_ms: int
    mbit_s: int

    @property
    def schedule(self) -> Schedule:
        """The run lengths and loads for this number of replicas."""
        return SMALL_NETWORK_SCHEDULE if self.nodes <= FEW_MAX else LARGE_NETWORK_SCHEDULE

    def spare_bits_per_s(self, speed: float) -> float:
        """Return the bits per second left of an uplink after gossiping `speed` transactions per second."""
        # Each other replica gets a transaction once, and all uplinks share that traffic equally.
        gossip_bytes = (self.nodes - 1) * ITEM_BYTES
        return self.mbit_s * 1e6 - speed * 8 * gossip_bytes / self.nodes

    @property
    def network(self) -> NetworkSpec:
        """The network's settings for a simulation of whole nodes."""
        return NetworkSpec("constant", latency=self.delay_ms * MILLISECOND, bits_per_s=self.mbit_s * 10**6)

    def __str__(self) -> str:
        return f"{self.nodes} replicas, {self.delay_ms} ms apart, with uplinks of {self.mbit_s:,} Mbit/s"

    @property
    def peak_rate(self) -> float:
        """The highest rate of transactions that the uplinks can gossip while keeping `UPLINK_RESERVE` free."""
        bits_per_transaction = self.spare_bits_per_s(0) - self.spare_bits_per_s(1)  # on each uplink
        return (1 - UPLINK_RESERVE) * self.mbit_s * 1e6 / bits_per_transaction


COUNTRY = Place("ten in one country", nodes=10, delay_ms=10, mbit_s=100)
PLACES = (
    Place("four machines in a rack", 4, 1, 1_000),
    COUNTRY,
    Place("ten round the world", 10, 80, 100),
    Place("ten at home, with slow uplinks", 10, 20, 10),
    Place("twenty in one country", 20, 10, 100),
)
MORE_PLACES = (
    *PLACES,
    Place("fifty round the world", 50, 80, 100),
    Place("a hundred in one country", 100, 10, 100),
)


@dataclass(frozen=True)
class Load:
    """A point of a curve: a rate of transactions, and their mean time from submission to finality after the warm-up.

    `low_ms` and `high_ms` are the 95 % confidence interval, None without one. `seconds` is the virtual time of load.
    `growing` means that the latency still rose in the longest run, so that of the steady state is higher. `whole_nodes`
    is False if only engines ran.
    """

    speed: float
    latency_ms: float
    low_ms: float | None = None
    high_ms: float | None = None
    seconds: float | None = None
    growing: bool = False
    whole_nodes: bool = False

    @property
    def bounds(self) -> tuple[float, float]:
        """The confidence interval in ms. If there is none, both bounds are the mean latency."""
        if self.low_ms is None or self.high_ms is None:
            return self.latency_ms, self.latency_ms
        return self.low_ms, self.high_ms


@dataclass(frozen=True)
class Curve:
    """A protocol's loads in a place; if there are none, `why` has the reason. `by_depth`: finality by depth.

    `asked` is the run at the user's rate; None without one, if it is not sustained, or if it is above the limit.
    `limited_by` names what sets that limit, with its value.
    """

    protocol: str
    place: Place
    loads: tuple[Load, ...] = ()  # the idle network first, then rising rates
    by_depth: bool = False
    why: str = ""
    asked: Load | None = None
    limited_by: str = ""

    @property
    def latency_ms(self) -> float:
        """The idle latency."""
        return self.loads[0].latency_ms

    @property
    def peak_rate(self) -> float:
        """The highest sustained rate, in transactions per second."""
        return max(load.speed for load in self.loads)

    def to_json(self) -> dict[str, Any]:
        """Return the fields for JSON."""
        return asdict(self)


@dataclass(frozen=True)
class Trouble:
    """Longest waits of whole nodes in `place`, whose leader crashed (`died_ms`) or equivocated (`lied_ms`).

    A wait is None if its run failed with the error `why`, or ended with a transaction not final. `virtual_s` is the
    length of the shortest run that ended so. `timeout_parameter` names the parameter behind the leader's `timeout_ms`.
    `beyond` says how the equivocating node exceeded what the protocol tolerates; it is empty if it did not.
    """

    protocol: str
    died_ms: float | None
    lied_ms: float | None
    timeout_ms: float | None = None
    timeout_parameter: str = ""
    why: str = ""
    place: Place = COUNTRY
    virtual_s: float | None = None
    beyond: str = ""

    def to_json(self) -> dict[str, Any]:
        """Return the fields for JSON."""
        return asdict(self)


@dataclass(frozen=True)
class Outcome:
    """The result of a run in which `items` transactions arrived every `pace` ns.

    `ends` has a pair for each block: the time (ns) when it first became final, and its number of transactions.
    """

    ends: tuple[tuple[int, int], ...]
    items: int
    pace: int

    @property
    def offered_rate(self) -> float:
        """The offered transactions per second. Not defined for a burst, whose `pace` is 0."""
        return self.items * SECOND / self.pace

    @property
    def count(self) -> int:
        """Transactions that became final."""
        return sum(number for _, number in self.ends)

    @property
    def waits(self) -> list[float]:
        """The mean wait (ns) of each portion that became final completely."""
        return measures.portion_waits(self.ends, self.items, self.pace)

    @property
    def longest_pause(self) -> int:
        """The longest time (ns) in which no block became final."""
        return max(later - earlier for earlier, later in pairwise([0, *(end for end, _ in self.ends)]))

    @property
    def speed(self) -> float:
        """Final transactions per second, by regression over the last three quarters of blocks; 0 if simultaneous."""
        begin = len(self.ends) // 4
        times = [end for end, _ in self.ends][begin:]
        if times[0] == times[-1]:
            return 0.0
        final_so_far = list(accumulate(number for _, number in self.ends))[begin:]
        return linear_regression(times, final_so_far).slope * SECOND


@dataclass(frozen=True)
class Trial:
    """A protocol in a place, to be run with several loads, and with the user's `rate` if that is not 0."""

    comparison: Comparison  # the settings that all protocols share
    protocol: str
    place: Place
    rate: int = 0

    def validate(self) -> None:
        """Raise ConfigError for invalid parameters."""
        self._engine()

    @cached_property
    def by_depth(self) -> bool:
        """Whether blocks are final by depth instead of by certificate."""
        return not self._engine().needs_certificate

    @cached_property
    def _block_time(self) -> int:
        return block_time(self.protocol, self.parameters)

    @property
    def _deadline(self) -> int:
        return DEADLINE_NS * self._block_time // (MINING_INTERVAL_S * SECOND) if self.by_depth else DEADLINE_NS

    def _engine(self) -> Engine:
        """Build a run without starting it, and return one of its engines."""
        run = EnginesRun.make(protocol=self.protocol, nodes=self.place.nodes, parameters=self.parameters)
        return run.world.nodes[0].engine

    @property
    def parameters(self) -> Mapping[str, Any]:
        """The parameters that override the protocol's defaults."""
        return parameters_of(replace(self.comparison, nodes=self.place.nodes), self.protocol)

    def run(self, portions: int, items: int, pace: int) -> Outcome | None:
        """Send `portions` of `items` transactions, `pace` ns apart. Return None if none became final."""
        speed = items * SECOND / pace if pace else 0.0  # a burst's gossip is not charged to the uplinks
        network = Lan(self.place.delay_ms * MILLISECOND, round(self.place.spare_bits_per_s(speed)))
        return self._run_on(network, self.parameters, portions, items, pace)

    def _run_on(
        self, network: Lan, parameters: Mapping[str, Any], portions: int, items: int, pace: int
    ) -> Outcome | None:
        report = run_engines(
            protocol=self.protocol,
            nodes=self.place.nodes,
            network=network,
            parameters=parameters,
            blocks=portions,  # despite its name, the number of arriving batches
            items=items,
            item_bytes=SHORT_ID_BYTES,
            block_items=BLOCK_ITEMS,
            pace=pace,
            seed=self.comparison.first_seed,
            kernel="reference",  # the plain Python simulator, not the compiled one
            deadline=WORK_START + portions * pace + self._deadline,
        )
        # With finality by depth, block i is final when block i + depth is adopted. `settled[0]` is when the first node
        # finalised or adopted a block, and `WORK_START` when the first portion arrived.
        depth = self.comparison.depth if self.by_depth else 0
        final_times = [decision.settled[0] - WORK_START for decision in report.decisions][depth:]
        # `zip` drops the last `depth` blocks, which never became final.
        ends = tuple((end, decision.items) for end, decision in zip(final_times, report.decisions, strict=False))
        return Outcome(ends, items, pace) if any(number for _, number in ends) else None

    def measure(self) -> Curve:
        """Measure the curve from the idle network to the throughput limit.

        A burst of full blocks estimates the limit, and single transactions give the idle latency. Then rising fractions
        of the limit are run, with a bisection below the first that is not sustained. The user's rate comes last.
        """
        by_depth, schedule, block_ns = self.by_depth, self.place.schedule, self._block_time
        burst = self.run(MINED_BLOCKS if by_depth else schedule.full, BLOCK_ITEMS, pace=0)
        if burst is None:
            idle = None
        elif by_depth:
            idle = self.run(MINED_BLOCKS, 1, pace=block_ns)
        else:
            idle = self.run(schedule.single, 1, pace=_idle_pace(burst))
        if burst is None or idle is None:
            why = f"nothing was final after {self._deadline // SECOND:,} virtual seconds"
            return Curve(self.protocol, self.place, why=why)
        if not by_depth and idle.count < schedule.single:
            why = f"only {idle.count} of {schedule.single} transactions became final in an idle network"
            return Curve(self.protocol, self.place, why=why)
        if not by_depth and idle.count > schedule.single:  # waits are matched by their order, and would be too short
            why = f"the final blocks counted {idle.count} transactions, although {schedule.single} were sent"
            return Curve(self.protocol, self.place, why=why)
        rate_limit = min(burst.speed or self.place.peak_rate, self.place.peak_rate)
        burst_duration, _ = burst.ends[-1]
        duration_ns = (schedule.span * fmean(idle.waits)) or burst_duration
        # In a shorter run, a single pause would push the throughput below `carried`, and look like an overload.
        duration_ns = max(duration_ns, burst.longest_pause / (1 - schedule.carried))
        pace = round(MINED_BLOCKS * block_ns if by_depth else duration_ns) // PORTIONS
        idle_load = self._curve_point(idle)
        loads = [idle_load]
        sustained = 0.0  # the highest fraction of the limit that was sustained so far
        # The first load is the processor's limit, if that is lower than the schedule's.
        fractions = (
            MINED_LOAD_FRACTIONS
            if by_depth
            else (min(schedule.parts[0], CPU_RATE_LIMIT / rate_limit), *schedule.parts[1:])
        )
        for fraction in fractions:
            load = self._measure_steady(fraction * rate_limit, pace, idle_load)
            if load is None:
                loads += self._bisect(sustained, fraction, rate_limit, pace, idle_load)
                break
            loads.append(load)
            sustained = fraction
        curve = Curve(self.protocol, self.place, tuple(loads), by_depth)
        curve = replace(curve, limited_by=self._limit_of(curve.peak_rate, burst))
        # Try the user's rate up to `LOAD_RESOLUTION` above the highest sustained load; the true limit may lie there.
        # With finality by depth there is no such margin: those runs are too noisy to show an overload.
        is_possible = self.rate <= (
            curve.peak_rate if by_depth else min(self.place.peak_rate, curve.peak_rate + LOAD_RESOLUTION * rate_limit)
        )
        return replace(curve, asked=self._measure_user_rate(pace, idle_load)) if self.rate and is_possible else curve

    def _limit_of(self, peak_rate: float, burst: Outcome) -> str:
        """Name what limits the throughput: the links, or full blocks and whatever spaces them.

        The burst is repeated with each suspect eased by a factor of two, and the greatest gain decides.
        """
        place, parameters = self.place, self._all_parameters
        links, blocks = f"the links ({place.mbit_s:,} Mbit/s)", f"the block size ({BLOCK_ITEMS:,} transactions) and"
        if peak_rate >= (1 - 2 * LOAD_RESOLUTION) * place.peak_rate:  # gossip alone nearly fills the uplinks
            return links
        if self.by_depth:
            return f"{blocks} the time between blocks ({self._block_time / SECOND:g} s)"
        # At its peak, the protocol has only what gossip leaves of the uplinks.
        spare, delay = round(place.spare_bits_per_s(peak_rate)), place.delay_ms * MILLISECOND
        suspects: dict[str, tuple[Lan, dict[str, int]]] = {
            links: (Lan(delay, 2 * spare), {}),
            f"{blocks} the delay ({place.delay_ms} ms)": (Lan(delay // 2, spare), {}),
        }
        # A much longer timer cannot be what spaces the blocks.
        longest_ms = _TIMER_BLOCKS_MAX * 1_000 * BLOCK_ITEMS / (burst.speed or place.peak_rate)
        for name, value in parameters.items():
            if name.endswith("_ms") and isinstance(value, int) and 1 < value <= longest_ms:
                suspects[f"{blocks} a timer ({name} = {value})"] = Lan(delay, spare), {name: value // 2}
        return max(suspects, key=lambda name: self._burst_speed(*suspects[name]))

    def _burst_speed(self, network: Lan, overrides: Mapping[str, Any]) -> float:
        """Return the throughput of a burst with other links or parameters; 0 if the protocol refuses these."""
        try:
            burst = self._run_on(network, {**self.parameters, **overrides}, self.place.schedule.full, BLOCK_ITEMS, 0)
        except ConfigError:
            return 0.0
        return 0.0 if burst is None else burst.speed or inf  # a speed of 0: all blocks were final at once

    @property
    def _all_parameters(self) -> Mapping[str, Any]:
        return with_defaults(self.protocol, find_protocol(self.protocol).parameters.written_out(self.parameters))

    def _measure_user_rate(self, pace: int, idle: Load) -> Load | None:
        """Run the user's rate, on whole nodes if that is affordable; return None if it is not sustained."""
        rate, nodes = self.rate, self.place.nodes
        count = max(
            USER_RUN_TRANSACTIONS, ceil(rate * max(USER_RUN_SECONDS, USER_RUN_LATENCIES * idle.latency_ms / 1_000))
        )
        if self.by_depth or nodes > WHOLE_NODES_MAX or nodes * count > EXECUTIONS_MAX:
            # Run only engines. A portion has a whole number of transactions, so adjust the pace to keep the rate.
            items = max(1, round(rate * pace / SECOND))
            return self._measure_steady(rate, items * SECOND // rate, idle)
        config = SimConfig(
            protocol=self.protocol,
            nodes=nodes,
            seed=self.comparison.first_seed,
            network=self.place.network,
            parameters=self.parameters,
            workload=Workload(count=count, interval=SECOND // rate),
        )
        # Depth 0 means finality by certificate, for which `load_end` is unused.
        _, record = run_until_final(Simulation(config, record=True), depth=0, load_end=0)
        transaction_times = measures.confirmations(record, depth=0)
        waits = [(final - start) / MILLISECOND for start, final in transaction_times if final != NEVER]
        if len(waits) < count or (latency_growth := growth(waits)) > OVERLOAD_GROWTH:
            return None
        return replace(_load_of(rate, waits, count / rate), growing=latency_growth > STEADY_GROWTH, whole_nodes=True)

    def _bisect(self, low: float, high: float, limit: float, pace: int, idle: Load) -> Iterator[Load]:
        """Bisect between a sustainable and an unsustainable share of `limit`, yielding the sustainable loads."""
        while high - low > LOAD_RESOLUTION:
            middle = (low + high) / 2
            load = self._measure_steady(middle * limit, pace, idle)
            if load is None:
                high = middle
            else:
                yield load
                low = middle

    def _measure_steady(self, speed: float, pace: int, idle: Load) -> Load | None:
        """Measure the steady state at `speed` transactions a second; return None if there is none."""
        schedule, items = self.place.schedule, max(1, round(speed * pace / SECOND))
        if self.by_depth:
            # Random block times hide a trend in a run of affordable length; the interval shows that noise.
            outcome = self.run(PORTIONS, items, pace)
            return self._curve_point(outcome) if outcome is not None and outcome.waits else None
        # Repeat with longer runs until the latency stops growing.
        lengths = schedule.lengths
        for length in lengths:
            outcome = self.run(length * PORTIONS, items, pace)
            if outcome is None or outcome.count < length * PORTIONS * items:
                return None
            is_third_or_later = length > lengths[1]
            required_fraction = SUSTAINED_FRACTION if is_third_or_later else schedule.carried
            if outcome.speed < required_fraction * outcome.offered_rate:
                return None
            load, latency_growth = self._curve_point(outcome), growth(outcome.waits)
            is_among_last_two = length >= lengths[-2]
            if not is_among_last_two and load.latency_ms > QUEUEING_FACTOR * idle.latency_ms:
                continue
            tolerated_growth = OVERLOAD_GROWTH if length == lengths[-1] else STEADY_GROWTH
            if latency_growth <= tolerated_growth:
                return replace(load, growing=latency_growth > STEADY_GROWTH)
        return None

    def _curve_point(self, outcome: Outcome) -> Load:
        """Convert a run of engines into a point of the curve, adding one hop for the gossip of each transaction."""
        waits = [wait / MILLISECOND + self.place.delay_ms for wait in outcome.waits]
        return _load_of(outcome.offered_rate, waits, len(waits) * outcome.pace / SECOND)

    def trouble(self) -> Trouble:
        """Measure single transactions while the leader crashes, and while it equivocates."""
        place = self.place
        settings = replace(
            self.comparison, nodes=place.nodes, network=place.network, seconds=FAULT_RUN_S, rate=1, warm_up=0
        )
        crash_row, equivocation_row = (
            run_job(settings, Job(self.protocol, case, settings.first_seed)) for case in ("crash", "liar")
        )
        return Trouble(
            self.protocol,
            died_ms=crash_row.latency_quantiles_ms[-1],  # the 100th percentile: the longest wait
            lied_ms=equivocation_row.latency_quantiles_ms[-1],
            timeout_ms=equivocation_row.timeout_ms,
            timeout_parameter=equivocation_row.timeout_parameter,
            place=place,
            # The shortest of the runs that ended while transactions still waited.
            virtual_s=min(
                (row.virtual_s or 0 for row in (crash_row, equivocation_row) if not row.recovered), default=None
            ),
            beyond=equivocation_row.beyond,
        )


def _idle_pace(burst: Outcome) -> int:
    """Return a time (ns) between transactions at which each finds the network idle.

    An engine can hold back its next block for longer than one block takes, which the pauses of a `burst` show.
    The added second lets the messages that follow a decision end.
    """
    return SECOND + 2 * burst.longest_pause


def _load_of(speed: float, waits_ms: Sequence[float], seconds: float) -> Load:
    """Return a point with the mean wait after the warm-up, and its confidence interval."""
    estimate = steady_mean(waits_ms)
    low, high = (max(0.0, estimate.low), estimate.high) if estimate.has_interval else (None, None)
    return Load(speed, estimate.value, low, high, seconds)


def _run_task(task: tuple[Trial, bool]) -> Curve | Trouble:
    trial, has_faulty_leader = task
    try:
        return trial.trouble() if has_faulty_leader else trial.measure()
    except RacletteError as error:
        return _failure_result(trial, has_faulty_leader, str(error))


def _failure_result(trial: Trial, has_faulty_leader: bool, why: str) -> Curve | Trouble:
    if has_faulty_leader:
        return Trouble(trial.protocol, died_ms=None, lied_ms=None, why=why, place=trial.place)
    return Curve(trial.protocol, trial.place, why=why)


def measure_all(
    comparison: Comparison,
    places: Sequence[Place] = PLACES,
    *,
    rate: int = 0,
    jobs: int = 1,
    progress: Callable[[Curve | Trouble], None] = lambda result: None,
) -> tuple[list[Curve], list[Trouble]]:
    """Measure all curves, also at `rate`, and the faults, calling `progress` with each result. Raises ConfigError."""
    comparison.validate()
    tasks = list(tasks_of(comparison, places, rate))
    for name in comparison.protocols:
        Trial(comparison, name, COUNTRY).validate()
    results: list[Curve | Trouble] = []
    # `each_run` checks this fingerprint around every run, so that all of them use the same code.
    code = measured_code(comparison.protocols, [comparison.ledger])
    longest_first = sorted(tasks, key=lambda task: -task[0].place.nodes)
    for (trial, has_faulty_leader), result in each_run(code, _run_task, longest_first, jobs):
        if isinstance(result, Died):  # its worker process died
            result = _failure_result(trial, has_faulty_leader, str(result))
        results.append(result)
        progress(result)
    return in_order(comparison, places, results)


def in_order(
    comparison: Comparison, places: Sequence[Place], results: Sequence[Curve | Trouble]
) -> tuple[list[Curve], list[Trouble]]:
    """Split the results into curves and troubles, sorted by place and protocol."""
    names = list(comparison.protocols)
    curves = sorted(
        (result for result in results if isinstance(result, Curve)),
        key=lambda curve: (places.index(curve.place), names.index(curve.protocol)),
    )
    troubles = sorted(
        (result for result in results if isinstance(result, Trouble)), key=lambda result: names.index(result.protocol)
    )
    return curves, troubles


def effort(comparison: Comparison, places: Sequence[Place], rate: int = 0) -> float:
    """Estimate the CPU seconds of `measure_all`."""
    total_s = 0.0
    for trial, has_faulty_leader in tasks_of(comparison, places):
        # A protocol declares its CPU seconds for ten replicas, and the exponent by which they grow with their number.
        seconds, exponent = declaration_of(trial.protocol).effort
        schedule_factor = 1 if trial.place.nodes <= FEW_MAX else 0.3  # the runs of `LARGE_NETWORK_SCHEDULE` are shorter
        size = max(0.5, schedule_factor * (trial.place.nodes / 10) ** exponent)  # cost relative to ten replicas
        total_s += seconds * size * STEADY_EFFORT * (TROUBLE_EFFORT if has_faulty_leader else 1)
        if not has_faulty_leader:
            total_s += EXECUTION_S * min(EXECUTIONS_MAX, trial.place.nodes * rate * USER_RUN_SECONDS)
    return total_s


def tasks_of(comparison: Comparison, places: Sequence[Place], rate: int = 0) -> Iterator[tuple[Trial, bool]]:
    """Yield each trial, and whether it has a faulty leader. Faults are run in the only place, or else in `COUNTRY`."""
    for place in places:
        yield from ((Trial(comparison, name, place, rate), False) for name in comparison.protocols)
    fault_place = replace(places[0], nodes=min(places[0].nodes, WHOLE_NODES_MAX)) if len(places) == 1 else COUNTRY
    yield from ((Trial(comparison, name, fault_place), True) for name in comparison.protocols)
