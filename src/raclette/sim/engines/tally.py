"""Vote counting in plain Python for the simulator's delivery policy QUORUM, by the rules of `engine.vote_counting`.

A phase costs n(n-1) deliveries, of which the consensus engines need n, so the simulator holds votes back and delivers
them in one `Gathered` event. The engine still validates each signed vote, so a wrong count can only delay it.

A *ballot* describes a vote: its *place* is its phase, view and height, and its *statement* the value that it supports.
Held votes are released at the counts `acts_at`; a vote marked `alone` counts, but is never held. A place closes when
block `useless_from` is final, or block `spent_from` if the last of those counts was reached (the place is *spent*).

Compared with the policy EVERY, which delivers each vote at once, equivocation at a final height goes unnoticed, a
lagging replica sees votes beyond its window at a quorum or timer instead of at f+1, and under heavy loss two votes of
one instant may be sent in another order.
"""

from collections.abc import Hashable, Sequence
from typing import NamedTuple

from raclette.engine.vote_counting import VoteInfo
from raclette.sim.engines.messages import Envelope


class Waiting(NamedTuple):
    """A held vote. Its arrival time (ns), sender and frame number on the link give its order of arrival."""

    time: int
    sender: int
    number: int
    envelope: Envelope


class Verdict(NamedTuple):
    """The votes to deliver now: first any `gathered` ones in one event, then each of `alone` in its own."""

    gathered: list[Waiting]
    alone: list[Envelope]


class _Box:
    """The number of votes for one statement, and those of them that are still held, by author."""

    __slots__ = ("count", "waiting")

    def __init__(self) -> None:
        self.count = 0
        self.waiting: dict[bytes, Waiting] = {}


class _Place:
    """Votes of one place; from the final height `closes_at` on they have no effect."""

    __slots__ = ("boxes", "closes_at", "said", "useless_from")

    def __init__(self, useless_from: int) -> None:
        self.useless_from = self.closes_at = useless_from
        self.said: dict[bytes, bytes] = {}  # author -> its first statement
        self.boxes: dict[bytes, _Box] = {}  # by statement


class Tally:
    """One node's vote counts. `final` is the number of the node's last final block."""

    def __init__(self) -> None:
        self._places: dict[Hashable, _Place] = {}

    def resume(self, ballot: VoteInfo, authors: Sequence[bytes], waiting: Sequence[Waiting], *, spent: bool) -> None:
        """Take over a count from `fast_delivery`: its authors and its undelivered votes."""
        place = self._place(ballot)
        box = place.boxes.setdefault(ballot.statement, _Box())
        for author in authors:
            place.said[author] = ballot.statement
        box.count += len(authors)
        for entry in waiting:
            box.waiting[entry.envelope.pair[0]] = entry  # keyed by the sender's node id
        if spent:
            place.closes_at = min(place.closes_at, ballot.spent_from)

    def own(self, ballot: VoteInfo, final: int) -> list[Waiting]:
        """Count the node's own vote; return the votes to deliver now."""
        place = self._place(ballot)
        if place.closes_at <= final or ballot.author in place.said:
            return []
        return self._count(place, ballot)

    def arrive(self, time: int, number: int, envelope: Envelope, ballot: VoteInfo, final: int) -> Verdict:
        """Count a vote from its author; return what to deliver now."""
        place = self._place(ballot)
        if place.closes_at <= final:
            return Verdict([], [envelope] if ballot.alone else [])
        first_statement = place.said.get(ballot.author)
        if first_statement is None:
            if not ballot.alone:
                box = place.boxes.setdefault(ballot.statement, _Box())
                box.waiting[ballot.author] = Waiting(time, envelope.sender, number, envelope)
            return Verdict(self._count(place, ballot), [envelope] if ballot.alone else [])
        held = place.boxes[first_statement].waiting
        if first_statement != ballot.statement:  # equivocation: the engine must see both votes
            first = held.pop(ballot.author, None)
            return Verdict([], [first.envelope, envelope] if first is not None else [envelope])
        # A repeat is dropped while the first copy is held; otherwise it signals a loss and is delivered.
        return Verdict([], [] if ballot.author in held and not ballot.alone else [envelope])

    def flush(self, final: int) -> list[Waiting]:
        """Remove and return all held votes that still matter, in order of arrival."""
        for key in [key for key, place in self._places.items() if place.useless_from <= final]:
            del self._places[key]
        waiting: list[Waiting] = []
        for place in self._places.values():
            for box in place.boxes.values() if place.closes_at > final else ():
                waiting += box.waiting.values()
                box.waiting.clear()
        waiting.sort(key=lambda entry: entry[:3])
        return waiting

    def _place(self, ballot: VoteInfo) -> _Place:
        place = self._places.get(ballot.place)
        if place is None:
            place = self._places[ballot.place] = _Place(ballot.useless_from)
        return place

    def _count(self, place: _Place, ballot: VoteInfo) -> list[Waiting]:
        """Count an author's first vote; release and return the held votes if that reaches a threshold."""
        place.said[ballot.author] = ballot.statement
        box = place.boxes.setdefault(ballot.statement, _Box())
        box.count += 1
        if box.count not in ballot.acts_at:
            return []
        if box.count == ballot.acts_at[-1]:
            place.closes_at = min(place.closes_at, ballot.spent_from)
        gathered = list(box.waiting.values())
        box.waiting.clear()
        return gathered
