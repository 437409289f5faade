"""Checker `batching`: a node delays a block exactly when the rule of `node.consensus.block_batching` says so.

The rule, for each parent from the first time that the node asks for a block on it:

1. After a parent with fewer than `many` transactions nothing waits.
2. Otherwise the block waits at most `gather`, and no longer than it is since the node last found no reason to wait.
3. The node looks every 5 ms. With frames queued at the gate, the wait lasts up to twice `gather`; otherwise it ends if
   the pool has not changed.
4. It ends as soon as `enough` transactions wait, apart from those of a parent that is not adopted yet.
5. A wait that has ended does not begin again, and the engine is told of the pending transactions at once.

The checker stands in for `Node.batching`, and passes each call on to it.
"""

from collections.abc import Callable
from copy import copy
from dataclasses import dataclass
from functools import partial
from typing import cast

from raclette.chain.header import Header
from raclette.chain.reads import ChainReads
from raclette.engine.effects import SetTimer
from raclette.node.consensus.block_batching import OWNER, TIMER, BatchingLimits, BlockBatching
from raclette.node.node import Node
from raclette.primitives.units import MILLISECOND
from raclette.sim.checkers.contract import Base, Subject
from raclette.sim.host import Host
from raclette.sim.world import World

LOOK_NS, PARENTS_MAX = 5 * MILLISECOND, 16
_LOOK = SetTimer(f"{OWNER}/{TIMER}", LOOK_NS)
_PATIENCE = 2


@dataclass
class _Wait:
    """The ends of a wait: by rule 2, by rule 3, and as of the last look (0: it is over)."""

    usual: int = 0
    latest: int = 0
    until: int = 0


class BatchingModel:
    """The rule, for the last `PARENTS_MAX` parents. A `version` changes whenever the pool does."""

    def __init__(self, gather: int, limits: BatchingLimits) -> None:
        self._gather, self._limits = gather, limits
        self.waits: dict[bytes, _Wait] = {}
        self._released = self._version = 0

    @property
    def held(self) -> list[bytes]:
        """The parents whose child waits, as of the last question or look."""
        return [parent for parent, wait in self.waits.items() if wait.until]

    def holds(self, now: int, parent: bytes, size: int, waiting: int, version: int) -> bool:
        """Return whether the child of a parent with `size` transactions waits, if so many are `waiting` for it."""
        if parent not in self.waits and size >= self._limits.many and self._gather:
            usual = now + min(self._gather, now - self._released)
            self.waits[parent], self._version = _Wait(usual, now + _PATIENCE * self._gather, usual), version
        wait = self.waits.setdefault(parent, _Wait())
        if len(self.waits) > PARENTS_MAX:
            del self.waits[next(iter(self.waits))]
        if now >= wait.until or waiting >= self._limits.enough:
            wait.until, self._released = 0, now
        return wait.until > 0

    def look(self, now: int, version: int, *, is_behind: bool) -> list[bytes]:
        """Move the end of each wait; return the parents whose wait has ended."""
        held, has_changed, self._version = self.held, version != self._version, version
        for wait in map(self.waits.__getitem__, held):
            until = wait.latest if is_behind else wait.usual if has_changed else 0
            wait.until = until if now < until else 0
        return [parent for parent in held if not self.waits[parent].until]


class _WatchedNode:
    """The model of one node since its start."""

    def __init__(self, host: Host, node: Node, report: Callable[[str], None]) -> None:
        self._host, self._node, self._report = host, node, report
        self._model = BatchingModel(node.config.gather, node.config.batching)
        # When a wait on the head ended, until the node asks again.
        self._untold: int | None = None
        self._policy = node.batching

    def look(self) -> None:
        """Check that the node's chain asks the policy, and that the node has acted on the end of a wait."""
        node, chain = self._node, self._node.chain
        if self._untold is not None:
            self._untold = None
            self._report("a wait has ended, but the node has not looked for pending transactions")
        if node._pending_told and not self._model.waits and not chain.due:
            self._report("transactions are pending, but batching was never asked")

    def holds(self, chain: ChainReads, parent: Header) -> bool:
        """Compare the node's decision with the rule."""
        node, now, effects = self._node, self._node.out.now, self._node.out.count
        block = chain.block(parent.hash)
        size = 0 if block is None else len(block.transactions)
        begins = parent.hash not in self._model.waits
        waiting = len(node.mempool) - (0 if chain.is_canonical(parent) else size)
        expected = self._model.holds(now, parent.hash, size, waiting, node.mempool.version)
        if self._untold == now:
            self._untold = None
        decision = self._policy.holds(chain, parent)
        if decision != expected:
            what = "waits" if decision else "does not wait"
            self._report(f"the block on {parent.number}, which has {size} transactions, {what} with {waiting} pooled")
        if begins and expected and _LOOK not in node.out.since(effects):
            self._report(f"the block on {parent.number} waits, but no look is due in 5 ms")
        return decision

    def fired(self, name: str) -> None:
        """Move the end of each wait, and check that the node looks again or tells its engine."""
        node, now, effects = self._node, self._node.out.now, self._node.out.count
        ended = self._model.look(now, node.mempool.version, is_behind=bool(self._host._unheard()))
        head = node.chain.head
        is_news = len(node.mempool) and not node._pending_told and node.chain.due != head.hash
        if head.hash in ended and is_news:
            self._untold = now
        held = self._model.held
        self._policy.fired(name)
        for over in filter(None, (node.chain.header(key) for key in self._model.waits if key not in held)):
            if copy(self._policy).holds(node.chain, over):
                self._report(f"after a look, the block on {over.number} waits although its wait was over")
        # During a wait this question changes nothing in the node.
        is_held = head.hash in held and len(node.mempool) < node.config.batching.enough
        if is_news and is_held and node.chain.has_pending(head):
            self._report(f"transactions are pending on block {head.number} regardless of batching")
        if self._model.held and _LOOK not in node.out.since(effects):
            self._report("a block still waits, but no look is due in 5 ms")


class Batching(Base):
    """A model beside each honest node."""

    name = "batching"

    def __init__(self, subject: Subject) -> None:
        super().__init__(subject.view_of)
        self._watched: dict[int, _WatchedNode] = {}

    def booted(self, world: World, host: Host) -> None:
        """Watch an honest node that starts."""
        if host.honest and isinstance(host.node, Node):
            watched = self._watched[host.index] = _WatchedNode(host, host.node, partial(self.report, world, host.index))
            host.node.batching = cast(BlockBatching, watched)

    def look(self, world: World) -> None:
        for index, watched in self._watched.items():
            if world.hosts[index].alive:
                watched.look()
