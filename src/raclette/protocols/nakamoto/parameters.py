"""Genesis parameters of a proof-of-work chain (`config.protocol`).

A block's *difficulty* is the expected number of hashes needed to mine it. A *difficulty rule* (module `difficulty`)
can adjust it, so that blocks keep their interval as miners come and go:

- `asert` follows a *schedule* of one block per interval since genesis, and so makes up for blocks missed in a pause.
- `ema` follows a moving average of recent block times, and so forgets a pause.
- `rising` is `asert`, and `rising-ema` is `ema`, but never below a *floor* that grows with the height:
  2 ** (4 * rise_start_digits + rise_bits_per_step * floor(cbrt(height))). By default that is 2**14 at heights 8 to 26.

A node never reverts a *final* block. If a heavier branch replaces that block at other nodes, the chain splits for good.
*Cautions* are warnings to the operator about such valid but risky values.
"""

from collections.abc import Iterator, Mapping, Sequence
from fractions import Fraction
from types import MappingProxyType
from typing import Annotated, Any, ClassVar, Literal

from pydantic import Field, model_validator

from raclette.primitives.units import ETHER
from raclette.protocols import find_protocol
from raclette.protocols.parameters import ProtocolParameters, parse_parameters
from raclette.protocols.probabilities import by_reorganisation

# The least nonzero `finality_depth` that causes no warning. At five seconds a block, an attacker with a tenth of the
# hash power replaces a block this deep once in 450 years, and one that is 6 deep every four hours. spec/nakamoto.md,
# "When finality fails", has the assumptions.
FINALITY_DEPTH = 20
# The attacker's share of the hash power that the warning assumes.
ATTACKER_SHARE = Fraction(1, 10)
# Time that a block takes to reach all miners, in block intervals; until then they mine on its parent.
PROPAGATION_INTERVALS = Fraction(1, 10)
# The default minimum difficulty is the initial one divided by one of these. Under `asert` any long pause in mining
# drives the difficulty to the minimum. Under `ema` only a loss of miners does, so its minimum can be lower: blocks stay
# on time even if only one miner in a thousand remains.
SCHEDULED_PARTS = 64
EMA_PARTS = 1_024
Positive = Annotated[int, Field(ge=1, le=2**63 - 1)]
Difficulty = Annotated[int, Field(ge=1, le=2**200)]


def cautions_of_difficulty(rule: str) -> Iterator[str]:
    """Warn of rules that make up for missed blocks. The stated speed-up assumes the default minimum difficulty."""
    if rule in ("asert", "rising"):
        yield (
            f"difficulty_rule {rule}: after a pause in mining, blocks come up to {SCHEDULED_PARTS} times too "
            "fast until the chain has made up for all missed blocks; difficulty_rule ema prevents this"
        )


