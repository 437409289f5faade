"""What a run is measured by: numbers with a name and a unit, from its report and its record.

Over several seeds each becomes a mean with a 95 % confidence interval (Student's t, as for independent runs).
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Literal, TypeAlias

from raclette.lab.scenario.summary import summarise as summarise
from raclette.primitives.errors import ConfigError
from raclette.primitives.spelling import did_you_mean
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.sim.record import NEVER, RunRecord

Measure: TypeAlias = Callable[[Mapping[str, Any], RunRecord], float | None]


@dataclass(frozen=True)
class Metric:
    """One number. `name` is what programs and files call it, `called` what people do. `of` gives None where the run has
    nothing to measure. `runs` says which have it: those of nodes, races at instant fidelity, or both."""

    name: str
    called: str
    unit: str
    meaning: str
    of: Measure
    runs: Literal["nodes", "races", "both"] = "nodes"


def _quantile(values: Sequence[int], percent: int) -> float | None:
    return values[min(len(values) - 1, len(values) * percent // 100)] / MILLISECOND if values else None


def _spread(percent: int) -> Measure:
    """After how long that part of the honest nodes had a block: the mean over blocks that all of them had."""

    def of(report: Mapping[str, Any], record: RunRecord) -> float | None:
        honest = sum(record.honest) if record.by_node else record.nodes
        rows = [delays for b in range(1, len(record.blocks)) if len(delays := record.delays(b)) == honest]
        return sum(_quantile(row, percent) or 0 for row in rows) / len(rows) if rows else None

    return of


def _stale(report: Mapping[str, Any], record: RunRecord) -> float | None:
    return 100 * len(record.stale()) / (len(record.blocks) - 1) if len(record.blocks) > 1 else None


def _interval(report: Mapping[str, Any], record: RunRecord) -> float | None:
    """From the first block of the chain to the last: what a run waits before and after does not count."""
    born = sorted(block.born for block in record.blocks[1:] if block.canonical)
    return (born[-1] - born[0]) / (len(born) - 1) / MILLISECOND if len(born) > 1 else None


def _deepest(report: Mapping[str, Any], record: RunRecord) -> float | None:
    return max((change.removed for change in record.heads if record.honest[change.node]), default=0)


def _liars_blocks(report: Mapping[str, Any], record: RunRecord) -> float | None:
    """None without liars, or where no block has a maker."""
    chain = [block.miner for block in record.blocks if block.canonical and block.miner != NEVER]
    return 100 * sum(not record.honest[miner] for miner in chain) / len(chain) if chain and record.liars else None


def _per_block(key: str) -> Measure:
    def of(report: Mapping[str, Any], record: RunRecord) -> float | None:
        return sum(report[key].values()) / report["height"] if report["height"] else None

    return of


def _latency(key: str, percent: int) -> Measure:
    """A percentile over all transactions. None where it falls among those that were never executed: it is longer than
    the run, by an unknown time."""

    def of(report: Mapping[str, Any], record: RunRecord) -> float | None:
        sent = [order for order in record.orders if order.submitted != NEVER]
        waits = sorted(order.executed - order.submitted for order in sent if order.executed != NEVER)
        if not report["transactions"]:
            return None
        if len(waits) == len(sent):
            value: float = report[key]
            return value
        place = len(sent) * percent // 100
        return waits[place] / MILLISECOND if place < len(waits) else None

    return of


def _throughput(report: Mapping[str, Any], record: RunRecord) -> float | None:
    """Until the last transaction was executed; until the end of the run if some never were."""
    sent = [order for order in record.orders if order.submitted != NEVER]
    times = [order.executed for order in sent if order.executed != NEVER]
    if not times:
        return None
    end = max(times) if len(times) == len(sent) else max(*times, report["virtual_ms"] * MILLISECOND)
    return len(times) * SECOND / max(1, end - min(order.submitted for order in sent))


def _attacker(report: Mapping[str, Any], key: str) -> float:
    return float(report["attack"]["groups"]["attacker"][key])


def _lost(group: str) -> Measure:
    def of(report: Mapping[str, Any], record: RunRecord) -> float | None:
        found = report["attack"]["groups"][group]
        return 100 * found["stale"] / found["found"] if found["found"] else None

    return of


def _gain(report: Mapping[str, Any], record: RunRecord) -> float | None:
    share = _attacker(report, "hash_share")
    return 100 * (_attacker(report, "revenue") / share - 1) if share else None


def _success(report: Mapping[str, Any], record: RunRecord) -> float | None:
    """None if no attempt ended."""
    spends = report["attack"]["groups"]["attacker"]
    ended = spends.get("successes", 0) + spends.get("failures", 0)
    return spends["successes"] / ended if ended else None


_ALL = (
    Metric(
        "height",
        "blocks on the chain",
        "blocks",
        "blocks on the chain of all honest nodes",
        lambda r, _: r["height"],
        "both",
    ),
    Metric(
        "transactions",
        "transactions carried out",
        "transactions",
        "executed by an honest node",
        lambda r, _: r["transactions"],
    ),
    Metric(
        "throughput",
        "transactions carried out, on average",
        "1/s",
        "transactions executed per virtual second",
        _throughput,
    ),
    Metric(
        "latency-p50",
        "median wait of a transaction",
        "ms",
        "from submission to execution, median of all sent; none if fewer were executed",
        _latency("p50_ms", 50),
    ),
    Metric(
        "latency-p99",
        "longest wait of 99 in 100 transactions",
        "ms",
        "from submission to execution, 99th percentile",
        _latency("p99_ms", 99),
    ),
    Metric(
        "finality-p50",
        "median time to finality",
        "ms",
        "from proposal to final at a node, median",
        lambda _, r: _quantile(r.times_to_finality(), 50),
    ),
    Metric(
        "finality-p99",
        "longest time to finality of 99 in 100 blocks",
        "ms",
        "the same, 99th percentile",
        lambda _, r: _quantile(r.times_to_finality(), 99),
    ),
    Metric(
        "block-interval",
        "time from block to block",
        "ms",
        "from one block of the chain to the next, on average",
        _interval,
        "both",
    ),
    Metric("stale-rate", "blocks that were lost", "%", "blocks made that did not end on the chain", _stale, "both"),
    Metric(
        "deepest-reorg",
        "most blocks given up at once",
        "blocks",
        "given up at once by an honest node",
        _deepest,
        "both",
    ),
    Metric(
        "propagation-p50",
        "time until half of the nodes have a block",
        "ms",
        "until half of the honest nodes had a block",
        _spread(50),
    ),
    Metric(
        "propagation-p90",
        "time until nine tenths of the nodes have a block",
        "ms",
        "until nine tenths had it",
        _spread(90),
    ),
    Metric(
        "liars-blocks",
        "part of the chain that cheaters made",
        "%",
        "of the chain's blocks that liars made",
        _liars_blocks,
    ),
    Metric(
        "slippage",
        "what traders lost by the order of trades",
        "%",
        "evm: what traders got less than if trades had been executed in the order in which they were sent",
        lambda r, _: r.get("trades", {}).get("slippage_percent"),
    ),
    Metric(
        "messages-per-block",
        "messages for each block",
        "messages",
        "sent, for each block of the chain",
        _per_block("messages"),
    ),
    Metric(
        "bytes-per-block", "data sent for each block", "bytes", "sent, for each block of the chain", _per_block("bytes")
    ),
    Metric(
        "share",
        "attacker's part of the hash power",
        "0 to 1",
        "the attacker's part of the hash power",
        lambda r, _: _attacker(r, "hash_share"),
        "races",
    ),
    Metric(
        "revenue",
        "attacker's part of the chain",
        "0 to 1",
        "the attacker's part of the chain",
        lambda r, _: _attacker(r, "revenue"),
        "races",
    ),
    Metric(
        "gain",
        "what cheating earned beyond a fair share",
        "%",
        "revenue above (or below) the share, relative to the share",
        _gain,
        "races",
    ),
    Metric(
        "attacker-stale",
        "attacker's blocks that were lost",
        "%",
        "of the attacker's blocks did not end on the chain",
        _lost("attacker"),
        "races",
    ),
    Metric(
        "honest-stale", "honest blocks that were lost", "%", "of the honest blocks did not", _lost("honest"), "races"
    ),
    Metric(
        "success-rate",
        "payments that were taken back",
        "0 to 1",
        "double spends that succeeded, of those that ended",
        _success,
        "races",
    ),
    Metric("evidence", "proofs of guilt", "proofs", "of guilt, at the node that has most", lambda r, _: r["evidence"]),
)
METRICS: Mapping[str, Metric] = {metric.name: metric for metric in _ALL}


def metrics_of(*, race: bool) -> list[str]:
    """The names of those that a run may have: a race at instant fidelity, or any other."""
    return [metric.name for metric in _ALL if metric.runs in ("both", "races" if race else "nodes")]


def check_metrics(names: Sequence[str], *, race: bool = False) -> None:
    """Raises ConfigError for one that there is not."""
    known = metrics_of(race=race)
    for place, name in enumerate(names):
        if name not in METRICS:
            hint = did_you_mean(name, known)
            raise ConfigError(f"metrics[{place}]: {name!r} is unknown; {hint}accepted are {', '.join(known)}")
        if name not in known:
            where = "at instant fidelity" if race else 'without fidelity = "instant"'
            raise ConfigError(f"metrics[{place}]: {name!r} means nothing {where}; accepted are {', '.join(known)}")


def measure(
    names: Sequence[str], report: Mapping[str, Any], record: RunRecord, *, race: bool = False
) -> dict[str, float]:
    """Those metrics (all that there are, if none are named) that the run has, by name."""
    values = {name: METRICS[name].of(report, record) for name in names or metrics_of(race=race)}
    return {name: round(value, 6) for name, value in values.items() if value is not None}
