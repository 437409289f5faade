"""What a whole hunt must have seen to mean anything. Safety holds vacuously where nothing happened."""

from collections import Counter
from functools import cached_property
from typing import Any

from raclette.lab.hunt.branches import branches_of
from raclette.lab.hunt.catching_up.wrongs import WRONG
from raclette.lab.hunt.engines.adapter import find_adapter
from raclette.lab.hunt.engines.reached_situations import sights_of
from raclette.lab.hunt.outcome import EXCUSED, Outcome

# Seeds below which a hunt is only a glance, and no coverage is asked of it.
GLANCE_SEEDS = 40
# What must have happened in at least one run each.
_EVERYWHERE = ("blocks", "crashes", "partitions", "lost", "liars", "clock-skews")


class Coverage:
    """In how many runs each thing happened, and how often in all."""

    def __init__(self, protocol: str) -> None:
        self.protocol = protocol
        self.seeds = 0
        self.runs: Counter[str] = Counter()
        self.totals: Counter[str] = Counter()
        self.tactics: Counter[str] = Counter()
        # In how many runs a question was left out or made easier, by reason.
        self.excused: Counter[str] = Counter()
        # In how many runs each situation was reached.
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
        """All that are known of the protocol: both ways of each condition in its code, and what may come about between
        replicas."""
        sights = sights_of(find_adapter(self.protocol).phases)
        return frozenset((*branches_of(self.protocol).names, *sights))

    @property
    def never(self) -> list[str]:
        """Situations that no run reached."""
        return sorted(self.situations - self.reached.keys())

    @property
    def missing(self) -> list[str]:
        """What should have happened and never did; empty for a hunt too short to ask."""
        if self.seeds < GLANCE_SEEDS:
            return []
        wanted = (*_EVERYWHERE, *find_adapter(self.protocol).expected)
        return [what for what in wanted if not self.runs[what]]

    @property
    def wrong_answers(self) -> int:
        """How many kinds of wrong answers a late node has got (`catching_up`)."""
        return sum(what.startswith(WRONG) for what in self.runs)

    def to_json(self) -> dict[str, Any]:
        """Runs in which each thing happened, by name; and how many of the protocol's situations were reached."""
        never = self.never
        return {
            "tactics": dict(sorted(self.tactics.items())),
            "runs_with": dict(sorted(self.runs.items())),
            "excused": dict(self.excused.most_common()),
            "situations": {"known": len(self.situations), "reached": len(self.situations) - len(never), "never": never},
        }
