"""Reconstruction of compact blocks: fills short transaction ids from the mempool and requests the rest.

A compact block is a header and a list of short ids. A consensus message with such a block waits here until the body is
complete. `Assemblies` only keeps state: it returns a `Step`, which `body_fetcher` carries out.

1. Proposals are sent with priority over transactions, so missing transactions get a moment to arrive by gossip.
2. The block waits longer for *announced* transactions: peers have sent only their ids, and gossip is fetching them.
3. The senders are asked in turn for what is still missing, the block's author first.
4. After an id collision (wrong root), they are asked for the whole body.

No signature covers the list of short ids, so it is only a hint. Each sender's list is a separate *offer*: a false one
penalises only its sender, and the block is filled from the others (RELAY-3 in spec/relay.md). No sender keeps another
validator's offer from being tried for longer than one ANSWER_TIMEOUT (RELAY-6).

Each block has one timer, which every `Wait` or `Ask` sets anew and which calls `timed_out`. Times are in nanoseconds.
The caller names two sets of peers that get more time, since their answer may already be under way:

- `unheard`: their frames still wait at the *gate*, this node's decoder and verifier.
- `moving`: their link is *busy* with a transfer. Any other link is *idle*.

`mark` labels a rare branch that randomised tests must reach.
"""

from collections import Counter, OrderedDict
from collections.abc import Callable, Container, Sequence
from typing import NamedTuple

from raclette.chain.block import BLOCK_BYTES_MAX, Block
from raclette.chain.compact import Reassembly, Stage
from raclette.chain.ledger import Transaction
from raclette.chain.mempool import SHORT_ID_BYTES
from raclette.engine.message import CarriesBlock, author_of
from raclette.node.wire import GetBlockTransactions
from raclette.primitives.errors import InvalidBlock
from raclette.primitives.marks import mark
from raclette.primitives.slow_links import time_to_carry
from raclette.primitives.units import MILLISECOND, SECOND

# The name under which the node routes the blocks' timers; unrelated to `_Pending.owner`.
OWNER = "assembly"
# Most blocks waiting at once. A pipelined engine has a handful in flight; more is a flood.
ASSEMBLIES_MAX = 64
# The same limit for the blocks that count against one peer; see `_make_room`.
ASSEMBLIES_PER_PEER_MAX = 16
# Most messages waiting for one block (proposal, re-proposal, announcements). Each peer's first is always kept, so
# Byzantine peers cannot crowd out the proposer.
WAITING_PER_BLOCK_MAX = 16
# Most messages of one peer for one block: an honest peer rarely sends two about a block that we lack.
WAITING_PER_PEER_MAX = 4
# How long the node waits for gossip to bring missing transactions. Gossip sends a batch every few milliseconds.
GOSSIP_GRACE = 10 * MILLISECOND
# Over a busy link, a proposal overtakes more, and a request would only bring a second copy. So the node waits up to
# BUSY_WAITS_MAX times more, while gossip keeps filling the block (REP-25).
BUSY_GRACE, BUSY_WAITS_MAX = 250 * MILLISECOND, 4
# Timeout of a request: several bad round trips. Doubles after each failed round of all peers, up to the maximum.
ANSWER_TIMEOUT = 500 * MILLISECOND
ANSWER_TIMEOUT_MAX = 4 * SECOND
# Most timeouts that are ignored because frames of the asked peer are queued at our gate, or its link is busy. None is
# while a validator has sent the block and has not been asked.
UNHEARD_MAX = 20
# Replaces `UNHEARD_MAX` if every sender has been asked and has a busy link, so that another request would only queue a
# second copy. It also bounds the waits of stage 2. It lets the slowest supported link carry the largest block.
MOVING_MAX = time_to_carry(BLOCK_BYTES_MAX) // ANSWER_TIMEOUT
# Most waits for announced transactions while a peer that has the block is idle. Their announcer may withhold them.
IDLE_WAITS_MAX = 1
# The most requests for a block's body, once each validator that has sent it was asked. After that, the block must come
# with its proof of finality or by block sync.
ATTEMPTS_MAX = 8


