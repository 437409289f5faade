"""Relay policy for pooled transactions: a node gossips what a block can take, and withholds the rest until then.

Only a transaction in a block costs its sender a fee. One behind a missing nonce, below the base fee, or dependent on an
unconfirmed output can be replaced or evicted for free, so relaying it would let one peer keep all nodes busy.

- A sender earns the relay of `ALLOWANCE` queued transactions with each executable one. Otherwise a client that spreads
  its nonces over several nodes would advance by one nonce per hop; this way its window doubles with each hop.
- An executable transaction also earns the relay of `DEPENDENTS_MAX` that descend from it, so that a client can send
  a chain of payments to several nodes. The relayed part of a chain is at most as long as one sender's may be.
- A replacement is relayed at once, but the replacement of a recent replacement waits for a timer.

An *executable* transaction pays the base fee and waits for no missing nonce or unconfirmed output; a *queued* one is
behind a missing nonce. A *replacement* takes the place of a pooled transaction. A *lane* holds one sender's
transactions, keyed by the sender; on a ledger without nonces, each transaction has its own, keyed by its hash. `item`
is always a transaction's hash.
"""

from collections.abc import Iterable, Mapping, Sequence
from heapq import heapify, heappop, heappush

from raclette.chain.ledger import Transaction
from raclette.chain.mempool import Mempool
from raclette.chain.mempool_lanes import lane_key
from raclette.gossip.events import Topic
from raclette.node.outbound import Outbound
from raclette.node.peers.gossip_handler import GossipHandler
from raclette.primitives.units import SECOND

# The node routes this timer to the transaction handler, which then calls `end_interval`.
OWNER, TIMER = "transactions", "replacements"
# Queued transactions of a sender that are relayed for each executable one.
ALLOWANCE = 2
# The most relayed descendants of one executable transaction. A chain then has 25, Bitcoin Core's default limit.
DEPENDENTS_MAX = 24
# At most two versions of a transaction are relayed within this time.
REPLACEMENT_INTERVAL = 1 * SECOND


class _Lane:
    """One lane's withheld transactions, and its allowance for relaying queued ones."""

    __slots__ = ("allowance", "is_active", "next_nonce", "waiting")

    def __init__(self, next_nonce: int | None) -> None:
        # A heap of (nonce, hash). It may have stale entries, which have left the pool.
        self.waiting: list[tuple[int, bytes]] = []
        # The nonces below this have already earned allowance. None for a transaction without a nonce.
        self.next_nonce = next_nonce
        # How many queued transactions may still be relayed.
        self.allowance = 0
        # Whether the lane is new or has earned allowance since the last `sweep`.
        self.is_active = True


