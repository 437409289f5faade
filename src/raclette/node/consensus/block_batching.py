"""Block batching: delays a proposal under load, so that blocks are fewer and larger.

A block costs votes, writes and trie hashing however small it is. So after a block with many transactions, `holds` makes
the chain report no pending transactions to the consensus engine, while more keep arriving and fewer than `ENOUGH` wait.
The delay is at most as long as the previous block took from its proposal on, so voting takes at most half of the time.
It lasts longer only while frames are queued at the *gate*, the stage that decodes and verifies peers' frames.

After a small block nothing waits, so single payments stay fast. Measured with four nodes: 17 blocks instead of 47 and a
sixth less CPU per transfer; a light, bursty load may see 5 to 10 ms more latency.

This is local policy, not a protocol rule: only the node knows its gate's backlog. Each parent has a delay of its own,
which never begins again, since several blocks may be in flight.
"""

from collections.abc import Callable
from dataclasses import dataclass

from raclette.chain.header import Header
from raclette.chain.mempool import Mempool
from raclette.chain.reads import ChainReads
from raclette.node.outbound import Outbound
from raclette.node.peers.links import Links
from raclette.primitives.units import MILLISECOND

# The node routes timers of this owner to `BlockBatching.fired`.
OWNER = "gathering"
TIMER = "look"
# A block with at least this many transactions indicates load, so its child may be delayed.
MANY = 32
# Transactions that justify a block at once: more would hardly lower the cost per transaction.
ENOUGH = 800
# Interval between checks for new transactions.
LOOK_INTERVAL = 5 * MILLISECOND
# While frames are queued at the gate, a delay may last this many times the configured maximum.
PATIENCE = 2
# The most parents whose delays are remembered. Fewer blocks than this are ever undecided at once.
PARENTS_MAX = 16


@dataclass(frozen=True, slots=True)
class BatchingLimits:
    """The thresholds of batching, in transactions; see `MANY` and `ENOUGH`."""

    many: int = MANY
    enough: int = ENOUGH


@dataclass(slots=True)
class _Delay:
    """The times (ns) at which one block's delay may end."""

    usual: int = 0  # applies while transactions keep arriving
    latest: int = 0  # applies while frames are queued at the gate
    until: int = 0  # whichever of the two the last check chose; 0 once the delay is over


class BlockBatching:
    """Policy for when this node may propose the next block."""

    def __init__(
        self, mempool: Mempool, out: Outbound, links: Links, look_again: Callable[[], None], limits: BatchingLimits
    ) -> None:
        """`look_again()` reports the pending transactions to the engine."""
        self._limits = limits
        self._mempool, self._out, self._links, self._look_again = mempool, out, links, look_again
        self._max_delay_ns = 0
        # By the hash of the delayed block's parent, oldest first.
        self._delays: dict[bytes, _Delay] = {}
        # When `holds` last let a block go (ns), and the mempool's change counter at the last check.
        self._released_at = self._mempool_version = 0

    def enable(self, most: int) -> None:
        """Delay blocks by up to `most` nanoseconds; with 0, as at first, nothing waits."""
        self._max_delay_ns = most

    def holds(self, chain: ChainReads, parent: Header) -> bool:
        """Return whether a block on `parent` should wait for more transactions."""
        if not self._max_delay_ns:
            return False
        now, delay = self._out.now, self._delays.get(parent.hash)
        if delay is None:
            delay = self._delays[parent.hash] = self._begin(chain, parent)
            if len(self._delays) > PARENTS_MAX:
                del self._delays[next(iter(self._delays))]
        if now < delay.until and self._waiting(chain, parent) < self._limits.enough:
            return True
        delay.until, self._released_at = 0, now
        return False

    def _begin(self, chain: ChainReads, parent: Header) -> _Delay:
        """Start the delay of a block on `parent`. After a small parent, return a delay that is already over."""
        if self._size(chain, parent) < self._limits.many:
            return _Delay()
        self._mempool_version = self._mempool.version
        self._out.set_timer(OWNER, TIMER, LOOK_INTERVAL)
        now = self._out.now
        usual = now + min(self._max_delay_ns, now - self._released_at)
        return _Delay(usual=usual, latest=now + PATIENCE * self._max_delay_ns, until=usual)

    def _size(self, chain: ChainReads, header: Header) -> int:
        block = chain.block(header.hash)
        return 0 if block is None else len(block.transactions)

    def _waiting(self, chain: ChainReads, parent: Header) -> int:
        """Count transactions for the next block; those of a parent that is not adopted yet are still pooled."""
        count = len(self._mempool)
        return count if chain.is_canonical(parent) else count - self._size(chain, parent)

    def fired(self, _: str) -> None:
        """Extend or end each delay; after an end, report the pending transactions to the engine."""
        has_changed, self._mempool_version = self._mempool.version != self._mempool_version, self._mempool.version
        for delay in self._delays.values():
            if not delay.until:
                continue
            # `unheard` holds the peers whose frames are queued at the gate.
            delay.until = delay.latest if self._links.unheard else delay.usual if has_changed else 0
            if self._out.now >= delay.until:
                delay.until = 0
                self._look_again()
        if any(delay.until for delay in self._delays.values()):
            self._out.set_timer(OWNER, TIMER, LOOK_INTERVAL)
        else:
            # `holds` may have ended a delay for another caller than the engine, so the engine must still be notified.
            self._look_again()
