"""Block propagation on the Internet of 2019, for the experiments `propagation` and `stale-rate`.

As in SimBlock, blocks of 535,000 bytes are announced, requested and sent in six regions. With `stop_and_wait` an uplink
waits for the previous block to arrive, as SimBlock's does; otherwise only until it has left.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from math import exp

from raclette.primitives.units import MILLISECOND, SECOND
from raclette.sim.miners import draw_power
from raclette.sim.pow import PowRun, run_pow


@dataclass(frozen=True)
class Propagation:
    """The propagation delays of one run, in ms."""

    run: PowRun
    delays: Sequence[float]  # of every block to every node, ascending
    mean_ms: float
    weighted_mean_ms: float  # weighted by the receivers' hash power
    conflicts: int  # blocks during whose propagation a competing one was found
    expected_conflicts: float

    @property
    def stale(self) -> float:
        """Part of the blocks that are not in the chain."""
        return len(self.run.stale) / self.run.blocks

    def quantile(self, percent: int) -> float:
        """Return a percentile of all delays, in ms."""
        return self.delays[(len(self.delays) - 1) * percent // 100]


def measure_propagation(nodes: int, interval_s: float, blocks: int, seed: int, *, stop_and_wait: bool) -> Propagation:
    """Mine `blocks` blocks and measure their propagation.

    A block conflicts if a miner finds another before receiving it. The expected number of conflicts follows Decker and
    Wattenhofer 2013, section V, equations 3 and 4.
    """
    import numpy as np

    run = run_pow(
        nodes=nodes, interval_ms=round(interval_s * 1000), blocks=blocks, seed=seed, stop_and_wait=stop_and_wait
    )
    power = np.array(draw_power(nodes, seed), dtype=np.float64)
    power /= power.sum()
    all_delays, means = [], []
    conflicts = 0
    for block in range(1, run.blocks + 1):
        arrivals = np.array(run.arrivals(block), dtype=np.int64)  # ns, by node
        delays = (arrivals - run.sealed_at[block]) / MILLISECOND  # since the block was mined
        all_delays.append(delays)
        means.append(float((delays * power).sum()))
        conflicts += _has_conflict(run, block, arrivals.tolist())
    pooled = np.sort(np.concatenate(all_delays))
    rate = MILLISECOND / (interval_s * SECOND)  # blocks per ms
    return Propagation(
        run=run,
        delays=pooled.tolist(),
        mean_ms=float(pooled.mean()),
        weighted_mean_ms=sum(means) / len(means),
        conflicts=conflicts,
        expected_conflicts=sum(1 - exp(-rate * mean) for mean in means),
    )


def _has_conflict(run: PowRun, block: int, arrivals: Sequence[int]) -> bool:
    """Return whether a miner found a later block before receiving this one."""
    last = max(arrivals)
    for other in range(block + 1, run.blocks + 1):
        if run.sealed_at[other] >= last:
            return False
        if run.sealed_at[other] < arrivals[run.miners[other]]:
            return True
    return False
