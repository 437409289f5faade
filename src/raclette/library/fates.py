"""Tracks what becomes of each value that a program has added, for `Peer.outcome`, `wait` and `close`.

A *program* embeds a node through the class `Peer`, and stores values on the chain. Each value travels in one
transaction, which the ledger `Data` calls an *entry*. On other ledgers, "value" means the program's transaction itself.

The program's *rule* validates each entry against the earlier ones, so a new block can make the node drop a pending
value: say, a booking for a seat that the block has given away. Reporting it as lost at once could be wrong, since a
connected (*linked*) peer may hold the entries in another order and still mine it. The value is therefore *contested*
until one of these things happens:

1. It returns to the mempool, or appears in a block.
2. All linked peers report this node's head, and the rule refuses the value there: it is *lost*. This does not apply
   after a new link, because a new peer's head and blocks arrive before its pending entries.
3. `CONTEST_MAX` passes, and the node submits the value again. If the rule refuses it, it is lost, unless older entries
   are pending: then the contest starts again once they are mined.

`close` also needs to know whether the values have reached other peers, above all the *named* ones, whose addresses the
program has passed to `connect`. For that, `Deliveries` records the height up to which each peer has this node's chain.

The node reports to the methods under "Events", and calls `resolve_contests`. `node.out` has its clock, timers and log.
A *promise* is the node's stored copy of a transaction, which it keeps trying even after a restart. The numbered rules
are in spec/nakamoto.md (NAK) and spec/repetition.md (REP).
"""

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from enum import Enum, auto

from raclette.chain.chain import Reorganisation
from raclette.chain.header import ZERO_ADDRESS, Header
from raclette.chain.ledger import Transaction
from raclette.ledgers.data import Data, Entry
from raclette.library import validation
from raclette.library.answer import Answer, Status, Undecided
from raclette.library.deliveries import Deliveries
from raclette.library.lost_values import LostValues
from raclette.library.values import read_record
from raclette.live.logs import Logger
from raclette.node.extension import OWNER
from raclette.node.node import Node
from raclette.node.pool.promised_transactions import PROMISES_MAX
from raclette.node.pool.transactions import TOO_OLD
from raclette.primitives.errors import Refused
from raclette.primitives.units import SECOND
from raclette.store.contract import Store

_log = Logger("peer")

# This is longer than peers need to resolve a tie between branches (NAK-53). It also bounds the delay that a peer can
# cause by withholding its status.
CONTEST_MAX = 5 * SECOND
# The event (`node.out.note`) that tells a waiting program that a contest has ended, or now waits for a block.
# The calls of `note` repeat this string, since the documentation of log events is generated from their literals.
CONTESTS_CHANGED = "contests-ended"
# Most blocks of other miners that are searched for undelivered values.
OTHERS_BLOCKS_MAX = 1_000
# An entry that arrives this soon after a value was dropped may precede it in another peer's mempool.
_IN_FLIGHT = 1 * SECOND
_PREVIEW_LENGTH = 80
_AT_LINKED_PEER = "A linked peer has them."
_AT_FORMER_PEER = (
    "A peer that is no longer linked had them, so they may be lost. Connect again to deliver them; after `close`, "
    "this peer keeps them only in a folder."
)


class Fate(Enum):
    """What has become of a value, as far as one peer knows."""

    # In the mempool.
    PENDING = auto()
    # In a block of the head's branch.
    MINED = auto()
    # Mined, and a linked peer has that block. While there are no links, a former peer counts too.
    DELIVERED = auto()
    # Dropped here, while a linked peer may still be mining it; the program is not told yet.
    CONTESTED = auto()
    # Dropped and reported; only a new `add_data` or another branch can store it.
    LOST = auto()
    # None of these: this peer has not seen the value, or has dropped another program's.
    UNKNOWN = auto()


@dataclass
class _Contest:
    """A dropped value whose fate is still open.

    It starts out waiting for peers, until `end`. If its resubmission then fails while older entries are pending, it
    waits for a block (`end` is None), and gets a new `end` once those entries or all links are gone. In either state,
    `revive` ends it as pending or mined, and `_mark_lost` as lost.

    `began` and `end` are not comparable: the mempool's clock falls behind while the node is isolated or suspended.
    """

    transaction: Transaction
    why: str  # the reason for the drop, which the program is told if the value is lost
    began: int  # time of the drop on the clock of the mempool's arrival times, `node.transactions.age`
    end: int | None  # deadline on another clock, `node.out.now`; None while older entries wait for a block
    is_restored: bool  # dropped during the node's start, before it could link to a peer
    has_new_link: bool  # rules out case 2: a peer has linked since the drop, or had not yet caught up by then


