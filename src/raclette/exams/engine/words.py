"""What an engine must not say twice differently, whatever its protocol: where each signed word belongs, and what it
says there. `ballot` tells it of votes. Of other words of one author, the numbers and hashes in them tell where they
belong, but for hashes that name a block of the chain: these, and the rest, are what they say.

Both are learned from undisturbed worlds. A kind of which honest engines say several things at one place binds nobody.
"""

from collections.abc import Callable, Hashable, Iterator, Sequence
from dataclasses import fields, is_dataclass
from typing import Any, NamedTuple

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.ballot import CountsVotes
from raclette.engine.contract import Engine
from raclette.engine.message import Message, author_of, carries_block, is_closed
from raclette.primitives.signing import Claim

HASH_BYTES = 32


class Word(NamedTuple):
    """`author` says `statement` at `place`."""

    kind: str
    author: bytes
    place: Hashable
    statement: bytes


class Words:
    """Reads messages as words. `names_block`: is this the hash of a block of the chain?"""

    def __init__(self, engine: Engine, names_block: Callable[[bytes], bool]) -> None:
        self._engine = engine
        self._names_block = names_block
        self._free: set[str] = set()
        # (kind, field) of hashes that name a block.
        self._blocks: set[tuple[str, str]] = set()

    def learn(self, messages: Sequence[Message]) -> None:
        """What honest engines said where nothing went wrong."""
        for message in messages:
            self._blocks.update(
                (message.kind, name)
                for name, held in _whereabouts(message)
                if isinstance(held, bytes) and self._names_block(held)
            )
        said: dict[tuple[bytes, Hashable], bytes] = {}
        for message in messages:
            word = self.read(message)
            if word is not None and said.setdefault((word.author, word.place), word.statement) != word.statement:
                self._free.add(word.kind)

    def read(self, message: Message) -> Word | None:
        """None if it binds nobody."""
        if isinstance(self._engine, CountsVotes):
            ballot = self._engine.ballot(message)
            if ballot is not None:
                return Word(message.kind, ballot.author, ballot.place, ballot.statement)
        # Where anybody may put a block beside another, a signed one is no promise.
        is_free = carries_block(message) and not self._engine.needs_certificate
        if is_free or is_closed(message) or message.kind in self._free:
            return None
        authors = {claim.author for claim in message.claims()}
        author = author_of(message) or (min(authors) if len(authors) == 1 else None)
        if author is None:
            return None
        # Many protocols name the round of a block in its extra data only.
        block = (message.header.number, message.header.extra_data) if carries_block(message) else ()
        where = [(name, held) for name, held in _whereabouts(message) if (message.kind, name) not in self._blocks]
        return Word(message.kind, author, (message.kind, *block, *where), message.claims()[0].digest)


def _whereabouts(value: Any) -> Iterator[tuple[str, Hashable]]:
    """Names and values of numbers and hashes, those of what it holds too."""
    for name in _names_of(value):
        held = getattr(value, name)
        if isinstance(held, int) or (isinstance(held, bytes) and len(held) == HASH_BYTES):
            yield name, held
        elif not isinstance(held, Claim | Header | Block):
            yield from _whereabouts(held)


def _names_of(value: Any) -> tuple[str, ...]:
    """Of the fields of a dataclass or a named tuple."""
    if is_dataclass(value):
        return tuple(field.name for field in fields(value))
    names: tuple[str, ...] = getattr(value, "_fields", ())
    return names
