"""Coverage of a hunt: the faults and situations that occurred. Safety holds vacuously where nothing happened.

Coverage is reported and does not guide the search: a seed's run would then depend on earlier seeds and on the number of
processes.
"""

from collections import Counter
from functools import cached_property
from typing import Any

from raclette.lab.hunt.branches import Branch, branches_of
from raclette.lab.hunt.catching_up.faulty_responses import WRONG
from raclette.lab.hunt.engines.reached_situations import situations_of
from raclette.lab.hunt.outcome import EXCUSED, Outcome
from raclette.protocols import find_protocol
from raclette.sim.harness.adapter import find_adapter

# Hunts with fewer seeds have no coverage requirement.
GLANCE_SEEDS = 40
# What must have happened in at least one run each.
_EVERYWHERE = ("blocks", "crashes", "partitions", "lost", "liars", "clock-skews")


class Coverage:
    """Counters of events: in how many runs each occurred, and how often in total."""

    def __init__(self, protocol: str, *, has_all_tactics: bool = True) -> None:
        self.protocol, self._has_all_tactics = protocol, has_all_tactics
        self.seeds = 0
        self.runs: Counter[str] = Counter()
        self.totals: Counter[str] = Counter()
        self.tactics: Counter[str] = Counter()
        # Runs in which a check was skipped or relaxed, by reason.
        self.excused: Counter[str] = Counter()
        # In how many runs each situation or lemma was reached.
        self.reached: Counter[str] = Counter()

    def add(self, outcome: Outcome) -> None:
        """Count one more run."""
        self.seeds += 1
        self.tactics[outcome.tactic] += 1
        for what, count in outcome.happened.items():
            if what.startswith(EXCUSED):
                self.excused[what.removeprefix(EXCUSED)] += 1
                continue
            self.runs[what] += 1
            self.totals[what] += count
        self.reached.update(outcome.reached)

    @cached_property
    def situations(self) -> frozenset[str]:
        """All known situations: both outcomes of each condition in the code, and states between replicas."""
        situations = situations_of(find_adapter(self.protocol).phases)
        return frozenset((*branches_of(self.protocol).names, *situations))

    @property
    def never(self) -> list[str]:
        """Situations that no run reached."""
        return sorted(self.situations - self.reached.keys())

    @property
    def untested(self) -> list[Branch]:
        """The branches of a custom protocol's code that no run took, in the order of its files."""
        if find_protocol(self.protocol).own is None:
            return []
        return sorted(one for one in branches_of(self.protocol).all if one.name not in self.reached)

    @property
    def files(self) -> list[str]:
        """The files that `untested` covers."""
        return [] if find_protocol(self.protocol).own is None else sorted(branches_of(self.protocol).files)

    @property
    def missing(self) -> list[str]:
        """Expected events that never occurred; empty for a hunt below `GLANCE_SEEDS`, or of chosen tactics."""
        if self.seeds < GLANCE_SEEDS or not self._has_all_tactics:
            return []
        wanted = (*_EVERYWHERE, *find_adapter(self.protocol).expected)
        return [what for what in wanted if not self.runs[what]]

    @property
    def wrong_answers(self) -> int:
        """Number of kinds of wrong answers that a late node received (`catching_up`)."""
        return sum(what.startswith(WRONG) for what in self.runs)

    def to_json(self) -> dict[str, Any]:
        """Return the run counts by event, and the number of situations reached."""
        never = self.never
        return {
            "tactics": dict(sorted(self.tactics.items())),
            "runs_with": dict(sorted(self.runs.items())),
            "excused": dict(self.excused.most_common()),
            "situations": {"known": len(self.situations), "reached": len(self.situations) - len(never), "never": never},
            "untested": [branch._asdict() for branch in self.untested],
            "files": self.files,
        }
