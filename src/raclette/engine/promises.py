"""Promises: the votes and locks to which a consensus engine has bound itself, in a form common to all protocols.

A protocol's `PromiseReader` extracts them from the engine's *records* (the keys and values that it persists) and from
its signed messages. The node then checks that its own engine never votes for two values in one slot, never lowers a
lock, and stores each promise before sending it (spec/self-checks.md).

`kind` names a promise in errors; promises of different kinds are unrelated. The classes are not frozen, since a node
makes several for each vote, and frozen ones take three times as long.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from raclette.engine.message import Message
from raclette.primitives.rlp import header_at


@dataclass(slots=True)
class VotePromise:
    """The only `value` that the node signs in a `slot`, such as a block hash for a view and height.

    Normally the node may send a vote only after it has stored the same promise in a record. `unless_final` waives that
    rule for a vote whose value is the hash of the last final block: `senate` sends such votes without a record.
    """

    kind: str
    slot: tuple[int | bytes, ...]
    value: bytes
    unless_final: bool = False


@dataclass(slots=True)
class LockPromise:
    """A `rank` that never falls, such as that of a lock or view. A rank of zeros needs no record.

    A message's rank must equal the stored rank; with `or_higher`, the stored rank may also be higher.
    """

    kind: str
    rank: tuple[int, ...]
    or_higher: bool = False


@dataclass(slots=True)
class InnerPromises:
    """The promises of an engine that another engine runs for one committee's period (`nesting`).

    `scope` identifies that period. Promises of different scopes never conflict.
    """

    scope: bytes
    promises: Sequence[Promise]


Promise = VotePromise | LockPromise | InnerPromises


class PromiseReader(NamedTuple):
    """Functions that return the promises in a record, given its key and value, and in a message of this node.

    They read only what leaves the engine, never its state, so that they do not share its bugs.
    """

    in_record: Callable[[bytes, bytes], Sequence[Promise]]
    in_message: Callable[[Message], Sequence[Promise]]


def first_strings(data: bytes, count: int, start: int = 0) -> list[bytes]:
    """Return up to `count` strings of the RLP at `start`, at any depth. The RLP must be valid.

    Promise readers use it to get a record's leading fields without decoding the rest. It reads on past the end of the
    item at `start`, up to the end of `data`.
    """
    strings: list[bytes] = []
    end = len(data)
    while count and start < end:
        prefix = data[start]
        # By RLP prefix: a single byte, a short string, a list (step inside it), or a long string.
        # `prefix - 0x7F` is a short string's size with its prefix; `prefix - 0xF6` is the size of a long list's header.
        if prefix < 0x80:
            stop = start + 1
        elif prefix < 0xB8:
            start, stop = start + 1, start + prefix - 0x7F
        elif prefix >= 0xC0:
            start += 1 if prefix < 0xF8 else prefix - 0xF6
            continue
        else:
            _, start, stop = header_at(data, start, end)
        strings.append(data[start:stop])
        start = stop
        count -= 1
    return strings
