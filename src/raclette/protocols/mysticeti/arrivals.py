"""Buffer for Mysticeti vertices whose parents have not arrived yet.

A *vertex* is one replica's proposal for a round. It refers to earlier vertices, its *parents*, each by a `Ref` (round,
author, digest), and enters the `Graph` only after them. The network delivers in any order, so a vertex outside the
graph can be:

- *waiting*: received, and held here until its parents are in the graph.
- *missing*: referred to, but not held. `vertex_requests` asks peers for those that `wanted` or `missing_below` list.

If C refers to B and B to A, and only C and B have come, they wait and A is missing. Adding A then yields A, B, C.

A Byzantine author can refer to vertices that do not exist. So the buffer, the parents that it tracks and the requests
are all limited. `PARENTS_MAX` is the most references in one message, be it a vertex or a request.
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
        # The *tracked* parents, each missing or itself waiting -> the vertices to examine again when it enters the
        # graph. Here and below, a dict with None values is an ordered set, which keeps runs deterministic.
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

        `sender` is that replica's number. A waiting vertex that was searched for it within `interval_ns` is not
        searched again, so a repeated call may return fewer ancestors or none. At most `PARENTS_MAX` are returned.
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

        An equivocating author can sign any number of vertices for one round. The caller limits these, but accepts all
        that are needed. The search follows the tracked children of `ref`, transitively. `final_refs` holds
        the vertices that final blocks name.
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
        """Take a vertex out of the buffer and return it, if it waits. Unlike `_discard`, this leaves `_children`."""
        self._searched_at.pop(ref, None)
        return self._waiting.pop(ref, None)

    def _buffer(self, ref: Ref, vertex: Vertex, absent_parents: list[Ref]) -> None:
        """Buffer a vertex and track all its waiting parents, but only a quota of the missing ones.

        A Byzantine author can invent references, and every tracked one is scanned at each event. So the number of
        missing parents that are tracked halves with each vertex of that author that already waits. The others are found
        later, since `add` examines the vertex again when a tracked parent arrives.
        """
        waiting_of_author = sum(1 for other in self._waiting if other.author == ref.author)
        quota = max(1, PARENTS_MAX >> waiting_of_author)
        self._waiting[ref] = vertex
        for parent in absent_parents:
            is_waiting = parent in self._waiting
            if is_waiting or quota:
                self._children.setdefault(parent, {})[ref] = None
                if not is_waiting:
                    quota -= 1
        while len(self._waiting) > WAITING_MAX:
            self._discard(next(iter(self._waiting)))

    def _discard(self, ref: Ref) -> None:
        """Drop a waiting vertex, and stop tracking the parents for which no other vertex waits."""
        vertex = self._remove(ref)
        if vertex is None:
            return
        for parent in vertex.parents:
            children = self._children.get(parent, {})
            children.pop(ref, None)
            if not children:
                self._children.pop(parent, None)

    def wanted(self) -> tuple[Ref, ...]:
        """Return up to `PARENTS_MAX` tracked missing vertices to request, oldest first."""
        missing = sorted((ref for ref in self._children if ref not in self._waiting), key=_oldest_first_key)
        if len(missing) > PARENTS_MAX:
            # Share the request fairly. Each author queues the vertices that it waits for, oldest first, and the front
            # places of all queues win: if X waits for a, b, c and Y for d, the order is a, d, b, c. A vertex in several
            # queues gets its best place.
            queue_lengths: Counter[int] = Counter()
            best_place: dict[Ref, int] = {}
            waiting_authors = self._dependents()
            for ref in missing:
                best_place[ref] = min(queue_lengths[author] for author in waiting_authors[ref])
                queue_lengths.update(waiting_authors[ref])
            chosen = sorted(missing, key=best_place.__getitem__)[:PARENTS_MAX]
            missing = sorted(chosen, key=_oldest_first_key)
        return tuple(missing)

    def _dependents(self) -> dict[Ref, set[int]]:
        """Return, for each tracked parent, the authors whose vertices wait for it directly or transitively."""
        waiting_authors: dict[Ref, set[int]] = {}
        # Go from later rounds to earlier ones, so that a vertex's children are computed before it.
        for ref in sorted(self._children, key=_oldest_first_key, reverse=True):
            waiting_authors[ref] = {
                author for child in self._children[ref] for author in (child.author, *waiting_authors.get(child, ()))
            }
        return waiting_authors

    def forget(self, horizon: int) -> list[Vertex]:
        """Drop the rounds up to `horizon`, which are too old to be ordered and no longer required as parents.

        Later vertices that waited for such a parent leave the buffer and are returned. The caller must `add` them
        again, after raising the graph's horizon; those that lack other parents then wait anew.
        """
        affected = [child for ref, children in self._children.items() if ref.round <= horizon for child in children]
        self._waiting = {ref: vertex for ref, vertex in self._waiting.items() if ref.round > horizon}
        self._searched_at = {ref: senders for ref, senders in self._searched_at.items() if ref.round > horizon}
        self._children = {ref: children for ref, children in self._children.items() if ref.round > horizon}
        return [vertex for ref in dict.fromkeys(affected) if (vertex := self._remove(ref)) is not None]


def _oldest_first_key(ref: Ref) -> tuple[int, int, bytes]:
    return ref.round, ref.author, ref.digest
