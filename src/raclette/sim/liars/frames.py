"""Connection between a whole node, which sends and receives frames, and an adversary, which works on messages.

*Liars* (simulated Byzantine nodes) use it. A *frame* is an encoded message between peers. Each protocol's *adversary*
knows how to forge its consensus messages.

If validators change, a node runs one *bare* engine of the protocol per *term*, the period of one validator set.
`bare.enveloped` adds the term's label to a message; `bare.opened` removes it, or returns None for another term's.
"""

from collections.abc import Sequence
from types import SimpleNamespace

from raclette.engine.message import Message, carries_block
from raclette.node.host import Delivered, Lane, NodeEvent, Transmit
from raclette.node.node import Node
from raclette.node.wire import ConsensusMessage, parse
from raclette.primitives.errors import DecodeError, Misuse
from raclette.primitives.signing import Claim
from raclette.protocols import Protocol, find_protocol
from raclette.sim.harness.adversary import NODE_REMEMBERED_MAX, BareReplica, find_adversary
from raclette.sim.liars.contract import LiarContext
from raclette.sim.liars.pooled import make_honest_node
from raclette.sim.wrapped_engine import BareEngine, follow_engines


def can_forge(protocol: Protocol) -> bool:
    """Return whether the protocol's adversary signs messages of its own making."""
    # `ACCEPTED` names the forgeries that pass a node's *gate*, its check of format and signatures.
    return bool(find_adversary(protocol).ACCEPTED)


class OwnKey:
    """Stand-in for the simulator's `IdealSignatures`, which can sign as any node. This has only the liar's key."""

    def __init__(self, context: LiarContext) -> None:
        self._signer, self._verifier = context.signer, context.verifier

    def holds(self, claim: Claim) -> bool:
        """Return whether the signature is valid; False without a verifier."""
        return self._verifier is not None and self._verifier.holds(claim)

    def tag(self, author: bytes, digest: bytes) -> bytes:
        """Return the liar's signature of `digest`. Raises Misuse for another `author`."""
        if author != self._signer.public_key:
            raise Misuse(f"a liar (Byzantine node) cannot sign as node {author.hex()[:12]}; it has only its own key")
        return self._signer.sign(digest)


def bare_replica(bare: BareEngine | Node, context: LiarContext) -> BareReplica:
    """Return a node's engine as its adversary sees it: with only its own key, and no free proofs of work."""
    term = bare.term if isinstance(bare, BareEngine) and bare.number else None  # None in term 0
    # After a validator change, number the nodes with the term's validators first.
    ids = list(dict.fromkeys((*(term.record.validators if term else ()), *context.ids)))
    node_id = context.signer.public_key
    world = SimpleNamespace(signatures=OwnKey(context), ids=ids)
    return BareReplica(bare.engine, bare.chain, node_id, world, ids.index(node_id))


class Frames:
    """A liar's honest `node`, the `adversary` of its current engine, and the conversion of frames to messages."""

    def __init__(self, context: LiarContext) -> None:
        """Create the node. Raises Misuse if it is not a whole node."""
        self.node = make_honest_node(context)
        self._context = context
        follow_engines(self.node, self._begin)  # calls `_begin` now, and again for each later engine

    def _begin(self, bare: BareEngine) -> None:
        """Create the adversary of a new engine, such as that of the next term."""
        context, self.bare = self._context, bare
        make = find_adversary(find_protocol(context.protocol))
        self.adversary = make(bare_replica(bare, context), context.random, NODE_REMEMBERED_MAX)

    def hear(self, event: NodeEvent) -> ConsensusMessage | None:
        """Show the event's consensus message to the adversary and return it; None if the event has none."""
        if not isinstance(event, Delivered) or not isinstance(content := event.parcel.content, ConsensusMessage):
            return None
        if (message := self.bare.opened(content.message)) is not None:
            self.adversary.overhear(message)
        return content

    def open(self, frame: bytes) -> Message | None:
        """Decode one of the node's outgoing frames; return its consensus message if a liar may replace it, else None.

        A gossiped ("public") message is read only if the adversary lists types that it can alter (`GOSSIPED`). A
        proposal's frame lacks the whole block, so that is taken from the chain; the result is None if the chain lacks
        it.
        """
        try:
            parsed = parse(frame)
            name = parsed.WhichOneof("content")
            # "engine" is the frame's field for a consensus message that is sent directly.
            if name != "engine" and not (name == "public_message" and self.adversary.GOSSIPED):
                return None
            message = self.bare.opened(self.node.engine.decode(getattr(parsed, name).payload))
        except DecodeError:
            return None
        # `intercept` shows the message to the adversary, and returns whether it may be replaced.
        if message is None or not self.adversary.intercept(message):
            return None
        if not self.adversary.is_proposal(message) or not carries_block(message):
            return message
        block = self.node.chain.block(message.header.hash)
        return None if block is None else message.with_block(block)

    def wrap(self, peers: Sequence[bytes], message: Message) -> Transmit:
        """Encode a message for `peers`. A protocol that gossips its votes uses the traffic class (lane) of blocks."""
        gossiped = self.adversary.GOSSIPED
        frame = self.node.intake.frame(self.bare.enveloped(message), public=isinstance(message, gossiped))
        return Transmit(tuple(peers), Lane.BLOCKS if gossiped else Lane.CONSENSUS, frame, message.kind)

    def forge(self, *, refused: bool) -> tuple[str, Transmit] | None:
        """Draw a forgery that gates refuse or accept; return its name and its frame without receivers, or None."""
        adversary = self.adversary
        if not (names := adversary.forgeries(refused=refused)):
            return None
        message = adversary.forge(name := adversary.random.choice(names))
        return None if message is None else (name, self.wrap((), message))
