"""Planted bugs of proof of work: in fork choice, timestamps, difficulty, reorganisations and finality.

A *mutant* is the real code with one bug, which shows whether the simulator's checkers notice such a bug. Each
`Swap(owner, name, value)` monkey-patches one function, and one of the checkers in `invariants` must then fire. `source`
says where the bug or its rule is described. NAK-n are rules of spec/nakamoto.md.

A function below that takes `self` replaces a method of that class, and so keeps parameters that it does not use:

- `BlockTree` chooses the head: by most work (`Entry.total`), or with `_ghost` by the heaviest subtree (GHOST).
- `Asert` and `Ema` are difficulty rules. A *solve time* is the time between two blocks; `lookup` finds a hash's header.
- `Pace` keeps an isolated minority from finalising its own branch. It permits finality only while a branch gains work
  per second (its *pace*) about as fast as the latest final blocks did (the *usual* pace).
"""

from collections.abc import Sequence
from fractions import Fraction

from raclette.chain.header import Header
from raclette.chain.ledger import Transaction
from raclette.engine.contract import Lookup
from raclette.lab.mutants.contract import ON_ANY_CHAIN, ON_WORK, Mutant
from raclette.lab.mutants.planting import Swap, mutant
from raclette.node.pool.transactions import TransactionHandler
from raclette.protocols.nakamoto import rules
from raclette.protocols.nakamoto.difficulty import Asert, Ema
from raclette.protocols.nakamoto.finality import Pace
from raclette.protocols.nakamoto.forkchoice import BlockTree, Entry
from raclette.protocols.nakamoto.rules import HeaderRules
from raclette.protocols.nakamoto.seal import difficulty_of

# Blocks of a retarget window; Bitcoin's 2016 would exceed a run.
WINDOW = 8
# The checkers that may notice premature finality. "rules" stands for the tests in `boundary_values`.
FINALITY_CHECKERS = ("rules", "agreement", "liveness")

# The original functions, saved before they are patched.
_heaviest_subtree = BlockTree._heaviest_subtree
_head_moved = TransactionHandler.head_moved
_solve_time = Ema._solve_time
_highest_allowed = Pace.highest_allowed


def _best_by_height(self: BlockTree, entry: Entry) -> Entry:
    """Choose between the head and the new block `entry` by height (breaks NAK-2). GHOST stays correct."""
    if self._ghost:
        return _heaviest_subtree(self, entry)
    return entry if entry.number > self._head.number else self._head


def _last_seen_wins_tie(self: BlockTree, entry: Entry) -> Entry:
    """Break a tie of total work in favour of the block seen last (breaks NAK-4)."""
    if self._ghost:
        return _heaviest_subtree(self, entry)
    return entry if entry.total >= self._head.total else self._head


