"""Optimal selfish mining policy, with lower and upper bounds on its revenue.

Dinkelbach's method: the best policy for a revenue rho earns at least rho, which becomes the next rho. Its revenue is
the lower bound; the same search with overpaid truncation gives the upper bound.
"""

from dataclasses import dataclass
from typing import Any

# Rounds of improvement; four suffice from an honest start, and more would mean that it does not converge.
_ROUNDS_MAX = 30
_SWEEPS_MAX = 200_000
# Precision of the gain (blocks a find) and of the distribution of states.
_GAIN = 1e-8
_WEIGHT = 1e-11
# Improvements of the revenue below this end the search.
_SETTLED = 1e-9


@dataclass(frozen=True)
class Optimum:
    """`revenue` of `policy` (a table by fork, a, h) and an upper bound that no policy exceeds."""

    revenue: float
    upper: float
    policy: Any


class Tables:
    """The arrays of one truncation, kept between searches so that each begins where the last ended."""

    def __init__(self, top: int, *, random_ties: bool = False) -> None:
        import numpy as np

        self._random_ties = random_ties
        shape = (3, top + 1, top + 1)
        self.values, self.scratch, self.weight = (np.zeros(shape) for _ in range(3))
        self.policy = np.zeros(shape, dtype=np.int8)

    def improve(self, alpha: float, gamma: float, rho: float, *, overpay: bool) -> tuple[float, float]:
        """Return the revenue of the best policy at `rho`, and a bound on its error at this truncation."""
        from raclette.lab.experiments.jit.policy import earnings, iterate

        ties, overpays = int(self._random_ties), int(overpay)
        low, high, _ = iterate(
            self.values, self.scratch, self.policy, alpha, gamma, rho, ties, overpays, _GAIN, _SWEEPS_MAX
        )
        num, den = earnings(self.policy, alpha, gamma, overpays, self.weight, self.scratch, _WEIGHT, _SWEEPS_MAX)
        return num / den, max(high - low, 0.0) / (1 - alpha)

    def best(self, alpha: float, gamma: float, *, overpay: bool, start: float) -> tuple[float, float]:
        """Return the best revenue at this truncation, and a bound on its error.

        Each honest block extends the chain or is replaced by the attacker's, so at least 1 - alpha blocks become final
        per find. That converts the gain's error into the revenue's.
        """
        rho, slack = start, 0.0
        for _ in range(_ROUNDS_MAX):
            better, slack = self.improve(alpha, gamma, rho, overpay=overpay)
            if better <= rho + _SETTLED:
                break
            rho = better
        return max(rho, start), slack


def optimal(alpha: float, gamma: float, top: int, *, random_ties: bool = False) -> Optimum:
    """Compute the optimal policy with races of up to `top` blocks."""
    tables = Tables(top, random_ties=random_ties)
    revenue, _ = tables.best(alpha, gamma, overpay=False, start=alpha)
    policy = tables.policy.copy()
    upper, slack = tables.best(alpha, gamma, overpay=True, start=revenue)
    return Optimum(revenue, upper + slack, policy)


def pays(alpha: float, gamma: float, tables: Tables, margin: float) -> bool:
    """Return whether any policy earns more than `alpha` + `margin`."""
    return tables.improve(alpha, gamma, alpha, overpay=False)[0] > alpha + margin
