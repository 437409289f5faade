"""Planted bugs (*mutants*) of `hybrid`, which show whether the simulator's checkers notice a broken rule.

The functions below are faulty replacements; one that takes `self` becomes a method of that class. `MUTANTS` says what
each replaces: `Swap(owner, name, value)` monkey-patches a class or module, and one of the checkers in `invariants` must
then fire. `source` says where the bug or its rule is described. HYB-n are rules of spec/hybrid.md. In that protocol:

- The proof-of-work *snail chain* gives the *seats* (votes) of a committee to recent miners of blocks or of *fruits*
  (easier proofs of work). A snail block is *stable* when it is too deep to be replaced.
- The committee orders the *log* of transactions for one *day*. Its members sign an *entry* for each log block, and the
  signatures of a third of the seats are a *proof*, which snail blocks *record*.
- Once the snail block that elects the next committee is stable, the day *hands over*: its last log block names it.
- A day that has not done so `patience` snail blocks later is *cut* (its members stop signing). After `patience` more,
  it is *closed by force* at its highest recorded entry.
"""

from collections import deque
from collections.abc import Callable, Iterable, Mapping
from itertools import pairwise
from typing import Any

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.contract import Lookup
from raclette.lab.mutants.contract import Mutant
from raclette.lab.mutants.planting import PROGRESS, SAFETY, Swap, mutant
from raclette.primitives.units import SECOND
from raclette.protocols.hybrid import day as days
from raclette.protocols.hybrid import fruit_pool as fruit_rules
from raclette.protocols.hybrid import fruits, log, records, snail
from raclette.protocols.hybrid.committee_schedule import Day, Rules, Schedule
from raclette.protocols.hybrid.day import DayFrame
from raclette.protocols.hybrid.deep_branches import Branch, Branches
from raclette.protocols.hybrid.fruit_pool import FruitRules
from raclette.protocols.hybrid.fruits import Fruit
from raclette.protocols.hybrid.log import Log
from raclette.protocols.hybrid.parameters import Parameters
from raclette.protocols.hybrid.records import Proof
from raclette.protocols.hybrid.snail import Snail
from raclette.protocols.hybrid.snail_chain import SnailChain
from raclette.protocols.hybrid.snail_freshness import GrowthCheck

# A depth, in snail blocks, beyond every limit.
DEEP = 1 << 40
EARLY_KEPT = 256  # future-dated headers that `_ScoredGrowthCheck` remembers
# The checkers that may notice a wrong change of committee; "almanac" checks the schedule of days. `SAFETY` and
# `PROGRESS` list the general checkers of agreement and liveness, and "rules" stands for the tests in `boundary_values`.
ROTATION = ("days", "stable-seats", "seats", "almanac", "cut", *SAFETY)
# The original functions, saved before they are patched.
_add = Branches.add
_depth_of = SnailChain.depth_of
_init = Day.__init__
_ancestors = fruits.ancestors
_note = GrowthCheck.note
_proof_for = Log.proof_for
_written_out = Parameters.written_out


def _every_depth_is_stable(self: SnailChain, block_hash: bytes) -> int | None:
    """Report every block of the head's branch as stable (breaks HYB-17)."""
    return None if _depth_of(self, block_hash) is None else DEEP


def _due_at_once(self: DayFrame) -> Day | None:
    """Return the next day as soon as it is elected, stable or not (breaks HYB-32)."""
    return self._snail.schedule().find(self._day.number + 1)


def _any_handover(chain: SnailChain, day: Day, snail_hash: bytes, depth: int) -> None:
    """Accept a handover to an election of any depth (breaks HYB-32)."""


def _whole_path(self: Log, day: Day, header: Header) -> list[Header]:
    """Return all blocks ordered above the log's tip, even past the day's end (breaks HYB-33)."""
    path: list[Header] = []
    ancestor: Header | None = header
    while ancestor is not None and ancestor.number > self.tip.number:
        path.append(ancestor)
        ancestor = self._core.chain.header(ancestor.parent_hash)
    return path[::-1] if ancestor is not None and ancestor.hash == self.tip.hash else []


def _never_cut(self: Log, day: Day) -> bool:
    """Let a committee go on signing after its day's cut (breaks HYB-15)."""
    return False


def _cut_until_next_election(self: Log, day: Day) -> bool:
    """Treat a day as cut only until the day after next is elected (breaks HYB-15)."""
    schedule = self.snail.schedule()
    # `schedule.day` is the newest elected day, and `schedule.number` the snail chain's height.
    return day.number + 1 == schedule.day.number and schedule.number >= self._rules.cut_height(schedule.day)


