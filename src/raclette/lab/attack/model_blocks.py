"""The blocks of the search's model, which notice what a rule reads.

The search for the best mining attack runs a *rule* (fork choice and rewards) on these blocks. To keep its states few,
it first omits most properties of blocks. If the rule reads an omitted one, the block raises `NeedsDetail`, and the
search starts again with more `Detail`. A *position* is one state of a fork; *references* are uncles.
"""

from dataclasses import dataclass, field
from typing import NamedTuple

from raclette.protocols.mining import Arrival

# The time between blocks, and the work of every block.
INTERVAL_S, BLOCK_WORK = 600, 1 << 40


class NeedsDetail(BaseException):
    """The rule depends on a property that the model omits so far. The argument is a field of `Detail`, or "hash".

    This is a `BaseException`, so that handlers for the rule's own errors do not catch it.
    """


@dataclass(frozen=True)
class Detail:
    """The optional properties that the model records. Each is enabled only once the rule proves to depend on it."""

    arrivals: bool = False  # how each block reached the honest miners
    times: bool = False  # timestamps and absolute arrival times
    weights: bool = False  # the rule has ranked two branches by something other than length
    history: int = 0  # the number of blocks below the fork that a state records
    irregular: bool = False  # two blocks have paid different rewards to their ancestors


@dataclass(kw_only=True)
class Reads:
    """Context shared by all blocks: the properties that the rule may read, and a log of what else it has read."""

    detail: Detail = Detail()
    arrivals: dict[int, Arrival] = field(default_factory=dict)  # when honest miners received each block, by its tick
    floor: int = 0  # height of the current fork's last common block
    reach: int = 0  # the most blocks below a fork that the rule has read
    reads_heights: bool = False
    reads_miners: bool = False


class Paid(NamedTuple):
    """Totals over a chain or a part of it: the attacker's rewards, all miners' rewards, blocks, and uncles."""

    attacker: float = 0.0
    total: float = 0.0
    blocks: int = 0
    references: int = 0

    def since(self, before: Paid) -> Paid:
        """Return the difference, rounded so that it does not depend on the earlier sums."""
        attacker, total = round(self.attacker - before.attacker, 9), round(self.total - before.total, 9)
        return Paid(attacker, total, self.blocks - before.blocks, self.references - before.references)


NOTHING_PAID = Paid()


class ArrivalWithoutTime(Arrival):
    """An arrival whose absolute time the model omits."""

    @property
    def time_ms(self) -> int:
        raise NeedsDetail("times")


@dataclass(slots=True, eq=False)
class ModelBlock:
    """The model's implementation of `mining.Block`.

    `tick` numbers the blocks in the order in which they were mined, and `paid` sums the rewards up to this block. The
    rule uses the properties `height`, `parent` and `miner`, which log each access. The model uses the underlying fields
    `number`, `below` and `finder`, so that its own accesses are not logged.
    """

    reads: Reads
    tick: int
    number: int
    below: ModelBlock | None
    finder: bytes
    references: tuple[ModelBlock, ...] = ()
    paid: Paid = NOTHING_PAID
    work: int = BLOCK_WORK

    def __eq__(self, other: object) -> bool:
        return isinstance(other, ModelBlock) and other.tick == self.tick

    def __hash__(self) -> int:
        return self.tick

    @property
    def height(self) -> int:
        self.reads.reads_heights = True
        return self.number

    @property
    def parent(self) -> ModelBlock | None:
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
            raise NeedsDetail("arrivals")
        return self.reads.arrivals.get(self.tick)

    @property
    def timestamp(self) -> int:
        if not self.reads.detail.times:
            raise NeedsDetail("times")
        return self.tick * INTERVAL_S

    @property
    def hash(self) -> bytes:
        raise NeedsDetail("hash")
