"""Changes to a frame that need no knowledge of its protocol, for the liar `plan`.

A frame is a protobuf message. A consensus message inside it is one byte for its kind and an RLP list, whose strings may
again be such encodings: a header, a certificate, a nested message. `_expand` turns all of that into one *tree*, in
which a *slot* is a list and an index. After a change, the liar signs the message with its own key.
"""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from typing import Any

from raclette.chain.compact import encode_short_ids
from raclette.chain.header import Header
from raclette.chain.roots import ordered_root
from raclette.engine.message import Message, author_of, carries_block
from raclette.engine.message_mutation import NUMBER_BYTES, signed_as
from raclette.node import wire
from raclette.node.host import FRAME_BYTES_MAX
from raclette.node.node import Node
from raclette.primitives import rlp
from raclette.primitives.errors import PeerFault
from raclette.primitives.hashing import keccak256
from raclette.sim.harness.adversary import keep
from raclette.sim.liars.contract import LiarContext
from raclette.sim.liars.frames import OwnKey
from raclette.sim.liars.lying_node import CONSENSUS_FIELDS
from raclette.sim.liars.moves import Editing

# Strings of these lengths are nonces, addresses, hashes or signatures, even if they happen to be valid RLP.
_OPAQUE_LENGTHS = (8, 20, 32, 64)
_RLP_LIST_PREFIX = 0xC0
# The outermost numbers of a message, among which the liar looks for the one that decides its author.
_AUTHOR_SLOTS = 6
# The invented bodies that the liar remembers, to answer requests for them.
_BODIES_MAX = 64

type _Slot = tuple[list[Any], int]
type Body = tuple[bytes, ...]  # raw transactions


class _Encoded(list[Any]):
    """The items of a string that is itself an RLP list, after a `prefix` of at most one byte."""

    prefix = b""


class FrameEditor:
    """Maker of changed frames for one liar. `bodies` has the transactions of the blocks that it has invented."""

    def __init__(self, node: Node, context: LiarContext, body_for: Callable[[Editing], Body]) -> None:
        self._node, self._context, self._body_for = node, context, body_for
        self._key: Any = OwnKey(context)
        self.bodies: dict[bytes, Body] = {}
        self._commitments: dict[Body, tuple[bytes, bytes]] = {}  # the root and the short ids of an invented body
        self._first_payloads: dict[str, bytes] = {}  # by kind of message

    def variants(self, move: Editing, frame: bytes, kind: str) -> Iterator[bytes]:
        """Yield the frames that the move makes of this one; none if the change is impossible."""
        if (move.body, move.field, move.flip) == ("same", "same", False):
            yield from (frame,) * move.copies
            return
        for step in range(move.by, move.by + move.copies):
            parsed = wire.parse(frame)
            field = parsed.WhichOneof("content")
            if field in CONSENSUS_FIELDS:
                is_public = (field != "engine") != move.flip
                edited = self._edit_consensus(move, step, getattr(parsed, field), kind, is_public=is_public)
            else:
                _edit_protobuf(move, step, getattr(parsed, field))
                edited = parsed.SerializeToString()
            if edited is None or len(edited) > FRAME_BYTES_MAX or not (move.careless or self._passes_gate(edited)):
                return
            yield edited

    def _passes_gate(self, frame: bytes) -> bool:
        try:
            self._node.gate.open(frame, self._key)
        except PeerFault:
            return False
        return True

    def _edit_consensus(self, move: Editing, step: int, part: Any, kind: str, *, is_public: bool) -> bytes | None:
        message, tree = self._decode(part.payload), _expand(part.payload)
        if message is None or not isinstance(tree, list):
            return None
        ids, body = part.body.short_ids if part.HasField("body") else None, None
        if ids is not None and carries_block(message):
            if move.body in ("pool", "filler"):
                root, ids = self._commitment(body := self._body_for(move))
                _replace_header(tree, message.header, replace(message.header, transactions_root=root))
            ids = {"absent": None, "empty": b"", "doubled": ids * 2}.get(move.body, ids)
        _edit_tree(move, step, tree, self._first_payloads.setdefault(kind, part.payload))
        payload = _collapse(tree)
        if payload != part.payload:
            signed = self._signed(payload) or self._signed_as_author(tree)
            if signed is None and not move.careless:
                return None
            payload = payload if signed is None else self._node.engine.encode(signed)
            if body is not None and signed is not None and carries_block(signed):
                keep(self.bodies, signed.header.hash, body, _BODIES_MAX)
        return wire.encode_engine(payload, ids, public=is_public)

    def _commitment(self, body: Body) -> tuple[bytes, bytes]:
        if body not in self._commitments:
            commitment = ordered_root(body), encode_short_ids([keccak256(raw) for raw in body])
            keep(self._commitments, body, commitment, _BODIES_MAX)
        return self._commitments[body]

    def _decode(self, payload: bytes) -> Message | None:
        try:
            return self._node.engine.decode(payload)
        except PeerFault:
            return None

    def _signed(self, payload: bytes) -> Message | None:
        return signed_as(self._node.engine, self._key, self._node.node_id, payload)

    def _signed_as_author(self, tree: list[Any]) -> Message | None:
        """Make another validator's message the liar's own, by changing the id or the number that names its author."""
        own_id, message = self._node.node_id, self._decode(_collapse(tree))
        if message is None or (author := author_of(message)) in (None, own_id):
            return None
        if named := _slots(tree, lambda item: item == author):
            for items, index in named:
                items[index] = own_id
            return self._signed(_collapse(tree))
        nodes = len(self._context.ids)
        for items, index in _slots(tree, _is_number)[:_AUTHOR_SLOTS]:
            before = items[index]
            # This reaches every replica number, and every leader of a view.
            for step in (*range(1, nodes), *range(-1, -nodes, -1)):
                items[index] = _raised(before, step)
                if (changed := self._decode(_collapse(tree))) is not None and author_of(changed) == own_id:
                    return self._signed(_collapse(tree))
            items[index] = before
        return None