def _never_overdue(self: DayFrame) -> bool:
    """Let members vote for blocks that continue a day long after its successor is stable (breaks HYB-32)."""
    return False


def _default_patience(cls: type[Parameters], chosen: Mapping[str, Any]) -> dict[str, Any]:
    """Omit `patience` from a new genesis unless its creator chose one, so that it is 8 and not 20 (breaks HYB-61)."""
    return {name: value for name, value in _written_out(chosen).items() if name != "patience" or name in chosen}


def _closed_early(self: Rules, day: Day) -> int:
    """Close the day before `day` by force only half of `patience` after its cut (breaks HYB-14)."""
    return self.cut_height(day) + self.patience // 2


def _only_final_proofs(self: Log, schedule: Schedule) -> Proof | None:
    """Record a proof only if its block is final at this node (breaks HYB-6)."""
    proof = _proof_for(self, schedule)
    return proof if proof is not None and proof.entry.number <= self.final.number else None


def _counts_itself(self: Log, day: Day, signers: list[bytes]) -> bool:
    """Finalise with a proof that needs this node's own signature, and that its crash would lose (breaks HYB-22)."""
    return True


def _always_grown(self: Snail) -> bool:
    """Sign after a restart without waiting for a newly mined snail block (breaks HYB-18)."""
    return True


class _ScoredGrowthCheck(GrowthCheck):
    """Faulty `GrowthCheck`, the test of whether a restarted node has seen a newly mined block and so may sign (HYB-18).

    It keeps a score, and permits signing while that is positive. A new block (`_new_block_hash`) adds 1 when it joins
    the head's branch. A future-dated header whose parent is off that branch subtracts 1, unless it is among the last
    `EARLY_KEPT` of them. So a peer that replays more such headers than that in a cycle holds the score at 0.
    `note` gets each own or gossiped block, with the clock in ns; `is_proved` answers whether the node may sign.
    """

    def __init__(self, on_branch: Lookup, parameters: Parameters, *, is_new: bool) -> None:
        super().__init__(on_branch, parameters, is_new=False)  # sets `_on_branch` and `_new_block_hash`
        self._parameters = parameters
        self._score = parameters.patience if is_new else 0  # a node that never ran starts at the maximum
        self._early: deque[bytes] = deque(maxlen=EARLY_KEPT)

    def note(self, header: Header, clock: int) -> None:
        self.is_proved()  # counts the previous block before `_new_block_hash` is overwritten
        if header.timestamp <= clock // SECOND + self._parameters.future_limit_s:
            self._new_block_hash = header.hash
        elif header.hash not in self._early and self._on_branch(header.parent_hash) is None:
            self._early.append(header.hash)
            self._score = max(0, self._score - 1)

    def is_proved(self) -> bool:
        if self._on_branch(self._new_block_hash) is not None:
            self._new_block_hash, self._score = b"", min(self._parameters.patience, self._score + 1)
        return self._score > 0


def _ignore_future_dated(self: GrowthCheck, header: Header, clock: int) -> None:
    """Ignore future-dated blocks, although the whole chain may be ahead of the clock (breaks HYB-18)."""
    # The original bounds only a block's age; this applies the same bound to the future.
    if header.timestamp <= clock // SECOND + self._age_max_s:
        _note(self, header, clock)


def _reads_no_record(self: Log) -> None:
    """Ignore the proofs recorded in the snail chain (breaks HYB-25)."""


def _own_proofs_only(self: Log, header: Header) -> bool:
    """Never let a block's proof finalise its ancestors (breaks HYB-25)."""
    return False


def _one_seat_short(self: Day, number: int, elected: int, snail_hash: bytes, seats: tuple[bytes, ...]) -> None:
    """Require one seat less than a third for a proof (breaks HYB-20)."""
    _init(self, number, elected, snail_hash, seats)
    self.threshold = max(1, self.threshold - 1)


def _third_of_members(self: Day, number: int, elected: int, snail_hash: bytes, seats: tuple[bytes, ...]) -> None:
    """Require a third of the members instead of the seats (breaks HYB-20)."""
    _init(self, number, elected, snail_hash, seats)
    self.threshold = (len(self.members) + 2) // 3


def _count_members(self: Day, nodes: Iterable[bytes]) -> int:
    """Count one vote per member, ignoring seats (breaks HYB-20)."""
    return sum(node_id in self.weights for node_id in nodes)


