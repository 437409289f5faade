"""What an engine's records and signed messages bind it to, so that the node can check it (spec/self-checks.md).

`kind` names a promise in errors; promises of different kinds are unrelated. An outer engine sets `scope` to the key
prefix of its inner engine's records, which starts afresh in each scope.
"""

from collections.abc import Callable, Sequence
from typing import NamedTuple, TypeAlias

from raclette.engine.message import Message
from raclette.primitives.rlp import header_at


class VotePromise(NamedTuple):
    """The only `value` that the node signs in a `slot`, such as a block hash for a view and height.

    With `unless_final`, a message needs no record if its value is the hash of the last final block.
    """

    kind: str
    slot: tuple[int | bytes, ...]
    value: bytes
    unless_final: bool = False
    scope: bytes = b""


class LockPromise(NamedTuple):
    """A `rank` that never falls, such as that of a lock or view. A rank of zeros needs no record.

    A message shows exactly the stored rank; with `or_higher`, it only needs a stored rank that is at least as high.
    """

    kind: str
    rank: tuple[int, ...]
    or_higher: bool = False
    scope: bytes = b""


Promise: TypeAlias = VotePromise | LockPromise


class PromiseReader(NamedTuple):
    """Functions that return the promises in a record, given its key and value, and in a message of this node.

    They read only what leaves the engine, never its state, so that they do not share its bugs.
    """

    in_record: Callable[[bytes, bytes], Sequence[Promise]]
    in_message: Callable[[Message], Sequence[Promise]]


def scoped(promises: Sequence[Promise], scope: bytes) -> list[Promise]:
    """Return an inner engine's promises in its scope."""
    return [promise._replace(scope=scope) for promise in promises]


def first_strings(data: bytes, count: int, start: int = 0) -> list[bytes]:
    """Return up to `count` strings of the RLP at `start`, at any depth, and skip the rest. Raises DecodeError."""
    strings: list[bytes] = []
    end = len(data)
    while count and start < end:
        is_list, start, stop = header_at(data, start, end)
        if not is_list:
            strings.append(data[start:stop])
            start = stop
            count -= 1
    return strings
