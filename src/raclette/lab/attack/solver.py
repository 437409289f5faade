"""The best policy of a decision process for relative revenue, with bounds.

For a revenue rho, a move earns the attacker's rewards less rho times all rewards; the best average of that is zero at
the best revenue (Sapirshtein, Sompolinsky and Zohar 2016, section 4). Relative value iteration finds the best policy
for rho, and its revenue becomes the next rho (Dinkelbach's method). Sums run in a fixed order and use no BLAS.

The process (`process.py`) models forks (*races*) between honest miners and an attacker with the fraction `share` of the
hash power. A move leads from a state to a *stand*, and the next block from there to a state. The *gain* is the average
that moves earn for each block found.

Columns: `states` begins with (attacker's blocks, honest blocks); `moves` is (state, blocks published, gives up, stand);
payments begin with (attacker's rewards, all rewards).
"""

from collections.abc import Callable
from functools import reduce
from math import fsum
from typing import NamedTuple

import numpy as np

from raclette.lab.attack.model_blocks import Paid
from raclette.lab.attack.process import Array, Process
from raclette.primitives.errors import ConfigError

# Precisions: of the final gain, of the gain in `improve`, and of the stationary distribution of states.
_GAIN, _ROUGH, _WEIGHT = 1e-8, 1e-4, 1e-11
# The part of each update that is applied; less than all, so that a periodic process converges too.
_STEP = 0.95
# The most values of rho that are tried, and the most passes over all states in one iteration.
_ROUNDS_MAX, _SWEEPS_MAX = 30, 50_000
# The further blocks for which `approaches` lets the attacker wait.
_LOOKAHEAD = 4
# A gain counts as profit from here on, and the search for a threshold ends at this width.
MARGIN, WIDTH = 1e-7, 2**-15


class Earnings(NamedTuple):
    """What a policy is paid for each block found, and how often each state occurs."""

    paid: Paid
    frequencies: Array

    @property
    def revenue(self) -> float:
        """The attacker's part of all rewards."""
        return self.paid.attacker / self.paid.total if self.paid.total else 0.0


