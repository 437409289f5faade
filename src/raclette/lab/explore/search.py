"""The model checker's search: all runs that differ from the fault-free run in a few deviations, fewest first.

The `Machine` is the network under test. In each *round* it delivers the messages of the round before; a *calm* round
has no deviation. A *deviation* (`Move`) is a delay, which costs 1, or a fault such as a loss or crash, which costs 2.
*Level* n holds the states first reached at cost n. So level 2 comes from a delay in level 1 or a fault in level 0.

After each deviation the search follows a *path* (`Continuation`) of calm rounds, until all transactions are final or
the state is known by its *key*, a hash. A path that cycles or grows too long violates liveness. For other violations
the machine raises `Broken`, whose `Breach` describes them.

`Search.begin` explores level 0. There are two ways to explore each further level:

- `deepen` explores all of it, and keeps its states for the following levels.
- `try_part` explores the deviations at one *place* (a replica's index), and keeps no states. Such *parts* are
  independent, so processes can share a large level.

Most time goes into paths, which usually soon *resemble* a known state: they share its *coarse hash*, of messages in
flight, final blocks and next timers. A part defers such paths until all others have started, so a time-limited search
sees unusual states first; an unlimited one sees all.
"""

from array import array
from collections import deque
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from math import gcd
from typing import NamedTuple

from raclette.lab.explore.moves import ALL_PLACES, Move, Moves
from raclette.lab.explore.transitions import NEVER_IN_PLACE, Broken, Machine, State
from raclette.lab.hunt.outcome import Breach
from raclette.sim.harness.checker import is_omitted
from raclette.sim.harness.slots import Slots

# All transactions must be final within this many fault-free rounds.
CALM_ROUNDS_LIMIT = 400
# A protocol that runs in time slots may need more rounds. It gets `CLOCKED_UNITS` times its `Slots.unit_ms` of time,
# with `ROUNDS_PER_SLOT` rounds for each slot. Since waiting replicas retransmit, it gets one more round for every
# `MS_PER_ROUND` milliseconds. A unit is a slot, or a quarter of a transaction's latency if that is longer.
CLOCKED_UNITS, ROUNDS_PER_SLOT, MS_PER_ROUND = 24, 8, 80
# A part stops once it has this many findings, even if no replay has confirmed one.
FOUND_MAX = 5


