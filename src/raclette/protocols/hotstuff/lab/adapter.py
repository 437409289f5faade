"""Hunt adapter for HotStuff-2."""

from collections.abc import Mapping, Sequence
from typing import Any

from raclette.lab.hunt.engines.latency import Conditions, latency_of_turns
from raclette.lab.hunt.parameters import COMMITTEE_VALUES
from raclette.primitives.randomness import Random
from raclette.protocols.hotstuff.lab.invariants import Locks, Proofs, Recorded
from raclette.protocols.hotstuff.parameters import VIEW_DELTAS
from raclette.protocols.kit.lab.adapter import Kit
from raclette.sim.harness.quorum_rules import faults_of, weights_of
from raclette.sim.harness.world import Checker, EngineWorld

# A healed world is settled within this many full views: one for each bad leader in a row, one under way when it healed,
# two that make a block final, and one to fetch and order what was left.
VIEWS_TO_SETTLE = 6
ODD_VALUES: Mapping[str, Sequence[Any]] = {
    **COMMITTEE_VALUES,
    "delta_ms": (70, 111, 333),
    "delta_cap_ms": (1_000, 1_777),
    "repeat_ms": (20, 111, 333),
}


class HotStuff(Kit):
    """The hunt's adapter for HotStuff-2."""

    protocol = "hotstuff"
    kinds = ("proposal", "again", "vote", "timeout", "standpoint", "settled", "standing", "sync")
    phases = ("proposal", "vote", "again", "timeout")
    duties = ("again",)
    quorums = Proofs
    odd_values = ODD_VALUES
    may_be_clocked = False

    def draw_parameters(self, random: Random) -> dict[str, Any]:
        delta = random.choice((40, 100, 100, 300))
        return {"delta_ms": delta, "delta_cap_ms": delta * random.choice((4, 16))}

    def draw_node_parameters(self, random: Random, plain: bool) -> dict[str, Any]:
        delta = random.choice((70, 170, 330))
        given: dict[str, Any] = {"delta_ms": delta, "delta_cap_ms": delta * 8}
        if not plain:
            given["repeat_ms"] = random.choice((20, 250))
        return given

    def unit_ms(self, drawn: Mapping[str, Any]) -> int:
        return VIEW_DELTAS * int(drawn["delta_ms"])

    def checkers(self) -> list[Checker]:
        return [*super().checkers(), Locks(), Recorded()]

    def latency_max_ms(self, conditions: Conditions) -> int:
        """Return the latency limit of rotating leaders (`steady.Paced`)."""
        return latency_of_turns(self.unit_ms(conditions.parameters), conditions)

    def patience_ms(self, world: EngineWorld) -> int:
        """Derive the time to settle from the cap of Delta and the number of tolerated faults."""
        cap: int = world.parameters["delta_cap_ms"]
        return (faults_of(sum(weights_of(world))) + VIEWS_TO_SETTLE) * VIEW_DELTAS * cap + 2_000


ADAPTER = HotStuff