def _edit_tree(move: Editing, step: int, tree: list[Any], old_payload: bytes) -> None:
    """Apply the move's `field` in place. Its `site` counts cyclically."""
    if move.field == "number" and (slots := _slots(tree, _is_number)):
        items, index = slots[move.site % len(slots)]
        items[index] = _raised(items[index], step)
    elif move.field == "list" and (slots := _slots(tree, lambda item: type(item) is list and bool(item))):
        items, index = slots[move.site % len(slots)]
        items[index] = _relisted(items[index], step)
    elif move.field == "old":
        pairs = list(zip(_slots(tree, lambda _: True), _slots(_expand(old_payload), lambda _: True), strict=False))
        if pairs:
            (items, index), (old_items, old_index) = pairs[move.site % len(pairs)]
            items[index] = old_items[old_index]


def _edit_protobuf(move: Editing, step: int, part: Any) -> None:
    """Change a number or a list of a frame that is no consensus message, in place."""
    present = [(about.name, value) for about, value in part.ListFields() if about.enum_type is None]
    if move.field == "number" and (numbers := [(name, value) for name, value in present if type(value) is int]):
        name, value = numbers[move.site % len(numbers)]
        setattr(part, name, (value + step) % 2**32)
    elif move.field == "list" and (lists := [value for _, value in present if hasattr(value, "extend")]):
        items = lists[move.site % len(lists)]
        items[:] = _relisted(list(items), step)


def _relisted(items: list[Any], step: int) -> list[Any]:
    """Return the list emptied, cut, reversed or repeated, as `step` selects."""
    changes: Sequence[list[Any]] = ([], items[:-1], items[:1], items[::-1], items * 2, items[:1] * len(items))
    return changes[step % len(changes)]


def _replace_header(tree: list[Any], old: Header, new: Header) -> None:
    for items, index in _slots(tree, lambda item: item == old.hash):
        items[index] = new.hash
    for items, index in _slots(tree, lambda item: isinstance(item, list) and _collapse(item) == old.encoded):
        items[index] = _expand(new.encoded)


def _is_number(item: Any) -> bool:
    return isinstance(item, bytes) and len(item) <= NUMBER_BYTES


def _raised(number: bytes, step: int) -> bytes:
    return rlp.int_to_bytes(max(0, int.from_bytes(number, "big") + step) % 256**NUMBER_BYTES)


def _slots(tree: Any, accepts: Callable[[Any], bool]) -> list[_Slot]:
    """Return the slots of the accepted items, level by level from the outermost."""
    lists = [tree] if isinstance(tree, list) else []
    for items in lists:  # grows during the loop
        lists += (item for item in items if isinstance(item, list))
    return [(items, index) for items in lists for index, item in enumerate(items) if accepts(item)]


def _expand(item: Any) -> Any:
    """Return decoded RLP in which each string that encodes a list is decoded too."""
    if isinstance(item, list):
        return [_expand(inner) for inner in item]
    start = 0 if item[:1] >= bytes((_RLP_LIST_PREFIX,)) else 1
    if len(item) in _OPAQUE_LENGTHS or len(item) <= start:
        return item
    try:
        encoded = _Encoded(map(_expand, rlp.decode_list(item[start:])))
    except PeerFault:
        return item
    encoded.prefix = item[:start]
    return encoded


def _collapse(item: Any) -> Any:
    """Invert `_expand`."""
    if not isinstance(item, list):
        return item
    items = [_collapse(inner) for inner in item]
    return item.prefix + rlp.encode(items) if isinstance(item, _Encoded) else items
