"""Hunt adapter for Mysticeti."""

from collections.abc import Mapping, Sequence
from typing import Any

from raclette.lab.hunt.engines.latency import Conditions
from raclette.lab.hunt.parameters import COMMITTEE_VALUES
from raclette.primitives.randomness import Random
from raclette.protocols.kit.lab.adapter import Kit
from raclette.protocols.mysticeti.lab.invariants import Slots
from raclette.sim.harness.world import Checker, EngineWorld

# A healed world is settled when so many leaders in a row have been waited for.
LEADERS_TO_SETTLE = 60
# Bound of a payment's latency: rounds where all are online, rounds more for each faulty member, and hops in a round.
ROUNDS_OF_PAYMENT, ROUNDS_OF_FAULT, HOPS_OF_ROUND = 4, 4, 4
ODD_VALUES: Mapping[str, Sequence[Any]] = {
    **COMMITTEE_VALUES,
    "leaders": (1, 3, 5),
    "pace_ms": (0, 13, 100),
    "patience_ms": (70, 333),
    "depth": (8, 9, 33),
    "repeat_ms": (20, 111, 333),
}


class Mysticeti(Kit):
    """The hunt's adapter for Mysticeti."""

    protocol = "mysticeti"
    kinds = ("vertex", "seal", "want", "settled", "standing", "sync")
    phases = ("vertex", "seal")
    odd_values = ODD_VALUES
    may_be_clocked = False
    recovery_outages = 0

    def checkers(self) -> list[Checker]:
        return [*super().checkers(), Slots()]

    def draw_parameters(self, random: Random) -> dict[str, Any]:
        return {
            "patience_ms": random.choice((40, 100, 250)),
            "leaders": random.choice((1, 2, 2, 4)),
            "pace_ms": random.choice((20, 40, 100)),
            "depth": random.choice((8, 32, 32)),
        }

    def draw_node_parameters(self, random: Random, plain: bool) -> dict[str, Any]:
        given: dict[str, Any] = {"patience_ms": random.choice((50, 250))}
        if not plain:
            given |= {
                "leaders": random.choice((1, 2, 4)),
                "pace_ms": random.choice((0, 20, 100)),
                "depth": random.choice((8, 32)),
                "repeat_ms": random.choice((20, 250)),
            }
        return given

    def latency_max_ms(self, conditions: Conditions) -> int:
        """Return the latency limit (`steady.Paced`), chosen as about twice what honest replicas need.

        A transaction waits for its proposer's turn, which may follow those of faulty members, and a round for its
        leaders.
        """
        rounds = ROUNDS_OF_PAYMENT + ROUNDS_OF_FAULT * len(conditions.offline)
        return rounds * (HOPS_OF_ROUND * conditions.hop_ms + self.unit_ms(conditions.parameters))

    def unit_ms(self, drawn: Mapping[str, Any]) -> int:
        return int(drawn["patience_ms"])

    def patience_ms(self, world: EngineWorld) -> int:
        return LEADERS_TO_SETTLE * self.unit_ms(world.parameters) + 2_000


ADAPTER = Mysticeti
