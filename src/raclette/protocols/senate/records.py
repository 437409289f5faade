"""Persistent records of a senate node and their restoration after a restart.

One record holds the node's votes at the current height and is rewritten before each message. Another holds the round's
justification, since this may be the only node that has it. The rest hold the blocks that the node has voted for or
built, since the chain only guarantees to keep final ones.

The senate protocol decides each height in rounds. A *justification* is the quorum of TIMEOUTs that starts a round, and
a *lock* a quorum of PREPAREs for one block. SENATE-n are rules of spec/senate.md.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import partial

from raclette.chain.block import Block
from raclette.primitives import rlp
from raclette.primitives.errors import DecodeError
from raclette.primitives.rlp import as_bytes, bytes_to_int, int_to_bytes
from raclette.protocols.records import BODY, read_records
from raclette.protocols.senate.codec import Codec, lock_items
from raclette.protocols.senate.messages import Lock, RoundChange

# Keys of the voting record and of the justification. A block's key is `BODY` plus its hash.
VOTES_KEY = b"word"
ROUND_KEY = b"round"


@dataclass
class VotingRecord:
    """This node's voting record at `height`, which keeps it from contradicting itself after a restart (SENATE-31).

    Three fields belong to `round`, and are reset when it advances:

    - `is_over`: whether this node has signed the round's TIMEOUT.
    - `prepared`: the hash of the block for which it sent PREPARE. That is its own vote, not a quorum.
    - `proposed`: the hash of the block that it proposed as the round's leader, whoever built it.

    Two last for the height: `wrote`, the hash of the one block that it built itself, and `lock`, its latest lock.
    An empty hash means none.
    """

    height: int
    round: int = 0
    is_over: bool = False
    prepared: bytes = b""
    proposed: bytes = b""
    wrote: bytes = b""
    lock: Lock | None = None

    def has_ended(self, round_number: int) -> bool:
        """Return whether a TIMEOUT may have been sent for that round. Earlier rounds leave no trace, so all count."""
        return self.round > round_number or (self.round == round_number and self.is_over)


@dataclass
class Restored:
    """The persisted part of a node's state; None for a missing record. Nothing here checks that heights agree."""

    word: VotingRecord | None = None  # what the node has given its word on
    # The justification, stored in the form of the message that carries it.
    round: RoundChange | None = None
    blocks: list[Block] = field(default_factory=list)


def encode_voting_record(record: VotingRecord) -> bytes:
    """Return the record's RLP."""
    numbers = [int_to_bytes(number) for number in (record.height, record.round, int(record.is_over))]
    return rlp.encode([*numbers, record.prepared, record.proposed, record.wrote, lock_items(record.lock)])


def restore(codec: Codec, records: Mapping[bytes, bytes]) -> Restored:
    """Decode all records, given by key. Raises StoreDamaged, which names the unreadable record."""
    state = Restored()
    read_records(records, partial(_read, codec, state))
    return state


def _read(codec: Codec, state: Restored, key: bytes, value: bytes) -> None:
    """Decode one record into `state`. `read_records` turns a DecodeError into StoreDamaged."""
    if key == VOTES_KEY:
        height, round_number, is_over, prepared, proposed, wrote, lock = rlp.decode_list(value, 7)
        state.word = VotingRecord(
            bytes_to_int(height, size_max=8),
            bytes_to_int(round_number, size_max=8),
            bool(bytes_to_int(is_over, size_max=1)),
            as_bytes(prepared),
            as_bytes(proposed),
            as_bytes(wrote),
            codec.decode_lock(lock),
        )
    elif key == ROUND_KEY:
        message = codec.decode(value)
        if not isinstance(message, RoundChange):
            raise DecodeError("record-round", f"{message.kind} is not a justification of a round")
        state.round = message
    elif key.startswith(BODY):
        state.blocks.append(Block.decode(value))
    else:
        raise DecodeError("record-key", "not a record of senate")
