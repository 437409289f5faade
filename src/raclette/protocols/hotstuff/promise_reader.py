"""Extraction of the promises in a HotStuff-2 engine's stored records, for the node's self-checks.

A *promise* is what a record or signed message binds the replica to; the node checks that its engine breaks none
(spec/self-checks.md). The reader of `protocols.kit` covers one signed message (*word*) per kind and view. This module
adds that the *lock*, the view of the certificate that the last vote builds on, never falls.
"""

from collections.abc import Sequence

from raclette.engine.promises import LockPromise, Promise, PromiseReader
from raclette.protocols.hotstuff.messages import Vote
from raclette.protocols.kit.messaging import SAID
from raclette.protocols.kit.promise_reader import first_fields

# The key of the record that holds this replica's last vote.
_VOTE = SAID + Vote.kind.encode()


def with_lock(words: PromiseReader) -> PromiseReader:
    """Return the kit's reader `words`, extended by the lock."""

    def in_record(key: bytes, value: bytes) -> Sequence[Promise]:
        promises = words.in_record(key, value)
        if key != _VOTE:
            return promises
        # A vote's fields are its view, the block's hash, and the view of the certificate below the block.
        _, _, lock_view = first_fields(value, 3)
        # A `LockPromise` has a name for error messages, and a rank that must never fall.
        return *promises, LockPromise("lock", (int.from_bytes(lock_view),))

    return PromiseReader(in_record, words.in_message)
