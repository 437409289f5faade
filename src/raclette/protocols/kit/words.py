"""Base classes for protocol messages, which are declared as classes with typed fields.

The author of a consensus protocol declares only the fields; the protocol kit derives encoding and signing from them:

    @message
    class Vote(Word):  # a *word* is a signed message; the signature covers its kind and its fields
        block_hash: Hash

    @message
    class Certified(Note):  # a *note* is unsigned
        proof: Quorum[Vote]  # one Vote, with the signatures of a quorum of replicas

Each signature is held as a `Claim` (author, digest, signature). The *host*, the node or simulator that runs the
protocol, verifies all `claims()` of a message before the protocol sees it.

Messages can nest, so four functions search them. Their argument `thing` is a message or any field value. For a
`Certified` with three signers, `quorums_in` yields the quorum, `claims_in` three claims, `words_in` three signed Votes,
and `carried_by` one unsigned Vote. Only `claims_in` also searches the fields of a quorum's word.

A parameter `kind` is a message class, whereas the attribute `kind` is its name, such as "vote".
"""

import re
from annotationlib import Format, get_annotations
from collections.abc import Callable, Hashable, Iterator
from dataclasses import dataclass, field, fields, replace
from functools import cache
from operator import attrgetter
from typing import Annotated, Any, ClassVar, Self, cast, dataclass_transform

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.primitives.errors import Misuse
from raclette.primitives.signing import Claim

# A block's hash or a node's id. The codec reads the annotation as the exact length in bytes.
Hash = Annotated[bytes, 32]
# The claim of a word that has not been signed yet, and of the word inside a `Quorum`.
UNSIGNED = Claim(b"", b"", b"")


@dataclass_transform(frozen_default=True, field_specifiers=(field,))
def message[T](kind: type[T]) -> type[T]:
    """Turn a class with typed fields into a message class. `NewView` gets the kind "new-view".

    Raises Misuse if a field name clashes with an inherited attribute.
    """
    if not issubclass(kind, Word | Note):
        raise Misuse(f"{kind.__name__}: a class with @message must inherit from Word, BlockWord or Note")
    for name, annotation in get_annotations(kind, format=Format.FORWARDREF).items():  # a field may name a later class
        # A subclass may declare only two inherited things again: `round: int`, and class variables such as `once`.
        redeclares_round = name == "round" and annotation in (int, "int")
        is_class_variable = "ClassVar" in str(annotation)  # an annotation may be an object or a string
        if hasattr(kind.__base__, name) and not redeclares_round and not is_class_variable:
            raise Misuse(f"{kind.__name__}.{name}: the name {name!r} is used by the base class; choose another")
    message_class: Any = dataclass(frozen=True, slots=True)(kind)
    if "kind" not in kind.__dict__:
        message_class.kind = re.sub(r"(?<=[a-z0-9])(?=[A-Z])", "-", kind.__name__).lower()
    return message_class  # type: ignore[no-any-return]


@dataclass(frozen=True, slots=True)
class Note:
    """Unsigned message that any node may relay. Only the quorums and words in it are authenticated."""

    kind: ClassVar[str] = "note"

    def claims(self) -> tuple[Claim, ...]:
        """Return the signatures of all contained quorums and words."""
        return tuple(claims_in(self))


@dataclass(frozen=True, slots=True)
class Word:
    """Message that one replica signs for a `round` (view, epoch, iteration).

    With `once`, an honest replica signs at most one per kind and round, in ascending rounds. Set `needs_quorum` if
    fewer than a quorum have no effect; `lab explore` then delivers them together, whatever `faults_and_quorum` says.
    """

    round: int
    claim: Claim = field(default=UNSIGNED, kw_only=True)
    kind: ClassVar[str] = "word"
    # Whether sending it counts as voting in health checks and metrics.
    counts_as_vote: ClassVar[bool] = True
    once: ClassVar[bool] = True
    needs_quorum: ClassVar[bool] = False

    @property
    def sender(self) -> bytes:
        """The author's node id."""
        return self.claim.author

    def claims(self) -> tuple[Claim, ...]:
        """Return the author's signature and those of all contained quorums and words."""
        return tuple(claims_in(self))


