"""The mempool: a bounded set of unconfirmed transactions, from which blocks take the best-paying ones.

A sender's transactions must execute in nonce order, so each sender has a *lane*, and the lanes compete by fee. Suppose
that an account's next nonce is 5 (`lane.next`), and that its lane has the nonces 5, 6 and 9:

- 5 and 6 are *pending*: no nonce is missing before them. They are *executable* if they also pay the base fee.
- 9 is *queued* behind the gap that begins at 7 (`lane.end`).
- 5 is the lane's *head*, which a block takes first. 9 is its *tail*, which a full pool evicts first.
- A better-paying 6 *replaces* the pooled 6. If the sender is at its limit, a new 7 *displaces* 9, which would otherwise
  keep out the very transaction that it waits for.

A *loose* transaction has no nonce, as on a UTXO chain, and gets a lane of its own. Its `conflicts` name what it spends.
If it depends on other pooled transactions, it is *held* outside the lanes until those have left (`mempool_held`).

This module decides what enters (`add`) and leaves (`follow`, `expire`); `mempool_lanes` and `mempool_order` do the
bookkeeping, in O(log n) per transaction. Validity is up to the *ledger*, the chain's application. Its `admit` returns a
`Standing`: the sender's next nonce and funds, and the most that the transaction can cost.

Error messages follow geth's `core/txpool/errors.go`, since wallets and libraries match on them.
"""

from collections.abc import Callable, Container, Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from itertools import chain, takewhile

from raclette.chain.header import Header
from raclette.chain.ledger import (
    Adaptive,
    BlockContext,
    Early,
    Ledger,
    Standing,
    StateReader,
    Transaction,
    optional_members,
)
from raclette.chain.mempool_held import DependentTransactions
from raclette.chain.mempool_lanes import SHORT_ID_BYTES, Lanes, lane_key
from raclette.chain.mempool_order import Entry, Lane, is_pending
from raclette.chain.next_block_fees import has_free_gas, next_context
from raclette.chain.sampling import best_of_sample
from raclette.chain.transaction import EthereumTransaction
from raclette.primitives.errors import Misuse, Refused
from raclette.primitives.randomness import Random
from raclette.primitives.units import HOUR, KIBIBYTE, MEBIBYTE, Nanoseconds

# The ledger's `check_after` replays a sender's earlier transactions before it judges a new one. The check is skipped if
# there are more than this many, so that it takes only milliseconds.
TRIED_MAX = 64
# `has_room` counts the pool as full from this fraction of its limits on.
FULL_RATIO = 0.9
# Fee of a transaction that the next block cannot contain at any price: below every base fee.
BARRED = -1
# A ledger's optional hook `check_after(transaction, its pooled predecessors, state)`. Raises Refused.
type CheckAfter = Callable[[Transaction, Sequence[Transaction], StateReader], None]


@dataclass(frozen=True, slots=True)
class MempoolLimits:
    """Bounds of the pool, and how blocks are chosen from it."""

    # The capacity in transactions: four seconds' worth on the fastest network we measured, and about 20 MB of memory.
    count_max: int = 10_000
    # The capacity in bytes of raw transactions.
    bytes_max: int = 32 * MEBIBYTE
    # One sender's share. Enough for a payroll, small enough that filling the pool takes several funded accounts.
    sender_count_max: int = 2_500
    sender_bytes_max: int = 4 * MEBIBYTE
    # Largest transaction (geth's txMaxSize is 128 KiB).
    transaction_bytes_max: int = 128 * KIBIBYTE
    # How far beyond the sender's first missing nonce a transaction may lie. Gaps arise because gossip reorders.
    gap_max: int = 1_024
    # Most transactions that wait for a dependency (ledgers without nonces), in total and per sender.
    held_max: int = 1_024
    held_sender_max: int = 64
    # The least fee that this pool accepts, even for a relayed transaction and whatever the base fee is.
    fee_min: int = 0
    # Percent by which a replacement must pay more (geth's PriceBump). Otherwise a sender could make the network relay
    # endless replacements at no cost.
    price_bump: int = 10
    # Nanoseconds after which a transaction is forgotten (geth's Lifetime is three hours).
    age_max: Nanoseconds = 3 * HOUR
    # If `sample` is not 0: a block takes the `keep` best of `sample` randomly drawn transactions.
    sample: int = 0
    keep: int = 0


