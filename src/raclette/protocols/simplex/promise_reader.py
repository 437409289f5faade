"""Extraction of the promises in a Simplex engine's stored records and outgoing messages.

The node compares them to catch an engine that contradicts itself, or sends a vote that it has not stored
(spec/self-checks.md). `VotePromise(kind, slot, value)` says that the replica signs only this value in this slot.
`LockPromise(kind, rank)` says that the rank never falls.

A slot is an iteration, one leader's turn. DUMMY (skip the iteration) and FINALIZE (confirm its block) exclude each
other, so both are promises of the one kind "outcome".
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
    # The voting record holds the current iteration, the block that we voted for in it, whether we sent DUMMY in it, and
    # the iteration and block of our last FINALIZE. In RLP, zero, False and "no hash" are all empty strings.
    number, voted_hash, dummied, finalized, finalized_hash = first_strings(value, 5)
    iteration = int.from_bytes(number)
    promises: list[Promise] = []
    if voted_hash:
        promises.append(VotePromise("vote", (iteration,), voted_hash))
    if dummied:
        promises.append(VotePromise("outcome", (iteration,), DUMMY_HASH))
    # Within an iteration the record only gains votes, so (iteration, number of votes) never falls.
    promises.append(LockPromise("iteration", (iteration, len(promises))))
    if finalized_hash:
        promises.append(VotePromise("outcome", (int.from_bytes(finalized),), finalized_hash))
    return promises


def _in_message(message: Message) -> Sequence[Promise]:
    if isinstance(message, Proposal):
        # A proposal is its leader's vote for the block.
        return (VotePromise("vote", (message.iteration,), message.header.hash),)
    if isinstance(message, Vote):
        # Any other vote is a FINALIZE, or a DUMMY, whose `block_hash` is `DUMMY_HASH`.
        kind = "vote" if isinstance(message, BlockVote) else "outcome"
        return (VotePromise(kind, (message.iteration,), message.block_hash),)
    return ()


READER = PromiseReader(_in_record, _in_message)
