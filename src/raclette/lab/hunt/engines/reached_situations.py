"""Situations in which protocols go wrong, told from what honest replicas say: the same for every protocol.

What a replica knows shows in what it says next: who says COMMIT holds a certificate. So "two blocks locked at one
height" is a COMMIT for each from honest replicas, and "a certificate that one replica alone holds" a COMMIT that nobody
else has said when somebody says one in a later round.
"""

from collections.abc import Iterable
from typing import NamedTuple

from raclette.engine.message import Message
from raclette.lab.hunt.engines.steps import height_of
from raclette.lab.hunt.engines.targeted_isolation import block_of
from raclette.lab.hunt.engines.world import Checker, Replica

TWO_BLOCKS = "for two blocks at one height"
TWO_AT_ONCE = "for two blocks in one round"
ALONE = "by one replica alone, and others go on in a later round"
ALONE_OTHER = "by one replica alone, and others go on with another block"
CHANGED = "for another block than before, by the same replica"
AGAIN = "once more, after a restart"
CHANGED_AGAIN = "for another block than before, after a restart"
PATTERNS = (TWO_BLOCKS, TWO_AT_ONCE, ALONE, ALONE_OTHER, CHANGED, AGAIN, CHANGED_AGAIN)
# What protocols call a round.
_ROUNDS = ("round", "view", "iteration")


def sights_of(kinds: Iterable[str]) -> list[str]:
    """What may come about with messages of these kinds, as `Sights.seen` names it."""
    return [f"{kind}: {pattern}" for kind in kinds for pattern in PATTERNS]


class _Word(NamedTuple):
    round: int
    block_hash: bytes


class Sights(Checker):
    """`seen` names what came about, as "commit: for two blocks at one height"."""

    def __init__(self) -> None:
        self.seen: set[str] = set()
        # (kind, height) -> what was said -> by whom, and in which of its lives.
        self._said: dict[tuple[str, int], dict[_Word, dict[int, int]]] = {}

    def said(self, replica: Replica, message: Message) -> None:
        block_hash = block_of(message)
        if not block_hash:
            return
        height = height_of(message)
        if height is None:
            header = replica.chain.header(block_hash)
            height = header.number if header is not None else -1
        word = _Word(next((getattr(message, name) for name in _ROUNDS if hasattr(message, name)), 0), block_hash)
        known = self._said.setdefault((message.kind, height), {})
        speakers = known.get(word, {})
        if speakers.get(replica.number) == replica.boots:
            return
        self.seen.update(f"{message.kind}: {pattern}" for pattern in _patterns(replica, word, known))
        known[word] = speakers | {replica.number: replica.boots}


def _patterns(replica: Replica, word: _Word, known: dict[_Word, dict[int, int]]) -> Iterable[str]:
    """What a new word makes of those that were said at its height before."""
    number, boots = replica.number, replica.boots
    for other, speakers in known.items():
        if other == word:
            if number in speakers:
                yield AGAIN
            continue
        is_other = other.block_hash != word.block_hash
        if is_other:
            yield TWO_BLOCKS if other.round != word.round else TWO_AT_ONCE
            if number in speakers:
                yield CHANGED if speakers[number] == boots else CHANGED_AGAIN
        if other.round < word.round and len(speakers) == 1 and number not in speakers:
            yield ALONE_OTHER if is_other else ALONE
