"""The promises of a Simplex replica, for the node's self-checks: its iteration and its votes.

DUMMY and FINALIZE share a slot, the iteration's outcome, since they exclude each other.
"""

from collections.abc import Sequence

from raclette.engine.message import Message
from raclette.engine.promises import LockPromise, Promise, PromiseReader, VotePromise, first_strings
from raclette.protocols.simplex import records
from raclette.protocols.simplex.messages import BlockVote, Proposal, Vote
from raclette.protocols.simplex.statements import DUMMY_HASH


def _in_record(key: bytes, value: bytes) -> Sequence[Promise]:
    if key != records.STATE:
        return ()
    number, voted, dummied, finalized, finalized_hash = first_strings(value, 5)
    iteration = int.from_bytes(number)
    promises: list[Promise] = []
    if voted:
        promises.append(VotePromise("vote", (iteration,), voted))
    if dummied:
        promises.append(VotePromise("outcome", (iteration,), DUMMY_HASH))
    # Within an iteration the record only gains votes.
    promises.append(LockPromise("iteration", (iteration, len(promises))))
    if finalized_hash:
        promises.append(VotePromise("outcome", (int.from_bytes(finalized),), finalized_hash))
    return promises


def _in_message(message: Message) -> Sequence[Promise]:
    if isinstance(message, Proposal):
        return (VotePromise("vote", (message.iteration,), message.header.hash),)
    if isinstance(message, Vote):
        kind = "vote" if isinstance(message, BlockVote) else "outcome"
        return (VotePromise(kind, (message.iteration,), message.block_hash),)
    return ()


READER = PromiseReader(_in_record, _in_message)
