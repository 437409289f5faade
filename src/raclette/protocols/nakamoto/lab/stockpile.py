"""Plan of a Byzantine miner that withholds its work, chooses its timestamps, and releases it later."""

from collections.abc import Mapping, Sequence

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.contract import Draft
from raclette.engine.message import Message
from raclette.lab.hunt.engines.plans import PlannedMessage
from raclette.primitives.randomness import Random
from raclette.primitives.units import SECOND
from raclette.protocols.nakamoto.medians import median_time_past
from raclette.protocols.nakamoto.message import BlockAnnouncement
from raclette.sim.harness.replica import Replica

# Blocks found between two releases.
STOCKS = (1, 1, 3, 10, 25)
# Timestamps: the least that is valid; an interval after the parent's; the time of release; the most that is valid then.
EARLIEST, STEADY, RELEASED, LATEST = DATINGS = ("earliest", "steady", "released", "latest")


class Stockpile:
    """Plan that spends the work of the blocks that its engine finds on a branch of its own, so it has no more power.

    The blocks of a release arrive at once, or one in each block interval.
    """

    def __init__(self, replica: Replica, random: Random) -> None:
        self._replica = replica
        self._stock, self._dating, self._is_paced = random.choice(STOCKS), random.choice(DATINGS), random.chance(1, 2)
        # The end of its own branch, and the last block that the engine found.
        self._tip: Header | None = None
        self._found = b""
        # Blocks found since the last release, and work that is not spent yet.
        self._count = self._work = 0

    def say(self, message: Message, receivers: Sequence[int]) -> Mapping[int, Sequence[PlannedMessage]]:
        if not isinstance(message, BlockAnnouncement):
            return {}
        header, chain = message.header, self._replica.chain
        # After a release it follows the other miners again, if it hears them. A restart loses its branch.
        is_overtaken = not self._count and header.parent_hash != self._found
        if self._tip is None or is_overtaken or chain.header(self._tip.hash) is None:
            self._tip, self._count, self._work = chain.header(header.parent_hash), 0, 0
        self._found, self._work = header.hash, self._work + header.difficulty
        self._count = (self._count + 1) % self._stock
        return dict.fromkeys(receivers, () if self._count else self._release())

    def _release(self) -> list[PlannedMessage]:
        """Build as many blocks as the unspent work pays for."""
        replica, chain, given = self._replica, self._replica.chain, self._replica.engine._parameters
        out: list[PlannedMessage] = []
        while self._tip and (difficulty := replica.engine._rule.after(self._tip, chain.header)) <= self._work:
            delay_s = len(out) * given.block_interval_s * self._is_paced
            released = replica.clock // SECOND + delay_s
            latest, steady = released + given.future_limit_s, self._tip.timestamp + given.block_interval_s
            wanted = {EARLIEST: 0, STEADY: min(steady, latest), RELEASED: released, LATEST: latest}[self._dating]
            time = max(wanted, median_time_past(self._tip, chain.header) + 1)
            built = chain.build(self._tip, Draft(time, replica.node_id[:20], difficulty, b"stock"))
            block = Block(replica.world.seal.seal(built.header), built.transactions)
            chain.check(block)
            out.append(PlannedMessage(BlockAnnouncement(block.header, block), 1_000 * delay_s))
            self._tip, self._work = block.header, self._work - difficulty
        return out


__all__ = ["Stockpile"]
