"""Completion of received blocks: fills their bodies from the mempool and from peers, and queues them for the engine.

A block travels as its header and *short ids*, but the *engine*, the consensus protocol's state machine, needs it whole.
`Assemblies` tracks the incomplete blocks without any I/O. It answers each event with a `Step`, which this module
carries out: wait for gossip, ask a peer (whose `body_server` replies to our `answered` or `refused`), or deliver.

A short id costs its author 8 bytes, but a validator that lacks the transaction may have to get all of it from this
node. So an author has a budget for the bytes that it lists from our mempool, and beyond that must send them itself
(RELAY-11). *Sync* is the separate download of missed blocks. RELAY-n are rules of spec/relay.md, and REP-n of
spec/repetition.md.
"""

from collections import OrderedDict
from collections.abc import Callable, Sequence
from contextlib import suppress

from raclette.chain.block import BLOCK_BYTES_MAX, BLOCK_TRANSACTIONS_MAX, Block
from raclette.chain.chain import Chain
from raclette.chain.compact import Lookup, Reassembly
from raclette.chain.header import Header
from raclette.chain.ledger import Transaction
from raclette.chain.mempool import SHORT_ID_BYTES, Mempool
from raclette.engine.events import Received
from raclette.engine.message import Message, author_of
from raclette.gossip.events import Topic
from raclette.node.consensus.acceptance import accepted_block, is_accepted
from raclette.node.consensus.block_reassembly import OWNER as ASSEMBLY
from raclette.node.consensus.block_reassembly import Ask, Assemblies, Ready, Step, Wait, Waiting
from raclette.node.consensus.bounded_cache import remember
from raclette.node.consensus.byte_budgets import ByteBudgets, Source
from raclette.node.consensus.engine_port import EnginePort
from raclette.node.host import Lane
from raclette.node.outbound import Outbound
from raclette.node.peers.links import Links
from raclette.node.peers.peer_penalties import PeerPenalties
from raclette.node.peers.pulls import LARGE_BYTES, Pulls
from raclette.node.wire import BlockTransactions, Gone, encode_get_block_transactions
from raclette.primitives.errors import PeerFault
from raclette.primitives.units import KIBIBYTE, SECOND

# Most peers whose outstanding answers are tracked: more than are ever linked.
OWING_MAX = 1_024
# Most bytes of transactions that stay cached after a block has included them, or a peer has sent them for one.
INCLUDED_BYTES_MAX = 2 * BLOCK_BYTES_MAX
# Completed blocks that are kept for sync: a few views of a pipelined engine.
ASSEMBLED_MAX = 16
# Lists that are kept for sync. Each has at most 160 KB.
LISTS_MAX = 64
# The budget of listed bytes. Each byte that the chain includes refills it too, so an honest author uses it up only by
# proposals that fail. The burst covers a full pipeline of the largest blocks.
LISTED_BYTES_PER_SECOND, LISTED_BYTES_BURST = 64 * KIBIBYTE, 4 * BLOCK_BYTES_MAX


