"""Checker `one-machine`: in each term, only one of a validator's machines votes (TERM-50, TERM-55 of spec/terms.md).

A *term* is the period of one validator set. A validator gets another *machine*, a database with the same key, when it
is restored or moved, and the old one may come back. Two machines that vote can fork the chain, but do so only if the
other validators miss the right messages. So the rule itself is checked.
"""

from collections.abc import Iterable

from raclette.node.node import Node
from raclette.sim.checkers.contract import Base, ViewOf
from raclette.sim.faults import Fault, Move, SignAgain
from raclette.sim.validator_changes import terms_at
from raclette.sim.world import World


class OneMachine(Base):
    """Record of the machines that have voted, from periodic samples (`look`) of each node's vote counter.

    Votes between two samples are noticed only if the process and the term stay the same.
    """

    name = "one-machine"

    def __init__(self, view_of: ViewOf, faults: Iterable[Fault] = ()) -> None:
        super().__init__(view_of)
        # The operators of these nodes let another machine continue within a term.
        self._exempt = {fault.node for fault in faults if isinstance(fault, Move | SignAgain)}
        # (node, its crash count, term) -> the vote counter of that process at the first sample.
        self._initial_vote_counts: dict[tuple[int, int, int], int] = {}
        # (node, term) -> the numbers of its machines that have voted.
        self._voting_machines: dict[tuple[int, int], set[int]] = {}

    def look(self, world: World) -> None:
        for host in world.hosts:
            if not (host.alive and isinstance(host.node, Node) and (terms := terms_at(host))):
                continue
            term, votes = terms.current.number, host.node.votes_cast
            machines = self._voting_machines.setdefault((host.index, term), set())
            if (
                votes > self._initial_vote_counts.setdefault((host.index, host.crashes, term), votes)
                and host.machine not in machines
            ):
                machines.add(host.machine)
                if len(machines) > 1 and host.index not in self._exempt:
                    self.report(world, host.index, f"its machines {sorted(machines)} have voted in term {term}")
