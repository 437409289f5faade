"""Repair of the thin relay: a validator tells the leaders of the transactions that they seem to lack.

A node relays no transaction to a peer that its origin serves (REP-10). If the origin lies, or a frame is lost, the
leader may lack it. Other validators need no repair, since they fetch what they lack with the block.

A pooled transaction is *overdue* once it has waited for the *delay*, or blocks have passed it over. Under overload all
are, so a node names only a few at a time, and the others only to a leader that has requested one of those (REP-21).
REP-n are rules of spec/repetition.md. Times are in nanoseconds.
"""

from collections import OrderedDict, deque
from collections.abc import Callable, Collection
from typing import NamedTuple

from raclette.chain.mempool import Mempool
from raclette.gossip.events import Topic
from raclette.node.consensus.thin_relay import ThinRelay
from raclette.node.outbound import Outbound
from raclette.node.peers.gossip_handler import GossipHandler
from raclette.primitives.units import MILLISECOND

OWNER, TIMER = "overdue", "look"
# The delay is this long, or a quarter of a leader's timeout if that is less. Normally a proposal comes sooner.
DELAY_MAX, DELAY_MIN = 500 * MILLISECOND, 20 * MILLISECOND
# The delay where no leader can be given up for a transaction. Such engines take longer to order one, and
# several heads may pass meanwhile.
DELAY_WITHOUT_LEADERS = 700 * MILLISECOND
# The transactions that one look names to a leader that has requested none.
SAMPLE = 8
# The most that are pushed to one that has.
PUSHED_MAX = 64
# A sample for more peers than these is only announced, since few of them are about to lead.
NAMED_MAX = 2
# After so many new heads, a quarter of the delay suffices.
HEADS = 3


class _Batch(NamedTuple):
    """Transactions, with the time and the count of new heads at which they were gossiped."""

    ids: tuple[bytes, ...]
    time: int
    heads: int


