"""The *liar*: a simulated Byzantine replica that hears everything, signs what others sign, and forges messages.

A *schedule*, the script of an attack, gives each forged message as JSON (`Say`), with names such as "block 2" for what
the liar has heard (see `knowledge`). This module turns that form into a message, with the liar's key and the signatures
that it has heard. The liar's consensus engine only signs and encodes.

A `Word` is a signed message, a `Note` an unsigned one, and a `BlockWord` a proposal. `told(kind)` lists a message
class's fields. A schedule counts rounds from 1; the protocol's rounds are `rounds_before` higher.
"""

from collections.abc import Mapping
from enum import IntEnum
from types import NoneType
from typing import Annotated, Any, TypeVar, get_args, get_origin

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.contract import Draft
from raclette.lab.hunt.forks.knowledge import CHILD_OF, NO_BLOCK, Knowledge
from raclette.lab.hunt.forks.schedule import Say
from raclette.primitives.errors import Misuse
from raclette.protocols.kit import BlockWord, Hash, Note, Quorum, Word
from raclette.protocols.kit.field_encodings import field_types
from raclette.protocols.kit.finalisation import extra_data
from raclette.protocols.kit.words import told
from raclette.sim.harness.world import Replica

T = TypeVar("T")


class CannotSay(Exception):
    """A message names something that the liar has not heard, or a value that does not fit its field."""


class Liar:
    """Maker of the messages of `replica`. `kinds` has the message classes by name, `built` its own blocks' hashes."""

    def __init__(self, replica: Replica) -> None:
        self.replica, self.knowledge = replica, Knowledge(replica)
        self.kinds: dict[str, type[Word | Note]] = {cls.kind: cls for cls in replica.engine.messages}
        self.built: set[bytes] = set()

    def echo(self, word: Word) -> Word:
        """Return an honest replica's word with the liar's signature."""
        echo = self._sign(word)
        self.knowledge.count(echo)
        return echo

    def say(self, step: Say) -> Word | Note:
        """Return the message of this step. Raises CannotSay."""
        try:
            message: Word | Note = self._build(self.kinds[step.phase], step.fields, step.round)
            self.replica.engine.encode(message)  # refuses a tuple that is too long
        except Misuse as error:
            raise CannotSay(str(error)) from None
        if isinstance(message, BlockWord):
            self.knowledge.add_block(message)
        return message

    def _sign(self, word: Word) -> Word:
        engine = self.replica.engine
        signed: Word = engine.codec.sign(word, engine.signer)
        return signed

    def _build(self, kind: type, fields: Mapping[str, Any], round: int) -> Any:
        """Return a note, or a signed word. Without the field `round`, a word is of the step's `round`."""
        fields = {"round": f"round {round}", **fields} if issubclass(kind, Word) else dict(fields)
        if set(fields) != set(told(kind)):
            raise CannotSay(f"{kind.__name__} has the fields {', '.join(told(kind))}, not {', '.join(fields)}")
        block_name = fields.pop("header") if issubclass(kind, BlockWord) else None
        values = {name: self._value(field_types(kind)[name], value, round) for name, value in fields.items()}
        if issubclass(kind, BlockWord):
            block = self._block(str(block_name), values["round"])
            values |= {"header": block.header, "block": block}
        return self._sign(kind(**values)) if issubclass(kind, Word) else kind(**values)

    def _block(self, name: str, round: int) -> Block:
        """Return a known block, or build a new child of one."""
        chain, header = self.replica.chain, _look_up(self.knowledge.blocks, name.removeprefix(CHILD_OF))
        if not name.startswith(CHILD_OF):
            return chain.block(header.hash) or Block(header, ())
        # A new beneficiary each time gives each block another hash, even on the same parent.
        beneficiary = len(self.built).to_bytes(20)
        draft = Draft(header.timestamp, beneficiary, extra_data=extra_data(self.replica.node_id, round))
        block = chain.build(header, draft)
        self.built.add(block.hash)
        return block

    def _value(self, kind: Any, written: Any, round: int) -> Any:
        """Convert `written`, a value in the schedule's JSON form, to the field type `kind`. Raises CannotSay."""
        origin, arguments, known = get_origin(kind), get_args(kind), self.knowledge
        if kind == Hash:
            hashes = {NO_BLOCK: bytes(32)} | {name: header.hash for name, header in known.blocks.items()}
            return _look_up(hashes, written)
        if origin is Quorum:
            return _look_up(known.quorums_of(arguments[0]), written)
        if origin is Annotated:
            return self._value(arguments[0], written, round)
        if origin is tuple:
            if not isinstance(written, list):
                raise CannotSay(f"{written!r} is not a list")
            return tuple(self._value(arguments[0], item, round) for item in written)
        if origin is not None:  # an optional value
            return None if written is None else self._value(present_type(kind), written, round)
        if issubclass(kind, Note | Word) and isinstance(written, Mapping):
            return self._build(kind, written, round)
        if issubclass(kind, Word):
            return _look_up(known.words_of(kind), written)
        return _look_up(known.blocks, written) if kind is Header else self._plain(kind, written)

    def _plain(self, kind: type, written: Any) -> Any:
        """Convert a number, Boolean, enum value, hex string or round such as "round 3". Raises CannotSay."""
        try:
            if kind is int and isinstance(written, str) and written.startswith("round "):
                written = self.knowledge.rounds_before + int(written.removeprefix("round "))
            if kind is bytes and isinstance(written, str):
                return bytes.fromhex(written.removeprefix("0x"))
            if issubclass(kind, IntEnum) or (type(written) is kind and written in range(1 << 64)):
                return kind(written)
        except ValueError:
            pass
        raise CannotSay(f"{written!r} is not a value of the type {kind.__name__}")


def present_type(optional: Any) -> Any:
    """Return X for the type `X | None`."""
    return next(member for member in get_args(optional) if member is not NoneType)


def _look_up(things: Mapping[str, T], name: Any) -> T:
    if not isinstance(name, str) or name not in things:
        known = ", ".join(map(repr, things)) or "nothing of this type"
        raise CannotSay(f"the liar has not heard {name!r}; it knows {known}")
    return things[name]
