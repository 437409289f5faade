"""Gossip of consensus messages: drops duplicates, and passes on what this node has accepted.

A *public* message is spread to all nodes by Plumtree, in which a GRAFT requests an announced item. It is a block, or a
*statement*: a message without a block, such as a vote. Both share the topic BLOCKS. A statement is forwarded only if
the *engine*, the consensus protocol's state machine, publishes it again. A block is forwarded if `may_gossip` allows.

A block's id is its hash, which covers neither the list of its transactions nor an attached certificate. So a copy whose
list or certificate is false must not count as the block (RELAY-5), and a certificate is forwarded only as this node has
stored it (RELAY-8). RELAY-n are rules of spec/relay.md, and REP-n of spec/repetition.md.
"""

from collections import OrderedDict
from collections.abc import Sequence

from raclette.chain.chain import Chain
from raclette.chain.header import Header
from raclette.engine.message import Message, carries_block, is_closed, with_stored_certificate
from raclette.gossip.events import Topic
from raclette.node.consensus.acceptance import may_gossip
from raclette.node.consensus.bounded_cache import remember
from raclette.node.consensus.engine_port import EnginePort, frame_of
from raclette.node.consensus.thin_relay import ThinRelay
from raclette.node.peers.gossip_handler import GossipHandler
from raclette.node.wire import FarAhead, encode_engine
from raclette.primitives.hashing import keccak256

# The most gossiped blocks whose frames are kept to answer a GRAFT. GRAFTs come within seconds; sync serves the rest.
PUBLIC_FRAMES_MAX = 64
# The same limit for statements: enough for the votes of a few heights among the largest sets of voters.
STATEMENTS_MAX = 4_096


class ConsensusGossip:
    """This node's part in the gossip of blocks and statements."""

    def __init__(self, port: EnginePort, chain: Chain, gossip: GossipHandler, relay: ThinRelay) -> None:
        self._port, self._chain, self._gossip, self._relay = port, chain, gossip, relay
        # Gossiped blocks: block hash -> (frame, message kind).
        self._block_frames: OrderedDict[bytes, tuple[bytes, str]] = OrderedDict()
        # Statements by their hash: (frame, message kind) of published ones, and the sender of those only received.
        self._statements: OrderedDict[bytes, tuple[bytes, str]] = OrderedDict()
        self._statement_senders: OrderedDict[bytes, bytes] = OrderedDict()
        # Hashes of the statements published since the head last moved, as an ordered set.
        self._statements_to_repeat: OrderedDict[bytes, None] = OrderedDict()
        # The public blocks that are queued for the engine in this turn: block hash -> (sender, message).
        self.judging: dict[bytes, tuple[bytes, Message]] = {}
        # Gossip deals only in ids. These callbacks give it their frames, and say which ids need not be requested.
        gossip.serve(Topic.BLOCKS, self._payloads, lambda item: item in self._block_frames or item in self._statements)

    # Receiving

    def admits_statement(self, peer: bytes, statement: Message) -> bool:
        """Return whether a public statement is new, and remember its sender in case the engine publishes it."""
        if is_closed(statement):  # it can be any bytes, such as a block's header, so it must mark no hash as seen
            return True
        item = keccak256(self._port.engine.encode(statement))
        if not self._gossip.fresh(peer, Topic.BLOCKS, (item,)):
            return False
        remember(self._statement_senders, item, peer, STATEMENTS_MAX)
        return True

    def admits_block(self, peer: bytes, header: Header, *, has_body: bool) -> bool:
        """Return whether a public block may be news. Only a copy with a list of transactions marks it as seen."""
        if not has_body or not self._gossip.fresh(peer, Topic.BLOCKS, (header.hash,)):
            # A duplicate counts until its block may be gossiped. That of an orphan does not, since sync is fetching it.
            is_known_orphan = has_body and self._chain.header(header.parent_hash) is None
            if is_known_orphan or may_gossip(self._port.engine, self._chain, header.hash):
                return False
        is_old = header.number + PUBLIC_FRAMES_MAX <= self._chain.head.number
        return not is_old or self._chain.header(header.hash) is None  # a known old block is a replay

    def skip_far_block(self, peer: bytes, parsed: FarAhead) -> None:
        """Mark a block far above the head as seen by gossip; sync will fetch it."""
        if parsed.block_hash:  # empty unless the skipped message was a gossiped block
            self._gossip.fresh(peer, Topic.BLOCKS, (parsed.block_hash,))

    # Forwarding

    def note_queued(self, block_hash: bytes, peer: bytes, message: Message) -> None:
        """Note that a peer's public block is queued for the engine, so that `forward_accepted` decides on it."""
        self.judging[block_hash] = (peer, message)

    def forward_accepted(self) -> None:
        """Gossip the blocks in `judging` that the engine has accepted. Call after it has handled all queued events."""
        judged, self.judging = self.judging, {}
        for block_hash, (peer, message) in judged.items():
            vouched = with_stored_certificate(message, self._chain.certificate)
            if vouched is not None and may_gossip(self._port.engine, self._chain, block_hash):
                self._publish_block(block_hash, vouched, origin=peer)
            else:
                self.reject(block_hash)

    def reject(self, block_hash: bytes) -> None:
        """Do not forward this turn's copy of a block, and let another peer's copy or announcement count as new."""
        self.judging.pop(block_hash, None)
        self._gossip.forget(Topic.BLOCKS, (block_hash,))

    def publish(self, message: Message) -> None:
        """Gossip one of our own blocks, or a statement that the engine wants relayed."""
        if carries_block(message):
            self._publish_block(message.header.hash, message, origin=None)
            return
        payload = self._port.engine.encode(message)
        item = keccak256(payload)
        remember(self._statements, item, (encode_engine(payload, None, public=True), message.kind), STATEMENTS_MAX)
        remember(self._statements_to_repeat, item, None, STATEMENTS_MAX)
        origin = self._statement_senders.pop(item, None)  # None if the statement is our own
        self._gossip.publish(Topic.BLOCKS, (item,), origin, None if origin is None else self._relay.ring(origin))

    def _publish_block(self, block_hash: bytes, message: Message, origin: bytes | None) -> None:
        frame = frame_of(self._port.engine, message, public=True)
        remember(self._block_frames, block_hash, (frame, message.kind), PUBLIC_FRAMES_MAX)
        self._gossip.publish(Topic.BLOCKS, (block_hash,), origin, self._relay.of_block(origin))

    def repeat(self, peers: tuple[bytes, ...]) -> None:
        """Announce again the statements that have not led to a new head; a peer requests those it lacks (REP-4).

        One that the engine has not passed on may have come too early for it, and so counts as new again.
        """
        self._gossip.announce(peers, Topic.BLOCKS, tuple(self._statements_to_repeat))
        self._gossip.forget(Topic.BLOCKS, tuple(self._statement_senders))
        self._statement_senders.clear()

    def head_moved(self) -> None:
        """Stop repeating the statements so far. A peer that lacks them learns of the new head, and syncs its block."""
        self._statements_to_repeat.clear()

    def _payloads(self, ids: Sequence[bytes]) -> list[tuple[bytes, str]]:
        """Return (frame, message kind) for each of these block or statement hashes that is still cached."""
        entries = (self._block_frames.get(item) or self._statements.get(item) for item in ids)
        return [entry for entry in entries if entry is not None]