class Parameters(ProtocolParameters):
    """Consensus parameters, which all nodes of a chain must share.

    The base class is an immutable Pydantic model. It adds `idle_interval_ms`, and uses `fresh` and `cautions`.

    Attributes:
        fork_choice: how a node picks its head. `heaviest` takes the branch with the most work; `ghost` takes, at each
            fork, the child whose whole subtree has the most work.
        difficulty_rule: `fixed`, `asert`, `ema`, or one of the last two over a floor that rises with the height:
            `rising` (asert) and `rising-ema`.
        initial_difficulty: expected hashes of the first block.
        minimum_difficulty: no rule goes below this difficulty, and a block with an unknown parent is kept only if it
            has at least this much. 0: a 64th of the initial difficulty, or a 1,024th with `ema` and `rising-ema`.
        block_interval_s: the average seconds between blocks that every rule but `fixed` aims at. A shorter interval
            causes more forks.
        half_life_s: the difficulty halves when blocks fall this many seconds behind their intervals in total, and
            doubles when they get as far ahead. A lower value reacts faster, but fluctuates more.
        rise_start_digits: the rising floor at height 0, as the number of leading zero hex digits of a valid hash.
        rise_bits_per_step: how many times the rising floor doubles at each of the heights 1, 8, 27, 64 and so on.
        future_limit_s: how many seconds a block's timestamp may be ahead of the local clock. A block further ahead
            normally waits for the clock.
        reward: paid to the beneficiary of a block before the first halving, in the ledger's smallest unit.
        halving_interval: blocks after which the reward halves.
        finality_depth: a node never reverts a block that is this far below its head; 0: no block becomes final. A low
            depth risks a permanent split of the chain.
        mine_empty: mine blocks without transactions too.
        refresh_ms: a miner rebuilds the block that it is mining to add new transactions, but at most this often.
        time_refresh_ms: a miner rebuilds the block that it is mining after this time, to update the timestamp.
    """

    # Values that a new genesis file gets. The defaults below apply if an existing file omits a parameter.
    fresh: ClassVar[Mapping[str, Any]] = MappingProxyType({"difficulty_rule": "ema"})

    fork_choice: Literal["heaviest", "ghost"] = "heaviest"
    difficulty_rule: Literal["fixed", "asert", "rising", "ema", "rising-ema"] = "asert"
    initial_difficulty: Difficulty = 1 << 20
    minimum_difficulty: Annotated[int, Field(ge=0, le=2**200)] = 0
    block_interval_s: Positive = 5
    half_life_s: Positive = 300
    rise_start_digits: Annotated[int, Field(ge=0, le=60)] = 3
    rise_bits_per_step: Annotated[int, Field(ge=1, le=4)] = 1
    future_limit_s: Annotated[int, Field(ge=0, le=7200)] = 15
    reward: Annotated[int, Field(ge=0, le=2**128)] = 50 * ETHER
    halving_interval: Positive = 2_100
    finality_depth: Annotated[int, Field(ge=0, le=100_000)] = 0
    mine_empty: bool = True
    refresh_ms: Annotated[int, Field(ge=10, le=3_600_000)] = 1_000
    time_refresh_ms: Annotated[int, Field(ge=100, le=3_600_000)] = 5_000

    @model_validator(mode="after")
    def _minimum_is_lower(self) -> Parameters:
        if self.minimum_difficulty > self.initial_difficulty:
            raise ValueError(
                f"minimum_difficulty is above initial_difficulty ({self.minimum_difficulty} > "
                f"{self.initial_difficulty}); lower minimum_difficulty"
            )
        return self

    def outage(self, stakes: Sequence[int], offline: int) -> Fraction | None:
        """Return the probability that the chain halts with `offline` nodes down: 1 if that is all of them, else 0.

        `stakes` has one entry per node. The amounts do not matter here, since any one miner can extend the chain.
        """
        return Fraction(offline >= len(stakes))

    def cautions(self) -> Iterator[str]:
        """Warn of a `finality_depth` that can split the chain permanently, and of scheduled difficulty."""
        if 0 < self.finality_depth < FINALITY_DEPTH:
            # Rates are in blocks per interval. An honest block takes 1 / honest_share intervals to mine, and must then
            # propagate before others build on it. The attacker has no such delay, so its rate equals its share.
            honest_share = 1 - ATTACKER_SHARE
            honest_rate = honest_share / (1 + honest_share * PROPAGATION_INTERVALS)
            effective_attacker_share = ATTACKER_SHARE / (ATTACKER_SHARE + honest_rate)
            # The chance that a secret branch replaces a final block (the + 1) and the `finality_depth` blocks above it.
            chance = by_reorganisation(effective_attacker_share, self.finality_depth + 1)
            yield (
                f"finality_depth {self.finality_depth}: a tenth of the hash power can replace one final block in "
                f"{round(1 / chance):,}, and so split the chain; a depth of {FINALITY_DEPTH} is safe if blocks reach "
                "all miners within a tenth of the block interval, and finality_depth 0 turns finality off"
            )
        if self.finality_depth and not self.mine_empty:
            yield (
                "mine_empty false: while other miners wait for transactions, any miner can replace final blocks and so "
                "split the chain, as can a partition; mine_empty true is safe, and finality_depth 0 turns finality off"
            )
        yield from cautions_of_difficulty(self.difficulty_rule)

    @property
    def least_difficulty(self) -> int:
        """`minimum_difficulty` with its default filled in."""
        divisor = EMA_PARTS if self.difficulty_rule in ("ema", "rising-ema") else SCHEDULED_PARTS
        return self.minimum_difficulty or max(self.initial_difficulty // divisor, 1)


def parameters_of(protocol: str, given: Mapping[str, Any]) -> Parameters:
    """Parse `given` as proof-of-work parameters. Raises ConfigError.

    If the named protocol has a subclass of `Parameters`, that is used, so that its additional keys are accepted.
    """
    model = find_protocol(protocol).parameters
    return parse_parameters(model if issubclass(model, Parameters) else Parameters, given)
