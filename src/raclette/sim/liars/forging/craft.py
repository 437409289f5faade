"""Helpers for forgers: decoding and sending frames, bounded memory, and rival or corrupted blocks."""

from collections.abc import Mapping, Sequence
from typing import Any, TypeVar

from google.protobuf.message import DecodeError as ProtobufError

from raclette.chain.block import Block
from raclette.chain.header import Header
from raclette.engine.contract import ChainView, Draft
from raclette.engine.message import Message, carries_block
from raclette.node.host import Delivered, Lane, Transmit
from raclette.node.node import Node
from raclette.node.wire import ConsensusMessage, Frame, encode_engine
from raclette.primitives.errors import DecodeError, Misuse, PeerFault
from raclette.primitives.hashing import sha256
from raclette.primitives.randomness import Random
from raclette.sim.frame_signatures import with_false_signature
from raclette.sim.liars.forging.contract import Forged
from raclette.sim.liars.forging.steps import mutate_field

# Entries kept of each kind (hashes, certificates, rivals): enough for stale messages, and cheap with 100 nodes.
REMEMBERED_MAX = 64
# A view, round or height beyond anything honest.
FAR = 1 << 40

K = TypeVar("K")
V = TypeVar("V")


def keep(memory: dict[K, V], key: K, value: V, most: int = REMEMBERED_MAX) -> None:
    """Store a value, evicting the oldest beyond `most`."""
    memory[key] = value
    while len(memory) > most:
        del memory[next(iter(memory))]


# --- frames -----------------------------------------------------------------------------------------------------------


def read_own(node: Node, frame: bytes, *, whole: tuple[type, ...] = (), public: bool = False) -> Message | None:
    """Return the engine's message in a frame of the liar's node, or None.

    Public announcements, which mostly carry their proof, are read only with `public`. A message of the types `whole`
    gets its block from the chain; the result is None if the chain lacks it.
    """
    parsed = Frame()
    try:
        parsed.ParseFromString(frame)
        name = parsed.WhichOneof("content")
        if name != "engine" and not (public and name == "public_message"):
            return None
        message = node.engine.decode(getattr(parsed, name).payload)
    except (ProtobufError, DecodeError):
        return None
    if not isinstance(message, whole) or not carries_block(message):
        return message
    block = node.chain.block(message.header.hash)
    return None if block is None else message.with_block(block)


def heard(event: Delivered) -> Message | None:
    """Return the event's consensus message, or None."""
    content = event.parcel.content
    return content.message if isinstance(content, ConsensusMessage) else None


def send_directly(node: Node, peers: Sequence[bytes], message: Message) -> Transmit:
    """Encode a message for `peers` as the node would for validators."""
    return Transmit(tuple(peers), Lane.CONSENSUS, node.blocks.frame(message, public=False), message.kind)


def forged(node: Node, what: str, message: Message, *, refused: bool) -> Forged:
    """Encode a fabricated message as the node would for a validator."""
    return Forged(what, node.blocks.frame(message, public=False), message.kind, refused)


def misspelt(node: Node, said: ConsensusMessage, random: Random) -> Forged | None:
    """Return a received message with one signature bit flipped; None if it is unsigned."""
    true = encode_engine(node.engine.encode(said.message), said.short_ids, public=said.public)
    false = with_false_signature(true, tuple(said.message.claims()), random)
    return None if false is None else Forged("false-signature", false, said.message.kind, True)


# --- rivals and spoilt blocks -----------------------------------------------------------------------------------------


def rival_block(
    chain: ChainView, header: Header, book: dict[bytes, Any], *, branch: bool = True, empty: bool = True
) -> Block | None:
    """Build a valid rival of `header` with another beneficiary, and store it in `book`.

    With `branch` it extends the parent's rival if there is one, so each half of the network gets its own chain. Returns
    None if no rival can be built, or if it has no transactions and `empty` is False.
    """
    known = book.get(header.hash)
    if known is not None:
        return chain.block(known.hash)
    parent = (book.get(header.parent_hash) if branch else None) or chain.header(header.parent_hash)
    if parent is None or chain.header(parent.hash) is None:
        return None
    draft = Draft(
        max(header.timestamp, parent.timestamp),
        beneficiary=sha256(header.hash)[:20],
        extra_data=header.extra_data,
        mix_hash=header.mix_hash,
        nonce=header.nonce,
    )
    try:
        block = chain.build(parent, draft)
        chain.check(block)
    except (Misuse, PeerFault):
        return None  # a branch that is no longer kept
    if block.hash == header.hash or not (block.transactions or empty):
        return None
    keep(book, header.hash, block.header)
    return block


def rival_hash(book: Mapping[bytes, Any], block_hash: bytes) -> bytes:
    """Return the hash of the rival in `book`, or else that of a nonexistent block."""
    known = book.get(block_hash)
    rival: bytes = known.hash if known is not None else sha256(b"rival of " + block_hash)
    return rival


def spoilt(block: Block, known: Mapping[str, Sequence[Any]], random: Random) -> Block:
    """Return the block with one of the header's `known` fields changed (see `mutate_field`) and the same body."""
    return Block(mutate_field(block.header, known, random), block.transactions)