class OverdueTransactions:
    """The transactions that this node has gossiped, until they leave its mempool.

    `proposed()` returns the hashes of the transactions in the latest accepted proposals.
    """

    def __init__(
        self,
        mempool: Mempool,
        gossip: GossipHandler,
        relay: ThinRelay,
        out: Outbound,
        proposed: Callable[[], Collection[bytes]],
    ) -> None:
        self._mempool, self._gossip, self._relay, self._out, self._proposed = mempool, gossip, relay, out, proposed
        self._delay = DELAY_MAX
        self._recent: deque[_Batch] = deque()
        self._heads = 0  # since the start
        # In the order of their turns for a sample, each with the number of the look that found it overdue.
        self._overdue: OrderedDict[bytes, int] = OrderedDict()
        self._looks = 0  # that have found any
        self._told: dict[bytes, int] = {}  # leader -> the value of `_looks` when it was last told of all
        self._waiting_since = 0  # the time of the last new head, or of the first transaction after it
        self._look_at: int | None = None

    def __len__(self) -> int:
        return len(self._overdue) + sum(len(batch.ids) for batch in self._recent)

    @property
    def _interval(self) -> int:
        return min(self._delay, DELAY_MAX) // 2

    def set_leader_timeout(self, timeout: int | None) -> None:
        """Fit the delay to the time after which the engine gives up a leader; 0 if unknown, None if it never does."""
        if timeout is None:
            self._delay = DELAY_WITHOUT_LEADERS
        else:
            self._delay = max(DELAY_MIN, min(DELAY_MAX, timeout // 4)) if timeout else DELAY_MAX

    def publish(self, ids: tuple[bytes, ...], origin: bytes | None) -> None:
        """Gossip transactions from the peer `origin`, or from a client, to the peers that need this node's copy."""
        audience = None if origin is None else self._relay.of_transactions(origin)
        self._gossip.publish(Topic.TRANSACTIONS, ids, origin, audience)
        if self._relay.repairs:
            self._recent.append(_Batch(ids, self._out.now, self._heads))
            self.watch()

    def watch(self) -> None:
        """Look after the delay. Call whenever the engine is told of pending work, for which it may give up a leader."""
        if self._relay.repairs:
            if self._look_at is None:
                self._waiting_since = self._out.now
            self._look_within(self._delay)

    def requested(self, peer: bytes, ids: Collection[bytes]) -> None:
        """Tell a leader that requests an overdue transaction of all the others, of each only once."""
        told = self._told.get(peer, 0)
        if told == self._looks or self._overdue.keys().isdisjoint(ids) or peer not in self._relay.leaders():
            return
        self._told[peer], skipped = self._looks, {*self._proposed(), *ids}
        untold = (one for one, look in self._overdue.items() if look > told and one not in skipped)
        self._tell((peer,), list(filter(self._mempool.is_executable, untold)), PUSHED_MAX)

    def head_moved(self) -> None:
        """Look again soon, since the engine now starts its timeout anew."""
        self._waiting_since, self._heads = self._out.now, self._heads + 1
        if self._look_at is not None:
            self._look_within(self._interval)

    def _look_within(self, delay: int) -> None:
        if self._look_at is None or self._out.now + delay < self._look_at:
            self._look_at = self._out.now + delay
            self._out.set_timer(OWNER, TIMER, delay)

    def fired(self, _timer: str) -> None:
        """Tell the leaders of overdue transactions."""
        self._look_at, still = None, self._out.now - self._waiting_since
        self._collect()
        best = [one.hash for one in self._mempool.best(1) if self._mempool.is_executable(one.hash)]
        if best and self._relay.repairs:
            sample = self._take_sample()
            if sample or still >= self._delay:
                self._tell_leaders(sample, best, still)
        if best or self._recent:
            self._look_within(max(self._interval, still // 4))  # while no block comes, the engine's timeouts grow too

    def _tell_leaders(self, sample: list[bytes], best: list[bytes], still: int) -> None:
        leaders, proposed = self._relay.leaders(), self._proposed()
        if unproposed := [one for one in sample if one not in proposed]:
            # The last is only announced, so that a leader that lacks it shows this by a request.
            self._tell(leaders, unproposed, pushed_max=len(unproposed) - 1 if len(leaders) <= NAMED_MAX else 0)
        # REP-22: a liar can announce a transaction and withhold it, or list it in a proposal that fails.
        if still >= (2 * self._delay if best[0] in proposed else self._delay):
            self._gossip.push(leaders, Topic.TRANSACTIONS, best)

    def _collect(self) -> None:
        """Add the transactions that have become overdue."""
        if len(self._overdue) > 2 * len(self._mempool):
            self._overdue = OrderedDict(item for item in self._overdue.items() if item[0] in self._mempool)
        newly_overdue: list[bytes] = []
        while self._recent and self._is_overdue(self._recent[0]):
            newly_overdue += filter(self._mempool.__contains__, self._recent.popleft().ids)
        if not self._overdue:
            self._told.clear()
        if newly_overdue:
            self._looks += 1
            self._overdue.update(dict.fromkeys(newly_overdue, self._looks))

    def _is_overdue(self, batch: _Batch) -> bool:
        # A tenth is waived, so that the look for a burst's first transaction covers all of it.
        is_passed_over = self._heads >= batch.heads + HEADS and self._delay <= DELAY_MAX
        return batch.time + (self._delay // 4 if is_passed_over else self._delay * 9 // 10) <= self._out.now

    def _take_sample(self) -> list[bytes]:
        """Return the overdue transactions whose turn it is and that a block can take; forget those that have left."""
        sample: list[bytes] = []
        for _ in range(len(self._overdue)):
            transaction_hash, look = self._overdue.popitem(last=False)
            if transaction_hash in self._mempool:
                self._overdue[transaction_hash] = look
            if self._mempool.is_executable(transaction_hash):
                sample.append(transaction_hash)
                if len(sample) == SAMPLE:
                    break
        return sample

    def _tell(self, peers: tuple[bytes, ...], ids: list[bytes], pushed_max: int) -> None:
        """Push the first transactions, which saves the wait for a request, unless the links have no room for copies."""
        pushed = 0 if self._gossip.is_congested() else pushed_max
        self._gossip.push(peers, Topic.TRANSACTIONS, ids[:pushed])
        self._gossip.announce(peers, Topic.TRANSACTIONS, ids[pushed:])
