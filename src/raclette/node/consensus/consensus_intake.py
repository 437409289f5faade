"""Entry of peers' consensus messages: decides whether each is dropped, goes to the engine, or waits for its block.

The *engine* is the consensus protocol's state machine. A message is either *direct* (`straight` in the engine's queue)
or *public*: spread to all nodes by gossip. Peers already have most of a block's transactions, so a block travels as its
header and *short ids* (prefixes of the transactions' hashes). A received message passes these stages, each once:

1. This module drops what is known or cannot be used.
2. `body_fetcher` completes its block, if it has one, and queues it for the engine.
3. `engine_effects` gives it to the engine.
4. If the engine has accepted it, `bridge` relays a direct message, and `consensus_gossip` a public one.

`body_server` then answers the receivers' requests for its transactions. *Sync* is the separate download of missed
blocks. RELAY-n are rules of spec/relay.md.
"""

from collections.abc import Callable
from contextlib import suppress

from raclette.chain.chain import Chain
from raclette.chain.header import Header
from raclette.engine.contract import optional_members
from raclette.engine.events import Received
from raclette.engine.message import Message, author_of, carries_block
from raclette.node.consensus.block_reassembly import Waiting
from raclette.node.consensus.body_fetcher import BodyFetcher
from raclette.node.consensus.consensus_gossip import ConsensusGossip
from raclette.node.consensus.engine_port import EnginePort, frame_of
from raclette.node.health.turnout import Turnout
from raclette.node.outbound import Outbound
from raclette.node.wire import ConsensusMessage, Stale
from raclette.primitives.errors import InvalidHeader, NotYet, PeerFault


class ConsensusIntake:
    """The first stage of a consensus message between the gate and the engine."""

    def __init__(
        self,
        port: EnginePort,
        chain: Chain,
        out: Outbound,
        gossip: ConsensusGossip,
        bodies: BodyFetcher,
        fetch: Callable[[bytes, bytes], None],
        turnout: Turnout,
    ) -> None:
        """`port` holds the engine and its queue. `fetch(peer, block_hash)` asks sync for a block and its ancestors."""
        self._port, self._chain, self._out = port, chain, out
        self._gossip, self._bodies, self._fetch = gossip, bodies, fetch
        self.turnout = turnout
        self.relayed = 0  # received messages that another node than their sender has signed

    def frame(self, message: Message, *, public: bool) -> bytes:
        """Encode a consensus message as the frame that `received` takes; for simulated liars and tests."""
        return frame_of(self._port.engine, message, public=public)

    def received(self, peer: bytes, parsed: ConsensusMessage) -> None:
        """Queue a peer's message for the engine, at once or when its block is complete. Raises PeerFault."""
        message, short_ids, public = parsed
        author = author_of(message)
        self.relayed += author not in (None, peer)
        if author == peer:
            self.turnout.hear(self._out.now, peer, message)
        if not carries_block(message):
            if not public or self._gossip.admits_statement(peer, message):
                self._port.enqueue(Received(self._out.now, peer, message), straight=not public)
            return
        header, needs_certificate = message.header, self._port.engine.needs_certificate
        # Where certificates make blocks final, only final blocks are gossiped. A message that one validator has signed
        # is about a block that is not final yet, so it counts as direct whatever its flag says.
        public = public and not (needs_certificate and author is not None)
        if public and not self._gossip.admits_block(peer, header, has_body=short_ids is not None):
            return
        waiting = Waiting(peer, message, public)
        if self._bodies.deliver_if_known(waiting):
            return
        # With certificates, a direct message is part of the voting, and its header is left to the engine.
        if (public or not needs_certificate) and not self._should_reassemble(peer, header):
            if short_ids:
                self._bodies.keep_list(header, short_ids)
            return
        if short_ids is not None:
            try:
                self._bodies.fetch(waiting, short_ids)
            except PeerFault:
                self._gossip.reject(header.hash)
                raise
        # RELAY-4: any forwarder can strip a proposal of its body, and an engine would take that for the author's word.
        elif author is None:
            self._port.enqueue(Received(self._out.now, peer, message), straight=not public)

    def note_stale(self, peer: bytes, stale: Stale) -> None:
        """Count a vote that the gate has skipped as obsolete towards its sender's turnout."""
        if author_of(stale.message) == peer:  # the link stands in for the unverified signature
            self.turnout.hear(self._out.now, peer, stale.message)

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
