"""Result of one seed: violated invariants and event counts.

Every *tactic* (kind of run) of the hunt returns an `Outcome` for a *schedule*, the data that determines a run. A step
of the schedule is *played* if it took effect. A *checker* watches one invariant and gives a violation its name.
"""

import re
from collections.abc import Callable, Mapping
from dataclasses import asdict, dataclass, field, replace
from typing import TYPE_CHECKING, Any

from raclette.primitives.signing import Claim

if TYPE_CHECKING:
    from raclette.sim.harness.checker import Violation

# Values of `Breach.checker` for a run that raised an exception, did not end in time, or lost its worker process.
EXCEPTION = "exception"
TIMEOUT = "timeout"
DIED = "worker-died"
# Prefix in `Outcome.happened` of a skipped or relaxed check; the reason follows.
EXCUSED = "excused: "
# Prefix in `Outcome.happened` with which the tactic `forks` reports its number of replicas.
FORKS_AMONG = "forks sought among "
# Key in `Outcome.happened` of the number of final blocks, for tactics that count them separately.
FINAL_BLOCKS = "final-blocks"
# The name of a tactic, and the key in `Outcome.happened` that counts its probes.
PROBES = "probes"
# The tactics that fill in `Outcome.story` and `Outcome.played`.
NARRATED = ("forks", PROBES)
# The tactics that run bare engines, whose findings are simpler than those of whole nodes; the simplest first.
SIMPLEST_FIRST = (*NARRATED, "rivals", "phases", "twins", "engines", "calm", "steady")
_HEX_WORD = re.compile(r"\b[0-9a-f]{8,}\b")


@dataclass(frozen=True)
class Breach:
    """A violation found by `checker` at `node` (-1: the whole network) at virtual `time` (ns).

    `where` is the innermost line of the `traceback` in the user's own files. `node_name` is only for text.
    """

    checker: str
    detail: str
    time: int = -1
    node: int = -1
    traceback: str = ""
    where: str = ""
    node_name: str = field(default="", compare=False)
    witnesses: tuple[Claim, ...] = field(default=(), compare=False, repr=False)  # see `Violation`

    @classmethod
    def of(cls, violation: Violation, time: int) -> Breach:
        """Return the breach for a checker's exception."""
        return cls(violation.checker, violation.detail, time, violation.node, witnesses=violation.witnesses)

    def named(self, name_of: Callable[[int], str]) -> Breach:
        """Return a copy whose `node_name` is `name_of(node)`, so that all texts about the run use one name."""
        return replace(self, node_name=name_of(self.node)) if self.node >= 0 else self

    def to_json(self) -> dict[str, Any]:
        """Return the fields as JSON, without an empty `traceback` or `where`."""
        fields = asdict(self)
        del fields["node_name"], fields["witnesses"]
        return {key: value for key, value in fields.items() if key not in ("traceback", "where") or value}

    def __str__(self) -> str:
        name = self.node_name or f"n{self.node:02d}"
        at_node = f" at {name}" if self.node >= 0 else ""
        return f"{self.checker}{at_node}: {self.detail}" + (f" ({self.where})" if self.where else "")


@dataclass(frozen=True)
class Outcome:
    """Result of one seed's run.

    `happened` counts events for coverage ("view-changes", "forks", "liar:twins"...). `reached` names the situations
    and lemmas (steps of the safety proof) reached, if measured. `digest` hashes all events, alike on every machine.
    """

    seed: int
    tactic: str
    breaches: tuple[Breach, ...] = ()
    happened: Mapping[str, int] = field(default_factory=dict)
    digest: str = ""
    # Not compared: it depends on what the process has cached from earlier runs.
    reached: frozenset[str] = field(default=frozenset(), compare=False, repr=False)
    # A round-by-round summary of a logged run; empty if the tactic provides none.
    story: tuple[str, ...] = field(default=(), compare=False, repr=False)
    # The schedule's steps that could not happen, each with the reason, where the tactic can tell.
    unplayed: tuple[str, ...] = field(default=(), compare=False, repr=False)
    # Whether each of `Schedule.parts`, the pieces that shrinking may remove, happened; empty if the tactic cannot tell.
    played: tuple[bool, ...] = field(default=(), compare=False, repr=False)
    # The number of unplayed steps whose stored message or block does not decode.
    undecodable: int = field(default=0, compare=False, repr=False)
    # For a replayed stall, lines with the last state and timers of each replica.
    last_states: tuple[str, ...] = field(default=(), compare=False, repr=False)
    # For a recorded run that failed: its headline, key events and conclusion.
    explanation: tuple[str, ...] = field(default=(), compare=False, repr=False)
    # The letters by which the story calls blocks, by short hash.
    letters: Mapping[str, str] = field(default_factory=dict, compare=False, repr=False)

    def with_letters(self, text: str) -> str:
        """Return the text with the story's letter before each hash that has one, as in "A (5f0c1e2d3b4a)"."""
        return _HEX_WORD.sub(
            lambda found: f"{self.letters[found[0]]} ({found[0]})" if found[0] in self.letters else found[0], text
        )

    def only_letters(self, text: str) -> str:
        """Return the text with letters in place of the hashes that have one."""
        return _HEX_WORD.sub(lambda found: self.letters.get(found[0], found[0]), text)

    @property
    def failed(self) -> bool:
        """Whether any invariant was violated."""
        return bool(self.breaches)

    @property
    def excused(self) -> tuple[str, ...]:
        """The checks that were skipped or relaxed, each with the reason."""
        return tuple(key.removeprefix(EXCUSED) for key in self.happened if key.startswith(EXCUSED))

    @property
    def checkers(self) -> tuple[str, ...]:
        """Names of the checkers that fired, each once, in order."""
        return tuple(dict.fromkeys(breach.checker for breach in self.breaches))
