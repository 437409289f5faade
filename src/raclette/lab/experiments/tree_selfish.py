"""Simulates selfish mining against honest miners that use the real fork choice, for the experiment `selfish`.

The attacker withholds its blocks, and publishes them just in time to displace honest ones (Eyal and Sirer 2014,
algorithm 1). Its *revenue* is its share of the blocks in the resulting chain. A *race* lasts from its first withheld
block until all miners agree again. Its answer to an honest block depends on the lead that it has left:

- 0 blocks: it publishes its branch. This makes a *tie* of two public branches, which the next block decides.
- 1 block: it publishes its branch, and wins the race.
- More: it publishes only up to the honest height, and the race goes on.

The honest miners form two groups, each with a block tree that keeps the first seen of two equal branches. The *near*
group gets the attacker's answer before the honest block, and the *far* group after it. So in a tie, the near group
mines on the attacker's branch. There is no clock: what is published reaches both groups before the next block is found.
"""

from raclette.chain.header import Header
from raclette.lab.experiments.statistics import BATCHES, ratio_and_error
from raclette.lab.experiments.tree_race import BlockFactory
from raclette.primitives.errors import InvariantBroken
from raclette.primitives.randomness import Random


class SelfishWorld:
    """One attacker and two groups of honest miners."""

    def __init__(self) -> None:
        self._blocks = BlockFactory()  # `on(parent_hash)` makes a block, and `known` has all blocks by hash
        self._near = self._blocks.tree()  # a tree's `head` is the hash of the block on which the group mines
        self._far = self._blocks.tree()
        self._fork = self._blocks.genesis  # the head on which all miners last agreed
        self._branch: list[Header] = []  # the attacker's blocks above it
        self._published = 0  # how many of them are public
        self._attacker_hashes: set[bytes] = set()  # the hashes of the attacker's blocks
        self.length = 0  # the number of blocks in the agreed chain, which ends at `_fork`
        self.gained = 0  # how many of those are the attacker's

    @property
    def decided(self) -> bool:
        """Whether no race is running, so that `length` and `gained` cover the whole chain."""
        return not self._branch

    def _is_tied(self) -> bool:
        """Return whether the attacker's whole branch is public. Had it been the longer one, the race would be over."""
        return 0 < self._published == len(self._branch)

    def attacker_finds(self) -> None:
        """Extend the private branch; in a tie, publish it and win."""
        tied = self._is_tied()
        block = self._blocks.on(self._branch[-1].hash if self._branch else self._fork.hash)
        self._attacker_hashes.add(block.hash)
        self._branch.append(block)
        if tied:
            self._publish(len(self._branch))
            self._settle()

    def honest_finds(self, near: bool) -> None:
        """Extend one group's head; the attacker responds before the block propagates."""
        block = self._blocks.on((self._near if near else self._far).head)
        honest_length = block.number - self._fork.number
        attacker_length = len(self._branch)
        lead_left = attacker_length - honest_length
        tied = self._is_tied()
        if attacker_length and not tied:
            publish_count = attacker_length if lead_left <= 1 else honest_length
            self._publish(publish_count, rival=block)
        else:
            self._near.add(block)
            self._far.add(block)
        # The race ends if this block broke a tie, met no private branch, or lost to the published branch.
        if tied or attacker_length == 0 or lead_left == 1:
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
            if cursor.hash in self._attacker_hashes:
                self.gained += 1
            cursor = self._blocks.known[cursor.parent_hash]
        self._fork = new_fork
        self._branch = []
        self._published = 0


def selfish_share(seed: int, stream: int, alpha: float, gamma: float, blocks: int) -> tuple[float, float]:
    """Return the revenue and its standard error for about `blocks` mined blocks, in independent batches.

    `alpha` is the attacker's share of all hash power, and `gamma` the near group's share of the honest hash power.
    Batch i uses the seed's random sequence number `stream + i`, and runs on until its last race is decided.
    """
    gained, lengths = [], []
    # A uniform 64-bit draw is below a threshold with that probability, cut to the 53 bits of a float.
    alpha_threshold = int(alpha * 2**53) << 11
    gamma_threshold = int(gamma * 2**53) << 11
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
