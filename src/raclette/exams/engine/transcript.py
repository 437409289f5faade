"""Text transcript of a failed conformance check: the events that each consensus engine got, and its effects."""

from collections.abc import Iterator

from raclette.exams.engine.world import EXAM_IDS, EXAM_START
from raclette.primitives.units import SECOND
from raclette.sim.harness.recording import Recorded
from raclette.sim.harness.world import describe
from raclette.sim.log import short_hash


def lines_of(events: Recorded) -> Iterator[str]:
    """Yield a line for each event, with its virtual time and its engine's name, and one for each of its effects.

    A check may consist of several runs, so the time can start again from zero.
    """
    for name, event, effects in events:
        yield f"{(event.now - EXAM_START) / SECOND:10.3f} s  {name:<6} {_summarise(event)}"
        yield from (f"{'':21}-> {_summarise(effect)}" for effect in effects)


def _summarise(item: object) -> str:
    """Describe an event or effect by its type and whichever it has of message, block, peer, timer name, record key."""
    words = [type(item).__name__]
    if (message := getattr(item, "message", None)) is not None:
        words += [message.kind, describe(message)]
    if (block := getattr(item, "block", None)) is not None:
        words.append(f"block={block.number}/{short_hash(block.hash)}")
    if block_hash := getattr(item, "block_hash", b""):
        words.append(f"block={short_hash(block_hash)}")
    if (peer := getattr(item, "peer", None)) in EXAM_IDS:
        words.append(f"peer=r{EXAM_IDS.index(peer)}")
    if name := getattr(item, "name", "") or getattr(item, "key", b""):
        words.append(f"{name!r:.40}")
    return " ".join(words)
