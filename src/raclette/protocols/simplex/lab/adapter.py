"""Hunt adapter for Simplex."""

from collections.abc import Mapping, Sequence
from typing import Any

from raclette.engine.message import Message
from raclette.lab.hunt.engines.leader_turns import LeaderTurns
from raclette.lab.hunt.parameters import COMMITTEE_VALUES
from raclette.primitives.randomness import Random
from raclette.protocols.simplex.lab.adversary import SimplexAdversary
from raclette.protocols.simplex.lab.invariants import Certificates, Honesty, Leaders, Patience, sizes
from raclette.protocols.simplex.messages import Proposal, Vote
from raclette.protocols.simplex.timers import PATIENCE
from raclette.sim.harness.invariants import Agreement, Evidence, FinalityKept, Memory, SignedBlock, Validity
from raclette.sim.harness.quorum_rules import faults_of, weights_of
from raclette.sim.harness.world import Checker, EngineWorld, Replica

# A healed world is settled within this many full iterations: one for each bad leader in a row, one under way when it
# healed, one for timers that run apart, and one to fetch and order what was left.
ROUNDS_TO_SETTLE = 4
ODD_VALUES: Mapping[str, Sequence[Any]] = {
    **COMMITTEE_VALUES,
    "delta_ms": (70, 111, 333),
    "delta_cap_ms": (1_000, 1_777),
    "window": (4, 5, 7, 33),
}


class Simplex(LeaderTurns):
    """The hunt's adapter for Simplex."""

    protocol = "simplex"
    kinds = ("proposal", "vote", "dummy", "finalize", "notarization", "finalized", "status", "sync")
    phases = ("proposal", "vote", "dummy", "finalize")
    adversary = SimplexAdversary
    convicts = ("vote", "finalize")
    odd_values = ODD_VALUES
    expected = ("dummy-votes", "evidence", "mid-event-crashes", "state-transfers", "round-partitions", "liar:twins")
    timeout = "delta_ms"

    def draw_parameters(self, random: Random) -> dict[str, Any]:
        delta = random.choice((40, 100, 100, 300))
        return {
            "delta_ms": delta,
            "delta_cap_ms": delta * random.choice((4, 16)),
            "window": random.choice((4, 16, 64)),
        }

    def draw_node_parameters(self, random: Random, plain: bool) -> dict[str, Any]:
        delta = random.choice((70, 170, 330))
        given: dict[str, Any] = {"delta_ms": delta, "delta_cap_ms": delta * 8}
        if not plain:
            given["window"] = random.choice((4, 16, 64))
        return given

    def unit_ms(self, drawn: Mapping[str, Any]) -> int:
        return PATIENCE * int(drawn["delta_ms"])

    def checkers(self) -> list[Checker]:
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
        return (faults_of(sum(weights_of(world))) + ROUNDS_TO_SETTLE) * (PATIENCE + 1) * cap + 2_000

    def tally(self, world: EngineWorld) -> dict[str, int]:
        reasons = [effect.reason for _, effect in world.accusations]
        return super().tally(world) | {
            "iterations": max((replica.engine.core.iteration for replica in world.replicas), default=0),
            "dummy-votes": world.messages["dummy"],
            "evidence": sum(reason.startswith(("equivocation", "dummy-and")) for reason in reasons),
            "state-transfers": world.messages["finalized"],
        }


ADAPTER = Simplex
