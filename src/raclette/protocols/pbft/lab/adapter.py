"""Hunt adapter for PBFT."""

from collections.abc import Mapping, Sequence
from typing import Any

from raclette.engine.message import Message
from raclette.lab.hunt.engines.leader_turns import LeaderTurns
from raclette.lab.hunt.parameters import COMMITTEE_VALUES
from raclette.primitives.randomness import Random
from raclette.protocols.pbft.lab.adversary import PbftAdversary
from raclette.protocols.pbft.lab.invariants import (
    Certificates,
    Company,
    Honesty,
    Leaders,
    MarksDue,
    NewViews,
    Patience,
    Recall,
    sizes,
)
from raclette.protocols.pbft.messages import NewView, PrePrepare, ViewChange, Vote
from raclette.sim.harness.invariants import Agreement, Evidence, FinalityKept, Memory, SignedBlock, Validity
from raclette.sim.harness.quorum_rules import faults_of, weights_of
from raclette.sim.harness.world import Checker, EngineWorld, Replica

# A healed world is settled within this many full timeouts: one for each bad primary in a row, one under way when it
# healed, one for the view timers that run apart, and one to fetch and order what was left.
ROUNDS_TO_SETTLE = 4
ODD_VALUES: Mapping[str, Sequence[Any]] = {
    **COMMITTEE_VALUES,
    "view_timeout_ms": (130, 333, 1_001),
    "view_timeout_cap_ms": (2_000, 3_333),
    "checkpoint_interval": (1, 2, 3, 5, 7),
    "window": (2, 3, 5, 6, 7, 11, 15),
    "pipeline": (1, 2, 5, 7),
    "batch_delay_ms": (0, 1, 13),
}


class Pbft(LeaderTurns):
    """The hunt's adapter for PBFT."""

    protocol = "pbft"
    kinds = ("pre-prepare", "prepare", "commit", "checkpoint", "view-change", "new-view", "committed", "status", "sync")
    phases = ("pre-prepare", "prepare", "commit")
    deciding = ("commit", "committed", "checkpoint")
    adversary = PbftAdversary
    convicts = ("prepare", "commit")
    odd_values = ODD_VALUES
    expected = (
        "view-changes",
        "new-views",
        "evidence",
        "mid-event-crashes",
        "state-transfers",
        "round-partitions",
        "liar:twins",
    )
    timeout = "view_timeout_ms"

    def draw_parameters(self, random: Random) -> dict[str, Any]:
        interval = random.choice((1, 2, 4, 4, 16))
        timeout = random.choice((100, 400, 400, 1_000))
        return {
            "view_timeout_ms": timeout,
            "view_timeout_cap_ms": timeout * random.choice((4, 16)),
            "checkpoint_interval": interval,
            "window": max(2, interval * random.choice((2, 3, 8))),
            "pipeline": random.choice((1, 3, 3, 8)),
            "batch_delay_ms": random.choice((0, 5, 5, 50)),
        }

    def draw_node_parameters(self, random: Random, plain: bool) -> dict[str, Any]:
        timeout = random.choice((200, 500, 1_000))
        given: dict[str, Any] = {"view_timeout_ms": timeout, "view_timeout_cap_ms": timeout * 8}
        if not plain:
            interval = random.choice((1, 2, 4))
            given |= {
                "checkpoint_interval": interval,
                "window": max(2, interval * random.choice((2, 4))),
                "pipeline": random.choice((1, 2, 8)),
                "batch_delay_ms": random.choice((0, 5, 50)),
            }
        return given

    def unit_ms(self, drawn: Mapping[str, Any]) -> int:
        return int(drawn["view_timeout_ms"])

    def checkers(self) -> list[Checker]:
        return [
            Agreement(),
            FinalityKept(),
            Validity(),
            SignedBlock("commit"),
            Certificates(),
            Honesty(),
            Recall(),
            Evidence(),
            NewViews(),
            Company(),
            Leaders(),
            Patience(),
            MarksDue(),
            Memory(sizes),
        ]

    def round_of(self, message: Message) -> int | None:
        """Return the message's view; checkpoints, certificates and status have none."""
        return message.view if isinstance(message, Vote | PrePrepare | ViewChange | NewView) else None

    def followers(self, world: EngineWorld) -> list[Replica]:
        """Return only the voters: an observer that misses an announcement (PBFT-48) needs a node's sync."""
        return world.voters

    def state_of(self, replica: Replica) -> str:
        return f"{replica.name} view {replica.view} final {replica.height}"

    def patience_ms(self, world: EngineWorld) -> int:
        """Derive the time to settle from the timeout's cap and the tolerated faults (section 4.5.2)."""
        cap: int = world.parameters["view_timeout_cap_ms"]
        return (faults_of(sum(weights_of(world))) + ROUNDS_TO_SETTLE) * cap + 2_000

    def is_backed_off(self, replica: Replica) -> bool:
        return bool(replica.engine.timers.patience.doublings) and super().is_backed_off(replica)

    def tally(self, world: EngineWorld) -> dict[str, int]:
        reasons = [effect.reason for _, effect in world.accusations]
        return super().tally(world) | {
            "view-changes": max((replica.view for replica in world.replicas), default=0),
            "new-views": world.messages["new-view"],
            "evidence": sum(reason.startswith("equivocation") for reason in reasons),
            "state-transfers": world.messages["committed"],
            "checkpoints": max((replica.engine.core.low for replica in world.replicas), default=0),
        }


ADAPTER = Pbft
