"""Relay policy for pooled transactions: a node gossips what a block can take, and withholds the rest until then.

Only a transaction in a block costs its sender a fee. One behind a missing nonce, below the base fee, or dependent on an
unconfirmed output can be replaced or evicted for free, so relaying it would let one peer keep all nodes busy.

When a transaction is relayed depends on its kind:

- *Executable* (it pays the base fee and waits for nothing): at once.
- *Queued* (behind a missing nonce): each nonce of its sender that becomes executable earns the relay of `ALLOWANCE`.
  With the nonces 0, 2, 4 and 6 pooled, 0 is executable and pays for 2 and 4. Without this, a client that spreads its
  nonces over several nodes would advance by only one nonce per gossip hop.
- *Dependent* (it spends an output of a pooled transaction): after its parents, and at most `DEPENDENTS_MAX` for each
  executable ancestor. So a client can send a chain of payments to several nodes.
- A *replacement* of a pooled transaction: by the same rules, but if the old one was itself a replacement in the
  current `REPLACEMENT_INTERVAL`, not before that interval ends.

Withheld transactions wait in *lanes*: one per sender, keyed by its address, or without nonces one per transaction,
keyed by its hash. `offer` fills the lanes, and `_release` drains each in nonce order until a transaction must wait.
A `sender` is an account; `origin` is the peer that delivered a transaction, or None for a local client.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence
from heapq import heapify, heappop, heappush

from raclette.chain.ledger import Transaction
from raclette.chain.mempool import Mempool
from raclette.chain.mempool_lanes import lane_key
from raclette.node.outbound import Outbound
from raclette.primitives.units import SECOND

# Gossips transactions, given their hashes and their origin.
type Publisher = Callable[[tuple[bytes, ...], bytes | None], None]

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
        # A heap of (nonce or 0, hash). It may have duplicates, and stale entries that have left the pool.
        self.waiting: list[tuple[int, bytes]] = []
        # The nonces below this have already earned allowance. None for a transaction without a nonce.
        self.next_nonce = next_nonce
        # How many queued transactions may still be relayed.
        self.allowance = 0
        # Whether the lane is new or has earned allowance since the last `sweep`. If so, it is kept even when empty.
        self.is_active = True


class TransactionRelay:
    """The pooled transactions that this node has not gossiped yet."""

    def __init__(self, mempool: Mempool, publish: Publisher, out: Outbound) -> None:
        self._mempool, self._publish, self._out = mempool, publish, out
        self._lanes: dict[bytes, _Lane] = {}
        # Hash -> (origin, whether it replaced no other). A lane's entry that is not listed here is stale.
        self._withheld: dict[bytes, tuple[bytes | None, bool]] = {}
        # The replacements of the current REPLACEMENT_INTERVAL -> whether each is withheld until the interval ends.
        self._replacements: dict[bytes, bool] = {}
        # Executable transaction -> how many of its descendants were gossiped.
        self._dependents: dict[bytes, int] = {}
        self._base_fee = mempool.base_fee  # as of the last head, so that `head_moved` can detect a fall

    def withholds(self, transaction_hash: bytes) -> bool:
        """Return whether a pooled transaction is not to be announced yet."""
        return transaction_hash in self._withheld

    def offer(self, admitted: Sequence[Transaction], replaced: Mapping[bytes, bytes], origin: bytes | None) -> int:
        """Gossip or withhold newly pooled transactions; `replaced` maps a new hash to the old one.

        Return how many transactions this call gossips, not counting replacements. Some may have been withheld earlier.
        """
        if replaced and not self._replacements:  # the first replacement starts an interval, which all senders share
            self._out.set_timer(OWNER, TIMER, REPLACEMENT_INTERVAL)
        for new, old in replaced.items():
            self._replacements[new] = old in self._replacements
            self._withheld.pop(old, None)
        lanes, is_executable = self._lanes, self._mempool.is_executable
        ready: list[bytes] = []
        touched: dict[bytes, None] = {}  # an ordered set of the keys of the lanes that get an entry
        for transaction in admitted:
            tx_hash = transaction.hash
            # Fast path. A sender with a lane cannot take it, since this transaction may release those waiting there.
            if transaction.sender not in lanes and tx_hash not in replaced and is_executable(tx_hash):
                ready.append(tx_hash)
                continue
            if tx_hash not in self._mempool:
                continue  # a later one of these has replaced or evicted it
            key = lane_key(transaction)
            if key not in lanes:
                # `executable_nonces` is the range of the sender's pooled nonces that a block could take now.
                lanes[key] = _Lane(None if transaction.nonce is None else self._mempool.executable_nonces(key).start)
            heappush(lanes[key].waiting, (transaction.nonce or 0, tx_hash))
            self._withheld[tx_hash] = origin, tx_hash not in replaced
            touched[key] = None
        if ready:
            self._publish(tuple(ready), origin)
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
        """Periodically forget what has left the pool, gossip what has become ready, and drop empty, inactive lanes."""
        self._withheld = {tx_hash: entry for tx_hash, entry in self._withheld.items() if tx_hash in self._mempool}
        self._dependents = {tx_hash: count for tx_hash, count in self._dependents.items() if tx_hash in self._mempool}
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
                _, tx_hash = lane.waiting[0]
                is_live = tx_hash in self._withheld and tx_hash in self._mempool
                if is_live and not self._approve_relay(lane, tx_hash):
                    break
                heappop(lane.waiting)
                origin, replaces_none = self._withheld.pop(tx_hash, (None, False))
                if is_live:
                    by_origin.setdefault(origin, []).append(tx_hash)
                    count += replaces_none
        for origin, items in by_origin.items():
            self._publish(tuple(items), origin)
        return count

    def _add_allowance(self, sender: bytes, lane: _Lane) -> None:
        """Add allowance for the sender's nonces that have become executable, up to the pool's largest nonce gap."""
        if lane.next_nonce is None:
            return
        # The sender's first nonce that is not executable.
        end = self._mempool.executable_nonces(sender, lane.next_nonce).stop
        if end > lane.next_nonce:
            lane.allowance = min(lane.allowance + ALLOWANCE * (end - lane.next_nonce), self._mempool.limits.gap_max)
            lane.next_nonce, lane.is_active = end, True

    def _approve_relay(self, lane: _Lane, tx_hash: bytes) -> bool:
        """Return whether the lane's first transaction may be gossiped. If so, any allowance it needs is now spent."""
        if self._replacements.get(tx_hash):
            return False
        if self._mempool.is_executable(tx_hash):
            return True
        if parents := self._mempool.dependencies(tx_hash):
            return self._approve_dependent(parents)
        if not lane.allowance or not self._mempool.pays_base_fee(tx_hash):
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
            # The left side counts the visited ancestors that are not roots. `held_sender_max`, the pool's limit on one
            # sender's dependent transactions, bounds them. DEPENDENTS_MAX does not: each block turns descendants into
            # new roots with a count of zero, so a chain over many senders could grow without limit.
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
