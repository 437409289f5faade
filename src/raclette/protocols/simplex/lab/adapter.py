"""Adapter that describes Simplex to the hunt: its messages, parameters, invariants and time limits.

The *hunt* is randomised testing with faults; `sim.harness.adapter` documents what it asks of an adapter. A *world* is a
simulated network of engines. It is *healed* when its faults end, and has *settled* when its replicas have executed all
transactions. *Delta* is the assumed bound on message delays. An iteration times out after `TIMEOUT_DELTAS` Deltas,
or one more if no transaction waited when it began.
"""

from collections.abc import Mapping, Sequence
from typing import Any

from raclette.engine.message import Message
from raclette.lab.hunt.engines.leader_turns import LeaderTurns
from raclette.lab.hunt.parameters import COMMITTEE_VALUES
from raclette.primitives.randomness import Random
from raclette.protocols.simplex.lab.adversary import SimplexAdversary
from raclette.protocols.simplex.lab.invariants import Certificates, Honesty, Leaders, Patience, sizes
from raclette.protocols.simplex.messages import Proposal, Vote
from raclette.protocols.simplex.timers import TIMEOUT_DELTAS
from raclette.sim.harness.invariants import Agreement, Evidence, FinalityKept, Memory, SignedBlock, Validity
from raclette.sim.harness.quorum_rules import faults_of, weights_of
from raclette.sim.harness.world import Checker, EngineWorld, Replica

# Full iterations that a healed world gets to settle, besides one for each of f faulty leaders. They cover the iteration
# that was under way, timers that are out of step, and fetching and ordering the remaining transactions.
ROUNDS_TO_SETTLE = 4
# Unusual values of each parameter, with which a small world still makes progress quickly.
ODD_VALUES: Mapping[str, Sequence[Any]] = {
    **COMMITTEE_VALUES,
    "delta_ms": (70, 111, 333),
    "delta_cap_ms": (1_000, 1_777),
    "window": (4, 5, 7, 33),  # iterations around the current one whose votes are kept
}


class Simplex(LeaderTurns):
    """The hunt's adapter for Simplex."""

    protocol = "simplex"
    # The kinds of messages that the network may lose selectively; `phases` are those that belong to an iteration.
    kinds = ("proposal", "vote", "dummy", "finalize", "notarization", "finalized", "status", "sync")
    phases = ("proposal", "vote", "dummy", "finalize")
    adversary = SimplexAdversary
    convicts = ("vote", "finalize")  # equivocation in these must lead to an accusation with evidence
    odd_values = ODD_VALUES
    # Counters, of `tally` or of the hunt itself, that a full hunt must raise at least once.
    expected = ("dummy-votes", "evidence", "mid-event-crashes", "state-transfers", "round-partitions", "liar:twins")
    timeout = "delta_ms"  # the parameter with the base timeout

    def draw_parameters(self, random: Random) -> dict[str, Any]:
        delta = random.choice((40, 100, 100, 300))
        return {
            "delta_ms": delta,
            "delta_cap_ms": delta * random.choice((4, 16)),
            "window": random.choice((4, 16, 64)),
        }

    def draw_node_parameters(self, random: Random, plain: bool) -> dict[str, Any]:
        """Draw short timeouts for a run of whole nodes; unless `plain`, vary further parameters too."""
        delta = random.choice((70, 170, 330))
        parameters: dict[str, Any] = {"delta_ms": delta, "delta_cap_ms": delta * 8}
        if not plain:
            parameters["window"] = random.choice((4, 16, 64))
        return parameters

    def unit_ms(self, drawn: Mapping[str, Any]) -> int:
        """Return a leader's initial timeout under the drawn parameters."""
        return TIMEOUT_DELTAS * int(drawn["delta_ms"])

    def checkers(self) -> list[Checker]:
        # `Honesty` limits what a replica signs, `Leaders` who proposes, and `Patience` when a replica times out.
        safety = [Agreement(), FinalityKept(), Validity(), SignedBlock("finalize"), Certificates(), Honesty()]
        return [*safety, Evidence(), Leaders(), Patience(), Memory(sizes)]

    def round_of(self, message: Message) -> int | None:
        """Return the iteration of a vote or proposal; other messages have none."""
        return message.iteration if isinstance(message, Vote | Proposal) else None

    def state_of(self, replica: Replica) -> str:
        return f"{replica.name} iteration {replica.engine.core.iteration} final {replica.height}"

    def patience_ms(self, world: EngineWorld) -> int:
        """Derive the time to settle from the cap of Delta and the number of tolerated faults."""
        cap: int = world.parameters["delta_cap_ms"]
        iterations = faults_of(sum(weights_of(world))) + ROUNDS_TO_SETTLE
        return iterations * (TIMEOUT_DELTAS + 1) * cap + 2_000  # with a margin of two seconds

    def tally(self, world: EngineWorld) -> dict[str, int]:
        """Count what happened in the run, for the hunt's coverage."""
        reasons = [effect.reason for _, effect in world.accusations]
        return super().tally(world) | {
            "iterations": max((replica.engine.core.iteration for replica in world.replicas), default=0),
            "dummy-votes": world.messages["dummy"],
            # The second offence is to sign both a dummy vote and a finalize vote in one iteration.
            "evidence": sum(reason.startswith(("equivocation", "dummy-and")) for reason in reasons),
            "state-transfers": world.messages["finalized"],
        }


ADAPTER = Simplex
