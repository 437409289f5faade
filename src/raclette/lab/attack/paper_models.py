"""Variants of `Races` with the assumptions of three papers, for the experiments that reproduce them.

A *race* is a fork above the block `base`, between the attacker's branch `ours` and the honest branch `theirs`;
`races.Position` has the other fields. To *adopt* is to abandon the attacker's branch. A race is *cut off* at the
search's depth limit. A block's `below` is its parent, its `references` are its uncles, and `paid` sums the rewards of
its chain.
"""

from collections.abc import Hashable
from dataclasses import replace

from raclette.lab.attack.model_blocks import Paid
from raclette.lab.attack.races import Option, Outcome, Position, Races


class SapirshteinRaces(Races):
    """Races with the truncation of Sapirshtein et al.: where a race is cut off, the attacker adopts even if ahead."""

    def options(self, position: Position, *, is_cut: bool) -> list[Option]:
        return [self._adopt(position._replace(is_fresh=False))] if is_cut else super().options(position, is_cut=False)


class ZhangPreneelRaces(Races):
    """Races under `publish-or-perish` with two simplifications of the authors' evaluation code.

    Both apply when honest miners extend the attacker's branch while it withholds further blocks, and both weaken the
    attacker: the withheld blocks lose their uncles, and the honest block counts an uncle even if none exists.
    """

    def outcomes(self, position: Position) -> tuple[Outcome, Outcome | None, Outcome | None]:
        """Return the three outcomes of the next block, with the simplifications applied to the third."""
        attacker_mines, on_honest_branch, on_attacker_branch = super().outcomes(position)
        if on_attacker_branch is None or not on_attacker_branch.position.ours:
            return attacker_mines, on_honest_branch, on_attacker_branch
        after = on_attacker_branch.position
        chain = [after.base]
        for block in after.ours:
            chain.append(replace(block, below=chain[-1], references=()))
        (honest_block,) = after.theirs
        honest_block = replace(
            honest_block, references=honest_block.references or (honest_block,)
        )  # itself as a dummy uncle
        return (
            attacker_mines,
            on_honest_branch,
            on_attacker_branch._replace(position=after._replace(ours=tuple(chain[1:]), theirs=(honest_block,))),
        )


class NiuFengRaces(Races):
    """Races of selfish mining under `uncle-rewards`, in few states; not valid for other strategies.

    Selfish mining never loses a branch of two blocks. Its blocks are therefore paid as soon as they are found, and a
    state records only the uncles that are still open, not those that each withheld block references.
    """

    def key(self, position: Position, *, summarise: bool = True) -> Hashable:
        """Return a value that is equal for positions that count as one state."""
        ours = position.ours
        if len(ours) < 2:
            return super().key(position), _unpaid_rewards(position)
        uncles = self._uncle_candidates(position, ours[-1], *position.stale, *position.theirs)
        lengths = len(ours), len(position.theirs), position.shown, position.follow, position.is_fresh
        return (
            lengths,
            _unpaid_rewards(position),
            tuple((ours[-1].number - uncle.number, uncle.finder) for uncle in uncles),
        )

    def play(self, position: Position, show: int, adopt: bool) -> Option:
        """Publish `show` blocks or adopt, and pay at once for the whole of a branch that can no longer lose."""
        if len(position.ours) < 2:
            return super().play(position, show, adopt)
        # Give all blocks the tip's sum of rewards, so that winning the race later pays nothing again.
        base, *ours = (replace(block, paid=position.ours[-1].paid) for block in (position.base, *position.ours))
        option = super().play(position._replace(base=base, ours=tuple(ours)), show, adopt)
        return option._replace(paid=_unpaid_rewards(position))


def _unpaid_rewards(position: Position) -> Paid:
    """Return what the attacker's branch pays beyond what was paid already."""
    return (position.base, *position.ours)[-1].paid.since(position.base.paid)