class BodyFetcher:
    """The stage in which a consensus message waits for its block's transactions."""

    def __init__(
        self,
        port: EnginePort,
        chain: Chain,
        mempool: Mempool,
        out: Outbound,
        links: Links,
        penalties: PeerPenalties,
        pulls: Pulls,
        *,
        is_behind: Callable[[], bool],
        on_assembled: Callable[[], None],
        on_public_queued: Callable[[bytes, bytes, Message], None],
    ) -> None:
        """Start without waiting blocks.

        `port` holds the engine and its event queue. `out` sends frames, sets timers and has the time. `pulls` requests
        the transactions that peers have only announced. `is_behind()` says whether the node lacks final blocks.
        `on_assembled()` is called when `assembled` has gained a block, and `on_public_queued(block_hash, peer,
        message)` for each gossiped message that is queued for the engine with its block.
        """
        self._port, self._chain, self._mempool, self._out, self._links = port, chain, mempool, out, links
        self._penalties, self._pulls, self._is_behind = penalties, pulls, is_behind
        self._on_assembled, self._on_public_queued = on_assembled, on_public_queued
        # `hurry` moves the transactions that a block needs to the front of the queue of `pulls`.
        self._assemblies = Assemblies(lambda peer: peer in port.engine.validators(), pulls.hurry)
        # Peer -> number of our requests for transactions that it may still answer, however late or after reconnecting.
        self._owed: OrderedDict[bytes, int] = OrderedDict()
        # Transactions of the latest blocks by short id, and their bytes. Blocks of other leaders may repeat them.
        self._included: OrderedDict[bytes, Transaction] = OrderedDict()
        self._included_bytes = 0
        # The last completed blocks. The engine may not take one, if its view is over or its parent is missing. Sync
        # then takes the body from here instead of downloading it.
        self.assembled: OrderedDict[bytes, Block] = OrderedDict()
        # The lists of gossiped blocks that are left to sync, since their parents are missing.
        self._lists: OrderedDict[bytes, tuple[Header, bytes]] = OrderedDict()
        self.relayed = 0  # received answers for a block that their sender has not signed
        self._chain_bytes = 0  # of the transactions that the chain has included since the start
        self._listed = ByteBudgets(lambda: out.now * LISTED_BYTES_PER_SECOND // SECOND + self._chain_bytes)

    @property
    def waits(self) -> bool:
        """Whether a block waits for transactions."""
        return len(self._assemblies) > 0

    def arriving_from(self, block_hash: bytes) -> bytes | None:
        """Return the peer from which the transactions of a validator's block are on their way, if they are."""
        return self._assemblies.arriving_from(block_hash, self._links.moving)

    # Known transactions

    def count_included(self, included: Sequence[Transaction]) -> None:
        """Refill all authors' budgets by the bytes of a new head's transactions."""
        self._chain_bytes += sum([len(transaction.raw) for transaction in included])

    def keep_included(self, included: Sequence[Transaction]) -> None:
        """Keep a block's transactions for late requests and later blocks, if they are large or a link is busy."""
        # `moving` holds the peers whose link is busy with a transfer.
        threshold_bytes = 0 if self._links.moving else LARGE_BYTES
        for transaction in [tx for tx in included if len(tx.raw) > threshold_bytes]:
            if (short_id := transaction.hash[:SHORT_ID_BYTES]) not in self._included:
                self._included[short_id] = transaction
                self._included_bytes += len(transaction.raw)
        while self._included_bytes > INCLUDED_BYTES_MAX:
            self._included_bytes -= len(self._included.popitem(last=False)[1].raw)

    def recently_included(self, transaction_hash: bytes) -> Transaction | None:
        """Return a transaction that `keep_included` has kept, or None."""
        transaction = self._included.get(transaction_hash[:SHORT_ID_BYTES])
        return transaction if transaction is not None and transaction.hash == transaction_hash else None

    def proposed(self) -> set[bytes]:
        """Return the hashes of the transactions in the latest accepted blocks: own ones, and those completed here."""
        engine, chain = self._port.engine, self._chain
        above_head = [header.hash for header in chain.headers_beside() if header.number > chain.head.number]
        hashes = dict.fromkeys((*self.assembled, *above_head[-ASSEMBLED_MAX:]))
        accepted = (one for one in hashes if is_accepted(engine, chain, one))
        blocks = filter(None, (self.assembled.get(one) or chain.block(one) for one in accepted))
        return set[bytes]().union(*(block.transaction_hashes for block in blocks))

    def _by_short_id(self, short_id: bytes) -> Transaction | None:
        return self._mempool.by_short_id(short_id) or self._included.get(short_id)

    # Blocks

    def deliver_if_known(self, waiting: Waiting) -> bool:
        """Queue the message for the engine if this node has its block already; return whether it has."""
        block_hash = waiting.message.header.hash
        block = self.assembled.get(block_hash) or accepted_block(self._port.engine, self._chain, block_hash)
        if block is not None:
            self._deliver(block, (waiting,))
        return block is not None

    def keep_list(self, header: Header, short_ids: bytes) -> None:
        """Keep a block's list, for the case that sync proves the header. Nothing is checked until then."""
        if len(short_ids) <= SHORT_ID_BYTES * BLOCK_TRANSACTIONS_MAX:
            remember(self._lists, header.hash, (header, short_ids), LISTS_MAX)

    def without_download(self, block_hash: bytes) -> Block | None:
        """Return a block that sync wants, if it was completed here, or if the mempool has all of its kept list."""
        if (entry := self._lists.pop(block_hash, None)) is not None and block_hash not in self.assembled:
            with suppress(PeerFault):  # the list is only a hint
                if (block := Reassembly(*entry, self._by_short_id).block()) is not None:
                    remember(self.assembled, block_hash, block, ASSEMBLED_MAX)
        return self.assembled.get(block_hash)

    def fetch(self, waiting: Waiting, short_ids: bytes) -> None:
        """Begin to complete the message's block from its sender's list. Raises PeerFault if that is false."""
        # Both look-ups give the same result while `_included` is empty; the mempool's saves a call per transaction.
        lookup: Lookup = self._by_short_id if self._included else self._mempool.by_short_id
        source = self._source_of(waiting)
        # A node that is behind sees honest proposals long before its chain includes them.
        is_over_budget = source is not None and self._listed.debt(source) > LISTED_BYTES_BURST
        if is_over_budget and not self._is_behind():
            lookup = _nothing
        reassembly = Reassembly(waiting.message.header, short_ids, lookup)
        if source is not None and not is_over_budget:
            self._listed.charge(source, reassembly.size)
        self._execute_step(self._assemblies.add(waiting, reassembly))

    def _source_of(self, waiting: Waiting) -> Source | None:
        """Return whose budget a proposal uses; None for a block that work or a certificate has paid for."""
        author = author_of(waiting.message)
        if author is None:
            return None
        # Non-validators share one budget for each author, since their ids are free.
        return Source(waiting.peer if waiting.peer in self._port.engine.validators() else b"", author)

    def answered(self, peer: bytes, answer: BlockTransactions) -> None:
        """Handle requested transactions; if they are wrong, ask the next peer at once.

        Raises PeerFault if unrequested: decoding an answer costs far more than sending it.
        """
        if not self.is_owed(peer):
            raise PeerFault("unasked-answer", f"transactions of block {answer.block_hash.hex()[:16]}")
        self.settle(peer)
        self.relayed += self._assemblies.is_relayed_by(peer, answer.block_hash)
        # RELAY-10: an author may list the same transactions in each round, and they must not be fetched for each.
        self.keep_included([transaction for _, transaction in answer.transactions])
        try:
            self._execute_step(self._assemblies.answered(peer, answer.block_hash, answer.transactions))
        except PeerFault as fault:
            self._penalties.fault(peer, fault.reason, fault.detail)
            self._execute_step(self._assemblies.ask(answer.block_hash))

    def refused(self, peer: bytes, refusal: Gone) -> None:
        """Ask elsewhere for the transactions or the block that a peer cannot send (REP-14)."""
        if refusal.topic is Topic.TRANSACTIONS:
            self._pulls.refused(peer, refusal.ids)
            self.resume()
        else:
            self._execute_step(self._assemblies.refused(peer, refusal.ids[0]))  # the id is the block's hash

    def resume(self) -> None:
        """Request what blocks still lack if gossip will not bring it. Call when gossip's requests end or fail."""
        for step in self._assemblies.resume(self._pulls.expects):
            self._execute_step(step)

    def is_owed(self, peer: bytes) -> bool:
        """Return whether the peer has an unanswered request for transactions."""
        return peer in self._owed

    def settle(self, peer: bytes) -> None:
        """Deduct an answer, good or faulty. The request of one that has failed at the gate still times out."""
        self._set_answers_owed(peer, max(0, self._owed.get(peer, 0) - 1))

    def _set_answers_owed(self, peer: bytes, answers: int) -> None:
        """Set the number of answers that the peer may still send."""
        self._owed.pop(peer, None)  # reinserting moves the peer to the end, so it is evicted last
        if answers:
            self._owed[peer] = answers
            if len(self._owed) > OWING_MAX:
                self._owed.popitem(last=False)

    def fired(self, name: str) -> None:
        """Handle the timeout of a block's reconstruction."""
        # The timer's name is the block's hash. `unheard` holds the peers whose frames still wait to be decoded here.
        links = self._links
        busy = links.all() if self._out.now < links.saturated_until else links.busy()
        self._execute_step(self._assemblies.timed_out(bytes.fromhex(name), links.unheard, links.moving, busy))

    def arrived(self, block: Block) -> None:
        """Release the messages that waited for a block that sync fetched."""
        self._deliver(block, self._assemblies.arrived(block))

    def gossiped(self, transactions: Sequence[Transaction]) -> None:
        """Offer gossiped transactions to the blocks that wait for them."""
        for step in self._assemblies.gossiped(transactions):
            self._execute_step(step)

    def _execute_step(self, step: Step) -> None:
        """Do what `Assemblies` has decided for a block: wait, ask a peer for transactions, or deliver it.

        Each block has one timer. The node passes timers of the owner ASSEMBLY to `fired`.
        """
        if isinstance(step, Wait):
            self._out.set_timer(ASSEMBLY, step.block_hash.hex(), step.delay)
        elif isinstance(step, Ask):
            frame = encode_get_block_transactions(step.request)
            if step.peer in self._links:
                self._set_answers_owed(step.peer, self._owed.get(step.peer, 0) + 1)
                self._out.transmit((step.peer,), Lane.BLOCKS, frame, "get-block-transactions")
            # Set the timer even if the peer has disconnected, so that its expiry moves the reassembly on.
            self._out.set_timer(ASSEMBLY, step.request.block_hash.hex(), step.timeout)
        elif isinstance(step, Ready):
            self._out.cancel_timer(ASSEMBLY, step.block.hash.hex())
            self._deliver(step.block, step.waiting)
            remember(self.assembled, step.block.hash, step.block, ASSEMBLED_MAX)
            self._on_assembled()

    def _deliver(self, block: Block, waiting: Sequence[Waiting]) -> None:
        """Attach the complete block to each waiting message, and queue the messages for the engine."""
        for peer, message, public in waiting:
            whole = message.with_block(block)
            if public:
                self._on_public_queued(block.hash, peer, whole)
            self._port.enqueue(Received(self._out.now, peer, whole), straight=not public)


def _nothing(short_id: bytes) -> None:
    """Find no transaction."""
