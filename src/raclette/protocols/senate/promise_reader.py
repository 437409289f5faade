"""Extraction of the promises in a senate engine's stored records and outgoing messages.

The node compares them to catch an engine that contradicts itself, or sends a vote that it has not stored
(spec/self-checks.md). `VotePromise(kind, slot, value)` says that the node signs only this value in this slot.
`LockPromise(kind, rank)` says that the rank never falls. The rank of "round" is (height, round, 1 after the TIMEOUT or
else 0), and that of "lock" is (height, the lock's round plus 1 or else 0). SENATE-n are rules of spec/senate.md.
"""

from collections.abc import Sequence

from raclette.engine.message import Message
from raclette.engine.promises import LockPromise, Promise, PromiseReader, VotePromise, first_strings
from raclette.protocols.senate import records
from raclette.protocols.senate.messages import Candidate, Commit, Prepare, Proposal, Timeout


def _in_record(key: bytes, value: bytes) -> Sequence[Promise]:
    if key != records.VOTES_KEY:
        return ()
    # The voting record (`records.encode_voting_record`), flattened: six fields, then the lock's round and block hash,
    # if any.
    fields = first_strings(value, 8)
    height, round_number, is_over = map(int.from_bytes, fields[:3])
    # The hashes of the blocks that this node has voted for, proposed as leader, and built; empty for none.
    prepared, proposed, own_block, *lock = fields[3:]
    lock_rank = int.from_bytes(lock[0]) + 1 if lock else 0
    promises: list[Promise] = [
        LockPromise("round", (height, round_number, is_over)),
        LockPromise("lock", (height, lock_rank)),
    ]
    if prepared:
        promises.append(VotePromise("prepare", (height, round_number), prepared))
    if proposed:
        promises.append(VotePromise("proposal", (height, round_number), proposed))
    if own_block:
        promises.append(VotePromise("candidate", (height,), own_block))
    if lock:
        # A node stores a lock (a quorum of PREPAREs) before it sends COMMIT, so the lock is that vote's record.
        promises.append(VotePromise("commit", (height, lock_rank - 1), lock[1]))
    return promises


def _in_message(message: Message) -> Sequence[Promise]:
    if isinstance(message, Prepare):
        slot = message.height, message.round
        return LockPromise("round", (*slot, 0)), VotePromise("prepare", slot, message.block_hash)
    if isinstance(message, Commit):
        # SENATE-29: a node also commits to a block that it has just finalised without a lock. With `unless_final`, such
        # a vote needs no record.
        return (VotePromise("commit", (message.height, message.round), message.block_hash, unless_final=True),)
    if isinstance(message, Proposal):
        return (VotePromise("proposal", (message.header.number, message.round), message.header.hash),)
    if isinstance(message, Candidate):
        return (VotePromise("candidate", (message.header.number,), message.header.hash),)
    if isinstance(message, Timeout):
        height, lock_rank = message.height, 0 if message.lock is None else message.lock.round + 1
        return LockPromise("round", (height, message.round, 1)), LockPromise("lock", (height, lock_rank))
    return ()


READER = PromiseReader(_in_record, _in_message)