# Pairs of (index in the block, transaction).
type Items = tuple[tuple[int, Transaction], ...]


class Waiting(NamedTuple):
    """A message that waits for its block, with its sender and whether it came by gossip (`public`)."""

    peer: bytes
    message: CarriesBlock
    public: bool


class Ask(NamedTuple):
    """Send `request` to `peer`, and set the timer of this block."""

    peer: bytes
    request: GetBlockTransactions
    timeout: int


class Wait(NamedTuple):
    """Step: wait `delay` nanoseconds for gossip, then call `timed_out`."""

    block_hash: bytes
    delay: int


class Ready(NamedTuple):
    """The block is complete: these messages can go to the consensus engine."""

    block: Block
    waiting: tuple[Waiting, ...]


# None means that the caller has nothing to do.
type Step = Ask | Wait | Ready | None


class _Offer:
    """One list of short ids, being filled; several peers may have sent the same."""

    __slots__ = ("missing", "reassembly")

    def __init__(self, reassembly: Reassembly) -> None:
        self.reassembly = reassembly  # the partial body
        # Short ids that gossip may still bring, with their indexes; empty once we have asked.
        self.missing = reassembly.missing_ids() if reassembly.stage is Stage.POOLED else {}


class _Pending:
    """One incomplete block. It waits for gossip (stages 1 and 2) while `attempts` is 0, and for answers after that."""

    __slots__ = (
        "asked",
        "attempts",
        "awaited",
        "idle_waits",
        "missing_before",
        "offers",
        "owner",
        "timeouts",
        "tried",
        "waiting",
        "waits",
    )

    def __init__(self, owner: bytes) -> None:
        # The peer against whose limit the block counts: its earliest remaining sender.
        self.owner = owner
        self.waiting: list[Waiting] = []
        # Sender -> offer, in order of arrival. Senders of equal lists share one object until they are asked.
        self.offers: dict[bytes, _Offer] = {}
        # An ordered set of the peers with unanswered requests. The timer is for the last one.
        self.asked: dict[bytes, None] = {}
        self.attempts = 0  # requests sent
        self.tried: set[bytes] = set()  # the peers that have had a request, even if they have withdrawn since
        self.timeouts = 0  # timer firings while a request was open; never reset, so all requests share the extra time
        # `waits` counts timer firings before the first request, and `idle_waits` those at which a sender was idle.
        self.waits = self.idle_waits = 0
        self.missing_before: int | None = None  # the owner's missing transactions when the last BUSY_GRACE began
        # Hashes of the announced transactions that the present wait is for.
        self.awaited: list[bytes] = []

    def messages_of(self, peer: bytes) -> int:
        return sum(waiting.peer == peer for waiting in self.waiting)

    def withdraw(self, peer: bytes) -> None:
        """Forget the peer's offer and messages."""
        self.offers.pop(peer, None)
        if peer == self.owner and self.offers:
            self.owner = next(iter(self.offers))
        self.asked.pop(peer, None)
        self.waiting = [waiting for waiting in self.waiting if waiting.peer != peer]


