"""Hunt adapter for `senate`."""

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

_STREAM_PLAN = 156
# Stakes in twentieths, by place: unequal, and at most a quarter. A Byzantine quarter draws more than a third of 1,024
# seats once in 3 * 10**9 heights, so a finding is a bug and not chance.
SEATS = 1_024
_SHARES: Mapping[int, tuple[int, ...]] = {
    4: (5, 5, 5, 5),
    5: (5, 5, 4, 3, 3),
    6: (5, 4, 4, 3, 2, 2),
    7: (5, 4, 3, 3, 2, 2, 1),
}
# Full timeouts within which a healed world is settled: the leader of a round lies one time in four.
ROUNDS_TO_SETTLE = 16
CALM_BLOCKS = 3
ROUND_HOPS = 12
# From a payment to its block, without the window: six messages, and two hops to spare.
DECISION_HOPS = 8
# Links take ten milliseconds at most.
CALM_WINDOW_MS = 20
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
    """Return the stakes by place."""
    few = _SHARES.get(nodes)
    return few if few is not None else tuple(5 if place < 2 else 1 + place % 3 for place in range(nodes))


class Senate(Adapter):
    """The hunt's adapter for `senate`."""

    protocol = "senate"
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
    plans: Mapping[str, MakePlan] = MappingProxyType({"silent-winner": SilentWinner})
    duties = ("entry",)
    convicts = ("prepare", "commit")
    odd_values = ODD_VALUES
    expected = ("timeouts", "round-changes", "evidence", "mid-event-crashes", "ambushes")

    def draw_parameters(self, random: Random) -> dict[str, Any]:
        timeout = random.choice((200, 400, 1_000))
        return {
            "seats": SEATS,
            "malicious": random.choice((-1, -1, 330)),
            "round_timeout_ms": timeout,
            "round_timeout_cap_ms": timeout * random.choice((1, 4)),
            "entry_window_ms": random.choice((1, 20, timeout // 8, timeout // 2)),
            "idle_interval_ms": random.choice((0, 0, 0, 500)),
            "seat_draw": random.choice(("residual", "residual", "multinomial")),
            "leader_order": "stake",
        }

    def draw_node_parameters(self, random: Random, plain: bool) -> dict[str, Any]:
        timeout = random.choice((500, 1_000))
        # So many seats that a sixth of the stake never draws a third of them.
        given: dict[str, Any] = {"seats": 1_024, "round_timeout_ms": timeout, "round_timeout_cap_ms": timeout * 4}
        given["entry_window_ms"] = timeout // 5
        if not plain:
            given |= {
                "malicious": random.choice((-1, 200)),
                "entry_window_ms": random.choice((1, 50, timeout // 2)),
                "idle_interval_ms": random.choice((0, 1_000)),
            }
        return given

    def suits_calm(self, drawn: Mapping[str, Any]) -> bool:
        """Return whether entries have time to arrive; otherwise leaders skip tickets that others know."""
        return int(drawn["entry_window_ms"]) >= CALM_WINDOW_MS

    def plan(self, schedule: EngineSchedule) -> EngineSchedule:
        return planned(schedule, Random(schedule.seed, _STREAM_PLAN))

    def parameters(self, drawn: Mapping[str, Any], ids: Sequence[bytes]) -> dict[str, Any]:
        given = dict(drawn)
        split, count = given.pop(SPLIT_PLACE, -1), given.pop(SPLIT_IDS, 0)
        roll: list[Member] = []
        for place, (first, share) in enumerate(zip(ids, shares(len(ids)), strict=True)):
            nodes = [first, *((0xC000 + number).to_bytes(2) * 16 for number in range(count) if place == split)]
            roll += [Member(node, node[:20], share * 10**18 // len(nodes)) for node in nodes]
        self._roll = tuple(sorted(roll))
        return given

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
        """Use `residual` seats: with `multinomial` the offline owners' numbers of turns are not bounded."""
        return replace(conditions, parameters={**conditions.parameters, "seat_draw": "residual"})

    def latency_max_ms(self, conditions: Conditions) -> int:
        """Return the latency limit (`steady.Paced`): two heights, as a block may already be under way.

        Each takes the window, a round, and the offline leaders' turns before that of the largest online holder
        (SENATE-64), which on a slow network last six votes (SENATE-35). No other round may be lost once delays are
        learnt (SENATE-37).
        """
        stakes, drawn = shares(conditions.nodes), conditions.parameters
        largest = max(stake for place, stake in enumerate(stakes) if place not in conditions.offline)
        lost = sum(-(-stakes[place] // largest) for place in conditions.offline)
        hops = (DECISION_HOPS + lost * ROUND_HOPS) * conditions.hop_ms
        return 2 * (hops + int(drawn["entry_window_ms"]) + self.unit_ms(drawn) * ((1 << lost) - 1))

    def patience_ms(self, world: EngineWorld) -> int:
        cap: int = world.parameters["round_timeout_cap_ms"]
        return ROUNDS_TO_SETTLE * cap + 2_000

    def finish(self, world: EngineWorld) -> None:
        """Check that a few more blocks are decided without faults."""
        for step in range(CALM_BLOCKS):
            world.submit(b"calm %d" % step)
            if not world.run_until(lambda: world.have_all(self.followers(world)), self.patience_ms(world)):
                raise Violation("liveness", f"without faults: {self.unsettled(world)}")

    def tally(self, world: EngineWorld) -> dict[str, int]:
        return super().tally(world) | {
            "timeouts": world.messages["timeout"],
            "round-changes": world.messages["round-change"],
            "evidence": sum(bool(effect.evidence) for _, effect in world.accusations),
        }


ADAPTER = Senate
