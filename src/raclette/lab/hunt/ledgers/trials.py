"""Registry and runner of *trials*: seeded random tests of single components, such as the mempool or peer bans.

They are part of each run of the tactic (kind of randomised test) `ledger`; see `schedule`. A trial's class takes a
random generator and an assertion function (`Require`), and has a method `step`. The first failed assertion becomes a
`Breach`, the report of a violation, which names the invariant as its *checker*.
"""

from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, replace

from raclette.lab.hunt.ledgers.ban_trial import BanTrial
from raclette.lab.hunt.ledgers.batching_trial import BatchingTrial
from raclette.lab.hunt.ledgers.block_trial import BlockTrial
from raclette.lab.hunt.ledgers.election_trial import ElectionTrial
from raclette.lab.hunt.ledgers.permission_trial import PermissionTrial
from raclette.lab.hunt.ledgers.pool_trial import PoolTrial
from raclette.lab.hunt.ledgers.promise_trial import PromiseTrial
from raclette.lab.hunt.ledgers.run_pool_schedule import Require
from raclette.lab.hunt.outcome import Breach
from raclette.primitives.randomness import Random

# Ids of independent random streams of a seed.
_STREAM, _STREAM_ELECTION = 135, 767
_AnyTrial = BlockTrial | PoolTrial | PromiseTrial | BatchingTrial | BanTrial | PermissionTrial | ElectionTrial
TRIALS: Mapping[str, Callable[[Random, Require], _AnyTrial]] = {
    "blocks": BlockTrial,
    "pool": PoolTrial,
    "promises": PromiseTrial,
    "batching": BatchingTrial,
    "bans": BanTrial,
    "permissions": PermissionTrial,
    "election": ElectionTrial,
}
# The trials of one seed, as (name, number of steps).
_PLAN = (
    ("blocks", 1),
    *[("pool", 80)] * 4,
    *[("promises", 12)] * 2,
    *[("batching", 300)] * 2,
    ("permissions", 3),
    ("bans", 100),
)
# An election costs more than all other trials together, so only one in this many runs has it.
_ELECTION_ONE_IN = 3


@dataclass(frozen=True)
class Trial:
    """The first `steps` steps of one of `TRIALS`."""

    name: str = "pool"
    seed: int = 0
    steps: int = 0

    def simpler(self) -> Iterator[Trial]:
        """Yield copies with fewer steps, for shrinking a failure."""
        return (replace(self, steps=steps) for steps in (self.steps // 2, self.steps - 1) if steps > 0)

    def describe(self) -> str:
        """Describe the trial in one line."""
        return f"trial {self.name}: {self.steps} steps of seed {self.seed}"


class _AssertionFailed(Exception):
    """A claim of a trial does not hold; the arguments are its invariant and what is wrong."""


def _require(holds: bool, checker: str, detail: str) -> None:
    if not holds:
        raise _AssertionFailed(checker, detail)


def draw_trials(seed: int, turn: int = 0, *, has_election: bool | None = None) -> tuple[Trial, ...]:
    """Draw the trials of a seed. Unless `has_election` is given, the run's number `turn` decides on an election."""
    random = Random(seed, _STREAM)
    trials = tuple(Trial(name, random.below(1 << 32), steps) for name, steps in _PLAN)
    if has_election is None:
        has_election = turn % _ELECTION_ONE_IN == 0
    return (*trials, draw_election(seed)) if has_election else trials


def draw_election(seed: int) -> Trial:
    """Draw the trial of one election."""
    return Trial("election", Random(seed, _STREAM_ELECTION).below(1 << 32), 1)


def run_trial(trial: Trial) -> Breach | None:
    """Run a trial; return its finding, or None."""
    instance = TRIALS[trial.name](Random(trial.seed, _STREAM), _require)
    for number in range(1, trial.steps + 1):
        try:
            instance.step()
        except _AssertionFailed as failure:
            checker, detail = failure.args
            return Breach(checker, f"trial {trial.name}, step {number}: {detail}", time=0, node=0)
    return None
