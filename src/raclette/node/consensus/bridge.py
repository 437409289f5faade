"""Relay of signed messages between validators that have no direct link.

    A ---- W ---- U        the *bridge* W relays A's signed messages to U, and U's to A

`bridge_routes` finds out for whom this node is a bridge; normally all validators are linked, and nothing is relayed.
Only messages with a single signer, their *author*, are relayed; `peer` is the neighbour that delivered one. *Engines*,
the consensus state machines, themselves repeat certificates and unsigned messages hop by hop.

Any validator can claim a missing link and sign without end, so what is relayed must be bounded:

- A proposal is relayed only once our engine has accepted its block (RELAY-7). One that arrives early, before its parent
  or its view, waits for that. An engine accepts few blocks, so each is relayed once free of charge.
- All else is relayed within a budget of bytes (RELAY-9).

Each hop adds a delay; with n validators of d links each, a vote takes up to n*d frames instead of n-1. In the protocol
`hybrid` only committee members can verify votes, so only they relay. The alternatives are worse: gossip repairs its
paths in seconds, but votes need milliseconds; always relaying costs n^3 frames per phase; routing can be poisoned.
Times are in ns. RELAY-n are rules of spec/relay.md.
"""

from collections import OrderedDict, deque
from typing import NamedTuple

from raclette.chain.block import BLOCK_TRANSACTIONS_MAX
from raclette.chain.chain import Chain
from raclette.chain.header import Header
from raclette.chain.mempool import SHORT_ID_BYTES
from raclette.engine.message import Message, author_of, carries_block
from raclette.node.consensus.acceptance import is_accepted
from raclette.node.consensus.bounded_cache import remember
from raclette.node.consensus.bridge_routes import BridgeRoutes
from raclette.node.consensus.byte_budgets import ByteBudgets, Source
from raclette.node.consensus.engine_port import EnginePort, frame_of
from raclette.node.consensus.relayed_votes import REPEAT_AFTER, RelayedHashes, RelayStatus
from raclette.node.host import Lane
from raclette.node.outbound import Outbound
from raclette.node.peers.links import Links
from raclette.primitives.hashing import keccak256
from raclette.primitives.units import KIBIBYTE, SECOND

# The budget of relayed bytes refills with time and with each final block, and so keeps up with any honest votes.
BYTES_PER_SECOND, BYTES_PER_BLOCK = 8 * KIBIBYTE, 4 * KIBIBYTE
# Its burst covers a repetition of the longest proposal, and grows with the validators, as a view change's proof does.
BURST_BYTES, BURST_BYTES_PER_VALIDATOR = BLOCK_TRANSACTIONS_MAX * SHORT_ID_BYTES, 32 * KIBIBYTE
# The most early proposals of one source, and their bytes. An honest author has a few in flight.
EARLY_MAX, EARLY_BYTES_MAX = 8, 2 * BURST_BYTES
# The most accepted proposals that are remembered as relayed: far more than are ever undecided.
ACCEPTED_MAX = 4_096


class Relayable(NamedTuple):
    """A signed message that a validator has delivered. `word` is the hash of its encoding, which omits any body."""

    source: Source
    word: bytes


class _Outgoing(NamedTuple):
    """A message that is ready to be relayed. `header` is that of its block, if it has one."""

    relayable: Relayable
    header: Header | None
    frame: bytes
    kind: str
    arrived_at: int


