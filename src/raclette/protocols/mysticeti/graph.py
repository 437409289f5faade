"""A replica's local DAG of Mysticeti vertices.

A *vertex* is one replica's proposal for a round. It refers to earlier vertices, its *parents*, each by a `Ref`: round,
author (a replica's number) and digest. Rounds up to the *horizon* are too old to be ordered, so they may be absent.
"""

from collections.abc import Container, Iterator
from weakref import WeakValueDictionary

from raclette.protocols.mysticeti.messages import Ref, Vertex

# So many rounds below the horizon are still kept, so that a replica that returns from an outage can fetch them.
SPARE_ROUNDS = 64
# A replica that has a vertex is expected to refer to it within this many rounds, even if it arrived late.
LATE_MAX = 3


class Links(dict[tuple[int, int], Ref]):
    """A vertex's parents by (round, author), a unique key: the engine refuses a vertex that repeats one (MYS-14).

    Unlike a plain dict, a subclass can be weakly referenced.
    """


# The `Links` of each vertex, by its digest. All graphs of a process share these objects, which would otherwise take
# most of the memory in a simulation of many replicas. That is safe, since the digest fixes the parents and no `Links`
# is ever changed. An entry vanishes when the last graph drops it from its own `links`.
_links: WeakValueDictionary[bytes, Links] = WeakValueDictionary()


class Graph:
    """The vertices of which each parent is either present or in a round up to `horizon`."""

    def __init__(self) -> None:
        self.horizon = 0
        # `vertices`, `links` and `rounds` always cover the same vertices; the first two are keyed by digest.
        self.vertices: dict[bytes, Vertex] = {}
        self.links: dict[bytes, Links] = {}
        # The same vertices by their header's hash. Of an equivocator's vertices with one header, any will do.
        self.by_block_hash: dict[bytes, Vertex] = {}
        # Round -> author -> its vertices in order of arrival. Only an author that equivocates has more than one.
        self.rounds: dict[int, dict[int, list[Ref]]] = {}

    def __contains__(self, ref: Ref) -> bool:
        """Return whether a vertex with this digest, round and author is present."""
        # The digest alone is not enough: a Byzantine reference may pair a real one with a false round or author.
        return ref in self.rounds.get(ref.round, {}).get(ref.author, ())

    def missing(self, vertex: Vertex) -> list[Ref]:
        """Return the vertex's absent parents above the horizon."""
        return [ref for ref in vertex.parents if ref.round > self.horizon and ref not in self]

    def add(self, ref: Ref, vertex: Vertex) -> None:
        """Insert a vertex under its own `ref`, unless present. The caller has checked that `missing` is empty."""
        if ref.digest not in self.vertices:
            self.vertices[ref.digest] = self.by_block_hash[vertex.header.hash] = vertex
            links = _links.get(ref.digest)
            if links is None:
                links = _links[ref.digest] = Links({(parent.round, parent.author): parent for parent in vertex.parents})
            self.links[ref.digest] = links
            self.rounds.setdefault(ref.round, {}).setdefault(ref.author, []).append(ref)

    def authors(self, round: int) -> dict[int, list[Ref]]:
        """Return a round's vertices by author. The result is not a copy, so do not change it."""
        return self.rounds.get(round, {})

    def link(self, ref: Ref, round: int, author: int) -> Ref | None:
        """Return the parent of `ref` with this round and author, if any. `ref` must be present; the parent need not."""
        return self.links[ref.digest].get((round, author))

    def history(self, top: Ref, lowest: int, without: Container[Ref] = (), requester: int | None = None) -> list[Ref]:
        """Return `top` and its ancestors from round `lowest` on, sorted by round, author and digest.

        The search omits, and stops at, vertices that are absent or in `without`, even `top`. `requester` is the replica
        that requested the history, if any; vertices below `lowest` are then included too if it seems to lack them.
        """
        visited: set[Ref] = set()
        stack: list[Ref] = [top]
        while stack:
            ref = stack.pop()
            if ref in visited or ref in without or ref not in self:
                continue
            if ref.round < lowest and (requester is None or not self._seems_unreceived(ref, requester)):
                continue
            visited.add(ref)
            stack.extend(self.vertices[ref.digest].parents)
        return sorted(visited, key=lambda ref: (ref.round, ref.author, ref.digest))

    def _seems_unreceived(self, ref: Ref, requester: int) -> bool:
        """Return whether `requester` has a vertex in the next round but no reference to `ref` within LATE_MAX rounds.

        This suggests that the replica `requester` has passed the round of `ref` without receiving that vertex.
        """
        # The requester's vertices in each of the following rounds, the next round first.
        by_requester = [self.authors(ref.round + 1 + delay).get(requester, ()) for delay in range(LATE_MAX)]
        seen = any(self.link(child, ref.round, ref.author) == ref for refs in by_requester for child in refs)
        return ref.author != requester and bool(by_requester[0]) and not seen

    def forget(self, horizon: int) -> list[Ref]:
        """Raise the horizon, which never falls; drop and return the vertices at least SPARE_ROUNDS below it."""
        self.horizon = max(self.horizon, horizon)
        last = self.horizon - SPARE_ROUNDS
        dropped = [ref for round in sorted(self.rounds) if round <= last for ref in self._refs_in(round)]
        for ref in dropped:
            self.by_block_hash.pop(self.vertices[ref.digest].header.hash, None)
            del self.vertices[ref.digest], self.links[ref.digest]
            # Rounds are dropped whole, so the first vertex of each removes the entry for all.
            self.rounds.pop(ref.round, None)
        return dropped

    def _refs_in(self, round: int) -> Iterator[Ref]:
        for refs in self.rounds[round].values():
            yield from refs
