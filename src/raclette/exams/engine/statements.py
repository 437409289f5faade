"""Protocol-independent detection of equivocation: splits a signed message into a position and a statement.

For votes, `ballot` gives both. For other messages, the position consists of their numbers and hashes, except block
hashes; the rest is the statement. This is learned from runs without crashes. A message kind is not binding if honest
engines send several statements for one position.
"""

from collections.abc import Callable, Hashable, Iterator, Sequence
from dataclasses import fields, is_dataclass
from typing import Any, NamedTuple

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.contract import Engine
from raclette.engine.message import Message, author_of, carries_block, is_closed
from raclette.engine.vote_counting import CountsVotes
from raclette.primitives.signing import Claim

HASH_BYTES = 32


class SignedStatement(NamedTuple):
    """A `statement` that `author` signed for the position `place`."""

    kind: str
    author: bytes
    place: Hashable
    statement: bytes


class StatementReader:
    """Reader of messages as `SignedStatement`s. `names_block` tells whether a hash is that of a known block."""

    def __init__(self, engine: Engine, names_block: Callable[[bytes], bool]) -> None:
        self._engine = engine
        self._ballot = engine.ballot if isinstance(engine, CountsVotes) else None
        self._names_block = names_block
        self._free: set[str] = set()
        # (kind, field) of hashes that name a block.
        self._blocks: set[tuple[str, str]] = set()

    def learn(self, messages: Sequence[Message]) -> None:
        """Learn the block hash fields and the non-binding kinds from honest engines' messages."""
        for message in messages:
            self._blocks.update(
                (message.kind, name)
                for name, held in _position_fields(message)
                if isinstance(held, bytes) and self._names_block(held)
            )
        said: dict[tuple[bytes, Hashable], bytes] = {}
        for message in messages:
            word = self.read(message)
            if word is not None and said.setdefault((word.author, word.place), word.statement) != word.statement:
                self._free.add(word.kind)

    def read(self, message: Message) -> SignedStatement | None:
        """Return a message's position and statement, or None if it is not binding."""
        ballot = self._ballot(message) if self._ballot is not None else None
        if ballot is not None:
            return SignedStatement(message.kind, ballot.author, ballot.place, ballot.statement)
        # Where forks are allowed, a signed block is not binding.
        is_free = carries_block(message) and not self._engine.needs_certificate
        if is_free or is_closed(message) or message.kind in self._free:
            return None
        authors = {claim.author for claim in message.claims()}
        author = author_of(message) or (min(authors) if len(authors) == 1 else None)
        if author is None:
            return None
        # Many protocols name the round of a block in its extra data only.
        block = (message.header.number, message.header.extra_data) if carries_block(message) else ()
        where = [(name, held) for name, held in _position_fields(message) if (message.kind, name) not in self._blocks]
        return SignedStatement(message.kind, author, (message.kind, *block, *where), message.claims()[0].digest)


def _position_fields(value: Any) -> Iterator[tuple[str, Hashable]]:
    """Yield the name and value of each integer and hash field, recursively."""
    for name in _names_of(value):
        held = getattr(value, name)
        if isinstance(held, int) or (isinstance(held, bytes) and len(held) == HASH_BYTES):
            yield name, held
        elif not isinstance(held, Claim | Header | Block):
            yield from _position_fields(held)


def _names_of(value: Any) -> tuple[str, ...]:
    """Return the field names of a dataclass or named tuple."""
    if is_dataclass(value):
        return tuple(field.name for field in fields(value))
    names: tuple[str, ...] = getattr(value, "_fields", ())
    return names
