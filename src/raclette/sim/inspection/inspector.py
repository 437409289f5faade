"""Recording of a run's *steps*: each event of a replica, with its effects and the changes of state and timers.

Reading a state costs more than handling an event. So once a run exceeds the limits below, only the last steps of each
replica are added, and states are read only once more, at the end.
"""

from collections import deque
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from raclette.engine.effects import CancelTimer, Effect, SetTimer
from raclette.engine.events import Event, Started, TimerFired
from raclette.sim.harness.world import NON_VALIDATOR
from raclette.sim.inspection.state import state_of
from raclette.sim.inspection.values import CUT, ValueWriter, unreadable
from raclette.sim.inspection.wording import describe_effect, describe_event, milliseconds
from raclette.sim.log import Entry, Witness, seconds

# Limits of the full recording: steps, characters of their texts, and values read (about ten CPU seconds).
STEPS_MAX, CHARACTERS_MAX, WORK_MAX = 10_000, 3_000_000, 3_000_000
LAST_STEPS = 100
NODES_MAX = 16


class Change(NamedTuple):
    """A row of a state or a timer, with its texts before and after a step; None where it does not exist."""

    path: str
    before: str | None
    after: str | None

    def __str__(self) -> str:
        if self.after is None:
            return f"{self.path} is gone"
        return f"{self.path} = {self.after}" + ("" if self.before is None else f" (was {self.before})")


@dataclass
class Step:
    """An event at `node` at virtual `time` (ns). `entries_before` places it in the event log."""

    time: int
    node: int
    entries_before: int
    event: str
    effects: list[str] = field(default_factory=list)
    timers: Sequence[Change] = ()
    changes: Sequence[Change] | None = ()  # None if the state was not read
    remark: str = ""
    has_raised: bool = False

    def lines(self) -> Iterator[str]:
        """Yield what the step did, for a transcript."""
        yield from self.effects
        yield from map(str, self.changes or ())
        if self.remark:
            yield self.remark


@dataclass
class _Observed:
    """A step before it is worded. `event` is None for a crash; `timers` are (time set, delay) by name."""

    time: int
    entries_before: int
    engine: Any
    event: Event | None
    effects: Sequence[Effect]
    timers: Mapping[str, tuple[int, int]]
    error: Exception | None = None


@dataclass
class ReplicaHistory:
    """The steps of one replica, and the texts of its state and pending timers after the last of them."""

    name: str
    steps: list[Step] = field(default_factory=list)
    state: dict[str, str] = field(default_factory=dict)
    timers: dict[str, str] = field(default_factory=dict)
    is_down: bool = False