class _WindowRetarget:
    """Bitcoin's retarget with its off-by-one error: the time between two windows is never counted (breaks NAK-13).

    A miner can thus lower the difficulty again and again by dating each window's last block late (the *time warp*).
    `seen` has every parent that `after` was asked about, by hash, to find the first block of a window.
    """

    def __init__(self) -> None:
        self.seen: dict[bytes, Header] = {}

    def after(self, rule: Asert, parent: Header) -> int:
        """Return the difficulty of a child of `parent`. `rule` supplies the initial and the easiest target."""
        self.seen[parent.hash] = parent
        if parent.number == 0:
            return difficulty_of(rule._anchor_target)
        if (parent.number + 1) % WINDOW:  # the child does not begin a window
            return parent.difficulty
        first = parent
        while first.number > parent.number - (WINDOW - 1) and first.parent_hash in self.seen:
            first = self.seen[first.parent_hash]
        planned = WINDOW * rule._interval  # seconds; but `first` is only WINDOW - 1 intervals before `parent`
        # As in Bitcoin, the difficulty changes by a factor of at most 4.
        elapsed = min(max(parent.timestamp - first.timestamp, planned // 4, 1), 4 * planned)
        return max(parent.difficulty * planned // elapsed, difficulty_of(rule._easiest_target), 1)


RETARGET = _WindowRetarget()  # shared by all simulated nodes


def _after_window(self: Asert, parent: Header, lookup: Lookup) -> int:
    return RETARGET.after(self, parent)


def _uncapped_solve_time(self: Ema, parent: Header, grandparent: Header, lookup: Lookup) -> int:
    """Count the time between the two blocks without a cap (breaks NAK-51)."""
    return parent.timestamp - grandparent.timestamp


def _clamped_solve_time(self: Ema, parent: Header, grandparent: Header, lookup: Lookup) -> int:
    """Count a negative solve time as zero (breaks NAK-51)."""
    return max(0, _solve_time(self, parent, grandparent, lookup))


def _no_median(header: Header, lookup: Lookup) -> int:
    """Disable the rule that a block's timestamp must exceed the median of recent ones (breaks NAK-16)."""
    return -1


def _any_time(self: HeaderRules, header: Header, parent: Header, lookup: Lookup, now: int) -> None:
    """Accept any future timestamp (breaks NAK-17)."""


def _forget_returned(
    self: TransactionHandler, returned: Sequence[Transaction], included: Sequence[Transaction]
) -> None:
    """Drop the transactions of reverted blocks, which must return to the mempool."""
    _head_moved(self, (), included)


def _any_pace(self: Pace, final: int, wanted: int, head: Header, work: int, now: int) -> int:
    """Let the final height rise from `final` to `wanted` at any pace (breaks NAK-35 and NAK-36)."""
    return wanted


def _pace_until_head_time(self: Pace, final: int, wanted: int, head: Header, work: int, now: int) -> int:
    """Measure the pace until the head's timestamp instead of the local clock `now` (breaks NAK-35 and NAK-36)."""
    return _highest_allowed(self, final, wanted, head, work, head.timestamp)


def _usual_pace_with_pauses(self: Pace) -> Fraction:
    """Compute the usual pace from the final blocks' (seconds, work) without capping long pauses (breaks NAK-38)."""
    return Fraction(sum(work for _, work in self._steps), max(sum(step for step, _ in self._steps), 1))


# `lab.mutants.registry` reads `HOSTS` and `MUTANTS`. Bugs in shared code, such as the node's, need a protocol to run
# under; `HOSTS` offers this one to those that need any chain, and to those that need a mined one.
HOSTS = (ON_ANY_CHAIN, ON_WORK)
MUTANTS: tuple[Mutant, ...] = (
    # Each begins with the bug's id (a label that is unique within the protocol), its protocol and its title.
    mutant(
        "N1",
        "nakamoto",
        "fork choice compares height instead of cumulative work",
        source="Nakamoto 2008, section 4, read literally; Bitcoin compared heights before July 2010",
        invariants=("fork-choice", "liveness"),
        swaps=(Swap(BlockTree, "_best_after", _best_by_height),),
    ),
    mutant(
        "N2",
        "nakamoto",
        "time warp: the difficulty window omits the interval before it",
        source="Bitcoin's off-by-one in the 2016-block window (bitcoin-dev, August 2018); Verge, April 2018",
        invariants=("difficulty",),
        swaps=(Swap(Asert, "after", _after_window),),
        memos=(RETARGET.seen.clear,),  # clears the bug's cache when it is planted and removed
    ),
    mutant(
        "N3",
        "nakamoto",
        "timestamps are not checked against the median time past",
        source="Bitcoin's median-time-past rule; Verge, April 2018",
        invariants=("timestamps", "difficulty", "rules"),
        swaps=(Swap(rules, "median_time_past", _no_median),),
    ),
    mutant(
        "N3b",
        "nakamoto",
        "timestamps have no future limit",
        source="Bitcoin's two-hour bound; Verge, April 2018 (spoofed timestamps)",
        invariants=("timestamps", "difficulty"),
        swaps=(Swap(HeaderRules, "check_time", _any_time),),
    ),
    mutant(
        "N5",
        "nakamoto",
        "ties go to the block seen last, which favours a selfish miner",
        source="Eyal & Sirer, FC 2014, section 4 (gamma = 1)",
        invariants=("chain-quality", "fork-choice"),
        swaps=(Swap(BlockTree, "_best_after", _last_seen_wins_tie),),
    ),
    mutant(
        "N9",
        "nakamoto",
        "transactions of blocks reverted by a reorganisation do not return to the mempool",
        source="orphaned transactions in longest-chain nodes without a return to the pool",
        invariants=("liveness", "undo-pool"),
        swaps=(Swap(TransactionHandler, "head_moved", _forget_returned),),
    ),
    mutant(
        "N23",
        "nakamoto",
        "blocks become final by depth and time although most hash power has left, so an isolated miner never rejoins",
        source="Bitcoin Cash ABC's rolling 10 block checkpoints, November 2018",
        invariants=FINALITY_CHECKERS,
        swaps=(Swap(Pace, "highest_allowed", _any_pace),),
    ),
    mutant(
        "R28",
        "nakamoto",
        "the pace of a branch is measured until its head's timestamp, so back-dated blocks of a minority become final",
        source="raclette docs nakamoto (NAK-35, NAK-36)",
        invariants=FINALITY_CHECKERS,
        swaps=(Swap(Pace, "highest_allowed", _pace_until_head_time),),
    ),
    mutant(
        "R50",
        "nakamoto",
        "only the last 128 blocks must keep the pace, so a minority finalises blocks that it mined in advance",
        source="raclette docs nakamoto (NAK-36)",
        invariants=FINALITY_CHECKERS,
        swaps=(Swap(Pace, "_keeps_total_pace", lambda self, work, now: True),),
    ),
    mutant(
        "R51",
        "nakamoto",
        "the usual pace includes pauses, so after an old genesis a minority keeps it",
        source="raclette docs nakamoto (NAK-38)",
        invariants=FINALITY_CHECKERS,
        swaps=(Swap(Pace, "_usual_pace", _usual_pace_with_pauses),),
    ),
    mutant(
        "N30",
        "nakamoto",
        "solve times are not capped: the difficulty falls to its minimum after a night without miners",
        source="ASERT relative to the parent, without a limit on solve times (zawy12, difficulty-algorithms, issue 49)",
        invariants=("difficulty", "rules"),
        swaps=(Swap(Ema, "_solve_time", _uncapped_solve_time),),
    ),
    mutant(
        "N31",
        "nakamoto",
        "negative solve times are clamped to zero: alternating timestamps lower the difficulty",
        source="reverse timestamp attack (zawy12, difficulty-algorithms, issues 13 and 30)",
        invariants=("difficulty", "rules"),
        swaps=(Swap(Ema, "_solve_time", _clamped_solve_time),),
    ),
)