def _gives_way(tail: Entry, transaction: Transaction, fee: int, is_queued: bool) -> bool:
    """Return whether a full pool may evict `tail` for the new `transaction`, which pays `fee`.

    The sender's own tail leaves only if it is queued and the new transaction has the lane's first missing nonce.
    Another sender's tail leaves if it is queued, or if it or a predecessor pays less (`floor`). But a new transaction
    that `is_queued` evicts no pending one, since it may never pay the fee that it offers.
    """
    if tail.lane.key == lane_key(transaction):
        return transaction.nonce == tail.lane.end and not is_pending(tail)
    return not is_pending(tail) or (tail.floor < fee and not is_queued)


class Mempool:
    """The pool of one node.

    A `state` argument is the state after the chain's head. A `now` argument is in nanoseconds, and serves to measure
    how long transactions wait; the ledger's rules read `clock` instead. An `Entry` is a transaction in a lane. Its
    `fee` is the price per gas in the next block, or BARRED, and so may differ from the fixed `transaction.fee`.
    """

    def __init__(
        self,
        ledger: Ledger,
        limits: MempoolLimits | None = None,
        random: Random | None = None,
        clock: Callable[[], int] | None = None,
    ) -> None:
        """Create an empty pool. `random` is required if `limits.sample` is set; `clock` gives seconds since 1970."""
        self.limits = limits or MempoolLimits()
        if self.limits.sample and random is None:
            raise Misuse("sampling blocks needs a seeded Random")
        self._ledger = ledger
        # The ledger's optional hooks; each may be None. The checks raise Refused: `check_after` judges a transaction
        # after its pooled predecessors, `check_at` by the clock, and `check_submission` only for local clients.
        optional = optional_members(ledger)
        self._check_after = optional.check_after
        # Returns the accounts other than the sender whose nonces a transaction increments.
        self._other_nonce_owners = optional.counts_up
        self._check_at = optional.check_at
        self._check_submission = optional.check_submission
        self._clock = clock
        # The ledger again, if its base fee or gas limit can change from block to block.
        self._adaptive = ledger if isinstance(ledger, Adaptive) else None
        # `expect` sets the next block's context, its parent's timestamp (s) and its base fee. They stay None and 0 for
        # a ledger that is not adaptive, which enforces its constant fee itself.
        self._next_block: BlockContext | None = None
        self._parent_time = 0
        self._base_fee = 0
        self._random = random
        self._held = DependentTransactions(self.limits.held_max, self.limits.held_sender_max)
        # All transactions that are not held. If gas is free, senders take turns instead of ranking by fee.
        self._waiting = Lanes(takes_turns=has_free_gas(ledger))
        # Aliases of parts of `_waiting`, which alone inserts and removes entries.
        self._entries = self._waiting.entries  # by short id (a prefix of the hash), in order of arrival
        self._lanes = self._waiting.by_key  # by sender, or by the hash of a loose transaction
        self._ranking = self._waiting.ranking  # orders heads for inclusion, and tails for eviction
        # The three counts are totals for `stats`. The hashes accumulate until `take_evicted`.
        self._evicted = 0
        self._evicted_hashes: list[bytes] = []
        self._expired = 0
        self._replaced = 0

    # Queries

    def __len__(self) -> int:
        return len(self._entries) + len(self._held)

    def __contains__(self, transaction_hash: bytes) -> bool:
        return self._entry(transaction_hash) is not None or transaction_hash in self._held

    def _entry(self, transaction_hash: bytes) -> Entry | None:
        entry = self._entries.get(transaction_hash[:SHORT_ID_BYTES])
        return None if entry is None or entry.transaction.hash != transaction_hash else entry

    @property
    def version(self) -> int:
        """A counter that changes whenever the lanes change."""
        return self._ranking.version

    @property
    def base_fee(self) -> int:
        """The least price per gas of the next block; 0 if the ledger has no base fee."""
        return self._base_fee

    def is_executable(self, transaction_hash: bytes) -> bool:
        """Return whether a transaction is pending, and it and its lane's first one pay the base fee."""
        entry = self._entry(transaction_hash)
        if entry is None or entry.fee < self._base_fee or not is_pending(entry):
            return False
        return entry.lane.entries[entry.lane.next].fee >= self._base_fee

    def pays_base_fee(self, transaction_hash: bytes) -> bool:
        """Return whether a pending or queued transaction pays the base fee."""
        entry = self._entry(transaction_hash)
        return entry is not None and entry.fee >= self._base_fee

    def executable_nonces(self, sender: bytes, start: int = 0) -> range:
        """Return the sender's pending nonces from `start` on, up to the first one that does not pay the base fee."""
        lane = self._lanes.get(sender)
        if lane is None:
            return range(start, start)
        start = end = max(start, lane.next)
        while end < lane.end and lane.entries[end].fee >= self._base_fee:
            end += 1
        return range(start, end)

    def dependencies(self, transaction_hash: bytes) -> tuple[bytes, ...]:
        """Return the pooled transactions for which a held one waits; () for any other."""
        waiter = self._held.waiters.get(transaction_hash)
        return () if waiter is None else waiter.needs

    def nonce_owners(self, transactions: Iterable[Transaction]) -> Iterator[bytes]:
        """Yield the accounts whose nonces these transactions use."""
        for transaction in transactions:
            yield transaction.sender
            if self._other_nonce_owners is not None:
                yield from self._other_nonce_owners(transaction)

    def has_room(self) -> bool:
        """Return whether the pool is filled to less than `FULL_RATIO`, or less than that fraction of it is pending."""
        # Queued transactions count as room, since a new one can evict those of other senders at any fee.
        if self._waiting.pending < FULL_RATIO * len(self._entries):
            return True
        limits = self.limits
        return len(self) < FULL_RATIO * limits.count_max and self._waiting.bytes < FULL_RATIO * limits.bytes_max

    def take_evicted(self) -> list[bytes]:
        """Return the hashes of the transactions that were evicted since the last call."""
        evicted, self._evicted_hashes = self._evicted_hashes, []
        return evicted

    def waiting_since(self, is_due: Callable[[int], bool]) -> list[bytes]:
        """Return the hashes of the lanes' transactions whose arrival time (ns) satisfies `is_due`, in pool order."""
        return [entry.transaction.hash for entry in self._entries.values() if is_due(entry.since)]

    def oldest(self) -> int | None:
        """Return the time of arrival of the first transaction that is not held; None without one."""
        return next((entry.since for entry in self._entries.values()), None)

    def hashes(self) -> Iterator[bytes]:
        """Yield the hashes of all transactions in order of arrival, held ones last."""
        yield from [entry.transaction.hash for entry in self._entries.values()]
        yield from self._held

    def get(self, transaction_hash: bytes) -> Transaction | None:
        """Return the transaction with this hash, or None."""
        entry = self._entry(transaction_hash)
        return self._held.get(transaction_hash) if entry is None else entry.transaction

    def in_order(self, hashes: Iterable[bytes]) -> list[bytes]:
        """Sort the hashes by their transactions' arrival, leaving out unknown and held transactions."""
        entries = sorted(filter(None, map(self._entry, hashes)), key=lambda entry: entry.arrival)
        return [entry.transaction.hash for entry in entries]

    def raws(self, hashes: Iterable[bytes]) -> list[bytes]:
        """Return the raw transactions with these hashes, leaving out any that are not in the pool."""
        return [pooled.raw for pooled in map(self.get, hashes) if pooled is not None]

    def by_short_id(self, short_id: bytes) -> Transaction | None:
        """Return the transaction whose hash starts with `short_id`, or None. Ignores held transactions."""
        entry = self._entries.get(short_id)
        return None if entry is None else entry.transaction

    def next_nonce(self, sender: bytes, state: StateReader) -> int:
        """Return the first nonce after the sender's confirmed and pending transactions."""
        lane = self._lanes.get(sender)
        if lane is not None:
            return lane.end
        nonce: int = self._ledger.query("nonce", [sender], state)
        return nonce

    def waiting(self, sender: bytes | None = None) -> Iterator[tuple[Transaction, bool]]:
        """Yield (transaction, is pending): all in order of arrival, or one sender's in nonce order."""
        entries: Iterable[Entry] = self._entries.values()
        # Only a sender without loose transactions can be looked up by its lane. Otherwise filter the whole pool.
        if sender is not None and sender not in self._waiting.loose:
            lane = self._lanes.get(sender)
            entries = () if lane is None else [lane.entries[nonce] for nonce in lane.nonces]
        for transaction, pending in chain(
            ((entry.transaction, is_pending(entry)) for entry in entries),
            ((transaction, False) for transaction in filter(None, map(self._held.get, self._held))),
        ):
            if sender is None or transaction.sender == sender:
                yield transaction, pending

    def best(self, limit: int) -> list[Transaction]:
        """Return up to `limit` pending transactions in inclusion order."""
        chosen: list[Transaction] = []
        for transaction in self._ranking.in_order(skip=()):
            if len(chosen) >= limit:
                break
            chosen.append(transaction)
        return chosen

    def stats(self) -> dict[str, int]:
        """Return counts and bytes; `limit` is the capacity in transactions."""
        return {
            "pending": self._waiting.pending,
            "queued": len(self) - self._waiting.pending,
            "bytes": self._waiting.bytes + self._held.bytes,
            "limit": self.limits.count_max,
            "senders": len(self._lanes),
            "evicted": self._evicted,
            "expired": self._expired,
            "replaced": self._replaced,
        }

    def candidates(self, skip: Container[bytes] = ()) -> Iterator[Transaction]:
        """Iterate over the pending transactions that pay the base fee, in the order for a block.

        `skip` holds the hashes of transactions in unadopted ancestors; their successors stay eligible. Raises Misuse if
        the pool changes during iteration.
        """
        if self.limits.sample and self._random is not None:
            waiting, limits = [entry.transaction for entry in self._entries.values()], self.limits
            chosen = best_of_sample(waiting, self.of_pending, skip, limits.sample, limits.keep, self._random)
            return iter(chosen)
        return self._ranking.in_order(skip, self._base_fee)

    def drawn(self, skip: Container[bytes], sample: int, keep: int, seed: int) -> list[Transaction]:
        """Return the `keep` best (0: all) of `sample` pending transactions, drawn at random from `seed`.

        Unlike the sample of `candidates`, the draw uses neither the pool's generator nor the order of arrival.
        """
        waiting = [entry.transaction for entry in self._entries.values() if is_pending(entry)]
        waiting.sort(key=lambda transaction: transaction.hash)
        return best_of_sample(waiting, self.of_pending, skip, sample, keep or sample, Random(seed))

    def has_pending_from(self, sender: bytes) -> bool:
        """Return whether the sender has an executable transaction."""
        lane = self._lanes.get(sender)
        if lane is None or lane.next == lane.end:
            return sender in self._waiting.loose  # a loose transaction waits for no nonce
        return lane.entries[lane.next].fee >= self._base_fee

    def of_pending(self, transaction: Transaction) -> Iterator[Transaction]:
        """Yield the transactions of the same lane that the next block can include, in nonce order."""
        lane = self._lanes.get(lane_key(transaction))
        if lane is not None:
            for nonce in range(lane.next, lane.end):
                if lane.entries[nonce].fee < self._base_fee:
                    return
                yield lane.entries[nonce].transaction

    # The next block

    def expect(self, parent: Header) -> None:
        """Prepare for a block on `parent`: note its base fee and gas limit, and reprice the entries if they changed."""
        if self._adaptive is None:
            return
        previous, self._next_block = self._next_block, next_context(self._ledger, parent)
        base_fee = self._base_fee = self._next_block.base_fee
        self._parent_time = parent.timestamp
        # A new gas limit may change which transactions are barred; a new base fee changes only the others' prices.
        if previous is None or previous.gas_limit != self._next_block.gas_limit:
            for entry in self._entries.values():
                entry.fee = self._rank_fee(entry.transaction)
        elif previous.base_fee != base_fee:
            price_at = self._adaptive.price_at
            for entry in self._entries.values():
                if entry.fee != BARRED:
                    entry.fee = price_at(entry.transaction, base_fee)
        else:
            return
        self._ranking.rerank()

    def follow_clock(self) -> None:
        """Reprice the pool, since the clock may have passed a hard fork that bars a transaction. Call periodically."""
        if self._adaptive is None:
            return
        changed = [(one, fee) for one in self._entries.values() if (fee := self._rank_fee(one.transaction)) != one.fee]
        for entry, fee in changed:
            entry.fee = fee
        if changed:
            self._ranking.rerank()

    def _rank_fee(self, transaction: Transaction) -> int:
        """Return the price per gas in the next block, or BARRED if that block cannot include it."""
        try:
            return self._price(transaction)
        except Refused:
            return BARRED

    def _price(self, transaction: Transaction) -> int:
        """Return the price per gas in the next block. Raises Refused if that block cannot include it."""
        if self._adaptive is None or self._next_block is None:
            return transaction.fee
        # The next block will be dated by its proposer's clock. If the chain has been idle, a hard fork may have
        # activated since the head's timestamp, so judge the transaction at the present time.
        if self._clock is not None and (now := max(self._clock(), self._parent_time)) != self._next_block.timestamp:
            self._next_block = replace(self._next_block, timestamp=now)
        self._adaptive.check_next(transaction, self._next_block)
        return self._adaptive.price_at(transaction, self._next_block.base_fee)

    def admit(self, transaction: Transaction, state: StateReader) -> Standing:
        """Validate a transaction against `state` and the next block, without adding it. Raises Refused, Early.

        It ignores `check_at`: a transaction that only has to wait is not invalid, and a peer has another clock.
        """
        self._price(transaction)
        return self._ledger.admit(transaction, state)

    def _admit_now(self, transaction: Transaction, state: StateReader) -> Standing:
        """Validate a transaction against `state` and, unlike `admit`, against the clock. Raises Refused, Early."""
        standing = self._ledger.admit(transaction, state)
        if self._check_at is not None and self._clock is not None:
            self._check_at(transaction, state, self._clock())
        return standing

    # Adding

    def add(
        self, transaction: Transaction, state: StateReader, now: int = 0, *, relayed: bool = False
    ) -> Transaction | None:
        """Add a transaction and return the one that it replaces, if any. `now` is in nanoseconds, for expiry.

        A transaction that depends on pooled ones is held. A local client's transaction is refused if it is below the
        base fee or its execution would fail, so that the client is told. One that is `relayed` (from a peer or a
        reverted block) is exempt from both checks: later transactions may depend on it.

        Raises Refused: already-known, oversized, underpriced, nonce-too-low, nonce-too-high, replacement-underpriced,
        conflict, insufficient-funds, account-limit, pool-full, short-id, fee-below-base, or the ledger's reason.
        """
        # Steps: check size and price; let the ledger validate the transaction; check it against the pooled ones of its
        # sender, or its conflicts; make room; insert it.
        tx_hash, size, limits, held = transaction.hash, len(transaction.raw), self.limits, self._held
        same_id = self._entries.get(tx_hash[:SHORT_ID_BYTES])
        if (same_id is not None and same_id.transaction.hash == tx_hash) or tx_hash in held.waiters:
            raise Refused("already-known", "already known")
        if size > limits.transaction_bytes_max:
            detail = f"oversized data: transaction size {size}, limit {limits.transaction_bytes_max}"
            raise Refused("oversized", detail)
        fee = transaction.fee if self._next_block is None else self._price(transaction)
        if fee < limits.fee_min:
            detail = f"transaction underpriced: gas tip cap {fee}, minimum needed {limits.fee_min}"
            raise Refused("underpriced", detail)
        if fee < self._base_fee and not relayed:
            detail = f"max fee per gas less than block base fee: maxFeePerGas: {fee}, baseFee: {self._base_fee}"
            raise Refused("fee-below-base", detail)
        if same_id is not None:
            # `_entries` holds one transaction per short id. Two that collide can be made with about 2**32 hashes.
            raise Refused(
                "short-id",
                "already known: another transaction has the same short id (an abbreviated hash); change the fee and "
                "sign again",
            )
        try:
            standing = self._admit_now(transaction, state)
        except Early as early:  # a kind of Refused: it depends on the unconfirmed transactions `early.needs`
            self._check_room_for_held(size)
            if self._check_after is not None:
                self._check_after(transaction, [one for one in map(self.get, early.needs) if one is not None], state)
            held.hold(transaction, early, self.__contains__, now)
            return None
        # `futile` is (reason, message) if the transaction is valid but its execution would fail.
        if standing.futile is not None and not relayed:
            raise Refused(*standing.futile)
        if self._check_submission is not None and self._clock is not None and not relayed:
            self._check_submission(transaction, state, self._clock())
        displaced: list[Entry] = []
        if transaction.nonce is None:
            replaced = self._check_conflicts(transaction, fee)
        else:
            replaced, displaced = self._check_lane(transaction, transaction.nonce, standing, fee)
            if self._check_after is not None:
                self._dry_run(self._check_after, transaction, transaction.nonce, state)
        count = len(self._entries) + len(held.waiters)
        if displaced or count >= limits.count_max or self._waiting.bytes + held.bytes + size > limits.bytes_max:
            self._make_room(transaction, standing, fee, replaced, displaced)
        if replaced is not None:
            self._waiting.remove(replaced)
            self._replaced += 1
        self._waiting.insert(transaction, standing, now, fee)
        return None if replaced is None else replaced.transaction

    def append(self, transaction: Transaction, now: int) -> None:
        """Add a transaction without a nonce, whose short id is free, without any check or limit."""
        self._waiting.insert(transaction, Standing(next_nonce=None, funds=0, cost=0), now, transaction.fee)

    def _check_lane(
        self, transaction: Transaction, nonce: int, standing: Standing, fee: int
    ) -> tuple[Entry | None, list[Entry]]:
        """Check nonce, price and funds within the sender's lane.

        Return the entry to replace, if any, and the queued entries to evict so that the sender stays within its limits.
        The caller removes those. The only change made here is to align the lane with the ledger's next nonce.
        """
        next_nonce = standing.next_nonce or 0
        lane = self._lanes.get(transaction.sender)
        if nonce < next_nonce:
            raise Refused("nonce-too-low", f"nonce too low: next nonce {next_nonce}, tx nonce {nonce}")
        # Take the lane's first missing nonce, its totals, and the `old` entry that has the new transaction's nonce.
        if lane is None:
            gap_nonce, cost, count, size, old = next_nonce, 0, 0, 0, None
        else:
            if lane.next != next_nonce:
                self._waiting.set_next_nonce(lane, next_nonce)
            gap_nonce, cost, count, size = lane.end, lane.cost, len(lane.nonces), lane.bytes
            old = lane.entries.get(nonce)
        if nonce > gap_nonce + self.limits.gap_max:
            detail = f"nonce too high: next nonce {gap_nonce}, tx nonce {nonce}, at most {self.limits.gap_max} ahead"
            raise Refused("nonce-too-high", detail)
        if old is not None:
            self._check_price_bump(transaction, fee, old)
            cost, count, size = cost - old.cost, count - 1, size - old.transaction.size
        size += len(transaction.raw)
        displaced: list[Entry] = []
        # Only the lane's first missing nonce displaces queued entries, highest nonce first. They cannot execute without
        # it, so they must reserve neither room nor funds against it (RELAY-16 in spec/relay.md).
        if lane is not None and nonce == gap_nonce:
            # Stop at the pending entries, or as soon as the new transaction fits into the sender's limits and funds.
            for later in reversed(lane.nonces):
                has_room = count < self.limits.sender_count_max and size <= self.limits.sender_bytes_max
                if later < nonce or (has_room and cost + standing.cost <= standing.funds):
                    break
                displaced.append(entry := lane.entries[later])
                cost, count, size = cost - entry.cost, count - 1, size - entry.transaction.size
        if cost + standing.cost > standing.funds:
            detail = (
                "insufficient funds for gas * price + value: "
                f"balance {standing.funds}, queued cost {cost}, tx cost {standing.cost}, "
                f"overshot {cost + standing.cost - standing.funds}"
            )
            raise Refused("insufficient-funds", detail)
        self._check_sender_limits(count, size)
        return old, displaced

    def _dry_run(self, check: CheckAfter, transaction: Transaction, nonce: int, state: StateReader) -> None:
        """Run the ledger's check after the sender's earlier transactions. Raises Refused.

        A transaction that fails this check would never enter a block. Its nonce would stay unused, which would hold up
        all later transactions of its sender.
        """
        lane = self._lanes.get(transaction.sender)
        # Skip the check if the transaction has no pooled predecessor, lies behind a nonce gap, or has too many.
        if lane is None or not lane.next < nonce <= min(lane.end, lane.next + TRIED_MAX):
            return
        earlier = [lane.entries[before].transaction for before in range(lane.next, nonce)]
        check(transaction, earlier, state)

    def _check_conflicts(self, transaction: Transaction, fee: int) -> Entry | None:
        """Check the conflicts of a transaction without nonce. Return the entry to replace, if any."""
        # The pooled entries that consume one of the same resources, such as a UTXO, by their unique arrival number.
        rivals: dict[int, Entry] = {}
        for key in transaction.conflicts:
            rival = self._waiting.claims.get(key)
            if rival is not None:
                rivals[rival.arrival] = rival
        if len(rivals) > 1:
            raise Refused(
                "conflict",
                f"conflicts with {len(rivals)} waiting transactions, and a new transaction can replace only one; wait "
                "until they are in a block",
            )
        old = next(iter(rivals.values()), None)
        count, sender_bytes = self._waiting.loose.get(transaction.sender, (0, 0))
        if old is not None:
            self._check_price_bump(transaction, fee, old)
            if old.transaction.sender == transaction.sender:
                count, sender_bytes = count - 1, sender_bytes - old.transaction.size
        self._check_sender_limits(count, sender_bytes + len(transaction.raw))
        return old

    def _check_price_bump(self, transaction: Transaction, fee: int, old: Entry) -> None:
        """Require a higher price, and `price_bump` percent more of either that price, or both tip and fee cap."""
        percent, new, previous = 100 + self.limits.price_bump, transaction.detail, old.transaction.detail
        # One that is below the base fee cannot execute, so it must not keep out one that can.
        is_enough = fee * 100 >= old.fee * percent or old.fee < self._base_fee <= fee
        if isinstance(new, EthereumTransaction) and isinstance(previous, EthereumTransaction):
            # geth's rule, with its rounding. The sender cannot raise the base fee, which is a part of the price.
            bids = ((new.max_priority_fee, previous.max_priority_fee), (new.max_fee, previous.max_fee))
            is_enough = is_enough or all(bid > before and bid >= before * percent // 100 for bid, before in bids)
        # The percentage alone would let a fee of 0 replace a fee of 0.
        if not is_enough or fee <= old.fee:
            raise Refused("replacement-underpriced", "replacement transaction underpriced")

    def _check_sender_limits(self, count: int, sender_bytes: int) -> None:
        """Check the per-sender limits. `count` excludes the new transaction, and `sender_bytes` includes it."""
        if count >= self.limits.sender_count_max:
            raise Refused("account-limit", f"account limit exceeded: pooled {count} txs")
        if sender_bytes > self.limits.sender_bytes_max:
            raise Refused("account-limit", f"account limit exceeded: pooled {sender_bytes} bytes")

    def _make_room(
        self, transaction: Transaction, standing: Standing, fee: int, replaced: Entry | None, displaced: list[Entry]
    ) -> None:
        """Evict the `displaced` entries, and the worst tails as needed. If it raises Refused, nothing is evicted."""
        lane = self._lanes.get(transaction.sender)
        gap_nonce = (standing.next_nonce or 0) if lane is None else lane.end
        is_queued = transaction.nonce is not None and transaction.nonce > gap_nonce
        leaving = dict.fromkeys(displaced)  # an ordered set; nothing is removed until enough room is found
        # A replacement fills no nonce gap, so it displaces nothing.
        freed = displaced if replaced is None else [replaced]
        excess_count = len(self) + 1 - len(freed) - self.limits.count_max
        excess_bytes = self._waiting.bytes + self._held.bytes + transaction.size - self.limits.bytes_max
        excess_bytes -= sum(entry.transaction.size for entry in freed)
        tails = (entry for entry in self._ranking.worst_first() if entry not in leaving)
        while excess_count > 0 or excess_bytes > 0:
            worst = next(tails, None)
            # Evicting `replaced` would gain nothing: its room is already counted in `freed`.
            if worst is None or worst is replaced or not _gives_way(worst, transaction, fee, is_queued):
                raise Refused("pool-full", "txpool is full")
            leaving[worst] = None
            excess_count, excess_bytes = excess_count - 1, excess_bytes - worst.transaction.size
        for entry in leaving:
            self._waiting.remove(entry)
            self._evicted_hashes.append(entry.transaction.hash)
        self._evicted += len(leaving)

    def _check_room_for_held(self, size: int) -> None:
        """Raise Refused(pool-full) if a held transaction does not fit; it never evicts others."""
        if len(self) >= self.limits.count_max or self._waiting.bytes + self._held.bytes + size > self.limits.bytes_max:
            raise Refused("pool-full", "txpool is full")

    # Removing

    def follow(
        self,
        head: Header,
        state: StateReader,
        returned: Iterable[Transaction],
        included: Sequence[Transaction],
        now: int = 0,
    ) -> list[Transaction]:
        """Update the pool for the chain's new `head`, and return the transactions that were re-added.

        `included` are the transactions of the blocks that joined the chain, `returned` those of reverted blocks.
        """
        self.expect(head)
        returned = tuple(returned)
        self._rewind_lanes(returned)
        self._remove_included(included, state)  # makes room for the reverted transactions
        self._update_other_nonces(returned, state)
        included_hashes = {transaction.hash for transaction in included}
        lost = [transaction for transaction in returned if transaction.hash not in included_hashes]
        readded = self.returned(lost, state, now)
        self._retry_held(state)
        if len(readded) < len(lost) and len(self) < self.limits.count_max:
            # Retrying the held transactions may have dropped some, so there may now be room for the rejected ones.
            readded += self.returned([transaction for transaction in lost if transaction.hash not in self], state, now)
        return readded

    def _rewind_lanes(self, transactions: Iterable[Transaction]) -> None:
        """Lower the lanes' next nonces to those of reverted transactions, which may fail to re-enter."""
        for transaction in transactions:
            lane = self._lanes.get(transaction.sender)
            if transaction.nonce is not None and lane is not None and transaction.nonce < lane.next:
                self._waiting.set_next_nonce(lane, transaction.nonce)

    def included(self, transactions: Iterable[Transaction], state: StateReader) -> None:
        """Remove an adopted block's transactions and their conflicts; `state` is the state after the block.

        Each sender's first remaining transaction is revalidated, since the block may have spent its funds.
        For a reorganisation, `follow` combines this method with `returned` and `expect`.
        """
        self._remove_included(tuple(transactions), state)
        self._retry_held(state)

    def _remove_included(self, transactions: Sequence[Transaction], state: StateReader) -> None:
        """Remove included transactions and their conflicts, and advance their senders' lanes."""
        next_nonces: dict[bytes, int] = {}
        for transaction in transactions:
            nonce = transaction.nonce
            if nonce is None:
                self._remove_included_loose(transaction)
            elif nonce >= next_nonces.get(transaction.sender, 0):
                next_nonces[transaction.sender] = nonce + 1
        for sender, next_nonce in next_nonces.items():
            lane = self._lanes.get(sender)
            if lane is None or lane.next >= next_nonce:
                continue
            if lane.nonces[-1] < next_nonce:  # even the tail's nonce is used up
                self._waiting.drop(lane)
            else:
                self._waiting.set_next_nonce(lane, next_nonce)
                self._recheck_head(lane, state)
        self._update_other_nonces(transactions, state)
        self._ranking.drop_stale_heads()  # frees outdated items in the ranking's heap

    def _update_other_nonces(self, transactions: Iterable[Transaction], state: StateReader) -> None:
        """Update the lanes of accounts whose nonces were changed by other senders' transactions."""
        if self._other_nonce_owners is None:
            return
        for account in dict.fromkeys(chain.from_iterable(map(self._other_nonce_owners, transactions))):
            lane = self._lanes.get(account)
            if lane is None:
                continue
            next_nonce: int = self._ledger.query("nonce", [account], state)
            if lane.next != next_nonce:
                self._waiting.set_next_nonce(lane, next_nonce)
                self._recheck_head(lane, state)

    def _retry_held(self, state: StateReader) -> None:
        """Retry held transactions whose dependencies have left the pool, until none is left."""
        while ready := self._held.take_ready(self.__contains__):
            for transaction, since in ready:
                with suppress(Refused):
                    self.add(transaction, state, since)

    def _remove_included_loose(self, transaction: Transaction) -> None:
        entry = self._entry(transaction.hash)
        if entry is not None:
            self._waiting.remove(entry)
        self._held.discard(transaction.hash)
        for claim in transaction.conflicts:
            rival = self._waiting.claims.get(claim)
            if rival is not None:
                self._waiting.remove(rival)

    def returned(self, transactions: Iterable[Transaction], state: StateReader, now: int = 0) -> list[Transaction]:
        """Re-add reverted transactions, given in chain order, and return the accepted ones.

        `state` is the state after the new head. Call this before `included` for the new branch.
        """
        accepted: list[Transaction] = []
        for transaction in transactions:
            try:
                self.add(transaction, state, now, relayed=True)
            except Refused:
                continue
            accepted.append(transaction)
        return accepted

    def discard(self, transaction_hash: bytes) -> Transaction | None:
        """Forget one transaction (a proposer found it invalid). What follows it is queued until the gap is filled."""
        entry = self._entry(transaction_hash)
        if entry is None:
            return self._held.discard(transaction_hash)
        self._waiting.remove(entry)
        return entry.transaction

    def expire(self, now: int) -> list[Transaction]:
        """Remove and return the transactions that have waited longer than `age_max` at `now` (ns)."""
        cutoff = now - self.limits.age_max
        # The entries are in order of insertion, so the search stops at the first that is young enough.
        old = list(takewhile(lambda entry: entry.since < cutoff, self._entries.values()))
        for entry in old:
            self._waiting.remove(entry)
        expired = [entry.transaction for entry in old] + self._held.expire(cutoff)
        self._expired += len(expired)
        return expired

    def _recheck_head(self, lane: Lane, state: StateReader) -> None:
        """Revalidate the lane's head: remove it if the ledger rejects it, else take the ledger's next nonce."""
        head = lane.entries.get(lane.next)
        if head is None:
            return
        try:
            standing = self._admit_now(head.transaction, state)
        except Refused:
            self._waiting.remove(head)
            return
        if standing.next_nonce is not None and standing.next_nonce != lane.next:
            self._waiting.set_next_nonce(lane, standing.next_nonce)


__all__ = ["SHORT_ID_BYTES", "Mempool", "MempoolLimits"]
