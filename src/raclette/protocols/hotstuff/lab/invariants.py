"""Invariants of HotStuff-2 beyond those of the kit (Malkhi and Nayak 2023, section 4)."""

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
        # Its last vote counts after a crash, too; what was only shown does not.
        self._voted: dict[int, Vote] = {}
        self._shown: dict[tuple[int, int], int] = {}
        self._proposed: set[tuple[int, str, int]] = set()

    def said(self, replica: Replica, message: Message) -> None:
        if isinstance(message, Standpoint):
            certificate = message.high
        elif isinstance(message, Proposal | Again):
            place = replica.number, message.kind, message.round
            if place in self._proposed:
                return
            self._proposed.add(place)
            certificate = message.below
        else:
            return
        view = 0 if certificate is None else certificate.word.round
        known = self._shown.get((replica.number, replica.boots), 0)
        if replica.honest and view < known:
            detail = f"{replica.name} sends a {message.kind} with the certificate of view {view}, and knows {known}"
            raise Violation("view-base", detail, replica.number)

    def after(self, replica: Replica, event: Event, effects: tuple[Effect, ...]) -> None:
        if replica.honest:
            self._judge(replica, replica.engine.said(Vote))
            told = event.message if isinstance(event, Received) else None
            if isinstance(told, Standpoint) and told.high is not None:
                place = replica.number, replica.boots
                self._shown[place] = max(told.high.word.round, self._shown.get(place, 0))

    def _judge(self, replica: Replica, vote: Vote | None) -> None:
        """Check the replica's last vote, read from its engine: a leader of consecutive views does not send it."""
        last = self._voted.get(replica.number)
        if vote is None or (last is not None and vote.round <= last.round):
            return
        if last is not None and vote.below < last.below:
            detail = f"{replica.name} votes on the certificate of view {vote.below}, after that of {last.below}"
            raise Violation("view-base", detail, replica.number)
        self._voted[replica.number] = vote


class Recorded(Checker):
    """Invariant: a block is on disk before a vote for it is sent (HS-43), also if it was proposed AGAIN."""

    def said(self, replica: Replica, message: Message) -> None:
        block = replica.chain.block(message.block_hash) if isinstance(message, Vote) else None
        if block is not None and block.number > replica.height and BODY + block.hash not in replica.disk.records:
            detail = f"{replica.name} votes for block {block.number}, which is not on its disk"
            raise Violation("unrecorded-vote", detail, replica.number)
