"""Vote relay between engines that are not fully connected, using the code of whole nodes (`node.vote_relay`).

Links never break here, so every node knows its neighbours' links from the start.
"""

from collections.abc import Sequence

from raclette.node.links import Links
from raclette.node.neighbours import Neighbourhood
from raclette.node.relayed_votes import RelayedHashes, RelayStatus
from raclette.node.wire import Neighbours


class VoteForwarding:
    """The graph as each node sees it, and what each has passed on lately."""

    def __init__(self, ids: Sequence[bytes], graph: Sequence[Sequence[int]]) -> None:
        self._ids = ids
        self._numbers = {node_id: number for number, node_id in enumerate(ids)}
        self._words = [RelayedHashes() for _ in ids]
        self._known: list[Neighbourhood] = []
        said = [Neighbours(frozenset(ids[peer] for peer in row)) for row in graph]
        for node_id, row in zip(ids, graph, strict=True):
            links = Links(node_id)
            known = Neighbourhood(links)
            for peer in row:
                links.up(ids[peer])
                known.said(ids[peer], said[peer])
            self._known.append(known)

    def hear(self, now: int, node: int, giver: int, author: int, word: int) -> RelayStatus:
        """Record that `node` received the message `word` of `author` from `giver`; return whether it is new."""
        heard = self._words[node].add(now, self._ids[giver], word)
        return RelayStatus.OURS if heard is RelayStatus.ECHO and giver == author else heard

    def receivers(self, node: int, giver: int, author: int, validators: tuple[bytes, ...]) -> tuple[int, ...]:
        """Return the nodes to which `node` relays the message."""
        found = self._known[node].receivers(self._ids[author], validators)
        return tuple(self._numbers[peer] for peer in found if peer != self._ids[giver])
