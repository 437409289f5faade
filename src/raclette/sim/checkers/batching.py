"""Checker `batching`: a node delays a proposal only after a large block, and only for a bounded time.

Under load, a node's batching policy holds its next block back to collect more transactions. It must not do so after a
small parent, nor for longer than twice the setting `gather` (ns). The checker replaces `Node.batching` with a proxy
that sees each decision.
"""

from collections.abc import Callable
from functools import partial
from typing import cast

from raclette.chain.header import Header
from raclette.chain.reads import ChainReads
from raclette.node.consensus.block_batching import BlockBatching
from raclette.node.node import Node
from raclette.primitives.units import MILLISECOND
from raclette.sim.checkers.contract import Base
from raclette.sim.host import Host
from raclette.sim.world import World


class WaitBounds:
    """Check of both rules for one node. A parent with fewer than `many` transactions is small."""

    def __init__(self, gather: int, many: int) -> None:
        self.longest, self._large_block_size = 2 * gather, many
        # Parent's hash -> the time (ns) of the first decision about a block on it.
        self._first_decision_at: dict[bytes, int] = {}

    def judge(self, now: int, parent: Header, size: int, *, waits: bool) -> str:
        """Describe how the decision `waits` breaks a rule on a parent with `size` transactions; "" if it does not."""
        waited_ns = now - self._first_decision_at.setdefault(parent.hash, now)
        if waits and size < self._large_block_size:
            return f"the block on {parent.number} waits, although that has only {size} transactions"
        if waits and waited_ns >= self.longest:
            return f"the block on {parent.number} still waits after {waited_ns / MILLISECOND:g} ms"
        return ""


class _WatchedPolicy:
    """Proxy of one node's `BlockBatching`, which reports wrong decisions."""

    def __init__(self, node: Node, report: Callable[[str], None]) -> None:
        self._out, self._policy, self._report = node.out, node.batching, report
        self._bounds = WaitBounds(node.config.gather, node.config.batching.many)
        self.fired = self._policy.fired  # timers go straight to the policy

    def holds(self, chain: ChainReads, parent: Header) -> bool:
        """Return whether the policy delays the block on `parent`, and check that decision."""
        waits, block = self._policy.holds(chain, parent), chain.block(parent.hash)
        if problem := self._bounds.judge(self._out.now, parent, len(block.transactions) if block else 0, waits=waits):
            self._report(problem)
        return waits


class Batching(Base):
    """Check of each honest node's decisions to delay a block."""

    name = "batching"

    def booted(self, world: World, host: Host) -> None:
        """Watch an honest node that starts."""
        if host.honest and isinstance(host.node, Node):
            host.node.batching = cast(BlockBatching, _WatchedPolicy(host.node, partial(self.report, world, host.index)))
