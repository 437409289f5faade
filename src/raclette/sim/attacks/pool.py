"""Shared state of a mining pool: its withheld blocks and the public branch.

In selfish mining and similar attacks, a coalition of miners (the *pool*) mines in secret, and chooses when to *show*
(publish) its blocks. Its members are simulated nodes (`miner.py`) that share one `Pool`. They report their own blocks
to `find` and public ones to `hear`. The pool asks its strategy for a `Move`, and queues `Task`s for the members.

    root - ... - fork - A1 - A2 - A3    *ours*: the branch on which the pool mines
                    `-- B1              *theirs*: the best public branch

If A1 is public, the strategy sees `Fork(ours=3, theirs=1, shown=1)`. `Move(show=2)` then publishes A2. As the best
public block, A2 becomes their tip and the new fork: their branch can contain the pool's blocks.

Normally the branch with more work wins. Under a *mining rule*, a variant of Bitcoin's rules, it need not.
"""

from bisect import bisect_left
from collections import deque
from collections.abc import Callable
from typing import NamedTuple

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.primitives.linked import Linked
from raclette.sim.attacks.hash_ties import HashTies, Luck
from raclette.sim.attacks.strategies import Fork, Honest, Move, RefusedFork, Strategy

# Blocks kept below the fork: a public reorganisation that goes deeper makes the pool start over.
MARGIN = 16


class _Entry(Linked):
    """A block. `work` is the summed difficulty from the tree's original root up to this block.

    The base class lets a long chain be deep-copied without recursion.
    """

    __slots__ = ("block", "hash", "number", "parent", "public", "work")

    def __init__(self, header: Header, parent: _Entry | None, block: Block | None) -> None:
        self.hash = header.hash
        self.number = header.number
        self.parent = parent
        self.work: int = header.difficulty + (parent.work if parent is not None else 0)
        self.block = block  # None for the first root and for blocks of other miners
        self.public = block is None  # a pool block turns public when it is shown, or a public block builds on it


class Task(NamedTuple):
    """A pool block for a member to store, and to publish if `show`."""

    block: Block
    show: bool


