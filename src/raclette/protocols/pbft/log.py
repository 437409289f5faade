"""PBFT message log: each replica's latest votes for each height between the watermarks.

A slot keeps one PREPARE and one COMMIT per replica, of its highest view, which bounds the log. An honest replica's view
only grows; a Byzantine one that names an absurd view displaces only its own vote.

Votes are keyed by replica number. `vote.claim.digest` is the signed hash of the vote's phase and *statement* (view,
height, block hash), so equal digests mean matching votes. PBFT-n are rules of spec/pbft.md.
"""

from collections.abc import Iterable, Mapping
from enum import Enum
from operator import itemgetter

from raclette.protocols.pbft.messages import Commit, Prepare, PrePrepare, Vote

_REPLICA_NUMBER = itemgetter(0)


class Filing(Enum):
    """Result of recording a vote."""

    NEW = "counted"
    OLD = "said before, or overtaken by a later view"
    CONFLICT = "contradicts an earlier vote of the same replica for the same view and height"


class Slot:
    """Log entry of one height."""

    __slots__ = ("commits", "committed_view", "prepares", "proposal", "refused_view")

    def __init__(self) -> None:
        self.prepares: dict[int, Prepare] = {}
        self.commits: dict[int, Commit] = {}
        # A proposal that is neither accepted nor rejected yet, for example because its parent is not accepted.
        self.proposal: PrePrepare | None = None
        # The last view in which we rejected a proposal here, and the last in which we sent COMMIT; -1 for none.
        self.refused_view = -1
        self.committed_view = -1


def file_vote[AnyVote: Vote](votes: dict[int, AnyVote], vote: AnyVote) -> Filing:
    """Record `vote` unless its author already has one of the same or a later view."""
    old = votes.get(vote.sender)
    if old is not None:
        if old.view > vote.view:
            return Filing.OLD
        if old.view == vote.view:
            # PBFT-5: a vote counts once. A second, different one proves that its author equivocates.
            return Filing.OLD if old.claim.digest == vote.claim.digest else Filing.CONFLICT
    votes[vote.sender] = vote
    return Filing.NEW


def distinct_votes[AnyVote: Vote](votes: dict[int, AnyVote]) -> Iterable[AnyVote]:
    """Return one vote for each statement, in insertion order."""
    return {vote.claim.digest: vote for vote in votes.values()}.values()


def signatures_for(votes: Mapping[int, Vote], digest: bytes) -> tuple[tuple[int, bytes], ...]:
    """Return (replica number, signature) of the votes that sign exactly this digest, ascending."""
    # PBFT-6: votes of different views or for different blocks are never added together.
    # `vote.signed` is that pair. Sorting by the number alone is several times faster than comparing the pairs.
    return tuple(sorted([vote.signed for vote in votes.values() if vote.claim.digest == digest], key=_REPLICA_NUMBER))