class Bridge:
    """This node's relay of other validators' messages, and its use of other bridges."""

    def __init__(self, port: EnginePort, chain: Chain, out: Outbound, links: Links, routes: BridgeRoutes) -> None:
        # `port` holds the engine, `out` has the clock and sends frames, and `routes` knows who relies on this node.
        self._port, self._chain, self._out, self._links, self._routes = port, chain, out, links, routes
        self._relayed = RelayedHashes()  # the messages of the last few seconds, so that none circulates for ever
        self._budgets = ByteBudgets(
            lambda: out.now * BYTES_PER_SECOND // SECOND + chain.finalized.number * BYTES_PER_BLOCK
        )
        # The proposals that our engine has not accepted so far, oldest first. No queue is empty.
        self._early: dict[Source, deque[_Outgoing]] = {}
        # (author, block hash) of the proposals that were relayed free of charge, as an ordered set.
        self._accepted: OrderedDict[tuple[bytes, bytes], None] = OrderedDict()

    def relayable(self, peer: bytes, message: Message) -> Relayable | None:
        """Identify a direct message that bridges may relay; None for any other, and while no link is missing."""
        author = None if self._routes.is_idle else author_of(message)
        # A non-validator's copy is not relayed. Recording it would take room, and make a later copy a duplicate.
        if author is None or not self._routes.is_voter(peer):
            return None
        return Relayable(Source(peer, author), keccak256(self._port.engine.encode(message)))

    def is_echo(self, relayable: Relayable) -> bool:
        """Return whether our engine has just had this message. An author's own repetition is no echo."""
        peer, author = relayable.source
        return peer != author and self._relayed.has(self._out.now, relayable.word)

    def forward(self, relayable: Relayable, message: Message) -> None:
        """Relay a message to which our engine has not objected, to the validators without a link to its author."""
        source, now = relayable.source, self._out.now
        if not self._receivers(source):
            self._relayed.add(now, source, relayable.word)
            return
        header = message.header if carries_block(message) else None
        outgoing = _Outgoing(relayable, header, frame_of(self._port.engine, message, public=False), message.kind, now)
        if header is None or is_accepted(self._port.engine, self._chain, header.hash):
            self._relay(outgoing)
            return
        early = self._early.setdefault(source, deque(maxlen=EARLY_MAX))
        if all(one.relayable != relayable for one in early):
            early.append(outgoing)
        while len(early) > 1 and sum(len(one.frame) for one in early) > EARLY_BYTES_MAX:
            early.popleft()

    def forward_early(self) -> None:
        """Relay the early proposals that our engine has accepted by now. Call whenever it has acted."""
        for source, early in list(self._early.items()):
            for outgoing in list(early):
                if outgoing.header is not None and is_accepted(self._port.engine, self._chain, outgoing.header.hash):
                    self._relay(outgoing)
                elif self._out.now < outgoing.arrived_at + REPEAT_AFTER:  # later, its author's repetition serves
                    continue
                early.remove(outgoing)
            if not early:
                del self._early[source]

    def _receivers(self, source: Source) -> tuple[bytes, ...]:
        if source.author == self._links.node_id:
            return ()
        return tuple(receiver for receiver in self._routes.receivers(source.author) if receiver != source.peer)

    def _relay(self, outgoing: _Outgoing) -> None:
        """Send a message, unless it is over budget; it is then not recorded either, so another copy still counts."""
        (source, word), header, chain = outgoing.relayable, outgoing.header, self._chain
        # A proposal of a final block is no news, and a liar could make one for every block of the chain.
        is_final = header is not None and header.number <= chain.finalized.number and chain.is_canonical(header)
        is_free = header is not None and not is_final and (source.author, header.hash) not in self._accepted
        burst = BURST_BYTES + BURST_BYTES_PER_VALIDATOR * len(self._port.engine.validators())
        # A large message is refused sooner than a small one, so that repeated proposals leave room for votes.
        if not is_free and self._budgets.debt(source) + len(outgoing.frame) > burst:
            return
        if self._relayed.add(self._out.now, source, word) is not RelayStatus.NEWS:
            return
        if is_free and header is not None:
            remember(self._accepted, (source.author, header.hash), None, ACCEPTED_MAX)
        else:
            self._budgets.charge(source, len(outgoing.frame))
        self._out.transmit(self._receivers(source), Lane.CONSENSUS, outgoing.frame, outgoing.kind)

    def send_own(self, message: Message) -> None:
        """Send our message for an unlinked validator to all validators that have reported, unless recently done."""
        engine, reports, own_id = self._port.engine, self._routes.reports, self._links.node_id
        if not reports or author_of(message) != own_id:
            return
        if self._relayed.add(self._out.now, own_id, keccak256(engine.encode(message))) is RelayStatus.NEWS:
            bridges = tuple(peer for peer in self._links.among(self._routes.voters) if peer in reports)
            self._out.transmit(bridges, Lane.CONSENSUS, frame_of(engine, message, public=False), message.kind)

    def only_relayed(self, peer: bytes, message: Message) -> bool:
        """Return whether `peer` only relayed another validator's message and must not be penalised for it."""
        # A bridge may relay before its report arrives, if a Byzantine author has told only it of a missing link.
        author = author_of(message) if self._routes.reports or self._routes.is_voter(peer) else None
        return author is not None and author != peer and self._routes.is_voter(author)
