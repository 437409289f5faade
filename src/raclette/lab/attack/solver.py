"""Optimal selfish mining: the policy that gives an attacker the largest fraction of all rewards, its *revenue*.

The attacker has the fraction `share` of the hash power, so honest mining has the revenue `share`. A Markov decision
process (`process.py`) models the forks (*races*) between its branch and the honest one. Each step has two halves:

1. In a *state*, the attacker chooses a *move*: it waits, publishes blocks or gives up. That leads to a *stand*.
2. From the stand, the next block that anyone finds leads at random to a new state.

Value iteration maximises an average, but revenue is a ratio. So guess a revenue `rho`, and give each step the score
`attacker's rewards - rho * all rewards`. The average score is the *gain*. The best gain is zero exactly when `rho` is
the best revenue (Sapirshtein, Sompolinsky and Zohar 2016, section 4). The revenue of the best policy for `rho` becomes
the next `rho` (Dinkelbach's method). For reproducible results, sums run in a fixed order and use no BLAS.

The arrays of a `Process`:

- `states`: rows of (attacker's blocks, honest blocks, ...). `is_cut` marks those in which the depth limit ends a race.
- `moves`: rows of (state, blocks published, gives up, stand), sorted by state. `first_move[state]` is its first row.
- `move_paid`, `stand_paid`: rows of (attacker's rewards, all rewards, ...) for the blocks that each half settles.
- `following[outcome, stand]`: the next state. `Solver._chances` explains the outcomes.
"""

from collections.abc import Callable
from functools import reduce
from math import fsum
from typing import NamedTuple

import numpy as np

from raclette.lab.attack.model_blocks import Paid
from raclette.lab.attack.process import Array, Process
from raclette.primitives.errors import ConfigError

