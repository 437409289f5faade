"""proof of work that pays for referenced stale blocks, as Ethereum did until 2022.

Source of the constants: `pay_rewards` and `validate_ommers` in Ethereum's execution-specs. Analyses, whose texts were
not consulted: Ritz and Zugenmaier, "The Impact of Uncle Rewards on Selfish Mining in Ethereum", 2018; Niu and Feng,
"Selfish Mining in Ethereum", 2019. An uncle is a stale block whose parent is on the chain. Uncles add no weight, and
the branch seen first wins a tie, so that gamma remains a property of the network.

*Gamma* is the share of honest hash power that builds on a selfish miner's block in a tie. All amounts are in block
rewards. `mining.Rule` documents the members that are overridden here.
"""

from collections.abc import Sequence
from fractions import Fraction

from pydantic import Field

from raclette.protocols import mining
from raclette.protocols.mining import Block, Number

# What a block earns for each uncle that it references.
NEPHEW_REWARD = Fraction(1, 32)


class Parameters(mining.Parameters):
    """The parameters of `nakamoto`, and those of uncles."""

    uncles_max: int = Field(2, ge=0, le=5, description="The most uncles that one block references.")
    uncle_eighths: int = Field(
        0, ge=0, le=8, description="An uncle's reward in eighths of a block reward; 0: 8 minus its distance in blocks."
    )


class UncleRewards(mining.Rule):
    """Bitcoin's fork choice with Ethereum's rewards."""

    parameters: Parameters
    # An uncle may be up to six heights below the block that references it.
    reference_depth = 6

    def __init__(self, parameters: Parameters) -> None:
        super().__init__(parameters)
        self.references_max = parameters.uncles_max
        # The most that one block pays in total: its own reward, and that for the most uncles at the least distance.
        self.reward_max = 1 + parameters.uncles_max * (self.uncle_reward(1) + NEPHEW_REWARD)

    def uncle_reward(self, distance: int) -> Fraction:
        """Return the reward of an uncle that is `distance` heights below the block that references it."""
        return Fraction(self.parameters.uncle_eighths or 8 - distance, 8)

    def rewards(self, block: Block) -> Sequence[tuple[Block, Number]]:
        uncles = [(uncle, self.uncle_reward(block.height - uncle.height)) for uncle in block.references]
        return [(block, 1 + len(uncles) * NEPHEW_REWARD), *uncles]


make_engine = mining.engine_of(UncleRewards, Parameters)
