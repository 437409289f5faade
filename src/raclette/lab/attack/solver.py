"""The best policy of a decision process for relative revenue, with bounds.

The *revenue* is the attacker's fraction of all rewards. To maximise this ratio, guess a revenue `rho`, and let each
move earn `attacker's rewards - rho * all rewards`. The best achievable average of that is zero exactly when `rho` is
the best revenue (Sapirshtein, Sompolinsky and Zohar 2016, section 4). Relative value iteration finds the best policy
for `rho`, and its revenue becomes the next `rho` (Dinkelbach's method). For reproducible results, sums run in a fixed
order and use no BLAS.

The process (`process.py`) models forks (*races*) between honest miners and an attacker with the fraction `share` of the
hash power. A move leads from a state to a *stand*, and the next block from there to a state. The *gain* is the average
that moves earn for each block found.

Columns: `states` begins with (attacker's blocks, honest blocks); `moves` is (state, blocks published, gives up, stand);
payments begin with (attacker's rewards, all rewards). `following[outcome, stand]` is the next state. A state's moves
are consecutive rows from `first_move[state]` on, and `is_cut[state]` says that its race has reached the depth limit.
"""

from collections.abc import Callable
from functools import reduce
from math import fsum
from typing import NamedTuple

import numpy as np

from raclette.lab.attack.model_blocks import Paid
from raclette.lab.attack.process import Array, Process
from raclette.primitives.errors import ConfigError

