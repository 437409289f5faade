"""Base class for a liar of one's own: a whole honest node, with hooks on what it proposes and sends.

A *liar* is a simulated Byzantine node. Times are virtual ns.
"""

from collections.abc import Iterable, Iterator
from typing import Any

from raclette.chain.genesis import Genesis
from raclette.chain.ledger import Transaction
from raclette.engine.message import Message, author_of
from raclette.node.host import HostEffect, Transmit
from raclette.node.wire import parse
from raclette.primitives.errors import PeerFault
from raclette.protocols import find_protocol
from raclette.sim.liars.contract import LiarContext
from raclette.sim.liars.liar import Liar
from raclette.sim.liars.pooled import make_honest_node

# The fields of a frame that hold a consensus message: sent directly, or by gossip.
CONSENSUS_FIELDS = ("engine", "public_message")


def leader_timeout_ns(genesis: Genesis) -> int:
    """Return the time after which nodes replace a silent leader, before any back-off; 0 if the protocol has none."""
    return find_protocol(genesis.protocol).leader_timeout_ns(genesis.protocol_parameters)


class LyingNode(Liar):
    """A Byzantine node that behaves honestly until a subclass overrides `choose` or `send`.

    Attributes:
        context: Its number, key, peers, parameters and random generator.
        node: The honest node inside, with its `chain`, `mempool` and `engine`.
        leader_timeout: The ns after which honest nodes replace a silent leader; 0 if the protocol has no such timeout.
    """

    def __init__(self, context: LiarContext) -> None:
        self.context, self.node = context, make_honest_node(context)
        super().__init__(self.node)
        self.leader_timeout = leader_timeout_ns(self.node.config.genesis)
        pool: Any = self.node.mempool
        candidates, drawn = pool.candidates, pool.drawn
        pool.candidates = lambda skip=(): iter(self.choose(candidates(skip)))
        pool.drawn = lambda *arguments: list(self.choose(iter(drawn(*arguments))))

    def choose(self, pending: Iterator[Transaction]) -> Iterable[Transaction]:
        """Return the transactions that the node may propose. `pending` are those of its mempool, the best first."""
        return pending

    def send(self, now: int, frame: Transmit) -> Iterable[HostEffect]:
        """Return what replaces a frame that the honest node wants to send to `frame.peers`."""
        return (frame,)

    def message_in(self, frame: Transmit) -> Message | None:
        """Return the frame's consensus message; None for gossip of payments, sync and other frames without one."""
        try:
            parsed = parse(frame.frame)
            field = parsed.WhichOneof("content")
            return self.node.engine.decode(getattr(parsed, field).payload) if field in CONSENSUS_FIELDS else None
        except PeerFault:  # for example a message of validators that have since been replaced
            return None

    def has_signed(self, message: Message) -> bool:
        """Return whether this node is the message's author, and does not just relay it."""
        return author_of(message) == self.node_id

    def alter_effects(self, now: int, effects: tuple[HostEffect, ...]) -> tuple[HostEffect, ...]:
        altered: list[HostEffect] = []
        for effect in effects:
            altered += self.send(now, effect) if isinstance(effect, Transmit) else (effect,)
        return tuple(altered)
