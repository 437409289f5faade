"""Buffer for Mysticeti vertices whose parents have not arrived yet.

A *vertex* is one replica's proposal for a round. It refers to earlier vertices, its *parents*, each by a `Ref` (round,
author, digest), and enters the `Graph` only after them. A vertex is *waiting* if it is in this buffer, and *missing* if
it is referred to but has not been received. `vertex_requests` asks peers for the missing ones.
"""

from collections import Counter
from collections.abc import Container, Iterator

from raclette.protocols.mysticeti.graph import Graph
from raclette.protocols.mysticeti.messages import PARENTS_MAX, Ref, Vertex

# The most waiting vertices; beyond this, the one that arrived first is dropped. It leaves room for the recent rounds of
# a few replicas that were cut off from the others.
WAITING_MAX = 4_096


class Arrivals:
    """Vertices that wait for their parents."""

    def __init__(self, graph: Graph) -> None:
        self._graph = graph
        self._waiting: dict[Ref, Vertex] = {}
        # Waiting vertex -> sending replica -> when (ns) `missing_below` last searched the vertex for that sender.
        self._searched_at: dict[Ref, dict[int, int]] = {}
        # Parent that is not in the graph (missing, or itself waiting) -> ordered set of the vertices that wait for it.
        self._children: dict[Ref, dict[Ref, None]] = {}

    def __contains__(self, ref: Ref) -> bool:
        return ref in self._waiting

    def add(self, ref: Ref, vertex: Vertex) -> Iterator[tuple[Ref, Vertex]]:
        """Add a vertex, and yield all whose parents are now in the graph, parents first.

        The caller must insert each into the graph before it takes the next.
        """
        ready = [(ref, vertex)]
        while ready:
            ref, vertex = ready.pop()
            # A vertex enters `ready` once for each parent that this call yields, so it may be inserted already.
            if ref in self._graph:
                continue
            absent_parents = self._graph.missing(vertex)  # includes the parents that are waiting
            if absent_parents:
                self._buffer(ref, vertex, absent_parents)
                continue
            self._remove(ref)
            yield ref, vertex
            children = self._children.pop(ref, {})
            ready += [(child, self._waiting[child]) for child in children if child in self._waiting]

    def missing_below(self, top: Ref, sender: int, now: int, interval_ns: int) -> list[Ref]:
        """Return the missing ancestors of `top`, which the replica that sent `top` must have.

        `sender` is that replica's number. Each waiting vertex is searched at most once per `interval_ns` for each
        sender. The result is limited to `PARENTS_MAX`, the most references that fit into one message.
        """
        missing: dict[Ref, None] = {}
        stack = [top] if top in self._waiting else []
        while stack and len(missing) < PARENTS_MAX:
            ref = stack.pop()
            vertex = self._waiting.get(ref)
            if vertex is None:
                missing[ref] = None
                continue
            last_search = self._searched_at.setdefault(ref, {}).get(sender)
            if last_search is None or now - last_search >= interval_ns:
                self._searched_at[ref][sender] = now
                stack += self._graph.missing(vertex)
        return list(missing)

    def is_needed(self, ref: Ref, final_refs: Container[Ref]) -> bool:
        """Return whether a final block, or a waiting vertex of another author, depends on `ref`.

        The caller uses this to decide whether to accept a second vertex of one author and round. `final_refs` holds the
        vertices that final blocks name. False means that only the author's own vertices depend on `ref`.
        """
        seen = {ref}
        stack = [ref]
        while stack:
            current = stack.pop()
            if current.author != ref.author or current in final_refs:
                return True
            children = [child for child in self._children.get(current, ()) if child not in seen]
            seen.update(children)
            stack += children
        return False

    def _remove(self, ref: Ref) -> Vertex | None:
        self._searched_at.pop(ref, None)
        return self._waiting.pop(ref, None)

    def _buffer(self, ref: Ref, vertex: Vertex, absent_parents: list[Ref]) -> None:
        """Buffer a vertex and track at least one of its missing parents.

        A Byzantine author can invent references, and every tracked one is scanned at each event. So the number of
        missing parents that are tracked halves with each vertex of that author that already waits. The others are found
        later, since `add` examines the vertex again when a tracked parent arrives.
        """
        quota = max(1, PARENTS_MAX >> sum(other.author == ref.author for other in self._waiting))
        self._waiting[ref] = vertex
        for parent in absent_parents:
            is_waiting = parent in self._waiting
            if is_waiting or quota:
                self._children.setdefault(parent, {})[ref] = None
                quota -= 0 if is_waiting else 1
        while len(self._waiting) > WAITING_MAX:
            self._discard(next(iter(self._waiting)))

    def _discard(self, ref: Ref) -> None:
        """Drop a waiting vertex, and stop tracking the parents for which no other vertex waits."""
        vertex = self._remove(ref)
        for parent in () if vertex is None else vertex.parents:
            children = self._children.get(parent, {})
            children.pop(ref, None)
            if not children:
                self._children.pop(parent, None)

    def wanted(self) -> tuple[Ref, ...]:
        """Return the missing vertices, oldest first. Above the request limit, each waiting author gets a fair share."""
        missing = sorted((ref for ref in self._children if ref not in self._waiting), key=_oldest_first_key)
        if len(missing) > PARENTS_MAX:
            # Serve the authors in turn, so that one cannot fill the request. `served` counts, by author, the older
            # missing vertices that it needs. A vertex's priority is the lowest count among the authors that need it.
            served: Counter[int] = Counter()
            priority: dict[Ref, int] = {}
            dependents = self._dependents()
            for ref in missing:
                priority[ref] = min(served[author] for author in dependents[ref])
                served.update(dependents[ref])
            chosen = sorted(missing, key=priority.__getitem__)[:PARENTS_MAX]
            missing = sorted(chosen, key=_oldest_first_key)
        return tuple(missing)

    def _dependents(self) -> dict[Ref, set[int]]:
        """Return, for each missing vertex, the authors whose vertices wait for it directly or transitively."""
        dependents: dict[Ref, set[int]] = {}
        # Go from later rounds to earlier ones, so that a vertex's children are computed before it.
        for ref in sorted(self._children, key=_oldest_first_key, reverse=True):
            dependents[ref] = {
                author for child in self._children[ref] for author in (child.author, *dependents.get(child, ()))
            }
        return dependents

    def forget(self, horizon: int) -> list[Vertex]:
        """Stop waiting for rounds up to `horizon`. Returns the unblocked vertices, which must be added again."""
        freed = [child for ref, children in self._children.items() if ref.round <= horizon for child in children]
        self._waiting = {ref: vertex for ref, vertex in self._waiting.items() if ref.round > horizon}
        self._searched_at = {ref: senders for ref, senders in self._searched_at.items() if ref.round > horizon}
        self._children = {ref: children for ref, children in self._children.items() if ref.round > horizon}
        return [vertex for ref in dict.fromkeys(freed) if (vertex := self._remove(ref)) is not None]


def _oldest_first_key(ref: Ref) -> tuple[int, int, bytes]:
    return ref.round, ref.author, ref.digest
