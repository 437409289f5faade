"""Adapter that describes proof of work to the hunt (randomised testing with faults): parameters and checkers.

The hunt knows no protocol, so it calls these hooks. One run takes place in a *world*, a simulated network of replicas:

1. `draw_parameters` picks settings (see spec/nakamoto.md), which other hooks get as `drawn`; `parameters` adds to them.
2. The faults of the run's *schedule* happen, while `checkers` watch the invariants.
3. The world is *healed*: the faults end. Within `patience_ms` it must *settle*, which `unsettled` tests: its running
   honest replicas (`world.alive`) agree on a head and have executed all transactions.
4. `finish` checks the agreed chain. `tally` counts what happened at all honest replicas (`world.replicas`).
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from types import MappingProxyType
from typing import Any

from raclette.engine.message import Message
from raclette.lab.hunt.engines.latency import Conditions
from raclette.lab.hunt.engines.plans import MakePlan
from raclette.lab.hunt.engines.schedule import EngineSchedule
from raclette.primitives.randomness import Random
from raclette.primitives.spelling import quoted
from raclette.protocols.nakamoto.lab.adversary import NakamotoAdversary
from raclette.protocols.nakamoto.lab.invariants import Difficulty, Finality, ForkChoice, Timestamps
from raclette.protocols.nakamoto.lab.plans import planned
from raclette.protocols.nakamoto.lab.stockpile import Stockpile
from raclette.protocols.nakamoto.message import BlockAnnouncement
from raclette.sim.harness.adapter import Adapter, MinedChain
from raclette.sim.harness.invariants import FinalityKept
from raclette.sim.harness.world import Checker, EngineWorld, Replica, Violation

_STREAM_PLAN = 155  # selects the sequence of random numbers for `plan`
INITIAL_DIFFICULTY = 1 << 20  # expected hashes per block; mining is only simulated
# Block intervals in the unit of time by which the hunt scales its faults.
BLOCKS_PER_UNIT = 3
# Block intervals within which a healed world must settle. A tie between two branches ends with the first block that the
# other branch does not match at once, so the chance that it lasts falls by more than half with each block.
BLOCKS_TO_SETTLE = 60
# Parameters that the checkers read, for schedules that omit them.
DEFAULTS: Mapping[str, Any] = {
    "initial_difficulty": INITIAL_DIFFICULTY,
    "block_interval_s": 1,
    "half_life_s": 300,
    "difficulty_rule": "asert",
    "fork_choice": "heaviest",
    "finality_depth": 0,
    "future_limit_s": 15,
}
# Unusual values that `hunt.parameters` tries besides the ordinary draws. A small world must make progress with each.
ODD_VALUES: Mapping[str, Sequence[Any]] = {
    "fork_choice": ("heaviest", "ghost"),
    "difficulty_rule": ("fixed", "asert", "rising", "ema", "rising-ema"),
    "minimum_difficulty": (1, 1_023, 1 << 18),
    "block_interval_s": (1, 3),
    "half_life_s": (7, 61, 301),
    "rise_start_digits": (0, 1, 3),
    "rise_bits_per_step": (1, 2),
    "future_limit_s": (1, 3, 15),
    "reward": (0, 1, 7, 10**18),
    "halving_interval": (1, 2, 7),
    "finality_depth": (100, 101),
    "mine_empty": (True, False),
    "refresh_ms": (10, 333),
    "time_refresh_ms": (100, 777),
    "idle_interval_ms": (0, 3_000),
}


class Nakamoto(Adapter):
    """The hunt's adapter for proof of work."""

    protocol = "nakamoto"
    # The kinds of messages that the network may lose selectively, and those of them that are steps of consensus.
    kinds = ("block", "sync")
    phases = ("block",)
    adversary = NakamotoAdversary  # controls the Byzantine replicas
    plans: Mapping[str, MakePlan] = MappingProxyType({"stockpile": Stockpile})  # stateful attacks; not for `plan`
    seals = True  # blocks are mined, so replicas keep all of them on disk and repeat their `greeting`
    odd_values = ODD_VALUES
    expected = ("forks", "reorganisations")  # counters of `tally` that a full hunt must see above 0
    # Settings of the test on long competing branches: each grows to `height`, and `announce` publishes a block.
    mined_chain = MinedChain(
        height=1_300,
        parameters={"block_interval_s": 1, "half_life_s": 60},
        announce=lambda block: BlockAnnouncement(block.header, block),
    )

    def draw_parameters(self, random: Random) -> dict[str, Any]:
        return {
            "initial_difficulty": INITIAL_DIFFICULTY,
            "fork_choice": random.choice(("heaviest", "heaviest", "ghost")),
            "difficulty_rule": random.choice(("fixed", "asert", "ema")),
            "block_interval_s": random.choice((1, 2, 5)),
            "half_life_s": random.choice((5, 20, 300)),
            "future_limit_s": random.choice((2, 15)),
            "mine_empty": random.chance(3, 4),
            "refresh_ms": random.choice((50, 1_000)),
            "time_refresh_ms": random.choice((500, 5_000)),
        }

    def draw_node_parameters(self, random: Random, plain: bool) -> dict[str, Any]:
        """Draw parameters for a run of full nodes; if `plain`, set only those that keep it short."""
        drawn: dict[str, Any] = {"block_interval_s": 1, "half_life_s": 60}
        if not plain:
            drawn |= {
                "fork_choice": random.choice(("heaviest", "ghost")),
                "difficulty_rule": random.choice(("fixed", "asert", "ema")),
                "half_life_s": random.choice((10, 60, 300)),
                "refresh_ms": random.choice((50, 1_000)),
                "time_refresh_ms": random.choice((500, 5_000)),
                "halving_interval": random.choice((4, 2_100)),
            }
        return drawn

    def plan(self, schedule: EngineSchedule) -> EngineSchedule:
        """Return the schedule, or for some seeds a hand-made one that cuts a miner off for long, to test finality."""
        return planned(schedule, Random(schedule.seed, _STREAM_PLAN))

    def parameters(self, drawn: Mapping[str, Any], ids: Sequence[bytes]) -> dict[str, Any]:
        return {**DEFAULTS, **drawn}

    def unit_ms(self, drawn: Mapping[str, Any]) -> int:
        return int(drawn["block_interval_s"]) * 1_000 * BLOCKS_PER_UNIT

    def power(self, parameters: Mapping[str, Any], nodes: int) -> Sequence[int]:
        """Return each replica's hashes per second: equal shares that together find one block per interval."""
        return [max(1, parameters["initial_difficulty"] // parameters["block_interval_s"] // nodes)] * nodes

    def checkers(self) -> list[Checker]:
        return [FinalityKept(), Timestamps(), Difficulty(), ForkChoice(), Finality()]

    def round_of(self, message: Message) -> int | None:
        """Use the height as the round, for partitions that apply to certain rounds. None passes all of them."""
        return message.header.number if isinstance(message, BlockAnnouncement) else None

    def greeting(self, replica: Replica) -> Message | None:
        """Return the head's announcement, sent periodically in place of sync; None at genesis or if Byzantine."""
        block = replica.chain.block(replica.chain.head.hash)
        if block is None or not block.number or not replica.honest:
            return None
        return BlockAnnouncement(block.header, block)

    def unsettled(self, world: EngineWorld) -> str:
        """Return why the world has not settled; empty if it has. If heads differ, this may submit a transaction."""
        heads = {replica.chain.head.hash for replica in world.alive}
        if len(heads) > 1:
            self._submit_tie_breaker(world)
            return f"{len(heads)} different heads"
        if world.included_everywhere(world.submitted):
            return ""
        missing = [tx for tx in world.submitted if any(tx not in r.chain.included for r in world.alive)]
        return f"{len(missing)} transactions are not executed everywhere"

    def _submit_tie_breaker(self, world: EngineWorld) -> None:
        """Submit a transaction as soon as any miner has none left, since without empty blocks a tie would last.

        Waiting until all miners are idle would grow the branches equally. Under the GHOST rule, where each side may
        count stale blocks that the other lacks, neither would then win.
        """
        is_idle = any(world.have_all([replica]) for replica in world.alive)  # its chain has all transactions
        if is_idle and not world.parameters.get("mine_empty", True):
            world.submit(b"nudge %d" % world.elapsed_ms)

    def promised(self, conditions: Conditions, random: Random) -> Conditions:
        """Return conditions under which progress is promised: delays of at most a quarter of the block interval."""
        return replace(conditions, hop_ms=min(conditions.hop_ms, 250 * int(conditions.parameters["block_interval_s"])))

    def patience_ms(self, world: EngineWorld) -> int:
        return BLOCKS_TO_SETTLE * 1_000 * int(world.parameters["block_interval_s"])

    def finish(self, world: EngineWorld) -> None:
        """Check that the agreed chain holds only submitted transactions, each once."""
        for replica in world.alive[:1]:  # the world has settled, so one replica stands for all
            seen: set[bytes] = set()
            header = replica.chain.head
            while header.number:
                block, parent = replica.chain.block(header.hash), replica.chain.header(header.parent_hash)
                if block is None or parent is None:
                    raise Violation("validity", f"block {header.number} is incomplete", replica.number)
                for transaction in block.transactions:
                    if transaction in seen:
                        raise Violation("exactly-once", f"{quoted(transaction)} is in two blocks", replica.number)
                    if transaction not in world.submitted:
                        raise Violation("validity", f"{quoted(transaction)} was never submitted", replica.number)
                    seen.add(transaction)
                header = parent

    def tally(self, world: EngineWorld) -> dict[str, int]:
        fork_choice = next(checker for checker in world.checkers if isinstance(checker, ForkChoice))
        statuses = [replica.engine.status() for replica in world.replicas]
        return {
            "blocks": max((replica.chain.head.number for replica in world.replicas), default=0),
            "forks": len(fork_choice.forks),
            "reorganisations": sum(int(report["reorganisations"]) for report in statuses),
            "deepest-reorganisation": max((int(report["deepest_reorganisation"]) for report in statuses), default=0),
            "accusations": len(world.accusations),
        }


ADAPTER = Nakamoto  # the name under which the hunt finds this class
