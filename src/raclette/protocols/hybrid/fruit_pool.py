"""Selection and validation of the fruits in snail blocks, by the rules of fruits.py.

Snail blocks form the hybrid protocol's proof-of-work chain. A *fruit* is an easier proof of work that competes for a
committee seat. It names an earlier block, its *pointer*, and may be included once, within `freshness` blocks after it.
One fruit in `expected` wins a *lottery*, a separate hash of its nonce, and is then also a block.

With `freshness` 3, a fruit that points to block 10 is *fresh* for blocks 11 to 13. From 14 on it cannot be included,
but only at 17 has it *expired*, and leaves the miner's pool.

`lookup` returns a header by hash, and `fruits_of` the fruit hashes in a block. HYB-n are rules of spec/hybrid.md.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass

from raclette.chain.header import Header
from raclette.engine.contract import Lookup, SealCheck
from raclette.primitives.errors import InvalidBlock
from raclette.protocols.hybrid.fruits import (
    Fruit,
    FruitSeal,
    ancestors,
    check_fruits,
    choose_fruits,
    fruit_target,
    rejection_reason,
)

# Most fruits in a miner's pool (held in snail.py), about a kilobyte each; beyond this the oldest are dropped. Included
# fruits stay until they expire, in case of a reorganisation.
WAITING_MAX = 8_192


@dataclass(frozen=True)
class FruitRules:
    """Fruit rules of one chain: `expected` fruits per block on average (0: none allowed).

    `seal` checks a header's proof of work against a target, the largest valid hash. `by_work` is read only by
    snail_chain.py: whether the draw of seats weights fruits by their work, or all alike.
    """

    expected: int
    freshness: int
    seal: SealCheck
    by_work: bool = False

    @property
    def block_seal(self) -> SealCheck:
        """Proof-of-work check for snail blocks: `seal`, and with fruits also the lottery that makes a fruit a block."""
        return FruitSeal(self.seal, self.expected) if self.expected else self.seal

    def target(self, target: int) -> int:
        """Return the mining target for a block target: the easier fruit target if fruits are on."""
        return fruit_target(target, self.expected) if self.expected else target

    def has_work(self, fruit: Fruit, pointer: Header) -> bool:
        """Return whether the fruit meets the difficulty of its pointer block (HYB-41)."""
        return fruit.has_work(self.expected, pointer.difficulty, self.seal)

    def check(
        self,
        fruits: Sequence[Fruit],
        parent: Header,
        lookup: Lookup,
        fruits_of: Callable[[bytes], tuple[bytes, ...]],
    ) -> None:
        """Check that a child of `parent` may include these fruits (HYB-42). Raises InvalidBlock."""
        if not fruits:
            return
        if not self.expected:
            raise InvalidBlock("fruits-off", "this chain has none")
        # The blocks that a fruit may point to, by hash.
        window = ancestors(parent, self.freshness, lookup)
        check_fruits(
            fruits, parent.number + 1, self.freshness, window.get, self._included(window, fruits_of), self.has_work
        )

    def pick(
        self,
        waiting: dict[bytes, Fruit],
        parent: Header,
        lookup: Lookup,
        fruits_of: Callable[[bytes], tuple[bytes, ...]],
    ) -> tuple[Fruit, ...]:
        """Return the fruits for a child of `parent`, and drop expired ones from `waiting`, the pool by fruit hash."""
        if not self.expected or not waiting:
            return ()
        window = ancestors(parent, self.freshness, lookup)
        included, number = self._included(window, fruits_of), parent.number + 1
        for key in [key for key, fruit in waiting.items() if self._is_expired(fruit, number, lookup)]:
            del waiting[key]
        # No work is checked here: every pooled fruit has passed `is_wanted`.
        return choose_fruits(waiting.values(), number, self.freshness, window.get, included)

    def is_wanted(self, fruit: Fruit, head: Header, lookup: Lookup) -> bool:
        """Return whether to keep and relay a fruit: its work is valid and it is fresh for the next block (HYB-43)."""
        pointer = lookup(fruit.pointer)
        if not self.expected or pointer is None or not self.has_work(fruit, pointer):
            return False
        # An empty reason means acceptance. If `lookup` finds a pointer above `head`, the fruit is judged for the
        # pointer's child. Accepting an already included fruit is safe, since `pick` leaves it out.
        return not rejection_reason(fruit, max(head.number, pointer.number) + 1, self.freshness, lookup, included=())

    def _is_expired(self, fruit: Fruit, number: int, lookup: Lookup) -> bool:
        """Return whether the pointer is unknown, or more than twice `freshness` blocks below height `number`.

        The factor of two keeps fruits that a reorganisation could make includable again.
        """
        pointer = lookup(fruit.pointer)
        return pointer is None or number - pointer.number > 2 * self.freshness

    def _included(
        self, window: dict[bytes, Header], fruits_of: Callable[[bytes], tuple[bytes, ...]]
    ) -> frozenset[bytes]:
        """Return the hashes of the fruits in `window`. Older blocks cannot hold a fruit that is still fresh."""
        return frozenset(fruit_hash for block_hash in window for fruit_hash in fruits_of(block_hash))
