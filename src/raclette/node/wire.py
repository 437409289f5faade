"""Messages between nodes and their protobuf encoding (`wire.proto` is the protocol document).

A *frame* is one encoded message. Senders call the `encode_*` functions. Decoding is in `gate.py` (the *gate*), which
verifies received frames with `parse`, `bounded`, `hashes` and the limits here, and yields the tuples below. The
traffic:

- Sync: a `Status` advertises a chain, and a node that is behind requests headers and then bodies.
- Consensus: opaque payloads of the *engine* (the consensus protocol), sent directly or, if `public`, by gossip. A block
  in one has a *compact body*, `short_ids`: the first 8 bytes of each transaction's hash, concatenated. The receiver
  looks them up in its mempool, and requests the rest with `GetBlockTransactions`.
- Gossip, by Plumtree: IHAVE announces ids, GRAFT requests items, and PRUNE stops pushes over a link.

TERM-n are rules of spec/terms.md.
"""

from collections.abc import Iterable, Sequence
from typing import NamedTuple

from google.protobuf.message import DecodeError as ProtobufError

from raclette.chain.ledger import Transaction
from raclette.engine.message import Message
from raclette.gossip.events import Topic, Verb
from raclette.node.host import FRAME_BYTES_MAX
from raclette.node.sync import Bodies, GetBodies, GetHeaders, Headers
from raclette.node.wire_pb2 import Announcement as PbAnnouncement
from raclette.node.wire_pb2 import Frame
from raclette.primitives import rlp
from raclette.primitives.errors import DecodeError

# Most transactions in one gossip frame: a tenth of a second of the busiest network we measured.
TRANSACTIONS_PER_FRAME_MAX = 1_000
# Most ids in one announcement (32 bytes each).
IDS_PER_FRAME_MAX = 4_000
# The most bytes of a chain's total weight: enough for 2**64 blocks of the greatest possible work, 2**256 hashes.
WEIGHT_BYTES_MAX = 40
HASH_BYTES = 32
# Most validators in a peer's list of its neighbours: a node keeps fewer links than that.
NEIGHBOURS_MAX = 2_048
# The greatest `Status.evidence_age_ms`. It means that the sender has never had evidence that its chain is up to date.
NO_EVIDENCE_MS = 2**32 - 1

# Maps the first byte of each kind of answer to its field name, so that an unrequested answer can be refused unparsed.
# That byte is protobuf's tag of the field: its number, followed by three bits with the wire type 2.


def _first_byte(field: str) -> bytes:
    """Return the protobuf tag with which a frame of this field begins."""
    return bytes((Frame.DESCRIPTOR.fields_by_name[field].number << 3 | 2,))


# By first byte, the frames that a node may refuse undecoded: answers to requests, and what a ration limits.
ANSWERS = {_first_byte(name): name for name in ("headers", "bodies", "block_transactions")}
RATIONED = {_first_byte(name): name for name in ("transactions", "announcement")}

# A fast path for votes, which are most frames; protobuf would allocate a memory arena for each. The frame of a direct
# consensus message without a body is a prefix (tags and lengths) that depends only on the payload's size, followed by
# the payload. This table maps size to prefix, cut from a dummy frame. Sizes outside its range go through protobuf.
_PREFIXES = {size: Frame(engine={"payload": bytes(size)}).SerializeToString()[:-size] for size in range(64, 256)}
_PREFIX_BY_FRAME_SIZE = {len(prefix) + size: prefix for size, prefix in _PREFIXES.items()}  # for decoding

_VERBS = {Verb.IHAVE: PbAnnouncement.IHAVE, Verb.GRAFT: PbAnnouncement.GRAFT, Verb.PRUNE: PbAnnouncement.PRUNE}


class Neighbours(NamedTuple):
    """The validators with which a peer has a link: `ids`, or all but `ids`."""

    ids: frozenset[bytes]
    all_but: bool = False

    def include(self, validator: bytes) -> bool:
        """Return whether the peer has a link with this validator."""
        return (validator in self.ids) != self.all_but


class Status(NamedTuple):
    """A peer's unverified report of its chain.

    `neighbours` lets a node relay votes between two validators that lack a link with each other. It is sent only where
    links are lacking and when it has changed, so None means no news.
    """

    head_hash: bytes
    height: int
    # The total fork-choice weight of the head's branch, and the height of the last final block.
    weight: int
    finalized: int
    neighbours: Neighbours | None = None
    # The blocks below this number are pruned.
    first: int = 0
    # The sender signs no consensus message (TERM-57).
    silent: bool = False
    # The time since the sender last knew its chain to be up to date; `NO_EVIDENCE_MS` if never, None if not reported.
    evidence_age_ms: int | None = None


