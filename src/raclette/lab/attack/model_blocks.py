"""The blocks of the search's model, which notice what a rule reads.

The search for the best mining attack runs a *rule* (fork choice and rewards) on these blocks. To keep its states few,
it first omits most properties of blocks. If the rule reads an omitted one, the block raises `Needs`, and the search
starts again with more `Detail`. A *position* is one state of a fork; *references* are uncles.
"""

from dataclasses import dataclass, field
from typing import NamedTuple

from raclette.protocols.mining import Arrival

# The time between blocks, and the work of every block.
INTERVAL_S, USUAL = 600, 1 << 40


class Needs(BaseException):
    """The rule read a property that the model omits so far. No `Exception`, so that it passes through the rule."""


@dataclass(frozen=True)
class Detail:
    """What positions record: `arrivals` and `times` of blocks, and the miners of `history` blocks below the fork.

    `weights` is set once the rule has ranked two branches otherwise than by length, and `irregular` once two blocks
    have paid their ancestors differently.
    """

    arrivals: bool = False
    times: bool = False
    weights: bool = False
    history: int = 0
    irregular: bool = False


@dataclass(kw_only=True)
class Reads:
    """What blocks may tell the rule, and what it has read although states do not record it.

    `reach` is the most blocks that it has read below a fork, whose height is `floor`.
    """

    detail: Detail = Detail()
    arrivals: dict[int, Arrival] = field(default_factory=dict)  # when honest miners received each block, by its tick
    floor: int = 0
    reach: int = 0
    reads_heights: bool = False
    reads_miners: bool = False


class Paid(NamedTuple):
    """Block rewards of the attacker and of all miners, blocks of the chain, and their references."""

    attacker: float = 0.0
    total: float = 0.0
    blocks: int = 0
    references: int = 0

    def since(self, before: "Paid") -> "Paid":
        """Return the difference, rounded so that it does not depend on the earlier sums."""
        attacker, total = round(self.attacker - before.attacker, 9), round(self.total - before.total, 9)
        return Paid(attacker, total, self.blocks - before.blocks, self.references - before.references)


NOTHING = Paid()


class Timeless(Arrival):
    """An arrival whose absolute time the model omits."""

    @property
    def time_ms(self) -> int:
        raise Needs("times")


@dataclass(slots=True, eq=False)
class ModelBlock:
    """A `mining.Block`; `tick` counts the blocks found up to it, and `paid` sums the payments of its chain.

    The model itself reads `number`, `below` and `finder`; the rule reads them as `height`, `parent` and `miner`.
    """

    reads: Reads
    tick: int
    number: int
    below: "ModelBlock | None"
    finder: bytes
    references: tuple["ModelBlock", ...] = ()
    paid: Paid = NOTHING
    work: int = USUAL

    def __eq__(self, other: object) -> bool:
        return isinstance(other, ModelBlock) and other.tick == self.tick

    def __hash__(self) -> int:
        return self.tick

    @property
    def height(self) -> int:
        self.reads.reads_heights = True
        return self.number

    @property
    def parent(self) -> "ModelBlock | None":
        reads = self.reads
        # Count the blocks from the fork's last common block down to the parent, both included.
        reads.reach = max(reads.reach, reads.floor + 2 - self.number)
        return self.below

    @property
    def miner(self) -> bytes:
        self.reads.reads_miners = True
        return self.finder

    @property
    def arrival(self) -> Arrival | None:
        if not self.reads.detail.arrivals:
            raise Needs("arrivals")
        return self.reads.arrivals.get(self.tick)

    @property
    def timestamp(self) -> int:
        if not self.reads.detail.times:
            raise Needs("times")
        return self.tick * INTERVAL_S

    @property
    def hash(self) -> bytes:
        raise Needs("hash")
