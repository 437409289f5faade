"""The promises of a Mysticeti replica, for the node's self-checks: the kit's, and one SEAL for each block number."""

from collections.abc import Sequence

from raclette.engine.message import Message
from raclette.engine.promises import Promise, PromiseReader, VotePromise
from raclette.protocols.kit.messaging import SAID
from raclette.protocols.kit.promise_reader import first_fields
from raclette.protocols.mysticeti.messages import Seal

_SEAL = SAID + Seal.kind.encode()


def with_seals(words: PromiseReader) -> PromiseReader:
    """Return the kit's reader `words`, extended by the SEALs."""

    def in_record(key: bytes, value: bytes) -> Sequence[Promise]:
        if key != _SEAL:
            return words.in_record(key, value)
        _, number, block_hash = first_fields(value, 3)
        return (VotePromise(Seal.kind, (int.from_bytes(number),), block_hash),)

    def in_message(message: Message) -> Sequence[Promise]:
        if isinstance(message, Seal):
            return (VotePromise(Seal.kind, (message.number,), message.block_hash),)
        return words.in_message(message)

    return PromiseReader(in_record, in_message)
