"""Generic corruptions of sync responses.

A frame is dropped (perhaps with its link), delayed, repeated, garbled or replaced by an older one. Its lists are
treated as rows (a header with its certificate, a hash with its body) that are omitted, repeated, swapped or changed.

The hunt's tests of block sync use these faults. A *frame* is one protobuf message between peers, and its *content* is
the field that is set. A *way* is the name of a corruption.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from raclette.chain.mempool import SHORT_ID_BYTES
from raclette.node.wire import Frame, parse
from raclette.primitives.randomness import Random

type Rows = list[tuple[Any, ...]]

# For each content, the parallel lists that form its rows.
COLUMNS: Mapping[str, tuple[str, ...]] = {
    "headers": ("headers", "certificates"),
    "bodies": ("hashes", "bodies"),
    "block_transactions": ("indexes", "raw"),
    "transactions": ("raw",),
    "announcement": ("ids",),
}
# Prefix of the outcome's counters of injected faults.
WRONG = "wrong:"
# Contents with a consensus message. Their rows are the short transaction ids of the block that they carry.
CONSENSUS_KINDS = ("engine", "public_message")
STATUS = "status"  # the content in which a peer reports its head
# Blocks by which a false status exceeds the real head.
BOAST_BLOCKS = 1_000

# Faults of a whole frame. In this order, it is dropped, dropped with its link, delayed, duplicated, replaced by an
# earlier frame of its kind, or has one bit flipped.
SILENT, GONE, LATE, TWICE, OLDER, GARBLED = "silent", "gone", "late", "twice", "older", "garbled"


@dataclass(frozen=True)
class FaultyResponse:
    """A fault `way` in response number `place` (from 0) of the kind `answer`, a content of `wire.Frame`.

    With `lasting`, all further such responses of the same peer have it too.
    """

    answer: str
    way: str
    place: int = 0
    lasting: bool = False

    def __str__(self) -> str:
        return f"{self.answer} {self.place} {self.way}{' from then on' if self.lasting else ''}"


def _flipped(item: Any, random: Random) -> Any:
    """Return the item with one bit flipped; a number is incremented."""
    if isinstance(item, int):
        return item + 1
    if not item:
        return item
    index = random.below(len(item))
    return item[:index] + bytes((item[index] ^ 1 << random.below(8),)) + item[index + 1 :]


def _rotate_last_column(rows: Rows, _: Random) -> Rows:
    last = [row[-1] for row in rows]
    return [(*row[:-1], other) for row, other in zip(rows, last[1:] + last[:1], strict=True)]


def _corrupt_last_key(rows: Rows, random: Random) -> Rows:
    """Corrupt the first column of the last row, which identifies the item."""
    return [*rows[:-1], (_flipped(rows[-1][0], random), *rows[-1][1:])]


def _corrupt_last_value(rows: Rows, random: Random) -> Rows:
    """Corrupt the last column of the last row, such as a body or a certificate."""
    return [*rows[:-1], (*rows[-1][:-1], _flipped(rows[-1][-1], random))]


# Corruptions of a non-empty list of rows, by name.
ROW_CORRUPTIONS: Mapping[str, Callable[[Rows, Random], Rows]] = {
    "empty": lambda rows, _: [],
    "cut": lambda rows, _: rows[: len(rows) // 2],
    "holed": lambda rows, _: rows[1:] or rows,  # drops the first row, unless it is the only one
    "reversed": lambda rows, _: rows[::-1],
    "repeated": lambda rows, _: [*rows, rows[-1]],
    "crossed": _rotate_last_column,
    "renamed": _corrupt_last_key,
    "changed": _corrupt_last_value,
    # Empty the last column, or set it to 0 if it holds numbers.
    "blank": lambda rows, _: [(*row[:-1], row[-1][:0] if isinstance(row[-1], bytes) else 0) for row in rows],
}


def _claim_distant_head(status: Any, random: Random) -> None:
    """Claim a non-existent head far above the real one."""
    status.head_hash = random.bytes(32)
    status.height += BOAST_BLOCKS
    status.finalized += BOAST_BLOCKS
    status.weight = b"\xff" * 16


def _claim_next_head(status: Any, random: Random) -> None:
    """Claim a non-existent head just above the real one."""
    status.head_hash = random.bytes(32)
    status.height += 1
    status.weight = (int.from_bytes(status.weight, "big") + 1).to_bytes(32, "big")


def _exaggerate(status: Any, _: Random) -> None:
    """Overstate the height and weight of the real head."""
    status.height += BOAST_BLOCKS
    status.finalized += BOAST_BLOCKS
    status.weight = b"\xff" * 16


def _claim_empty_chain(status: Any, _: Random) -> None:
    status.height = status.finalized = 0
    status.weight = b""


# Falsifications of a status, by name; each changes its argument in place.
STATUS_CORRUPTIONS: Mapping[str, Callable[[Any, Random], None]] = {
    "boasted": _claim_distant_head,
    "invented": _claim_next_head,
    "exaggerated": _exaggerate,
    "belittled": _claim_empty_chain,
}


def ways_of(kind: str) -> Sequence[str]:
    """Return the faults that apply to content of this kind."""
    whole = (SILENT, GONE, LATE, TWICE, OLDER, GARBLED)
    return (*whole, *(STATUS_CORRUPTIONS if kind == STATUS else ROW_CORRUPTIONS))


def corrupt_frame(payload: bytes, way: str, older: bytes, random: Random) -> bytes:
    """Apply a fault to a frame, which may leave it unchanged. `older` is an earlier frame of the same kind.

    The caller handles SILENT, GONE, LATE and TWICE, which affect only the delivery.
    """
    frame = parse(payload)
    name = frame.WhichOneof("content")
    content = getattr(frame, name)
    if way == GARBLED:
        return bytes(_flipped(payload, random))
    if way == OLDER:
        return _replayed_frame(content, name, older) if older else payload
    if name == STATUS:
        STATUS_CORRUPTIONS[way](content, random)
    elif name in CONSENSUS_KINDS:
        ids = content.body.short_ids
        rows: Rows = [(ids[offset : offset + SHORT_ID_BYTES],) for offset in range(0, len(ids), SHORT_ID_BYTES)]
        if not rows:
            return payload
        content.body.short_ids = b"".join(row[0] for row in ROW_CORRUPTIONS[way](rows, random))
    else:
        columns = [getattr(content, column) for column in COLUMNS[name]]
        rows = list(zip(*columns, strict=True))
        if not rows:
            return payload
        rows = ROW_CORRUPTIONS[way](rows, random)
        for index, column in enumerate(columns):
            del column[:]
            column.extend(row[index] for row in rows)
    return bytes(frame.SerializeToString())


def _replayed_frame(content: Any, name: str, older: bytes) -> bytes:
    """Return the older frame with the current request's id."""
    frame: Frame = parse(older)
    if hasattr(content, "request"):
        getattr(frame, name).request = content.request
    return bytes(frame.SerializeToString())
