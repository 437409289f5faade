"""The promises of a PBFT replica, for the node's self-checks: its view, its votes and its prepared certificate.

A *promise* is what a stored record or a signed message binds the replica to. The node compares the two, so that no
message leaves without its record. `VotePromise(kind, slot, value)` allows only one value in a slot. `LockPromise(kind,
rank)` has a rank that must never fall; a rank of zeros needs no record.

The lock "view" has the rank (view, 0) after a VIEW-CHANGE, and (view, 1) once that view is entered. The lock "prepared"
has the (view, height) of the highest prepared certificate.
"""

from collections.abc import Sequence
from functools import lru_cache

from raclette.engine.message import Message
from raclette.engine.promises import LockPromise, Promise, PromiseReader, VotePromise, first_strings
from raclette.primitives.signing import SIGNATURE_BYTES
from raclette.protocols.pbft import records
from raclette.protocols.pbft.messages import Commit, NewView, Prepare, PrePrepare, ViewChange


@lru_cache(maxsize=16)
def _view_lock(view: int) -> LockPromise:
    """Return the lock of a replica that has entered `view`. View 0 has no record, so its rank is all zeros."""
    return LockPromise("view", (view, 1 if view else 0))


def _promises_in_record(key: bytes, value: bytes) -> Sequence[Promise]:
    """Return the promises in a stored record, read from its leading RLP strings (records.py has the layouts)."""
    if key.startswith(records.VOTE):
        view, height, block_hash = first_strings(value, 3)
        return (VotePromise("vote", (int.from_bytes(view), int.from_bytes(height)), block_hash),)
    if key == records.PREPARED:
        view, height = first_strings(value, 2)
        return (LockPromise("prepared", (int.from_bytes(view), int.from_bytes(height))),)
    if key == records.VIEW_CHANGE:
        # The record is the encoded message: skip its kind byte, and read the view.
        return (LockPromise("view", (int.from_bytes(first_strings(value, 1, start=1)[0]), 0)),)
    if key == records.VIEW:
        number = int.from_bytes(first_strings(value, 1)[0])
        # The record ends with the signature of its NEW-VIEW.
        return _view_lock(number), VotePromise("new-view", (number,), value[-SIGNATURE_BYTES:])
    return ()


def _promises_in_message(message: Message) -> Sequence[Promise]:
    """Return the promises that must be on disk before this replica sends the message."""
    if isinstance(message, Prepare):
        return _view_lock(message.view), VotePromise("vote", (message.view, message.height), message.block_hash)
    if isinstance(message, Commit):
        slot = message.view, message.height
        # Only the highest prepared certificate is stored, and it may be for a later block than this COMMIT.
        prepared = LockPromise("prepared", slot, or_higher=True)
        return _view_lock(message.view), VotePromise("vote", slot, message.block_hash), prepared
    if isinstance(message, PrePrepare):
        return _view_lock(message.view), VotePromise("vote", (message.view, message.header.number), message.header.hash)
    if isinstance(message, ViewChange):
        rank = (0, 0) if message.prepared is None else (message.prepared.view, message.prepared.height)
        return LockPromise("view", (message.view, 0)), LockPromise("prepared", rank)
    if isinstance(message, NewView):
        return _view_lock(message.view), VotePromise("new-view", (message.view,), message.claim.signature)
    return ()


READER = PromiseReader(_promises_in_record, _promises_in_message)
