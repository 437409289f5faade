"""Relay of consensus messages: sends blocks in compact form and reconstructs received ones for the engine.

Peers already have most of a block's transactions, so a block travels as its header and *short ids* (prefixes of the
transactions' hashes). The *engine*, the consensus protocol's state machine, needs whole blocks. On the way to it:

1. `received` looks the short ids up in the mempool, and hands the block to `Assemblies`.
2. `Assemblies` tracks incomplete blocks, but does no I/O. It answers each event with a `Step` for `_execute_step`:
   wait for gossip, ask a peer (whose `asked` replies to our `answered` or `refused`), or deliver the block.
3. `_deliver` queues the messages that waited for the block.
4. Once the engine has run, `gossip_accepted` forwards the gossiped blocks that it has accepted.

A message is either *direct* (`straight` in the engine's queue) or *public*: spread to all nodes by Plumtree gossip, in
which a GRAFT requests an announced item. A *statement* is a public message without a block, such as a vote; it is
forwarded only if the engine publishes it again. Blocks and statements share the gossip topic BLOCKS.

A *frame* is an encoded message, and its *kind* a label for traffic statistics. *Sync* is the separate download of
missed blocks. REP-n are rules of spec/repetition.md.
"""

from collections import OrderedDict
from collections.abc import Callable, Sequence
from contextlib import suppress
from typing import TypeVar

from raclette.chain.block import BLOCK_BYTES_MAX, Block
from raclette.chain.chain import Chain
from raclette.chain.compact import Reassembly, encode_short_ids
from raclette.chain.header import Header
from raclette.chain.ledger import Transaction
from raclette.chain.mempool import SHORT_ID_BYTES, Mempool
from raclette.engine.contract import optional_members
from raclette.engine.events import Received
from raclette.engine.message import Message, author_of, carries_block, is_closed
from raclette.gossip.events import Topic
from raclette.node.consensus.block_reassembly import OWNER as ASSEMBLY
from raclette.node.consensus.block_reassembly import Ask, Assemblies, Ready, Step, Wait, Waiting
from raclette.node.consensus.engine_port import EnginePort
from raclette.node.consensus.relayed_blocks import RelayedBlocks
from raclette.node.host import Lane
from raclette.node.outbound import Outbound
from raclette.node.peers.gossip_handler import GossipHandler
from raclette.node.peers.links import Links
from raclette.node.peers.peer_penalties import PeerPenalties
from raclette.node.peers.pulls import LARGE_BYTES
from raclette.node.wire import (
    BlockTransactions,
    ConsensusMessage,
    FarAhead,
    GetBlockTransactions,
    Gone,
    encode_block_transactions,
    encode_engine,
    encode_get_block_transactions,
    encode_gone,
)
from raclette.primitives.errors import InvalidHeader, NotYet, PeerFault
from raclette.primitives.hashing import keccak256

# The most gossiped blocks whose frames are kept to answer a GRAFT. GRAFTs come within seconds; sync serves the rest.
PUBLIC_FRAMES_MAX = 64
# The same limit for statements: enough for the votes of a few heights among the largest sets of voters.
STATEMENTS_MAX = 4_096
# Most peers whose outstanding answers are tracked: more than are ever linked.
OWING_MAX = 1_024
# The most bytes of transactions in one answer. It equals a block's limit, so that one answer can complete any block.
ANSWER_BYTES_MAX = BLOCK_BYTES_MAX
# Most bytes of transactions that stay cached after a block has included them.
INCLUDED_BYTES_MAX = 2 * BLOCK_BYTES_MAX
# Completed blocks that are kept for sync: a few views of a pipelined engine.
ASSEMBLED_MAX = 16
# A validator's requests for one current proposal that are answered outside its budget: one for the missing
# transactions, and one for the whole body. GRANTS_MAX bounds the pairs of validator and block that are remembered.
GRANTS_PER_BLOCK, GRANTS_MAX = 2, 16_384

K = TypeVar("K")
T = TypeVar("T")