class Assemblies:
    """All blocks that wait for transactions, oldest first."""

    def __init__(
        self,
        is_validator: Callable[[bytes], bool] = lambda peer: False,
        hurry: Callable[[Container[bytes]], list[bytes]] = lambda short_ids: [],
    ) -> None:
        """Start with no waiting blocks.

        `hurry(short_ids)` makes gossip request these transactions first. It returns the hashes of those that are
        announced.
        """
        self._is_validator, self._hurry = is_validator, hurry
        self._pending: OrderedDict[bytes, _Pending] = OrderedDict()

    def __len__(self) -> int:
        return len(self._pending)

    def __contains__(self, block_hash: bytes) -> bool:
        return block_hash in self._pending

    def arriving_from(self, block_hash: bytes, moving: Container[bytes]) -> bytes | None:
        """Return the validator whose block waits for announced transactions, or for an answer over a busy link."""
        pending = self._pending.get(block_hash)
        if pending is None or not self._is_validator(pending.owner):
            return None
        if pending.attempts:
            return next((peer for peer in pending.asked if peer in moving), None)
        # If the timer has fired (`waits`) and yet nothing was requested, the block is in stage 2.
        return pending.owner if pending.waits else None

    def is_relayed_by(self, peer: bytes, block_hash: bytes) -> bool:
        """Return whether the block waits here, with a message that the peer has sent but not signed."""
        waiting = self._pending[block_hash].waiting if block_hash in self._pending else ()
        return any(one.peer == peer != author_of(one.message) for one in waiting)

    def add(self, waiting: Waiting, reassembly: Reassembly) -> Step:
        """Queue a message whose block is missing.

        `reassembly` is the sender's list, filled from the mempool. Return `Ready` if that completes the block, and else
        `Wait` or `Ask`. Return None if an earlier step still holds, or a limit drops the message.
        Raises InvalidBlock (body-root) if the sender's list does not match the header.
        """
        block_hash, peer = waiting.message.header.hash, waiting.peer
        pending = self._pending.get(block_hash)
        was_pending = pending is not None
        if pending is None:
            pending = self._pending[block_hash] = _Pending(peer)
            self._make_room(peer)
            if block_hash not in self._pending:  # the new block itself was evicted
                return None
        elif pending.messages_of(peer) >= (WAITING_PER_PEER_MAX if len(pending.waiting) < WAITING_PER_BLOCK_MAX else 1):
            return None  # the peer has used its quota, which is one message once the block's queue is full
        pending.waiting.append(waiting)
        if peer in pending.offers:  # only a peer's first list counts
            return None
        equal_offers = (offer for offer in pending.offers.values() if offer.reassembly.ids == reassembly.ids)
        offer = next(equal_offers, None)
        if offer is not None:
            pending.offers[peer] = offer
        else:
            offer = pending.offers[peer] = _Offer(reassembly)
            if (ready := self._take_if_complete(block_hash, pending, peer, offer)) is not None:
                return ready
        if was_pending:
            # The author need not wait for a forwarder's answer, nor a validator for a peer's second attempt.
            is_author, has_retried = peer == author_of(waiting.message), pending.attempts > len(pending.tried)
            is_due = pending.attempts and (is_author or has_retried) and peer in self._untried_validators(pending)
            return self.ask(block_hash) if is_due else None
        # If nothing was missing and yet there is no block, the root was wrong, and gossip cannot help.
        return Wait(block_hash, GOSSIP_GRACE) if offer.missing else self.ask(block_hash)

    def gossiped(self, transactions: Sequence[Transaction]) -> list[Ready]:
        """Return the blocks that these gossiped transactions complete."""
        ready: list[Ready] = []
        for block_hash, pending in list(self._pending.items()):
            for peer, offer in list(pending.offers.items()):
                if not self._fill_from_gossip(offer, transactions):
                    continue
                try:
                    done = self._take_if_complete(block_hash, pending, peer, offer)
                except InvalidBlock:
                    continue  # the offer was false; the peer that gossiped is not at fault
                if done is not None:
                    ready.append(done)
                    break
        return ready

    def answered(self, peer: bytes, block_hash: bytes, items: Items) -> Step:
        """Fill in a peer's answer, unless it was not asked.

        A false answer withdraws the peer's offer and raises InvalidBlock. The caller must then `ask` the next peer.
        """
        pending = self._pending.get(block_hash)
        if pending is None or peer not in pending.asked:
            return None
        is_late = peer != next(reversed(pending.asked))  # another peer has been asked since
        del pending.asked[peer]
        offer = pending.offers[peer]
        try:
            offer.reassembly.fill({index: transaction.raw for index, transaction in items})
        except InvalidBlock:
            self._withdraw(block_hash, pending, peer)
            raise
        ready = self._take_if_complete(block_hash, pending, peer, offer)
        for other in pending.offers.values():  # equal lists would fail in the same way
            if other.reassembly.stage < offer.reassembly.stage and other.reassembly.ids == offer.reassembly.ids:
                other.reassembly = offer.reassembly.for_peer()
        # If the block is still incomplete, ask again, unless a later request is already open.
        return ready if ready is not None or is_late else self.ask(block_hash)

    def timed_out(
        self,
        block_hash: bytes,
        unheard: Container[bytes] = (),
        moving: Container[bytes] = (),
        busy: Container[bytes] = (),
    ) -> Step:
        """Request what is missing after the grace period, or from the next peer after a timeout.

        Keeps waiting if the asked peer is in `unheard` or `moving`, unless a validator is still to be asked. `busy`
        also has the peers for which this node has a backlog, a sign that gossip is slow.
        """
        pending = self._pending.get(block_hash)
        if pending is None:
            return None
        if pending.asked:
            peer = next(reversed(pending.asked))
            pending.timeouts += 1
            # Wait longer if there is nobody better to ask: every sender has an open request and a busy link.
            limit = MOVING_MAX if all(one in moving and one in pending.asked for one in pending.offers) else UNHEARD_MAX
            may_be_answering = peer in unheard or peer in moving
            if may_be_answering and pending.timeouts <= limit and not self._untried_validators(pending):
                return Wait(block_hash, ANSWER_TIMEOUT)
        elif not pending.attempts:
            # Stage 2: wait on if gossip is fetching what the owner's list lacks, but only briefly if a sender is idle.
            pending.waits += 1
            pending.idle_waits += not all(peer in moving for peer in pending.offers)
            has_time = pending.waits <= MOVING_MAX and pending.idle_waits <= IDLE_WAITS_MAX
            # If the lists differ, the owner's may name transactions that only a liar has announced.
            offer = pending.offers[pending.owner]
            is_undisputed = all(other is offer for other in pending.offers.values())
            pending.awaited = self._hurry(offer.missing) if has_time and is_undisputed else []
            if pending.awaited:
                return Wait(block_hash, ANSWER_TIMEOUT)
            is_filling = pending.missing_before is None or len(offer.missing) < pending.missing_before
            if is_filling and is_undisputed and pending.owner in busy and pending.waits <= BUSY_WAITS_MAX:
                pending.missing_before = len(offer.missing)
                return Wait(block_hash, BUSY_GRACE)
        return self.ask(block_hash)

    def resume(self, expects: Callable[[bytes], bool]) -> list[Step]:
        """End stage 2 early for each block whose announced transactions gossip can no longer bring: ask a sender.

        `expects(transaction_hash)` returns whether gossip can still bring that transaction.
        """
        steps: list[Step] = []
        for block_hash, pending in self._pending.items():
            if pending.awaited and not pending.attempts:
                # One expected transaction is reason enough to wait. If none is left, look for newly announced ones.
                while pending.awaited and not expects(pending.awaited[-1]):
                    pending.awaited.pop()
                pending.awaited = pending.awaited or self._hurry(pending.offers[pending.owner].missing)
                if not pending.awaited:
                    steps.append(self.ask(block_hash))
        return steps

    def refused(self, peer: bytes, block_hash: bytes) -> Step:
        """Ask the next sender of the block, after the one that was asked last has answered that it lacks it.

        Once all senders have been asked, only a timeout causes another request.
        """
        pending = self._pending.get(block_hash)
        if pending is None or peer != next(reversed(pending.asked), None) or pending.attempts >= len(pending.offers):
            return None
        return self.ask(block_hash)

    def ask(self, block_hash: bytes) -> Ask | None:
        """Ask the block's next sender, in round-robin order, for the missing transactions.

        Return None if the block is not pending, or has just been given up after `ATTEMPTS_MAX` requests.
        """
        pending = self._pending.get(block_hash)
        if pending is None:
            return None
        peers = list(pending.offers)
        untried = [peer for peer in peers if peer not in pending.tried]
        # Each validator gets one request, before other senders and beyond the limit, which liars could use up.
        peer = next(iter(self._untried_validators(pending)), None)
        if peer is None:
            if pending.attempts >= ATTEMPTS_MAX:
                del self._pending[block_hash]
                return None
            peer = untried[0] if untried else peers[pending.attempts % len(peers)]
        offer = pending.offers[peer]
        if peer not in pending.tried:
            # Give this peer a body of its own to fill, so that no other peer's answer can be blamed on it.
            pending.tried.add(peer)
            offer = pending.offers[peer] = _Offer(offer.reassembly.for_peer())
        if offer.reassembly.stage is not Stage.POOLED:
            mark("whole-body-requested")
        for other in pending.offers.values():
            other.missing = {}  # gossip no longer fills any offer
        timeout = min(ANSWER_TIMEOUT << (pending.attempts // len(peers)), ANSWER_TIMEOUT_MAX)
        pending.attempts += 1
        pending.asked.pop(peer, None)  # so that the peer is inserted last
        pending.asked[peer] = None
        return Ask(peer, GetBlockTransactions(block_hash, offer.reassembly.missing()), timeout)

    def _untried_validators(self, pending: _Pending) -> list[bytes]:
        """Return the validators that have sent the block and were not asked: its author, then in order of arrival."""
        authors = {one.peer for one in pending.waiting if one.peer == author_of(one.message)}
        untried = (peer for peer in pending.offers if peer not in pending.tried and self._is_validator(peer))
        return sorted(untried, key=lambda peer: peer not in authors)

    def arrived(self, block: Block) -> tuple[Waiting, ...]:
        """Release the messages that waited for a block that arrived another way."""
        pending = self._pending.pop(block.hash, None)
        return tuple(pending.waiting) if pending is not None else ()

    def _make_room(self, peer: bytes) -> None:
        """Enforce the limits on waiting blocks, after one more has been counted against `peer`.

        A peer over its own limit loses its oldest offer. If only the total is too high, the peer with the most blocks
        does; validators are chosen last.
        """
        if len(self._pending) <= ASSEMBLIES_PER_PEER_MAX:  # too few blocks to exceed either limit
            return
        counts = Counter(pending.owner for pending in self._pending.values())
        if counts[peer] <= ASSEMBLIES_PER_PEER_MAX:
            if len(self._pending) <= ASSEMBLIES_MAX:
                return
            peer = max(counts, key=lambda owner: (not self._is_validator(owner), counts[owner]))
        block_hash, pending = next(item for item in self._pending.items() if item[1].owner == peer)
        self._withdraw(block_hash, pending, peer)
        if pending.offers:  # other peers offered it too, and it now counts against them
            self._make_room(pending.owner)

    def _fill_from_gossip(self, offer: _Offer, transactions: Sequence[Transaction]) -> bool:
        """Fill gossiped transactions into the offer; return whether they closed its last gap. No root is checked."""
        if not offer.missing:
            return False
        raw_by_index = {}
        for transaction in transactions:
            index = offer.missing.pop(transaction.hash[:SHORT_ID_BYTES], None)
            if index is not None:
                raw_by_index[index] = transaction.raw
        offer.reassembly.fill(raw_by_index)
        if offer.reassembly.stage is not Stage.POOLED:
            offer.missing = {}  # the body exceeds a block's size: stop using gossip, and let the sender supply it
            return False
        return not offer.missing

    def _take_if_complete(self, block_hash: bytes, pending: _Pending, peer: bytes, offer: _Offer) -> Ready | None:
        """Remove and return the block if the offer completes it. A false offer is withdrawn and raises InvalidBlock."""
        try:
            block = offer.reassembly.block()
        except InvalidBlock:
            self._withdraw(block_hash, pending, peer)
            raise
        if block is None:
            return None
        del self._pending[block_hash]
        return Ready(block, tuple(pending.waiting))

    def _withdraw(self, block_hash: bytes, pending: _Pending, peer: bytes) -> None:
        pending.withdraw(peer)
        if not pending.offers:
            del self._pending[block_hash]
