"""What has become of a program's values. All of the library's answers about an accepted value come from here.

A contested value is lost once all linked peers report a head that forbids it, or after `CONTEST_MAX`.
"""

from collections.abc import Iterable, Iterator
from enum import Enum, auto
from itertools import chain

from raclette.chain.chain import Reorganisation
from raclette.chain.header import ZERO_ADDRESS
from raclette.chain.ledger import Transaction
from raclette.ledgers.data import Data, Entry
from raclette.library import validation
from raclette.library.answer import Answer, Status, Undecided
from raclette.library.lost_values import LostValues
from raclette.library.values import read_record
from raclette.live.logs import Logger
from raclette.node.extension import OWNER
from raclette.node.node import Node
from raclette.node.pool.promised_transactions import PROMISES_MAX
from raclette.primitives.errors import Refused
from raclette.primitives.units import SECOND
from raclette.store.contract import Store

_log = Logger("peer")

# Longer than linked peers need to end a tie (NAK-53), and all that a peer gains by withholding its status.
CONTEST_MAX = 5 * SECOND
_SHOWN_LETTERS = 80


class Fate(Enum):
    """What has become of a value, as far as one peer knows."""

    # In the mempool.
    PENDING = auto()
    # In a block of the head's branch.
    MINED = auto()
    # Mined, and another peer has had that block in its chain; that peer mines it again after a fork.
    DELIVERED = auto()
    # Dropped here, while a linked peer may still be mining it; the program is not told yet.
    CONTESTED = auto()
    # Dropped and reported; only a new `add_data` or another branch can store it.
    LOST = auto()
    # None of these: this peer has not seen the value, or has dropped another program's.
    UNKNOWN = auto()


