"""Simulates selfish mining against honest miners that use the real fork choice, for the experiment `selfish`.

Two honest groups stand for many miners. Both hear honest blocks at once. When the attacker answers an honest block with
one of its own, the first group hears the attacker's block first and the second the honest one; gamma is the power of
the first group. Which branch each group mines on is its tree's own decision (of two equal branches it keeps the first
that it saw), and the revenue is read off the chain that both agree on.

SM1 is the selfish mining of Eyal and Sirer 2014, and alpha the attacker's share of the hash power. A *race* lasts from
the attacker's first withheld block until all miners agree again.
"""

from raclette.chain.header import Header
from raclette.lab.experiments.statistics import BATCHES, ratio_and_error
from raclette.lab.experiments.tree_race import BlockFactory
from raclette.primitives.errors import InvariantBroken
from raclette.primitives.randomness import Random


class SelfishWorld:
    """One attacker and two groups of honest miners."""

    def __init__(self) -> None:
        self._blocks = BlockFactory()  # `on(parent_hash)` makes a block, and `tree()` a miner's fork choice
        self._near = self._blocks.tree()  # hears the attacker first
        self._far = self._blocks.tree()
        self._fork = self._blocks.genesis  # the last common block
        self._branch: list[Header] = []  # the attacker's blocks above it
        self._published = 0  # how many of them are public
        self._attacker_hashes: set[bytes] = set()  # the hashes of the attacker's blocks
        self.gained = 0  # the attacker's blocks up to the fork
        self.length = 0  # all blocks up to the fork

    @property
    def decided(self) -> bool:
        """Whether the attacker has no private branch."""
        return not self._branch

    def attacker_finds(self) -> None:
        """Extend the private branch; in a tie, publish it and win."""
        tied = 0 < self._published == len(self._branch)
        block = self._blocks.on(self._branch[-1].hash if self._branch else self._fork.hash)
        self._attacker_hashes.add(block.hash)
        self._branch.append(block)
        if tied:
            self._publish(len(self._branch))
            self._settle()

    def honest_finds(self, near: bool) -> None:
        """Extend one group's head; the attacker responds before the block propagates."""
        block = self._blocks.on((self._near if near else self._far).head)
        public, private = block.number - self._fork.number, len(self._branch)
        tied = 0 < self._published == private
        if private and not tied:
            # Eyal and Sirer 2014, algorithm 1: if the lead was one or two, publish the whole branch; with a longer
            # lead, publish only up to the honest height.
            publish_count = private if private - public <= 1 else public
            self._publish(publish_count, rival=block)
        else:
            self._near.add(block)
            self._far.add(block)
        # The race ends if this block broke a tie, met no private branch, or lost to the published branch.
        if tied or private == 0 or private - public == 1:
            self._settle()

    def _publish(self, count: int, rival: Header | None = None) -> None:
        """Publish the branch's first `count` blocks; the near group gets them before `rival`, the far one after."""
        revealed = self._branch[self._published : count]
        others = [rival] if rival is not None else []
        for header in [*revealed, *others]:
            self._near.add(header)
        for header in [*others, *revealed]:
            self._far.add(header)
        self._published = count

    def _settle(self) -> None:
        """Count the decided race, and start the next at the common head."""
        if self._near.head != self._far.head:
            raise InvariantBroken("the race has ended, but the two groups of honest miners have different heads")
        cursor = self._blocks.known[self._near.head]
        self.length += cursor.number - self._fork.number
        new_fork = cursor
        while cursor.number > self._fork.number:
            self.gained += cursor.hash in self._attacker_hashes
            cursor = self._blocks.known[cursor.parent_hash]
        self._fork = new_fork
        self._branch = []
        self._published = 0


def selfish_share(seed: int, stream: int, alpha: float, gamma: float, blocks: int) -> tuple[float, float]:
    """Return the revenue and its standard error for about `blocks` mined blocks, in independent batches."""
    gained, lengths = [], []
    alpha_threshold, gamma_threshold = int(alpha * 2**53) << 11, int(gamma * 2**53) << 11  # as fractions of 2**64
    for batch in range(BATCHES):
        random = Random(seed, stream + batch)
        world = SelfishWorld()
        finds = 0
        while finds < blocks // BATCHES or not world.decided:
            finds += 1
            if random.next64() < alpha_threshold:
                world.attacker_finds()
            else:
                world.honest_finds(near=random.next64() < gamma_threshold)
        gained.append(world.gained)
        lengths.append(world.length)
    return ratio_and_error(gained, lengths)
