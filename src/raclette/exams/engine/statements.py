"""Protocol-independent detection of equivocation, for the conformance tests of crash recovery.

A signed message is split into a *position*, such as phase, view and height, and the *statement* that its author makes
there. Two statements of one author for one position are equivocation. If the engine describes its votes by a method
`ballot`, that gives both. For other messages, the position consists of their numbers and hashes, except block hashes,
and the statement is the signed digest.

From runs without crashes, the reader learns which fields hold block hashes, and which kinds of messages are not
*binding*. A kind is not binding if honest engines send several statements of that kind for one position.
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
        self._is_block_hash = names_block
        self._non_binding_kinds: set[str] = set()
        # (kind, field) of hashes that name a block.
        self._block_hash_fields: set[tuple[str, str]] = set()

    def learn(self, messages: Sequence[Message]) -> None:
        """Learn the block hash fields and the non-binding kinds from honest engines' messages."""
        for message in messages:
            self._block_hash_fields.update(
                (message.kind, name)
                for name, value in _position_fields(message)
                if isinstance(value, bytes) and self._is_block_hash(value)
            )
        statements: dict[tuple[bytes, Hashable], bytes] = {}
        for message in messages:
            signed = self.read(message)
            if (
                signed is not None
                and statements.setdefault((signed.author, signed.place), signed.statement) != signed.statement
            ):
                self._non_binding_kinds.add(signed.kind)

    def read(self, message: Message) -> SignedStatement | None:
        """Return a message's position and statement, or None if it is not binding."""
        ballot = self._ballot(message) if self._ballot is not None else None
        if ballot is not None:
            return SignedStatement(message.kind, ballot.author, ballot.place, ballot.statement)
        # An engine that needs no certificates allows forks, so a signed block does not bind it.
        may_fork = carries_block(message) and not self._engine.needs_certificate
        # A closed message is an undecoded envelope for a nested engine that is not running.
        if may_fork or is_closed(message) or message.kind in self._non_binding_kinds:
            return None
        # A claim is a signature with its author and digest. The first is that of the message's author.
        authors = {claim.author for claim in message.claims()}
        author = author_of(message) or (min(authors) if len(authors) == 1 else None)
        if author is None:
            return None
        # Many protocols name the round of a block in its extra data only.
        block = (message.header.number, message.header.extra_data) if carries_block(message) else ()
        position = [
            (name, value)
            for name, value in _position_fields(message)
            if (message.kind, name) not in self._block_hash_fields
        ]
        return SignedStatement(message.kind, author, (message.kind, *block, *position), message.claims()[0].digest)


def _position_fields(value: Any) -> Iterator[tuple[str, Hashable]]:
    """Yield the name and value of each integer and hash field, recursively."""
    for name in _field_names(value):
        member = getattr(value, name)
        if isinstance(member, int) or (isinstance(member, bytes) and len(member) == HASH_BYTES):
            yield name, member
        elif not isinstance(member, Claim | Header | Block):
            yield from _position_fields(member)


def _field_names(value: Any) -> tuple[str, ...]:
    """Return the field names of a dataclass or named tuple."""
    if is_dataclass(value):
        return tuple(field.name for field in fields(value))
    names: tuple[str, ...] = getattr(value, "_fields", ())
    return names
