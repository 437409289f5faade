"""proof of work in which a block that is published late has no weight.

Source: the evaluation code (github.com/nirenzang/Publish-or-Perish) of Zhang and Preneel, "Publish or Perish: A
Backward-Compatible Defense against Selfish Mining in Bitcoin", CT-RSA 2017; the paper's text was not consulted. As in
that code, lengths and weights count blocks, not work. A block that competes with an honest one in time is referenced by
the next honest block, so that it adds to the weight of both branches.

Such a referenced competitor is an *uncle*. A block is *in time* unless it reaches a node below that node's head, or
level with it but more than `propagation_ms` (tau) after the first block of its height. `mining.Rule` documents the
methods that are overridden here.
"""

from collections.abc import Hashable, Sequence
from fractions import Fraction

from pydantic import Field

from raclette.protocols import mining
from raclette.protocols.mining import Block, Branch, Race


class Parameters(mining.Parameters):
    """The parameters of `nakamoto`, and the paper's k and tau."""

    k: int = Field(
        3, ge=1, le=64, description="A branch that is longer by this many blocks wins regardless of its weight."
    )
    propagation_ms: int = Field(
        1_000, ge=0, le=3_600_000, description="The longest time that a block takes to reach all miners (tau)."
    )


class PublishOrPerish(mining.Rule):
    """Fork choice by the number of blocks and uncles that arrived in time."""

    parameters: Parameters
    # A block may reference up to five uncles, all at the height of its parent.
    references_max = 5
    reference_depth = 1

    def is_in_time(self, block: Block) -> bool:
        """Return whether the block arrived above the head, or level with it and within tau of that height's first."""
        arrival = block.arrival
        # `arrival` is None for a block known only from a reference, or still withheld. `head_height` is that of our
        # head just before it arrived, and `delay_ms` the time since the first block of its height.
        if arrival is None or block.height < arrival.head_height:
            return False
        return block.height > arrival.head_height or arrival.delay_ms <= self.parameters.propagation_ms

    def weight(self, branch: Branch) -> int:
        """Count the in-time blocks above the fork and their in-time uncles. A late block's uncles add nothing."""
        return sum(1 + sum(map(self.is_in_time, block.references)) for block in branch if self.is_in_time(block))

    def compare(self, ours: Branch, theirs: Branch) -> int:
        """Return above 0 to keep our branch and below 0 to switch: by length from a lead of k, else by weight."""
        # Nodes can disagree on what was in time, but not on length, so a lead of k reunites them. 0 goes to `tie`.
        lead = len(ours) - len(theirs)
        return lead if abs(lead) >= self.parameters.k else self.weight(ours) - self.weight(theirs)

    def tie(self, ours: Branch, theirs: Branch, tied: int) -> Fraction:
        """Switch to the n-th tied branch with probability 1/n, which leaves all n equally likely."""
        return Fraction(1, tied)

    def may_reference(self, parent: Block, stale: Block) -> bool:
        """Accept any competitor of the parent, however deep their fork is.

        This decides validity, on which all nodes must agree, so it cannot ask whether the uncle was in time.
        """
        return True

    def references(self, parent: Block, candidates: Sequence[Block]) -> Sequence[Block]:
        """Choose the uncles of our own next block: those valid candidates that reached us in time."""
        return [block for block in candidates if self.is_in_time(block)][: self.references_max]

    def summary(self, race: Race) -> Hashable:
        """Return the state of a race between attacker and honest miners, for the search for the best attack.

        It has the honest lead in weight and, for the blocks from the honest tip's height up, the number of uncles of
        each withheld one (which has no arrival) and whether each was in time.
        """
        # Both branches list their blocks from the fork upwards, so index `top - 1` is at the honest tip's height.
        # Without an honest block, the `max` selects all of the attacker's, where -1 would select only the last.
        top = len(race.honest)
        uncle_counts = tuple(
            len(block.references) for block in race.attacker[max(top - 1, 0) :] if block.arrival is None
        )
        in_time = tuple(self.is_in_time(block) for block in (*race.attacker[max(top - 1, 0) :], *race.honest[-1:]))
        return self.weight(race.honest) - self.weight(race.attacker), uncle_counts, in_time


make_engine = mining.engine_of(PublishOrPerish, Parameters)
