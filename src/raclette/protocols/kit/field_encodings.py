"""Message encodings derived from field types, so that a protocol needs no codec of its own.

Fields may be `int` (64 bits), `bool`, `bytes`, `Hash`, an `IntEnum`, a `Header`, a `Quorum` of words, a signed word
without a block, a note, a tuple of any of these, or one of them or None. Each value has one encoding and a known
maximum size. A tuple of words has at most as many as there are replicas, since each may hold a quorum.

`Annotated[bytes, n]` has exactly n bytes, and `Annotated[tuple[X, ...], n]` at most n items.

A *word* is a signed message, a *note* an unsigned one, and a `Quorum` one word with a quorum's signatures. The signers
are the *replicas* of a fixed committee, and are encoded by their numbers in it.

A `Form` converts the values of one type (a `kind`) to and from RLP items, which are bytes or nested lists of them; the
caller serialises those. `Forms.of` builds a type's form from those of its parts. For a word `Vote(round, block_hash)`:

    fields(Vote)        [round, block_hash]
    signed(Vote)        [[round, block_hash], replica number, signature]
    of(Quorum[Vote])    [[round, block_hash], bit field of signers, concatenated signatures]
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from enum import IntEnum
from functools import cache, partial
from types import NoneType, UnionType
from typing import Annotated, Any, NamedTuple, Union, get_args, get_origin, get_type_hints

from raclette.chain.header import Header
from raclette.primitives import rlp
from raclette.primitives.errors import DecodeError, Misuse
from raclette.primitives.rlp import Encodable, Item, as_bytes, as_list, bytes_to_int, int_to_bytes
from raclette.primitives.signing import SIGNATURE_BYTES, Claim
from raclette.protocols.committee import Committee, decode_sender, decode_votes, encode_votes
from raclette.protocols.kit.words import BlockWord, Hash, Note, Quorum, Word, encoded_field_names
from raclette.protocols.wire import expect, u64

# Limits of `bytes` and tuples that declare none. A tuple has room for one item per replica of the largest committee.
BYTES_MAX = 1_024
ITEMS_MAX = 128
# A header with this package's 40 bytes of extra data takes about 630 bytes. The rest is room for large integers.
# It only enters the size limits of messages; a header is not checked against it on its own.
HEADER_BYTES_MAX = 1_024
# The longest RLP prefix of an item below 4 GiB: one byte for the type, and four for the length.
PREFIX_BYTES = 5
# Replica number, signature and their RLP prefixes.
AUTHOR_BYTES = SIGNATURE_BYTES + 10


# Descriptions of types for error messages.
_DESCRIPTIONS: Mapping[Any, str] = {int: "an int from 0 to 2**64 - 1", Hash: "a Hash: 32 bytes"}


class Form(NamedTuple):
    """The codec of one type: encoder, decoder (raises DecodeError), maximum bytes, and depth of nested RLP lists."""

    write: Callable[[Any], Encodable]
    read: Callable[[Item], Any]
    size_max: int
    depth: int = 0


class Forms:
    """Cache of the forms of a protocol's types, for one committee. Limits apply to encoding and decoding.

    `digest` returns what a word's signature covers. `items_max` limits tuples that declare no limit.
    """

    def __init__(self, committee: Committee, digest: Callable[[Word], bytes], items_max: int = ITEMS_MAX) -> None:
        self._items_max = items_max
        self._committee = committee
        self._digest = digest
        self._message_forms: dict[type, Form] = {}  # the cache of `fields`, in which a word has no signature
        # The message classes whose forms are being built, to detect one that contains itself.
        self._enclosing: list[type] = []
        # The cache of `of`, which starts with the basic types. `u64` decodes an unsigned 64-bit integer.
        self._type_forms: dict[Any, Form] = {
            int: Form(_encode_u64, u64, size_max=8 + PREFIX_BYTES),
            bool: Form(lambda value: int_to_bytes(int(value)), _decode_bool, size_max=1),
            bytes: Form(_encode_bytes, _decode_bytes, BYTES_MAX + PREFIX_BYTES),
            Header: Form(_encode_header, _decode_header, HEADER_BYTES_MAX + PREFIX_BYTES),
        }

    def of(self, kind: Any) -> Form:
        """Return the form of a type. Raises Misuse if it is not a supported field type."""
        form = self._type_forms.get(kind)
        if form is None:
            form = self._type_forms[kind] = self._make(kind)
        return form

    def _make(self, kind: Any) -> Form:
        origin, type_args = get_origin(kind), get_args(kind)
        if origin is Annotated and type_args[0] is bytes:  # Annotated[bytes, size], which includes `Hash`
            size = type_args[1]
            return Form(partial(_encode_fixed_bytes, size), lambda item: as_bytes(item, size), size + PREFIX_BYTES)
        if origin is Annotated and get_origin(type_args[0]) is tuple:  # Annotated[tuple[X, ...], maximum items]
            item_type = get_args(type_args[0])[0]
            return _tuple_form(self.of(item_type), items_max=type_args[1])
        if origin is Quorum:
            return self._quorum_form(type_args[0])
        if origin is tuple and type_args[1:] == (...,):  # tuple[X, ...]
            has_words = isinstance(type_args[0], type) and issubclass(type_args[0], Word)
            return _tuple_form(self.of(type_args[0]), self._committee.size if has_words else self._items_max)
        if origin in (Union, UnionType) and len(type_args) == 2 and NoneType in type_args:  # X | None
            return _optional_form(self.of(next(option for option in type_args if option is not NoneType)))
        if isinstance(kind, type) and issubclass(kind, IntEnum):
            return Form(int_to_bytes, lambda item: _decode_enum(kind, item), 8 + PREFIX_BYTES)
        if isinstance(kind, type) and issubclass(kind, Note):
            return self.fields(kind)
        # A `BlockWord` cannot be a field: it carries a block, whose body travels outside the encoding.
        if isinstance(kind, type) and issubclass(kind, Word) and not issubclass(kind, BlockWord):
            return _with_size_check(self.signed(kind))
        # The error quotes the list of types from this module's docstring: from its first "may be " to the full stop.
        supported = " ".join((__doc__ or "").partition("may be ")[2].partition(". ")[0].split())
        raise Misuse(f"{_describe_type(kind)} cannot be encoded; a field may be {supported}")

    def fields(self, kind: type) -> Form:
        """Return the form of a message's fields, without signature and block body."""
        form = self._message_forms.get(kind)
        if form is None:
            if kind in self._enclosing:
                raise Misuse(f"{kind.__name__} contains itself, so its size has no limit; name it by a Hash instead")
            self._enclosing.append(kind)
            try:
                form = self._message_forms[kind] = self._fields_form(kind)
            finally:
                self._enclosing.pop()
        return form

    def signed(self, kind: type[Word]) -> Form:
        """Return the form of a signed word: its fields, its author's number and the signature."""
        unsigned, committee = self.fields(kind), self._committee

        def write(word: Word) -> Encodable:
            if type(word) is not kind:
                raise TypeError(type(word).__name__)
            if word.sender not in committee.numbers:
                raise Misuse(f"no replica has signed this {kind.__name__}; use one that `heard` or `said` returned")
            return [unsigned.write(word), int_to_bytes(committee.numbers[word.sender]), word.claim.signature]

        def read(item: Item) -> Word:
            fields, sender, signature = expect(as_list(item), 3)  # raises DecodeError for another length
            word: Word = unsigned.read(fields)
            author = committee.ids[decode_sender(committee, sender)]
            # A claim is a signature that has not been verified yet. The node verifies it after decoding.
            return replace(word, claim=Claim(author, self._digest(word), as_bytes(signature, SIGNATURE_BYTES)))

        return Form(write, read, unsigned.size_max + AUTHOR_BYTES + PREFIX_BYTES, unsigned.depth + 1)

    def _fields_form(self, kind: type) -> Form:
        if "__dataclass_fields__" not in kind.__dict__:  # `is_dataclass` would also accept an undecorated subclass
            raise Misuse(f"{kind.__name__} is not a message class; decorate it with @message")
        hints = field_types(kind)
        names = encoded_field_names(kind)
        forms = []
        for name in names:
            try:
                forms.append(self.of(hints[name]))
            except Misuse as error:
                raise Misuse(f"{kind.__name__}.{name}: {error}") from None

        def write(value: Any) -> Encodable:
            try:
                return [form.write(getattr(value, name)) for name, form in zip(names, forms, strict=True)]
            except Misuse:
                raise
            except ArithmeticError, AttributeError, TypeError, ValueError:
                # Encoders fail with built-in errors on a value of the wrong type or size. Find and name that field.
                raise Misuse(_describe_bad_field(value, {name: hints[name] for name in names}, forms)) from None

        def read(item: Item) -> Any:
            items = expect(as_list(item), len(forms))
            return kind(*(form.read(part) for form, part in zip(forms, items, strict=True)))

        depth = max((form.depth for form in forms), default=0) + 1
        return Form(write, read, PREFIX_BYTES + sum(form.size_max for form in forms), depth)

    def _quorum_form(self, kind: type[Word]) -> Form:
        """Return the form of a quorum: the word, the signers' bit field and their signatures."""
        unsigned, committee = self.fields(kind), self._committee

        def write(quorum: Quorum[Any]) -> Encodable:
            numbers = committee.numbers
            votes = tuple((numbers[claim.author], claim.signature) for claim in quorum.votes)
            return [unsigned.write(quorum.word), *encode_votes(votes)]

        def read(item: Item) -> Quorum[Any]:
            fields, signers, signatures = expect(as_list(item), 3)
            word = unsigned.read(fields)
            # `decode_votes` raises DecodeError unless the signers are a quorum. The node verifies the signatures later.
            return Quorum(word, committee.claims(self._digest(word), decode_votes(committee, signers, signatures)))

        return Form(write, read, unsigned.size_max + committee.votes_bytes_max + PREFIX_BYTES, unsigned.depth + 1)


