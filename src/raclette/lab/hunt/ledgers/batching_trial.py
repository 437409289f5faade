"""The trial `batching`: a random test of `BlockBatching`, which delays proposals under load to get larger blocks.

`trials.py` calls `step` repeatedly, and `require(condition, checker name, failure message)` asserts. Each answer of the
policy must keep `WaitBounds`. A consensus engine that had to wait must also be woken within the longest wait plus one
interval of the timer with which the policy polls the mempool.

All times are whole milliseconds and all counts are small, so each bound is often met exactly.
"""

from typing import Any

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.lab.hunt.ledgers.run_pool_schedule import Require
from raclette.node.consensus.block_batching import BatchingLimits, BlockBatching
from raclette.primitives.randomness import Random
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.sim.checkers.batching import WaitBounds

# The policy is asked about this many of the latest blocks as parents, since several blocks may be in flight.
_IN_FLIGHT = 3
_POLL_INTERVAL_NS = 5 * MILLISECOND


class _FakeNode:
    """One stand-in for all that the policy uses of a node: mempool, clock and timer, links, and chain."""

    def __init__(self) -> None:
        # The clock (ns), the mempool's change counter, and its number of transactions.
        self.now, self.version, self.pooled = SECOND, 0, 0
        # Whether received frames still wait to be decoded, and whether blocks count as part of the chain.
        self.unheard = self.is_adopted = False
        # When the engine was last told to wait, unless the policy or a new block has woken it since.
        self.asleep_since: int | None = None
        # When the policy's timer is due (ns).
        self.timer_due: int | None = None
        self.blocks: dict[bytes, Block] = {}

    def __len__(self) -> int:
        return self.pooled

    def set_timer(self, owner: str, name: str, delay: int) -> None:
        self.timer_due = self.now + delay

    def block(self, block_hash: bytes) -> Block | None:
        return self.blocks.get(block_hash)

    def is_canonical(self, header: Header) -> bool:
        return self.is_adopted

    def wake_engine(self) -> None:
        """Wake the engine."""
        self.asleep_since = None


class BatchingTrial:
    """Random steps: add a block, query the policy, change the node's state, or let time pass."""

    def __init__(self, random: Random, require: Require) -> None:
        self._random, self._require = random, require
        # A parent with `many` transactions lets its child be delayed; `enough` pending ones end the delay.
        self._limits = BatchingLimits(many=random.between(1, 3), enough=random.between(3, 6))
        max_delay_ns = random.choice((3, 5, 7, 10, 15)) * MILLISECOND
        self._node = _FakeNode()
        node: Any = self._node
        self._policy = BlockBatching(
            mempool=node, out=node, links=node, notify_engine=node.wake_engine, limits=self._limits
        )
        self._policy.enable(max_delay_ns)
        self._bounds = WaitBounds(max_delay_ns, self._limits.many)

    def step(self) -> None:
        """Make one random step."""
        random, node = self._random, self._node
        match random.below(10):
            case 0:
                block = Block(
                    Header(bytes(32), number=len(node.blocks), timestamp=0),
                    (b"x",) * random.below(self._limits.many + 3),
                )
                node.blocks[block.hash], node.asleep_since = block, None
                self._query_policy(block)
            case 1 if node.blocks:
                self._query_policy(random.choice(list(node.blocks.values())[-_IN_FLIGHT:]))
            case 2 | 3:
                node.pooled, node.version = random.below(self._limits.enough + 2), node.version + 1
            case 4:
                node.unheard, node.is_adopted = random.chance(1, 2), random.chance(1, 2)
            case _:
                self._wait(random.choice((1, 1, 2, 5)) * MILLISECOND)
        asleep_ns = 0 if node.asleep_since is None else node.now - node.asleep_since
        self._require(
            asleep_ns <= self._bounds.longest + _POLL_INTERVAL_NS, "batching", "the engine is not woken after a wait"
        )

    def _query_policy(self, parent: Block) -> None:
        """Ask the policy whether a proposal on `parent` must wait, and check its answer."""
        node: Any = self._node
        if waits := self._policy.holds(node, parent.header):
            node.asleep_since = node.now
        violation = self._bounds.judge(node.now, parent.header, len(parent.transactions), waits=waits)
        self._require(not violation, "batching", violation)

    def _wait(self, duration_ns: int) -> None:
        """Let time pass, at most until the policy's timer fires."""
        node = self._node
        node.now += duration_ns
        if node.timer_due is not None and node.timer_due <= node.now:
            node.now, node.timer_due = node.timer_due, None
            self._policy.fired("look")  # the name of the policy's polling timer
