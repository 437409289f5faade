"""Hunt adapter for `hybrid`.

Snail blocks come about once a second and committees have three to six seats, so a schedule spans several days. The
assumptions about the snail chain mostly hold, and are checked in every run (`claim`): `fit` shortens faults that
partition miners, and draws `stable_depth` and `patience` above their length. Byzantine nodes get little hash power, so
they seldom win a third of a committee.

In some runs all committee messages are lost while mining continues, until the day is closed by force; members with a
short timeout then complain. Half of the runs follow a plan instead (`plans`).
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from raclette.engine.contract import Engine, EngineFactory, EngineSetup
from raclette.engine.message import Message
from raclette.lab.hunt.engines.latency import Conditions
from raclette.lab.hunt.engines.schedule import EngineSchedule
from raclette.lab.hunt.engines.steps import Crash, Cut, KindLoss, LinkFaults, Step
from raclette.primitives.randomness import Random
from raclette.protocols.hybrid.engine import HybridEngine
from raclette.protocols.hybrid.lab.adversary import HybridAdversary
from raclette.protocols.hybrid.lab.claim import AssumptionMonitor, new_depths
from raclette.protocols.hybrid.lab.invariants import (
    ClaimedAgreement,
    ClaimedFinality,
    ClaimedInnocence,
    ClaimedValidity,
    Days,
    Evidence,
    Honesty,
    Memory,
    Records,
    Signing,
)
from raclette.protocols.hybrid.lab.plans import INTERVAL_S, LONG_HOPS, planned
from raclette.protocols.hybrid.lab.strategies import STRATEGIES
from raclette.protocols.hybrid.messages import Daily, DailyBlock, Signed
from raclette.protocols.hybrid.parameters import inner_protocols
from raclette.sim.config import SimConfig
from raclette.sim.harness.adapter import Adapter, find_adapter
from raclette.sim.harness.world import Checker, EngineWorld, Replica, Violation

_STREAM_FIT, _STREAM_PLAN, _STREAM_ARCHIVE = 106, 152, 186
INITIAL_DIFFICULTY = 1 << 20
# Maximum durations (ms) of a fault that withholds snail blocks.
PARTED_MS_MAX = (500, 1_500, 3_000)
# Percent of the hash power that liars own together: at the larger one they own a seat of six now and then.
LIARS_PERCENT = (1, 8)
# The same in runs of whole nodes, where they should own next to no seat.
NODE_LIARS_PERCENT = 4
# Days that a healed world goes on for.
CALM_DAYS = 2
# Extra snail intervals, since block times are random.
LUCK = 20
# Depths from which snail blocks are archived in one schedule of so many: no run reaches the real depth (HYB-5).
ARCHIVED_DEPTHS, ARCHIVED_ONE_IN = (1, 3, 10), 8
_SNAIL = ("snail-block", "snail-question", "snail-blocks", "fruit", "complaint")
_LOG = ("entry", "logged", "unproven")
_NEWS = frozenset(("snail-block", "snail-blocks", "snail-question", "logged", "unproven", "sync"))
_INNER = {name: find_adapter(name) for name in inner_protocols()}
_INSIDE = tuple(dict.fromkeys(kind for adapter in _INNER.values() for kind in adapter.kinds))
ODD_VALUES: Mapping[str, Sequence[Any]] = {
    "timeout_ms": (130, 333),
    "half_life_s": (61, 301),
    "future_limit_s": (2, 3, 15),
    "reward": (0, 1, 7),
    "difficulty_rule": ("fixed", "asert", "ema"),
    "fruit_lots": ("equal", "work"),
    "idle_interval_ms": (0, 1_000),
}


class Hybrid(Adapter):
    """The hunt's adapter for `hybrid`."""

    protocol = "hybrid"
    kinds = (*_INSIDE, *_LOG, *_SNAIL)
    phases = (*dict.fromkeys(kind for adapter in _INNER.values() for kind in adapter.phases), "entry")
    adversary = HybridAdversary
    # The log's final blocks survive a crash, as in a BFT protocol; the snail chain is among the engine's records.
    seals = False
    odd_values = ODD_VALUES
    rotates = True
    plans = STRATEGIES

    def __init__(self, protocol: str = "") -> None:
        super().__init__(protocol)
        self._shares: Sequence[int] = ()
        self._archived_depth = 0
        self._claim = AssumptionMonitor()

    def factory(self) -> EngineFactory:
        """Return a factory of engines that archive their snail blocks at the schedule's depth, if it has one."""
        honest, depth = super().factory(), self._archived_depth

        def make(setup: EngineSetup) -> Engine:
            engine = honest(setup)
            assert isinstance(engine, HybridEngine)
            engine.snail.chain._recent = depth
            return engine

        return make if depth else honest

    def draw_parameters(self, random: Random) -> dict[str, Any]:
        """Draw parameters; elections follow complaints, or in a third of the worlds a timetable."""
        inner, size = random.choice(tuple(_INNER)), random.between(3, 6)
        elections = ({"complain_ms": 1_000}, {"complain_ms": 4_000}, {"election_interval": size})
        return {
            "inner": inner,
            "committee_size": size,
            "fruits": random.choice((0, 0, 2)),
            "fruit_lots": "work",
            "timeout_ms": random.choice((100, 200, 400)),
            **random.choice(elections),
            "difficulty_rule": random.choice(("fixed", "asert", "ema")),
            "future_limit_s": random.choice((2, 15)),
            "parted_ms": random.choice(PARTED_MS_MAX),
            "liars_percent": random.choice(LIARS_PERCENT),
        }

    def draw_node_parameters(self, random: Random, plain: bool) -> dict[str, Any]:
        timeout = random.choice((500, 1_000))
        given: dict[str, Any] = {"inner": random.choice(tuple(_INNER)), "timeout_ms": timeout}
        given |= {"block_interval_s": 1, "committee_size": 5, "stable_depth": 6, "patience": 10, "freshness": 20}
        if not plain:
            stable = random.between(5, 8)
            size = random.between(3, 7)
            given |= {
                "committee_size": size,
                "stable_depth": stable,
                "patience": random.between(8, 12),
                "fruits": random.choice((0, 0, 2)),
                "freshness": random.choice((2, 4)) * stable,
                **random.choice(({"complain_ms": 2_000}, {"election_interval": size})),
                "half_life_s": random.choice((60, 300)),
            }
        return given

    def fit_nodes(self, config: SimConfig) -> SimConfig:
        """Give the liars little hash power: seats are won by work, so a bound on the number of nodes is not enough."""
        liars, nodes = config.liars, config.nodes
        if not liars:
            return config
        theirs = max(1, NODE_LIARS_PERCENT * (nodes - len(liars)) // len(liars))
        return replace(config, hash_shares=tuple(theirs if node in liars else 100 for node in range(nodes)))

    def fit(self, schedule: EngineSchedule) -> EngineSchedule:
        """Shorten partitions of miners, and draw `stable_depth` and `patience` above their length.

        One schedule in six loses all committee messages; some others lose one phase of the inner protocol for a while.
        """
        random = Random(schedule.seed, _STREAM_FIT)
        given = dict(schedule.parameters)
        parted = int(given.pop("parted_ms"))
        steps = [_shortened(step, parted) for step in schedule.steps]
        blocks = -(-parted // (1_000 * INTERVAL_S))
        stable, patience = random.between(blocks + 2, blocks + 5), random.between(blocks + 3, blocks + 9)
        given |= {"stable_depth": stable, "patience": patience, "freshness": 2 * stable + random.choice((1, 20))}
        given["shares"] = _shares(schedule, int(given.pop("liars_percent")))
        archive = Random(schedule.seed, _STREAM_ARCHIVE)
        if archive.chance(1, ARCHIVED_ONE_IN):
            given["archived_depth"] = archive.choice(ARCHIVED_DEPTHS)
        duration = schedule.duration
        if random.chance(1, 6):
            lasting = (given["committee_size"] + stable + 2 * patience + random.between(0, 10)) * 1_000 * INTERVAL_S
            at = random.below(duration)
            steps.append(KindLoss(at, lasting, (*_INSIDE, "entry"), tuple(range(schedule.places))))
            duration = max(duration, at + lasting)
        elif random.chance(1, 2):
            # Withhold one phase of the inner protocol, possibly at the end of a day.
            phases = (*_INNER[given["inner"]].phases, "entry")
            deaf = random.sample(range(schedule.places), random.between(schedule.places - 1, schedule.places))
            lasting = random.between(1, given["committee_size"] + stable) * 1_000 * INTERVAL_S
            steps.append(KindLoss(random.below(duration), lasting, (random.choice(phases),), tuple(sorted(deaf))))
        return replace(schedule, parameters=given, steps=tuple(steps), duration=duration)

    def plan(self, schedule: EngineSchedule) -> EngineSchedule:
        return planned(schedule, Random(schedule.seed, _STREAM_PLAN))

    def parameters(self, drawn: Mapping[str, Any], ids: Sequence[bytes]) -> dict[str, Any]:
        given = {key: value for key, value in drawn.items() if key not in ("shares", "parted_ms", "liars_percent")}
        if given.pop("new_depths", False):
            given |= new_depths()
        self._archived_depth = given.pop("archived_depth", 0)
        self._shares = drawn.get("shares", [1] * len(ids))
        given = {"half_life_s": 300, "ancestor_proofs": True, **given}
        given |= {"initial_difficulty": INITIAL_DIFFICULTY, "block_interval_s": INTERVAL_S}
        return {**given, "validators": ["0x" + node_id.hex() for node_id in ids]}

    def unit_ms(self, drawn: Mapping[str, Any]) -> int:
        return 2_000 * INTERVAL_S

    def power(self, parameters: Mapping[str, Any], nodes: int) -> Sequence[int]:
        shares = self._shares[:nodes]
        return [max(1, INITIAL_DIFFICULTY // INTERVAL_S * share // sum(shares)) for share in shares]

    def checkers(self) -> list[Checker]:
        claim = self._claim = AssumptionMonitor()
        checks = [ClaimedAgreement(claim), ClaimedFinality(claim), Days(claim), Honesty(claim), Evidence(claim)]
        return [
            claim,
            *checks,
            ClaimedInnocence(claim),
            Records(claim),
            Signing(claim),
            ClaimedValidity(claim),
            Memory(),
        ]

    def round_of(self, message: Message) -> int | None:
        """Return the inner engine's round, or an entry's day; snail blocks have none."""
        if isinstance(message, Signed):
            return message.entry.day
        inner = message.inner if isinstance(message, Daily | DailyBlock) else None
        if inner is None:
            return None
        return next((number for adapter in _INNER.values() if (number := adapter.round_of(inner)) is not None), None)

    def unsettled(self, world: EngineWorld) -> str:
        if not self._claim.holds:
            return ""
        miners = world.voters
        if world.have_all(miners) and len({replica.height for replica in miners}) <= 1:
            return ""
        return self._missing(world, miners)

    def state_of(self, replica: Replica) -> str:
        status = replica.engine.status()
        return (
            f"{replica.name} day {status['day']}/{status['newest_day']} final {status['final']} tip {status['tip']}"
            f" snail {status['snail']['number']}"
        )

    def promised(self, conditions: Conditions, random: Random) -> Conditions:
        """Keep hops short against the snail interval, and all members online.

        Seats are random, and a day with too few of them online can only be closed by force.
        """
        return replace(conditions, hop_ms=min(conditions.hop_ms, 100 * INTERVAL_S), offline=())

    def patience_ms(self, world: EngineWorld) -> int:
        """Allow time for a stalled day to be closed by force and for the next days to begin."""
        given = world.parameters
        days: int = given["committee_size"] + 2 * (given["stable_depth"] + given["patience"])
        return 1_000 * INTERVAL_S * ((1 + CALM_DAYS) * days + 2 * LUCK) + 60 * int(given["timeout_ms"])

    def finish(self, world: EngineWorld) -> None:
        """Check that without faults the committee rotates and the log grows."""
        wanted = max(map(self._day_of, world.alive)) + CALM_DAYS
        world.submit(b"calm")

        def done() -> bool:
            if not self._claim.holds:
                return True
            changed = all(self._day_of(replica) >= wanted for replica in world.alive)
            return changed and not self.unsettled(world)

        if not world.run_until(done, self.patience_ms(world)):
            states = ", ".join(self.state_of(replica) for replica in world.alive)
            raise Violation(
                "liveness", f"without faults no committee takes over from day {wanted - CALM_DAYS}: {states}"
            )

    def _day_of(self, replica: Replica) -> int:
        """Return the day in charge after the replica's last final block; 0 if there is none."""
        day = self._claim.head_of(replica).in_charge(replica.chain.finalized)
        return day.number if day is not None else 0

    def tally(self, world: EngineWorld) -> dict[str, int]:
        claim = self._claim
        status = [replica.engine.status() for replica in world.replicas if replica.engine is not None]
        return {
            "blocks": max((replica.height for replica in world.replicas), default=0),
            "snail-blocks": max((int(one["snail"]["number"]) for one in status), default=0),
            "snail-reorganisations": max((int(one["snail_reorganised"]) for one in status), default=0),
            "rotations": claim.rotations,
            "forced-closings": int(claim.forced > 0),
            "complaints": world.messages["complaint"],
            "abandoned": sum(int(one["abandoned"]) for one in status),
            "evidence": sum(bool(effect.evidence) for _, effect in world.accusations),
            "accusations": len(world.accusations),
            "out-of-claim": int(not claim.holds),
            **({f"excused: assumptions of the snail chain: {claim.reason}": 1} if claim.reason else {}),
        }


def _shortened(step: Step, parted: int) -> Step:
    """Limit a step to `parted` ms if it withholds snail blocks or log announcements; mere delays are exempt."""
    if isinstance(step, LinkFaults) and not step.loss and step.high <= max(LONG_HOPS):
        return step
    if not isinstance(step, Cut | LinkFaults | Crash | KindLoss) or 0 < step.lasting <= parted:
        return step
    if isinstance(step, KindLoss) and _NEWS.isdisjoint(step.kinds):
        return step
    return replace(step, lasting=parted)


def _shares(schedule: EngineSchedule, percent: int) -> list[int]:
    """Return hash shares that give the Byzantine instances, twins included, `percent` together."""
    liars = set(schedule.liars)
    honest = schedule.nodes - len(liars)
    running = sum(2 if liar in schedule.twins else 1 for liar in schedule.liars)
    return [
        max(1, percent * 100 * honest // ((100 - percent) * running)) if node in liars else 100
        for node in range(schedule.nodes)
    ]


ADAPTER = Hybrid
