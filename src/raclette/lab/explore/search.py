"""The search: all states that so many deviations lead to, those of fewer first.

The last deviations cost most, and can be explored in parts, one for each place at which they happen, by as many
processes. Each part starts from what all know, and learns nothing from the others: so it finds the same states wherever
it runs, and whoever puts the parts together counts each state once.

Most of a part's time goes into calm ways on, and most of these soon look like one that is known: nobody says anything
else any more. Such a way waits until all others have been begun. So whoever has little time sees what stands out first,
and whoever has enough sees everything.
"""

from array import array
from collections import deque
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from math import gcd
from typing import NamedTuple

from raclette.lab.explore.machine import FOR_EVER, Broken, Machine, State
from raclette.lab.explore.moves import Move, Moves
from raclette.lab.hunt.engines.slots import Slots
from raclette.lab.hunt.omitted import is_omitted
from raclette.lab.hunt.outcome import Breach

# Rounds of calm within which everything must be final.
PATIENCE = 400
# For a clocked protocol: its units of time that may pass, the rounds of messages in a slot, and the milliseconds for
# which one more round is allowed, since replicas repeat themselves while they wait.
CLOCKED_UNITS, ROUNDS_OF_SLOT, MS_OF_ROUND = 24, 8, 80
# Findings of one part that are looked at.
FOUND_MAX = 5


