"""Encoding and signing of kit messages, for the wire and for disk: one kind byte, then the fields.

The kind byte is the class's position in the protocol's list of messages, from 1, so reordering that list changes the
wire and disk formats. A signature covers the fields and the kind's name (`word.kind`), not that byte. Each kind has a
maximum size, derived from its field types and checked before decoding.

The *kit* is the set of base classes for writing a consensus protocol. Its messages are a `Word` (signed), a `Note`
(unsigned) or a `Decided` (a final block with its certificate). A `Form` is the encoder, decoder and size limit of one
type. Decoding verifies no signature: it attaches a `Claim` (author, digest, signature), which the node verifies.
"""

from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import partial
from typing import Any

from raclette.chain.header import Header
from raclette.engine.message import Message
from raclette.primitives import rlp
from raclette.primitives.errors import Misuse
from raclette.primitives.immutable import Immutable
from raclette.primitives.rlp import Item, int_to_bytes
from raclette.primitives.signing import Claim, Signer, digest_of
from raclette.protocols.certified import Decided, read_decided
from raclette.protocols.committee import Committee
from raclette.protocols.kit.field_encodings import AUTHOR_BYTES, HEADER_BYTES_MAX, Form, Forms
from raclette.protocols.kit.finality import Finality, Proves
from raclette.protocols.kit.words import Note, Word
from raclette.protocols.wire import expect, frame, read

# The maximum size in bytes and the decoder of one kind of message.
type Reader = tuple[int, Callable[[list[Item]], Message]]
# Limit on the items of a tuple in a stored note. Such a tuple may grow with each round until a block is final, so the
# limit is far above the number of rounds between two final blocks.
RECORD_ITEMS_MAX = 1 << 24


class Codec(Immutable):
    """Codec for the `messages` of protocol `name`; list position gives the kind byte. Pure and thread-safe.

    `proof` is the type of the finality proof, and `proves` maps a proof to the block that it finalises.
    """

    def __init__(self, name: str, committee: Committee, messages: Sequence[type], proof: Any, proves: Proves) -> None:
        self.committee = committee
        # `forms.of(type)` gives the form of a field type, and `forms.fields(cls)` that of a message without its
        # signature. A form's `write` turns a value into RLP items, and its `read` does the reverse.
        # `digest` is only stored for decoding, so the attributes that it reads need not be set yet.
        self.forms = Forms(committee, self.digest)
        # Encodes and decodes the certificates that the chain stores with final blocks.
        self.finality = Finality(self.forms.of(proof), proves)
        # A record is a note that this replica stored on its own disk. It is trusted, so it may hold tuples that are too
        # long for a message.
        self._record_forms = Forms(committee, self.digest, RECORD_ITEMS_MAX)
        self._name = name
        # Message class -> kind byte, and kind byte -> reader. Readers come last: they need `forms` and `finality`.
        self._kind_bytes = {cls: number for number, cls in enumerate(messages, 1)}
        self._readers = {number: self._make_reader(cls) for cls, number in self._kind_bytes.items()}

    # --- words ----------------------------------------------------------------------------------------------------

    def digest(self, word: Word) -> bytes:
        """Return the digest to sign, which covers chain id, kind and every field."""
        encoded_fields = rlp.encode(self.forms.fields(type(word)).write(word))
        return digest_of(f"raclette/{self._name}/{word.kind}", self.committee.chain_id, encoded_fields)

    def sign[WordT: Word](self, word: WordT, signer: Signer) -> WordT:
        """Return a signed copy of `word`."""
        digest = self.digest(word)
        return replace(word, claim=Claim(signer.public_key, digest, signer.sign(digest)))

    # --- messages -------------------------------------------------------------------------------------------------

    def encode(self, message: Message) -> bytes:
        """Encode a message without its block body. Raises Misuse for a message of another protocol.

        A tuple over its limit raises Misuse too. A word must have been signed by a member of the committee.
        """
        number = self._kind_byte_of(message)
        if isinstance(message, Decided):
            return frame(number, [message.header.encoded, message.certificate])
        fields = self.forms.fields(type(message)).write(message)
        if isinstance(message, Word):
            # On the wire, the author is its index in the committee instead of its node id.
            sender = self.committee.numbers[message.claim.author]
            return frame(number, [fields, int_to_bytes(sender), message.claim.signature])
        return frame(number, [fields])

    def decode(self, payload: bytes) -> Message:
        """Decode a message. Raises DecodeError."""
        # `read` undoes `frame`: it picks the reader by the kind byte, checks the size, and decodes the RLP.
        return read(self._name, self._readers, payload)

    def encode_record(self, note: Note) -> bytes:
        """Encode a note for disk, like a message but with RECORD_ITEMS_MAX as default tuple limit. Raises Misuse."""
        return frame(self._kind_byte_of(note), [self._record_forms.fields(type(note)).write(note)])

    def decode_record(self, record: bytes) -> Message:
        """Invert `encode_record`. Raises DecodeError."""
        # Only notes get a reader, so any other kind is rejected. The `:=` only names the form, and filters nothing.
        readers = {
            number: (form.size_max, partial(_decode_note, form))
            for cls, number in self._kind_bytes.items()
            if issubclass(cls, Note) and (form := self._record_forms.fields(cls))
        }
        return read(self._name, readers, record)

    def fits(self, message: Message) -> bool:
        """Return whether the message can be encoded: it belongs to this protocol, and no tuple exceeds its limit."""
        try:
            self.encode(message)
        except Misuse:  # the encoder of a tuple checks its length
            return False
        return True

    def _kind_byte_of(self, message: Message) -> int:
        number = self._kind_bytes.get(type(message))
        if number is None:
            raise Misuse(f"not a message of {self._name}: {type(message).__name__}; add the class to `messages`")
        return number

    def finality_claims(self, header: Header, certificate: bytes) -> tuple[Claim, ...]:
        """Return the signatures to verify for `header` to be final. Raises InvalidCertificate."""
        return self.finality.claims(header, certificate)

    def _make_reader(self, message_class: type[Any]) -> Reader:
        """Return the size limit and the decoder of a message class."""
        if issubclass(message_class, Decided):
            return HEADER_BYTES_MAX + self.finality.size_max, partial(self._decode_decided, message_class)
        form = self.forms.fields(message_class)
        if issubclass(message_class, Word):
            return form.size_max + AUTHOR_BYTES, self.forms.signed(message_class).read
        return form.size_max, partial(_decode_note, form)

    def _decode_decided(self, message_class: type[Any], items: list[Item]) -> Message:
        decided: Message = message_class(*read_decided(items, self.finality_claims))
        return decided


def _decode_note(form: Form, items: list[Item]) -> Message:
    """Decode a note, whose payload has exactly one item: the list of its fields."""
    return form.read(*expect(items, 1))  # type: ignore[no-any-return]
