"""The promises of a HotStuff-2 replica, for the node's self-checks: the kit's, and the lock of its last vote."""

from collections.abc import Sequence

from raclette.engine.promises import LockPromise, Promise, PromiseReader
from raclette.protocols.hotstuff.messages import Again, Proposal, Timeout, Vote
from raclette.protocols.kit.messaging import SAID
from raclette.protocols.kit.promise_reader import first_fields, word_reader

_WORDS = word_reader((Proposal, Again, Vote, Timeout))
_VOTE = SAID + Vote.kind.encode()


def _in_record(key: bytes, value: bytes) -> Sequence[Promise]:
    promises = _WORDS.in_record(key, value)
    if key != _VOTE:
        return promises
    _, _, below = first_fields(value, 3)
    return *promises, LockPromise("lock", (int.from_bytes(below),))


READER = PromiseReader(_in_record, _WORDS.in_message)