@cache
def field_types(kind: type) -> dict[str, Any]:
    """Return the field types. Cached, since resolving them would dominate engine start-up."""
    return get_type_hints(kind, include_extras=True)


def _describe_type(kind: Any) -> str:
    """Describe a type for error messages."""
    if kind in _DESCRIPTIONS:
        return _DESCRIPTIONS[kind]
    return kind.__name__ if isinstance(kind, type) else str(kind)


def _describe_bad_field(message: Any, types: Mapping[str, Any], forms: Sequence[Form]) -> str:
    """Describe the first field whose value does not fit its type."""
    for (name, kind), form in zip(types.items(), forms, strict=True):
        value = getattr(message, name)
        try:
            form.write(value)
        except ArithmeticError, AttributeError, TypeError, ValueError:
            return f"{type(message).__name__}.{name} is {value!r:.80}; expected {_describe_type(kind)}"
    return f"{type(message).__name__} cannot be encoded; check that each field has a value of its declared type"


def _encode_fixed_bytes(size: int, value: bytes) -> bytes:
    if len(value) != size:
        raise ValueError(f"{len(value)} bytes")
    return bytes(value)


def _encode_u64(value: int) -> bytes:
    if value >> 64:  # also true for a negative value
        raise ValueError("not an int from 0 to 2**64 - 1")
    return int_to_bytes(value)


