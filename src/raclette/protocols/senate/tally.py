"""Votes of one kind at one height, with their seats added up as they arrive."""

from collections.abc import Iterator, Mapping
from typing import TypeVar

from raclette.protocols.senate.messages import Vote

V = TypeVar("V", bound=Vote)


class Tally(Mapping[bytes, V]):
    """One vote for each senator, by its node id. `seats` has the sums by round and block hash."""

    def __init__(self, weights: Mapping[bytes, int]) -> None:
        self._weights = weights
        self._votes: dict[bytes, V] = {}
        self.seats: dict[int, dict[bytes, int]] = {}

    def __getitem__(self, sender: bytes) -> V:
        return self._votes[sender]

    def __iter__(self) -> Iterator[bytes]:
        return iter(self._votes)

    def __len__(self) -> int:
        return len(self._votes)

    def __setitem__(self, sender: bytes, vote: V) -> None:
        """Count the vote with its sender's seats (SENATE-2), instead of that sender's earlier vote."""
        if sender in self._votes:
            self._add(self._votes[sender], -self._weights[sender])
        self._votes[sender] = vote
        self._add(vote, self._weights[sender])

    def _add(self, vote: V, seats: int) -> None:
        """SENATE-4: rounds and blocks are never added together. Empty sums are deleted, which bounds the table."""
        sums = self.seats.setdefault(vote.round, {})
        sums[vote.block_hash] = sums.get(vote.block_hash, 0) + seats
        if not sums[vote.block_hash]:
            del sums[vote.block_hash]
        if not sums:
            del self.seats[vote.round]
