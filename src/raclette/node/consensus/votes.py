"""Deferred verification of votes: frames wait undecoded until they can complete a quorum (see `engine.vote_counting`).

Votes for the same statement differ only at their end, in author number and signature. So once one is known, others are
recognised by their prefix and put aside. The vote that completes a quorum is verified with them, and the engine gets
them all at once. Later votes are never read, unless their author equivocates: then the engine gets both.

For example, with a quorum of 3 among 4: A's vote is verified, and `join` counts it and learns its prefix. `put_aside`
keeps B's frame. It declines C's, which would be the third, so that one is verified and `join` returns B's and C's votes
as one `Gathered` event. D's frame is put aside, and normally never read.

- The *engine* is the consensus state machine. A `ballot` is its description of one vote, a `VoteInfo`.
- A vote's *place* is what is being decided, such as (phase, view, height); its *statement* is the choice, such as a
  block hash. The *thresholds*, `ballot.acts_at`, are the ascending counts of equal votes at which the engine acts.
- A *frame* is an encoded message, which the *gate* decodes and verifies. Its *prefix* is all but the last `OWN_BYTES`.
- Peers and authors are both node ids. Until a frame is verified, the peer that sent it is presumed to be its author.

Nothing is deferred while some validators are not connected to each other, since relayed votes must be verified.

`mark` labels a rare branch that randomised tests must reach.
"""

from collections import Counter, deque
from collections.abc import Callable, Hashable

from raclette.chain.chain import Chain
from raclette.engine.events import Gathered, Received
from raclette.engine.message import Message
from raclette.engine.vote_counting import VoteInfo
from raclette.node.consensus.consensus_relay import ConsensusRelay
from raclette.node.consensus.vote_relay import VoteRelay
from raclette.node.gate import NodeGate
from raclette.node.outbound import Outbound
from raclette.node.peers.links import Links
from raclette.node.peers.peer_penalties import PeerPenalties
from raclette.node.wire import ConsensusMessage
from raclette.primitives.errors import PeerFault
from raclette.primitives.marks import mark
from raclette.primitives.signing import Verifier
from raclette.primitives.units import MILLISECOND
from raclette.protocols.committee import OWN_BYTES

# Before an engine timeout, deferred votes are delivered if their statement's first vote is at least this old. Younger
# ones stay deferred, which to the engine is no different from a network delay.
RELEASE_AFTER = 100 * MILLISECOND
# The first vote at a place *opens* it. This is the most tracked places that one author may have opened, which bounds
# the memory that a Byzantine one can fill. Votes at untracked places still reach the engine, one by one.
PLACES_MAX = 512
# For each author, the most remembered places that it could not open. Fewer places than this are voted on at once.
UNCOUNTED_MAX = 64


class _Box:
    """A ballot box: the votes for one statement at one place."""

    __slots__ = ("ballot", "deferred", "delivered", "kind", "place", "since")

    def __init__(self, ballot: VoteInfo, since: int, place: "dict[bytes, _Box]") -> None:
        self.ballot = ballot  # describes the first vote
        self.since = since  # when that vote was counted (ns)
        # The entry of `Votes._places` for `ballot.place`: all its boxes by statement, including this one.
        self.place = place
        self.kind = ""  # such as "commit"; set by the first vote that is not part of a larger message (`ballot.alone`)
        self.delivered: set[bytes] = set()  # authors whose votes the engine has
        self.deferred: dict[bytes, bytes] = {}  # peer -> its deferred, unverified frame

    def contradicts(self, author: bytes) -> bool:
        """Return whether the author has voted for another statement at this place."""
        return len(self.place) > 1 and any(
            author in other.delivered or author in other.deferred for other in self.place.values() if other is not self
        )

    def is_due(self) -> bool:
        """Return whether the deferred votes would take the engine over a threshold."""
        delivered = len(self.delivered)
        return any(delivered < count <= delivered + len(self.deferred) for count in self.ballot.acts_at)

    def is_useless(self, final: int) -> bool:
        """Return whether the deferred votes are obsolete, given the number of the last final block."""
        ballot = self.ballot
        # The votes are obsolete once the block with the number `useless_from` is final. If the engine has reached its
        # last threshold, the block `spent_from` suffices.
        return final >= (ballot.spent_from if len(self.delivered) >= ballot.acts_at[-1] else ballot.useless_from)