class ConsensusRelay:
    """Handler of consensus messages between the wire and the engine."""

    def __init__(
        self,
        port: EnginePort,
        chain: Chain,
        mempool: Mempool,
        out: Outbound,
        links: Links,
        penalties: PeerPenalties,
        gossip: GossipHandler,
        fetch: Callable[[bytes, bytes], None],
    ) -> None:
        """Register with gossip.

        `port` holds the engine and its event queue. `out` sends frames, sets timers and has the time. `links` holds the
        connected peers. `fetch(peer, block_hash)` asks sync for a block and its missing ancestors.
        """
        self._port, self._chain, self._mempool, self._out, self._links = port, chain, mempool, out, links
        self._penalties, self._gossip, self._fetch = penalties, gossip, fetch
        # `gossip.pulls` requests the transactions that peers have only announced. `hurry` moves those that a block
        # needs to the front of its queue.
        self._assemblies = Assemblies(lambda peer: peer in port.engine.validators(), gossip.pulls.hurry)
        gossip.pulls.validators = lambda: port.engine.validators()
        # Gossiped blocks: block hash -> (frame, message kind).
        self._block_frames: OrderedDict[bytes, tuple[bytes, str]] = OrderedDict()
        # Statements by their hash: (frame, message kind) of published ones, and the sender of those only received.
        self._statements: OrderedDict[bytes, tuple[bytes, str]] = OrderedDict()
        self._statement_senders: OrderedDict[bytes, bytes] = OrderedDict()
        # Hashes of the statements published since the head last moved, as an ordered set.
        self._statements_to_repeat: OrderedDict[bytes, None] = OrderedDict()
        # Public blocks between steps 3 and 4: block hash -> (sender, frame, message kind).
        self.judging: dict[bytes, tuple[bytes, bytes, str]] = {}
        # Peer -> number of our requests for transactions that it may still answer, however late or after reconnecting.
        self._owed: OrderedDict[bytes, int] = OrderedDict()
        # Transactions of the latest blocks by short id, and their bytes. Blocks of other leaders may repeat them.
        self._included: OrderedDict[bytes, Transaction] = OrderedDict()
        self._included_bytes = 0
        # The last completed blocks. The engine may not take one, if its view is over or its parent is missing. Sync
        # then takes the body from here instead of downloading it.
        self.assembled: OrderedDict[bytes, Block] = OrderedDict()
        # Whether a block was completed since sync last looked at `assembled`. Sync's handler resets it.
        self.has_assembled = False
        # (validator, block hash) -> the number of its requests that `grants_request` has granted.
        self._grants: OrderedDict[tuple[bytes, bytes], int] = OrderedDict()
        self._relayed_blocks = RelayedBlocks()
        # Gossip deals only in ids. These callbacks give it their frames, and say which ids need not be requested.
        gossip.serve(Topic.BLOCKS, self._payloads, lambda item: item in self._block_frames or item in self._statements)

    @property
    def waits(self) -> bool:
        """Whether a block waits for transactions."""
        return len(self._assemblies) > 0

    def is_arriving(self, block_hash: bytes) -> bool:
        """Return whether the transactions of a validator's block are on their way."""
        return self._assemblies.is_arriving(block_hash, self._links.moving)

    def keep_included(self, included: Sequence[Transaction]) -> None:
        """Keep a new head's transactions for late requests and later blocks, if they are large or a link is busy."""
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

    def _by_short_id(self, short_id: bytes) -> Transaction | None:
        return self._mempool.by_short_id(short_id) or self._included.get(short_id)

    # Sending

    def frame(self, message: Message, *, public: bool) -> bytes:
        """Encode a consensus message as a frame, with its block's body (if any) as short ids."""
        block = message.block if carries_block(message) else None
        ids = None if block is None else encode_short_ids(block.transaction_hashes)
        return encode_engine(self._port.engine.encode(message), ids, public=public)

    def publish(self, message: Message) -> None:
        """Gossip one of our own blocks, or a statement that the engine wants relayed."""
        if not carries_block(message):
            payload = self._port.engine.encode(message)
            item = keccak256(payload)
            _cache(self._statements, item, (encode_engine(payload, None, public=True), message.kind), STATEMENTS_MAX)
            _cache(self._statements_to_repeat, item, None, STATEMENTS_MAX)
            # `origin` is the peer that the statement came from; None if it is our own.
            self._gossip.publish(Topic.BLOCKS, (item,), origin=self._statement_senders.pop(item, None))
            return
        block_hash = message.header.hash
        self._cache_block_frame(block_hash, self.frame(message, public=True), message.kind)
        self._gossip.publish(Topic.BLOCKS, (block_hash,))

    def repeat(self) -> None:
        """Announce again the statements that have not led to a new head; a peer requests those it lacks (REP-4)."""
        self._gossip.announce(self._links.all(), Topic.BLOCKS, tuple(self._statements_to_repeat))

    def head_moved(self) -> None:
        """Stop repeating the statements so far. A peer that lacks them learns of the new head, and syncs its block."""
        self._statements_to_repeat.clear()

    def _cache_block_frame(self, block_hash: bytes, frame: bytes, kind: str) -> None:
        self._block_frames[block_hash] = (frame, kind)
        if len(self._block_frames) > PUBLIC_FRAMES_MAX:
            self._block_frames.popitem(last=False)

    def _payloads(self, ids: Sequence[bytes]) -> list[tuple[bytes, str]]:
        """Return (frame, message kind) for each of these block or statement hashes that is still cached."""
        entries = (self._block_frames.get(item) or self._statements.get(item) for item in ids)
        return [entry for entry in entries if entry is not None]

    # Receiving

    def received(self, peer: bytes, parsed: ConsensusMessage) -> None:
        """Queue a peer's message for the engine, at once or when its block is complete. Raises PeerFault.

        Duplicates from gossip are dropped. A message is queued at once if it has no block, if the chain has its block,
        or if it has only a header. Any other message waits until its block's body has been reassembled.
        """
        message = parsed.message
        if not carries_block(message):
            # An undecoded message can be any bytes, such as a block's header, so it must not mark its hash as seen.
            if not parsed.public or is_closed(message) or self._is_new_statement(peer, message):
                self._port.enqueue(Received(self._out.now, peer, message), straight=not parsed.public)
            return
        if parsed.public and self._port.engine.needs_certificate and author_of(message) is not None:
            # Where certificates make blocks final, only final blocks are gossiped. A message that one validator has
            # signed is about a block that is not final yet, so it counts as direct whatever its flag says.
            parsed = parsed._replace(public=False)
        block_hash = message.header.hash
        if parsed.public and parsed.short_ids is not None:  # a header alone must not mark the block as seen
            # `fresh` marks the ids as seen, and returns the new ones. A duplicate still counts while its block is
            # incomplete, since the first sender's list of short ids may have been false.
            is_fresh = self._gossip.fresh(peer, Topic.BLOCKS, (block_hash,))
            if not is_fresh and block_hash not in self._assemblies:
                return
        if parsed.public and self._is_stale(message.header):
            return
        waiting = Waiting(peer, message, parsed.public)
        block = self._chain.block(block_hash)
        if block is not None:
            self._deliver(block, (waiting,))
            return
        # With certificates, a direct message is part of the voting, and its header is left to the engine.
        must_check_header = parsed.public or not self._port.engine.needs_certificate
        if must_check_header and not self._should_reassemble(peer, message.header):
            return
        if parsed.short_ids is None:  # a header without a body
            self._port.enqueue(Received(self._out.now, peer, message), straight=not parsed.public)
            return
        # Both look-ups give the same result while `_included` is empty; the mempool's saves a call per transaction.
        lookup = self._by_short_id if self._included else self._mempool.by_short_id
        reassembly = Reassembly(message.header, parsed.short_ids, lookup)
        self._execute_step(self._assemblies.add(waiting, reassembly))

    def skip_far_block(self, peer: bytes, parsed: FarAhead) -> None:
        """Mark a block far above the head as seen by gossip; sync will fetch it."""
        if parsed.block_hash:  # empty unless the skipped message was a gossiped block
            self._gossip.fresh(peer, Topic.BLOCKS, (parsed.block_hash,))

    def _is_new_statement(self, peer: bytes, statement: Message) -> bool:
        """Return whether a public statement is new, and remember its sender in case the engine publishes it."""
        item = keccak256(self._port.engine.encode(statement))
        if not self._gossip.fresh(peer, Topic.BLOCKS, (item,)):
            return False
        _cache(self._statement_senders, item, peer, STATEMENTS_MAX)
        return True

    def _is_stale(self, header: Header) -> bool:
        """Return whether the block is known and PUBLIC_FRAMES_MAX or more below the head: a replay, not news."""
        return header.number + PUBLIC_FRAMES_MAX <= self._chain.head.number and (
            self._chain.header(header.hash) is not None
        )

    def _should_reassemble(self, peer: bytes, header: Header) -> bool:
        """Check a block's header, and return whether its body should be reconstructed.

        Raises PeerFault. A block on an unknown parent, or far below the head, is left to sync.
        """
        parent = self._chain.header(header.parent_hash)
        if parent is None:
            check_orphan = optional_members(self._port.engine).check_orphan
            if check_orphan is not None:
                # Check the proof of work first. Otherwise an invented header would cause requests to several peers.
                check_orphan(header)
            self._fetch(peer, header.hash)
            return False
        if header.number != parent.number + 1:
            raise InvalidHeader("header-number", f"{header.number} after {parent.number}")
        if self._forks_far_below_head(parent):
            return False
        with suppress(NotYet):  # the header cannot be judged yet; the engine decides whether to keep the block
            self._port.engine.check_header(header, parent, self._chain.header, self._out.now)
        return True

    def _forks_far_below_head(self, parent: Header) -> bool:
        """Return whether the branch of `parent` forks far below the head.

        A block there may be cheap to make, but executing it needs an old state, which may cost a walk through the whole
        chain. If the branch is heavier, its peers claim more weight and sync follows it.
        """
        # How many blocks below the head a branch may fork; None if the protocol sets no limit. The loop walks back to
        # the fork point, the first ancestor on our chain. No limit, or a missing ancestor, counts as not far.
        max_depth = optional_members(self._port.engine).light_fork_max
        cursor: Header | None = parent
        for _ in range((max_depth or 0) + 1):
            if max_depth is None or cursor is None:
                return False
            if self._chain.is_canonical(cursor):
                return cursor.number + max_depth < self._chain.head.number
            cursor = self._chain.header(cursor.parent_hash)
        return True  # the side branch alone is longer than `max_depth`

    def answered(self, peer: bytes, answer: BlockTransactions) -> None:
        """Handle requested transactions; if they are wrong, ask the next peer at once.

        Raises PeerFault if unrequested: decoding an answer costs far more than sending it.
        """
        owed = self._owed.get(peer, 0)
        if not owed:
            raise PeerFault("unasked-answer", f"transactions of block {answer.block_hash.hex()[:16]}")
        self._set_answers_owed(peer, owed - 1)
        try:
            self._execute_step(self._assemblies.answered(peer, answer.block_hash, answer.transactions))
        except PeerFault as fault:
            self._penalties.fault(peer, fault.reason, fault.detail)
            self._execute_step(self._assemblies.ask(answer.block_hash))

    def refused(self, peer: bytes, refusal: Gone) -> None:
        """Ask elsewhere for the transactions or the block that a peer cannot send (REP-14)."""
        if refusal.topic is Topic.TRANSACTIONS:
            self._gossip.pulls.refused(peer, refusal.ids)
            self.resume()
        else:
            self._execute_step(self._assemblies.refused(peer, refusal.ids[0]))  # the id is the block's hash

    def resume(self) -> None:
        """Request what blocks still lack if gossip will not bring it. Call when gossip's requests end or fail."""
        for step in self._assemblies.resume(self._gossip.pulls.expects):
            self._execute_step(step)

    def is_owed(self, peer: bytes) -> bool:
        """Return whether the peer has an unanswered request for transactions."""
        return peer in self._owed

    def settle(self, peer: bytes) -> None:
        """Deduct an answer that has failed at the gate. Its block is unknown, so that block's request times out."""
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
        self._execute_step(self._assemblies.timed_out(bytes.fromhex(name), self._links.unheard, self._links.moving))

    def arrived(self, block: Block) -> None:
        """Release the messages that waited for a block that sync fetched."""
        self._deliver(block, self._assemblies.arrived(block))

    def asked(self, peer: bytes, ask: GetBlockTransactions) -> None:
        """Answer a request for transactions of a block; refuse it if the block is unknown."""
        block = self._chain.block(ask.block_hash) or self._block_beside_chain(ask.block_hash)
        if block is None:
            self._out.transmit((peer,), Lane.BLOCKS, encode_gone(Topic.BLOCKS, (ask.block_hash,)), "gone")
            return
        count = len(block.transactions)
        if any(index >= count for index in ask.indexes):
            raise PeerFault("bad-index", f"block {block.number} has {count} transactions")
        items: list[tuple[int, bytes]] = []
        bytes_left = ANSWER_BYTES_MAX
        for index in ask.indexes or range(count):  # a request without indexes asks for the whole body
            raw = block.transactions[index]
            bytes_left -= len(raw)
            if bytes_left < 0:
                break
            items.append((index, raw))
        frame = encode_block_transactions(ask.block_hash, items)
        self._out.transmit((peer,), Lane.BLOCKS, frame, "block-transactions")

    def grants_request(self, peer: bytes, block_hash: bytes) -> bool:
        """Count a request for transactions; return whether it is one of a validator's first for a current proposal."""
        granted = self._grants.get((peer, block_hash), 0)
        if granted >= GRANTS_PER_BLOCK or peer not in self._port.engine.validators():
            return False
        header = self._chain.header(block_hash)
        # The last final block counts, since the asker may be about to finalise it.
        if header.number < self._chain.finalized.number if header else self._block_beside_chain(block_hash) is None:
            return False
        _cache(self._grants, (peer, block_hash), granted + 1, GRANTS_MAX)
        return True

    def keep_for_relay(self, author: bytes, block: Block) -> bool:
        """Make sure that `asked` can serve a block of `author`, which is about to be relayed; False if it cannot."""
        if not block.transactions or self._is_stored(block.hash):
            return True
        return self._relayed_blocks.keep(self._out.now, author, block, self._is_stored)

    def _is_stored(self, block_hash: bytes) -> bool:
        return self._chain.header(block_hash) is not None or self._block_from_engine(block_hash) is not None

    def _block_beside_chain(self, block_hash: bytes) -> Block | None:
        return self._relayed_blocks.get(block_hash) or self._block_from_engine(block_hash)

    def _block_from_engine(self, block_hash: bytes) -> Block | None:
        """Return a block that the engine's messages carry but the chain never stores."""
        find_block = optional_members(self._port.engine).carried  # None if the engine lacks this method
        return find_block(block_hash) if find_block is not None else None

    def gossip_accepted(self) -> None:
        """Gossip the public blocks that the engine accepted. Call after it has handled all queued events."""
        judged, self.judging = self.judging, {}
        for block_hash, (peer, frame, kind) in judged.items():
            if self._chain.header(block_hash) is not None:  # an accepted block is in the chain by now
                self._cache_block_frame(block_hash, frame, kind)
                self._gossip.publish(Topic.BLOCKS, (block_hash,), origin=peer)

    def drop(self, block_hash: bytes) -> None:
        """Do not gossip a public block that raised an error in the engine."""
        self.judging.pop(block_hash, None)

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
            _cache(self.assembled, step.block.hash, step.block, ASSEMBLED_MAX)
            self.has_assembled = True

    def _deliver(self, block: Block, waiting: Sequence[Waiting]) -> None:
        """Attach the complete block to each waiting message, and queue the messages for the engine."""
        for peer, message, public in waiting:
            whole = message.with_block(block)
            if public:
                self.judging[block.hash] = (peer, self.frame(whole, public=True), whole.kind)
            self._port.enqueue(Received(self._out.now, peer, whole), straight=not public)


def _cache(cache: OrderedDict[K, T], key: K, value: T, max_entries: int) -> None:
    """Store an entry, and evict the oldest if there are too many."""
    cache[key] = value
    if len(cache) > max_entries:
        cache.popitem(last=False)