class Solver:
    """Value iteration on one process; each search starts from the values of the last. A policy is a move by state."""

    def __init__(self, process: Process, smaller: "Solver | None" = None) -> None:
        """Start from the values of `smaller`, whose states are the first of `process`."""
        self.process = process
        self._values = np.zeros(len(process.states))
        if smaller is not None:
            self._values[: len(smaller._values)] = smaller._values
        self._stands = process.moves[:, 3].copy()

    def best(self, share: float) -> tuple[Array, Earnings, float]:
        """Return the best policy, its earnings, and a revenue that no policy of this process exceeds."""
        rho = share
        for _ in range(_ROUNDS_MAX):
            policy, low, high = self._iterate(share, rho, self.process.move_paid)
            earned = self.earnings(share, policy)
            if high - low <= _GAIN and earned.revenue <= rho + _GAIN:
                return policy, earned, max(earned.revenue, rho + max(high, 0.0) / (earned.paid.total or 1.0))
            rho = max(rho, earned.revenue)
        raise ConfigError(f"the search does not converge in {_ROUNDS_MAX} rounds; try a smaller --depth")

    def improve(self, share: float, revenue: float) -> Earnings:
        """Return the earnings after one rough step from rho = `revenue`; the better that guess, the better they are."""
        return self.earnings(share, self._iterate(share, revenue, self.process.move_paid, precision=_ROUGH)[0])

    def approaches(self, share: float, frequencies: Array) -> Array:
        """Return how often each state occurs, or would if the attacker waited a few blocks longer while ahead."""
        process = self.process
        states, shown, adopts, stands = process.moves.T
        waits = (shown == 0) & (adopts == 0) & (process.states[states, 0] > process.states[states, 1])
        chances, targets = self._chances(share)[:, stands[waits]], process.following[:, stands[waits]].ravel()
        for _ in range(_LOOKAHEAD):
            flow = np.bincount(targets, (chances * frequencies[states[waits]]).ravel(), len(frequencies))
            frequencies = np.maximum(frequencies, flow)
        return frequencies

    def bound(self, share: float, revenue: float) -> float:
        """Return a revenue that no policy exceeds in races of any length; valid for longest-chain rules only.

        A race that reaches the depth is overpaid. At least 1 - share blocks join the chain for each block found, which
        turns a bound on the gain into one on the revenue.
        """
        process = self.process
        paid, stands = process.move_paid.copy(), self._stands
        # Let each move at the depth limit pay the upper bound `_overpaid`.
        cut = process.is_cut[process.moves[:, 0]]
        paid[cut, :2] = [_overpaid(share, a, h) for a, h in process.states[process.moves[cut, 0], :2].tolist()]
        self._stands = np.where(cut, stands[0], stands)  # the first move adopts: a new race
        try:
            rho = revenue
            for _ in range(_ROUNDS_MAX):
                policy, _, high = self._iterate(share, rho, paid)
                if high <= 2 * _GAIN:
                    break
                rho = max(rho, self.earnings(share, policy, paid).revenue)
        finally:
            self._stands = stands
        return min(rho + max(high, 0.0) / (1 - share), max(revenue, share / (1 - share)))

    def pays(self, share: float) -> bool:
        """Return whether any policy earns more than honest mining."""
        return self._iterate(share, share, self.process.move_paid, decide=True)[1] > MARGIN

    def _chances(self, share: float) -> Array:
        """Return the probabilities of the next block, by outcome (row) and stand (column).

        Rows come in threes: the attacker's block, an honest one on the honest branch, and an honest one on the
        attacker's. Only the third settles blocks, and pays `stand_paid`.
        """
        weights = self.process.weights
        chances: Array = weights * np.array([[share], [1 - share], [1 - share]] * (len(weights) // 3))
        return chances

    def _iterate(
        self, share: float, rho: float, paid: Array, *, precision: float = _GAIN, decide: bool = False
    ) -> tuple[Array, float, float]:
        """Return a policy, a gain that it reaches, and one that no policy exceeds.

        They differ by `precision` or 1 %; with `decide` it suffices that both are on one side of `MARGIN`.
        """
        process, chances, values = self.process, self._chances(share), self._values
        stand_rewards = chances[2] * (process.stand_paid[:, 0] - rho * process.stand_paid[:, 1])
        move_rewards = paid[:, 0] - rho * paid[:, 1] + stand_rewards[self._stands]
        for _ in range(_SWEEPS_MAX):
            parts = chances * values.take(process.following)
            move_values = move_rewards + reduce(np.add, parts).take(self._stands)
            best = np.maximum.reduceat(move_values, process.first_move)  # the maximum over each state's moves
            change = best - values
            low, high = float(change.min()), float(change.max())
            values += _STEP * (change - change[0])
            if high - low <= max(precision, low / 100) or (decide and not low <= MARGIN < high):
                # Take the first of equally good moves, since moves that end the race are listed first.
                good = np.flatnonzero(move_values >= best[process.moves[:, 0]] - _GAIN / 10)
                return good[np.searchsorted(good, process.first_move)], low, high
        raise ConfigError(f"the search does not converge in {_SWEEPS_MAX:,} sweeps; try a smaller --depth")

    def earnings(self, share: float, policy: Array, paid: Array | None = None) -> Earnings:
        """Return the long-run payments under `policy`, from the distribution of the states that it reaches."""
        process, reached = self.process, self.reached(policy)
        index_of = np.zeros(len(policy), np.int64)
        index_of[reached] = np.arange(len(reached))
        moves = policy[reached]
        stands = self._stands[moves]
        chances, targets = self._chances(share)[:, stands], index_of[process.following[:, stands]].ravel()
        weight = np.zeros(len(reached))
        weight[0] = 1.0
        for _ in range(_SWEEPS_MAX):  # power iteration towards the stationary distribution
            change = np.bincount(targets, (chances * weight).ravel(), len(reached)) - weight
            weight += _STEP * change
            if np.abs(change).max() < _WEIGHT:
                break
        paid_by_state = (process.move_paid if paid is None else paid)[moves] + chances[2][:, None] * process.stand_paid[
            stands
        ]
        frequencies = np.zeros(len(policy))
        frequencies[reached] = weight
        return Earnings(Paid._make(fsum(weight * column) for column in paid_by_state.T), frequencies)

    def reached(self, policy: Array) -> list[int]:
        """Return the states that occur under `policy`, state 0 first."""
        following = self.process.following[:, self._stands[policy]].T.tolist()
        reached, known = [0], {0}
        for state in reached:
            for other in following[state]:
                if other not in known:
                    known.add(other)
                    reached.append(other)
        return reached


def least_share(pays: Callable[[float], bool]) -> float | None:
    """Return a share that pays, within `WIDTH` of one that does not, by bisection; None if none below 1/2 is found."""
    low, high = 0.0, 0.5
    while high - low > WIDTH:
        middle = (low + high) / 2
        low, high = (low, middle) if pays(middle) else (middle, high)
    return high if high < 0.5 else None


def _overpaid(share: float, ours: int, theirs: int) -> tuple[float, float]:
    """Return the attacker's and all blocks that no continuation of a race beats, if a new race is worth 0.

    The attacker knows when the branches are level for the last time: it then wins all its blocks, or gives up at once
    if they never are. A distance d closes after d / (1 - 2 share) blocks on average (if the attacker trails, with
    probability (share / (1 - share))**d). It then finds 2 share (1 - share) / (1 - 2 share)**2 blocks until the last
    tie.
    """
    drift, level = 1 - 2 * share, 1.0
    blocks = (ours + theirs + abs(ours - theirs) / drift) / 2 + 2 * share * (1 - share) / (drift * drift)
    for _ in range(theirs - ours):  # `**` rounds differently in different C libraries
        level *= share / (1 - share)
    return level * blocks, level * blocks + (1 - level) * theirs
