"""The promises of a HotStuff-2 replica, for the node's self-checks: the kit's, and the lock of its last vote."""

from collections.abc import Sequence

from raclette.engine.promises import LockPromise, Promise, PromiseReader
from raclette.protocols.hotstuff.messages import Vote
from raclette.protocols.kit.messaging import SAID
from raclette.protocols.kit.promise_reader import first_fields

_VOTE = SAID + Vote.kind.encode()


def with_lock(words: PromiseReader) -> PromiseReader:
    """Return the kit's reader `words`, extended by the lock."""

    def in_record(key: bytes, value: bytes) -> Sequence[Promise]:
        promises = words.in_record(key, value)
        if key != _VOTE:
            return promises
        _, _, below = first_fields(value, 3)
        return *promises, LockPromise("lock", (int.from_bytes(below),))

    return PromiseReader(in_record, words.in_message)
