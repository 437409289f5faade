"""A replica's local DAG of Mysticeti vertices."""

from collections.abc import Container, Iterator
from weakref import WeakValueDictionary

from raclette.protocols.mysticeti.messages import Ref, Vertex

# Rounds below the horizon that are kept for returning replicas, which fetch them while the others continue.
SPARE = 64
# Rounds within which a replica refers to a vertex that it has, which may have arrived late.
LATE_MAX = 3


class Links(dict[tuple[int, int], Ref]):
    """What a vertex refers to, by round and author."""


# By digest: all graphs of a process share them, for in a simulation of many replicas they take most of the memory.
_links: WeakValueDictionary[bytes, Links] = WeakValueDictionary()


class Graph:
    """Vertices whose parents are all present, or at or below `horizon`."""

    def __init__(self) -> None:
        self.horizon = 0
        self.vertices: dict[bytes, Vertex] = {}
        self.links: dict[bytes, Links] = {}
        # round -> author -> its vertices there, in the order in which they came: an honest one has one.
        self.rounds: dict[int, dict[int, list[Ref]]] = {}

    def __contains__(self, ref: Ref) -> bool:
        """Return whether a vertex with this digest, round and author is present."""
        return ref in self.rounds.get(ref.round, {}).get(ref.author, ())

    def missing(self, vertex: Vertex) -> list[Ref]:
        """Return the vertex's absent parents above the horizon."""
        return [ref for ref in vertex.parents if ref.round > self.horizon and ref not in self]

    def add(self, ref: Ref, vertex: Vertex) -> None:
        """Insert a vertex that has no missing parents."""
        if ref.digest not in self.vertices:
            self.vertices[ref.digest] = vertex
            links = _links.get(ref.digest)
            if links is None:
                links = _links[ref.digest] = Links({(one.round, one.author): one for one in vertex.parents})
            self.links[ref.digest] = links
            self.rounds.setdefault(ref.round, {}).setdefault(ref.author, []).append(ref)

    def authors(self, round: int) -> dict[int, list[Ref]]:
        """Return a round's vertices by author."""
        return self.rounds.get(round, {})

    def link(self, ref: Ref, round: int, author: int) -> Ref | None:
        """Return the parent of `ref` with this round and author, if any."""
        return self.links[ref.digest].get((round, author))

    def history(self, top: Ref, lowest: int, without: Container[Ref] = (), reader: int | None = None) -> list[Ref]:
        """Return `top` and its ancestors from round `lowest` on, sorted by round, author and digest.

        The search stops at vertices in `without`. With `reader`, it includes older vertices that this replica seems to
        lack.
        """
        found: set[Ref] = set()
        open_: list[Ref] = [top]
        while open_:
            ref = open_.pop()
            if ref in found or ref in without or ref not in self:
                continue
            if ref.round < lowest and (reader is None or not self._is_unseen(ref, reader)):
                continue
            found.add(ref)
            open_.extend(self.vertices[ref.digest].parents)
        return sorted(found, key=lambda ref: (ref.round, ref.author, ref.digest))

    def _is_unseen(self, ref: Ref, reader: int) -> bool:
        """Return whether `reader` has a vertex in the next round but no reference to `ref` within LATE_MAX rounds."""
        above = [self.authors(ref.round + 1 + late).get(reader, ()) for late in range(LATE_MAX)]
        seen = any(self.link(one, ref.round, ref.author) == ref for refs in above for one in refs)
        return ref.author != reader and bool(above[0]) and not seen

    def forget(self, horizon: int) -> list[Ref]:
        """Raise the horizon and return the vertices that were dropped."""
        self.horizon = max(self.horizon, horizon)
        last = self.horizon - SPARE
        gone = [ref for round in sorted(self.rounds) if round <= last for ref in self._of(round)]
        for ref in gone:
            del self.vertices[ref.digest], self.links[ref.digest]
            self.rounds.pop(ref.round, None)
        return gone

    def _of(self, round: int) -> Iterator[Ref]:
        for refs in self.rounds[round].values():
            yield from refs