class Votes:
    """The votes that one node has delivered to its engine or deferred.

    `enqueue` queues an event for the engine. `out` serves only as the clock, and `blocks` only to encode frames.
    """

    def __init__(
        self,
        as_vote: Callable[[Message], VoteInfo | None],
        enqueue: Callable[[Gathered], None],
        chain: Chain,
        out: Outbound,
        links: Links,
        penalties: PeerPenalties,
        blocks: ConsensusRelay,
        vote_relay: VoteRelay,
        gate: NodeGate,
        verifier: Verifier,
    ) -> None:
        self._as_vote, self._enqueue, self._chain, self._out, self._links = as_vote, enqueue, chain, out, links
        self._penalties, self._blocks, self._vote_relay = penalties, blocks, vote_relay
        self._gate, self._verifier = gate, verifier
        # An index into `_places` for undecoded frames: prefix -> box. It lacks the boxes whose prefix is unknown.
        self._boxes: dict[bytes, _Box] = {}
        # Boxes that may hold deferred votes, for `release` to look at.
        self._recent: list[_Box] = []
        # All boxes: place -> statement -> box. Only `_may_open` drops any, when an author reaches `PLACES_MAX`.
        self._places: dict[Hashable, dict[bytes, _Box]] = {}
        # How many places each author has opened.
        self._opened: Counter[bytes] = Counter()
        # Author -> places at which its vote was not counted because of `PLACES_MAX`. No vote is deferred at those
        # places, since their count would be too low and could miss a quorum.
        self._uncounted: dict[bytes, deque[Hashable]] = {}
        # The final height at which obsolete places were last dropped.
        self._pruned_at_height = 0

    def put_aside(self, peer: bytes, frame: bytes) -> str:
        """Defer the frame and return its vote kind; return "" if it must be verified now."""
        box = self._boxes.get(frame[:-OWN_BYTES])
        # Defer only a vote for a known statement, from a linked peer (a key of `statuses`) that is not counted yet.
        if box is None or peer in box.delivered or peer not in self._links.statuses:
            return ""
        # If validators have reported missing links, this vote may have to be relayed.
        if self._vote_relay.reports and not self._vote_relay.is_idle:
            return ""
        earlier_frame = box.deferred.get(peer)
        if earlier_frame is None:
            # A vote that would reach a threshold, or that shows equivocation, is verified at once.
            if len(box.delivered) + len(box.deferred) + 1 in box.ballot.acts_at or box.contradicts(peer):
                return ""
            if not box.deferred:
                self._recent.append(box)
            box.deferred[peer] = frame
            self._links.heard[peer] = self._out.now  # the time of the peer's last message
        elif earlier_frame != frame:  # only one frame per peer is kept; an exact repeat is ignored
            return ""
        return box.kind

    def join(self, event: Received) -> Received | Gathered:
        """Count a verified message if it is a vote. Return `event`, or `Gathered` if deferred votes must join it."""
        ballot = self._as_vote(event.message)
        votes = () if ballot is None else self._count(ballot, event.message)
        if ballot is not None and ballot.alone:
            # The message is more than a vote, so it stays an event of its own, and the deferred votes are queued.
            self._deliver(votes)
        elif votes:
            return Gathered(event.now, (*votes, event.message))
        return event

    def count_own_vote(self, message: Message, frame: bytes) -> None:
        """Count a message that we send, if it is a vote. `frame` is its encoding, or empty if it had no receiver."""
        ballot = self._as_vote(message)
        if ballot is not None:
            # Cache our signature as verified, since it will come back in certificates.
            self._gate.trust(message.claims())
            self._deliver(self._count(ballot, message, frame))

    def release(self) -> None:
        """Deliver useful votes as `RELEASE_AFTER` says. Call before an engine timer fires, lest it overlook them."""
        now, final = self._out.now, self._chain.finalized.number
        boxes, self._recent = self._recent, []
        for box in boxes:
            if box.deferred and not box.is_useless(final):
                if box.since + RELEASE_AFTER <= now:
                    mark("deferred-votes-released")
                    self._deliver(self._verify_deferred(box, tuple(box.deferred)))
                else:
                    self._recent.append(box)

    def _deliver(self, votes: tuple[Message, ...]) -> None:
        if votes:
            self._enqueue(Gathered(self._out.now, votes))

    def _count(self, ballot: VoteInfo, message: Message, frame: bytes = b"") -> tuple[Message, ...]:
        """Count a vote that the engine gets now; return the deferred votes that it must get too."""
        author, place = ballot.author, self._places.get(ballot.place)
        if place is None:
            if not self._may_open(author, ballot.place):
                return ()
            place = self._places[ballot.place] = {}
        for statement, other in place.items():
            if statement != ballot.statement and (author in other.delivered or author in other.deferred):
                mark("deferred-vote-contradicted")
                # The author equivocates. Release its other vote, so that the engine sees both; count only that one.
                return self._verify_deferred(other, (author,))
        box = place.get(ballot.statement)
        if box is None:
            box = place[ballot.statement] = _Box(ballot, self._out.now, place)
        if not box.kind and not ballot.alone:
            # Learn the prefix by which `put_aside` recognises further votes for this statement.
            box.kind = message.kind
            frame = frame or self._blocks.frame(message, public=False)
            # The prefix is shared only if the encoding puts the author's signature, the first of the claims, last.
            if frame.endswith(message.claims()[0].signature):
                self._boxes[frame[:-OWN_BYTES]] = box
        box.delivered.add(author)
        box.deferred.pop(author, None)
        return self._verify_deferred(box, tuple(box.deferred)) if box.deferred and box.is_due() else ()

    def _may_open(self, author: bytes, place: Hashable) -> bool:
        """Count a new place against the author's limit, or return False. At the limit, forget obsolete places first."""
        if self._uncounted and any(place in places for places in self._uncounted.values()):
            return False
        final = self._chain.finalized.number
        if self._opened[author] >= PLACES_MAX and final > self._pruned_at_height:
            self._pruned_at_height = final
            self._boxes = {prefix: box for prefix, box in self._boxes.items() if box.ballot.useless_from > final}
            self._recent = [box for box in self._recent if box.ballot.useless_from > final]
            self._places = {
                place: boxes
                for place, boxes in self._places.items()
                if any(box.ballot.useless_from > final for box in boxes.values())
            }
            # A place was opened by the author of the first vote in its first box.
            self._opened = Counter(next(iter(boxes.values())).ballot.author for boxes in self._places.values())
        if self._opened[author] >= PLACES_MAX:
            self._uncounted.setdefault(author, deque(maxlen=UNCOUNTED_MAX)).append(place)
            return False
        self._opened[author] += 1
        return True

    def _verify_deferred(self, box: _Box, peers: tuple[bytes, ...]) -> tuple[Message, ...]:
        """Verify and return these peers' deferred votes; penalise the senders of invalid ones.

        Their frames leave `box.deferred`, and their real authors count as delivered, so the caller must pass the result
        to the engine. A peer without a deferred frame is skipped.
        """
        votes = []
        for peer in peers:
            frame = box.deferred.pop(peer, b"")
            try:
                content = self._gate.open(frame, self._verifier).content if frame else None
            except PeerFault as fault:
                self._penalties.fault(peer, fault.reason, fault.detail)
                continue
            if isinstance(content, ConsensusMessage):
                box.delivered.update([claim.author for claim in content.message.claims()])
                votes.append(content.message)
        return tuple(votes)
