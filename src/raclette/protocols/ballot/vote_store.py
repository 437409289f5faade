"""In-memory store of ballot votes: the first of each voter at each (height, round).

`Polls` checks votes before it adds them, and counts them into *certificates*, the sets of votes that elect a block. The
branch with the heaviest certificates is the chain. Voters are node ids. BAL-n are rules of spec/ballot.md.
"""

from raclette.protocols.ballot.election import Votes
from raclette.protocols.ballot.messages import Vote

# Heights below the head whose votes still count: late ones make a certificate heavier, and so may move the head.
HEIGHTS_KEPT = 8
# BAL-40: the last round of a height in voting version 1.
ROUNDS_MAX = 64
# BAL-52: two-phase voting has no last round, so only this many of a voter's highest rounds at a height are kept.
ROUNDS_KEPT = 4
# BAL-51: a voter still votes, and repeats votes, this many rounds below its highest. It is less than `ROUNDS_KEPT`.
ROUNDS_BEHIND = 2


class VoteStore:
    """Votes by height, round and voter."""

    def __init__(self, rounds_kept: int = ROUNDS_MAX + 1) -> None:
        self._rounds_kept = rounds_kept
        self._heights: dict[int, dict[int, dict[bytes, Vote]]] = {}
        # (height, voter) -> rounds in which it has voted.
        self._rounds_by_voter: dict[tuple[int, bytes], list[int]] = {}

    def votes(self, height: int, round_number: int) -> Votes:
        """Return the votes of a round by voter, in the order in which they came."""
        return self._heights.get(height, {}).get(round_number, {})

    def get(self, height: int, round_number: int, voter: bytes) -> Vote | None:
        """Return the vote that counts, if there is one."""
        return self.votes(height, round_number).get(voter)

    def add(self, vote: Vote) -> bool:
        """Add a vote and return whether it is kept. The voter must have no vote at this (height, round) yet.

        If the voter then has more than `rounds_kept` rounds at the height, its lowest is dropped, which may be this
        one.
        """
        rounds = self._heights.setdefault(vote.height, {})
        rounds.setdefault(vote.round, {})[vote.voter] = vote
        voted = self._rounds_by_voter.setdefault((vote.height, vote.voter), [])
        voted.append(vote.round)
        if len(voted) > self._rounds_kept:
            lowest = min(voted)
            voted.remove(lowest)
            del rounds[lowest][vote.voter]
            if not rounds[lowest]:
                del rounds[lowest]
        return vote.round in voted

    def rounds(self, height: int) -> list[int]:
        """Return the rounds of a height with votes, ascending."""
        return sorted(self._heights.get(height, ()))

    def forget(self, below: int) -> None:
        """Remove the votes for lower heights, which can change nothing any more."""
        for height in [height for height in self._heights if height < below]:
            del self._heights[height]
        for key in [key for key in self._rounds_by_voter if key[0] < below]:
            del self._rounds_by_voter[key]

    def __len__(self) -> int:
        return sum(len(votes) for rounds in self._heights.values() for votes in rounds.values())
