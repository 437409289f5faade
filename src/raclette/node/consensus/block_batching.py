"""Block batching: delays a proposal under load, so that blocks are fewer and larger.

A block costs votes, writes and trie hashing however small it is. So after a block with many transactions, `holds` makes
the chain report no pending transactions to the consensus engine, while more keep arriving and fewer than `ENOUGH` wait.
The delay is at most as long as the previous block took from its proposal on, so voting takes at most half of the time.
It lasts longer only while frames are queued at the *gate*, the stage that decodes and verifies peers' frames.

After a small block nothing waits, so single payments stay fast. Measured with four nodes: 17 blocks instead of 47 and a
sixth less CPU per transfer; a light, bursty load may see 5 to 10 ms more latency.

This is local policy, not a protocol rule: only the node knows its gate's backlog. Several blocks may be in flight, so
the delay is tracked for each parent block. Once a parent's delay has ended, it is never restarted.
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
POLL_INTERVAL = 5 * MILLISECOND
# While frames are queued at the gate, a delay may last this many times the configured maximum.
BACKLOG_DELAY_FACTOR = 2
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
        self, mempool: Mempool, out: Outbound, links: Links, notify_engine: Callable[[], None], limits: BatchingLimits
    ) -> None:
        """`notify_engine()` reports the pending transactions to the engine."""
        self._limits = limits
        self._mempool, self._out, self._links, self._notify_engine = mempool, out, links, notify_engine
        self._max_delay_ns = 0
        # By the hash of the delayed block's parent, oldest first.
        self._delays: dict[bytes, _Delay] = {}
        # When `holds` last allowed a proposal (ns), and the mempool's change counter at the last check.
        self._released_at = self._mempool_version = 0

    def enable(self, max_delay_ns: int) -> None:
        """Delay blocks by up to `max_delay_ns`. The initial value 0 turns batching off."""
        self._max_delay_ns = max_delay_ns

    def holds(self, chain: ChainReads, parent: Header) -> bool:
        """Return whether a block on `parent` should wait for more transactions.

        The first call for a parent starts its delay, and a result of False ends that delay for good.
        """
        if not self._max_delay_ns:
            return False
        now, delay = self._out.now, self._delays.get(parent.hash)
        if delay is None:
            delay = self._delays[parent.hash] = self._start_delay(chain, parent)
            if len(self._delays) > PARENTS_MAX:
                del self._delays[next(iter(self._delays))]
        if now < delay.until and self._pending_count(chain, parent) < self._limits.enough:
            return True
        delay.until, self._released_at = 0, now
        return False

    def _start_delay(self, chain: ChainReads, parent: Header) -> _Delay:
        """Start the delay of a block on `parent`. After a small parent, return a delay that is already over."""
        if self._transaction_count(chain, parent) < self._limits.many:
            return _Delay()
        self._mempool_version = self._mempool.version
        self._out.set_timer(OWNER, TIMER, POLL_INTERVAL)
        now = self._out.now
        # Wait no longer than the previous block has taken since its proposal was allowed.
        usual = now + min(self._max_delay_ns, now - self._released_at)
        return _Delay(usual=usual, latest=now + BACKLOG_DELAY_FACTOR * self._max_delay_ns, until=usual)

    def _transaction_count(self, chain: ChainReads, header: Header) -> int:
        block = chain.block(header.hash)
        return 0 if block is None else len(block.transactions)

    def _pending_count(self, chain: ChainReads, parent: Header) -> int:
        """Count transactions for the next block; those of a parent that is not adopted yet are still pooled."""
        count = len(self._mempool)
        return count if chain.is_canonical(parent) else count - self._transaction_count(chain, parent)

    def fired(self, _: str) -> None:
        """Extend or end each delay; after an end, report the pending transactions to the engine."""
        pool_changed, self._mempool_version = self._mempool.version != self._mempool_version, self._mempool.version
        for delay in self._delays.values():
            if not delay.until:
                continue
            # `unheard` holds the peers whose frames are queued at the gate. Without any, the delay goes on only if
            # the mempool has changed since the last check.
            delay.until = delay.latest if self._links.unheard else delay.usual if pool_changed else 0
            if self._out.now >= delay.until:
                delay.until = 0
                self._notify_engine()
        if any(delay.until for delay in self._delays.values()):
            self._out.set_timer(OWNER, TIMER, POLL_INTERVAL)
        else:
            # `holds` may have ended a delay for another caller than the engine, so the engine must still be notified.
            self._notify_engine()
