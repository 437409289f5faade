"""The metrics of a run: name, unit and definition of each. `simulation-metrics.md` is generated from this table.

`measure` computes them from one run's *report* (its totals, as JSON) and *record* (the timeline of blocks and
transactions, in ns). `summarise` combines several runs. To add a metric, extend `_ALL`; list a proportion or a count of
rare events in `summary.py` too, which chooses the confidence interval. The definitions use these words:

- The *fidelity* says what ran: whole nodes, bare consensus engines ("engine"), or a mining *race* between an attacker
  and honest miners without a network ("instant").
- *The chain* is the main chain at the run's end. *Liars* are Byzantine nodes.
- The *warm-up* is the time before `record.warm_up` (0: none).
- A wait is *censored* if the run ended before it did, so that only a lower bound is known.
- A *term* is the period of one validator set, and its last block is the *border*.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Literal

from raclette.lab.report.run_analysis import border_pause
from raclette.lab.scenario.summary import summarise as summarise
from raclette.primitives.errors import ConfigError
from raclette.primitives.spelling import did_you_mean
from raclette.primitives.units import MILLISECOND
from raclette.sim import measures
from raclette.sim.record import UNKNOWN, RunRecord

Report = Mapping[str, Any]
Measure = Callable[[Report, RunRecord], float | None]


@dataclass(frozen=True)
class Metric:
    """The definition of one number that is measured in a run.

    `name` is its identifier, and `called` its label for people. `meaning` says what it counts, `excludes` what it does
    not. `of(report, record)` computes it, or returns None if the run has no measurement. `runs` says which runs can
    have it: those with a network of nodes, races, or both.
    """

    name: str
    called: str
    unit: str
    meaning: str
    excludes: str
    of: Measure
    runs: Literal["nodes", "races", "both"] = "nodes"


def _ms(nanoseconds: float | None) -> float | None:
    return None if nanoseconds is None else nanoseconds / MILLISECOND


def _ratio(part: float, whole: float, scale: int = 1) -> float | None:
    return scale * part / whole if whole else None


def _needs_whole_nodes(compute: Measure) -> Measure:
    """Make a measure return None for bare engines, which have no clients and ledgers."""
    return lambda report, record: None if record.fidelity == "engine" else compute(report, record)


def _needs_all_blocks(compute: Measure) -> Measure:
    """Restrict a measure to records that also have the proposed blocks that did not reach the chain."""
    return lambda report, record: compute(report, record) if record.has_all_blocks else None


def _after_warm_up(compute: Measure) -> Measure:
    """Make a count None, not 0, if the run ended during its warm-up. `compute` itself must leave the warm-up out."""
    return lambda report, record: None if record.warm_up > record.end else compute(report, record)


def _unfinished(report: Report, record: RunRecord) -> int | None:
    waits = measures.latencies(record)
    return len(waits.censored) if waits.ended or waits.censored else None  # None: no transaction to measure


def _stale_blocks(report: Report, record: RunRecord) -> int:
    return len(measures.stale_blocks(record))


def _blocks_made(report: Report, record: RunRecord) -> int:
    """Count the blocks whose fate is known: those on the chain, and the stale ones."""
    return len(measures.decided_blocks(record))


def _deepest_reorg(report: Report, record: RunRecord) -> float | None:
    # `heads` lists every change of a node's head; `removed` is the number of blocks that it reverted.
    return max((change.removed for change in record.heads if record.honest[change.node]), default=None)


def _liars_blocks(report: Report, record: RunRecord) -> float | None:
    miners = [block.miner for block in measures.chain_blocks(record) if block.miner != UNKNOWN]
    return _ratio(sum(not record.honest[miner] for miner in miners), len(miners), 100) if record.liars else None


def _per_block(key: Literal["messages", "bytes"]) -> Measure:
    def compute(report: Report, record: RunRecord) -> float | None:
        if record.traffic:  # the totals since the warm-up; empty if they were not recorded
            per_block = measures.traffic_per_block(record)  # (messages, bytes)
            return None if per_block is None else per_block[("messages", "bytes").index(key)]
        # Only the whole run's totals are known, so a warm-up cannot be left out. Proof of work at engine fidelity does
        # not count traffic at all.
        return _ratio(sum(report[key].values()), report["height"]) if report[key] and not record.warm_up else None

    return compute


def _miner_group(report: Report, name: str = "attacker") -> Mapping[str, Any]:
    """Return a race's results for the "attacker" or the "honest" miners. "found" counts all blocks that they mined."""
    group: Mapping[str, Any] = report["attack"]["groups"][name]
    return group