_GAIN_PRECISION = 1e-8
_ROUGH_PRECISION = 1e-4  # of the gain in `rough_earnings`
_FREQUENCY_PRECISION = 1e-11  # of the stationary distribution of states
# The part of each update that is applied; less than all, so that a periodic process converges too.
_DAMPING = 0.95
_ROUNDS_MAX = 30  # values of rho that are tried
_SWEEPS_MAX = 50_000  # passes over all states in one iteration
# The further blocks for which `lookahead_frequencies` lets the attacker wait.
_LOOKAHEAD_BLOCKS = 4
MARGIN = 1e-7  # a gain above this counts as a profit, and not as a numerical error
WIDTH = 2**-15  # the precision of `least_share`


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

    def __init__(self, process: Process, smaller: Solver | None = None) -> None:
        """Reuse the values of `smaller`, a solver for shorter races whose states are a prefix of `process.states`."""
        self.process = process
        # By state: how much more score the future brings from there than from state 0. `_iterate` updates it in place.
        self._values = np.zeros(len(process.states))
        if smaller is not None:
            self._values[: len(smaller._values)] = smaller._values
        self._stand_of_move = process.moves[:, 3].copy()  # `bound` replaces it while it runs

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
        """Return how often each state occurs, or would if the attacker waited a few blocks longer while ahead.

        The result ranks the races that are worth a deeper search; it does not add up to 1.
        """
        process = self.process
        states, published, gives_up, stands = process.moves.T
        is_ahead = process.states[states, 0] > process.states[states, 1]  # by move
        waits_ahead = (published == 0) & (gives_up == 0) & is_ahead
        chances = self._chances(share)[:, stands[waits_ahead]]
        targets = process.following[:, stands[waits_ahead]].ravel()
        for _ in range(_LOOKAHEAD_BLOCKS):
            # Sum, for each state, the frequency that flows into it with one more block.
            flow = np.bincount(targets, (chances * frequencies[states[waits_ahead]]).ravel(), len(frequencies))
            frequencies = np.maximum(frequencies, flow)
        return frequencies

    def bound(self, share: float, revenue: float) -> float:
        """Return a revenue that no policy exceeds in races of any length; valid for longest-chain rules only.

        `revenue` is the best one within the depth limit, and serves as the first guess.

        A race that reaches the depth limit is paid at least what any continuation could earn. At least 1 - share blocks
        join the chain for each block found, so dividing by that turns a bound on the gain into a bound on the revenue.
        """
        process = self.process
        paid = process.move_paid.copy()
        stands = self._stand_of_move
        is_at_limit = process.is_cut[process.moves[:, 0]]  # by move
        paid[is_at_limit, :2] = [
            _optimistic_payment(share, our_length, their_length)
            for our_length, their_length in process.states[process.moves[is_at_limit, 0], :2].tolist()
        ]
        # After that payment a new race begins. Move 0 gives up, so its stand is the start of a race.
        self._stand_of_move = np.where(is_at_limit, stands[0], stands)
        try:
            rho = revenue
            for _ in range(_ROUNDS_MAX):
                policy, _, gain_high = self._iterate(share, rho, paid)
                if gain_high <= 2 * _GAIN_PRECISION:  # nearly zero; what remains is added to the bound below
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

        Row 0 is a block of the attacker, row 1 an honest block on the honest branch, and row 2 an honest block on the
        attacker's branch. Only row 2 pays `stand_paid`. If hashes decide ties, the three rows repeat for each class of
        hashes. `process.weights` has each outcome's probability given that its side finds the block.
        """
        weights = self.process.weights
        chances: Array = weights * np.array([[share], [1 - share], [1 - share]] * (len(weights) // 3))
        return chances

    def _iterate(
        self, share: float, rho: float, paid: Array, *, precision: float = _GAIN_PRECISION, stop_at_margin: bool = False
    ) -> tuple[Array, float, float]:
        """Run value iteration. Return (policy, a gain that it achieves, a gain that no policy exceeds).

        `paid` takes the place of `process.move_paid`. The iteration stops when the two gains differ by at most
        `precision`, or by 1 % of a positive gain, which shows that `rho` is too low anyway. With `stop_at_margin`, it
        also stops once both are on the same side of `MARGIN`.
        """
        process, chances, values = self.process, self._chances(share), self._values
        stand_scores = chances[2] * (process.stand_paid[:, 0] - rho * process.stand_paid[:, 1])
        move_scores = paid[:, 0] - rho * paid[:, 1] + stand_scores[self._stand_of_move]
        for _ in range(_SWEEPS_MAX):
            # A move is worth its score plus the expected value of the state after the next block.
            weighted_values = chances * values.take(process.following)
            move_values = move_scores + reduce(np.add, weighted_values).take(self._stand_of_move)
            best = np.maximum.reduceat(move_values, process.first_move)  # the maximum over each state's moves
            change = best - values
            # The best gain lies between the smallest and the largest change of a state's value.
            gain_low, gain_high = float(change.min()), float(change.max())
            values += _DAMPING * (change - change[0])  # relative to state 0, so that the values stay bounded
            has_converged = gain_high - gain_low <= max(precision, gain_low / 100)
            straddles_margin = gain_low <= MARGIN < gain_high
            if has_converged or (stop_at_margin and not straddles_margin):
                # Of each state's (nearly) best moves take the first, which prefers those that end the race.
                best_moves = np.flatnonzero(move_values >= best[process.moves[:, 0]] - _GAIN_PRECISION / 10)
                return best_moves[np.searchsorted(best_moves, process.first_move)], gain_low, gain_high
        raise ConfigError(f"the search does not converge in {_SWEEPS_MAX:,} sweeps; try a smaller --depth")

    def earnings(self, share: float, policy: Array, paid: Array | None = None) -> Earnings:
        """Return the long-run payments under `policy`. `paid`, if given, replaces `process.move_paid`."""
        process, reached = self.process, self.reachable_states(policy)
        index_of = np.zeros(len(policy), np.int64)  # state -> its index in `reached`
        index_of[reached] = np.arange(len(reached))
        moves = policy[reached]
        stands = self._stand_of_move[moves]
        chances = self._chances(share)[:, stands]
        targets = index_of[process.following[:, stands]].ravel()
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
        for state in reached:  # breadth first: the list grows during the loop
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
    drift = 1 - 2 * share  # the attacker's average loss of lead with each block
    length_at_first_tie = (ours + theirs + abs(ours - theirs) / drift) / 2
    blocks = length_at_first_tie + 2 * share * (1 - share) / (drift * drift)
    catch_up_chance = 1.0
    for _ in range(theirs - ours):  # `**` rounds differently in different C libraries
        catch_up_chance *= share / (1 - share)
    return catch_up_chance * blocks, catch_up_chance * blocks + (1 - catch_up_chance) * theirs