def _encode_bytes(value: bytes) -> bytes:
    if len(value) > BYTES_MAX:
        raise ValueError(f"{len(value)} bytes, at most {BYTES_MAX}")
    return bytes(value)


def hash_field_names(kind: type) -> tuple[str, ...]:
    """Return the names of the `Hash` fields in order. The test adversary takes the first for the block voted on."""
    return tuple(name for name in encoded_field_names(kind) if field_types(kind)[name] == Hash)


def _decode_bool(item: Item) -> bool:
    value = bytes_to_int(item, size_max=1)
    if value > 1:
        raise DecodeError("field-bool", str(value))
    return bool(value)


def _decode_bytes(item: Item) -> bytes:
    value = as_bytes(item)
    if len(value) > BYTES_MAX:
        raise DecodeError("field-size", f"{len(value)} bytes, at most {BYTES_MAX}")
    return value


def _encode_header(header: Header) -> bytes:
    return header.encoded


def _decode_header(item: Item) -> Header:
    return Header.decode(as_bytes(item))


def _decode_enum(kind: type[IntEnum], item: Item) -> IntEnum:
    try:
        return kind(u64(item))
    except ValueError as error:
        raise DecodeError("field-enum", str(error)) from None


def _tuple_form(form: Form, items_max: int) -> Form:
    def write(values: tuple[Any, ...]) -> Encodable:
        if len(values) > items_max:
            raise Misuse(f"{len(values)} items in a tuple; accepted are at most {items_max}")
        return list(map(form.write, values))

    def read(item: Item) -> tuple[Any, ...]:
        items = as_list(item)
        if len(items) > items_max:
            raise DecodeError("field-items", f"{len(items)}, at most {items_max}")
        return tuple(map(form.read, items))

    return Form(write, read, items_max * form.size_max + PREFIX_BYTES, form.depth + 1)


def _with_size_check(form: Form) -> Form:
    """Return `form` with a size check on decoding, for a word inside another message.

    The outer message's limit bounds only the total size, so one word in it could be too large, for example through a
    long header. If an honest replica then forwarded that word, its peers could reject the message and blame that
    replica.
    """

    def read(item: Item) -> Any:
        if (size := len(rlp.encode(item))) > form.size_max:
            raise DecodeError("field-size", f"a word of {size} bytes, at most {form.size_max}")
        return form.read(item)

    return form._replace(read=read)


def _optional_form(form: Form) -> Form:
    """Return the form of `X | None` from that of X: a list with one item, or an empty list for None."""

    def read(item: Item) -> Any:
        items = as_list(item)
        return form.read(*expect(items, 1)) if items else None

    return Form(
        lambda value: [] if value is None else [form.write(value)], read, form.size_max + PREFIX_BYTES, form.depth + 1
    )
