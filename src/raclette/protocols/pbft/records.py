"""Persistent records of a PBFT replica and their restoration after a restart.

The host writes a record before it sends the message that depends on it, so each block costs two disk syncs. Voted block
bodies are recorded too, and thus written twice: a prepared block must survive a crash of all replicas, and the chain
keeps only final blocks. Keeping every checked block in the chain would also retain those of Byzantine peers.

A *record* is a key and value in the node's database. A view's *base* is the block that its first new proposal extends.

A *prepared certificate* is a quorum of PREPAREs, which our next VIEW-CHANGE must show. The *stable checkpoint* is a
final block that a quorum has confirmed. It moves the *low watermark*, the height up to which voting is closed.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import lru_cache, partial

from raclette.chain.block import Block
from raclette.primitives import rlp
from raclette.primitives.errors import DecodeError
from raclette.primitives.rlp import as_bytes, bytes_to_int, int_to_bytes
from raclette.protocols.committee import encode_signed
from raclette.protocols.pbft.codec import Codec
from raclette.protocols.pbft.messages import NewView, ViewChange
from raclette.protocols.pbft.quorum import Certificate
from raclette.protocols.pbft.statement import joined_items
from raclette.protocols.records import BODY, read_records

# Record keys: the view entered last, our last VIEW-CHANGE, our highest prepared certificate and the stable checkpoint.
# `VOTE` is the key prefix of our PREPAREs, as `BODY` is that of block bodies.
VIEW = b"view"
VIEW_CHANGE = b"view-change"
PREPARED = b"prepared"
CHECKPOINT = b"checkpoint"
VOTE = b"vote/"


@dataclass
class Restored:
    """The persisted part of a replica's state. `votes` maps height to (view, hash) of our last PREPARE there."""

    # The view entered last, its base, and the NEW-VIEW that began it. The defaults stand for view 0, which has no
    # record.
    view: int = 0
    base_height: int = 0
    base_hash: bytes = b""
    new_view: NewView | None = None
    # Our last request for a view. If that is above `view`, we stopped during a view change; otherwise it is obsolete.
    view_change: ViewChange | None = None
    prepared: Certificate | None = None
    checkpoint: Certificate | None = None
    # May include votes of earlier views or closed heights, which `recovery` ignores.
    votes: dict[int, tuple[int, bytes]] = field(default_factory=dict)
    # The voted blocks and their ancestors, lowest first, so that each is imported after its parent.
    blocks: list[Block] = field(default_factory=list)


def vote_key(height: int, window: int) -> bytes:
    """Return a vote's key in a ring of `window` records.

    Only `window` heights above the low watermark are open to votes, so a vote for a higher height that reuses the key
    overwrites an obsolete one.
    """
    return VOTE + (height % window).to_bytes(2, "big")


@lru_cache(maxsize=64)
def encode_vote(view: int, height: int, block_hash: bytes) -> bytes:
    """Encode an own PREPARE without its signature, which can be recomputed."""
    return rlp.encode([int_to_bytes(view), int_to_bytes(height), block_hash])


def encode_view(codec: Codec, view: int, base_height: int, base_hash: bytes, new_view: NewView | None) -> bytes:
    """Encode the current view, its base and its NEW-VIEW (absent if entered by a commit certificate)."""
    proof = codec.encode(new_view) if new_view is not None else b""
    return rlp.encode([int_to_bytes(view), int_to_bytes(base_height), base_hash, proof])


def encode_certificate(codec: Codec, certificate: Certificate) -> bytes:
    """Encode a prepared or stable-checkpoint certificate as the RLP of [view, height, hash, signers, signatures]."""
    # `joined_items` encodes view, height and hash. `codec` is needed only for decoding.
    return encode_signed(joined_items(certificate.statement), certificate.votes)


def restore(codec: Codec, records: Mapping[bytes, bytes]) -> Restored:
    """Decode all records, without verifying signatures. Raises StoreDamaged naming an undecodable record."""
    state = Restored()
    # Calls `_read` with each key and value. A field without a record keeps its default, as on the first start.
    read_records(records, partial(_read, codec, state))
    state.blocks.sort(key=lambda block: (block.number, block.hash))
    return state


def _read(codec: Codec, state: Restored, key: bytes, value: bytes) -> None:
    """Decode one record into `state`. Raises DecodeError."""
    if key == VIEW:
        view, height, base_hash, proof = rlp.decode_list(value, 4)
        state.view, state.base_height = bytes_to_int(view, size_max=8), bytes_to_int(height, size_max=8)
        state.base_hash = as_bytes(base_hash, 32)
        message = codec.decode(as_bytes(proof)) if proof else None
        # An empty proof gives None. `isinstance`, here and below, narrows the type: no other kind is written.
        state.new_view = message if isinstance(message, NewView) else None
    elif key == VIEW_CHANGE:
        message = codec.decode(value)
        state.view_change = message if isinstance(message, ViewChange) else None
    elif key == PREPARED:
        state.prepared = codec.decode_certificate(rlp.decode(value))
    elif key == CHECKPOINT:
        state.checkpoint = codec.decode_certificate(rlp.decode(value))
    elif key.startswith(VOTE):
        view, height, block_hash = rlp.decode_list(value, 3)
        state.votes[bytes_to_int(height, size_max=8)] = (bytes_to_int(view, size_max=8), as_bytes(block_hash, 32))
    elif key.startswith(BODY):
        state.blocks.append(Block.decode(value))
    else:
        raise DecodeError("record-key", "not a record of pbft")
