"""The read-only view of blocks that a mining rule gets.

A *rule* (`rule.Rule`) is a user's variant of Bitcoin's fork choice, rewards or difficulty. A *stale* block is a mined
block outside the chain; a later block may *reference* it, as Ethereum did with uncles. On a node, `chain_blocks`
implements `Block`. The *solvers*, which search for the best attack on a rule, use `PlainBlock` and `Race`.

On a node, `Block` has these edge cases:

- One block may have several objects, hence `==` and not `is`.
- `parent` also becomes None after at most `chain_blocks.LOOKBACK` steps back, so None does not imply height 0.
- A referenced block's own `references` are empty.
- `timestamp` is the same on all nodes, but `arrival` is not. Reading it where nodes must agree raises Misuse, as does
  reading the new block's `hash` in `Rule.rewards`.
- A chain block without a recorded arrival, as after a restart, counts as the first of its height, received at its
  timestamp.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import NamedTuple, Protocol


class Arrival(NamedTuple):
    """When one node received a block. Nodes differ in this, so only fork choice and `Rule.references` may read it.

    Attributes:
        time_ms: the node's clock at that moment.
        head_height: the height of the node's head just before.
        delay_ms: the time since the node received the first block of this height; 0 for that block.
    """

    time_ms: int
    head_height: int
    delay_ms: int


class Block(Protocol):
    """A block as a rule sees it. Compare blocks with `==`."""

    @property
    def height(self) -> int:
        """The number of blocks before this one."""

    @property
    def parent(self) -> Block | None:
        """The block before; None for genesis, and for a referenced block whose parent is stale too."""

    @property
    def work(self) -> int:
        """The difficulty: the expected number of hashes."""

    @property
    def miner(self) -> bytes:
        """The account that receives this block's rewards."""

    @property
    def timestamp(self) -> int:
        """The time that the miner states, in seconds."""

    @property
    def hash(self) -> bytes:
        """32 bytes that identify the block. A block has none yet while its own references and rewards are decided."""

    @property
    def references(self) -> Sequence[Block]:
        """The stale blocks that this block references."""

    @property
    def arrival(self) -> Arrival | None:
        """When this node received the block; None if it knows the block only from a reference."""


# The blocks of one side of a fork, oldest first; never empty where a rule compares two.
Branch = Sequence[Block]


@dataclass(frozen=True, slots=True, eq=False)
class PlainBlock:
    """A `Block` without a chain, for tests of a rule and for solvers. Equal only to itself."""

    height: int = 0
    parent: Block | None = None
    miner: bytes = b""
    references: Sequence[Block] = ()
    arrival: Arrival | None = None
    work: int = 1
    timestamp: int = 0
    hash: bytes = bytes(32)  # blocks may share this default, since equality ignores it

    def __repr__(self) -> str:
        return f"<block {self.height}>"


class Race(NamedTuple):
    """A race between an attacker and the honest miners, with the arrivals that honest miners recorded.

    Attributes:
        base: the last block that both branches share.
        attacker: the attacker's blocks above it; those still withheld have no `arrival`.
        honest: the honest miners' blocks above it.
        stale: published blocks on neither branch that a later block may still reference.
    """

    base: Block
    attacker: Branch
    honest: Branch
    stale: Sequence[Block] = ()
