"""Splitting of large frames from non-validators, so that votes can be handled in between.

A thousand transactions or four thousand announced ids take up to a third of a second. Each portion is itself a valid
frame.
"""

from collections.abc import Sequence

from raclette.node.wire import (
    ANSWERS,
    IDS_PER_FRAME_MAX,
    TRANSACTIONS_PER_FRAME_MAX,
    encode_transactions,
    parse,
)
from raclette.node.wire_pb2 import Frame
from raclette.primitives.errors import DecodeError

# Frames up to this size stay whole.
WHOLE_BYTES = 8 * 1024
# Transactions and ids in one portion: a few milliseconds of work.
TRANSACTIONS, IDS = 50, 200


def cut(frame: bytes) -> Sequence[bytes]:
    """Return equivalent smaller frames, or the frame itself if it is small, of another kind, or invalid."""
    if len(frame) <= WHOLE_BYTES or frame[:1] in ANSWERS:  # an unrequested answer is refused unread
        return (frame,)
    try:
        parsed = parse(frame)
    except DecodeError:
        return (frame,)
    content = parsed.WhichOneof("content")
    if content == "transactions" and TRANSACTIONS < len(parsed.transactions.raw) <= TRANSACTIONS_PER_FRAME_MAX:
        raws = parsed.transactions.raw
        return [encode_transactions(raws[at : at + TRANSACTIONS]) for at in range(0, len(raws), TRANSACTIONS)]
    if content == "announcement" and IDS < len(parsed.announcement.ids) <= IDS_PER_FRAME_MAX:
        return _cut_announcement(parsed)
    return (frame,)


def _cut_announcement(parsed: Frame) -> list[bytes]:
    said = parsed.announcement
    ids, sizes, portions = list(said.ids), list(said.sizes), []
    for at in range(0, len(ids), IDS):
        said.ids[:], said.sizes[:] = ids[at : at + IDS], sizes[at : at + IDS]
        portions.append(parsed.SerializeToString())
    return portions
