"""Simulation check that Mysticeti skips no committed leader, by a reference implementation of its commit rule.

The rule is taken from the paper alone (Babel et al. 2024, section 3) and does not use the engine under test.
"""

from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from raclette.chain.block import Block
from raclette.protocols.mysticeti.committer import ANCHOR, WAVE, Slot, Verdict
from raclette.protocols.mysticeti.graph import Graph
from raclette.protocols.mysticeti.messages import Ref
from raclette.protocols.mysticeti.order import slot_of
from raclette.protocols.mysticeti.parameters import Parameters
from raclette.sim.harness.quorum_rules import is_quorum, turns_of, weights_of
from raclette.sim.harness.world import Checker, EngineWorld, Replica, Violation


class Slots(Checker):
    """Invariant: no committed leader vertex is skipped; its history is ordered before later leaders' blocks."""

    def __init__(self) -> None:
        self._height = 0
        self._last = Slot(0, 0)
        self._brought: set[bytes] = set()

    def finalized(self, replica: Replica, block: Block, certificate: bytes) -> None:
        if block.number != self._height + 1:
            return  # already checked at another replica
        slot, rule = slot_of(block.header), Rule(replica.world, replica.engine.graph, replica.engine.parameters)
        for passed, verdict in rule.verdicts(self._last.round).items():
            chosen = verdict.chosen if verdict is not None and self._last < passed < slot else None
            if chosen is not None and not self._brought.issuperset(rule.cargo(chosen)):
                detail = f"{replica.name} passes over the vertex of replica {chosen.author} in round {chosen.round}"
                raise Violation("view-base", detail, replica.number)
        self._height, self._last = block.number, slot
        self._brought.update(block.transactions)


class Rule(NamedTuple):
    """Reference commit rule on one replica's graph."""

    world: EngineWorld
    graph: Graph
    parameters: Parameters

    def verdicts(self, first: int) -> dict[Slot, Verdict | None]:
        """Return the verdicts of all slots from round `first` on, latest first; None if undecided."""
        found: dict[Slot, Verdict | None] = {}
        top = max(self.graph.rounds, default=0)
        for round in range(top - WAVE, max(first, 1) - 1, -1):
            for rank, author in reversed(list(enumerate(self._leaders(round)))):
                found[Slot(round, rank)] = self._decide(round, author, found)
        return found

    def cargo(self, chosen: Ref) -> Iterator[bytes]:
        """Yield the transactions in a vertex's history, within `depth` rounds."""
        lowest = max(1, chosen.round - self.parameters.depth + 1)
        for ref in self.graph.history(chosen, lowest):
            block = self.graph.vertices[ref.digest].block
            yield from () if block is None else block.transactions

    def _decide(self, round: int, author: int, later: Mapping[Slot, Verdict | None]) -> Verdict | None:
        place = (round, author)
        without = [
            ref.author
            for ref in self._refs(round + 1)
            if place not in {(one.round, one.author) for one in self._below(ref)}
        ]
        if is_quorum(self.world, without):
            return Verdict(None)
        certifiers = {
            proposal: [ref for ref in self._refs(round + WAVE) if self._certifies(ref, proposal)]
            for proposal in self._refs(round)
            if proposal.author == author
        }
        for proposal, refs in certifiers.items():
            if is_quorum(self.world, [ref.author for ref in refs]):
                return Verdict(proposal)
        speaks = [slot for slot in sorted(later) if slot.round >= round + ANCHOR and later[slot] != Verdict(None)]
        anchor = later[speaks[0]] if speaks else None
        if anchor is None or anchor.chosen is None:
            return None
        below = self.graph.history(anchor.chosen, round + WAVE)
        return Verdict(next((one for one, refs in certifiers.items() if not set(refs).isdisjoint(below)), None))

    def _certifies(self, witness: Ref, proposal: Ref) -> bool:
        between = [ref for ref in self._below(witness) if ref.round == proposal.round + 1 and ref in self.graph]
        return is_quorum(self.world, [ref.author for ref in between if proposal in self._below(ref)])

    def _below(self, ref: Ref) -> Sequence[Ref]:
        return self.graph.vertices[ref.digest].parents

    def _refs(self, round: int) -> list[Ref]:
        return [ref for refs in self.graph.authors(round).values() for ref in refs]

    def _leaders(self, round: int) -> list[int]:
        """Return a round's leaders, rotating by seats, each replica at most once."""
        turns = turns_of(weights_of(self.world), alternate=self.parameters.alternate)
        first = round % len(turns)
        return list(dict.fromkeys(turns[first:] + turns[:first]))[: self.parameters.leaders]


__all__ = ["Rule", "Slots"]
