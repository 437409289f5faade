"""Checker that evaluates a protocol's lemmas in a simulation of whole nodes.

A *lemma* is a step of the safety proof of a protocol built on `protocols.kit`, written as a check of each message that
an honest replica signs, or of each block that it finalises. `Lemmas` keeps the history that these checks read. Each
*term* (period of one validator set) has its own `NodeWorld` and history.
"""

from collections.abc import Sequence
from typing import Any

from raclette.engine.effects import Effect
from raclette.engine.events import Event
from raclette.node.node import Node
from raclette.protocols.kit.lab.lemmas import LEMMAS, Lemmas
from raclette.protocols.kit.lemmas import Lemma
from raclette.sim.checkers.contract import RunViolation, Subject
from raclette.sim.checkers.engine_invariants import OnReplicas, records_of
from raclette.sim.world import World
from raclette.sim.wrapped_engine import NodeWorld


class LemmasOnNodes(OnReplicas):
    """Checker with one history for each term. It reports each broken lemma once, under the lemma's own name."""

    name = LEMMAS

    def __init__(self, subject: Subject, lemmas: Sequence[Lemma]) -> None:
        super().__init__(subject)
        self._lemmas = lemmas
        self._lemmas_by_term: dict[NodeWorld, Lemmas] = {}

    @property
    def excuses(self) -> set[str]:
        """The reasons for which some signed messages were not checked."""
        return {reason for term in self._lemmas_by_term for reason in term.excuses}

    def _watch(self, world: World, replica: Any, node: Node) -> None:
        """Give the lemmas the stored records of a starting engine, and from then on its events and effects."""
        lemmas = self._lemmas_by_term.setdefault(replica.world, Lemmas(self._lemmas))
        lemmas.booted(replica, records_of(node))

        def watch(event: Event, effects: tuple[Effect, ...]) -> tuple[Effect, ...]:
            for broken in lemmas.violations(replica, event, effects):
                if all(reported.checker != broken.checker for reported in self.violations):
                    self.violations.append(RunViolation(broken.checker, world.kernel.now, replica.place, broken.detail))
            return effects

        replica.bare.wrap(watch)
