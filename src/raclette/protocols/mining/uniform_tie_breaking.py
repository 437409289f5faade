"""proof of work in which each miner chooses at random among branches of equal work.

Proposed by Eyal and Sirer, "Majority is not Enough: Bitcoin Mining is Vulnerable", FC 2014; the paper's text was not
consulted. Half of the honest miners then follow an attacker's branch in a tie, however fast it is delivered.
"""

from collections.abc import Hashable
from fractions import Fraction

from raclette.protocols.mining import Branch, Parameters, Race, Rule, engine_of


class UniformTieBreaking(Rule):
    """Bitcoin's rule, except for ties."""

    def tie(self, ours: Branch, theirs: Branch, tied: int) -> Fraction:
        """Switch to the n-th branch with probability 1/n, which leaves all n equally likely."""
        return Fraction(1, tied)

    def summary(self, race: Race) -> Hashable:
        """Return an empty summary: the search for attacks needs no state of a fork beyond what it records itself."""
        return ()


make_engine = engine_of(UniformTieBreaking, Parameters)
