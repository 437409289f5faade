"""The trial `batching`: the policy of batching alone, compared with the model of the checker `batching`.

All times are whole milliseconds and all counts are small, so each bound is often met exactly.
"""

from typing import Any

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.lab.hunt.ledgers.run_pool_schedule import Claim
from raclette.node.consensus.block_batching import BatchingLimits, BlockBatching
from raclette.primitives.randomness import Random
from raclette.primitives.units import MILLISECOND, SECOND
from raclette.sim.checkers.batching import LOOK_NS, PARENTS_MAX, BatchingModel

# Blocks that may be in flight, and so be asked about.
_IN_FLIGHT = 3


class _Surroundings:
    """What the policy uses of a node: the pool, the clock and a timer, the gate, and the chain."""

    def __init__(self) -> None:
        self.now, self.version, self.pooled = SECOND, 0, 0
        self.unheard = self.is_adopted = self.is_told = False
        self.look_at: int | None = None
        self.blocks: dict[bytes, Block] = {}

    def __len__(self) -> int:
        return self.pooled

    def set_timer(self, owner: str, name: str, delay: int) -> None:
        self.look_at = self.now + delay

    def block(self, block_hash: bytes) -> Block | None:
        return self.blocks.get(block_hash)

    def is_canonical(self, header: Header) -> bool:
        return self.is_adopted

    def look_again(self) -> None:
        self.is_told = True


class BatchingTrial:
    """Random blocks, changes of the pool and the gate, questions, and waits."""

    def __init__(self, random: Random, claim: Claim) -> None:
        self._random, self._claim = random, claim
        self._limits = BatchingLimits(random.between(1, 3), random.between(3, 6))
        gather = random.choice((3, 5, 7, 10, 15)) * MILLISECOND
        self._node = _Surroundings()
        node: Any = self._node
        self._policy = BlockBatching(node, node, node, node.look_again, self._limits)
        self._policy.enable(gather)
        self._model = BatchingModel(gather, self._limits)

    def step(self) -> None:
        """Make one random step."""
        random, node = self._random, self._node
        match random.below(10):
            case 0:
                block = Block(Header(bytes(32), len(node.blocks), 0), (b"x",) * random.below(self._limits.many + 3))
                node.blocks[block.hash] = block
                self._ask(block)
            case 1 if node.blocks:
                self._ask(random.choice(list(node.blocks.values())[-_IN_FLIGHT:]))
            case 2 | 3:
                node.pooled, node.version = random.below(self._limits.enough + 2), node.version + 1
            case 4:
                node.unheard, node.is_adopted = random.chance(1, 2), random.chance(1, 2)
            case _:
                self._wait(random.choice((1, 1, 2, 5)) * MILLISECOND)
        is_due = node.look_at is not None and node.look_at <= node.now + LOOK_NS
        self._claim(is_due or not self._model.held, "batching", "a block waits, but no look is due in 5 ms")
        self._claim(len(self._policy._delays) <= PARENTS_MAX, "batching", "too many parents are remembered")

    def _ask(self, parent: Block) -> None:
        node: Any = self._node
        size = len(parent.transactions)
        waiting = node.pooled - (0 if node.is_adopted else size)
        expected = self._model.holds(node.now, parent.hash, size, waiting, node.version)
        what = (
            f"the block on {parent.number}, which has {size} transactions, {'does not wait' if expected else 'waits'}"
        )
        self._claim(self._policy.holds(node, parent.header) == expected, "batching", f"{what} with {waiting} pooled")

    def _wait(self, lasting: int) -> None:
        """Let time pass, at most until the next look."""
        node = self._node
        node.now += lasting
        if node.look_at is None or node.look_at > node.now:
            return
        node.now, node.look_at, node.is_told = node.look_at, None, False
        ended = self._model.look(node.now, node.version, is_behind=node.unheard)
        self._policy.fired("look")
        must_tell = bool(ended) or not self._model.held
        self._claim(node.is_told or not must_tell, "batching", "a wait has ended, but the engine is not told")
