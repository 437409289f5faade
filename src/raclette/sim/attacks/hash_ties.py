"""What an attacker learns from hashes, under a rule that decides ties by the hashes of both last blocks.

A *rule* is a variant of Bitcoin's mining rules. An attacker that withholds blocks knows their hashes, and so its
prospects in a tie: its *luck*. A block's *rival* is the other branch's block at the same height. A hash's *rank* is its
quantile by strength in ties; 0 is the weakest. The search for the best attack (`lab.attack`) keeps the luck in its
states, and `saved_policy` reads it during a simulation.
"""

from bisect import bisect_left
from collections.abc import Sequence
from functools import cmp_to_key
from hashlib import sha256
from itertools import combinations
from types import SimpleNamespace
from typing import Any, NamedTuple

from raclette.protocols.mining import Rule, RuleError, decisions

RANKS = 8
# The hashes from which the ranks' boundaries are estimated, and how many of them also play a round robin of ties.
_SAMPLE_SIZE, _TOURNAMENT_SIZE = 1024, 64


class Luck(NamedTuple):
    """The attacker's prospects in the present tie and in the next one.

    `wins` says whether the attacker wins a tie at the honest branch's length. `rank` is the rank of the next block to
    get a rival: the attacker's first block above the honest branch, or the honest tip if that is one block ahead.
    """

    wins: bool = False
    rank: int | None = None


def has_rank(ours: int, theirs: int) -> bool:
    """Return whether `Luck.rank` exists when the attacker's branch has `ours` blocks and the honest one `theirs`."""
    return ours > theirs or ours == theirs - 1


class HashTies:
    """A rule's tie-breaking, learned by trying it.

    If the rule orders all hashes, as "the smallest wins" does, they fall into `RANKS` equally likely `ranks`. If every
    hash wins about half of its ties, there is one rank.
    """

    def __init__(self, rule: Rule) -> None:
        """Try the rule on a sample of hashes. Raises RuleError if anything else decides its ties."""
        self._rule = rule
        self._strength_key = cmp_to_key(self._compare)
        sample = [sha256(b"%d" % number).digest() for number in range(_SAMPLE_SIZE)]
        scores = dict.fromkeys(sample[:_TOURNAMENT_SIZE], 0)
        for number, (one, other) in enumerate(combinations(scores, 2)):
            wins = self._wins(one, other)
            # The winner must depend neither on the order of arrival nor on the branches' length, which is varied up to
            # the longest that a rule may decide (`RACE_MAX`).
            if wins == self._wins(other, one, length=1 + number % decisions.RACE_MAX):
                raise unsupported(rule)
            scores[one if wins else other] += 1
        # In a round robin, all scores differ exactly if the results form a total order.
        is_total_order = len(set(scores.values())) == _TOURNAMENT_SIZE
        # Without a total order, ties must look like coin flips: each hash wins between 20 % and 80 % of its ties.
        if not is_total_order and not all(
            _TOURNAMENT_SIZE // 5 < score < 4 * _TOURNAMENT_SIZE // 5 for score in scores.values()
        ):
            raise unsupported(rule)
        self.ranks = RANKS if is_total_order else 1
        step = _SAMPLE_SIZE // self.ranks
        self._rank_boundaries = sorted(map(self._strength_key, sample))[step::step]

    def chance(self, rank: int | None) -> float:
        """Return the probability that a block of this rank beats a new rival."""
        return 0.5 if rank is None else (rank + 0.5) / self.ranks

    def luck(self, ours: Sequence[bytes], theirs: int, their_tip: bytes) -> Luck:
        """Return the luck of the attacker's hashes against an honest branch of the length `theirs`."""
        wins = 0 < theirs <= len(ours) and self._wins(ours[theirs - 1], their_tip)
        if not has_rank(len(ours), theirs):
            return Luck(wins)
        contested = ours[theirs] if len(ours) > theirs else their_tip
        return Luck(wins, bisect_left(self._rank_boundaries, self._strength_key(contested)))

    def _compare(self, one: bytes, other: bytes) -> int:
        return 1 if self._wins(one, other) else -1

    def _wins(self, later: bytes, first: bytes, length: int = 1) -> bool:
        """Return whether a node on the tip `first` switches to the tip `later`, if both branches have `length` blocks.

        The stub blocks have only equal work and the tips' hashes, so a rule that reads more raises RuleError.
        """
        ancestors: list[Any] = [SimpleNamespace(work=1)] * (length - 1)
        current, challenger = ([*ancestors, SimpleNamespace(work=1, hash=tip)] for tip in (first, later))
        try:
            chance = decisions.switch_probability(self._rule, current, challenger)
        except RuleError as error:
            raise unsupported(self._rule) from error
        if chance not in (0, 1):
            raise unsupported(self._rule)
        return chance == 1


def unsupported(rule: Rule) -> RuleError:
    """Return the error for a rule whose use of hashes `HashTies` cannot model."""
    return RuleError(
        f"{type(rule).__name__} reads Block.hash in a way that the search cannot model. A rule that reads "
        "hashes must choose the longest chain, reference no stale blocks, and decide a tie only by the hashes of the "
        "two last blocks. Change the rule, or use a fixed strategy, which runs on any rule (raclette docs attacks)"
    )