def _in_any_order(signers: Iterable[Any]) -> Iterable[tuple[Any, Any]]:
    """Pair each signer with an id above all real ones, so that the test of ascending order passes (breaks HYB-23)."""
    # A proof's check refuses repeated signers by comparing neighbouring (id, signature) items, which `pairwise` yields.
    return ((first, (b"\xff" * 33, b"")) for first, _ in pairwise(signers))


def _ever_fresh(distance: int, freshness: int) -> bool:
    """Accept a fruit however old the block is that it points to (breaks HYB-42)."""
    return distance >= 1


def _all_ancestors(parent: Header, freshness: int, lookup: Lookup) -> dict[bytes, Header]:
    """Let a fruit point to any ancestor, not only to the last `freshness` ones (breaks HYB-42)."""
    return _ancestors(parent, DEEP, lookup)


def _same_work(self: SnailChain, fruit: Fruit) -> int:
    """Give all fruits the same chance of a seat, whatever their difficulty (breaks HYB-44)."""
    return 1


def _nothing_included(
    self: FruitRules, behind: dict[bytes, Header], fruits_of: Callable[[bytes], tuple[bytes, ...]]
) -> frozenset[bytes]:
    """Forget which fruits the branch has included (breaks HYB-42)."""
    return frozenset()


def _forget_long(self: Branches, peer: bytes, block: Block, branch: Branch) -> Branch | None:
    """Discard a branch that is too long to be kept in memory, instead of fetching it again (breaks HYB-9)."""
    extended = _add(self, peer, block, branch)
    if extended is not None and extended.dropped_span_ends:  # some of its blocks have been dropped from memory
        self.forget(peer)
        return None
    return extended


