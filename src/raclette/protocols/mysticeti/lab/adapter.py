"""Adapter that describes Mysticeti to the hunt: its messages, parameters, invariants and time limits.

The *hunt* is randomised testing with faults; `sim.harness.adapter` documents what it asks of an adapter. A *world* is a
simulated network of engines. It is *healed* when its faults end, and has *settled* when its replicas have executed all
transactions. The parameter `patience_ms` is the timeout for a round's leaders, and a *hop* is one message delay. The
base class `Kit` supplies the adversary and the general invariants.
"""

from collections.abc import Mapping, Sequence
from typing import Any

from raclette.lab.hunt.engines.latency import Conditions
from raclette.lab.hunt.parameters import COMMITTEE_VALUES
from raclette.primitives.randomness import Random
from raclette.protocols.kit.lab.adapter import Kit
from raclette.protocols.mysticeti.lab.invariants import Slots
from raclette.sim.harness.world import Checker, EngineWorld

# A healed world must settle within this many timeouts for leaders.
LEADERS_TO_SETTLE = 60
# For a payment's latency limit: the rounds that it may take if all members are online, the extra rounds for each
# offline member, and the hops that a round may take.
ROUNDS_OF_PAYMENT, ROUNDS_OF_FAULT, HOPS_OF_ROUND = 4, 4, 4
# Unusual values of each parameter, with which a small world still makes progress quickly.
ODD_VALUES: Mapping[str, Sequence[Any]] = {
    **COMMITTEE_VALUES,
    "leaders": (1, 3, 5),  # per round
    "pace_ms": (0, 13, 100),  # the least time for four rounds
    "patience_ms": (70, 333),
    "depth": (8, 9, 33),  # rounds that are kept below the last decided one
    "repeat_ms": (20, 111, 333),  # the retransmission timer
}


class Mysticeti(Kit):
    """The hunt's adapter for Mysticeti."""

    protocol = "mysticeti"
    # The kinds of messages that the network may lose selectively; `phases` are those that belong to a round.
    kinds = ("vertex", "seal", "want", "settled", "standing", "sync")
    phases = ("vertex", "seal")
    odd_values = ODD_VALUES
    may_be_clocked = False  # rounds advance by messages, not in fixed time slots
    recovery_outages = 0  # a longer outage earns no extra time for recovery

    def checkers(self) -> list[Checker]:
        return [*super().checkers(), Slots()]  # `Slots` checks that no committed leader is skipped

    def draw_parameters(self, random: Random) -> dict[str, Any]:
        return {
            "patience_ms": random.choice((40, 100, 250)),
            "leaders": random.choice((1, 2, 2, 4)),
            "pace_ms": random.choice((20, 40, 100)),
            "depth": random.choice((8, 32, 32)),
        }

    def draw_node_parameters(self, random: Random, plain: bool) -> dict[str, Any]:
        """Draw short timeouts for a run of whole nodes; unless `plain`, vary further parameters too."""
        parameters: dict[str, Any] = {"patience_ms": random.choice((50, 250))}
        if not plain:
            parameters |= {
                "leaders": random.choice((1, 2, 4)),
                "pace_ms": random.choice((0, 20, 100)),
                "depth": random.choice((8, 32)),
                "repeat_ms": random.choice((20, 250)),
            }
        return parameters

    def latency_max_ms(self, conditions: Conditions) -> int:
        """Return a payment's latency limit under constant delays, chosen as about twice what honest replicas need.

        Replicas take turns to propose an account's transactions, so a payment may wait out the turns of offline
        members. Each round may also wait for its leaders until the timeout.
        """
        rounds = ROUNDS_OF_PAYMENT + ROUNDS_OF_FAULT * len(conditions.offline)
        return rounds * (HOPS_OF_ROUND * conditions.hop_ms + self.unit_ms(conditions.parameters))

    def unit_ms(self, drawn: Mapping[str, Any]) -> int:
        return int(drawn["patience_ms"])

    def patience_ms(self, world: EngineWorld) -> int:
        """Return the time within which a healed world must settle."""
        return LEADERS_TO_SETTLE * self.unit_ms(world.parameters) + 2_000


ADAPTER = Mysticeti