class Inspector(Witness):
    """A log sink that records steps. It passes the log's entries on to `also`. Call `finish` after the run."""

    def __init__(self, also: Callable[[Entry], None] | None = None) -> None:
        self.inspector = self
        self.replicas: dict[int, ReplicaHistory] = {}
        self.steps: list[Step] = []  # of all replicas
        self.notice = ""  # says what was not recorded
        self._also = also
        self._names = {NON_VALIDATOR: "a relaying peer"}
        self._writer = ValueWriter(self._names)
        self._timers: dict[int, Mapping[str, tuple[int, int]]] = {}
        self._last_steps: dict[int, deque[_Observed]] = {}
        self._entries = self._characters = self._observed = 0

    def introduce(self, replicas: Sequence[tuple[bytes, str]]) -> bool:
        """Learn the node id and name at each place; return False if there are too many to record."""
        if len(replicas) > NODES_MAX:
            self.notice = f"Steps are recorded only for up to {NODES_MAX} nodes; this run has {len(replicas):,}."
            return False
        for node, (node_id, name) in enumerate(replicas):
            self._names.setdefault(node_id, name)
            if node not in self.replicas:
                self.replicas[node] = ReplicaHistory(name)
        return True

    def see(self, entry: Entry, about: Any) -> None:
        if self._also is not None:
            self._also(entry)
        self._entries += 1
        if entry.what in ("crash", "failed") and entry.node in self.replicas:
            self._observe(entry.node, _Observed(entry.time, self._entries, None, None, (), {}))

    def run_step(
        self, time: int, node: int, engine: Any, handle: Callable[[Event], tuple[Effect, ...]], event: Event
    ) -> tuple[Effect, ...]:
        """Return `handle(event)`, and record what it did to `engine`, even if it raises."""
        timers = {} if isinstance(event, Started) else dict(self._timers.get(node, {}))
        if isinstance(event, TimerFired):
            timers.pop(event.name, None)
        try:
            effects = handle(event)
        except Exception as error:
            self._observe(node, _Observed(time, self._entries, engine, event, (), timers, error))
            raise
        # Any other result is the engine's mistake, which its host must get to see.
        listed = tuple(effects) if isinstance(effects, Sequence) else ()
        for effect in listed:
            if isinstance(effect, SetTimer):
                timers[effect.name] = time, effect.delay
            elif isinstance(effect, CancelTimer):
                timers.pop(effect.name, None)
        self._observe(node, _Observed(time, self._entries, engine, event, listed, timers))
        return effects

    def interrupt(self, node: int, executed: int) -> None:
        """Record that the node crashes after this many effects of its last step."""
        if unworded := self._last_steps.get(node):
            unworded[-1].effects = unworded[-1].effects[:executed]
        elif node in self.replicas:
            effects = self.replicas[node].steps[-1].effects
            effects[executed:] = [f"crashes before it {effect}" for effect in effects[executed:]]

    def finish(self) -> None:
        """Add the last steps of a run that exceeded the limits. A second call does nothing."""
        if not self._last_steps:
            return
        complete, until = len(self.steps), self.steps[-1].time
        for node, unworded in self._last_steps.items():
            for observed in unworded:
                step = self._add_step(node, observed, reads_state=observed is unworded[-1])
            step.remark = "The changes are all those since the recording of states ended."
        self._last_steps = {}
        self.steps.sort(key=lambda step: (step.entries_before, step.time))
        self.notice = (
            f"This run is long: only the first {complete:,} of its {self._observed:,} steps, until {seconds(until)} s, "
            f"are recorded in full. Then follow up to {LAST_STEPS} last steps of each replica, and its last state."
        )

    def last_states(self) -> Iterator[str]:
        """Yield lines with each replica's state and pending timers at the end of the run."""
        for replica in self.replicas.values():
            if replica.is_down:
                yield f"{replica.name} is down"
            elif replica.steps:
                yield f"{replica.name}, since {seconds(replica.steps[-1].time)} s"
                yield from (f"  {path} = {replica.state[path]}" for path in sorted(replica.state, key=row_order))
                timers = [f"  timer {name}: {text}" for name, text in replica.timers.items()]
                yield from timers or ["  no timer is pending"]

    def _observe(self, node: int, observed: _Observed) -> None:
        self._observed += 1
        self._timers[node] = observed.timers
        if len(self.steps) < STEPS_MAX and self._characters < CHARACTERS_MAX and self._writer.work < WORK_MAX:
            step = self._add_step(node, observed, reads_state=True)
            self._characters += len(step.event) + sum(map(len, step.lines()))
        else:
            self._last_steps.setdefault(node, deque(maxlen=LAST_STEPS)).append(observed)

    def _add_step(self, node: int, observed: _Observed, *, reads_state: bool) -> Step:
        replica, writer, event = self.replicas[node], self._writer, observed.event
        text = "stops, and loses all that is not on its disk" if event is None else describe_event(event, writer)
        step = Step(observed.time, node, observed.entries_before, text, has_raised=observed.error is not None)
        replica.is_down = event is None
        try:
            step.effects += (describe_effect(effect, observed.engine, writer) for effect in observed.effects)
            timers = {
                writer.text(name): f"set at {seconds(time)} s to {milliseconds(delay)}"
                for name, (time, delay) in observed.timers.items()
            }
        except Exception as error:  # an effect has a field of the wrong type
            step.effects.append(unreadable(error))
        else:
            step.timers, replica.timers = _changes(replica.timers, timers), timers
        if observed.error is not None:
            step.effects.append(f"raises {type(observed.error).__name__} with {writer.text(observed.error.args)}")
        if not reads_state:
            step.changes, step.remark = None, "The state was not recorded here."
        elif event is not None:
            # A crash leaves the rows, so that the restart shows as changes what the replica has forgotten.
            state = state_of(observed.engine, writer)
            step.changes, replica.state = _changes(replica.state, state), state
            if not step.changes and not step.effects:
                is_cut = any(CUT in text for text in state.values())
                step.remark = "Nothing changed" + (" in the part of the state that is shown." if is_cut else ".")
        replica.steps.append(step)
        self.steps.append(step)
        return step


def row_order(path: str) -> tuple[bool, str]:
    """Return the sort key that lists public attributes first."""
    return path.startswith("_") or "._" in path, path


def _changes(before: Mapping[str, str], after: Mapping[str, str]) -> list[Change]:
    paths = sorted({path for path, _ in before.items() ^ after.items()}, key=row_order)
    return [Change(path, before.get(path), after.get(path)) for path in paths]
