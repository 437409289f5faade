"""Block batching: delays a proposal under load, so that blocks are fewer and larger.

A block costs votes, writes and trie hashing however small it is. So before the chain reports pending transactions to
the consensus engine, it asks `holds`, and reports none while that is True. A delay starts if the parent block has at
least `limits.many` transactions. A timer then polls (`fired`), and wakes the engine when the delay is over. It ends:

- when `holds` finds `limits.enough` transactions waiting;
- when the mempool has not changed between two polls;
- after as long as the previous block took, so that a delay at most doubles a block's time, or after the maximum given
  to `enable`.

The last two are suspended, up to a hard deadline, while peers' messages are queued at the *gate*, the stage that
decodes and verifies them: those messages may bring more transactions.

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

# A timer is identified by an owner and a name. The node routes the timers of this owner to `BlockBatching.fired`.
OWNER = "gathering"
TIMER = "look"
# A block with at least this many transactions indicates load, so its child may be delayed.
MANY = 32
# Transactions that justify a block at once: more would hardly lower the cost per transaction.
ENOUGH = 800
# Interval between checks for new transactions.
POLL_INTERVAL = 5 * MILLISECOND
# The hard deadline of a delay, as a multiple of the maximum given to `enable`.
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
    """The deadlines of one block's delay, on the node's clock (ns). The defaults describe a delay that is over."""

    usual: int = 0  # fixed at the start; applies while the mempool keeps changing
    latest: int = 0  # the hard deadline, also fixed; applies while messages are queued at the gate
    until: int = 0  # the deadline in force: `usual` at first, then chosen by each poll; 0 once the delay is over


class BlockBatching:
    """Policy for when this node may propose the next block."""

    def __init__(
        self, mempool: Mempool, out: Outbound, links: Links, notify_engine: Callable[[], None], limits: BatchingLimits
    ) -> None:
        """`out` provides the clock and timers. `notify_engine()` reports the pending transactions to the engine."""
        self._limits = limits
        self._mempool, self._out, self._links, self._notify_engine = mempool, out, links, notify_engine
        self._max_delay_ns = 0
        # By the hash of the delayed block's parent, oldest first. Ended delays stay, so that they do not restart.
        self._delays: dict[bytes, _Delay] = {}
        # `_released_at`: when `holds` last allowed a proposal, on any parent (ns); 0 before the first. It is taken as
        # the start of the previous block. `_mempool_version`: the mempool's change counter when the timer last started.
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
        """Return the number of transactions in the block; 0 if the chain lacks its body."""
        block = chain.block(header.hash)
        return 0 if block is None else len(block.transactions)

    def _pending_count(self, chain: ChainReads, parent: Header) -> int:
        """Count transactions for the next block; the parent's stay in the mempool until it is canonical."""
        count = len(self._mempool)
        return count if chain.is_canonical(parent) else count - self._transaction_count(chain, parent)

    def fired(self, _: str) -> None:
        """Poll: extend or end each running delay, and wake the engine after an end. The argument is always `TIMER`."""
        pool_changed, self._mempool_version = self._mempool.version != self._mempool_version, self._mempool.version
        for delay in self._delays.values():
            if not delay.until:
                continue
            # With a backlog at the gate (`unheard` holds the peers that have one), wait up to the hard deadline.
            # Otherwise wait up to the usual one if the mempool has changed, and stop now (0) if it has not.
            delay.until = delay.latest if self._links.unheard else delay.usual if pool_changed else 0
            if self._out.now >= delay.until:
                delay.until = 0
                self._notify_engine()
        if any(delay.until for delay in self._delays.values()):
            self._out.set_timer(OWNER, TIMER, POLL_INTERVAL)
        else:
            # Polling stops. A delay may have ended in `holds`, during a query that was not the engine's. The loop skips
            # such a delay, so wake the engine here, even if that repeats the call above.
            self._notify_engine()
