"""Selfish mining as a Markov decision process, in which `solver.py` finds the most profitable attack.

The attacker mines a private branch (`ours`) in a *race* against the honest branch (`theirs`). `Races` knows what can
happen in each `Position` of a race under one *rule*, a variant of Bitcoin's fork choice and rewards. `Enumeration`
visits the reachable positions, merges those with equal `Races.key`, and writes them into the arrays of a `Process`.

Choice and chance alternate:
1. In a *state*, the attacker chooses a *move*: wait, publish (*show*) blocks, or give up its branch (*adopt*).
2. The move leads to a *stand* (a post-decision state), in which all wait for the next block.
3. That block leads to the next state. Its *outcome* is 0 if the attacker mines it, 1 if honest miners mine it on their
   own branch, and 2 if they mine it on the attacker's published blocks. If hashes decide ties, an outcome splits by the
   block's hash into up to `Races.draws_max` *draws*; otherwise there is only draw 0.

For example, in Bitcoin with branches of lengths (ours, theirs) = (2, 1), showing both blocks earns two rewards and
leads to the stand (0, 0), and from there to the state (1, 0) or (0, 1).

To keep the process finite, a state at the depth limit is *cut off*: it has only moves that end the race. `Paid` is what
a step adds to the chain below the fork, in four columns: the attacker's rewards, all rewards, blocks, and uncles.
"""

from collections.abc import Callable, Hashable, Iterable
from dataclasses import dataclass
from itertools import chain
from typing import Any

import numpy as np
import numpy.typing as npt

from raclette.lab.attack.model_blocks import NOTHING_PAID
from raclette.lab.attack.races import Position, Races
from raclette.primitives.errors import ConfigError
from raclette.sim.attacks import Fork, Strategy
from raclette.sim.attacks.hash_ties import Luck

type Array = npt.NDArray[Any]
# States between two reports of progress.
_STATES_PER_REPORT = 512
# The outcomes of the next block, as listed in the module's docstring.
_OUTCOMES = 3
# A row of `Process.states`.
type _StateRow = tuple[int, int, bool, bool, bool]


class TooLarge(ConfigError):
    """A rule has more states than the search accepts."""


@dataclass(frozen=True)
class Process:
    """All races of up to `depth` blocks a branch, and the longer ones that `Enumeration.lengthen` has added.

    State 0 is the start: one honest block against none of the attacker.

    Attributes:
        states: rows of (attacker's blocks, honest blocks, last block is honest, honest miners are split, is cut off).
        first_move: each state's first row in `moves`.
        moves: rows of (state, show, adopt, stand), sorted by state. `show` is the length of the attacker's published
            prefix, or 0 if the move publishes nothing new.
        move_paid: the `Paid` of each move.
        following: the next state, indexed by [3 * draw + outcome, stand].
        weights: with the same indexes, the probability given that the outcome's side (the attacker or the honest
            miners) finds the block; the solver multiplies it by that side's hash power. An impossible outcome or
            unused draw has weight 0, and the placeholder 0 in `following`.
        stand_paid: the `Paid` of each stand's outcome 2; the others pay nothing.
        luck: the attacker's prospects in a tie, by state; None unless the rule reads hashes.
    """

    depth: int
    states: Array
    first_move: Array
    moves: Array
    move_paid: Array
    following: Array
    weights: Array
    stand_paid: Array
    luck: tuple[Luck | None, ...]

    @property
    def is_cut(self) -> Array:
        """For each state, whether only moves that end the race are allowed."""
        cut: Array = self.states[:, 4] > 0
        return cut


