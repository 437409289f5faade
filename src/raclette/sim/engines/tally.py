"""Vote counting in plain Python for the simulator's delivery policy QUORUM, by the rules of `engine.vote_counting`.

A phase costs n(n-1) deliveries, of which the consensus engines need n, so the simulator holds votes back and delivers
them in one `Gathered` event. The engine still validates each signed vote, so a wrong count can only delay it.

A *ballot* describes a vote: its *place* is its phase, view and height, and its *statement* the value that it supports.
Held votes are released at the counts `acts_at`; a vote marked `alone` counts, but is never held. A place closes when
block `useless_from` is final, or block `spent_from` if the last of those counts was reached (the place is *spent*).

A run differs in three ways from one with the policy EVERY, which delivers each vote at once:
- Equivocation at a height that is already final goes unnoticed.
- A lagging replica sees votes for heights far ahead only at a quorum or a timer, not as soon as f+1 have arrived.
- Under heavy loss, two votes of the same instant may be sent in another order.
"""

from collections.abc import Hashable, Sequence
from typing import NamedTuple

from raclette.engine.vote_counting import VoteInfo
from raclette.sim.engines.messages import Envelope


class HeldVote(NamedTuple):
    """A held vote. Its arrival time (ns), sender and frame number on the link give its order of arrival."""

    time: int
    sender: int
    number: int
    envelope: Envelope


class Verdict(NamedTuple):
    """The votes to deliver now: first any `gathered` ones in one event, then each of `alone` in its own."""

    gathered: list[HeldVote]
    alone: list[Envelope]


class _StatementVotes:
    """The number of votes for one statement, and those of them that are still held, by author."""

    __slots__ = ("count", "held")

    def __init__(self) -> None:
        self.count = 0
        self.held: dict[bytes, HeldVote] = {}


class _PlaceVotes:
    """Votes of one place. They have no effect from the final height `closes_at`; `useless_from` allows deletion."""

    __slots__ = ("by_statement", "closes_at", "first_statements", "useless_from")

    def __init__(self, useless_from: int) -> None:
        self.useless_from = self.closes_at = useless_from
        self.first_statements: dict[bytes, bytes] = {}  # by author
        self.by_statement: dict[bytes, _StatementVotes] = {}


class Tally:
    """One node's vote counts. `final_height` is the number of the node's last final block."""

    def __init__(self) -> None:
        self._places: dict[Hashable, _PlaceVotes] = {}

    def resume(self, ballot: VoteInfo, authors: Sequence[bytes], waiting: Sequence[HeldVote], *, spent: bool) -> None:
        """Take over a count from `fast_delivery`: its authors and its undelivered votes."""
        place = self._place(ballot)
        votes = place.by_statement.setdefault(ballot.statement, _StatementVotes())
        for author in authors:
            place.first_statements[author] = ballot.statement
        votes.count += len(authors)
        for entry in waiting:
            votes.held[entry.envelope.pair[0]] = entry  # keyed by the sender's node id
        if spent:
            place.closes_at = min(place.closes_at, ballot.spent_from)

    def own(self, ballot: VoteInfo, final_height: int) -> list[HeldVote]:
        """Count the node's own vote; return the votes to deliver now."""
        place = self._place(ballot)
        if place.closes_at <= final_height or ballot.author in place.first_statements:
            return []
        return self._count(place, ballot)

    def arrive(self, time: int, number: int, envelope: Envelope, ballot: VoteInfo, final_height: int) -> Verdict:
        """Count a vote that came from its author in frame `number` of their link; return what to deliver now."""
        place = self._place(ballot)
        if place.closes_at <= final_height:
            return Verdict([], [envelope] if ballot.alone else [])
        first_statement = place.first_statements.get(ballot.author)
        if first_statement is None:
            if not ballot.alone:
                votes = place.by_statement.setdefault(ballot.statement, _StatementVotes())
                votes.held[ballot.author] = HeldVote(time, envelope.sender, number, envelope)
            return Verdict(self._count(place, ballot), [envelope] if ballot.alone else [])
        held = place.by_statement[first_statement].held
        if first_statement != ballot.statement:  # equivocation: the engine must see both votes
            first = held.pop(ballot.author, None)
            return Verdict([], [first.envelope, envelope] if first is not None else [envelope])
        # A repeat is dropped while the first copy is held. After that it is delivered, as a sign of lost messages.
        return Verdict([], [] if ballot.author in held and not ballot.alone else [envelope])

    def flush(self, final_height: int) -> list[HeldVote]:
        """Remove and return all held votes that still matter, in order of arrival. Called before a timer fires."""
        for key in [key for key, place in self._places.items() if place.useless_from <= final_height]:
            del self._places[key]
        waiting: list[HeldVote] = []
        for place in self._places.values():
            for votes in place.by_statement.values() if place.closes_at > final_height else ():
                waiting += votes.held.values()
                votes.held.clear()
        waiting.sort(key=lambda entry: entry[:3])  # by time, sender and frame number
        return waiting

    def _place(self, ballot: VoteInfo) -> _PlaceVotes:
        place = self._places.get(ballot.place)
        if place is None:
            place = self._places[ballot.place] = _PlaceVotes(ballot.useless_from)
        return place

    def _count(self, place: _PlaceVotes, ballot: VoteInfo) -> list[HeldVote]:
        """Count an author's first vote; release and return the held votes if that reaches a threshold."""
        place.first_statements[ballot.author] = ballot.statement
        votes = place.by_statement.setdefault(ballot.statement, _StatementVotes())
        votes.count += 1
        if votes.count not in ballot.acts_at:
            return []
        if votes.count == ballot.acts_at[-1]:
            place.closes_at = min(place.closes_at, ballot.spent_from)
        gathered = list(votes.held.values())
        votes.held.clear()
        return gathered