@dataclass(frozen=True, slots=True)
class BlockWord(Word):
    """Signed message that carries a block, such as a proposal. The body is transmitted separately."""

    header: Header
    # Neither signed nor encoded. After decoding, it is None until the host attaches it with `with_block`.
    block: Block | None = field(default=None, kw_only=True)

    def with_block(self, block: Block) -> Self:
        """Return a copy with the block body attached."""
        return replace(self, block=block)


@dataclass(frozen=True, slots=True)
class Quorum[WordT: Word]:
    """Quorum certificate: the unsigned `word` and the signatures of a quorum over it."""

    word: WordT
    votes: tuple[Claim, ...]


def quorums_in(thing: Any) -> Iterator[Quorum[Any]]:
    """Yield all quorums in a message, at any depth, but without searching a quorum's own word."""
    if isinstance(thing, Quorum):
        yield thing
    elif isinstance(thing, tuple):
        for item in thing:
            yield from quorums_in(item)
    elif isinstance(thing, Note | Word):
        for name in _nested_fields(cast(Hashable, type(thing))):
            yield from quorums_in(getattr(thing, name))


def claims_in(thing: Any) -> Iterator[Claim]:
    """Yield all signatures in a message, at any depth; a word's own comes first."""
    if isinstance(thing, Quorum):
        yield from thing.votes
        thing = thing.word  # its own claim is UNSIGNED, but its fields may hold signatures
    elif isinstance(thing, Word):
        yield thing.claim
    if isinstance(thing, tuple):
        for item in thing:
            yield from claims_in(item)
    elif isinstance(thing, Note | Word):
        for name in _nested_fields(cast(Hashable, type(thing))):
            yield from claims_in(getattr(thing, name))


def words_in(thing: Any) -> Iterator[Word]:
    """Yield all signed words in a message: itself, those in its fields, and one per signer of each quorum."""
    if isinstance(thing, Quorum):
        yield from (replace(thing.word, claim=claim) for claim in thing.votes)
    elif isinstance(thing, tuple):
        for item in thing:
            yield from words_in(item)
    elif isinstance(thing, Note | Word):
        if isinstance(thing, Word):
            yield thing
        for name in _nested_fields(cast(Hashable, type(thing))):
            yield from words_in(getattr(thing, name))


def carried_by(thing: Any) -> Iterator[Word]:
    """Yield the words in a message's fields, at any depth; for a quorum, its unsigned word.

    Unlike `words_in`, this leaves out the message itself, and yields a quorum's word once rather than for each signer.
    """
    values = inner_values(thing) if isinstance(thing, Note | Word) else thing
    if not isinstance(values, tuple):
        return
    for item in values:
        if isinstance(item, Quorum):
            yield item.word
        elif isinstance(item, Word):
            yield item
        yield from carried_by(item)


def inner_values(message: Note | Word) -> tuple[Any, ...]:
    """Return the values of the fields that may contain a signature."""
    return tuple(getattr(message, name) for name in _nested_fields(cast(Hashable, type(message))))


@cache
def _nested_fields(kind: Any) -> tuple[str, ...]:
    """Return the names of a message class's fields that may contain a signature.

    Cached, since it runs for every message; callers cast the class to `Hashable` only for the type checker.
    """
    # Skipping these only saves time: searching any other value without signatures yields nothing.
    unsigned_types = {int, bool, bytes, Hash, Header}
    types = {declared.name: declared.type for declared in fields(kind)}
    return tuple(name for name in encoded_field_names(kind) if types[name] not in unsigned_types)


def have_equal_fields(first: Word, second: Word) -> bool:
    """Return whether two words have the same class and equal encoded fields, whoever signed them."""
    read_fields = _field_reader(cast(Hashable, type(first)))
    return type(first) is type(second) and read_fields(first) == read_fields(second)


@cache
def _field_reader(kind: Any) -> Callable[[Word], object]:
    return attrgetter(*encoded_field_names(kind))


def encoded_field_names(kind: type) -> list[str]:
    """Return the names of a message's encoded fields, in order. Signature and block body are sent separately."""
    excluded = {"claim"} if issubclass(kind, Word) else set()
    if issubclass(kind, BlockWord):
        excluded.add("block")
    return [declared.name for declared in fields(kind) if declared.name not in excluded]


# The interface for protocol authors. The other functions serve the kit itself.
__all__ = ["UNSIGNED", "BlockWord", "Hash", "Note", "Quorum", "Word", "message"]