class ConsensusMessage(NamedTuple):
    """A consensus message, which came by gossip if `public`. `short_ids` is its block's compact body, if any."""

    message: Message
    short_ids: bytes | None
    public: bool


class FarAhead(NamedTuple):
    """The gate's stand-in for a message that it skipped unverified, since it is about a block far above the head.

    `block_hash` is that of a gossiped block, which gossip then counts as seen; otherwise it is empty.
    """

    block_hash: bytes


class Stale(NamedTuple):
    """The gate's stand-in for a vote that it skipped unverified, since its block has long been final here."""

    message: Message


class Transactions(NamedTuple):
    """Transactions, decoded by the gate."""

    transactions: tuple[Transaction, ...]


class Announced(NamedTuple):
    """Plumtree's IHAVE, GRAFT or PRUNE.

    `sizes` is empty, or has one entry for each id: the size in bytes of a transaction that the sender *offers* for
    request instead of pushing it, and 0 for an ordinary announcement.
    """

    verb: Verb
    topic: Topic
    ids: tuple[bytes, ...]
    sizes: tuple[int, ...] = ()


class Gone(NamedTuple):
    """The refusal of a request: the peer does not have these transactions or blocks."""

    topic: Topic
    ids: tuple[bytes, ...]


class GetBlockTransactions(NamedTuple):
    """A request for the transactions of a compact body that the mempool lacks. Empty `indexes` ask for all."""

    block_hash: bytes
    indexes: tuple[int, ...]


class BlockTransactions(NamedTuple):
    """The answer: transactions by index, decoded by the gate."""

    block_hash: bytes
    transactions: tuple[tuple[int, Transaction], ...]


