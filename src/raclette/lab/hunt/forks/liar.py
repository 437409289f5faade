"""The *liar*: a simulated Byzantine replica that hears everything, signs what others sign, and forges messages.

A *schedule*, the script of an attack, gives each forged message as JSON (`Say`), with names such as "block 2" for what
the liar has heard (see `knowledge`). This module turns that form into a message, with the liar's key and the signatures
that it has heard. The liar's consensus engine only signs and encodes.

A `Word` is a signed message, a `Note` an unsigned one, and a `BlockWord` a proposal. A schedule counts rounds from 1;
the protocol's rounds are `rounds_before` higher.
"""

from collections.abc import Mapping
from enum import IntEnum
from types import NoneType
from typing import Annotated, Any, get_args, get_origin

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.contract import Draft
from raclette.lab.hunt.forks.knowledge import CHILD_OF, NO_BLOCK, Knowledge
from raclette.lab.hunt.forks.schedule import Say
from raclette.primitives.errors import Misuse
from raclette.protocols.kit import BlockWord, Hash, Note, Quorum, Word
from raclette.protocols.kit.field_encodings import field_types
from raclette.protocols.kit.finalisation import extra_data
from raclette.protocols.kit.words import encoded_field_names
from raclette.sim.harness.world import Replica


class CannotForge(Exception):
    """A message names something that the liar has not heard, or a value that does not fit its field."""


class Liar:
    """Maker of the messages that the Byzantine `replica` sends."""

    def __init__(self, replica: Replica) -> None:
        self.replica, self.knowledge = replica, Knowledge(replica)
        self.message_classes: dict[str, type[Word | Note]] = {cls.kind: cls for cls in replica.engine.messages}
        self.own_block_hashes: set[bytes] = set()

    def echo(self, word: Word) -> Word:
        """Return an honest replica's word with the liar's signature."""
        echo = self._sign(word)
        self.knowledge.count_signature(echo)  # the liar's signature may complete a quorum
        return echo

    def forge(self, step: Say) -> Word | Note:
        """Return the message of this step, whose `phase` names the message's kind. Raises CannotForge."""
        try:
            message: Word | Note = self._build(self.message_classes[step.phase], step.fields, step.round)
            self.replica.engine.encode(message)  # refuses a tuple that is too long
        except Misuse as error:
            raise CannotForge(str(error)) from None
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
        if set(fields) != set(encoded_field_names(kind)):
            raise CannotForge(
                f"{kind.__name__} has the fields {', '.join(encoded_field_names(kind))}, not {', '.join(fields)}"
            )
        block_name = fields.pop("header") if issubclass(kind, BlockWord) else None
        values = {name: self._decode_field(field_types(kind)[name], value, round) for name, value in fields.items()}
        if issubclass(kind, BlockWord):
            block = self._find_or_build_block(str(block_name), values["round"])
            values |= {"header": block.header, "block": block}
        return self._sign(kind(**values)) if issubclass(kind, Word) else kind(**values)

    def _find_or_build_block(self, name: str, round: int) -> Block:
        """Return the known block `name`. If the name has the prefix `CHILD_OF`, build a new child of that block."""
        chain, header = self.replica.chain, _look_up(self.knowledge.blocks, name.removeprefix(CHILD_OF))
        if not name.startswith(CHILD_OF):
            return chain.block(header.hash) or Block(header, ())  # no body if the liar knows only the header
        # A new beneficiary each time gives each block another hash, even on the same parent.
        beneficiary = len(self.own_block_hashes).to_bytes(20)
        draft = Draft(header.timestamp, beneficiary, extra_data=extra_data(self.replica.node_id, round))
        block = chain.build(header, draft)
        self.own_block_hashes.add(block.hash)
        return block

    def _decode_field(self, kind: Any, json_value: Any, round: int) -> Any:
        """Convert a value in the schedule's JSON form to the field type `kind`. Raises CannotForge."""
        origin, arguments, knowledge = get_origin(kind), get_args(kind), self.knowledge
        if kind == Hash:
            hashes = {NO_BLOCK: bytes(32)} | {name: header.hash for name, header in knowledge.blocks.items()}
            return _look_up(hashes, json_value)
        if origin is Quorum:
            return _look_up(knowledge.quorums_of(arguments[0]), json_value)
        if origin is Annotated:
            return self._decode_field(arguments[0], json_value, round)
        if origin is tuple:
            if not isinstance(json_value, list):
                raise CannotForge(f"{json_value!r} is not a list")
            return tuple(self._decode_field(arguments[0], item, round) for item in json_value)
        if origin is not None:  # an optional value
            return None if json_value is None else self._decode_field(present_type(kind), json_value, round)
        if issubclass(kind, Note | Word) and isinstance(json_value, Mapping):
            return self._build(kind, json_value, round)
        if issubclass(kind, Word):
            return _look_up(knowledge.words_of(kind), json_value)
        return _look_up(knowledge.blocks, json_value) if kind is Header else self._decode_scalar(kind, json_value)

    def _decode_scalar(self, kind: type, json_value: Any) -> Any:
        """Convert a number, Boolean, enum value, hex string or round such as "round 3". Raises CannotForge."""
        try:
            if kind is int and isinstance(json_value, str) and json_value.startswith("round "):
                json_value = self.knowledge.rounds_before + int(json_value.removeprefix("round "))
            if kind is bytes and isinstance(json_value, str):
                return bytes.fromhex(json_value.removeprefix("0x"))
            if issubclass(kind, IntEnum) or (type(json_value) is kind and json_value in range(1 << 64)):
                return kind(json_value)
        except ValueError:
            pass
        raise CannotForge(f"{json_value!r} is not a value of the type {kind.__name__}")


def present_type(optional: Any) -> Any:
    """Return X for the type `X | None`."""
    return next(member for member in get_args(optional) if member is not NoneType)


def _look_up[T](by_name: Mapping[str, T], name: Any) -> T:
    if not isinstance(name, str) or name not in by_name:
        known_names = ", ".join(map(repr, by_name)) or "nothing of this type"
        raise CannotForge(f"the liar has not heard {name!r}; it knows {known_names}")
    return by_name[name]