class TransactionRelay:
    """The pooled transactions that this node has not gossiped yet."""

    def __init__(self, mempool: Mempool, gossip: GossipHandler, out: Outbound) -> None:
        self._mempool, self._gossip, self._out = mempool, gossip, out
        self._lanes: dict[bytes, _Lane] = {}
        # Hash -> the peer that sent it (None: a client), and whether it replaced no other.
        self._withheld: dict[bytes, tuple[bytes | None, bool]] = {}
        # The replacements of the current REPLACEMENT_INTERVAL -> whether each is withheld until the interval ends.
        self._replacements: dict[bytes, bool] = {}
        # Executable transaction -> how many of its descendants were gossiped.
        self._dependents: dict[bytes, int] = {}
        self._base_fee = mempool.base_fee

    def withholds(self, transaction_hash: bytes) -> bool:
        """Return whether a pooled transaction is not to be announced yet."""
        return transaction_hash in self._withheld

    def offer(self, admitted: Sequence[Transaction], replaced: Mapping[bytes, bytes], origin: bytes | None) -> int:
        """Gossip or withhold newly pooled transactions; `replaced` maps a new hash to the old one.

        Return how many transactions were gossiped that replace no other, including earlier ones that these release.
        """
        if replaced and not self._replacements:
            self._out.set_timer(OWNER, TIMER, REPLACEMENT_INTERVAL)
        for new, old in replaced.items():
            self._replacements[new] = old in self._replacements
            self._withheld.pop(old, None)
        lanes, is_executable = self._lanes, self._mempool.is_executable
        ready: list[bytes] = []
        touched: dict[bytes, None] = {}
        for transaction in admitted:
            item = transaction.hash
            # Fast path: an executable transaction that replaces none, from a sender that has no lane here.
            if transaction.sender not in lanes and item not in replaced and is_executable(item):
                ready.append(item)
                continue
            if item not in self._mempool:
                continue  # a later one of these has replaced or evicted it
            key = lane_key(transaction)
            if key not in lanes:
                # `executable_nonces` is the range of the sender's pooled nonces that a block could take now.
                lanes[key] = _Lane(None if transaction.nonce is None else self._mempool.executable_nonces(key).start)
            heappush(lanes[key].waiting, (transaction.nonce or 0, item))
            self._withheld[item] = origin, item not in replaced
            touched[key] = None
        if ready:
            self._gossip.publish(Topic.TRANSACTIONS, tuple(ready), origin)
        return len(ready) + (self._release(touched) if touched else 0)

    def head_moved(self, returned: Sequence[Transaction], included: Sequence[Transaction]) -> None:
        """Gossip what a new head has made executable. `returned` left the chain, and `included` entered it."""
        old_fee, self._base_fee = self._base_fee, self._mempool.base_fee
        if self._withheld:
            fee_fell = self._base_fee < old_fee
            # A lower base fee can release any lane. Otherwise only the lanes without nonces can change, and those whose
            # nonces these blocks have used.
            senders = self._lanes if fee_fell else set(self._mempool.nonce_owners((*returned, *included)))
            self._release([key for key, lane in self._lanes.items() if lane.next_nonce is None or key in senders])

    def end_interval(self) -> None:
        """Gossip the replacements that waited for the end of the interval."""
        self._replacements.clear()
        self._release(self._lanes)

    def sweep(self) -> None:
        """Forget transactions that have left the pool, and the allowance of idle senders."""
        self._withheld = {item: entry for item, entry in self._withheld.items() if item in self._mempool}
        self._dependents = {item: count for item, count in self._dependents.items() if item in self._mempool}
        self._release(self._lanes)
        for lane in self._lanes.values():
            lane.waiting = [entry for entry in dict.fromkeys(lane.waiting) if entry[1] in self._withheld]
            heapify(lane.waiting)
        self._lanes = {key: lane for key, lane in self._lanes.items() if lane.waiting or lane.is_active}
        for lane in self._lanes.values():
            lane.is_active = False

    def _release(self, keys: Iterable[bytes]) -> int:
        """Gossip what these lanes need not withhold any longer; return how many of them replace no other."""
        by_origin: dict[bytes | None, list[bytes]] = {}
        count = 0
        for key in keys:
            lane = self._lanes[key]
            self._add_allowance(key, lane)
            while lane.waiting:
                _, item = lane.waiting[0]
                is_pooled = item in self._withheld and item in self._mempool
                if is_pooled and not self._approve_relay(lane, item):
                    break
                heappop(lane.waiting)
                origin, replaces_none = self._withheld.pop(item, (None, False))
                if is_pooled:
                    by_origin.setdefault(origin, []).append(item)
                    count += replaces_none
        for origin, items in by_origin.items():
            self._gossip.publish(Topic.TRANSACTIONS, tuple(items), origin)
        return count

    def _add_allowance(self, sender: bytes, lane: _Lane) -> None:
        """Add allowance for the sender's nonces that have become executable, up to the pool's largest nonce gap."""
        if lane.next_nonce is None:
            return
        end = self._mempool.executable_nonces(sender, lane.next_nonce).stop
        if end > lane.next_nonce:
            lane.allowance = min(lane.allowance + ALLOWANCE * (end - lane.next_nonce), self._mempool.limits.gap_max)
            lane.next_nonce, lane.is_active = end, True

    def _approve_relay(self, lane: _Lane, item: bytes) -> bool:
        """Return whether the lane's first withheld transaction is gossiped now; a queued one uses up allowance."""
        if self._replacements.get(item):
            return False
        if self._mempool.is_executable(item):
            return True
        if parents := self._mempool.dependencies(item):
            return self._approve_dependent(parents)
        if not lane.allowance or not self._mempool.pays_base_fee(item):
            return False
        lane.allowance -= 1
        return True

    def _approve_dependent(self, parents: tuple[bytes, ...]) -> bool:
        """Return whether a transaction that depends on `parents` is gossiped now; if so, count it for its ancestors."""
        if any(parent in self._withheld for parent in parents):
            return False
        # Find the roots: the pooled ancestors that depend on nothing. Each must be executable and below its limit.
        ancestors = dict.fromkeys(parents)
        unvisited, roots = list(ancestors), list[bytes]()
        while unvisited:
            # Visit at most `held_sender_max` ancestors besides roots, the pool's limit on one sender's dependent
            # transactions. DEPENDENTS_MAX does not bound this walk: each block turns descendants into new roots with a
            # count of zero, so a chain over many senders could grow without limit.
            if len(ancestors) - len(unvisited) - len(roots) >= self._mempool.limits.held_sender_max:
                return False
            ancestor = unvisited.pop()
            if not (earlier := self._mempool.dependencies(ancestor)):
                roots.append(ancestor)
            unvisited += [parent for parent in earlier if parent not in ancestors]
            ancestors |= dict.fromkeys(earlier)
        if not all(
            self._mempool.is_executable(root) and self._dependents.get(root, 0) < DEPENDENTS_MAX for root in roots
        ):
            return False
        for root in roots:
            self._dependents[root] = self._dependents.get(root, 0) + 1
        return True
