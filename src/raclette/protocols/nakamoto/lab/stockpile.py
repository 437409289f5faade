"""Plan of a Byzantine miner that withholds its work, chooses its timestamps, and releases it later.

A *plan* is a stateful attack in a simulation (`lab.hunt.engines.plans`). Proofs of work (*seals*) cost nothing there,
so this one keeps an account: it may seal only as much work as its unmodified engine has found.
"""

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

# Choices for the number of blocks that the engine finds between two releases.
BATCH_SIZES = (1, 1, 3, 10, 25)
# Ways to date a block: as early as is valid; one interval after its parent; at its release; as late as is valid then.
EARLIEST, STEADY, RELEASED, LATEST = TIMESTAMP_MODES = ("earliest", "steady", "released", "latest")


class Stockpile:
    """Plan that withholds its engine's blocks, and spends their work on a branch of its own.

    The blocks of a release arrive at once, or one in each block interval (`_is_paced`).
    """

    def __init__(self, replica: Replica, random: Random) -> None:
        self._replica = replica
        self._batch_size = random.choice(BATCH_SIZES)
        self._timestamp_mode = random.choice(TIMESTAMP_MODES)
        self._is_paced = random.chance(1, 2)
        # The end of its own branch, and the last block that the engine found.
        self._tip: Header | None = None
        self._last_mined_hash = b""
        # Blocks found since the last release, and work that is not spent yet.
        self._withheld = self._unspent_work = 0

    def say(self, message: Message, receivers: Sequence[int]) -> Mapping[int, Sequence[PlannedMessage]]:
        """Return what each receiver gets in place of the engine's message; an empty mapping leaves it unchanged."""
        if not isinstance(message, BlockAnnouncement):
            return {}
        header, chain = message.header, self._replica.chain
        # Start a new branch if the engine has moved to another miner's block after a release, or if a restart has lost
        # the old branch.
        is_overtaken = not self._withheld and header.parent_hash != self._last_mined_hash
        if self._tip is None or is_overtaken or chain.header(self._tip.hash) is None:
            self._tip, self._withheld, self._unspent_work = chain.header(header.parent_hash), 0, 0
        self._last_mined_hash, self._unspent_work = header.hash, self._unspent_work + header.difficulty
        self._withheld = (self._withheld + 1) % self._batch_size
        return dict.fromkeys(receivers, () if self._withheld else self._release())

    def _release(self) -> list[PlannedMessage]:
        """Build as many blocks as the unspent work pays for."""
        replica, chain, parameters = self._replica, self._replica.chain, self._replica.engine._parameters
        messages: list[PlannedMessage] = []
        # `_rule.after` returns the difficulty that a child of the tip must have.
        while self._tip and (difficulty := replica.engine._rule.after(self._tip, chain.header)) <= self._unspent_work:
            delay_s = len(messages) * parameters.block_interval_s * self._is_paced
            release_time_s = replica.clock // SECOND + delay_s
            latest = release_time_s + parameters.future_limit_s
            steady = self._tip.timestamp + parameters.block_interval_s
            time_by_mode = {EARLIEST: 0, STEADY: min(steady, latest), RELEASED: release_time_s, LATEST: latest}
            time = max(time_by_mode[self._timestamp_mode], median_time_past(self._tip, chain.header) + 1)
            draft = Draft(time, beneficiary=replica.node_id[:20], difficulty=difficulty, extra_data=b"stock")
            built = chain.build(self._tip, draft)
            block = Block(replica.world.seal.seal(built.header), built.transactions)
            chain.check(block)  # also stores the block, so that the next one can build on it
            messages.append(PlannedMessage(BlockAnnouncement(block.header, block), 1_000 * delay_s))
            self._tip, self._unspent_work = block.header, self._unspent_work - difficulty
        return messages


__all__ = ["Stockpile"]
