"""Extraction of the promises in the stored records and outgoing messages of a protocol built on the kit.

The node compares them to catch an engine that contradicts itself, or sends a vote that it has not stored
(spec/self-checks.md). A *word* is a signed message. If its class sets `once`, a replica signs only one per round
(`VotePromise`), and its round never falls (`LockPromise`). The last word of each kind is stored under the key `SAID`
plus the kind. Signatures are deterministic, so a word's signature stands for all its fields.
"""

from collections.abc import Sequence

from raclette.engine.message import Message
from raclette.engine.promises import LockPromise, Promise, PromiseReader, VotePromise, first_strings
from raclette.primitives.signing import SIGNATURE_BYTES
from raclette.protocols.kit.messaging import SAID
from raclette.protocols.kit.words import Word


def first_fields(record: bytes, count: int) -> list[bytes]:
    """Return the first fields of a stored word, beginning with its round."""
    return first_strings(record, count, start=1)  # skips the kind byte


def word_reader(messages: Sequence[type]) -> PromiseReader:
    """Return the reader of a protocol with these message classes."""
    kinds = {SAID + word.kind.encode(): word.kind for word in messages if issubclass(word, Word) and word.once}

    def in_record(key: bytes, value: bytes) -> Sequence[Promise]:
        kind = kinds.get(key)
        if kind is None:
            return ()
        # A promise's slot or rank is a tuple; here it holds only the round.
        round = (int.from_bytes(first_fields(value, 1)[0]),)
        # A stored word ends with its signature.
        return VotePromise(kind, round, value[-SIGNATURE_BYTES:]), LockPromise(kind, round)

    def in_message(message: Message) -> Sequence[Promise]:
        if isinstance(message, Word) and message.once:
            return (VotePromise(message.kind, (message.round,), message.claim.signature),)
        return ()

    return PromiseReader(in_record, in_message)
