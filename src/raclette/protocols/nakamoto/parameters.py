"""Genesis parameters of a proof-of-work chain (`config.protocol`).

`asert` and `ema` are difficulty adjustments (see `difficulty`). `asert` follows a *schedule* of one block per interval
since genesis; `ema` follows a moving average of recent block times.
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
    """Warn of rules whose schedule counts from genesis."""
    if rule in ("asert", "rising"):
        yield (
            f"difficulty_rule {rule}: after a pause in mining, blocks come up to {SCHEDULED_PARTS} times too "
            "fast until the chain has made up for all missed blocks; difficulty_rule ema prevents this"
        )


class Parameters(ProtocolParameters):
    """Consensus parameters, which all nodes of a chain must share.

    Attributes:
        fork_choice: `heaviest` (most cumulative work) or `ghost` (heaviest subtree).
        difficulty_rule: `fixed`, `asert`, `ema`, or one of the last two over a floor that rises with the height:
            `rising` (asert) and `rising-ema`.
        initial_difficulty: expected hashes of the first block.
        minimum_difficulty: lower limit for every rule, and for an orphan block to be kept. 0: a 64th of the
            initial difficulty, with `ema` a 1,024th.
        block_interval_s: the interval that asert and ema steer to.
        half_life_s: seconds of lag that halve the difficulty of asert and ema; a lead doubles it.
        rise_start_digits: leading zero hex digits that the rising floor starts from.
        rise_bits_per_step: zero bits added each time the height passes a cube (4: a whole hex digit).
        future_limit_s: how far a timestamp may be ahead of the local clock.
        reward: paid to the beneficiary of a block before the first halving, in the ledger's smallest unit.
        halving_interval: blocks after which the reward halves.
        finality_depth: depth below the head at which a block counts as final; 0: never.
        mine_empty: mine blocks without transactions too.
        refresh_ms: least time between two candidates on one head because of new transactions.
        time_refresh_ms: time after which a candidate gets a new timestamp.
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
    def _minimum_is_lower(self) -> "Parameters":
        if self.minimum_difficulty > self.initial_difficulty:
            raise ValueError(
                f"minimum_difficulty is above initial_difficulty ({self.minimum_difficulty} > "
                f"{self.initial_difficulty}); lower minimum_difficulty"
            )
        return self

    def outage(self, stakes: Sequence[int], offline: int) -> Fraction | None:
        """Return the probability that the chain halts with `offline` nodes down: 1 if that is all of them, else 0."""
        return Fraction(offline >= len(stakes))

    def cautions(self) -> Iterator[str]:
        """Warn of a `finality_depth` that can split the chain permanently, and of scheduled difficulty."""
        if 0 < self.finality_depth < FINALITY_DEPTH:
            # The effective honest hash power: work that is done while a block propagates is wasted.
            honest = (1 - ATTACKER_SHARE) / (1 + (1 - ATTACKER_SHARE) * PROPAGATION_INTERVALS)
            # The chance that a secretly mined branch replaces a final block and the blocks on top of it.
            chance = by_reorganisation(ATTACKER_SHARE / (ATTACKER_SHARE + honest), self.finality_depth + 1)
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
    """Parse the parameters of nakamoto, or of a mining rule that extends them. Raises ConfigError."""
    model = find_protocol(protocol).parameters
    return parse_parameters(model if issubclass(model, Parameters) else Parameters, given)