class Enumeration:
    """Breadth-first discovery of a rule's states, which starts in the constructor.

    With a `strategy`, which must be stateless, each state has only that strategy's move instead of all moves. `report`
    is called periodically with the number of *expanded* states, those whose moves are known. Raises TooLarge beyond
    `states_max` states, or NeedsDetail if the rule reads a property of blocks that `races` does not model yet.
    """

    def __init__(
        self,
        races: Races,
        depth: int,
        states_max: int,
        report: Callable[[int], None] = lambda states: None,
        strategy: Strategy | None = None,
    ) -> None:
        self._races, self._depth, self._strategy = races, depth, strategy
        self._report_progress = report
        self._positions: list[Position] = []  # one for each state, in order of discovery
        self._state_indexes: dict[Hashable, int] = {}  # a state's index by its key
        self._stand_indexes: dict[Hashable, int] = {}  # a stand's index by its key
        self._states: list[_StateRow] = []  # of the expanded states; the remaining `_positions` are the queue
        self._moves: list[list[tuple[float, ...]]] = []  # by state: (state, shown, adopt, stand, *Paid)
        self._outcomes: list[tuple[float, ...]] = []  # by stand: (*next states, *weights, *Paid)
        self._state_index(races.start())  # registers state 0
        self._expand_pending(states_max)

    def __len__(self) -> int:
        return len(self._positions)

    def lengthen(self, states: Iterable[int], states_max: int) -> None:
        """Allow one more block in the races that are cut off at `states`, until there are `states_max` states."""
        for index in states:
            if len(self) >= states_max:
                break
            self._states[index], self._moves[index] = self._expand(index, is_cut=False)
            self._expand_pending(2 * states_max)  # the last expansion may overshoot, up to this hard limit

    def process(self) -> Process:
        """Convert the states discovered so far into arrays."""
        moves, outcomes = np.array(list(chain.from_iterable(self._moves))), np.array(self._outcomes)
        successor_count = _OUTCOMES * self._races.draws_max
        return Process(
            depth=self._depth,
            states=np.array(self._states),
            first_move=np.cumsum([0, *map(len, self._moves[:-1])]),
            moves=moves[:, :4].astype(np.int64),
            move_paid=moves[:, 4:],
            following=outcomes[:, :successor_count].T.astype(np.int64, order="C"),
            weights=outcomes[:, successor_count : 2 * successor_count].T.copy(),
            stand_paid=outcomes[:, 2 * successor_count :],
            luck=tuple(position.luck for position in self._positions),
        )

    def _expand_pending(self, states_max: int) -> None:
        """Expand every state that is not expanded yet, including those that this discovers."""
        while (index := len(self._states)) < len(self):
            if len(self) > states_max:
                raise TooLarge(f"more than {states_max:,} states")
            if index % _STATES_PER_REPORT == 0:
                self._report_progress(index)
            position = self._positions[index]
            longest_branch = max(len(position.ours), len(position.theirs))
            state_row, moves = self._expand(index, is_cut=longest_branch >= self._depth)
            self._states.append(state_row)
            self._moves.append(moves)

    def _expand(self, index: int, *, is_cut: bool) -> tuple[_StateRow, list[tuple[float, ...]]]:
        """Return a state's entries of `_states` and `_moves`, and register the stands and states that follow it."""
        races, position, strategy = self._races, self._positions[index], self._strategy
        fork = Fork(len(position.ours), len(position.theirs), position.shown)
        if strategy is None or is_cut:
            options = races.options(position, is_cut=is_cut)
            if strategy:
                # The strategy's own move might not end the race, so take the first that does: a win if there is one.
                options = options[:1]
        else:
            # A strategy reacts to an honest block (`is_fresh`) in `heard`, and to its own block in `found`.
            move = strategy.heard(fork) if position.is_fresh else strategy.found(fork)
            options = [races.play(position, move.show, move.adopt)]
        moves = [(index, show, adopt, self._stand_index(after), *paid) for show, adopt, paid, after in options]
        # `follow` is the fraction of the honest miners that mines on the attacker's published blocks.
        return (fork.ours, fork.theirs, position.is_fresh, position.follow > 0, is_cut), list(moves)

    def _stand_index(self, position: Position) -> int:
        """Return the index of the stand; for a new one, record its outcomes and discover their states."""
        stand = self._stand_indexes.setdefault(self._races.key(position), len(self._outcomes))
        if stand == len(self._outcomes):  # the key is new
            outcomes = self._races.outcomes(position)
            successor_count = _OUTCOMES * self._races.draws_max
            next_states, weights = [0] * successor_count, [0.0] * successor_count
            for outcome_index, outcome in enumerate(outcomes):
                if outcome is None:  # impossible in this position
                    continue
                for draw, (weight, after) in enumerate(self._races.draws(position, outcome.position)):
                    next_states[_OUTCOMES * draw + outcome_index] = self._state_index(after)
                    weights[_OUTCOMES * draw + outcome_index] = outcome.weight * weight
            _, _, on_attacker_branch = outcomes  # the only outcome that settles blocks
            paid = on_attacker_branch.paid if on_attacker_branch else NOTHING_PAID
            self._outcomes.append((*next_states, *weights, *paid))
        return stand

    def _state_index(self, position: Position) -> int:
        """Return the index of the position's state. A new state is queued for expansion."""
        index = self._state_indexes.setdefault(self._races.key(position), len(self))
        if index == len(self):
            self._positions.append(position)
        return index
