"""The *promises* of a Mysticeti replica: what its stored records and signed messages bind it to.

The node checks them, so that it never sends two different votes for one slot (spec/self-checks.md). The reader of the
*kit*, the protocols' base classes, covers the signed messages (*words*) that are sent once per round. This module adds
the SEAL, a replica's signature on a block that it has computed: one block hash for each block number.
"""

from collections.abc import Sequence

from raclette.engine.message import Message
from raclette.engine.promises import Promise, PromiseReader, VotePromise
from raclette.protocols.kit.messaging import SAID
from raclette.protocols.kit.promise_reader import first_fields
from raclette.protocols.mysticeti.messages import Seal

# The key of the record in which the kit stores this replica's last SEAL.
_SEAL = SAID + Seal.kind.encode()


def with_seals(words: PromiseReader) -> PromiseReader:
    """Return the kit's reader `words`, extended by the SEALs."""

    def in_record(key: bytes, value: bytes) -> Sequence[Promise]:
        if key != _SEAL:
            return words.in_record(key, value)
        _, number, block_hash = first_fields(value, 3)  # the first field is the round
        # The arguments are the kind of vote, its slot, and the only value that the replica may sign in that slot.
        return (VotePromise(Seal.kind, (int.from_bytes(number),), block_hash),)

    def in_message(message: Message) -> Sequence[Promise]:
        if isinstance(message, Seal):
            return (VotePromise(Seal.kind, (message.number,), message.block_hash),)
        return words.in_message(message)

    return PromiseReader(in_record, in_message)