def patience_of(slots: Slots | None) -> int:
    """Return the rounds of calm within which everything must be final, for a protocol with these slots or none."""
    if slots is None:
        return PATIENCE
    ms = CLOCKED_UNITS * slots.unit_ms
    return max(PATIENCE, ROUNDS_OF_SLOT * ms // slots.slot_ms + ms // MS_OF_ROUND)


class Slip(NamedTuple):
    """A deviation, and the round (from 0) in which it happens."""

    round: int
    move: Move


class Found(NamedTuple):
    """What broke, and after which deviations."""

    breach: Breach
    slips: tuple[Slip, ...]


class Part(NamedTuple):
    """What came of one more deviation at one place: new states, by key."""

    found: list[Found]
    states: "array[int]"
    whole: bool


@dataclass(slots=True)
class Way:
    """The calm way on after `move` at the state `origin`: where it has come to, in so many rounds."""

    number: int
    state: State | None
    origin: int
    move: Move | None
    rounds: int = 0
    waited: bool = False


class Search:
    """Of one machine. `enough` is asked now and then whether to stop; `level` is the number of deviations that is being
    explored."""

    def __init__(self, machine: Machine, enough: Callable[[], bool], patience: int = PATIENCE) -> None:
        self._patience = patience
        self.machine = machine
        self.level = 0
        # Is everything known that `level` deviations lead to?
        self.whole = True
        self.enough = enough
        # How much of this level is done.
        self.share = 0.0
        self._moves = Moves(machine)
        # States that are known, by key, in the order in which they were found, with the number of the way to them.
        self.seen: dict[int, int] = {}
        self._ways = 0
        # Of ways that ended on another: on which.
        self._joined: dict[int, int] = {}
        self._waiting: deque[Way] = deque()
        # How states that are known look.
        self._looks: set[int] = set()
        # States from which there is more to explore, and how each was reached: from which one, by what (None: calm).
        self._states: list[State] = []
        self._origins: list[tuple[int, Move | None]] = []
        # The first state of each level.
        self._firsts = [0]

    @property
    def width(self) -> int:
        """Of how many states the next deviation is tried."""
        return len(self._states) - self._firsts[-1]

    def begin(self) -> Iterator[Found]:
        """The calm schedule."""
        try:
            state = self.machine.start()
        except Broken as broken:
            yield from _found(broken, ())
            return
        yield from self._follow(self._begin_way(state, -1, None), keep=True)

    def deepen(self) -> Iterator[Found]:
        """One more deviation, after each state to which as many as before lead; or a fault, after one less."""
        origins = self._next()
        self._firsts.append(len(self._states))
        self.level, self.whole = self.level + 1, False
        for number, (origin, faults) in enumerate(origins):
            self.share = number / len(origins)
            if self.enough():
                return
            yield from self._deviate(origin, -1, faults=faults, keep=True)
        self.whole = True

    def _next(self) -> list[tuple[int, bool]]:
        """States from which the next level is reached, and whether it takes a fault to get there; faults are fewer, and
        come first."""
        last, end = self._firsts[-1], len(self._states)
        before = self._firsts[-2] if self.level else last
        return [*((at, True) for at in _scattered(before, last)), *((at, False) for at in _scattered(last, end))]

    def try_part(self, place: int, is_true: Callable[[Found], bool]) -> Part:
        """One more deviation at this place, until something truly breaks. All that it teaches is forgotten again."""
        machine, found, whole = self.machine, list[Found](), True
        tables = [(table, len(table)) for table in (*machine.tables(), *self._moves.tables(), self.seen)]
        machine.fleeting = known = len(machine.locals)
        states = len(self.seen)
        for some in self._all_of(place):
            found += some
            if len(found) >= FOUND_MAX or any(map(is_true, some)) or self.enough():
                whole = False
                break
        self._waiting.clear()
        part = Part(found, array("q", list(self.seen)[states:]), whole)
        for table, size in tables:
            while len(table) > size:
                if isinstance(table, dict):
                    table.popitem()
                else:
                    del table[size:]
        machine.forget(known)
        machine.fleeting = FOR_EVER
        return part

    def _all_of(self, place: int) -> Iterator[list[Found]]:
        """Everything that belongs to a part, bit by bit: first after states that look new, and what looks new then."""
        self._looks = {self.machine.look(state) for state in self._states}
        fresh: dict[tuple[int, bool], tuple[int, bool]] = {}
        alike: list[tuple[int, bool]] = []
        for one in self._next():
            if fresh.setdefault((self.machine.look(self._states[one[0]]), one[1]), one) != one:
                alike.append(one)
        for origin, faults in (*fresh.values(), *alike):
            yield list(self._deviate(origin, place, faults=faults, keep=False))
        while self._waiting:
            yield list(self._follow(self._waiting.popleft(), keep=False))

    def _deviate(self, origin: int, place: int, *, faults: bool, keep: bool) -> Iterator[Found]:
        turns = self._moves.after(self._states[origin], place, faults=faults)
        while True:
            try:
                move, state = next(turns)
            except StopIteration:
                return
            except Broken as broken:
                yield from _found(broken, self._path(origin, broken.move))
                return
            if self.machine.key(state) not in self.seen:
                yield from self._follow(self._begin_way(state, origin, move), keep=keep)

    def _begin_way(self, state: State | None, origin: int, move: Move | None) -> Way:
        self._ways += 1
        return Way(self._ways, state, origin, move)

    def _follow(self, way: Way, *, keep: bool) -> Iterator[Found]:
        """On, until it is known; if it is not to be kept, only as long as it looks new, but at least one round."""
        machine, seen, origin, move = self.machine, self.seen, way.origin, way.move
        try:
            while way.state is not None:
                key = machine.key(way.state)
                if key in seen:
                    self._join(way, seen[key])
                    return
                if not keep and self._puts_off(way):
                    return
                if way.rounds > self._patience:
                    raise _endless(way)
                seen[key] = way.number
                way.rounds += 1
                if keep:
                    self._states.append(way.state)
                    self._origins.append((origin, move))
                    origin, move = len(self._states) - 1, None
                way.state = machine.calm(way.state)
        except Broken as broken:
            yield from _found(broken, self._path(way.origin, way.move))

    def _join(self, way: Way, other: int) -> None:
        """It goes on as that one does, which must not lead back to it. Raises Broken."""
        while other in self._joined:
            other = self._joined[other]
        if other == way.number:
            raise _endless(way)
        self._joined[way.number] = other

    def _puts_off(self, way: Way) -> bool:
        """Does it look like a known one? Then it has to wait, once."""
        look = self.machine.look(way.state) if way.state is not None else 0
        way.waited = look in self._looks and not way.waited
        if way.waited:
            self._waiting.append(way)
        self._looks.add(look)
        return way.waited

    def _path(self, origin: int, move: Move | None) -> tuple[Slip, ...]:
        """What went wrong on the way to that state, and then."""
        moves: list[Move | None] = [move]
        while origin >= 0:
            origin, move = self._origins[origin]
            moves.append(move)
        slips, rounds = [], -1
        for move in reversed(moves):
            if move is None:
                rounds += 1
            else:
                slips.append(Slip(max(rounds, 0), move))
        return tuple(slips)


def _found(broken: Broken, slips: tuple[Slip, ...]) -> Iterator[Found]:
    if not is_omitted(broken.breach.checker):
        yield Found(broken.breach, slips)


def _endless(way: Way) -> Broken:
    return Broken(Breach("liveness", f"{way.rounds} rounds of calm, and not everything is final"))


def _scattered(first: int, end: int) -> Iterator[int]:
    """All from `first` to `end`, neighbours far apart: who has to stop early has seen something of everything."""
    count = end - first
    step = next((step for step in range(round(0.618 * count) + 1, 2 * count + 2) if gcd(step, count) == 1), 1)
    return (first + number * step % count for number in range(count))


__all__ = ["Found", "Part", "Search", "Slip", "patience_of"]
