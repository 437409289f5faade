"""Reference model of the mempool: two lists, from which everything else is recomputed.

A randomised test, `run_pool_schedule`, applies the same operations to this model and to `chain/mempool.py`, and
compares them. The rules come from the real pool's documented limits (`MempoolLimits`).

- A *lane* is one sender's transactions by nonce, and its *tail* has the highest. Only tails are evicted.
- A *loose* transaction has no nonce, as on a ledger of coins. It is a lane by itself.
- A transaction is *pending* if no nonce is missing before it. If the chain expects nonce 3 and the lane has 3, 4 and 6,
  then 3 and 4 are pending, 5 is the *first missing* nonce, and the tail 6 waits behind that *gap*.
- *Rivals* exclude each other: they have the same sender and nonce, or share a conflict key, such as a spent coin.
- A *held* transaction depends on another in the pool, and waits outside the lanes until that one has left.
- `Sent` is a test transaction: `raw` has its bytes, and `reading` its decoded fields.
"""

from collections.abc import Callable, Iterable, Sequence
from typing import Any, NamedTuple, Protocol

from raclette.chain.mempool import MempoolLimits
from raclette.lab.hunt.ledgers.envelope import Order
from raclette.lab.hunt.ledgers.model import Sent, Standing, near
from raclette.primitives.randomness import Random
from raclette.primitives.units import SECOND


class PoolRules(Protocol):
    """The part of a ledger's `Model` that a pool depends on.

    All answers are for the block after the current head, so they change as the caller executes or undoes blocks.

    - `price` is what the transaction pays per gas, or None if that block cannot include it at any fee.
    - `base_fee` is the lowest price that the block includes.
    - `admit` returns the sender's funds and the transaction's maximum cost (a `Standing`), or None to refuse it.
    - `awaited` returns the raw, unconfirmed transaction on which `sent` depends, if any.
    """

    base_fee: int

    def next_nonce(self, account: bytes) -> int: ...

    def price(self, sent: Sent) -> int | None: ...

    def admit(self, sent: Sent) -> Standing | None: ...

    def awaited(self, sent: Sent) -> bytes | None: ...


class PoolEntry(NamedTuple):
    """A pooled transaction."""

    sent: Sent
    cost: int  # the most that it can take from the sender's funds
    place: int  # its serial number in the order of arrival, which identifies the entry
    since: int  # its arrival time (ns), from which its age counts

    @property
    def sender(self) -> bytes:
        return self.sent.reading.sender

    @property
    def nonce(self) -> int:
        """The position in its lane; 0 for a loose transaction."""
        return self.sent.reading.nonce or 0

    @property
    def is_loose(self) -> bool:
        """Whether the transaction has no nonce, and so a lane of its own."""
        return self.sent.reading.nonce is None


def size_of(transactions: Iterable[PoolEntry]) -> int:
    """Return the bytes of these transactions."""
    return sum(len(entry.sent.raw) for entry in transactions)


def _without(transactions: Iterable[PoolEntry], gone: Iterable[PoolEntry]) -> list[PoolEntry]:
    arrival_numbers = {entry.place for entry in gone}
    return [entry for entry in transactions if entry.place not in arrival_numbers]


def _lane_of(member: PoolEntry, transactions: Iterable[PoolEntry]) -> dict[int, PoolEntry]:
    """Return the lane of `member` among `transactions`, by nonce."""
    if member.is_loose:
        return {0: member}
    return {entry.nonce: entry for entry in transactions if entry.sender == member.sender}


