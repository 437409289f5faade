"""Repair of the thin relay: a validator tells the leaders of the transactions that they seem to lack.

A node relays no transaction to a peer that its origin serves (REP-10). If the origin lies, or a frame is lost, the
leader may lack it. Other validators need no repair, since they fetch what they lack with the block.

A pooled transaction is *overdue* once it has waited for the *delay*. Under overload all are, so a node names only a few
at a time, and the others only to a leader that has requested one of those (REP-21). REP-n are rules of
spec/repetition.md. Times are in nanoseconds.
"""

from collections import OrderedDict, deque
from collections.abc import Callable, Collection, Container

from raclette.chain.mempool import Mempool
from raclette.gossip.events import Topic
from raclette.node.consensus.thin_relay import ThinRelay
from raclette.node.outbound import Outbound
from raclette.node.peers.gossip_handler import GossipHandler
from raclette.primitives.units import MILLISECOND

OWNER, TIMER = "overdue", "look"
# The delay is this long, or a quarter of a leader's timeout if that is less. Normally a proposal comes sooner.
DELAY_MAX, DELAY_MIN = 500 * MILLISECOND, 20 * MILLISECOND
# The transactions that one look names to a leader that has requested none.
SAMPLE = 8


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
        proposed: Callable[[], Container[bytes]],
    ) -> None:
        self._mempool, self._gossip, self._relay, self._out, self._proposed = mempool, gossip, relay, out, proposed
        self._delay = DELAY_MAX
        self._recent: deque[tuple[int, tuple[bytes, ...]]] = deque()  # with the time at which they were gossiped
        # In the order of their turns for a sample. Each has the leader that was last told of all, if any.
        self._overdue: OrderedDict[bytes, bytes | None] = OrderedDict()
        self._requesters: set[bytes] = set()  # the peers that have requested an overdue one since the last look
        self._waiting_since = 0  # the time of the last new head, or of the first transaction after it
        self._look_at: int | None = None

    def __len__(self) -> int:
        return len(self._overdue) + sum(len(ids) for _, ids in self._recent)

    def set_leader_timeout(self, timeout: int) -> None:
        """Fit the delay to the time after which the engine gives up a leader; 0 if it never does."""
        self._delay = max(DELAY_MIN, min(DELAY_MAX, timeout // 4)) if timeout else DELAY_MAX

    def publish(self, ids: tuple[bytes, ...], origin: bytes | None) -> None:
        """Gossip transactions from the peer `origin`, or from a client, to the peers that need this node's copy."""
        audience = None if origin is None else self._relay.of_transactions(origin)
        self._gossip.publish(Topic.TRANSACTIONS, ids, origin, audience)
        if self._relay.repairs:
            if self._look_at is None:
                self._waiting_since = self._out.now
            self._recent.append((self._out.now, ids))
            self._look_within(self._delay)

    def requested(self, peer: bytes, ids: Collection[bytes]) -> None:
        """Note a peer's request for transactions."""
        if not self._overdue.keys().isdisjoint(ids):
            self._requesters.add(peer)
            self._look_within(self._delay // 10)

    def head_moved(self) -> None:
        """Look again soon, since the engine now starts its timeout anew."""
        self._waiting_since = self._out.now
        if self._look_at is not None:
            self._look_within(self._delay)

    def _look_within(self, delay: int) -> None:
        if self._look_at is None or self._out.now + delay < self._look_at:
            self._look_at = self._out.now + delay
            self._out.set_timer(OWNER, TIMER, delay)

    def fired(self, _timer: str) -> None:
        """Tell the leaders of overdue transactions."""
        self._look_at, still = None, self._out.now - self._waiting_since
        self._collect()
        requesters, self._requesters = self._requesters, set()
        if sample := self._take_sample():
            leaders, proposed = self._relay.leaders(), self._proposed()
            if unproposed := [one for one in sample if one not in proposed]:
                self._gossip.announce(leaders, Topic.TRANSACTIONS, unproposed)
            for leader in filter(requesters.__contains__, leaders):
                self._announce_all(leader, proposed)
            # REP-22: a liar can announce a transaction and withhold it, or list it in a proposal that fails.
            if still >= (self._delay if unproposed else 2 * self._delay):
                self._gossip.push(leaders, Topic.TRANSACTIONS, [best.hash for best in self._mempool.best(1)])
        if self._overdue or self._recent:
            self._look_within(max(self._delay // 2, still // 4))  # while no block comes, the engine's timeouts grow too

    def _collect(self) -> None:
        """Add the transactions that have become overdue."""
        is_executable = self._mempool.is_executable
        if len(self._overdue) > 2 * len(self._mempool):
            self._overdue = OrderedDict(item for item in self._overdue.items() if is_executable(item[0]))
        while self._recent and self._recent[0][0] + self._delay * 9 // 10 <= self._out.now:  # a burst is due as a whole
            self._overdue.update(dict.fromkeys(filter(is_executable, self._recent.popleft()[1])))

    def _take_sample(self) -> list[bytes]:
        """Return the overdue transactions whose turn it is, and forget those before them that no block can take."""
        sample: list[bytes] = []
        for _ in range(len(self._overdue)):
            transaction_hash, told = self._overdue.popitem(last=False)
            if self._mempool.is_executable(transaction_hash):
                self._overdue[transaction_hash] = told
                sample.append(transaction_hash)
                if len(sample) == SAMPLE:
                    break
        return sample

    def _announce_all(self, leader: bytes, proposed: Container[bytes]) -> None:
        untold = [one for one, told in self._overdue.items() if told != leader and one not in proposed]
        self._overdue.update(dict.fromkeys(untold, leader))
        self._gossip.announce((leader,), Topic.TRANSACTIONS, list(filter(self._mempool.is_executable, untold)))