def calm_rounds_limit(slots: Slots | None) -> int:
    """Return the fault-free rounds allowed until all is final. `slots` is None for a protocol without time slots."""
    if slots is None:
        return CALM_ROUNDS_LIMIT
    ms = CLOCKED_UNITS * slots.unit_ms
    return max(CALM_ROUNDS_LIMIT, ROUNDS_PER_SLOT * ms // slots.slot_ms + ms // MS_PER_ROUND)


class TimedMove(NamedTuple):
    """A deviation, and the round (from 0) in which it happens."""

    round: int
    move: Move


class Finding(NamedTuple):
    """A violation and the deviations that lead to it."""

    breach: Breach
    timed_moves: tuple[TimedMove, ...]


class Part(NamedTuple):
    """The result of `Search.try_part`."""

    found: list[Finding]  # confirmed or not
    states: array[int]  # the keys of the states that were new
    whole: bool  # False if findings or `should_stop` ended the part early


@dataclass(slots=True)
class Continuation:
    """A calm continuation after `move` at the state `origin`, with its current state and length in rounds."""

    number: int  # identifies the path in `Search.seen`
    state: State | None  # None once all transactions are final
    origin: int  # an index into `Search._states`, or -1 for the start
    move: Move | None  # None for the path of level 0
    rounds: int = 0
    waited: bool = False  # the path was already deferred at its current state


class Search:
    """Search over one machine. `should_stop` is polled to stop early; `rounds_limit` bounds a path's length.

    `begin` and `deepen` are generators: they explore only while the caller consumes their findings.
    """

    def __init__(
        self, machine: Machine, should_stop: Callable[[], bool], rounds_limit: int = CALM_ROUNDS_LIMIT
    ) -> None:
        self._rounds_limit = rounds_limit
        self.machine = machine
        self.level = 0  # the highest level that `deepen` has begun
        self.is_level_complete = True  # False during `deepen`, and after it has stopped early
        self.should_stop = should_stop
        # The fraction of this level that is done, for the progress bar.
        self.share = 0.0
        self._moves = Moves(machine)
        # Known state keys in order of discovery, each with the number of the path that reached it.
        self.seen: dict[int, int] = {}
        self._path_count = 0
        # The number of each path that ran into a known state -> the number of the path that it has merged into.
        self._merged_into: dict[int, int] = {}
        self._deferred: deque[Continuation] = deque()
        # Coarse hashes (`Machine.coarse_hash`) of the known states. Only parts use them; each rebuilds the set.
        self._coarse_hashes: set[int] = set()
        # Parallel lists: the kept states of all levels, and the (index of the previous state, move) that reached each.
        # The move None is a calm round, and the first state has (-1, None).
        self._states: list[State] = []
        self._origins: list[tuple[int, Move | None]] = []
        # The index in `_states` of each level's first state.
        self._level_starts = [0]

    @property
    def width(self) -> int:
        """The number of states in the last level."""
        return len(self._states) - self._level_starts[-1]

    def begin(self) -> Iterator[Finding]:
        """Explore level 0: the run without any deviation."""
        try:
            state = self.machine.start()
        except Broken as broken:
            yield from _finding_unless_omitted(broken, ())
            return
        yield from self._follow(self._begin_path(state, origin=-1, move=None), keep=True)

    def deepen(self) -> Iterator[Finding]:
        """Explore the next level: apply delays to the last level's states, and faults to the level before it."""
        origins = self._next_origins()
        self._level_starts.append(len(self._states))
        self.level, self.is_level_complete = self.level + 1, False
        for number, (origin, faults) in enumerate(origins):
            self.share = number / len(origins)
            if self.should_stop():
                return
            yield from self._deviate(origin, ALL_PLACES, faults=faults, keep=True)
        self.is_level_complete = True

    def _next_origins(self) -> list[tuple[int, bool]]:
        """Return (state's index, needs a fault) for the origins of the next level; those that need a fault first."""
        last_start, end = self._level_starts[-1], len(self._states)
        previous_start = self._level_starts[-2] if self.level else last_start
        return [
            *((index, True) for index in _scattered(previous_start, last_start)),
            *((index, False) for index in _scattered(last_start, end)),
        ]

    def try_part(self, place: int, recurs: Callable[[Finding], bool]) -> Part:
        """Explore one more deviation at `place` until a finding is confirmed, then discard the new states.

        `recurs` replays a finding and returns whether the violation recurs, which confirms it.
        """
        machine = self.machine
        findings: list[Finding] = []
        is_complete = True
        # The tables are the lists and dicts of known values and cached steps. Note their sizes for the rollback below.
        tables = [(table, len(table)) for table in (*machine.tables(), *self._moves.tables(), self.seen)]
        # `machine.locals` lists the states of single replicas. Those that this part adds are rarely needed twice, so
        # their replicas are modified in place instead of being copied.
        machine.in_place_from = locals_before = len(machine.locals)
        states_before = len(self.seen)
        for batch in self._search_part(place):
            findings += batch
            if len(findings) >= FOUND_MAX or any(map(recurs, batch)) or self.should_stop():
                is_complete = False
                break
        self._deferred.clear()
        part = Part(findings, array("q", list(self.seen)[states_before:]), is_complete)
        # The tables only grow, so truncating them restores the search as it was before this part.
        for table, size in tables:
            while len(table) > size:
                if isinstance(table, dict):
                    table.popitem()
                else:
                    del table[size:]
        machine.forget(locals_before)  # drops the replica objects that this part has cached
        machine.in_place_from = NEVER_IN_PLACE
        return part

    def _search_part(self, place: int) -> Iterator[list[Finding]]:
        """Yield a part's findings in small batches, expanding states with a new coarse hash first."""
        self._coarse_hashes = {self.machine.coarse_hash(state) for state in self._states}
        # `distinct` gets the first candidate for each (coarse hash, needs a fault), and `alike` gets all others.
        distinct: dict[tuple[int, bool], tuple[int, bool]] = {}
        alike: list[tuple[int, bool]] = []
        for candidate in self._next_origins():
            origin, faults = candidate
            group = self.machine.coarse_hash(self._states[origin]), faults
            if distinct.setdefault(group, candidate) != candidate:
                alike.append(candidate)
        for origin, faults in (*distinct.values(), *alike):
            yield list(self._deviate(origin, place, faults=faults, keep=False))
        while self._deferred:
            yield list(self._follow(self._deferred.popleft(), keep=False))

    def _deviate(self, origin: int, place: int, *, faults: bool, keep: bool) -> Iterator[Finding]:
        """Apply each delay (with `faults`: each fault) to the state `origin`, and follow the resulting paths.

        With `keep`, their states are stored as origins for the next levels.
        """
        successors = self._moves.after(self._states[origin], place, faults=faults)
        while True:
            try:
                move, state = next(successors)
            except StopIteration:
                return
            except Broken as broken:
                yield from _finding_unless_omitted(broken, self._moves_to(origin, broken.move))
                return  # the exception has ended the generator, so this state's remaining moves are not tried
            if self.machine.key(state) not in self.seen:
                yield from self._follow(self._begin_path(state, origin, move), keep=keep)

    def _begin_path(self, state: State | None, origin: int, move: Move | None) -> Continuation:
        self._path_count += 1
        return Continuation(self._path_count, state, origin, move)

    def _follow(self, path: Continuation, *, keep: bool) -> Iterator[Finding]:
        """Follow a path until the run is complete or meets a known state; yield its violation, if any.

        With `keep`, its states join `_states`. Without, the path is deferred whenever it resembles a known state.
        """
        machine, seen = self.machine, self.seen
        origin, move = path.origin, path.move  # how the path's current state was reached
        try:
            while path.state is not None:
                key = machine.key(path.state)
                if key in seen:
                    self._merge(path, seen[key])
                    return
                if not keep and self._defer_if_similar(path):
                    return
                if path.rounds > self._rounds_limit:
                    raise _liveness_violation(path)
                seen[key] = path.number
                path.rounds += 1
                if keep:
                    self._states.append(path.state)
                    self._origins.append((origin, move))
                    origin, move = len(self._states) - 1, None  # the next state follows this one by a calm round
                path.state = machine.calm(path.state)  # one round; None if the run is complete
        except Broken as broken:
            yield from _finding_unless_omitted(broken, self._moves_to(path.origin, path.move))

    def _merge(self, path: Continuation, other: int) -> None:
        """Record that `path` goes on as the path numbered `other`.

        Raises Broken if that leads back to `path`: calm rounds are deterministic, so the run would cycle for ever.
        """
        while other in self._merged_into:
            other = self._merged_into[other]
        if other == path.number:
            raise _liveness_violation(path)
        self._merged_into[path.number] = other

    def _defer_if_similar(self, path: Continuation) -> bool:
        """Defer a path that resembles a known state, but not twice in a row; return whether it was deferred."""
        coarse_hash = self.machine.coarse_hash(path.state) if path.state is not None else 0
        path.waited = coarse_hash in self._coarse_hashes and not path.waited
        if path.waited:
            self._deferred.append(path)
        self._coarse_hashes.add(coarse_hash)
        return path.waited

    def _moves_to(self, origin: int, move: Move | None) -> tuple[TimedMove, ...]:
        """Return the deviations that lead to the state `origin`, followed by `move`."""
        moves: list[Move | None] = [move]
        while origin >= 0:
            origin, move = self._origins[origin]
            moves.append(move)
        # Only calm rounds (None) advance the count: a deviation alters the state within a round.
        timed_moves, rounds = [], -1  # the first None is the start, not a round
        for move in reversed(moves):
            if move is None:
                rounds += 1
            else:
                timed_moves.append(TimedMove(max(rounds, 0), move))
        return tuple(timed_moves)


def _finding_unless_omitted(broken: Broken, timed_moves: tuple[TimedMove, ...]) -> Iterator[Finding]:
    """Yield the violation as a finding, unless the user has turned its invariant off."""
    if not is_omitted(broken.breach.checker):
        yield Finding(broken.breach, timed_moves)


def _liveness_violation(path: Continuation) -> Broken:
    return Broken(Breach("liveness", f"{path.rounds} rounds of calm, and not everything is final"))


def _scattered(first: int, end: int) -> Iterator[int]:
    """Yield range(first, end) with a golden-ratio stride, so that an early stop still samples all of it."""
    count = end - first
    # A stride that is coprime to the count visits each index exactly once.
    step = next((step for step in range(round(0.618 * count) + 1, 2 * count + 2) if gcd(step, count) == 1), 1)
    return (first + number * step % count for number in range(count))


__all__ = ["Finding", "Part", "Search", "TimedMove", "calm_rounds_limit"]