# Precisions: of the final gain, of the gain in `rough_earnings`, and of the stationary distribution of states.
_GAIN_PRECISION, _ROUGH_PRECISION, _FREQUENCY_PRECISION = 1e-8, 1e-4, 1e-11
# The part of each update that is applied; less than all, so that a periodic process converges too.
_DAMPING = 0.95
# The most values of rho that are tried, and the most passes over all states in one iteration.
_ROUNDS_MAX, _SWEEPS_MAX = 30, 50_000
# The further blocks for which `lookahead_frequencies` lets the attacker wait.
_LOOKAHEAD_BLOCKS = 4
# A gain above `MARGIN` counts as a profit. The bisection in `least_share` ends at an interval of `WIDTH`.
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
    """Value iteration on one process. Each call starts from the state values that the previous call left.

    A policy is an array that has, for each state, the index of the chosen row of `process.moves`.
    """

    def __init__(self, process: Process, smaller: "Solver | None" = None) -> None:
        """Start from the values of `smaller`, whose states are the first of `process`."""
        self.process = process
        self._values = np.zeros(len(process.states))
        if smaller is not None:
            self._values[: len(smaller._values)] = smaller._values
        self._stand_of_move = process.moves[:, 3].copy()

    def best(self, share: float) -> tuple[Array, Earnings, float]:
        """Return the best policy, its earnings, and a revenue that no policy of this process exceeds."""
        rho = share
        for _ in range(_ROUNDS_MAX):
            policy, gain_low, gain_high = self._iterate(share, rho, self.process.move_paid)
            earned = self.earnings(share, policy)
            if gain_high - gain_low <= _GAIN_PRECISION and earned.revenue <= rho + _GAIN_PRECISION:
                # The policy no longer improves on `rho`. Dividing by the rewards per block turns gain into revenue.
                revenue_bound = rho + max(gain_high, 0.0) / (earned.paid.total or 1.0)
                return policy, earned, max(earned.revenue, revenue_bound)
            rho = max(rho, earned.revenue)
        raise ConfigError(f"the search does not converge in {_ROUNDS_MAX} rounds; try a smaller --depth")

    def rough_earnings(self, share: float, revenue: float) -> Earnings:
        """Return the earnings of the policy that one low-precision round finds, starting from the guess `revenue`."""
        policy, _, _ = self._iterate(share, revenue, self.process.move_paid, precision=_ROUGH_PRECISION)
        return self.earnings(share, policy)

    def lookahead_frequencies(self, share: float, frequencies: Array) -> Array:
        """Return how often each state occurs, or would if the attacker waited a few blocks longer while ahead."""
        process = self.process
        states, published, gives_up, stands = process.moves.T
        waits_ahead = (published == 0) & (gives_up == 0) & (process.states[states, 0] > process.states[states, 1])
        chances = self._chances(share)[:, stands[waits_ahead]]
        targets = process.following[:, stands[waits_ahead]].ravel()
        for _ in range(_LOOKAHEAD_BLOCKS):
            # Sum, for each state, the frequency that flows into it with one more block.
            flow = np.bincount(targets, (chances * frequencies[states[waits_ahead]]).ravel(), len(frequencies))
            frequencies = np.maximum(frequencies, flow)
        return frequencies

    def bound(self, share: float, revenue: float) -> float:
        """Return a revenue that no policy exceeds in races of any length; valid for longest-chain rules only.

        A race that reaches the depth limit is paid at least what any continuation could earn. At least 1 - share blocks
        join the chain for each block found, so dividing by that turns a bound on the gain into a bound on the revenue.
        """
        process = self.process
        paid, stands = process.move_paid.copy(), self._stand_of_move
        is_at_limit = process.is_cut[process.moves[:, 0]]
        paid[is_at_limit, :2] = [
            _optimistic_payment(share, our_length, their_length)
            for our_length, their_length in process.states[process.moves[is_at_limit, 0], :2].tolist()
        ]
        # After that payment a new race begins, at the stand of move 0, which gives up.
        self._stand_of_move = np.where(is_at_limit, stands[0], stands)
        try:
            rho = revenue
            for _ in range(_ROUNDS_MAX):
                policy, _, gain_high = self._iterate(share, rho, paid)
                if gain_high <= 2 * _GAIN_PRECISION:
                    break
                rho = max(rho, self.earnings(share, policy, paid).revenue)
        finally:
            self._stand_of_move = stands
        # A second bound is share / (1 - share): at best, each of the attacker's blocks displaces an honest one.
        return min(rho + max(gain_high, 0.0) / (1 - share), max(revenue, share / (1 - share)))

    def is_profitable(self, share: float) -> bool:
        """Return whether any policy earns more than honest mining."""
        _, gain_low, _ = self._iterate(share, rho=share, paid=self.process.move_paid, stop_at_margin=True)
        return gain_low > MARGIN

    def _chances(self, share: float) -> Array:
        """Return the probabilities of the next block, by outcome (row) and stand (column).

        Rows come in threes: the attacker's block, an honest one on the honest branch, and an honest one on the
        attacker's. Only the third settles blocks, and pays `stand_paid`.
        """
        weights = self.process.weights
        chances: Array = weights * np.array([[share], [1 - share], [1 - share]] * (len(weights) // 3))
        return chances

    def _iterate(
        self, share: float, rho: float, paid: Array, *, precision: float = _GAIN_PRECISION, stop_at_margin: bool = False
    ) -> tuple[Array, float, float]:
        """Run value iteration. Return (policy, a gain that it achieves, a gain that no policy exceeds).

        The iteration stops when the two gains differ by at most `precision` or 1 %. With `stop_at_margin`, it also
        stops once both are on the same side of `MARGIN`.
        """
        process, chances, values = self.process, self._chances(share), self._values
        stand_rewards = chances[2] * (process.stand_paid[:, 0] - rho * process.stand_paid[:, 1])
        move_rewards = paid[:, 0] - rho * paid[:, 1] + stand_rewards[self._stand_of_move]
        for _ in range(_SWEEPS_MAX):
            # A move is worth its reward plus the expected value of the state after the next block.
            weighted_values = chances * values.take(process.following)
            move_values = move_rewards + reduce(np.add, weighted_values).take(self._stand_of_move)
            best = np.maximum.reduceat(move_values, process.first_move)  # the maximum over each state's moves
            change = best - values
            gain_low, gain_high = float(change.min()), float(change.max())
            values += _DAMPING * (change - change[0])  # relative to state 0, so that the values stay bounded
            has_converged = gain_high - gain_low <= max(precision, gain_low / 100)
            if has_converged or (stop_at_margin and not gain_low <= MARGIN < gain_high):
                # Take the first of equally good moves, since moves that end the race are listed first.
                best_moves = np.flatnonzero(move_values >= best[process.moves[:, 0]] - _GAIN_PRECISION / 10)
                return best_moves[np.searchsorted(best_moves, process.first_move)], gain_low, gain_high
        raise ConfigError(f"the search does not converge in {_SWEEPS_MAX:,} sweeps; try a smaller --depth")

    def earnings(self, share: float, policy: Array, paid: Array | None = None) -> Earnings:
        """Return the long-run payments under `policy`, from the distribution of the states that it reaches."""
        process, reached = self.process, self.reachable_states(policy)
        index_of = np.zeros(len(policy), np.int64)  # state -> its index in `reached`
        index_of[reached] = np.arange(len(reached))
        moves = policy[reached]
        stands = self._stand_of_move[moves]
        chances, targets = self._chances(share)[:, stands], index_of[process.following[:, stands]].ravel()
        distribution = np.zeros(len(reached))
        distribution[0] = 1.0
        for _ in range(_SWEEPS_MAX):  # power iteration towards the stationary distribution
            change = np.bincount(targets, (chances * distribution).ravel(), len(reached)) - distribution
            distribution += _DAMPING * change
            if np.abs(change).max() < _FREQUENCY_PRECISION:
                break
        move_paid = process.move_paid if paid is None else paid
        paid_by_state = move_paid[moves] + chances[2][:, None] * process.stand_paid[stands]
        frequencies = np.zeros(len(policy))
        frequencies[reached] = distribution
        return Earnings(Paid._make(fsum(distribution * column) for column in paid_by_state.T), frequencies)

    def reachable_states(self, policy: Array) -> list[int]:
        """Return the states that occur under `policy`, state 0 first."""
        following = self.process.following[:, self._stand_of_move[policy]].T.tolist()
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


def _optimistic_payment(share: float, ours: int, theirs: int) -> tuple[float, float]:
    """Return (attacker's blocks, all blocks) of a result that no continuation of the race beats.

    A new race counts as worth 0. Assume that the attacker foresees the last time when the branches are equally long,
    and wins all its blocks then; if they never are, it gives up at once. A gap of d blocks closes after
    d / (1 - 2 share) blocks on average, but if the attacker trails, only with probability (share / (1 - share))**d.
    From then until the last tie, the attacker finds 2 share (1 - share) / (1 - 2 share)**2 more blocks.
    """
    drift, catch_up_chance = 1 - 2 * share, 1.0
    blocks = (ours + theirs + abs(ours - theirs) / drift) / 2 + 2 * share * (1 - share) / (drift * drift)
    for _ in range(theirs - ours):  # `**` rounds differently in different C libraries
        catch_up_chance *= share / (1 - share)
    return catch_up_chance * blocks, catch_up_chance * blocks + (1 - catch_up_chance) * theirs
