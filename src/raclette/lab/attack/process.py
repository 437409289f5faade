"""The Markov decision process of a rule: all races up to a depth, as arrays.

A *state* is a position in which the attacker chooses a move. The move leads to a *stand* (a post-decision state), and
the next mined block leads from there to another state. Positions with the same `Races.key` are one state. The arrays do
not depend on the attacker's share of the hash power; `solver.py` applies it.

A *rule* is a variant of Bitcoin's fork choice and rewards. A *race* (`races.py`) is a fork between the attacker's
branch, `ours`, and the honest one, `theirs`. A move publishes (*shows*) blocks or *adopts* the honest branch. At the
depth limit a race is *cut off*: it must end.

The next block has three *outcomes*: the attacker's, honest on the honest branch, and honest on the attacker's. If
hashes decide ties, each outcome splits into *draws*, which differ in the attacker's prospects in a tie (its *luck*).
`Paid` is what a step adds to the settled chain: (attacker's rewards, all rewards, blocks, uncles).
"""

from collections.abc import Callable, Hashable, Iterable
from dataclasses import dataclass
from itertools import chain
from typing import Any, TypeAlias

import numpy as np
import numpy.typing as npt

from raclette.lab.attack.model_blocks import NOTHING_PAID
from raclette.lab.attack.races import Position, Races
from raclette.primitives.errors import ConfigError
from raclette.sim.attacks import Fork, Strategy
from raclette.sim.attacks.hash_ties import Luck

Array: TypeAlias = npt.NDArray[Any]
# States between two reports of progress.
_STATES_PER_REPORT = 512
# The outcomes of the next block, as listed in the module's docstring.
_OUTCOMES = 3


class TooLarge(ConfigError):
    """A rule has more states than the search accepts."""


@dataclass(frozen=True)
class Process:
    """All races of up to `depth` blocks a branch, and perhaps some longer ones. State 0 follows an honest block.

    Attributes:
        states: rows of (attacker's blocks, honest blocks, last block is honest, honest miners are split, is cut off).
        first_move: each state's first row in `moves`.
        moves: rows of (state, blocks shown, adopt, stand).
        move_paid: the `Paid` of each move.
        following: the next state, indexed by [3 * draw + outcome, stand].
        weights: with the same indexes, the probability given that the outcome's side (the attacker or the honest
            miners) finds the block; 0 for an impossible outcome.
        stand_paid: the `Paid` of each stand's third outcome; the others pay nothing.
        luck: the luck of each state; None unless the rule reads hashes.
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

    With a `strategy`, which must be stateless, each state has only that strategy's move instead of all moves. Raises
    TooLarge, or NeedsDetail if the rule reads a property of blocks that `races` does not model yet.
    """

    def __init__(
        self,
        races: Races,
        depth: int,
        states_max: int,
        report: Callable[[int], None] = lambda states: None,
        strategy: Strategy | None = None,
    ) -> None:
        self._races, self._depth, self._strategy, self._report_progress = races, depth, strategy, report
        self._positions: list[Position] = []  # one for each state, in order of discovery
        self._state_indexes: dict[Hashable, int] = {}  # a state's index by its key
        self._stand_indexes: dict[Hashable, int] = {}  # a stand's index by its key
        self._states: list[tuple[int, int, bool, bool, bool]] = []  # the rows of `Process.states`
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
            state_row, moves = self._expand(index, is_cut=max(len(position.ours), len(position.theirs)) >= self._depth)
            self._states.append(state_row)
            self._moves.append(moves)

    def _expand(self, index: int, *, is_cut: bool) -> tuple[tuple[int, int, bool, bool, bool], list[tuple[float, ...]]]:
        """Return a state's entries of `_states` and `_moves`."""
        races, position, strategy = self._races, self._positions[index], self._strategy
        fork = Fork(len(position.ours), len(position.theirs), position.shown)
        if strategy is None or is_cut:
            # At the depth limit, a strategy is given the first of the moves that end the race.
            options = races.options(position, is_cut=is_cut)[: 1 if strategy else None]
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
