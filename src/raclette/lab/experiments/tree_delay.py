"""Model of honest mining with many small miners and one delay D, on the engine's block tree.

Blocks are a Poisson process, and each extends the head of a tree that has all blocks older than D (Sompolinsky and
Zohar 2015, section 4; Decker and Wattenhofer 2013).
Deviation: a real miner knows its own block at once; with n equal miners that affects one in n blocks found within D.
"""

from collections import deque
from dataclasses import dataclass

from raclette.chain.header import Header
from raclette.lab.experiments.tree_race import BlockFactory
from raclette.primitives.randomness import draw64
from raclette.primitives.units import SECOND
from raclette.protocols.nakamoto.forkchoice import WINDOW, BlockTree
from raclette.sim import fixed_point

DELAY_NS = SECOND  # the delay D


@dataclass(frozen=True)
class MinedTree:
    """A tree of `found` honest blocks; `soon` of them were found within D of the previous one."""

    blocks: BlockFactory  # creates headers (`on` a parent) and indexes them by hash (`known`)
    tree: BlockTree
    found: int
    soon: int

    @property
    def height(self) -> int:
        """Blocks of the main chain."""
        return self.blocks.known[self.tree.head].number

    def attacker_needs(self) -> int:
        """Add a private branch from genesis until the fork choice prefers it; return its length."""
        tip = self.blocks.genesis
        while True:
            tip = self.blocks.on(tip.hash)
            self.tree.add(tip)
            if self.tree.head == tip.hash:
                return tip.number


def mine_tree(seed: int, stream: int, load: float, found: int, *, ghost: bool, window: int = WINDOW) -> MinedTree:
    """Mine `found` blocks; `load` is the block rate times D.

    `seed` and `stream` select the random numbers. The fork choice is GHOST if `ghost` is set, else the longest chain.
    """
    blocks = BlockFactory()
    tree = blocks.tree(ghost=ghost, window=window)
    mean_interval_ns = round(DELAY_NS / load)
    under_way: deque[tuple[int, Header]] = deque()  # (time of arrival, block)
    now = soon = 0
    for number in range(found):
        wait = fixed_point.exponential(mean_interval_ns, draw64(seed, stream, number))
        soon += number > 0 and wait < DELAY_NS
        now += wait
        while under_way and under_way[0][0] <= now:
            tree.add(under_way.popleft()[1])
        under_way.append((now + DELAY_NS, blocks.on(tree.head)))
    for _, header in under_way:
        tree.add(header)
    return MinedTree(blocks, tree, found, soon)
