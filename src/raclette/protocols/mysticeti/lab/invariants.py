"""Simulation check that Mysticeti skips no committed leader, by a reference implementation of its commit rule.

The rule is taken from the paper alone (Babel et al. 2024, section 3). Of the engine it reads only the parameters and
the vertices that it holds, and walks their parents itself.

Each replica signs one *vertex* per round, whose parents are references (`Ref`) to earlier ones. A vertex *certifies*
one of two rounds before if a quorum of its parents refer to that. A *slot* is one leader's position in a round. MYS-n
are rules of spec/mysticeti.md.
"""

from collections.abc import Iterator, Mapping
from typing import NamedTuple

from raclette.chain.block import Block
from raclette.primitives.signing import NODE_ID_BYTES
from raclette.protocols.mysticeti.messages import Ref, Vertex
from raclette.protocols.mysticeti.parameters import Parameters
from raclette.sim.harness.quorum_rules import is_quorum, turns_of, weights_of
from raclette.sim.harness.world import Checker, EngineWorld, Replica, Violation

# Rounds from a leader to the vertices that certify it, and to the first slot that may decide it indirectly.
WAVE, ANCHOR = 2, 3
# MYS-31: after the leader's node id, a header's extra data names its slot as round * RANKS + rank.
RANKS = 256


class Slot(NamedTuple):
    """Leader slot; `rank` is 0 for a round's first leader."""

    round: int
    rank: int


class Verdict(NamedTuple):
    """Decision on a slot: the committed vertex, or None if the slot is skipped."""

    chosen: Ref | None


class Slots(Checker):
    """Invariant: no committed leader vertex is skipped; its history is ordered before later leaders' blocks."""

    def __init__(self) -> None:
        # The height and slot of the last checked block, and the transactions of all blocks up to it.
        self._height = 0
        self._last = Slot(0, 0)
        self._final_transactions: set[bytes] = set()

    def finalized(self, replica: Replica, block: Block, certificate: bytes) -> None:
        """Check the slots between the previous final block's and this one's, which have made no block.

        A committed vertex may lack a block only if all transactions in its history were final already.
        """
        if block.number != max(self._height, replica.chain.genesis.number) + 1:
            return  # already checked at another replica
        slot = Slot(*divmod(int.from_bytes(block.header.extra_data[NODE_ID_BYTES:], "big"), RANKS))
        rule = Rule(replica.world, replica.engine.graph.vertices, replica.engine.parameters)
        for other_slot, verdict in rule.verdicts(self._last.round).items():
            chosen = verdict.chosen if verdict is not None and self._last < other_slot < slot else None
            if chosen is not None and not self._final_transactions.issuperset(rule.transactions_below(chosen)):
                detail = f"{replica.name} passes over the vertex of replica {chosen.author} in round {chosen.round}"
                # "view-base" names the invariant that a leader leaves out nothing that was decided before.
                raise Violation("view-base", detail, replica.number)
        self._height, self._last = block.number, slot
        self._final_transactions.update(block.transactions)


class Rule:
    """Reference commit rule on one replica's vertices, which are given by digest."""

    def __init__(self, world: EngineWorld, vertices: Mapping[bytes, Vertex], parameters: Parameters) -> None:
        self._world = world
        self._vertices = vertices
        self._parameters = parameters
        self._numbers = {node_id: number for number, node_id in enumerate(world.ids)}

    def verdicts(self, first: int) -> dict[Slot, Verdict | None]:
        """Return the verdicts of all slots from round `first` on, latest first; None if undecided."""
        rounds: dict[int, list[Ref]] = {}
        for digest, vertex in self._vertices.items():
            if vertex.round >= first:
                rounds.setdefault(vertex.round, []).append(Ref(vertex.round, self._numbers[vertex.sender], digest))
        verdicts: dict[Slot, Verdict | None] = {}
        for round in range(max(rounds, default=0) - WAVE, max(first, 1) - 1, -1):
            for rank, author in reversed(list(enumerate(self._leaders(round)))):
                verdicts[Slot(round, rank)] = self._decide(rounds, round, author, verdicts)
        return verdicts

    def transactions_below(self, chosen: Ref) -> Iterator[bytes]:
        """Yield the transactions in a vertex's history, as many rounds back as the parameter `depth` says."""
        for ref in self._history(chosen, max(1, chosen.round - self._parameters.depth + 1)):
            block = self._vertices[ref.digest].block
            yield from () if block is None else block.transactions

    def _decide(
        self, rounds: Mapping[int, list[Ref]], round: int, author: int, later: Mapping[Slot, Verdict | None]
    ) -> Verdict | None:
        """Decide the slot of `author` in `round`, given the verdicts of all `later` slots; None if it stays open."""
        # MYS-22: skip the slot if a quorum of the next round refers to no vertex of the leader.
        non_supporters = [
            ref.author
            for ref in rounds.get(round + 1, ())
            if (round, author) not in {(one.round, one.author) for one in self._parents(ref)}
        ]
        if is_quorum(self._world, non_supporters):
            return Verdict(None)
        # MYS-21: commit a vertex that a quorum certifies. An equivocating leader has several.
        certifiers = {
            proposal: [ref for ref in rounds.get(round + WAVE, ()) if self._certifies(ref, proposal)]
            for proposal in rounds.get(round, ())
            if proposal.author == author
        }
        for proposal, refs in certifiers.items():
            if is_quorum(self._world, [ref.author for ref in refs]):
                return Verdict(proposal)
        # MYS-23: otherwise the first unskipped slot from `ANCHOR` rounds later decides, once it is committed itself. A
        # vertex is then committed if one of its certifiers is in that anchor's history.
        unskipped = [slot for slot in sorted(later) if slot.round >= round + ANCHOR and later[slot] != Verdict(None)]
        anchor = later[unskipped[0]] if unskipped else None
        if anchor is None or anchor.chosen is None:
            return None
        history = self._history(anchor.chosen, round + WAVE)
        return Verdict(next((one for one, refs in certifiers.items() if not history.isdisjoint(refs)), None))

    def _certifies(self, witness: Ref, proposal: Ref) -> bool:
        between = [ref for ref in self._parents(witness) if ref.round == proposal.round + 1 and self._has_vertex(ref)]
        return is_quorum(self._world, [ref.author for ref in between if proposal in self._parents(ref)])

    def _history(self, top: Ref, lowest: int) -> set[Ref]:
        """Return `top` and its ancestors from round `lowest` on, as far as the replica holds them."""
        reached, unvisited = {top}, [top]
        while unvisited:
            for ref in self._parents(unvisited.pop()):
                if ref.round >= lowest and ref not in reached and self._has_vertex(ref):
                    reached.add(ref)
                    unvisited.append(ref)
        return reached

    def _has_vertex(self, ref: Ref) -> bool:
        vertex = self._vertices.get(ref.digest)
        return vertex is not None and (vertex.round, self._numbers[vertex.sender]) == (ref.round, ref.author)

    def _parents(self, ref: Ref) -> tuple[Ref, ...]:
        return self._vertices[ref.digest].parents

    def _leaders(self, round: int) -> list[int]:
        """Return a round's leaders, each at most once. `turns` lists each replica once per unit of voting weight."""
        turns = turns_of(weights_of(self._world), alternate=self._parameters.alternate)
        first = round % len(turns)
        return list(dict.fromkeys(turns[first:] + turns[:first]))[: self._parameters.leaders]


__all__ = ["Rule", "Slots"]
