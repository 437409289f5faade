"""Selection and validation of the fruits in snail blocks, by the rules of `fruits`."""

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
    choose,
    fruit_target,
    refusal,
)

# Waiting fruits, about a kilobyte each. Included ones stay until they expire, in case of a reorganisation. Beyond this
# limit the oldest are dropped.
WAITING_MAX = 8_192


@dataclass(frozen=True)
class FruitRules:
    """Fruit rules of one chain: `expected` fruits per block (0: none allowed); `by_work` weights seats by work."""

    expected: int
    freshness: int
    seal: SealCheck
    by_work: bool = False

    @property
    def block_seal(self) -> SealCheck:
        """Seal check for snail blocks."""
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
        behind = ancestors(parent, self.freshness, lookup)
        check_fruits(
            fruits, parent.number + 1, self.freshness, behind.get, self._included(behind, fruits_of), self.has_work
        )

    def pick(
        self,
        waiting: dict[bytes, Fruit],
        parent: Header,
        lookup: Lookup,
        fruits_of: Callable[[bytes], tuple[bytes, ...]],
    ) -> tuple[Fruit, ...]:
        """Return the fruits for a child of `parent`, and drop expired ones from `waiting`."""
        if not self.expected or not waiting:
            return ()
        behind = ancestors(parent, self.freshness, lookup)
        included, number = self._included(behind, fruits_of), parent.number + 1
        for name in [name for name, fruit in waiting.items() if self._is_gone(fruit, number, lookup)]:
            del waiting[name]
        return choose(waiting.values(), number, self.freshness, behind.get, included)

    def is_wanted(self, fruit: Fruit, head: Header, lookup: Lookup) -> bool:
        """Return whether to keep and relay a fruit: its work is valid and the next block could include it (HYB-43)."""
        pointer = lookup(fruit.pointer)
        if not self.expected or pointer is None or not self.has_work(fruit, pointer):
            return False
        return not refusal(fruit, max(head.number, pointer.number) + 1, self.freshness, lookup, ())

    def _is_gone(self, fruit: Fruit, number: int, lookup: Lookup) -> bool:
        """Return whether a fruit is too old for any future block on any branch."""
        pointer = lookup(fruit.pointer)
        return pointer is None or number - pointer.number > 2 * self.freshness

    def _included(
        self, behind: dict[bytes, Header], fruits_of: Callable[[bytes], tuple[bytes, ...]]
    ) -> frozenset[bytes]:
        return frozenset(name for block_hash in behind for name in fruits_of(block_hash))
