"""Invariants of HotStuff-2 beyond the general ones of `kit.lab` (Malkhi and Nayak 2023, section 4).

The simulator calls a checker's `said` for each message that an honest replica sends, and `after` for each event of any
replica. A `Violation` takes the name of the broken invariant first. HS-n are rules of spec/hotstuff.md.

A `round` is a view, and a certificate's `word` is the vote that its quorum signed. `below` is the certificate that a
proposal extends, or in a vote that certificate's view. A `Standpoint` reports a replica's highest certificate (`high`),
and `Again` proposes a certified block once more.
"""

from raclette.chain.header import Header
from raclette.engine.effects import Effect
from raclette.engine.events import Event, Received
from raclette.engine.message import Message
from raclette.protocols.hotstuff.messages import Again, Decision, Proposal, Standpoint, Vote
from raclette.protocols.kit.lab.invariants import Quorums
from raclette.protocols.records import BODY
from raclette.sim.harness.world import Checker, Replica, Violation


class Proofs(Quorums):
    """Invariant: a block is final by certificates of two consecutive views, the second built on the first."""

    def proves(self, replica: Replica, header: Header, proof: object) -> None:
        """Raise Violation unless the proof of a final block consists of two such certificates."""
        if not isinstance(proof, Decision):
            raise Violation("certificates", f"block {header.number}: no decision", replica.number)
        first, second = proof.first.word, proof.second.word
        if not first.round == second.round - 1 == second.below:
            detail = f"block {header.number}: final by view {first.round} and view {second.round} on {second.below}"
            raise Violation("certificates", detail, replica.number)


class Locks(Checker):
    """Invariant: an honest replica never votes on a lower certificate than before (HS-21).

    Nor does it report or propose on a lower one than it has received (HS-8, HS-20).
    """

    def __init__(self) -> None:
        # Replica number -> its last vote, which binds it across crashes.
        self._last_votes: dict[int, Vote] = {}
        # (replica number, count of its starts) -> highest view of a certificate in a received `Standpoint`. A replica
        # may forget those in a crash.
        self._highest_received: dict[tuple[int, int], int] = {}
        # (replica number, kind, view) of checked proposals. A retransmission may show an outdated certificate.
        self._checked_proposals: set[tuple[int, str, int]] = set()

    def said(self, replica: Replica, message: Message) -> None:
        if isinstance(message, Standpoint):
            certificate = message.high
        elif isinstance(message, Proposal | Again):
            key = replica.number, message.kind, message.round
            if key in self._checked_proposals:
                return
            self._checked_proposals.add(key)
            certificate = message.below
        else:
            return
        view = 0 if certificate is None else certificate.word.round
        known = self._highest_received.get((replica.number, replica.boots), 0)
        if replica.honest and view < known:
            detail = f"{replica.name} sends a {message.kind} with the certificate of view {view}, and knows {known}"
            raise Violation("view-base", detail, replica.number)

    def after(self, replica: Replica, event: Event, effects: tuple[Effect, ...]) -> None:
        if replica.honest:
            self._check_vote(replica, replica.engine.said(Vote))  # the last vote that the engine signed
            message = event.message if isinstance(event, Received) else None
            if isinstance(message, Standpoint) and message.high is not None:
                key = replica.number, replica.boots
                self._highest_received[key] = max(message.high.word.round, self._highest_received.get(key, 0))

    def _check_vote(self, replica: Replica, vote: Vote | None) -> None:
        """Check that the vote builds on a certificate at least as high as the replica's previous vote did.

        The caller reads the vote from the engine, not from the network. Votes go to this view's leader and the next, so
        a replica that leads both views never sends its own.
        """
        last = self._last_votes.get(replica.number)
        if vote is None or (last is not None and vote.round <= last.round):
            return
        if last is not None and vote.below < last.below:
            detail = f"{replica.name} votes on the certificate of view {vote.below}, after that of {last.below}"
            raise Violation("view-base", detail, replica.number)
        self._last_votes[replica.number] = vote


class Recorded(Checker):
    """Invariant: a block is on disk before a vote for it is sent (HS-43), also if it was proposed AGAIN."""

    def said(self, replica: Replica, message: Message) -> None:
        block = replica.chain.block(message.block_hash) if isinstance(message, Vote) else None
        # `height` is that of the last final block; blocks above it are stored under the key prefix `BODY`.
        if block is not None and block.number > replica.height and BODY + block.hash not in replica.disk.records:
            detail = f"{replica.name} votes for block {block.number}, which is not on its disk"
            raise Violation("unrecorded-vote", detail, replica.number)
