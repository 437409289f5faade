"""Summary of a run's record: stalls during faults, reorganisations and waits."""

from collections.abc import Sequence
from statistics import median_low
from typing import NamedTuple

from raclette.protocols import declaration_of
from raclette.sim import measures
from raclette.sim.record import NEVER, UNKNOWN, FaultPeriod, RunRecord, TransactionTimes


class FaultEffect(NamedTuple):
    """The effect of one fault; times in ns, 0 if none.

    `still` is the longest standstill that overlaps it, and `went_on` whether that ended before the fault did. `wait` is
    the median latency of the transactions sent during it, and `executed` the number of those executed during it.
    """

    what: str
    detail: str
    start: int
    end: int
    still: int = 0
    went_on: bool = True
    wait: int = 0
    executed: int = 0


class RunAnalysis(NamedTuple):
    """Summary of a run; times in ns, 0 if none.

    `usual`: median latency outside faults. `pace`, `still`: median and longest standstill. `final`: median time to
    finality. `given_up`: deepest honest reorganisation, at the nodes `by`. `lost` of `made` blocks are stale.
    `largest`: the largest miner's shares of hash power and chain. `spread`: mean time to reach 50 % and 90 % of the
    miners.
    """

    troubles: tuple[FaultEffect, ...] = ()
    usual: int = 0
    pace: int = 0
    still: int = 0
    final: int = 0
    given_up: int = 0
    by: tuple[int, ...] = ()
    lost: int = 0
    made: int = 0
    largest: tuple[float, float] = (0.0, 0.0)
    spread: tuple[int, int] = (0, 0)
    # The metrics `latency-p50` and `latency-p99` (ms), and `messages-per-block`.
    waits: tuple[float | None, float | None] | None = None
    messages: float | None = None
    # The metric `block-interval` (ns), the unexecuted transactions of the whole run, and the end of the warm-up (ns).
    interval: float | None = None
    unfinished: int = 0
    warm_up: int = 0
    # Completed validator changes, and the metric `border-pause` (ns).
    borders: int = 0
    border_pause: int | None = None
    seed: int = 0
    # Whether a block after genesis became final.
    has_final: bool = False


def follow(record: RunRecord) -> RunAnalysis:
    """Summarise the record."""
    stands = measures.standstills(record.orders, record.end)
    # An unfinished transaction counts with the time that it had waited, so that medians are lower bounds.
    waits = [(sent, (record.end if done == NEVER else done) - sent) for sent, done in record.orders if sent != NEVER]
    faults = [
        fault._replace(end=record.end if fault.end == NEVER else min(fault.end, record.end))
        for fault in record.faults
        if fault.start <= record.end
    ]
    calm = [wait for sent, wait in waits if not any(fault.start <= sent < fault.end for fault in faults)]
    changes = [change for change in record.heads if record.honest[change.node]]
    deepest = max((change.removed for change in changes), default=0)
    decided, latencies = measures.decided_blocks(record), measures.latencies(record)
    return RunAnalysis(
        troubles=tuple(_pass(fault, stands, waits, record.orders) for fault in faults),
        usual=median_low(calm) if calm else 0,
        pace=_pace(stands, faults),
        still=measures.longest_pause(record.orders, record.end),
        final=measures.finalities(record).percentile(50) or 0,
        given_up=deepest,
        by=tuple(sorted({change.node for change in changes if change.removed == deepest})) if deepest else (),
        lost=len(measures.stale_blocks(record)),
        made=len(decided),
        largest=_largest(record),
        spread=_spread(record)
        if record.fidelity == "engine" and declaration_of(record.protocol).final_by_work
        else (0, 0),
        waits=(latencies.percentile_ms(50), latencies.percentile_ms(99)),
        messages=traffic[0] if (traffic := measures.traffic_per_block(record)) else None,
        interval=measures.block_interval(record),
        unfinished=sum(sent != NEVER and done == NEVER for sent, done in record.orders),
        warm_up=record.warm_up,
        borders=len(record.terms[1:]),
        border_pause=border_pause(record),
        seed=record.seed,
        has_final=any(block.final for block in record.blocks[1:]),
    )


def border_pause(record: RunRecord) -> int | None:
    """Return the longest standstill (ns) at a border; None if no transaction waited at one."""
    stands, pauses = measures.standstills(record.orders, record.end), list[int]()
    chain = [block for block in record.blocks if block.canonical]
    for term in record.terms[1:]:
        begin = min((block.born for block in chain if block.height == term.above), default=term.start)
        end = min(
            (block.born for block in chain if block.height > term.above and block.transactions), default=record.end
        )
        pauses += [done - since for since, done in stands if since <= end and done >= begin]
    return max(pauses, default=None)


def _pace(stands: Sequence[tuple[int, int]], faults: Sequence[FaultPeriod]) -> int:
    """Return the median standstill outside the faults; without such a one, that of all but the longest; else 0.

    A standstill is compared with this value to decide whether it was a pause, so it must not be its own reference.
    """
    calm = [end - start for start, end in stands if not any(start < f.end and end > f.start for f in faults)]
    usual = calm or sorted(end - start for start, end in stands)[:-1]
    return median_low(usual) if usual else 0


def _pass(
    fault: FaultPeriod,
    stands: Sequence[tuple[int, int]],
    waits: Sequence[tuple[int, int]],
    orders: Sequence[TransactionTimes],
) -> FaultEffect:
    touching = [(done - begin, done) for begin, done in stands if begin < fault.end and done > fault.start]
    still, done = max(touching, default=(0, 0))
    meanwhile = [wait for sent, wait in waits if fault.start <= sent < fault.end]
    wait = median_low(meanwhile) if meanwhile else 0
    executed = sum(fault.start <= order.executed < fault.end for order in orders)
    return FaultEffect(fault.what, fault.detail, fault.start, fault.end, still, done < fault.end, wait, executed)


def _spread(record: RunRecord) -> tuple[int, int]:
    half, most = (int(measures.propagation(record, percent) or 0) for percent in (50, 90))
    return half, most


def _largest(record: RunRecord) -> tuple[float, float]:
    """Return the largest miner's shares of hash power and chain; zeros without mining."""
    chain = [block.miner for block in record.blocks if block.canonical and block.miner != UNKNOWN]
    if not chain or not sum(record.hash_power):
        return 0.0, 0.0
    miner = record.power.index(max(record.power))
    return record.power[miner] / sum(record.power), chain.count(miner) / len(chain)
