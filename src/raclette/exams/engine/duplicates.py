"""Engine exam: duplicate entries in a list count once.

Proofs are lists of statements by several nodes. In each list of a message, at any depth, one element is replaced by a
copy of another. An engine that acts on this list must also act on the shorter list without the copy.

The messages are those that replica 1 sent in a recorded run (*world*), and a new engine of replica 3 receives them. A
*payload* is an encoded message: one byte for its kind, then an RLP list. `claims()` are a message's signatures.
"""

from collections.abc import Iterator
from typing import Any

from raclette.engine.effects import Adopt, Broadcast, Certify, Finalize, Persist, Publish, Send
from raclette.engine.events import Received, Started
from raclette.engine.message import Message, author_of, carries_block, is_closed
from raclette.engine.message_mutation import items_of, signed_as
from raclette.exams.engine.crashes import snapshot_before
from raclette.exams.engine.world import ExamWorld, fail_requirement
from raclette.primitives import rlp

# The effects that count as acting on a message.
_ACTING_EFFECTS = (Adopt, Broadcast, Certify, Finalize, Persist, Publish, Send)


def check_duplicates(*worlds: ExamWorld) -> None:
    """Check the message of each kind that has the most signatures. Raises InvariantBroken."""
    for world in worlds:
        # By message kind: (time of sending, message). `sent` lists such pairs, here for the whole run.
        most_signed: dict[str, tuple[int, Message]] = {}
        for now, message in snapshot_before(world[1], world.now + 1).sent:
            known = most_signed.get(message.kind)
            # A closed message is an undecoded envelope for a nested engine that is not running.
            if not is_closed(message) and (known is None or len(message.claims()) > len(known[1].claims())):
                most_signed[message.kind] = now, message
        for now, message in most_signed.values():
            _check_message(world, now, message)


def _check_message(world: ExamWorld, now: int, message: Message) -> None:
    payload = world[1].engine.encode(message)
    fields = items_of(payload)
    for duplicated, shorter in _duplicate_variants(fields):
        if _acts_on(world, now, message, payload[:1] + duplicated) and not _acts_on(
            world, now, message, payload[:1] + shorter
        ):
            fail_requirement(f"{message.kind}: a duplicate in a list counts once, or the list is refused")


def _duplicate_variants(fields: list[Any]) -> Iterator[tuple[bytes, bytes]]:
    """Yield pairs of encodings: with one element replaced by a duplicate, and with it removed."""
    for items in _lists_of_entries(fields):  # `items` is part of `fields`, and is changed in place
        original = list(items)
        # The first element becomes a copy of the last; then the last becomes a copy of the one before it.
        for index in {0, len(items) - 1}:
            items[index] = original[index - 1]
            duplicated = rlp.encode(fields)
            del items[index]
            yield duplicated, rlp.encode(fields)
            items[:] = original


def _lists_of_entries(items: list[Any]) -> Iterator[list[Any]]:
    """Yield the lists, at any depth, that consist of two or more lists of equal length."""
    if len(items) > 1 and all(isinstance(item, list) and len(item) == len(items[0]) for item in items):
        yield items
    for item in items:
        if isinstance(item, list):
            yield from _lists_of_entries(item)


def _acts_on(world: ExamWorld, now: int, message: Message, payload: bytes) -> bool:
    """Return whether an engine acts on `payload`, re-signed by its author and delivered in place of `message`."""
    sender, receiver = world[1], world[3]
    changed = signed_as(sender.engine, world.signatures, author_of(message) or b"", payload)
    if changed is None:
        return False  # the payload is malformed, or would need another node's signature
    # The encoding omits a block's body, so attach it again.
    if carries_block(changed) and carries_block(message) and message.block is not None:
        changed = changed.with_block(message.block)
    # The engine starts on the chain that the receiver had when the message was sent.
    engine = world.new_engine(receiver.node_id, snapshot_before(receiver, now).chain(), records={})
    engine.handle(Started(now))
    return any(isinstance(effect, _ACTING_EFFECTS) for effect in engine.handle(Received(now, sender.node_id, changed)))


__all__ = ["check_duplicates"]
