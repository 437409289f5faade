"""The promises of a ballot voter, for the node's self-checks: one vote for each height and round.

A *promise* is a statement that a voter must never contradict. The node extracts promises from the records that the
engine persists and from the messages that it signs, to check that each vote is stored before it is sent and conflicts
with no earlier one.
"""

from collections.abc import Sequence

from raclette.engine.message import Message
from raclette.engine.promises import Promise, PromiseReader, VotePromise, first_strings
from raclette.protocols.ballot import records
from raclette.protocols.ballot.messages import Vote


def _in_record(key: bytes, value: bytes) -> Sequence[Promise]:
    """Return the votes in a persisted record; none if it is another kind of record."""
    if not key.startswith(records.VOTE):
        return ()
    # The record is the RLP of [height, [[round, block hash]...]], with at most `ROUNDS_WRITTEN` pairs. `first_strings`
    # flattens it. `VotePromise(kind, slot, value)` allows one value per slot.
    height, *rounds = first_strings(value, 1 + 2 * records.ROUNDS_WRITTEN)
    return [
        VotePromise("vote", (int.from_bytes(height), int.from_bytes(round_number)), block_hash)
        for round_number, block_hash in zip(rounds[::2], rounds[1::2], strict=True)
    ]


def _in_message(message: Message) -> Sequence[Promise]:
    if isinstance(message, Vote):
        return (VotePromise("vote", (message.height, message.round), message.block_hash),)
    return ()


READER = PromiseReader(_in_record, _in_message)
