"""Planted ordering bugs of PBFT: two votes for one position, an unbounded log, unchecked checkpoints.

Each *mutant* monkey-patches the real code (`Swap`), and randomised tests must then report one of its `invariants`.
`SAFETY` and `PROGRESS` list the checkers of agreement and of liveness. `source` says where the bug or the rule was
published. PBFT-n are rules of spec/pbft.md.

`core` is the engine's state: `slots` is its message log by height, `voted` its own PREPAREs in this view, `tip` the
last block that it accepted, and `low` its low watermark. A view's *base* is the block from which it starts.
"""

from typing import Any

from raclette.lab.mutants.contract import Mutant
from raclette.lab.mutants.planting import PROGRESS, SAFETY, Swap, mutant
from raclette.protocols.pbft import ordering
from raclette.protocols.pbft.checkpoints import Checkpoints
from raclette.protocols.pbft.core import Core
from raclette.protocols.pbft.engine import PbftEngine
from raclette.protocols.pbft.log import Filing
from raclette.protocols.pbft.messages import CheckpointVote, Commit, Prepare, PrePrepare
from raclette.protocols.pbft.ordering import Ordering
from raclette.protocols.pbft.quorum import Certificate
from raclette.protocols.pbft.statement import Statement

# The original functions, saved before any patch so that their replacements can call them.
_on_pre_prepare = Ordering.on_pre_prepare
_find_base = Ordering._find_base


def _overwrite_vote(votes: dict[int, Any], vote: Any) -> Filing:
    """Overwrite the sender's earlier vote and report the vote as new, so that no conflict is noticed."""
    votes[vote.sender] = vote
    return Filing.NEW


def _take_second_proposal(self: Ordering, message: PrePrepare) -> None:
    """Roll back to a conflicting proposal's parent and vote again."""
    core = self.core
    height = message.header.number
    slot, voted = core.slots.get(height), core.voted.get(height)
    parent = core.chain.header(message.header.parent_hash)
    if slot is not None and parent is not None and voted not in (None, message.header.hash):
        del core.voted[height]
        slot.committed_view = -1  # forget the own COMMIT for this height
        core.tip = parent
    _on_pre_prepare(self, message)


def _vote_below_base(self: Ordering, me: int) -> None:
    """Vote again on every block between the last final one and the base."""
    core = self.core
    # The replica (number `me`) has entered a view by a NEW-VIEW, but has not found that view's base yet.
    awaits_base = core.tip is None and core.active and core.new_view is not None
    _find_base(self, me)
    if awaits_base and core.tip is not None:
        for header in core.path_from_final(core.tip) or []:
            if header.number < core.base_height and core.in_window(header.number):
                core.broadcast(self._record_prepare(me, header))


def _window_without_upper_bound(self: Core, height: int) -> bool:
    return height > self.low


def _raise_low_only(self: Core, height: int) -> None:
    """Raise the low watermark without discarding the log below it."""
    self.low = max(self.low, height)


def _on_vote_at_any_height(self: PbftEngine, message: Prepare | Commit) -> None:
    """Log the vote without comparing its height with the watermarks."""
    self.ordering.on_vote(message)


def _count_any_checkpoint(self: Checkpoints, vote: CheckpointVote) -> None:
    """Make a height stable at f+1 CHECKPOINTs, without comparing their digests."""
    core = self.core
    signatures = [
        (sender, self.votes[sender][vote.height].claim.signature)
        for sender in sorted(self.votes)
        if vote.height in self.votes[sender]
    ]
    if len(signatures) > core.committee.faults:
        # A checkpoint belongs to no view, so its statement has view 0.
        self.learn(Certificate(Statement(0, vote.height, vote.block_hash), tuple(signatures)))


# "Caught by" names the checkers that fire in the bug's stored run (tests/replays/test_mutants_caught).
MUTANTS: tuple[Mutant, ...] = (
    mutant(
        "P9",  # breaks PBFT-28 and PBFT-29; caught by "memory"
        "pbft",
        "no watermarks: votes are kept for any height, and the log is never truncated at a checkpoint",
        source="Castro & Liskov 1999, 4.3",
        invariants=PROGRESS,
        swaps=(
            Swap(Core, "in_window", _window_without_upper_bound),
            Swap(Core, "raise_low", _raise_low_only),
            Swap(PbftEngine, "_on_vote", _on_vote_at_any_height),
        ),
    ),
    mutant(
        "P10",  # breaks PBFT-27; caught by "certificates"
        "pbft",
        "a checkpoint is stable at f+1 votes whose digests are not compared",
        source="Castro & Liskov 1999, 4.3: a quorum of equal digests",
        invariants=(*SAFETY, *PROGRESS),
        swaps=(Swap(Checkpoints, "_check_quorum", _count_any_checkpoint),),
    ),
    mutant(
        "P12",  # breaks PBFT-10 and PBFT-11; caught by "equivocation"
        "pbft",
        "a second proposal for the same view and height is accepted too",
        source="Castro & Liskov 1999, 4.2: no other pre-prepare for the same view and number",
        invariants=SAFETY,
        swaps=(
            Swap(Ordering, "on_pre_prepare", _take_second_proposal),
            Swap(ordering, "file_vote", _overwrite_vote),
        ),
    ),
    mutant(
        "R1",  # caught by "view-base"
        "pbft",
        "a new view votes again on the blocks below its base, as the unchained protocol does",
        source="raclette docs pbft, PBFT-33: found while the engine was designed",
        invariants=SAFETY,
        swaps=(Swap(Ordering, "_find_base", _vote_below_base),),
    ),
)