class Fates:
    """The fates of one program's values. It outlasts a restart of `node`; call it on the node's thread."""

    node: Node

    def __init__(self, name: str, author: bytes, store: Store) -> None:
        self._name, self._author = name, author
        self._lost = LostValues(store)
        # Those of the lost values that are only contested so far, each with the end of its contest.
        self._contested: dict[bytes, tuple[Transaction, int]] = {}
        # The head against which the contested values were last checked.
        self._judged_at = b""
        # Recent raw transactions from `submit`, by hash, except the author's entries.
        self._submitted: dict[bytes, bytes] = {}
        # Another peer has had the head's branch up to this height.
        self._delivered = 0
        self.has_linked = False

    def follow(self, node: Node) -> None:
        """Follow the node of the next run."""
        self.node = node

    # Answers

    def fate(self, item: bytes) -> Fate:
        """Return what has become of the transaction with this hash."""
        if (place := self.node.chain.locate(item) if item else None) is not None:
            return Fate.DELIVERED if place[0].number <= self._delivered else Fate.MINED
        if item in self.node.mempool:
            return Fate.PENDING
        if item in self._contested:
            return Fate.CONTESTED
        return Fate.LOST if item in self._lost.reasons else Fate.UNKNOWN

    def outcome(self, answer: Answer) -> Answer:
        """Return the present answer for the transaction or block of an earlier one."""
        node, item = self.node, bytes(answer.hash)
        fate, is_refusal = self.fate(item), not answer and not isinstance(answer, Undecided)
        if fate in (Fate.MINED, Fate.DELIVERED) or (item and answer and node.chain.header(item) is not None):
            return Answer(Status.ACCEPTED, "", item)
        if fate in (Fate.LOST, Fate.UNKNOWN) and is_refusal:
            return answer
        if fate is Fate.LOST:
            return Answer(Status.INVALID, self._lost.reasons[item], item)
        if node.ledger.name != Data.name and item in self._submitted:
            # The node retries a payment for hours (REP-5), so only the head tells that it is impossible now.
            objection = validation.objection_after_head(node, self._submitted[item])
            if objection is not None and objection.status is Status.INVALID:
                return objection
        return Undecided.of(item)

    def is_lost(self, item: bytes) -> bool:
        """Return whether the program may have been told that the value is lost."""
        return item in self._lost.reasons and self.fate(item) is Fate.LOST

    def is_settled(self) -> bool:
        """Return whether all of the program's values are delivered or lost."""
        return not self._contested and next(self._undelivered(), None) is None

    def warn_of_undelivered(self) -> None:
        """Log a warning if no other peer is known to have some of the program's values."""
        if left := list(self._undelivered()):
            _log.warning("values-undelivered", name=self._name, count=len(left), value=_shown(left[0]))

    def _undelivered(self) -> Iterator[Transaction]:
        pending = (transaction for transaction, _ in self.node.mempool.waiting())
        return filter(self._is_own, chain(pending, self._mined_only_here()))

    def _mined_only_here(self) -> Iterator[Transaction]:
        node = self.node
        block = node.chain.block(node.chain.head.hash)
        # The maker of a block has had all blocks before it.
        while block and block.number > self._delivered and block.header.beneficiary in (self._author, ZERO_ADDRESS):
            yield from map(node.decode, block.transactions)
            block = node.chain.block(block.parent_hash)

    def _is_own(self, transaction: Transaction) -> bool:
        return transaction.sender == self._author or transaction.hash in self._submitted

    # Events

    def submitted(self, transaction: Transaction) -> None:
        """Count a transaction as the program's, whichever key has signed it."""
        if transaction.sender != self._author or self.node.ledger.name != Data.name:
            self._submitted[transaction.hash] = transaction.raw
            if len(self._submitted) > PROMISES_MAX:
                del self._submitted[next(iter(self._submitted))]

    def dropped(self, transaction: Transaction, refusal: Refused) -> None:
        """Note that the node has given up an entry."""
        if self._is_own(transaction):
            self._lost.add(transaction.hash, Answer.refused(refusal).reason)
            self._contested[transaction.hash] = transaction, self.node.out.now + CONTEST_MAX
            self._judged_at = b""

    def revive(self, transactions: Iterable[Transaction]) -> None:
        """Note that these transactions are pending or mined, even if they were dropped before."""
        for transaction in transactions:
            self._contested.pop(transaction.hash, None)
            self._lost.forget(transaction.hash)

    def head_moved(self, moved: Reorganisation) -> None:
        """Follow the node's head."""
        self.revive(moved.included)
        for block in moved.removed:
            self._delivered = min(self._delivered, block.header.number - 1)
        for status in self.node.links.told():
            self.peer_has(b"", status.head_hash)

    def peer_has(self, peer: bytes, head: bytes, *, is_first: bool = False) -> None:
        """Note the head that a peer has reported."""
        self.has_linked = True
        header = self.node.chain.header(head)
        if header is not None and header.number > self._delivered and self.node.chain.is_canonical(header):
            self._delivered = header.number

    # Contests

    def judge(self) -> None:
        """Report the contested values that are lost by now."""
        if not self._contested:
            return
        node, head = self.node, self.node.chain.head.hash
        self._report([item for item, (_, end) in self._contested.items() if end <= node.out.now or not len(node.links)])
        is_agreed = all(status is not None and status.head_hash == head for status in node.links.statuses.values())
        # A pending entry could make a value valid again in another peer's mempool.
        if is_agreed and not len(node.mempool) and head != self._judged_at:
            self._judged_at = head
            self._report([item for item, (one, _) in self._contested.items() if self._head_forbids(one)])
        if self._contested:
            _, first_end = next(iter(self._contested.values()))
            node.out.set_timer(OWNER, "contest", first_end - node.out.now)

    def end_contests(self) -> None:
        """Report all contested values as lost, since the node has stopped."""
        self._report(list(self._contested))

    def _head_forbids(self, transaction: Transaction) -> bool:
        return validation.objection_after_head(self.node, transaction.raw) is not None

    def _report(self, lost: list[bytes]) -> None:
        for item in lost:
            transaction, _ = self._contested.pop(item)
            why = self._lost.reasons.get(item, "")
            _log.warning("value-lost", name=self._name, value=_shown(transaction), why=why)
        if lost:
            self.node.out.note("contests-ended", count=len(lost))


def _shown(transaction: Transaction) -> str:
    """Return the start of an entry's value, or the hash of another transaction."""
    if not isinstance(transaction.detail, Entry):
        return f"0x{transaction.hash.hex()}"
    text = repr(read_record(transaction.detail).value)
    return text if len(text) <= _SHOWN_LETTERS else f"{text[:_SHOWN_LETTERS]}..."