MUTANTS: tuple[Mutant, ...] = (
    # Each begins with the bug's id (a label that is unique within the protocol), its protocol and its title.
    mutant(
        "S1",
        "hybrid",
        "every election counts as stable: a committee is drawn from blocks that may be reorganised",
        source="Pass & Shi 2017 (hybrid consensus), section 4: lambda blocks are cut off; TrueChain",
        invariants=ROTATION,
        swaps=(Swap(SnailChain, "depth_of", _every_depth_is_stable),),
    ),
    mutant(
        "S1b",
        "hybrid",
        "members end their day for an election that is not stable yet",
        source="Pass & Shi 2017 (hybrid consensus), section 4: when a stop is signed",
        invariants=(*ROTATION, *PROGRESS),
        swaps=(
            Swap(DayFrame, "stable_successor", _due_at_once),
            Swap(days, "check_handover", _any_handover),
            Swap(log, "check_handover", _any_handover),  # each module has its own binding of the name
        ),
    ),
    mutant(
        "S2",
        "hybrid",
        "blocks that a committee orders on top of its day's end are added to the log",
        source="Pass & Shi 2017 (hybrid consensus): the log of a day ends at its stop",
        invariants=(*ROTATION, *PROGRESS),
        swaps=(Swap(Log, "_new_log_headers", _whole_path),),
    ),
    mutant(
        "S2b",
        "hybrid",
        "a committee keeps signing while its day is closed by force",
        source="ours: where a day may be closed without its committee (HYB-15)",
        invariants=ROTATION,
        swaps=(Swap(Log, "is_cut", _never_cut),),
    ),
    mutant(
        "S2c",
        "hybrid",
        "a day that was cut counts again as soon as the next day but one is elected",
        source="Pass & Shi 2017 (hybrid consensus), section 4: only what is lambda blocks deep may decide anything",
        invariants=ROTATION,
        swaps=(Swap(Log, "is_cut", _cut_until_next_election),),
    ),
    mutant(
        "R45",
        "hybrid",
        "a day is closed by force half of `patience` blocks after its cut",
        source="raclette docs hybrid: HYB-14",
        invariants=(*ROTATION, "rules"),
        swaps=(Swap(Rules, "closing_height", _closed_early),),
    ),
    mutant(
        "R24",
        "hybrid",
        "members vote in an overdue day and `patience` is 8, so nine snail blocks close it below final blocks",
        source="raclette docs hybrid: HYB-32, HYB-61",
        invariants=ROTATION,
        swaps=(
            Swap(DayFrame, "_is_overdue", _never_overdue),
            Swap(Parameters, "written_out", classmethod(_default_patience)),
        ),
    ),
    mutant(
        "S3",
        "hybrid",
        "miners record only locally final entries, so a proof that arrives at the cut is never recorded",
        source="Pass & Shi 2017 (hybrid consensus), section 4: every honest miner posts the daily log's hash",
        invariants=(*ROTATION, *PROGRESS),
        swaps=(Swap(Log, "proof_for", _only_final_proofs),),
    ),
    mutant(
        "S3b",
        "hybrid",
        "a member with a third of the seats finalises a block although no other node has a proof",
        source="etcd-io/etcd #14143: a node crashes alone with an entry that it had marked as committed",
        invariants=(*ROTATION, *PROGRESS),
        swaps=(Swap(Log, "_may_finalize_own_proof", _counts_itself),),
    ),
    mutant(
        "S3c",
        "hybrid",
        "the proof of a block is accepted only from peers, although the snail chain has it",
        source="Pass & Shi 2017 (hybrid consensus), section 4: the log is what the snail chain confirms",
        invariants=("rules", *PROGRESS),
        swaps=(Swap(Log, "_finalize_recorded", _reads_no_record),),
    ),
    mutant(
        "R25",
        "hybrid",
        "a recorded block does not finalise the unproved blocks below it, so a vanished committee stops the log",
        source="raclette docs hybrid: HYB-25",
        invariants=PROGRESS,
        swaps=(Swap(Log, "_proves_ancestors", _own_proofs_only),),
    ),
    mutant(
        "S4",
        "hybrid",
        "a restarted member trusts its clock, which may have stopped meanwhile, and signs for a day that is over",
        source="bitcoin/bitcoin #8797: the age of its newest block alone tells a restarted node that it is up to date",
        invariants=(*ROTATION, *PROGRESS),
        swaps=(Swap(Snail, "has_grown", _always_grown),),
    ),
    mutant(
        "R23",
        "hybrid",
        "future-dated snail headers count against signing, so a peer that has stockpiled some stops all members",
        source="raclette docs hybrid: HYB-18",
        invariants=PROGRESS,
        swaps=(Swap(snail, "GrowthCheck", _ScoredGrowthCheck),),
    ),
    mutant(
        "R27",
        "hybrid",
        "a restarted member does not sign while the snail chain is ahead of its corrected clock",
        source="raclette docs hybrid: HYB-18",
        invariants=PROGRESS,
        swaps=(Swap(GrowthCheck, "note", _ignore_future_dated),),
    ),
    mutant(
        "P1",
        "hybrid",
        "one seat less than a third proves an entry",
        source="Pass & Shi 2017 (hybrid consensus): th = ceil(csize/3)",
        invariants=("certificates", *SAFETY),
        swaps=(Swap(Day, "__init__", _one_seat_short),),
    ),
    mutant(
        "P2",
        "hybrid",
        "a proof may name a signer twice",
        source="SaraBaradaran/PBFT, count_logs(); codechain #1236",
        invariants=("certificates", *SAFETY),
        swaps=(Swap(records, "pairwise", _in_any_order),),
    ),
    mutant(
        "P4",
        "hybrid",
        "the threshold counts members instead of seats",
        source="weighted BFT implementations",
        invariants=("certificates", *SAFETY, "liveness"),
        swaps=(Swap(Day, "__init__", _third_of_members), Swap(Day, "weigh", _count_members)),
    ),
    mutant(
        "N10",
        "hybrid",
        "the freshness of fruits is not checked",
        source="Pass & Shi, PODC 2017 (FruitChains)",
        invariants=("freshness",),
        swaps=(
            Swap(fruits, "is_fresh", _ever_fresh),
            Swap(fruit_rules, "ancestors", _all_ancestors),  # else an old block would not be found
        ),
    ),
    mutant(
        "N10b",
        "hybrid",
        "a fruit may be included twice",
        source="Pass & Shi, PODC 2017 (FruitChains)",
        invariants=("freshness",),
        swaps=(Swap(FruitRules, "_included", _nothing_included),),
    ),
    mutant(
        "N32",
        "hybrid",
        "fruits that hang from easy blocks win seats for less work",
        source="Pass & Shi, PODC 2017 (FruitChains): fairness rests on one difficulty for all fruits",
        invariants=("seats",),
        swaps=(Swap(SnailChain, "_work_of", _same_work),),
    ),
    mutant(
        "N24",
        "hybrid",
        "a branch too long to buffer while its work is summed is discarded, even if it is the heaviest",
        source="the price of bounding parallel branches: Bitcoin Core on 'Chain width expansion' (October 2019)",
        invariants=("rules", *PROGRESS),
        swaps=(Swap(Branches, "add", _forget_long),),
    ),
)