class Pool:
    """Branches, strategy and members. `found` counts the blocks of the pool, `restarts` how often it started over."""

    def __init__(self, strategy: Strategy) -> None:
        self.strategy = strategy
        self._has_ended = False
        self.found = 0
        self.restarts = 0
        # Given a withheld block's hash: whether honest nodes would adopt it now. Members set this under a mining rule.
        self.would_win: Callable[[bytes], bool] | None = None
        self._entries: dict[bytes, _Entry] = {}  # by hash; parents come before their children
        self._tip: _Entry | None = None  # the tip of our branch; both tips are None until a member joins
        self._theirs: _Entry | None = None  # the tip of their branch
        # Our last published block, if the strategy said that it does not win at once (`Move.wins`). An honest block on
        # top of it becomes their tip, whatever its work.
        self._rival: _Entry | None = None
        self._tasks: dict[int, deque[Task]] = {}  # by member's number; each member empties its own queue
        # Cache of `_above_fork`: its last result, and (our tip, their tip) at that time, or None if it is invalid.
        self._branch: list[_Entry] = []
        self._branch_of: tuple[_Entry, _Entry] | None = None

    def join(self, member: int, head: Header) -> deque[Task]:
        """Add a member with the public `head`; return its task queue, filled with all withheld blocks."""
        if self._tip is None:
            self._begin(head)
        tasks = self._tasks[member] = deque()
        tasks.extend(Task(block, show=False) for block in self.hidden)
        return tasks

    def knows(self, block_hash: bytes) -> bool:
        """Return whether the block is in the pool's tree."""
        return block_hash in self._entries

    def hides(self, block_hash: bytes) -> bool:
        """Return whether the block is withheld."""
        entry = self._entries.get(block_hash)
        return entry is not None and not entry.public

    @property
    def hidden(self) -> list[Block]:
        """Our blocks above the fork that are not public, oldest first."""
        return [entry.block for entry in self._above_fork() if entry.block is not None and not entry.public]

    @property
    def lowest(self) -> int:
        """The height below which blocks are pruned."""
        return self._root().number

    @property
    def tip(self) -> bytes:
        """Hash of the block to mine on."""
        return self._mine_on().hash

    @property
    def fork(self) -> Fork:
        """The lengths of both branches above the fork, and how many of our blocks there are public."""
        branch = self._above_fork()
        ours = len(branch)
        fork_height = self._mine_on().number - ours
        theirs = self._their_tip().number - fork_height
        # Under a mining rule, honest nodes may refuse our branch although it is longer.
        is_refused = self.would_win is not None and ours > theirs > 0 and not self.would_win(self.tip)
        return (RefusedFork if is_refused else Fork)(ours, theirs, shown=_count_public(branch))

    @property
    def has_winning_lead(self) -> bool:
        """Whether honest nodes would adopt our branch if its withheld blocks were published."""
        tip = self._mine_on()
        return not tip.public and tip.work > self._their_tip().work and not self.fork.is_refused

    def luck(self, ties: HashTies) -> Luck:
        """Return the pool's prospects in a tie, under a rule that decides ties by block hashes."""
        return ties.luck([entry.hash for entry in self._above_fork()], self.fork.theirs, self._their_tip().hash)

    # Events

    def find(self, member: int, block: Block) -> None:
        """Add a block that `member` found, and have the others store it. If it is our new tip, ask the strategy."""
        self.found += 1
        parent = self._entries.get(block.parent_hash)
        if parent is None or block.hash in self._entries:
            return  # its branch was abandoned during the search
        entry = self._entries[block.hash] = _Entry(block.header, parent, block)
        for other, tasks in self._tasks.items():
            if other != member:
                tasks.append(Task(block, show=False))
        if entry.work > self._mine_on().work:
            self._tip = entry
            self._play(self._strategy_in_force.found(self.fork))

    def hear(self, header: Header) -> None:
        """Add a public block, unless it is known or its parent is not. If it is their new tip, ask the strategy."""
        parent = self._entries.get(header.parent_hash)
        if parent is None or header.hash in self._entries:
            return
        entry = self._entries[header.hash] = _Entry(header, parent, block=None)
        self._publish_below(parent)
        if entry.work > self._their_tip().work or parent is self._rival:
            self._theirs, self._rival = entry, None
            self._play(self._strategy_in_force.heard(self.fork))

    def start_over(self, head: Header) -> None:
        """Restart from the public `head` after a reorganisation below all known blocks.

        Ignored unless `head` is higher than the known public tip: a lagging member may report a pruned branch.
        """
        if head.number <= self._their_tip().number:
            return
        self.restarts += 1
        self._begin(head)

    def end_attack(self) -> None:
        """Publish a winning lead, and mine honestly from now on."""
        self._has_ended = True
        if self.has_winning_lead:
            self._play(Move(self.fork.ours))

    # Strategy

    @property
    def _strategy_in_force(self) -> Strategy:
        return Honest() if self._has_ended else self.strategy

    def _play(self, move: Move) -> None:
        """Publish our first `move.show` blocks above the fork, then switch to their branch if `move.adopt`.

        `move.wins` says whether honest miners will switch to the published blocks. If it is None, work decides that,
        and a move that adopts publishes nothing.
        """
        if not move.adopt or move.wins is not None:
            branch = self._above_fork()
            their_old_tip = self._theirs
            shown = branch[_count_public(branch) : move.show]
            for entry in shown:
                self._show(entry)
            # The strategy's verdict overrides the comparison of work in `_show`.
            if shown and move.wins is not None:
                if move.wins:
                    self._theirs, self._rival = shown[-1], None
                else:
                    self._theirs, self._rival = their_old_tip, shown[-1]
        if move.adopt:
            self._tip, self._rival = self._theirs, None
        self._prune()

    def _show(self, entry: _Entry) -> None:
        """Have all members publish this block if it is withheld, and make it their tip if it has more work."""
        if not entry.public and entry.block is not None:
            entry.public = True
            for tasks in self._tasks.values():
                tasks.append(Task(entry.block, show=True))
        if entry.work > self._their_tip().work:
            self._theirs = entry  # the best public block is now the pool's

    @staticmethod
    def _publish_below(entry: _Entry | None) -> None:
        """Mark a block and its ancestors as public, because a public block builds on it."""
        while entry is not None and not entry.public:
            entry.public = True
            entry = entry.parent

    def _above_fork(self) -> list[_Entry]:
        """Return our branch since it left theirs, oldest first. The next call may change this list in place."""
        ours, theirs = self._mine_on(), self._their_tip()
        if not self._update_branch(ours, theirs):
            self._branch = _branch_above(ours, theirs)
        self._branch_of = ours, theirs
        return self._branch

    def _update_branch(self, ours: _Entry, theirs: _Entry) -> bool:
        """Update `_branch` without a walk down to the fork, which may be any number of blocks deep.

        Return False if a tip has moved in a way that needs that walk; `_branch` must then be rebuilt.
        """
        branch = self._branch
        if not branch or self._branch_of is None:
            return False
        ours_before, theirs_before = self._branch_of
        if ours is not ours_before:
            if ours.parent is not ours_before:
                return False
            branch.append(ours)
        # Walk down their new blocks. If one of them is on our branch, the fork has moved up to it.
        while theirs is not theirs_before:
            index = theirs.number - branch[0].number
            if index < 0:  # at or below the old fork, without meeting their old tip: a reorganisation
                return False
            if index < len(branch) and branch[index] is theirs:
                del branch[: index + 1]
                break
            theirs = _parent(theirs)
        return True

    def _root(self) -> _Entry:
        return next(iter(self._entries.values()))

    def _mine_on(self) -> _Entry:
        return _require_tip(self._tip)

    def _their_tip(self) -> _Entry:
        return _require_tip(self._theirs)

    def _begin(self, header: Header) -> None:
        """Replace the tree by this one public block, which is then the tip of both branches."""
        entry = _Entry(header, parent=None, block=None)
        self._entries = {entry.hash: entry}
        self._tip = self._theirs = entry
        self._rival = None
        self._branch_of = None

    def _prune(self) -> None:
        """If the root lies far below the fork, move it to `MARGIN` blocks below, and keep only its descendants."""
        branch = self._above_fork()
        fork_height = branch[0].number - 1 if branch else self._their_tip().number
        # Pruning walks the whole tree, so wait until enough blocks can go: the longer our branch, the more.
        if fork_height - self.lowest < max(2 * MARGIN, len(branch)):
            return
        root = self._mine_on()
        while root.number > fork_height - MARGIN:
            root = _parent(root)
        root.parent = None
        remaining = {root.hash: root}
        for entry in self._entries.values():
            if entry.parent is not None and entry.parent.hash in remaining:
                remaining[entry.hash] = entry
        self._entries = remaining


def _branch_above(ours: _Entry, theirs: _Entry) -> list[_Entry]:
    """Return the blocks from above the common ancestor up to `ours`, oldest first."""
    branch: list[_Entry] = []
    while ours is not theirs:
        if ours.number >= theirs.number:
            branch.append(ours)
            ours = _parent(ours)
        else:
            theirs = _parent(theirs)
    branch.reverse()
    return branch


def _count_public(branch: list[_Entry]) -> int:
    """Count the public blocks of a branch; they come before all hidden ones."""
    # Binary search for the first hidden block: the keys run False, ..., False, True, ..., True.
    return bisect_left(branch, True, key=lambda entry: not entry.public)


def _require_tip(entry: _Entry | None) -> _Entry:
    if entry is None:
        raise LookupError("a pool without members has no branch")
    return entry


def _parent(entry: _Entry) -> _Entry:
    if entry.parent is None:  # both branches hang from the first entry, so they meet before this
        raise LookupError("a branch without a root")
    return entry.parent
