"""Adapter that describes `senate` to the hunt: its messages, parameters, stakes, invariants and time limits.

The *hunt* is randomised testing with faults; `sim.harness.adapter` documents what it asks of an adapter. A *world* is a
simulated network of engines. It is *healed* when its faults end, and has *settled* when its replicas have executed all
transactions. A *place* is a replica's index, a *liar* is a Byzantine replica, and a *hop* is one message delay.

For each height, `senate` draws voting *seats* by stake. Holders also announce lottery *tickets* in *entries* during a
time *window*, and the best ticket writes the block. SENATE-n are rules of spec/senate.md.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from types import MappingProxyType
from typing import Any

from raclette.chain.validator_registry import Member
from raclette.engine.message import Message
from raclette.lab.hunt.engines.latency import Conditions
from raclette.lab.hunt.engines.plans import MakePlan
from raclette.lab.hunt.engines.schedule import EngineSchedule
from raclette.primitives.randomness import Random
from raclette.protocols.senate.lab.adversary import SenateAdversary
from raclette.protocols.senate.lab.invariants import Certificates, Honesty, Memory, Rounds
from raclette.protocols.senate.lab.plans import SPLIT_IDS, SPLIT_PLACE, SilentWinner, planned
from raclette.protocols.senate.messages import Proposal, Timeout, Vote
from raclette.sim.harness.adapter import Adapter
from raclette.sim.harness.invariants import Agreement, Evidence, FinalityKept, SignedBlock, Validity
from raclette.sim.harness.world import Checker, EngineWorld, Replica, Violation

# Number of this module's own stream of random numbers, derived from the run's seed.
_STREAM_PLAN = 156
# A Byzantine quarter of the stake draws more than a third of so many seats about once in 10**9 heights, so a violation
# is a bug and not chance.
SEATS = 1_024
# Number of nodes -> their stakes in twentieths, by place. No stake exceeds a quarter.
_SHARES: Mapping[int, tuple[int, ...]] = {
    4: (5, 5, 5, 5),
    5: (5, 5, 4, 3, 3),
    6: (5, 4, 4, 3, 2, 2),
    7: (5, 4, 3, 3, 2, 2, 1),
}
# Full timeouts within which a healed world must settle; up to one round in four has a Byzantine leader.
ROUNDS_TO_SETTLE = 16
CALM_BLOCKS = 3  # blocks that `finish` requires after a world has settled
ROUND_HOPS = 12  # length of a lost round on a slow network: six votes of two hops each (SENATE-35)
# Hops from a payment to its final block, without the window: six messages, and two to spare.
DECISION_HOPS = 8
# Shortest window that lets entries arrive in a fault-free run, where a hop takes at most ten milliseconds.
CALM_WINDOW_MS = 20
# Unusual values of each parameter, with which a small world still makes progress quickly.
ODD_VALUES: Mapping[str, Sequence[Any]] = {
    "seats": (1, 2, 3, 4, 5, 6, 7, 100),
    "seat_draw": ("residual", "multinomial"),
    "leader_order": ("draw",),
    "malicious": (-1, 0, 1),
    "round_timeout_ms": (333, 500),
    "round_timeout_cap_ms": (1_000, 1_777),
    "entry_window_ms": (1, 33, 150),
    "stake_age": (0, 1, 2, 24, 32),
    "clock_drift_s": (10, 11, 3_600),
    "idle_interval_ms": (0, 700),
}


def shares(nodes: int) -> tuple[int, ...]:
    """Return the relative stakes by place; for a size that `_SHARES` lacks, two of 5 and the others of 1 to 3."""
    listed = _SHARES.get(nodes)
    return listed if listed is not None else tuple(5 if place < 2 else 1 + place % 3 for place in range(nodes))


class Senate(Adapter):
    """The hunt's adapter for `senate`.

    For each world, the hunt calls `draw_parameters`, whose result is `drawn` in other methods, and then `parameters`.
    The base class builds the engines with `_roll`. It also supplies `followers`, the replicas that must settle, and
    `unsettled`, a description of what they lack.
    """

    protocol = "senate"
    # The kinds of messages that the network may lose selectively; `phases` are those that belong to a round.
    kinds = (
        "entry",
        "candidate",
        "proposal",
        "prepare",
        "commit",
        "timeout",
        "round-change",
        "committed",
        "inquiry",
        "sync",
    )
    phases = ("proposal", "prepare", "commit", "timeout")
    adversary = SenateAdversary
    # Stateful Byzantine strategies, by name.
    plans: Mapping[str, MakePlan] = MappingProxyType({"silent-winner": SilentWinner})
    duties = ("entry",)  # messages without a block that a leader must send
    convicts = ("prepare", "commit")  # equivocation in these must lead to an accusation with evidence
    odd_values = ODD_VALUES
    # Counters, of `tally` or of the hunt itself, that a full hunt must raise at least once.
    expected = ("timeouts", "round-changes", "evidence", "mid-event-crashes", "ambushes")

    def draw_parameters(self, random: Random) -> dict[str, Any]:
        timeout = random.choice((200, 400, 1_000))
        return {
            "seats": SEATS,
            "malicious": random.choice((-1, -1, 330)),  # tolerated Byzantine seats; -1 stands for the BFT bound f
            "round_timeout_ms": timeout,
            "round_timeout_cap_ms": timeout * random.choice((1, 4)),
            "entry_window_ms": random.choice((1, 20, timeout // 8, timeout // 2)),
            "idle_interval_ms": random.choice((0, 0, 0, 500)),
            # "multinomial" draws every seat; "residual" gives each holder its quota, rounded down, and draws the rest.
            "seat_draw": random.choice(("residual", "residual", "multinomial")),
            "leader_order": "stake",
        }

    def draw_node_parameters(self, random: Random, plain: bool) -> dict[str, Any]:
        """Draw short timeouts for a run of whole nodes; unless `plain`, vary further parameters too."""
        timeout = random.choice((500, 1_000))
        # With this many seats, a sixth of the stake practically never draws a third of them.
        drawn: dict[str, Any] = {"seats": 1_024, "round_timeout_ms": timeout, "round_timeout_cap_ms": timeout * 4}
        drawn["entry_window_ms"] = timeout // 5
        if not plain:
            drawn |= {
                "malicious": random.choice((-1, 200)),
                "entry_window_ms": random.choice((1, 50, timeout // 2)),
                "idle_interval_ms": random.choice((0, 1_000)),
            }
        return drawn

    def suits_calm(self, drawn: Mapping[str, Any]) -> bool:
        """Return whether the window is long enough for all tickets to arrive, so a fault-free run loses no round."""
        return int(drawn["entry_window_ms"]) >= CALM_WINDOW_MS

    def plan(self, schedule: EngineSchedule) -> EngineSchedule:
        """Sometimes add an attack in which a liar splits its stake over many node ids, to try to lead more rounds."""
        return planned(schedule, Random(schedule.seed, _STREAM_PLAN))

    def parameters(self, drawn: Mapping[str, Any], ids: Sequence[bytes]) -> dict[str, Any]:
        """Return the engine's parameters, and set the validator registry (`_roll`) with each node's stake.

        `plan` may have added two keys that are not for the engine: the replica `SPLIT_PLACE` (-1: none) shares its
        stake equally with `SPLIT_IDS` invented node ids, which run no engine.
        """
        parameters = dict(drawn)
        split_place, extra_ids = parameters.pop(SPLIT_PLACE, -1), parameters.pop(SPLIT_IDS, 0)
        roll: list[Member] = []
        for place, (own_id, share) in enumerate(zip(ids, shares(len(ids)), strict=True)):
            # An invented id has 32 bytes. A node's account is the first 20 bytes of its id.
            nodes = [
                own_id,
                *((0xC000 + number).to_bytes(2) * 16 for number in range(extra_ids) if place == split_place),
            ]
            roll += [Member(node, node[:20], share * 10**18 // len(nodes)) for node in nodes]
        self._roll = tuple(sorted(roll))
        return parameters

    def unit_ms(self, drawn: Mapping[str, Any]) -> int:
        return int(drawn["round_timeout_ms"])

    def liars_max(self, nodes: int) -> int:
        """Allow one Byzantine replica, which has at most a quarter of the stake."""
        return 1 if nodes >= min(_SHARES) else 0

    def with_one_liar(self, parameters: Mapping[str, Any], nodes: int) -> Mapping[str, Any] | None:
        """Use so many seats that a quarter of the stake does not draw a third of them."""
        return {**parameters, "seats": SEATS}

    def checkers(self) -> list[Checker]:
        return [
            Agreement(),
            FinalityKept(),
            Validity(),
            SignedBlock("commit"),
            Certificates(),
            Honesty(),
            Rounds(),
            Evidence(),
            Memory(),
        ]

    def round_of(self, message: Message) -> int | None:
        """Return the round of a vote, proposal or timeout; other messages have none."""
        return message.round if isinstance(message, Vote | Proposal | Timeout) else None

    def state_of(self, replica: Replica) -> str:
        return f"{replica.name} round {replica.engine.status()['round']} final {replica.height}"

    def promised(self, conditions: Conditions, random: Random) -> Conditions:
        """Adjust a latency test so that `latency_max_ms` holds: only `residual` seats bound offline leaders' turns."""
        return replace(conditions, parameters={**conditions.parameters, "seat_draw": "residual"})

    def latency_max_ms(self, conditions: Conditions) -> int:
        """Return a payment's latency limit on a steady network: two heights, as a block may already be under way.

        Each height takes the window, one successful round, and the rounds that offline holders lead before the largest
        online holder (SENATE-64). The timeout doubles with each of those. No other round may be lost once the nodes
        have measured the delays (SENATE-37).
        """
        stakes, drawn = shares(conditions.nodes), conditions.parameters
        largest = max(stake for place, stake in enumerate(stakes) if place not in conditions.offline)
        # An offline holder leads up to ceil(its stake / largest) rounds. The timeouts sum to 1 + 2 + 4 + ... units.
        lost_rounds = sum(-(-stakes[place] // largest) for place in conditions.offline)
        hops_ms = (DECISION_HOPS + lost_rounds * ROUND_HOPS) * conditions.hop_ms
        return 2 * (hops_ms + int(drawn["entry_window_ms"]) + self.unit_ms(drawn) * ((1 << lost_rounds) - 1))

    def patience_ms(self, world: EngineWorld) -> int:
        """Return the time within which a healed world must settle: rounds at the longest timeout, plus a margin."""
        cap: int = world.parameters["round_timeout_cap_ms"]
        return ROUNDS_TO_SETTLE * cap + 2_000

    def finish(self, world: EngineWorld) -> None:
        """Check that a few more blocks are decided without faults."""
        for step in range(CALM_BLOCKS):
            world.submit(b"calm %d" % step)  # a new transaction; `have_all` is true once all followers executed it
            if not world.run_until(lambda: world.have_all(self.followers(world)), self.patience_ms(world)):
                raise Violation("liveness", f"without faults: {self.unsettled(world)}")

    def tally(self, world: EngineWorld) -> dict[str, int]:
        return super().tally(world) | {
            "timeouts": world.messages["timeout"],
            "round-changes": world.messages["round-change"],
            "evidence": sum(bool(effect.evidence) for _, effect in world.accusations),
        }


ADAPTER = Senate