class PoolModel:
    """The expected contents of a mempool. It reads the chain's state from `model`, and never changes that.

    `in_lanes` has the transactions in lanes, so not the `held` ones. `evicted` collects those that were removed to make
    room, until the caller clears it.
    """

    def __init__(self, limits: MempoolLimits, model: PoolRules) -> None:
        self._limits = limits
        self._ledger = model
        self.in_lanes: list[PoolEntry] = []
        self.held: list[PoolEntry] = []
        self.evicted: list[PoolEntry] = []
        self._arrivals = 0  # the last `PoolEntry.place` given out
        self._nonces_before: dict[bytes, int] = {}  # by sender; see `record_nonces`

    def __len__(self) -> int:
        return len(self.in_lanes) + len(self.held)

    def __contains__(self, raw: bytes | None) -> bool:
        """Return whether the transaction is in a lane or held. None (nothing `awaited`) is never in the pool."""
        return any(entry.sent.raw == raw for entry in (*self.in_lanes, *self.held))

    def first_missing_nonce(self, sender: bytes) -> int:
        """Return the sender's lowest nonce that is neither used on the chain nor in its lane."""
        pooled_nonces = {entry.nonce for entry in self.in_lanes if entry.sender == sender}
        nonce = self._ledger.next_nonce(sender)
        while nonce in pooled_nonces:
            nonce += 1
        return nonce

    def is_pending(self, entry: PoolEntry) -> bool:
        """Return whether no gap precedes the transaction."""
        return entry.is_loose or entry.nonce < self.first_missing_nonce(entry.sender)

    def _lowest_price(self, entry: PoolEntry) -> int:
        """Return the lowest price from this transaction down its lane to any gap: those must be mined first."""
        lane, nonce, lowest = _lane_of(entry, self.in_lanes), entry.nonce, self._price(entry)
        while nonce in lane:
            lowest = min(lowest, self._price(lane[nonce]))
            nonce -= 1
        return lowest

    def _price(self, entry: PoolEntry) -> int:
        """Return the price per gas in the next block, or -1 if that block cannot include the transaction."""
        price = self._ledger.price(entry.sent)
        return -1 if price is None else price

    # Adding

    def add(self, sent: Sent, now: int, *, relayed: bool = False) -> bool:
        """Try to add a transaction; return whether it was accepted.

        Unlike a client's transaction, one that a peer has `relayed` may pay less than the base fee, or be *futile*:
        sure to fail when executed.
        """
        limits = self._limits
        price = self._ledger.price(sent)
        standing = self._ledger.admit(sent)
        if sent.raw in self or len(sent.raw) > limits.transaction_bytes_max or standing is None:
            return False
        if price is None or price < max(limits.fee_min, 0 if relayed else self._ledger.base_fee):
            return False
        self._arrivals += 1
        new = PoolEntry(sent, standing.cost, self._arrivals, now)
        if self._ledger.awaited(sent) is not None:
            return self._hold(new)
        rivals = [entry for entry in self.in_lanes if _are_rivals(entry, new)]
        if standing.futile and not relayed:
            return False
        # A transaction may replace at most one rival, and must outbid it.
        if len(rivals) > 1 or not all(self._outbids(sent, price, entry) for entry in rivals):
            return False
        own = [entry for entry in _without(self.in_lanes, rivals) if entry.sender == new.sender]
        if not new.is_loose and not self._is_nonce_in_range(new):
            return False
        # Make room, first within the sender's limits and then within the pool's. `evicted` includes `displaced`, but
        # not the replaced rival.
        displaced = self._displaced_by(new, own, standing)
        evicted = None if displaced is None else self._evicted_by(new, rivals, displaced)
        if evicted is None:
            return False
        self.in_lanes = [*_without(self.in_lanes, (*rivals, *evicted)), new]
        self.evicted += evicted
        return True

    def _hold(self, new: PoolEntry) -> bool:
        """Hold a transaction if its dependency is pooled and there is room without eviction; return whether it was."""
        limits, held = self._limits, [*self.held, new]
        if self._ledger.awaited(new.sent) not in self or self._overflows([*self.in_lanes, *held]):
            return False
        if len(held) > limits.held_max or sum(entry.sender == new.sender for entry in held) > limits.held_sender_max:
            return False
        self.held = held
        return True

    def _outbids(self, sent: Sent, price: int, rival: PoolEntry) -> bool:
        """Return whether `price` exceeds the rival's, and it or both of the order's fees rise by `price_bump`.

        Against a rival below the base fee, paying that fee suffices.
        """
        if self._price(rival) < self._ledger.base_fee <= price:
            return True
        percent, new, old = 100 + self._limits.price_bump, sent.order, rival.sent.order
        raises_both = (
            isinstance(new, Order)
            and isinstance(old, Order)
            and all(
                fee >= max(before + 1, before * percent // 100)
                for fee, before in ((new.bid, old.bid), (new.cap, old.cap))
            )
        )
        return price > self._price(rival) and (raises_both or 100 * price >= self._price(rival) * percent)

    def _is_nonce_in_range(self, new: PoolEntry) -> bool:
        highest = self.first_missing_nonce(new.sender) + self._limits.gap_max
        return self._ledger.next_nonce(new.sender) <= new.nonce <= highest

    def _closes_gap(self, new: PoolEntry, later: PoolEntry) -> bool:
        """Return whether `new` has its sender's first missing nonce, for which `later` waits."""
        return not new.is_loose and self.first_missing_nonce(new.sender) == new.nonce < later.nonce

    def _displaced_by(self, new: PoolEntry, own: Sequence[PoolEntry], standing: Standing) -> list[PoolEntry] | None:
        """Return which of the sender's `own` transactions must go to keep its limits and funds; None to refuse `new`.

        The highest nonces go first, and only if `new` closes a gap before them.
        """
        staying, displaced = sorted(own, key=lambda entry: entry.nonce), []
        while (
            len(staying) >= self._limits.sender_count_max
            or size_of((*staying, new)) > self._limits.sender_bytes_max
            or (not new.is_loose and sum(entry.cost for entry in (*staying, new)) > standing.funds)
        ):
            if not staying or not self._closes_gap(new, staying[-1]):
                return None
            displaced.append(staying.pop())
        return displaced

    def _overflows(self, transactions: Sequence[PoolEntry]) -> bool:
        return len(transactions) > self._limits.count_max or size_of(transactions) > self._limits.bytes_max

    def _evicted_by(
        self, new: PoolEntry, rivals: Sequence[PoolEntry], displaced: Sequence[PoolEntry]
    ) -> list[PoolEntry] | None:
        """Return `displaced` plus the tails that must go to keep the whole pool's limits; None to refuse `new`.

        Tails are taken strictly worst first. If the worst is the rival or may not be evicted, no other is tried.
        """
        # `rest` are the candidates for eviction. They include the displaced transactions, which may be picked again.
        leaving, rest = list(displaced), self.in_lanes
        while self._overflows([*_without(self.in_lanes, (*rivals, *leaving)), *self.held, new]):
            tails = [entry for entry in rest if entry.nonce == max(_lane_of(entry, rest))]
            # Evict a tail behind a nonce gap first, then the cheapest, and then the newest.
            worst = min(
                tails, key=lambda entry: (self.is_pending(entry), self._lowest_price(entry), -entry.place), default=None
            )
            if worst is None or worst in rivals or not self._may_evict(worst, new):
                return None
            rest = _without(rest, [worst])
            if worst not in leaving:
                leaving.append(worst)
        return leaving

    def _may_evict(self, tail: PoolEntry, new: PoolEntry) -> bool:
        """Return whether `tail` may be evicted for `new`.

        The tail of the same lane goes only if `new` closes a gap. Another goes if it is not pending, or if `new` would
        be pending and pays more.
        """
        if tail.sender == new.sender and not tail.is_loose:
            return self._closes_gap(new, tail)
        would_be_pending = new.is_loose or new.nonce <= self.first_missing_nonce(new.sender)
        return not self.is_pending(tail) or (would_be_pending and self._lowest_price(tail) < self._price(new))

    # Removing

    def drop(self, is_gone: Callable[[PoolEntry], bool]) -> None:
        """Forget the transactions that `is_gone` selects."""
        self.in_lanes = [entry for entry in self.in_lanes if not is_gone(entry)]
        self.held = [entry for entry in self.held if not is_gone(entry)]

    def expire(self, now: int) -> None:
        """Drop transactions older than `age_max`."""
        self.drop(lambda entry: now - entry.since > self._limits.age_max)

    def record_nonces(self) -> None:
        """Record each sender's next nonce before a block, so that `follow` rechecks only the lanes that it advances."""
        self._nonces_before = {
            entry.sender: self._ledger.next_nonce(entry.sender) for entry in self.in_lanes if not entry.is_loose
        }

    def follow(self, included: Iterable[bytes], spent: Iterable[bytes]) -> None:
        """Drop a block's transactions and their rivals, and the transactions that the block has made stale.

        `included` has the block's raw transactions, and `spent` their conflict keys. Call `record_nonces` before the
        block is executed.
        """
        raws, keys = set(included), set(spent)
        self.drop(lambda entry: entry.sent.raw in raws)
        self.in_lanes = [
            entry
            for entry in self.in_lanes
            if keys.isdisjoint(entry.sent.reading.conflicts) and not self._is_stale(entry)
        ]
        self._release_held()

    def _is_stale(self, entry: PoolEntry) -> bool:
        """Return whether the block used up this nonce, or made it the next one while the ledger now refuses it."""
        if entry.is_loose or (next_nonce := self._ledger.next_nonce(entry.sender)) == self._nonces_before[entry.sender]:
            return False
        return entry.nonce < next_nonce or (entry.nonce == next_nonce and self._ledger.admit(entry.sent) is None)

    def _release_held(self) -> None:
        """Offer each held transaction again whose dependency has left the pool."""
        while ready := [entry for entry in self.held if self._ledger.awaited(entry.sent) not in self]:
            self.held = _without(self.held, ready)
            for entry in ready:
                self.add(entry.sent, entry.since)  # it keeps its age, and is lost if refused

    def revert(self, block: Sequence[Sent], now: int) -> None:
        """Take back the transactions of an undone block, under the laxer rules for relayed ones.

        If any is refused and the pool is below `count_max`, all that are not in the pool get a second try.
        """
        refused = [sent for sent in block if not self.add(sent, now, relayed=True)]
        self._release_held()
        if refused and len(self) < self._limits.count_max:
            for sent in [sent for sent in block if sent.raw not in self]:
                self.add(sent, now, relayed=True)

    def inclusion_order(self) -> list[bytes]:
        """Return the inclusion order: the best-paying executable transaction first, the older one on a tie."""
        rest = [entry for entry in self.in_lanes if self._price(entry) >= self._ledger.base_fee]
        rest.sort(key=lambda entry: (-self._price(entry), entry.place))
        next_nonces = {entry.sender: self._ledger.next_nonce(entry.sender) for entry in rest if not entry.is_loose}
        taken: list[bytes] = []
        while best := next(
            (entry for entry in rest if entry.is_loose or entry.nonce == next_nonces[entry.sender]), None
        ):
            rest.remove(best)
            taken.append(best.sent.raw)
            next_nonces[best.sender] = best.nonce + 1
        return taken


def _are_rivals(old: PoolEntry, new: PoolEntry) -> bool:
    if new.is_loose:
        return not set(old.sent.reading.conflicts).isdisjoint(new.sent.reading.conflicts)
    return (old.sender, old.nonce) == (new.sender, new.nonce)


def draw_limits(random: Random) -> dict[str, Any]:
    """Draw fields of `MempoolLimits` so small that a few transactions reach them. Repeated choices are likelier."""
    return {
        "count_max": random.between(1, 8),
        "sender_count_max": random.choice((1, 2, 3, 100)),
        "gap_max": random.below(3),
        "fee_min": random.choice((0, 0, 0, 1, 2)),
        "price_bump": random.choice((0, 10, 10, 100)),
        "age_max": near(random, SECOND, 12 * SECOND, 100 * SECOND),  # one of these, sometimes off by one
    }