def _stale_percent(name: str) -> Measure:
    return lambda report, _: _ratio(_miner_group(report, name)["stale"], _miner_group(report, name)["found"], 100)


def _gain(report: Report, record: RunRecord) -> float | None:
    attacker = _miner_group(report)
    return _ratio(attacker["revenue"] - attacker["hash_share"], attacker["hash_share"], 100)


def _attempts(report: Report, record: RunRecord) -> int | None:
    """Count a race's finished double spends; return None if the attacker follows another strategy."""
    attacker = _miner_group(report)
    return attacker["successes"] + attacker["failures"] if "successes" in attacker else None


def _double_spends(key: str) -> Measure:
    """Read a count of conflicting transactions among nodes. Races count theirs as "attempts" and "successes"."""
    return lambda report, _: report.get("double_spends", {}).get(key)


def _latency(percent: int) -> Measure:
    return lambda _, record: measures.latencies(record).percentile_ms(percent)


def _finality(percent: int) -> Measure:
    return lambda _, record: _ms(measures.finalities(record).percentile(percent))


def _propagation(percent: int) -> Measure:
    return lambda _, record: _ms(measures.propagation(record, percent))


# The `excludes` of a metric that covers the whole run.
_WHOLE_RUN = "nothing"
# The lines of an entry: name, label and unit; what it counts; what it excludes; its function and, optionally, `runs`.
_ALL = (
    Metric(
        "height", "blocks on the shortest chain", "blocks",
        "blocks on the shortest chain of the honest nodes that run at the end; after a lasting fork they share fewer",
        _WHOLE_RUN,
        lambda report, _: report["height"], "both",
    ),
    Metric(
        "transactions", "transactions executed", "transactions",
        "transactions that an honest node has executed",
        _WHOLE_RUN,
        _needs_whole_nodes(lambda report, _: report["transactions"]),
    ),
    Metric(
        "unfinished", "transactions not executed", "transactions",
        "transactions submitted and not executed by the end: the censored ones",
        "warm-up",
        _unfinished,
    ),
    Metric(
        "throughput", "throughput", "1/s",
        "transactions executed per second, from the first submission to the last execution; to the end of the run if "
        "some are unfinished",
        "warm-up",
        lambda _, record: measures.throughput(record),
    ),
    Metric(
        "latency-p50", "median latency", "ms",
        "from a transaction's first submission until the first honest node has it on its chain: the shortest time "
        "within which more than half get there, with unfinished ones censored",
        "warm-up; the wait for finality; later reorganisations",
        _latency(50),
    ),
    Metric(
        "latency-p99", "latency, 99th percentile", "ms",
        "the same for more than 99 % of the transactions",
        "as `latency-p50`",
        _latency(99),
    ),
    Metric(
        "finality-p50", "median time to finality", "ms",
        "from a block's proposal until it is final at a node, over heights and honest nodes: the shortest time within "
        "which more than half are, with proposed heights that are not final yet censored",
        "warm-up; the wait in the mempool; nodes that are down at the end",
        _finality(50),
    ),
    Metric(
        "finality-p99", "time to finality, 99th percentile", "ms",
        "the same for more than 99 % of the blocks and nodes",
        "as `finality-p50`",
        _finality(99),
    ),
    Metric(
        "block-interval", "block interval", "ms",
        "mean time between the proposals of the chain's blocks",
        "warm-up; stale blocks; the time after the last block",
        lambda _, record: _ms(measures.block_interval(record)), "both",
    ),
    Metric(
        "stale-rate", "stale rate", "%",
        "`stale-blocks` of `blocks-made`",
        "as `blocks-made`",
        _needs_all_blocks(
            lambda report, record: _ratio(_stale_blocks(report, record), _blocks_made(report, record), scale=100)
        ),
        "both",
    ),
    Metric(
        "blocks-made", "blocks made", "blocks",
        "blocks mined or proposed; under `ballot` each candidate is one",
        "warm-up; blocks above the chain's tip, which are undecided",
        _needs_all_blocks(_after_warm_up(_blocks_made)), "both",
    ),
    Metric(
        "stale-blocks", "stale blocks", "blocks",
        "blocks made that are not on the chain",
        "as `blocks-made`",
        _needs_all_blocks(_after_warm_up(_stale_blocks)), "both",
    ),
    Metric(
        "deepest-reorg", "deepest reorganisation", "blocks",
        "most blocks that an honest node reverted at once",
        _WHOLE_RUN,
        _deepest_reorg, "both",
    ),
    Metric(
        "propagation-p50", "time until half of the nodes have a block", "ms",
        "from a block's proposal until more than half of the honest nodes have it on their chain, which under voting "
        "protocols may follow the vote: the mean over the chain's blocks",
        "warm-up; blocks with a rival at their height; blocks of Byzantine nodes; nodes that are down at the end",
        _propagation(50),
    ),
    Metric(
        "propagation-p90", "time until nine tenths of the nodes have a block", "ms",
        "the same until more than nine tenths have it",
        "as `propagation-p50`",
        _propagation(90),
    ),
    Metric(
        "liars-blocks", "share of the chain made by Byzantine nodes", "%",
        "blocks of the chain that Byzantine nodes made",
        "warm-up; blocks without a known producer",
        _liars_blocks,
    ),
    Metric(
        "double-spends", "double spends attempted", "attempts",
        "nonces or inputs that a malicious client or a private miner used in two or more transactions, valid or not",
        "replays of one transaction; overdrafts with different nonces",
        _double_spends("attempted"),
    ),
    Metric(
        "double-spends-replaced", "double spends that replaced a payment", "attempts",
        "`double-spends` of which honest nodes executed two transactions, and keep at most one at the end",
        _WHOLE_RUN,
        _double_spends("replaced"),
    ),
    Metric(
        "double-spends-both-stayed", "double spends in which both stayed", "attempts",
        "`double-spends` of which two transactions are on honest chains at the end, as after a lasting fork",
        "nodes that are down at the end",
        _double_spends("both_stayed"),
    ),
    Metric(
        "terms", "validator changes", "changes",
        "borders that an honest node has passed",
        _WHOLE_RUN,
        lambda _, record: len(record.terms) - 1 if record.terms else None,  # empty if the validators never changed
    ),
    Metric(
        "border-pause", "longest pause at a validator change", "ms",
        "the longest time in which a transaction waited and none was executed, of those that overlap the time from a "
        "border's proposal to the proposal of the next term's first block with transactions",
        "the gathering of approvals, during which payments go on",
        lambda _, record: _ms(border_pause(record)),
    ),
    Metric(
        "slippage", "traders' loss by the order of trades", "%",
        "evm: traders' loss compared with execution in submission order",
        _WHOLE_RUN,
        lambda report, _: report.get("trades", {}).get("slippage_percent"),
    ),
    Metric(
        "messages-per-block", "messages per block", "messages",
        "messages sent for each block of the chain; with whole nodes those of gossip and sync, too",
        "warm-up; what is sent after the last block is settled",
        _per_block("messages"),
    ),
    Metric(
        "bytes-per-block", "data sent per block", "bytes",
        "bytes of the same messages, with the overhead of each frame",
        "as `messages-per-block`",
        _per_block("bytes"),
    ),
    Metric(
        "share", "attacker's share of the hash power", "0 to 1",
        "the attacker's share of the hash power",
        _WHOLE_RUN,
        lambda report, _: float(_miner_group(report)["hash_share"]), "races",
    ),
    Metric(
        "revenue", "attacker's share of the rewards", "0 to 1",
        "block rewards that the chain pays to the attacker; under `nakamoto`, its blocks",
        "stale blocks, unless a mining rule pays for them",
        lambda report, _: float(_miner_group(report)["revenue"]), "races",
    ),
    Metric(
        "gain", "attacker's gain over a fair share", "%",
        "`revenue` above (or below) `share`, relative to `share`",
        "stale blocks",
        _gain, "races",
    ),
    Metric(
        "attacker-stale", "attacker's stale rate", "%",
        "the attacker's blocks that are not on the chain",
        _WHOLE_RUN,
        _stale_percent("attacker"), "races",
    ),
    Metric(
        "honest-stale", "honest miners' stale rate", "%",
        "honest blocks that are not on the chain",
        _WHOLE_RUN,
        _stale_percent("honest"), "races",
    ),
    Metric(
        "success-rate", "success rate of double spends", "0 to 1",
        "`successes` of `attempts`",
        "as `attempts`",
        lambda report, record: _ratio(_miner_group(report).get("successes", 0), _attempts(report, record) or 0),
        "races",
    ),
    Metric(
        "attempts", "double spends attempted", "attempts",
        "double spends that ended; the run goes on until the last one has",
        "an attempt that outlasts that extension (`censored` in the report)",
        _attempts, "races",
    ),
    Metric(
        "successes", "double spends that succeeded", "attempts",
        "payments that the attacker reverted after their confirmations",
        "as `attempts`",
        lambda report, _: _miner_group(report).get("successes"), "races",
    ),
    Metric(
        "evidence", "proofs of misbehaviour", "proofs",
        "proofs of misbehaviour at the node that has most",
        _WHOLE_RUN,
        _needs_whole_nodes(lambda report, _: report.get("evidence")),
    ),
)  # fmt: skip
METRICS: Mapping[str, Metric] = {metric.name: metric for metric in _ALL}
# For each rate, the counts of trials and hits from which its confidence interval over several seeds is computed.
_TRIALS_AND_HITS = {"stale-rate": ("blocks-made", "stale-blocks"), "success-rate": ("attempts", "successes")}


