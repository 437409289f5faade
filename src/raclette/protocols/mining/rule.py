"""The interface of a mining rule. Every default is Bitcoin's behaviour.

To define a variant of proof of work, subclass `Rule`, override some methods, and pass the class to `engine_of`. This
package (the *kit*) then runs it in the engine of `nakamoto`. A *stale* block is a mined block outside the chain; a
later block may *reference* it, as Ethereum did with uncles. A *race* is a fork between an attacker and the honest
miners, as explored by the search for the most profitable attack (`raclette.lab.attack`).

A block's *work* is its difficulty; a branch's *weight* is whatever the rule scores it by. A `Branch` is the blocks on
one side of a fork, oldest first. `decisions` makes all calls of a rule, and raises RuleError for a result out of range.
"""

from collections.abc import Hashable, Sequence
from fractions import Fraction
from typing import Literal

from pydantic import Field

from raclette.protocols import nakamoto
from raclette.protocols.mining.blocks import Block, Branch, Race

# Floats are refused: replicas must compute equal results.
Number = int | Fraction


class Parameters(nakamoto.Parameters):
    """The genesis parameters of `nakamoto`, to which a rule adds its own. The rule replaces `fork_choice`."""

    fork_choice: Literal["heaviest"] = Field("heaviest", description="Has no effect: the rule chooses the branch.")


class Rule:
    """A proof-of-work rule: pure functions of blocks and of `parameters`, without state, clock or randomness.

    Attributes:
        references_max: the most stale blocks that one block may reference, 0 to 5.
        reference_depth: how many heights a referenced block may be below the block that references it, 1 to 64.
        reward_max: the most that `rewards` pays for one block in total, in block rewards.
    """

    references_max: int = 0
    reference_depth: int = 1
    reward_max: Number = 1

    def __init__(self, parameters: Parameters) -> None:
        self.parameters = parameters

    # Fork choice. Nodes may differ here, so these functions may read `Block.arrival`: when this node got the block.

    def weight(self, branch: Branch) -> Number:
        """Return the weight of the blocks above a fork. Default: their work."""
        return sum(block.work for block in branch)

    def compare(self, ours: Branch, theirs: Branch) -> Number:
        """Return more than 0 to keep our branch, less than 0 to switch to theirs, 0 for a tie. Default: by `weight`.

        A node calls it for each new block that does not extend its head; that block is the last of `theirs`.
        """
        # Neither branch is empty. If one is longer than `decisions.RACE_MAX`, this is not called: the most work wins.
        return self.weight(ours) - self.weight(theirs)

    def tie(self, ours: Branch, theirs: Branch, tied: int) -> Number:
        """Return the probability of switching to theirs in a tie. Default: 0, the branch seen first stays.

        `tied` counts the branches in this tie so far, these two included. Each node draws for itself.
        """
        return 0  # Called only after `compare` gave 0. `Fraction(1, tied)` would give each branch the same chance.

    def references(self, parent: Block, candidates: Sequence[Block]) -> Sequence[Block]:
        """Return those `candidates` that a new block on `parent` references. Default: as many as allowed.

        The candidates are the valid references that this node has received: the lowest first, then by arrival.
        """
        # This is the miner's choice. `may_reference` is what all nodes enforce, and each candidate has passed it.
        return candidates[: self.references_max]

    # Validity and money. All nodes must agree on these, so `Block.arrival` raises here.

    def may_reference(self, parent: Block, stale: Block) -> bool:
        """Return whether a block on `parent` may reference `stale`. Default: if its parent is on the chain.

        The kit has checked its work, `reference_depth`, and that the chain neither contains nor references it.
        """
        return stale.parent is not None  # the kit sets `stale.parent` only if that block is on the chain

    def rewards(self, block: Block) -> Sequence[tuple[Block, Number]]:
        """Return the payments of `block`: pairs of a block, whose miner is paid, and an amount in block rewards."""
        return [(block, 1)]

    def difficulty(self, parent: Block, usual: int) -> int:
        """Return the difficulty of a block on `parent`. Default: `usual`, the result of `difficulty_rule`."""
        return usual  # `difficulty_rule` is one of the `parameters`

    # The search for attacks.

    def summary(self, race: Race) -> Hashable | None:
        """Return all that the rule's future decisions and payments depend on in a race; None (default): all of it.

        The search itself records the lengths of both branches, how many blocks are published, who found the last block
        and which branch honest miners follow. It treats races that agree in these and in the summary as one state.
        """
        return None  # Always safe, but gives the most states. A summary that omits too much gives wrong results.


class Bitcoin(Rule):
    """The rule of `nakamoto`: most work, first seen, one reward for each block of the chain."""

    def summary(self, race: Race) -> Hashable:
        return ()  # Nothing matters beyond what the search records itself.
