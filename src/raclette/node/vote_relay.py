"""A bridge between validators that are not linked with each other.

    A ---- W ---- U        W passes on to U what A has signed, and to A what U has

Votes go straight to every linked validator, and where all are linked nothing else happens here. A validator that lacks
links says so in a status (`wire.Neighbours`); those that hear it answer with their own; then each knows for whom it is
a bridge (`neighbours`). Passed on is what one validator has signed, once the gate has verified it and our engine has
not found fault with it. Its receiver judges it by its author, and passes it on in turn, so it reaches everybody to whom
honest validators lead. Proofs and unsigned words go to neighbours only: engines tell those to each other hop by hop.
"""

from collections import OrderedDict
from typing import TYPE_CHECKING

from raclette.engine.message import Message, author_of, carries_block
from raclette.node.host import Lane
from raclette.node.neighbours import Neighbourhood
from raclette.node.relayed_votes import Heard, Words
from raclette.node.wire import Neighbours, encode_status
from raclette.primitives.hashing import keccak256
from raclette.primitives.units import MILLISECOND, SECOND

if TYPE_CHECKING:
    from raclette.node.node import Node

OWNER = "bridge"
TIMER = "neighbours"
# Links come up in a bunch: they get a moment before anybody hears of those that are missing.
SETTLE = 250 * MILLISECOND
# A link is missing when it has been gone for so long. A restart takes less, and nobody need hear of it.
PATIENCE = 30 * SECOND


class Bridge:
    """What a node does for validators that lack a link with each other, itself included."""

    def __init__(self, node: "Node") -> None:
        self._node = node
        self._links = node.links
        self._out = node.out
        self._neighbours = Neighbourhood(node.links)
        self._told: dict[bytes, Neighbours] = {}
        # peer -> when we lost the link, oldest first.
        self._lost: OrderedDict[bytes, int] = OrderedDict()
        # When our first link came up.
        self._began = 0
        self._settling = False
        self._words = Words()

    @property
    def _voters(self) -> tuple[bytes, ...]:
        """Those whose words must reach each other; nobody where blocks need no certificate, and votes go by gossip."""
        engine = self._node.engine
        return engine.validators() if engine.needs_certificate else ()

    # Links

    def missing(self) -> tuple[bytes, ...]:
        """The validators with which this one has no link now; empty if we are none."""
        voters = self._voters
        if self._links.node_id not in self._neighbours.members(voters):
            return ()
        return tuple(peer for peer in voters if peer not in self._links and peer != self._links.node_id)

    def reach(self) -> tuple[bytes, ...]:
        """The validators whose words can come to us, straight or over others, as far as we can tell."""
        return self._neighbours.reach(self._voters)

    def receivers(self, author: bytes) -> tuple[bytes, ...]:
        """The linked validators that lack a link with `author` and count on us for it."""
        return self._neighbours.receivers(author, self._voters) if self._neighbours else ()

    @property
    def is_used(self) -> bool:
        """Does any validator count on us for the words of another?"""
        return any(map(self.receivers, self._voters))

    @property
    def is_idle(self) -> bool:
        """Has every validator a link with every other, as far as anybody has told us? Then no word is passed on."""
        return not self._neighbours or self._neighbours.is_whole(self._voters)

    def up(self, peer: bytes) -> None:
        """A link is there."""
        self._lost.pop(peer, None)
        self._began = self._began or self._out.now
        self._changed()

    def down(self, peer: bytes) -> None:
        """A link is gone."""
        self._neighbours.said(peer, None)
        self._told.pop(peer, None)
        self._lost[peer] = self._out.now
        while self._lost and next(iter(self._lost.values())) + PATIENCE < self._out.now:
            self._lost.popitem(last=False)
        self._changed()

    def _changed(self) -> None:
        self._neighbours.changed()
        if self._told:
            self.look()

    def heard(self, peer: bytes, neighbours: Neighbours | None) -> None:
        """A peer's status came, with or without news of its links."""
        if neighbours is not None:
            self._neighbours.said(peer, neighbours)
        self.look()

    def look(self) -> None:
        """Have we something to say of our links? Then we do so in a moment."""
        if not self._settling and self._listeners():
            self._settling = True
            self._out.set_timer(OWNER, TIMER, SETTLE)

    def fired(self, _: str) -> None:
        """The moment is over."""
        self._settling = False
        listeners = self._listeners()
        if listeners:
            own = self._own()
            self._told.update(dict.fromkeys(listeners, own))
            status = encode_status(self._node.sync.own_status()._replace(neighbours=own))
            self._out.transmit(listeners, Lane.CONSENSUS, status, "status")

    def _listeners(self) -> tuple[bytes, ...]:
        """The peers that do not know of our links what they should. Those without a vote may bring us together with
        others (`live.validator_addresses`)."""
        if self._links.node_id not in self._neighbours.members(self._voters):
            return ()
        if not (self._neighbours or self._told or any(self._is_missed(peer) for peer in self.missing())):
            return ()
        own = self._own()
        return tuple(peer for peer in self._links.all() if self._told.get(peer) != own)

    def _is_missed(self, peer: bytes) -> bool:
        """Has this link been missing for long? If we cannot hear a quorum without it, one that never was is missed at
        once."""
        if peer not in self._lost:
            voters = len(self._voters)
            heard = len(self._links.among(self._voters)) + 1
            if heard < voters - (voters - 1) // 3:
                return True
        return self._lost.get(peer, self._began) + PATIENCE <= self._out.now

    def _own(self) -> Neighbours:
        missing, linked = self.missing(), self._links.among(self._voters)
        return Neighbours(frozenset(missing), True) if len(missing) < len(linked) else Neighbours(frozenset(linked))

    # Words

    def hear(self, peer: bytes, message: Message) -> Heard:
        """A message came straight from `peer`."""
        author = author_of(message) if self._neighbours else None
        if author is None or (carries_block(message) and message.block is None):
            return Heard.OURS  # the same words with their block are still to come, and must count as news then
        heard = self._words.add(self._out.now, peer, keccak256(self._node.engine.encode(message)))
        return Heard.OURS if heard is Heard.ECHO and peer == author else heard

    def pass_on(self, peer: bytes, message: Message) -> None:
        """Our engine has nothing against this news, which came from `peer`: on to those who lack its author."""
        author = author_of(message)
        if author is None or author == self._links.node_id:
            return
        voters = self._voters
        if peer in self._neighbours.members(voters):
            receivers = self._neighbours.receivers(author, voters)
            self._send(tuple(receiver for receiver in receivers if receiver != peer), message)

    def hand_out(self, message: Message) -> None:
        """Our own words for a validator that we have no link with: the bridges bring them to all such, once."""
        if not self._neighbours or author_of(message) != self._links.node_id:
            return
        word = keccak256(self._node.engine.encode(message))
        if self._words.add(self._out.now, self._links.node_id, word) is Heard.NEWS:
            linked = self._links.among(self._voters)
            self._send(tuple(peer for peer in linked if peer in self._neighbours), message)

    def excuses(self, peer: bytes, message: Message) -> bool:
        """Is `peer` but the messenger of another validator's words? Nobody is blamed for passing those on."""
        author = author_of(message) if self._neighbours else None
        return author not in (None, peer) and author in self._neighbours.members(self._voters)

    def _send(self, peers: tuple[bytes, ...], message: Message) -> None:
        if peers:
            self._out.transmit(peers, Lane.CONSENSUS, self._node.blocks.frame(message, public=False), message.kind)
