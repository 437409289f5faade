"""Adapter that describes HotStuff-2 to the hunt: its messages, parameters, invariants and time limits.

The *hunt* is randomised testing with faults; `sim.harness.adapter` documents what it asks of an adapter. A *world* is a
simulated network of engines. It is *healed* when its faults end, and has *settled* when its replicas have executed all
transactions. *Delta* is the assumed bound on message delays, and a view lasts at most `VIEW_DELTAS` of them. The base
class `Kit` supplies the adversary and the general invariants.
"""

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

# Full views that a healed world gets to settle, besides one for each of f faulty leaders. They cover the view that was
# under way, the two that make a block final, and fetching and ordering the remaining transactions.
VIEWS_TO_SETTLE = 6
# Unusual values of each parameter, with which a small world still makes progress quickly.
ODD_VALUES: Mapping[str, Sequence[Any]] = {
    **COMMITTEE_VALUES,
    "delta_ms": (70, 111, 333),
    "delta_cap_ms": (1_000, 1_777),
    "repeat_ms": (20, 111, 333),
}


class HotStuff(Kit):
    """The hunt's adapter for HotStuff-2."""

    protocol = "hotstuff"
    # The kinds of messages that the network may lose selectively; `phases` are those that belong to a view.
    kinds = ("proposal", "again", "vote", "timeout", "standpoint", "settled", "standing", "sync")
    phases = ("proposal", "vote", "again", "timeout")
    duties = ("again",)  # a leader must send this message without a block, which proposes a certified block again
    quorums = Proofs  # the checker of certificates
    odd_values = ODD_VALUES
    may_be_clocked = False  # views advance by messages, not in fixed time slots

    def draw_parameters(self, random: Random) -> dict[str, Any]:
        delta = random.choice((40, 100, 100, 300))
        return {"delta_ms": delta, "delta_cap_ms": delta * random.choice((4, 16))}

    def draw_node_parameters(self, random: Random, plain: bool) -> dict[str, Any]:
        """Draw short timeouts for a run of whole nodes; unless `plain`, vary further parameters too."""
        delta = random.choice((70, 170, 330))
        parameters: dict[str, Any] = {"delta_ms": delta, "delta_cap_ms": delta * 8}
        if not plain:
            parameters["repeat_ms"] = random.choice((20, 250))
        return parameters

    def unit_ms(self, drawn: Mapping[str, Any]) -> int:
        return VIEW_DELTAS * int(drawn["delta_ms"])

    def checkers(self) -> list[Checker]:
        return [*super().checkers(), Locks(), Recorded()]

    def latency_max_ms(self, conditions: Conditions) -> int:
        """Return the longest latency that a payment may have on a network with constant delays."""
        return latency_of_turns(self.unit_ms(conditions.parameters), conditions)

    def patience_ms(self, world: EngineWorld) -> int:
        """Derive the time to settle from the cap of Delta and the number of tolerated faults."""
        cap: int = world.parameters["delta_cap_ms"]
        return (faults_of(sum(weights_of(world))) + VIEWS_TO_SETTLE) * VIEW_DELTAS * cap + 2_000


ADAPTER = HotStuff
