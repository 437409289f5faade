"""Measurement of what one faulty validator costs a voting protocol: `raclette lab compare --liars`.

The experiment follows Aardvark's (Clement et al., NSDI 2009). A *cell* is one run of whole nodes with their defaults:
one protocol in one *case*, which is `CALM`, `CRASH` or the kind of a *liar* (Byzantine node), as a scenario names it.
Only payments that were first sent to an honest node are *counted*, since the others wait for their client's retry under
any protocol.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from hashlib import sha256
from math import ceil
from typing import Any, NamedTuple

from raclette.lab.compare.plan import Comparison, parameters_of
from raclette.lab.compare.run import is_by_depth
from raclette.lab.compare.timeouts import timeout_of
from raclette.lab.measured_runs import each_run
from raclette.lab.scenario import Scenario, ScenarioError, run_seed, scenario_from
from raclette.lab.tolerance import too_many
from raclette.lab.workers import Died, WorkerDied
from raclette.primitives.errors import ConfigError
from raclette.primitives.units import SECOND
from raclette.protocols import PROTOCOLS, find_protocol
from raclette.sim import measures
from raclette.sim.censored_waits import Waits
from raclette.sim.config import with_defaults
from raclette.sim.liars import LIARS, LiarKind, LiarSpec
from raclette.sim.measured_code import measured_code
from raclette.sim.record import NEVER, UNKNOWN, RunRecord

CALM, CRASH = "calm", "crash"
# In a list of liars, this stands for every kind that applies.
ALL = "all"
# The first leader.
FAULTY_NODE = 0
# The shortest default load, in which a last pause of a timeout or two lowers the throughput by only a tenth.
LOAD_MIN_S = 20
# How long a run may go on after its load, so that every wait of up to this length is measured.
SETTLE_S = 60
# So many payers that a payment rarely waits for an earlier one of its account, which may lie with the liar.
_ACCOUNTS = 1_000


@dataclass(frozen=True)
class Setup:
    """Settings of the experiment.

    Empty `protocols` selects the built-in voting protocols that tolerate one liar among `nodes`. `seconds` of load is
    by default one rotation of leaders. The cost of a run grows with its payments and blocks, so the default link is
    slow and long: a small `rate` then fills much of it, with few blocks.
    """

    liars: Sequence[str] = (ALL,)
    protocols: Sequence[str] = ()
    nodes: int = 4
    distance_ms: int = 50
    uplink_mbit_s: int = 1
    rate: int = 50
    seconds: int | None = None
    seed: int = 1
    ledger: str = "bank"
    parameters: Mapping[str, Mapping[str, Any]] = field(default_factory=dict)


class Run(NamedTuple):
    """A planned cell."""

    protocol: str
    case: str
    scenario: Scenario


@dataclass(frozen=True)
class Measurement:
    """The figures of a run. Waits are those of the `counted` payments, until finality at the first honest node."""

    counted: int
    final_in_time: int  # counted payments that were final when the load ended
    never_final: int  # if not 0, `worst_wait_s` is a lower bound
    median_wait_s: float | None  # None if the run ended too early to tell
    worst_wait_s: float
    busiest_bytes: int  # the most that one honest node sent in the whole run
    proposers: int  # the validators that made a block of the chain
    behaviour: str  # a hash of all traffic, blocks and times of finality; a liar that never lies leaves it as in calm


@dataclass(frozen=True)
class Cell:
    """The result of a `Run`. `measurement` is None if the run raised; `violations` then has the exception."""

    protocol: str
    case: str
    load_s: int
    measurement: Measurement | None
    violations: Mapping[str, str]  # the first finding of each checker, by its name


def plan(setup: Setup) -> list[Run]:
    """Return all runs, protocol by protocol and with `CALM` first. Raises ConfigError."""
    if not setup.liars or not all(setup.liars) or {CALM, CRASH} & set(setup.liars):
        raise ConfigError(
            f"liars: {','.join(setup.liars)!r}; give {ALL}, or kinds and modules of liars such as delay,my_liar "
            f"({CALM} and {CRASH} are always measured)"
        )
    protocols = setup.protocols or [name for name in PROTOCOLS if not _why_unsuited(setup, name)]
    Comparison(protocols, setup.nodes, parameters=setup.parameters, ledger=setup.ledger).validate()
    runs = []
    for protocol in protocols:
        if reason := _why_unsuited(setup, protocol):
            raise ConfigError(f"protocols: {protocol} cannot be measured with --liars: {reason}")
        every_kind = [kind.name for kind in LIARS.values() if _applies(kind, protocol, setup.ledger)]
        kinds = dict.fromkeys(kind for name in setup.liars for kind in (every_kind if name == ALL else [name]))
        runs += [Run(protocol, case, _scenario(setup, protocol, case)) for case in (CALM, CRASH, *kinds)]
    return runs


def _comparison(setup: Setup, protocol: str) -> Comparison:
    parameters = {name: values for name, values in setup.parameters.items() if name == protocol}
    return Comparison((protocol,), setup.nodes, parameters=parameters, ledger=setup.ledger)


def _why_unsuited(setup: Setup, protocol: str) -> str:
    """Return why the experiment does not apply to the protocol, or "" if it does."""
    comparison = _comparison(setup, protocol)
    if is_by_depth(comparison):
        return "its blocks become final by depth, not by votes"
    liars = {FAULTY_NODE: LiarSpec("silent")}
    excess = too_many(protocol, liars, setup.nodes, [1] * setup.nodes, parameters_of(comparison, protocol))
    return f"{excess}; raise --nodes" if excess else ""


def _applies(kind: LiarKind, protocol: str, ledger: str) -> bool:
    """Return whether the kind attacks this protocol and ledger, and has a default for each of its parameters."""
    try:
        kind.read({}, kind.name)
    except ConfigError:
        return False
    return kind.fits(protocol) and (not kind.ledgers or ledger in kind.ledgers)


def rotation_s(protocol: str, parameters: Mapping[str, Any], nodes: int) -> int:
    """Return the seconds in which each validator leads once, if each uses up its tenure or else its timeout."""
    tenure_ms = find_protocol(protocol).declared.tenure_ms(with_defaults(protocol, parameters), nodes)
    turn_ms = tenure_ms or timeout_of(protocol, parameters)[0] or 0
    return ceil(nodes * turn_ms / 1_000)


def _scenario(setup: Setup, protocol: str, case: str) -> Scenario:
    parameters = parameters_of(_comparison(setup, protocol), protocol)
    load_s = setup.seconds or max(LOAD_MIN_S, rotation_s(protocol, parameters, setup.nodes))
    tables: dict[str, Any] = {
        "nodes": setup.nodes,
        "seeds": setup.seed,
        "ledger": setup.ledger,
        "protocol": {"name": protocol, **parameters},
        "network": {
            "model": "constant",
            "latency": f"{setup.distance_ms}ms",
            "bandwidth": f"{setup.uplink_mbit_s}Mbit/s",
        },
        "workload": {"rate": setup.rate, "count": setup.rate * load_s, "start": "1s", "accounts": _ACCOUNTS},
        "stop": {"seconds": 1 + load_s, "settle": SETTLE_S},
    }
    if case == CRASH:
        tables["faults"] = [{"kind": "crash", "at": "0s", "node": FAULTY_NODE}]
    elif case != CALM:
        tables["liars"] = [{"kind": case, "nodes": [FAULTY_NODE]}]
    try:
        return scenario_from(tables)
    except ScenarioError as error:
        raise ConfigError(f"{protocol}, {case}: {error}") from None


def measure(record: RunRecord) -> Measurement:
    """Return the figures of a run of whole nodes with at least one counted payment."""
    payments = zip(measures.confirmations(record, depth=0), record.first_nodes, strict=True)
    counted = [times for times, node in payments if node != UNKNOWN and record.honest[node]]
    load_end = max(order.submitted for order in record.orders)
    waits = Waits.of(counted, record.end)
    median = waits.percentile(50)
    honest_nodes = [node for node in range(record.nodes) if record.honest[node]]
    observed = (sorted(record.sent_bytes.items()), [block.hash for block in record.blocks], record.finals)
    return Measurement(
        counted=len(counted),
        final_in_time=sum(NEVER != final_at <= load_end for _, final_at in counted),
        never_final=len(waits.censored),
        median_wait_s=None if median is None else median / SECOND,
        worst_wait_s=max([*waits.ended, *waits.censored]) / SECOND,
        busiest_bytes=max(sum(by_node[node] for by_node in record.sent_bytes.values()) for node in honest_nodes),
        proposers=len({block.miner for block in record.blocks if block.canonical} - {UNKNOWN}),
        behaviour=sha256(repr(observed).encode()).hexdigest(),
    )


def run_cell(run: Run) -> Cell:
    """Simulate one cell; the result is deterministic. Raises ConfigError."""
    outcome = run_seed(run.scenario, run.scenario.seeds[0], record=True)
    violations: dict[str, str] = {}
    for violation in outcome.violations:
        violations.setdefault(violation["checker"], violation["detail"])
    load_s = round(run.scenario.workload.count / run.scenario.workload.rate)
    measurement = None if outcome.record is None else measure(outcome.record)
    return Cell(run.protocol, run.case, load_s, measurement, violations)


def run_cells(runs: Sequence[Run], jobs: int = 1) -> Iterator[Cell]:
    """Yield the cells as they finish on `jobs` processes. Raises ConfigError, WorkerDied."""
    kinds = [kind for run in runs for kind in run.scenario.liar_kinds]
    code = measured_code([run.protocol for run in runs], [run.scenario.ledger for run in runs], liars=kinds)
    for run, cell in each_run(code, run_cell, list(runs), jobs):
        if isinstance(cell, Died):
            raise WorkerDied(f"{run.protocol}, {run.case}: {cell}")
        yield cell
