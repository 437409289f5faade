"""Fewer and larger blocks, while transactions come faster than one by one.

A block costs its votes, its writes and its part of the trie, however few transactions it has. A proposer with nothing
in flight makes the next one at once; under load that has what arrived during the last few hops, while many more wait to
be decoded. So after a block with many transactions the chain says for a moment that nothing is pending: as long as more
keep coming and they are not enough, and for no longer than that block took from its proposal on, so that votes get half
of the time at most. It waits longer only while peers' frames wait at our gate: votes would wait behind those anyway.
After a block with few transactions nothing waits, and single payments are as quick as ever.
"""

from typing import TYPE_CHECKING

from raclette.chain.header import Header
from raclette.primitives.units import MILLISECOND

if TYPE_CHECKING:
    from raclette.node.node import Node

OWNER = "gathering"
TIMER = "look"
# Transactions in a block that are a load.
MANY = 32
# Transactions that are worth a block at once: more would hardly make it cheaper for each.
ENOUGH = 800
# How often it is looked whether more have come.
LOOK_INTERVAL = 5 * MILLISECOND
# How many times as long as ever a block may wait while the node is behind with what peers send.
PATIENCE = 2
# Blocks remembered, on which the next one may wait: more than are in flight.
PARENTS_MAX = 16


class Gathering:
    """When the next block may be made, at one node."""

    def __init__(self, node: "Node", most: int) -> None:
        """`most` nanoseconds, however long blocks take; 0: nothing ever waits."""
        self._node = node
        self._most = most
        # Until when a block on this one waits.
        self._until: dict[bytes, int] = {}
        # When a block was last let go, and the pool when it was last looked at.
        self._began = self._seen = 0
        # Until when the next one waits, and until when if we are behind.
        self._usual = self._latest = 0

    def holds(self, parent: Header) -> bool:
        """Should a block on `parent` wait for more?"""
        if not self._most:
            return False
        now, until = self._node.out.now, self._until.get(parent.hash)
        if until is None:
            until = self._until[parent.hash] = self._begin(parent)
            if len(self._until) > PARENTS_MAX:
                del self._until[next(iter(self._until))]
        if now < until and self._waiting(parent) < ENOUGH:
            return True
        self._began = now
        return False

    def _begin(self, parent: Header) -> int:
        if self._size(parent) < MANY:
            return 0
        self._seen = self._node.mempool.version
        self._node.out.set_timer(OWNER, TIMER, LOOK_INTERVAL)
        now = self._node.out.now
        self._usual = now + min(self._most, now - self._began)
        self._latest = now + PATIENCE * self._most
        return self._usual

    def _size(self, header: Header) -> int:
        block = self._node.chain.block(header.hash)
        return 0 if block is None else len(block.transactions)

    def _waiting(self, parent: Header) -> int:
        """Transactions for the next block. Those of a parent that is not adopted yet are still in the pool."""
        count = len(self._node.mempool)
        return count if self._node.chain.is_canonical(parent) else count - self._size(parent)

    def fired(self, _: str) -> None:
        """Go on waiting, or let the engine know of what waits."""
        node, version = self._node, self._node.mempool.version
        until = self._latest if node.unheard else self._usual if version != self._seen else 0
        self._seen = version
        if node.out.now < until:
            self._until = dict.fromkeys(self._until, until)
            node.out.set_timer(OWNER, TIMER, LOOK_INTERVAL)
        else:
            self._until = dict.fromkeys(self._until, 0)
            node.look_again()
