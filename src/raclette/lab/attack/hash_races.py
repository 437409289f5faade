"""Races under a longest-chain rule whose ties are decided by hashes.

`search.py` switches to this model when a rule reads a block's hash. The attacker considers a hash only once its block
can meet a rival. A state therefore records just the strength of one hash and the result of one tie.

A *race* (`races.py`) is a fork between the attacker's branch, `ours`, of which `shown` blocks are public, and the
honest one, `theirs`. A block's *rival* is the other branch's block of the same height. `Luck.wins` says whether the
attacker wins a tie at the honest branch's length. `Luck.rank` is the quantile, by strength in ties, of the hash that
meets a rival next.
"""

from collections.abc import Iterator

from raclette.lab.attack.model_blocks import NeedsDetail
from raclette.lab.attack.races import Option, Position, Races
from raclette.sim.attacks.hash_ties import HashTies, Luck, has_rank, unsupported


class HashRaces(Races):
    """Races whose positions have a `Luck`. Raises RuleError for a rule that reads hashes elsewhere."""

    def __post_init__(self) -> None:
        super().__post_init__()
        # Refuse a rule that also depends on uncles or arrivals, on weights or on times.
        if not self.ignores_losing_blocks or self.detail.weights or self.detail.times:
            raise unsupported(self.rule)
        self.ties = HashTies(self.rule)
        self.draws_max = 2 * self.ties.ranks  # a won or lost tie, with each rank

    def is_longest_chain(self) -> bool:
        return False

    def with_detail(self, need: NeedsDetail) -> Races:
        """Return a model that also records the property that the rule has read.

        Ties are modelled by `HashTies`. If the rule still asks for a hash, it uses hashes outside ties and is refused.
        """
        if need.args[0] == "hash":
            raise unsupported(self.rule)
        return super().with_detail(need)

    def start(self) -> Position:
        return super().start()._replace(luck=Luck(rank=0))

    def options(self, position: Position, *, is_cut: bool) -> list[Option]:
        """Return the moves. If the attacker would win a tie, the first move publishes just enough blocks to tie."""
        options = super().options(position, is_cut=is_cut)
        if position.luck and position.luck.wins:
            tie = self._win(position._replace(shown=len(position.theirs)))
            options.insert(0, tie._replace(after=tie.after._replace(luck=Luck(rank=position.luck.rank))))
        return options

    def _publications(self, position: Position) -> Iterator[tuple[Position, bool]]:
        """Yield only publications that exceed the honest branch's length, since a lost tie attracts no miner."""
        return super()._publications(position._replace(shown=len(position.theirs)))

    def draws(self, before: Position, after: Position) -> list[tuple[float, Position]]:
        """Return (probability, `after` with its luck) for each result that the new block's hash can have."""
        had_won, rank = before.luck or Luck()
        our_length, their_length = len(after.ours), len(after.theirs)
        if our_length < their_length:
            win_chance = 0.0
        elif after.is_fresh:  # a new honest block meets the attacker's ranked one
            win_chance = self.ties.chance(rank)
        else:
            # The attacker's new block meets the ranked honest tip, or extends a lead and leaves the tie as it was.
            win_chance = 1 - self.ties.chance(rank) if our_length == their_length else float(had_won)
        # If the new position needs a rank, all ranks are equally likely.
        ranks: list[int | None] = list(range(self.ties.ranks)) if has_rank(our_length, their_length) else [None]
        if not after.is_fresh and our_length > their_length and rank is not None:
            ranks = [rank]  # the same block still awaits its rival
        return [
            (probability / len(ranks), after._replace(luck=Luck(wins, next_rank)))
            for wins, probability in ((True, win_chance), (False, 1 - win_chance))
            if probability
            for next_rank in ranks
        ]
