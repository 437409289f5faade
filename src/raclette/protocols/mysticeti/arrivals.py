"""Buffer for Mysticeti vertices whose parents have not arrived yet."""

from collections import Counter
from collections.abc import Container, Iterator

from raclette.protocols.mysticeti.graph import Graph
from raclette.protocols.mysticeti.messages import PARENTS_MAX, Ref, Vertex

# Room for a window of rounds from a few isolated replicas; more is a flood.
WAITING_MAX = 4_096


class Arrivals:
    """Vertices that wait for their parents."""

    def __init__(self, graph: Graph) -> None:
        self._graph = graph
        self._waiting: dict[Ref, Vertex] = {}
        # Waiting vertex -> replica that has shown it -> when `missing_below` looked through it last.
        self._shown: dict[Ref, dict[int, int]] = {}
        # Missing vertex -> vertices that wait for it.
        self._children: dict[Ref, dict[Ref, None]] = {}

    def __contains__(self, ref: Ref) -> bool:
        return ref in self._waiting

    def add(self, ref: Ref, vertex: Vertex) -> Iterator[tuple[Ref, Vertex]]:
        """Add a vertex and yield all that are now complete, parents first. Insert each into the graph at once."""
        ready = [(ref, vertex)]
        while ready:
            ref, vertex = ready.pop()
            # A vertex that waited for two of these appears twice.
            if ref in self._graph:
                continue
            missing = self._graph.missing(vertex)
            if missing:
                self._keep(ref, vertex, missing)
                continue
            self._remove(ref)
            yield ref, vertex
            children = self._children.pop(ref, {})
            ready += [(child, self._waiting[child]) for child in children if child in self._waiting]

    def missing_below(self, top: Ref, teller: int, now: int, pause: int) -> list[Ref]:
        """Return the missing ancestors of `top`, which its sender `teller` must have.

        Each waiting vertex is searched at most once per `pause` ns and teller.
        """
        missing: dict[Ref, None] = {}
        open_ = [top] if top in self._waiting else []
        while open_ and len(missing) < PARENTS_MAX:
            ref = open_.pop()
            vertex = self._waiting.get(ref)
            if vertex is None:
                missing[ref] = None
            elif now - self._shown.setdefault(ref, {}).get(teller, now - pause) >= pause:
                self._shown[ref][teller] = now
                open_ += self._graph.missing(vertex)
        return list(missing)

    def is_needed(self, ref: Ref, chain: Container[Ref]) -> bool:
        """Return whether a waiting vertex of another author leads to `ref`, or one that is in `chain`."""
        seen = {ref}
        open_ = [ref]
        while open_:
            one = open_.pop()
            if one.author != ref.author or one in chain:
                return True
            above = [child for child in self._children.get(one, ()) if child not in seen]
            seen.update(above)
            open_ += above
        return False

    def _remove(self, ref: Ref) -> Vertex | None:
        self._shown.pop(ref, None)
        return self._waiting.pop(ref, None)

    def _keep(self, ref: Ref, vertex: Vertex, missing: list[Ref]) -> None:
        """Buffer a vertex and track at least one of its missing parents.

        The quota of unseen parents halves with each waiting vertex of the author: a Byzantine author can invent
        references, and all of them are scanned at each event.
        """
        room = max(1, PARENTS_MAX >> sum(other.author == ref.author for other in self._waiting))
        self._waiting[ref] = vertex
        for parent in missing:
            is_shown = parent in self._waiting
            if is_shown or room:
                self._children.setdefault(parent, {})[ref] = None
                room -= not is_shown
        while len(self._waiting) > WAITING_MAX:
            self._discard(next(iter(self._waiting)))

    def _discard(self, ref: Ref) -> None:
        vertex = self._remove(ref)
        for parent in () if vertex is None else vertex.parents:
            children = self._children.get(parent, {})
            children.pop(ref, None)
            if not children:
                self._children.pop(parent, None)

    def wanted(self) -> tuple[Ref, ...]:
        """Return the missing vertices, oldest first. Above the request limit, each waiting author gets a fair share."""
        missing = sorted((ref for ref in self._children if ref not in self._waiting), key=_age)
        if len(missing) > PARENTS_MAX:
            shares: Counter[int] = Counter()
            turns: dict[Ref, int] = {}
            dependents = self._dependents()
            for ref in missing:
                turns[ref] = min(shares[author] for author in dependents[ref])
                shares.update(dependents[ref])
            missing = sorted(sorted(missing, key=turns.__getitem__)[:PARENTS_MAX], key=_age)
        return tuple(missing)

    def _dependents(self) -> dict[Ref, set[int]]:
        """Return, for each missing vertex, the authors whose vertices wait for it directly or transitively."""
        dependents: dict[Ref, set[int]] = {}
        # Later rounds first: no vertex refers to its own round.
        for ref in sorted(self._children, key=_age, reverse=True):
            dependents[ref] = {
                author for child in self._children[ref] for author in (child.author, *dependents.get(child, ()))
            }
        return dependents

    def forget(self, horizon: int) -> list[Vertex]:
        """Stop waiting for rounds up to `horizon`. Returns the unblocked vertices, which must be added again."""
        freed = [child for ref, children in self._children.items() if ref.round <= horizon for child in children]
        self._waiting = {ref: vertex for ref, vertex in self._waiting.items() if ref.round > horizon}
        self._shown = {ref: tellers for ref, tellers in self._shown.items() if ref.round > horizon}
        self._children = {ref: children for ref, children in self._children.items() if ref.round > horizon}
        return [vertex for ref in dict.fromkeys(freed) if (vertex := self._remove(ref)) is not None]


def _age(ref: Ref) -> tuple[int, int, bytes]:
    return ref.round, ref.author, ref.digest