class Fates:
    """The fates of one program's values. It outlasts a restart of `node`; call it on the node's thread."""

    node: Node  # set by `attach`, which must be called first

    def __init__(self, name: str, author: bytes, store: Store, deliveries: Deliveries | None = None) -> None:
        """`name` is the peer's name in the log, and `author` the address of the account that signs its entries."""
        self._name, self._author = name, author
        self._lost = LostValues(store)
        # By transaction hash. These values stay in the store (the node's `promises`), so a restart tries them again.
        self._contested: dict[bytes, _Contest] = {}
        # Hashes of the contested values that were submitted again on the present head.
        self._resubmitted: set[bytes] = set()
        # The head against which the contested values were last checked for case 2; b"" forces a new check.
        self._checked_head = b""
        # The program's latest raw transactions, by hash. Entries that the author has signed are known by their sender.
        self._submitted: dict[bytes, bytes] = {}
        self.deliveries = deliveries or Deliveries()
        self.has_linked = False  # whether any peer has ever reported its head; only other modules read it

    def attach(self, node: Node) -> None:
        """Attach to a newly opened node. Open contests are forgotten, since the node restores their values."""
        self.node = node
        self._contested.clear()
        self._resubmitted.clear()
        # False during the node's start, until contests are first resolved.
        self._has_run = False
        # True from a peer's first status until all linked peers have this node's head.
        self._has_new_link = False

    # Answers

    def fate(self, tx_hash: bytes) -> Fate:
        """Return what has become of the transaction with this hash."""
        location = self.node.chain.locate(tx_hash) if tx_hash else None  # an `Answer` may have an empty hash
        if location is not None:
            header, _ = location
            return Fate.DELIVERED if header.number <= self.deliveries.best_height(self.node) else Fate.MINED
        if tx_hash in self.node.mempool:
            return Fate.PENDING
        if tx_hash in self._contested:
            return Fate.CONTESTED
        return Fate.LOST if tx_hash in self._lost.reasons else Fate.UNKNOWN

    def outcome(self, answer: Answer) -> Answer:
        """Return the present answer for the transaction or block of an earlier one.

        - ACCEPTED: the transaction is mined, or the node has the block that it had accepted.
        - `answer` itself: it was a refusal, and the value is lost or unknown.
        - INVALID: the value is lost; or, on a ledger other than `Data`, invalid in the head's state.
        - `Undecided`: all other cases, whether the value is pending, contested or unknown.
        """
        node, tx_hash = self.node, bytes(answer.hash)
        fate = self.fate(tx_hash)
        was_accepted = bool(answer)
        is_refusal = not was_accepted and not isinstance(answer, Undecided)
        if fate in (Fate.MINED, Fate.DELIVERED):
            return Answer(Status.ACCEPTED, "", tx_hash)
        if tx_hash and was_accepted and node.chain.header(tx_hash) is not None:  # the answer is about a block
            return Answer(Status.ACCEPTED, "", tx_hash)
        if fate in (Fate.LOST, Fate.UNKNOWN) and is_refusal:
            return answer
        if fate is Fate.LOST:
            return Answer(Status.INVALID, self._lost.reasons[tx_hash], tx_hash)
        if node.ledger.name != Data.name and tx_hash in self._submitted:
            # On other ledgers the node retries a transaction for hours (REP-5), so test it against the head's state.
            objection = validation.objection_after_head(node, self._submitted[tx_hash])
            if objection is not None and objection.status is Status.INVALID:
                return objection
        return Undecided.of(tx_hash)

    def is_lost(self, tx_hash: bytes) -> bool:
        """Return whether the program may have been told that the value is lost."""
        return tx_hash in self._lost.reasons and self.fate(tx_hash) is Fate.LOST

    def is_contested(self, tx_hash: bytes) -> bool:
        """Return whether the value's contest is open, even if the node has just taken the value in again."""
        return tx_hash in self._contested

    def awaits_peers(self, tx_hash: bytes) -> bool:
        """Return whether a contested value's verdict is due within `CONTEST_MAX`, without a further block."""
        return self.fate(tx_hash) is Fate.CONTESTED and self._contested[tx_hash].end is not None

    def has_work(self) -> bool:
        """Return whether a value needs a running node for its outcome."""
        return bool(self._contested or len(self.node.mempool))

    # Delivery

    def is_settled(self) -> bool:
        """Return whether each of the program's values is lost, or has reached a peer and all named ones."""
        heights = (self._delivered_height(), *map(self.deliveries.height_of, self.deliveries.named.values()))
        return next(self._own_values_above(min(heights)), None) is None

    def warn_of_undelivered(self) -> None:
        """Log a warning if no other peer, or a named one, is not known to have some of the program's values."""
        if undelivered := list(self._own_values_above(self._delivered_height())):
            _log.warning("values-undelivered", name=self._name, count=len(undelivered), value=_preview(undelivered[0]))
            return
        # `_delivered_height` counts peers that have left only while there is no link.
        whereabouts = _AT_LINKED_PEER if len(self.node.links) else _AT_FORMER_PEER
        for address, peer in self.deliveries.named.items():
            if undelivered := list(self._own_values_above(self.deliveries.height_of(peer))):
                _log.warning(
                    "peer-lacks-values",
                    name=self._name,
                    peer=address,
                    peer_name=self.deliveries.names[peer],
                    count=len(undelivered),
                    value=_preview(undelivered[0]),
                    whereabouts=whereabouts,
                )

    def _delivered_height(self) -> int:
        """Return the height up to which another peer has the head's branch, as far as is known."""
        node, height = self.node, self.deliveries.best_height(self.node)
        # Without links, also use the newest block that another peer has made: that peer had all blocks before it.
        header: Header | None = None if len(node.links) else node.chain.head
        while header is not None and header.number > height:
            if not self._is_made_here(header):
                return header.number
            header = node.chain.header(header.parent_hash)
        return height

    def _own_values_above(self, height: int) -> Iterator[Transaction]:
        """Yield the program's values that are undecided, or in a block above this height."""
        node = self.node
        yield from filter(self._is_own, (transaction for transaction, _ in node.mempool.waiting()))
        yield from (contest.transaction for contest in self._contested.values())
        block = node.chain.block(node.chain.head.hash)
        foreign_blocks = 0
        while block is not None and block.number > height and foreign_blocks < OTHERS_BLOCKS_MAX:
            yield from filter(self._is_own, map(node.decode, block.transactions))
            if not self._is_made_here(block.header):
                foreign_blocks += 1
            block = node.chain.block(block.parent_hash)

    def _is_made_here(self, header: Header) -> bool:
        """Return whether this peer may have made the block. One without a beneficiary proves no other maker."""
        return header.beneficiary in (self._author, ZERO_ADDRESS)

    def _is_own(self, transaction: Transaction) -> bool:
        return transaction.sender == self._author or transaction.hash in self._submitted

    # Events

    def submitted(self, transaction: Transaction) -> None:
        """Count a transaction as the program's, whichever key has signed it."""
        if transaction.sender != self._author or self.node.ledger.name != Data.name:
            self._submitted[transaction.hash] = transaction.raw
            if len(self._submitted) > PROMISES_MAX:
                del self._submitted[next(iter(self._submitted))]  # the oldest

    def dropped(self, transaction: Transaction, refusal: Refused) -> None:
        """Open a contest if the dropped entry is the program's. One that has expired is lost at once."""
        if not self._is_own(transaction):
            return
        now, why = self.node.out.now, Answer.refused(refusal).reason
        began = self.node.transactions.age
        self._contested[transaction.hash] = _Contest(
            transaction, why, began, now + CONTEST_MAX, is_restored=not self._has_run, has_new_link=self._has_new_link
        )
        self._checked_head = b""  # makes `resolve_contests` check the current head again
        if refusal.reason == TOO_OLD:
            self._mark_lost(transaction.hash)

    def revive(self, transactions: Iterable[Transaction]) -> None:
        """Note that these transactions are pending or mined, even if they were dropped before.

        The node's `submit_many` calls this, so `_resubmit` can end a contest in the middle of `resolve_contests`.
        """
        for transaction in transactions:
            self._contested.pop(transaction.hash, None)
            self._lost.forget(transaction.hash)

    def head_moved(self, moved: Reorganisation) -> None:
        """Follow the node's head."""
        self.revive(moved.included)
        self._resubmitted.clear()
        if moved.removed:
            self.deliveries.withdraw_above(min(block.header.number for block in moved.removed) - 1)
        for peer, status in self.node.links.statuses.items():
            if status is not None:
                self.deliveries.confirm(self.node, peer, status.head_hash)

    def note_peer_head(self, peer: bytes, head: bytes, *, is_first: bool) -> None:
        """Note the head that a peer has reported. `is_first` marks the first status on a new link."""
        self.has_linked = True
        if is_first:
            self.deliveries.reset_peer(self.node, peer)
            self._has_new_link = True
            for contest in self._contested.values():
                contest.has_new_link = True
        self.deliveries.confirm(self.node, peer, head)

    # Contests

    def resolve_contests(self) -> bool:
        """End the contests that are decided by now. Return whether a value is pending again."""
        self._has_run = True
        self._has_new_link = self._has_new_link and not self._peers_share_head()
        if not self._contested:
            return False
        node, head = self.node, self.node.chain.head.hash
        resubmitted_before = len(self._resubmitted)
        # Case 2 of the module's docstring. It needs an empty mempool, since a pending entry could make the value valid
        # again at another peer.
        if len(node.links) and self._peers_share_head() and not len(node.mempool) and head != self._checked_head:
            self._checked_head = head
            for contest in [one for one in self._contested.values() if not one.has_new_link]:
                if self._head_forbids(contest.transaction):
                    self._mark_lost(contest.transaction.hash)
        for contest in list(self._contested.values()):
            if contest.transaction.hash in self._contested:  # a resubmission in this loop may have called `revive`
                self._check_timeout(contest)
        # Wake the node when the next contest expires. OWNER routes the timer to the node's `Extension`, whose
        # `end_turn` calls this method again.
        if ends := [contest.end for contest in self._contested.values() if contest.end is not None]:
            node.out.set_timer(OWNER, "contest", max(0, min(ends) - node.out.now))
        return len(self._resubmitted) > resubmitted_before

    def _peers_share_head(self) -> bool:
        """Return whether each linked peer has reported this node's head."""
        head = self.node.chain.head.hash
        return all(status is not None and status.head_hash == head for status in self.node.links.statuses.values())

    def _check_timeout(self, contest: _Contest) -> None:
        """Restart a contest's timeout, or act on its expiry (case 3 of the module's docstring)."""
        node = self.node
        is_linked, oldest_arrival = len(node.links) > 0, node.mempool.oldest()
        # A pending entry from before the drop, or from just after it, must be mined before the value counts as lost.
        awaits_block = is_linked and oldest_arrival is not None and oldest_arrival <= contest.began + _IN_FLIGHT
        if contest.end is None:
            if awaits_block:
                return
            contest.end = node.out.now + CONTEST_MAX
        # Without links there is nobody to wait for, unless the node has only just started.
        may_hear_from_peer = is_linked or contest.is_restored
        if node.out.now < contest.end and may_hear_from_peer:
            return
        if not self._resubmit(contest.transaction):
            if awaits_block:
                contest.end = None
            else:
                self._mark_lost(contest.transaction.hash)
        node.out.note("contests-ended", count=1)

    def _resubmit(self, transaction: Transaction) -> bool:
        """Submit a contested value again, at most once on each head; return whether the rule has allowed it."""
        # `submit_many` returns a refusal or None for each transaction.
        if transaction.hash in self._resubmitted or self.node.transactions.submit_many((transaction,))[0] is not None:
            return False
        self._resubmitted.add(transaction.hash)
        return True

    def _head_forbids(self, transaction: Transaction) -> bool:
        return validation.objection_after_head(self.node, transaction.raw) is not None

    def _mark_lost(self, tx_hash: bytes) -> None:
        contest = self._contested.pop(tx_hash)
        self._lost.add(tx_hash, contest.why)
        self.node.transactions.promises.settle([tx_hash])  # deletes the stored copy
        _log.warning("value-lost", name=self._name, value=_preview(contest.transaction), why=contest.why)
        self.node.out.note("contests-ended", count=1)


def _preview(transaction: Transaction) -> str:
    """Return the start of an entry's value, or the hash of another transaction."""
    if not isinstance(transaction.detail, Entry):
        return f"0x{transaction.hash.hex()}"
    text = repr(read_record(transaction.detail).value)
    return text if len(text) <= _PREVIEW_LENGTH else f"{text[:_PREVIEW_LENGTH]}..."
