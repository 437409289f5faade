"""Engine exam: duplicate entries in a list count once.

Proofs are lists of statements by several nodes. In each list of a message, at any depth, one element is replaced by a
copy of another. An engine that acts on this list must also act on the shorter list without the copy.
"""

from collections.abc import Iterator
from typing import Any

from raclette.engine.effects import Adopt, Broadcast, Certify, Finalize, Persist, Publish, Send
from raclette.engine.events import Received, Started
from raclette.engine.message import Message, author_of, carries_block, is_closed
from raclette.engine.message_mutation import items_of, signed_as
from raclette.exams.engine.crashes import snapshot_before
from raclette.exams.engine.world import ExamWorld, fail
from raclette.primitives import rlp

_MOVES = (Adopt, Broadcast, Certify, Finalize, Persist, Publish, Send)


def check_doubles(*worlds: ExamWorld) -> None:
    """Check the message of each kind that has the most signatures. Raises InvariantBroken."""
    for world in worlds:
        richest: dict[str, tuple[int, Message]] = {}
        for now, message in snapshot_before(world[1], world.now + 1).said:
            known = richest.get(message.kind)
            if not is_closed(message) and (known is None or len(message.claims()) > len(known[1].claims())):
                richest[message.kind] = now, message
        for now, message in richest.values():
            _check(world, now, message)


def _check(world: ExamWorld, now: int, message: Message) -> None:
    payload = world[1].engine.encode(message)
    whole = items_of(payload)
    for double, shorter in _doubled(whole):
        if _moves(world, now, message, payload[:1] + double) and not _moves(world, now, message, payload[:1] + shorter):
            fail(f"{message.kind}: a duplicate in a list counts once, or the list is refused")


def _doubled(whole: list[Any]) -> Iterator[tuple[bytes, bytes]]:
    """Yield pairs of encodings: with one element replaced by a duplicate, and with it removed."""
    for items in _lists(whole):
        before = list(items)
        for place in {0, len(items) - 1}:
            items[place] = before[place - 1]
            double = rlp.encode(whole)
            del items[place]
            yield double, rlp.encode(whole)
            items[:] = before


def _lists(items: list[Any]) -> Iterator[list[Any]]:
    """Yield the nested lists whose elements all have the same shape."""
    if len(items) > 1 and all(isinstance(item, list) and len(item) == len(items[0]) for item in items):
        yield items
    for item in items:
        if isinstance(item, list):
            yield from _lists(item)


def _moves(world: ExamWorld, now: int, message: Message, payload: bytes) -> bool:
    """Return whether an engine acts on `payload`, re-signed by its author and delivered in place of `message`."""
    speaker, replica = world[1], world[3]
    changed = signed_as(speaker.engine, world.signatures, author_of(message) or b"", payload)
    if changed is None:
        return False
    if carries_block(changed) and carries_block(message) and message.block is not None:
        changed = changed.with_block(message.block)
    engine = world.new_engine(replica.node_id, snapshot_before(replica, now).chain(), {})
    engine.handle(Started(now))
    return any(isinstance(effect, _MOVES) for effect in engine.handle(Received(now, speaker.node_id, changed)))


__all__ = ["check_doubles"]