def metrics_of(*, race: bool) -> list[str]:
    """Return the names of the metrics of races (instant fidelity), or of other runs."""
    return [metric.name for metric in _ALL if metric.runs in ("both", "races" if race else "nodes")]


def check_metrics(names: Sequence[str], *, race: bool = False) -> None:
    """Raise ConfigError for a metric that is unknown or does not apply."""
    known = metrics_of(race=race)
    for index, name in enumerate(names):
        if name not in METRICS:
            hint = did_you_mean(name, known)
            raise ConfigError(f"metrics[{index}]: {name!r} is unknown; {hint}accepted are {', '.join(known)}")
        if name not in known:
            where = 'with fidelity = "instant"' if race else 'without fidelity = "instant"'
            raise ConfigError(f"metrics[{index}]: {name!r} does not apply {where}; accepted are {', '.join(known)}")


def measure(
    names: Sequence[str], report: Mapping[str, Any], record: RunRecord, *, race: bool = False
) -> dict[str, float]:
    """Return the named metrics and their `_TRIALS_AND_HITS`, or without names all of `metrics_of`; omit any None."""
    names = [*names, *(count for name in names for count in _TRIALS_AND_HITS.get(name, ()))]
    values = {name: METRICS[name].of(report, record) for name in names or metrics_of(race=race)}
    return {name: round(value, 6) for name, value in values.items() if value is not None}