def encode_status(status: Status) -> bytes:
    """Encode a status frame."""
    frame = Frame()
    weight = status.weight.to_bytes((status.weight.bit_length() + 7) // 8, "big")
    frame.status.head_hash = status.head_hash
    frame.status.height = status.height
    frame.status.weight = weight
    frame.status.finalized = status.finalized
    frame.status.first = status.first
    frame.status.silent = status.silent
    if status.evidence_age_ms is not None:
        # On the wire, 0 means that no age is given.
        frame.status.evidence_age_ms = max(1, status.evidence_age_ms)
    if status.neighbours is not None:
        frame.status.neighbours.ids.extend(sorted(status.neighbours.ids)[:NEIGHBOURS_MAX])
        frame.status.neighbours.all_but = status.neighbours.all_but
        frame.status.neighbours.SetInParent()  # marks the field as present even if it is empty
    return frame.SerializeToString()


def encode_engine(payload: bytes, short_ids: bytes | None, *, public: bool) -> bytes:
    """Encode a consensus message as a frame. `short_ids` is its block's compact body; `public` marks gossip."""
    if short_ids is None and not public and (prefix := _PREFIXES.get(len(payload))):
        return prefix + payload
    frame = Frame()
    envelope = frame.public_message if public else frame.engine
    envelope.payload = payload
    if short_ids is not None:
        envelope.body.short_ids = short_ids
        envelope.body.SetInParent()  # an empty block's body must differ from no body
    return frame.SerializeToString()


def short_payload(frame: bytes) -> bytes:
    """Invert the fast path of `encode_engine`. Return b"" for any other frame, which needs `parse`."""
    prefix = _PREFIX_BY_FRAME_SIZE.get(len(frame))
    return frame[len(prefix) :] if prefix and frame.startswith(prefix) else b""


def encode_transactions(raws: Iterable[bytes]) -> bytes:
    """Encode transactions as a frame. The caller keeps to TRANSACTIONS_PER_FRAME_MAX."""
    frame = Frame()
    frame.transactions.raw.extend(raws)
    return frame.SerializeToString()


def encode_announcement(verb: Verb, topic: Topic, ids: Sequence[bytes], sizes: Sequence[int] = ()) -> bytes:
    """Encode a Plumtree control frame."""
    frame = Frame()
    frame.announcement.verb = _VERBS[verb]
    frame.announcement.topic = topic.value
    frame.announcement.ids.extend(ids)
    frame.announcement.sizes.extend(sizes)
    return frame.SerializeToString()


def encode_gone(topic: Topic, ids: Sequence[bytes]) -> bytes:
    """Encode `Gone`, as an IHAVE (the default verb) without ids."""
    return Frame(announcement={"topic": topic.value, "gone": ids}).SerializeToString()


def encode_get_headers(ask: GetHeaders) -> bytes:
    """Encode a request for headers. Its `request` is a number that the answer repeats.

    `locator` samples the hashes of our branch, newest first, so that the peer finds where to begin. `target` is the
    hash of the block to reach, or empty for the peer's head.
    """
    frame = Frame()
    frame.get_headers.request = ask.request
    frame.get_headers.locator.extend(ask.locator)
    frame.get_headers.count = ask.count
    frame.get_headers.target = ask.target
    return frame.SerializeToString()


def encode_headers(answer: Headers) -> bytes:
    """Encode headers, each with its certificate: the consensus protocol's proof for the block, or b"" if none."""
    frame = Frame()
    frame.headers.request = answer.request
    frame.headers.headers.extend(header.encoded for header, _ in answer.items)
    frame.headers.certificates.extend(certificate for _, certificate in answer.items)
    return frame.SerializeToString()


def encode_get_bodies(ask: GetBodies) -> bytes:
    """Encode a request for bodies."""
    frame = Frame()
    frame.get_bodies.request = ask.request
    frame.get_bodies.hashes.extend(ask.hashes)
    frame.get_bodies.results_of = ask.results_of
    return frame.SerializeToString()


def encode_bodies(answer: Bodies) -> bytes:
    """Encode bodies with their block hashes."""
    items = [(block_hash, rlp.encode(raws)) for block_hash, raws in answer.items]
    return frame_bodies(answer.request, items, answer.results)


def frame_bodies(request: int, items: Sequence[tuple[bytes, bytes]], results: bytes = b"") -> bytes:
    """Encode the same frame as `encode_bodies`, from pairs of (block hash, body that is RLP-encoded already)."""
    frame = Frame()
    frame.bodies.request, frame.bodies.results = request, results
    frame.bodies.hashes.extend(block_hash for block_hash, _ in items)
    frame.bodies.bodies.extend(body for _, body in items)
    return frame.SerializeToString()


def encode_get_block_transactions(ask: GetBlockTransactions) -> bytes:
    """Encode a request for the missing part of a compact block."""
    frame = Frame()
    frame.get_block_transactions.block_hash = ask.block_hash
    frame.get_block_transactions.indexes.extend(ask.indexes)
    return frame.SerializeToString()


def encode_block_transactions(block_hash: bytes, items: Sequence[tuple[int, bytes]]) -> bytes:
    """Encode an answer with raw transactions by index."""
    frame = Frame()
    answer = frame.block_transactions
    answer.block_hash = block_hash
    answer.indexes.extend(index for index, _ in items)
    answer.raw.extend(raw for _, raw in items)
    return frame.SerializeToString()


def parse(data: bytes) -> Frame:
    """Parse a protobuf frame. Raises DecodeError."""
    if len(data) > FRAME_BYTES_MAX:
        raise DecodeError("frame-size", f"{len(data)} bytes, at most {FRAME_BYTES_MAX}")
    frame = Frame()
    try:
        frame.ParseFromString(data)
    except ProtobufError as error:
        raise DecodeError("frame-protobuf", str(error)) from None
    return frame


def bounded(name: str, count: int, limit: int) -> None:
    """Raise DecodeError if the repeated field `name` has over `limit` elements. Call it before reading them."""
    if count > limit:
        raise DecodeError(f"{name}-count", f"{count}, at most {limit}")


def hashes(items: Sequence[bytes]) -> tuple[bytes, ...]:
    """Return the items as a tuple. Raises DecodeError unless each has 32 bytes."""
    digests = tuple(items)
    for size in dict.fromkeys(map(len, digests)):
        if size != HASH_BYTES:
            raise DecodeError("hash-size", f"{size} bytes, expected {HASH_BYTES}")
    return digests


__all__ = [
    "Announced",
    "BlockTransactions",
    "Bodies",
    "ConsensusMessage",
    "FarAhead",
    "Frame",
    "GetBlockTransactions",
    "GetBodies",
    "GetHeaders",
    "Headers",
    "Neighbours",
    "Stale",
    "Status",
    "Transactions",
]
