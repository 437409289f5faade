"""Percentiles of waiting times of which some had not ended when the run did.

Such a wait is *censored* in the statistical sense: only a lower bound of its length is known. An example is the latency
of a transaction that is still pending. Leaving these out would make a stalled network look fast.
"""

from collections.abc import Iterable, Sequence
from typing import NamedTuple

from raclette.primitives.units import MILLISECOND


class Waits(NamedTuple):
    """Durations in ns, each list ascending: of the waits that `ended`, and of the `censored` ones so far."""

    ended: Sequence[int]
    censored: Sequence[int] = ()

    @classmethod
    def of(cls, spans: Iterable[tuple[int, int]], end: int) -> Waits:
        """Collect (start, finish) pairs. A negative start never began; a negative finish is censored at `end`."""
        begun = [(start, finish) for start, finish in spans if start >= 0]
        ended = sorted(finish - start for start, finish in begun if finish >= 0)
        return cls(ended, sorted(end - start for start, finish in begun if finish < 0))

    def percentile(self, percent: int) -> int | None:
        """Return the shortest time within which more than `percent` (0 to 99) of the waits end.

        Uses the estimator of Kaplan and Meier (JASA 53, 1958). Returns None if that time is beyond what was observed.
        """
        # `at_risk` waits are still running. The estimated fraction of longer waits is `survival * at_risk / base`,
        # where `survival` and `base` are that fraction and `at_risk` just after the last censored wait.
        at_risk = base = len(self.ended) + len(self.censored)
        survival, next_censored = 1.0, 0
        for time in self.ended:
            while next_censored < len(self.censored) and self.censored[next_censored] < time:
                survival *= at_risk / base
                at_risk = base = at_risk - 1
                next_censored += 1
            at_risk -= 1
            if survival * at_risk * 100 < (100 - percent) * base:
                return time
        return None

    def percentile_ms(self, percent: int) -> float | None:
        """Return `percentile` in milliseconds, with three decimals."""
        time = self.percentile(percent)
        return None if time is None else time // 1000 / (MILLISECOND // 1000)
