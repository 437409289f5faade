"""Adapter that describes `hybrid` to the hunt (randomised testing with faults). The base class documents the hooks.

In `hybrid` (spec/hybrid.md), miners of the proof-of-work *snail chain* get the *seats* of a committee, which orders the
*log* with an *inner* BFT protocol for one *day*. A day that fails to end is *closed by force* by the snail chain. A
*schedule* lists the faults (*steps*) of one run in a *world*, a simulated network of engines. The world is *healed*
when they have ended. A *liar* is a Byzantine replica, and a *place* a replica's index.

Members sign an *entry* for each log block, and *complain* if they see no progress. Three parameters count snail blocks:

- `stable_depth`: until a snail block is trusted.
- `patience`: from a committee's forced stop to the closing of its day. It is not `patience_ms`, the test's deadline.
- `freshness`: until a *fruit* (an easier proof of work) expires.

Snail blocks come about once a second and committees have three to six seats, so a schedule spans several days.

The protocol's *claim* (its guarantees) assumes that honest miners agree on trusted snail blocks, that they hear of log
blocks in time, and that liars hold under a third of the seats. A random run may break this by chance; `_claim` notices,
and most checks then stop. To keep that rare, `fit` shortens partitions and gives liars little hash power.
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

# Ids of independent sequences of random numbers.
_STREAM_FIT, _STREAM_PLAN, _STREAM_ARCHIVE = 106, 152, 186
INITIAL_DIFFICULTY = 1 << 20
# Choices for the longest duration (ms) of a fault that keeps snail blocks from some miners.
PARTED_MS_MAX = (500, 1_500, 3_000)
# Choices for the liars' total percentage of the hash power. With the larger one they sometimes win one of six seats.
LIARS_PERCENT = (1, 8)
# The liars' approximate percentage in simulations of full nodes, where they should win almost no seat.
NODE_LIARS_PERCENT = 4
# Changes of committee that a healed world must still complete.
CALM_DAYS = 2
# Extra snail intervals, since block times are random.
SPARE_BLOCKS = 20
# No run reaches the depth at which a real node moves snail blocks to its archive (HYB-5). So one schedule in
# `ARCHIVED_ONE_IN` uses one of these depths instead.
ARCHIVED_DEPTHS, ARCHIVED_ONE_IN = (1, 3, 10), 8
# Kinds of messages: those of the snail chain, and those that sign or announce log blocks.
_SNAIL_KINDS = ("snail-block", "snail-question", "snail-blocks", "fruit", "complaint")
_LOG_KINDS = ("entry", "logged", "unproven")
# Miners learn of new blocks of either chain by these kinds, so their loss acts like a partition.
_UPDATE_KINDS = frozenset(("snail-block", "snail-blocks", "snail-question", "logged", "unproven", "sync"))
_INNER_ADAPTERS = {name: find_adapter(name) for name in inner_protocols()}
_INNER_KINDS = tuple(dict.fromkeys(kind for adapter in _INNER_ADAPTERS.values() for kind in adapter.kinds))
# Unusual values of parameters with which a small world still makes progress.
ODD_VALUES: Mapping[str, Sequence[Any]] = {
    "timeout_ms": (130, 333),
    "tenure_ms": (1, 1_500),  # with 1, a tenure lasts four timeouts
    "half_life_s": (61, 301),
    "future_limit_s": (2, 3, 15),
    "reward": (0, 1, 7),
    "difficulty_rule": ("fixed", "asert", "ema"),
    "fruit_lots": ("equal", "work"),
    "idle_interval_ms": (0, 1_000),
}


class Hybrid(Adapter):
    """The hunt's adapter for `hybrid`.

    A run's parameters pass through these hooks in order, and carry some keys that are not genesis parameters:

    1. `draw_parameters` adds "parted_ms" (the longest partition) and "liars_percent" (of the hash power).
    2. `fit` consumes those two, and adds "shares" (hash power by replica) and sometimes "archived_depth".
    3. `plan` may substitute a hand-made schedule, which may set "new_depths".
    4. `parameters` strips all of them. It must run before `factory` and `power`, which use what it remembers.
    """

    protocol = "hybrid"
    kinds = (*_INNER_KINDS, *_LOG_KINDS, *_SNAIL_KINDS)
    # Of the `kinds`, which the network may lose selectively, these belong to a round.
    phases = (*dict.fromkeys(kind for adapter in _INNER_ADAPTERS.values() for kind in adapter.phases), "entry")
    adversary = HybridAdversary
    # The log's blocks are not mined, so replicas store them as in a BFT protocol. The engine stores the snail chain.
    seals = False
    odd_values = ODD_VALUES
    rotates = True  # committees change during a run
    plans = STRATEGIES  # the liars' stateful attacks; unrelated to the method `plan`

    def __init__(self, protocol: str = "") -> None:
        super().__init__(protocol)
        self._shares: Sequence[int] = ()  # relative hash power by replica
        self._archived_depth = 0  # 0: the engine's default
        self._claim = AssumptionMonitor()  # `checkers` replaces it for each world

    def factory(self) -> EngineFactory:
        """Return a factory of engines that archive their snail blocks at the schedule's depth, if it has one."""
        make_default = super().factory()
        depth = self._archived_depth

        def make(setup: EngineSetup) -> Engine:
            engine = make_default(setup)
            assert isinstance(engine, HybridEngine)
            engine.snail.chain._heights_in_memory = depth  # the number of heights that stay in memory
            return engine

        return make if depth else make_default

    def draw_parameters(self, random: Random) -> dict[str, Any]:
        """Draw parameters. A third of the worlds elect at a fixed interval; in the rest, complaints can elect early."""
        inner = random.choice(tuple(_INNER_ADAPTERS))
        size = random.between(3, 6)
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
        """Draw parameters for a simulation of full nodes; with `plain`, only the inner protocol and timeout vary."""
        timeout = random.choice((500, 1_000))
        drawn: dict[str, Any] = {"inner": random.choice(tuple(_INNER_ADAPTERS)), "timeout_ms": timeout}
        drawn |= {"block_interval_s": 1, "committee_size": 5, "stable_depth": 6, "patience": 10, "freshness": 20}
        if not plain:
            stable = random.between(5, 8)
            size = random.between(3, 7)
            drawn |= {
                "committee_size": size,
                "stable_depth": stable,
                "patience": random.between(8, 12),
                "fruits": random.choice((0, 0, 2)),
                "freshness": random.choice((2, 4)) * stable,
                **random.choice(({"complain_ms": 2_000}, {"election_interval": size})),
                "half_life_s": random.choice((60, 300)),
            }
        return drawn

    def fit_nodes(self, config: SimConfig) -> SimConfig:
        """Give the liars little hash power: seats are won by work, so a bound on the number of nodes is not enough."""
        liars, nodes = config.liars, config.nodes
        if not liars:
            return config
        # Shares are relative; each honest node has 100.
        liar_share = max(1, NODE_LIARS_PERCENT * (nodes - len(liars)) // len(liars))
        return replace(config, hash_shares=tuple(liar_share if node in liars else 100 for node in range(nodes)))

    def fit(self, schedule: EngineSchedule) -> EngineSchedule:
        """Shorten partitions of miners, and draw `stable_depth` and `patience` above their length.

        One schedule in six loses all committee messages; some others lose one phase of the inner protocol for a while.
        """
        random = Random(schedule.seed, _STREAM_FIT)
        parameters = dict(schedule.parameters)
        parted_ms = int(parameters.pop("parted_ms"))
        steps = [_shortened(step, parted_ms) for step in schedule.steps]
        blocks = -(-parted_ms // (1_000 * INTERVAL_S))  # snail blocks expected during a partition, rounded up
        stable = random.between(blocks + 2, blocks + 5)
        patience = random.between(blocks + 3, blocks + 9)
        parameters |= {"stable_depth": stable, "patience": patience, "freshness": 2 * stable + random.choice((1, 20))}
        parameters["shares"] = _shares(schedule, int(parameters.pop("liars_percent")))
        archive_random = Random(schedule.seed, _STREAM_ARCHIVE)
        if archive_random.chance(1, ARCHIVED_ONE_IN):
            parameters["archived_depth"] = archive_random.choice(ARCHIVED_DEPTHS)
        duration = schedule.duration
        if random.chance(1, 6):
            # Silence the committee for about as long as it takes to close its day by force.
            silent_blocks = parameters["committee_size"] + stable + 2 * patience + random.between(0, 10)
            lasting = silent_blocks * 1_000 * INTERVAL_S
            at = random.below(duration)
            steps.append(KindLoss(at, lasting, kinds=(*_INNER_KINDS, "entry"), deaf=tuple(range(schedule.places))))
            duration = max(duration, at + lasting)
        elif random.chance(1, 2):
            # Withhold one phase from all receivers or all but one (the `deaf`), possibly at the end of a day.
            phases = (*_INNER_ADAPTERS[parameters["inner"]].phases, "entry")
            deaf = random.sample(range(schedule.places), random.between(schedule.places - 1, schedule.places))
            lasting = random.between(1, parameters["committee_size"] + stable) * 1_000 * INTERVAL_S
            steps.append(KindLoss(random.below(duration), lasting, (random.choice(phases),), tuple(sorted(deaf))))
        return replace(schedule, parameters=parameters, steps=tuple(steps), duration=duration)

    def plan(self, schedule: EngineSchedule) -> EngineSchedule:
        """Replace half of the schedules by hand-made ones."""
        return planned(schedule, Random(schedule.seed, _STREAM_PLAN))

    def parameters(self, drawn: Mapping[str, Any], ids: Sequence[bytes]) -> dict[str, Any]:
        """Return the genesis parameters. Remember the drawn hash shares for `power`, and the depth for `factory`."""
        values = {key: value for key, value in drawn.items() if key not in ("shares", "parted_ms", "liars_percent")}
        if values.pop("new_depths", False):
            values |= new_depths()  # `stable_depth` and `patience` as in a new genesis file
        self._archived_depth = values.pop("archived_depth", 0)
        self._shares = drawn.get("shares", [1] * len(ids))
        values = {"half_life_s": 300, "ancestor_proofs": True, "tenure_ms": 0, **values}
        values |= {"initial_difficulty": INITIAL_DIFFICULTY, "block_interval_s": INTERVAL_S}
        return {**values, "validators": ["0x" + node_id.hex() for node_id in ids]}

    def unit_ms(self, drawn: Mapping[str, Any]) -> int:
        return 2_000 * INTERVAL_S  # the hunt's unit of time: two intervals between snail blocks

    def power(self, parameters: Mapping[str, Any], nodes: int) -> Sequence[int]:
        """Return each node's hashes per second, which together find one snail block per interval."""
        shares = self._shares[:nodes]
        return [max(1, INITIAL_DIFFICULTY // INTERVAL_S * share // sum(shares)) for share in shares]

    def checkers(self) -> list[Checker]:
        # Most checkers apply only while the monitor finds that the assumptions hold, so it must come first.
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
        if isinstance(message, Signed):  # a message of the kind "entry"
            return message.entry.day
        # These two classes wrap a message of a day's inner engine.
        inner = message.inner if isinstance(message, Daily | DailyBlock) else None
        if inner is None:
            return None
        for adapter in _INNER_ADAPTERS.values():
            if (number := adapter.round_of(inner)) is not None:
                return number
        return None

    def unsettled(self, world: EngineWorld) -> str:
        """Return why the honest nodes are not done yet; empty if they are, or if an assumption has failed."""
        if not self._claim.holds:
            return ""
        miners = world.voters
        # Done means that all have executed every transaction, and are at the same height.
        if world.have_all(miners) and len({replica.height for replica in miners}) <= 1:
            return ""
        return self._missing(world, miners)  # inherited: counts missing transactions, and lists each `state_of`

    def state_of(self, replica: Replica) -> str:
        status = replica.engine.status()
        return (
            f"{replica.name} day {status['day']}/{status['newest_day']} final {status['final']} tip {status['tip']}"
            f" snail {status['snail']['number']}"
        )

    def promised(self, conditions: Conditions, random: Random) -> Conditions:
        """Adjust a run so that progress is promised: delays of at most a tenth of the interval, and no node offline.

        Seats are random, and a day with too few of them online can only be closed by force.
        """
        return replace(conditions, hop_ms=min(conditions.hop_ms, 100 * INTERVAL_S), offline=())

    def patience_ms(self, world: EngineWorld) -> int:
        """Allow time for a stalled day to be closed by force and for the next days to begin."""
        parameters = world.parameters
        # A generous estimate, not a bound that the protocol guarantees.
        blocks_per_day: int = parameters["committee_size"] + 2 * (parameters["stable_depth"] + parameters["patience"])
        snail_blocks = (1 + CALM_DAYS) * blocks_per_day + 2 * SPARE_BLOCKS
        return 1_000 * INTERVAL_S * snail_blocks + 60 * int(parameters["timeout_ms"])

    def finish(self, world: EngineWorld) -> None:
        """Check that without faults the committee rotates and the log grows."""
        target_day = max(map(self._day_of, world.alive)) + CALM_DAYS
        world.submit(b"calm")  # one more transaction, which the log must include

        def done() -> bool:
            if not self._claim.holds:
                return True
            changed = all(self._day_of(replica) >= target_day for replica in world.alive)
            return changed and not self.unsettled(world)

        if not world.run_until(done, self.patience_ms(world)):
            states = ", ".join(self.state_of(replica) for replica in world.alive)
            raise Violation(
                "liveness", f"without faults no committee takes over from day {target_day - CALM_DAYS}: {states}"
            )

    def _day_of(self, replica: Replica) -> int:
        """Return the day whose committee orders the block after the replica's last final one; 0 if there is none."""
        day = self._claim.head_of(replica).in_charge(replica.chain.finalized)
        return day.number if day is not None else 0

    def tally(self, world: EngineWorld) -> dict[str, int]:
        claim = self._claim
        statuses = [replica.engine.status() for replica in world.replicas if replica.engine is not None]
        return {
            "blocks": max((replica.height for replica in world.replicas), default=0),
            "snail-blocks": max((int(report["snail"]["number"]) for report in statuses), default=0),
            "snail-reorganisations": max((int(report["snail_reorganised"]) for report in statuses), default=0),
            "rotations": claim.rotations,
            "forced-closings": int(claim.forced > 0),
            "complaints": world.messages["complaint"],
            "abandoned": sum(int(report["abandoned"]) for report in statuses),
            "evidence": sum(bool(effect.evidence) for _, effect in world.accusations),
            "accusations": len(world.accusations),
            "out-of-claim": int(not claim.holds),
            **({f"excused: assumptions of the snail chain: {claim.reason}": 1} if claim.reason else {}),
        }


def _shortened(step: Step, limit_ms: int) -> Step:
    """Limit a step to `limit_ms` if it withholds snail blocks or log announcements; short delays are exempt."""
    # `high` is the longest delay in ms. Delays within `LONG_HOPS` are short compared with the snail interval.
    if isinstance(step, LinkFaults) and not step.loss and step.high <= max(LONG_HOPS):
        return step
    # A step with `lasting` 0 has no end, so it is shortened too.
    if not isinstance(step, Cut | LinkFaults | Crash | KindLoss) or 0 < step.lasting <= limit_ms:
        return step
    if isinstance(step, KindLoss) and _UPDATE_KINDS.isdisjoint(step.kinds):
        return step
    return replace(step, lasting=limit_ms)


def _shares(schedule: EngineSchedule, percent: int) -> list[int]:
    """Return hash shares that give the liars `percent` together. A *twin* is a liar that runs twice with one key."""
    liars = set(schedule.liars)
    honest = schedule.nodes - len(liars)
    liar_instances = sum(2 if liar in schedule.twins else 1 for liar in schedule.liars)
    # Each honest node has 100, so the liars' instances divide 100 * honest * percent / (100 - percent).
    return [
        max(1, percent * 100 * honest // ((100 - percent) * liar_instances)) if node in liars else 100
        for node in range(schedule.nodes)
    ]


ADAPTER = Hybrid
