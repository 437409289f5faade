"""Adapter that describes PBFT to the hunt: its messages, parameters, invariants and time limits.

The *hunt* is randomised testing with faults; `sim.harness.adapter` documents what it asks of an adapter. A *world* is a
simulated network of engines. It is *healed* when its faults end, and has *settled* when its replicas have executed all
transactions. PBFT-n are rules of spec/pbft.md.
"""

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

# Full timeouts that a healed world gets to settle, besides one for each of f faulty primaries. They cover the view that
# was under way, view timers that are out of step, and fetching and ordering the remaining transactions.
ROUNDS_TO_SETTLE = 4
# Unusual values of each parameter, with which a small world still makes progress quickly.
ODD_VALUES: Mapping[str, Sequence[Any]] = {
    **COMMITTEE_VALUES,
    "view_timeout_ms": (130, 333, 1_001),
    "view_timeout_cap_ms": (2_000, 3_333),
    "tenure_ms": (1, 1_500),  # with 1, a tenure lasts four timeouts
    "checkpoint_interval": (1, 2, 3, 5, 7),
    "window": (2, 3, 5, 6, 7, 11, 15),
    "pipeline": (1, 2, 5, 7),
    "batch_delay_ms": (0, 1, 13),
}


class Pbft(LeaderTurns):
    """The hunt's adapter for PBFT."""

    protocol = "pbft"
    # The kinds of messages that the network may lose selectively; `phases` are those of a view's normal case.
    kinds = ("pre-prepare", "prepare", "commit", "checkpoint", "view-change", "new-view", "committed", "status", "sync")
    phases = ("pre-prepare", "prepare", "commit")
    deciding = ("commit", "committed", "checkpoint")  # these tell a replica that a block is decided
    adversary = PbftAdversary
    convicts = ("prepare", "commit")  # equivocation in these must lead to an accusation with evidence
    odd_values = ODD_VALUES
    # Counters, of `tally` or of the hunt itself, that a full hunt must raise at least once.
    expected = (
        "view-changes",
        "new-views",
        "evidence",
        "mid-event-crashes",
        "state-transfers",
        "round-partitions",
        "liar:twins",  # Byzantine replicas that run twice with one key
    )
    timeout = "view_timeout_ms"  # the parameter with the base timeout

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
        """Draw short timeouts for a run of whole nodes; unless `plain`, vary further parameters too."""
        timeout = random.choice((200, 500, 1_000))
        parameters: dict[str, Any] = {"view_timeout_ms": timeout, "view_timeout_cap_ms": timeout * 8}
        if not plain:
            interval = random.choice((1, 2, 4))
            parameters |= {
                "checkpoint_interval": interval,
                "window": max(2, interval * random.choice((2, 4))),
                "pipeline": random.choice((1, 2, 8)),
                "batch_delay_ms": random.choice((0, 5, 50)),
            }
        return parameters

    def parameters(self, drawn: Mapping[str, Any], ids: Sequence[bytes]) -> dict[str, Any]:
        """Return the parameters of bare engines, which have no tenure unless one is drawn."""
        return super().parameters({"tenure_ms": 0, **drawn}, ids)

    def unit_ms(self, drawn: Mapping[str, Any]) -> int:
        """Return a leader's initial timeout under the drawn parameters."""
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
        """Return the replicas that must execute all transactions, which are only the voters.

        An observer that misses an announcement (PBFT-48) needs a node's sync to catch up, and a world has none.
        """
        return world.voters

    def state_of(self, replica: Replica) -> str:
        return f"{replica.name} view {replica.view} final {replica.height}"

    def patience_ms(self, world: EngineWorld) -> int:
        """Return the time within which a healed world must settle (Castro & Liskov 1999, section 4.5.2)."""
        cap: int = world.parameters["view_timeout_cap_ms"]
        tolerated_faults = faults_of(sum(weights_of(world)))
        return (tolerated_faults + ROUNDS_TO_SETTLE) * cap + 2_000

    def is_backed_off(self, replica: Replica) -> bool:
        """Return whether the replica's view timeout is still above its base value."""
        # `patience.doublings` counts how often the view timeout is currently doubled.
        return bool(replica.engine.timers.patience.doublings) and super().is_backed_off(replica)

    def tally(self, world: EngineWorld) -> dict[str, int]:
        """Count what happened in the run, for the hunt's coverage. "checkpoints" is the highest low watermark."""
        reasons = [effect.reason for _, effect in world.accusations]
        return super().tally(world) | {
            "view-changes": max((replica.view for replica in world.replicas), default=0),
            "new-views": world.messages["new-view"],
            "evidence": sum(reason.startswith("equivocation") for reason in reasons),
            "state-transfers": world.messages["committed"],
            "checkpoints": max((replica.engine.core.low for replica in world.replicas), default=0),
        }


ADAPTER = Pbft
