"""Planted bugs of the election ledger `poll`: votes counted twice, and votes of unenrolled accounts.

E1 and E2 break the rule that each voter has one vote, and E3 the rule that only enrolled accounts vote.

They test the simulator's checkers. A *mutant* is the real code with each `Swap(owner, attribute, replacement)` applied,
and `invariants` names the checkers that should notice. All replicas count the same wrong votes, under any protocol
(ON_ANY_CHAIN). So only an independent recount detects them: the checker "one-vote", or the reference model (RULES).
`source` is the bug's origin.

A `Ballot` is one voter's stored record in the election `name`: whether it has voted, committed or revealed.
"""

from collections.abc import Callable
from typing import Any

from raclette.chain.ledger import Execution, StateReader, StateWriter
from raclette.lab.mutants.contract import ON_ANY_CHAIN, Mutant
from raclette.lab.mutants.planting import RULES, Swap, mutant
from raclette.ledgers.poll import execution, poll
from raclette.ledgers.poll.actions import Action, Reveal
from raclette.ledgers.poll.poll import Poll
from raclette.ledgers.poll.records import Ballot, read_ballot, write_ballot

# The original functions, saved before a swap replaces them.
_find_obstacle = execution.find_obstacle
_perform = execution.perform
_execute = Poll.execute


def _perform_keeping_commitment(action: Action, sender: bytes, state: StateWriter, height: int) -> None:
    """Count a reveal but keep the commitment, so that it can be revealed again."""
    before = read_ballot(action.name, sender, state) if isinstance(action, Reveal) else None
    _perform(action, sender, state, height)
    if isinstance(action, Reveal) and before is not None:
        write_ballot(action.name, sender, before, state)


class _StaleBallotCache:
    """A cache of ballots that ignores writes while a block executes, so that a second vote does not see the first."""

    def __init__(self) -> None:
        self.cached: dict[tuple[bytes, bytes], Ballot | None] = {}
        self.is_active = False

    def read(self, name: bytes, voter: bytes, state: StateReader) -> Ballot | None:
        if not self.is_active:
            return read_ballot(name, voter, state)
        if (name, voter) not in self.cached:
            self.cached[name, voter] = read_ballot(name, voter, state)
        return self.cached[name, voter]

    def run_cached(self, action: Callable[[], Execution]) -> Execution:
        """Run `action`, the execution of one block, with the cache emptied and turned on."""
        self.cached.clear()
        self.is_active = True
        try:
            return action()
        finally:
            self.is_active = False


STALE_CACHE = _StaleBallotCache()


def _read_before_block(name: bytes, voter: bytes, state: StateReader) -> Ballot | None:
    return STALE_CACHE.read(name, voter, state)


def _execute_with_stale_cache(self: Poll, *arguments: Any, **keywords: Any) -> Execution:
    return STALE_CACHE.run_cached(lambda: _execute(self, *arguments, **keywords))


def _obstacle_ignoring_enrolment(
    action: Action, sender: bytes, state: StateReader, height: int, chain_id: int
) -> tuple[str, str] | None:
    """Return (reason code, message) if the action fails, but not if the reason is that its sender is not enrolled."""
    obstacle = _find_obstacle(action, sender, state, height, chain_id)
    return None if obstacle is not None and obstacle[0] == "not-enrolled" else obstacle


MUTANTS: tuple[Mutant, ...] = (
    mutant(
        "E1",
        ON_ANY_CHAIN,
        "a reveal does not close the commitment, so the vote can be counted again",
        source="ours: commit and reveal where a reveal does not close the commitment",
        invariants=("one-vote", *RULES),
        swaps=(Swap(poll, "perform", _perform_keeping_commitment),),
    ),
    mutant(
        "E2",
        ON_ANY_CHAIN,
        "the duplicate check reads the state before the block: two votes in one block count",
        source="after CVE-2018-17144: what one transaction of a block changed, the next does not see",
        invariants=("one-vote", *RULES),
        swaps=(
            Swap(execution, "read_ballot", _read_before_block),
            Swap(Poll, "execute", _execute_with_stale_cache),
        ),
    ),
    mutant(
        "E3",
        ON_ANY_CHAIN,
        "votes of unenrolled accounts count",
        source="the course project with distributed voting, which counted any signed ballot",
        invariants=("one-vote", *RULES),
        swaps=(Swap(poll, "find_obstacle", _obstacle_ignoring_enrolment),),
    ),
)
