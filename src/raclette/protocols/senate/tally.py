"""Votes of one kind at one height, with their seats added up as they arrive.

A voter (*senator*) weighs as much as the committee seats that it owns. SENATE-n are rules of spec/senate.md.
"""

from collections.abc import Iterator, Mapping

from raclette.protocols.senate.messages import Vote


class Tally[V: Vote](Mapping[bytes, V]):
    """One vote for each senator, by its node id. `seats` has the sums by round and block hash."""

    def __init__(self, weights: Mapping[bytes, int]) -> None:
        # Node id -> its number of seats. Every voter must be listed.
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
        """Add `seats` to the sum for the vote's round and block (SENATE-4). Zero sums are deleted to bound memory."""
        sums = self.seats.setdefault(vote.round, {})
        sums[vote.block_hash] = sums.get(vote.block_hash, 0) + seats
        if not sums[vote.block_hash]:
            del sums[vote.block_hash]
        if not sums:
            del self.seats[vote.round]
