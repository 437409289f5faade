"""Checker `pause`: a validator that is down pauses the chain for at most two turns in a row.

The pause is counted in turns, since their timeouts depend on the parameters and on earlier faults. The bound holds for
a validator with at most a third of the seats, unless the run asks for `alternate = false` (TERM-9).

A *turn* is one leader's view. A validator leads one turn per rotation for each of its *seats* (units of voting weight),
and `alternate` spreads those turns out. A *term* is the period of one validator set. TERM-n are rules of spec/terms.md.
"""

from collections.abc import Mapping
from typing import Any, NamedTuple

from raclette.primitives.units import MILLISECOND
from raclette.protocols import find_protocol
from raclette.sim.checkers.contract import Base, Subject
from raclette.sim.config import SimConfig
from raclette.sim.world import World

TURNS_MAX = 2


class _Wait(NamedTuple):
    """A node's wait for `leader`, from virtual time `since` (ns) and turn `first` to turn `last` of `term`."""

    term: int
    leader: str
    since: int
    first: int
    last: int


def must_alternate(config: SimConfig) -> bool:
    """Return whether the run has weights, and a built-in protocol whose leaders must take turns evenly."""
    protocol = find_protocol(config.protocol)
    parameter_sets = [config.parameters, *(change.parameters for change in config.changes)]
    has_weights = bool(config.parameters.get("weights")) or any(change.weights for change in config.changes)
    alternates = all(parameters.get("alternate", True) for parameters in parameter_sets)
    # `own` is set only for a user's custom protocol.
    return protocol.own is None and protocol.declared.fixed_committee and has_weights and alternates


class Pause(Base):
    """Count of the consecutive turns in which each honest node waits for the same crashed leader."""

    name = "pause"

    def __init__(self, subject: Subject) -> None:
        super().__init__(subject.view_of)
        self._waits: dict[int, _Wait] = {}  # by node index

    def look(self, world: World) -> None:
        down = {"0x" + host.node_id.hex() for host in world.hosts if not host.alive}
        for host in world.hosts if down and not self.violations else ():
            state = self.view_of(host).consensus() if host.honest and host.alive else {}
            if state.get("leader") in down and 3 * state["weights"].get(state["leader"], 1) <= state["seats"]:
                self._update_wait(world, host.index, state)

    def _update_wait(self, world: World, node: int, state: Mapping[str, Any]) -> None:
        """Extend or restart the node's wait from its consensus status `state`; report a wait of too many turns."""
        term, leader, turn, now = state.get("term", 0), state["leader"], state["view"], world.kernel.now
        wait = self._waits.get(node)
        if wait is None or (wait.term, wait.leader) != (term, leader) or turn - wait.last not in (0, 1):
            wait = _Wait(term, leader, now, turn, turn)
        self._waits[node] = wait._replace(last=turn)
        if turn - wait.first >= TURNS_MAX:
            paused = f"has paused the chain for {(now - wait.since) // MILLISECOND} ms"
            self.report(world, node, f"{leader[:10]}, which is down, {paused} and leads turns {wait.first} to {turn}")
