"""Generator of spec/network.md, the wire protocol's specification, from the `.proto` files and the code's limits.

Run `make docs` after changing a message or a limit.
"""

import re
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any, NamedTuple

from raclette.chain.block import BLOCK_TRANSACTIONS_MAX
from raclette.chain.limits import RETENTION
from raclette.chain.mempool import SHORT_ID_BYTES, MempoolLimits
from raclette.gossip.events import Topic, Verb
from raclette.gossip.limits import TopicLimits
from raclette.live import snapshots, wire_pb2
from raclette.live.tracker import messages
from raclette.live.tracker.records import LEAVE_DOMAIN, RECORD_DOMAIN, PeerRecord
from raclette.live.transport import controls
from raclette.live.transport.bootstrap import (
    WAIT_SECONDS_MAX,
    GenesisPart,
    SnapshotPart,
    encode_part,
    encode_snapshot_part,
)
from raclette.live.transport.contract import ChainIdentity, PeerAddress, PeerHello, Role, Service
from raclette.live.transport.frames import CONTROL_TAG, GENESIS_TAG, SNAPSHOT_TAG, TAGS, frame_head, tag_of
from raclette.live.transport.genesis_source import GENESIS_BYTES_MAX, LINK_BYTES_PER_BYTE, SILENCE_SECONDS
from raclette.live.transport.limits import (
    BUSY_AFTER,
    BUSY_SILENCE,
    GENESIS_BYTES_PER_SECOND,
    GENESIS_PART_BYTES_MAX,
    GENESIS_PEERS_MAX,
    HELLO_BYTES_MAX,
    HOST_BYTES_MAX,
    NAME_BYTES_MAX,
    SNAPSHOT_PEERS_MAX,
    TRANSPORT_VERSION,
    TransportLimits,
)
from raclette.node import snapshot, wire
from raclette.node import wire_pb2 as node_pb2
from raclette.node.consensus import block_reassembly
from raclette.node.host import Lane
from raclette.node.peers import pulls
from raclette.node.sync import (
    BODIES_PER_REQUEST_MAX,
    HEADERS_PER_REQUEST_MAX,
    LOCATOR_MAX,
    GetBodies,
    GetHeaders,
    SyncLimits,
)
from raclette.node.sync.machine import AWAITED_MAX
from raclette.node.sync.peers import ANSWER_TIME, ROUND_TRIP_MAX
from raclette.node.sync.requests import MOVING_TIME_MAX
from raclette.primitives.signing import Ed25519Signer
from raclette.primitives.slow_links import SLOWEST_BYTES_PER_SECOND, time_to_carry
from raclette.primitives.units import KIBIBYTE, MILLISECOND, SECOND
from raclette.sim.network import BUSY_NS
from raclette.store.text_files import read_text

FOLDER = Path(wire_pb2.__file__).parent
# Most elements, or bytes, of a field. "message.field" as in the .proto files.
LIMITS = {
    "Hello.host": f"{HOST_BYTES_MAX} ASCII characters",
    "Hello.name": f"{NAME_BYTES_MAX} bytes, printable",
    "Goodbye.reason": f"{controls.REASON_CHARS_MAX} characters",
    "Goodbye.detail": f"{controls.DETAIL_CHARS_MAX} characters",
    "GetGenesis.count": f"{GENESIS_PART_BYTES_MAX:,}; more is cut to that",
    "GenesisPart.size": f"{GENESIS_BYTES_MAX:,}, for `raclette join`",
    "GenesisPart.data": f"{GENESIS_PART_BYTES_MAX:,} bytes",
    "GenesisPart.peers": f"{GENESIS_PEERS_MAX}",
    "GenesisPart.nodes": f"{SNAPSHOT_PEERS_MAX}",
    "GetSnapshot.count": f"{GENESIS_PART_BYTES_MAX:,}; more is cut to that",
    "SnapshotPart.data": f"{GENESIS_PART_BYTES_MAX:,} bytes",
    "PeerRecord.host": f"{HOST_BYTES_MAX} ASCII characters",
    "PeerRecord.name": f"1 to {NAME_BYTES_MAX} bytes, printable",
    "Joined.neighbours": f"{messages.NEIGHBOURS_MAX:,}",
    "Ack.ids": f"{messages.ACKS_MAX:,}",
    "Listed.records": f"{messages.PAGE_RECORDS:,}",
    "Status.weight": f"{wire.WEIGHT_BYTES_MAX} bytes",
    "Neighbours.ids": f"{wire.NEIGHBOURS_MAX:,}",
    "CompactBody.short_ids": f"{BLOCK_TRANSACTIONS_MAX:,} ids of {SHORT_ID_BYTES} bytes",
    "Transactions.raw": f"{wire.TRANSACTIONS_PER_FRAME_MAX:,}",
    "Announcement.ids": f"{wire.IDS_PER_FRAME_MAX:,}",
    "Announcement.sizes": "as many as ids",
    "GetHeaders.locator": f"{LOCATOR_MAX}",
    "GetHeaders.count": f"{HEADERS_PER_REQUEST_MAX}",
    "Headers.headers": f"{HEADERS_PER_REQUEST_MAX}",
    "Headers.certificates": "as many as headers",
    "GetBodies.hashes": f"{BODIES_PER_REQUEST_MAX}",
    "Bodies.hashes": "as many as bodies",
    "Bodies.bodies": f"{BODIES_PER_REQUEST_MAX}",
    "GetBlockTransactions.indexes": f"{BLOCK_TRANSACTIONS_MAX:,}",
    "BlockTransactions.indexes": f"{BLOCK_TRANSACTIONS_MAX:,}",
    "BlockTransactions.raw": "as many as indexes",
}
# Purposes that need more than the comment in the file.
PURPOSES = {"PublicMessage": "A consensus message for all nodes, spread by gossip. Its id is the hash of its block."}
_MESSAGE = re.compile(r"((?://[^\n]*\n)*)message (\w+) \{\n(.*?)\n\}", re.DOTALL)
_FIELD = re.compile(r"^ +((?:repeated )?[\w.]+) (\w+) = (\d+);(?: *// *(.*))?$", re.MULTILINE)


class Field(NamedTuple):
    """A line of a message."""

    number: int
    name: str
    type: str
    meaning: str


class Described(NamedTuple):
    """A message of a .proto file, with the comments there."""

    name: str
    purpose: str
    fields: tuple[Field, ...]


def described(file: Path) -> dict[str, Described]:
    """Parse the messages of a .proto file, by name."""
    found = {}
    for comment, name, body in _MESSAGE.findall(read_text(file)):
        fields = [Field(int(number), key, kind, said) for kind, key, number, said in _FIELD.findall(body)]
        purpose = " ".join(line.removeprefix("//").strip() for line in comment.splitlines())
        found[name] = Described(name, PURPOSES.get(name, purpose), tuple(fields))
    return found


def page() -> str:
    """Return the document in Markdown."""
    transport, node = described(FOLDER / "wire.proto"), described(FOLDER.parent / "node" / "wire.proto")
    parts = [_introduction(), _connection(), _frames()]
    parts += ["## Transport\n", _messages(transport, "Control"), _order()]
    parts += [_without_genesis(), _table(transport["GenesisPart"]), _snapshots(), _table(transport["SnapshotPart"])]
    parts += [f"## Between nodes\n\n{NODES}", _messages(node, "Frame"), _verbs(), _slow_links()]
    parts += [f"## Between peer and tracker\n\n{TRACKER}", _messages(transport, "TrackerFrame"), _signatures()]
    parts += [_examples()]
    return "\n".join(parts)


def _introduction() -> str:
    return """# The network protocol

What nodes (peers) and trackers send each other: enough for a program in any language to link with a Raclette node.
Generated from the limits in the code and the `.proto` files
(`raclette/live/wire.proto` for transport and tracker, `raclette/node/wire.proto` for nodes). Consensus messages
travel inside these frames; each protocol specifies its own in its [page](README.md).

| layer | what it does |
|---|---|
| TCP | one connection for each pair of processes |
| TLS 1.3 | encrypts, and proves each side's key |
| frames | length, tag, payload |
| protobuf (proto3) | the payload: one message with exactly one `body` or `content` |
"""


def _connection() -> str:
    limits = TransportLimits()
    return f"""## Connection

1. The dialler opens a TCP connection, and TLS 1.3 on it, without session tickets. The server name is ignored.
2. Both sides show a certificate for an Ed25519 key. **That key, 32 bytes, is the node's id.** An authority whose
   private key is public signs the certificate, so that TLS libraries accept it; its seed is the SHA-256 of
   `raclette: the authority whose key everybody knows`. That signature proves nothing, and dates are ignored: the
   handshake itself proves the id.
3. The dialler sends `Hello`. The acceptor compares version ({TRANSPORT_VERSION}), chain id and genesis hash, and
   answers with its own `Hello`, or with `Goodbye` and the reason. TLS and both hellos take at most
   {limits.handshake_timeout // SECOND} s.
   A dialler that has no genesis file sends [`GetGenesis`](#peers-without-a-genesis-file) instead.
4. Nodes then send `Status`, peers of a tracker `Join`.

If two processes dial each other at once, the connection that the one with the lower id opened stays. The other one ends
with `Goodbye` `duplicate`, after what was sent on it has been read.
"""


def _frames() -> str:
    rows = [(CONTROL_TAG, "`Control`", "all", f"{HELLO_BYTES_MAX // KIBIBYTE} KiB")]
    rows.append((GENESIS_TAG, "`GenesisPart`", "all", f"{GENESIS_PART_BYTES_MAX // KIBIBYTE} KiB of `data`"))
    rows.append((SNAPSHOT_TAG, "`SnapshotPart`", "all", f"{GENESIS_PART_BYTES_MAX // KIBIBYTE} KiB of `data`"))
    sizes = {
        Service.NODE: ("`Frame`", TransportLimits().frame_bytes_max),
        Service.TRACKER: ("`TrackerFrame`", messages.TRACKER_FRAME_BYTES_MAX),
    }
    for tag, (service, lane) in sorted(TAGS.items()):
        name, size = sizes[service]
        rows.append((tag, name, lane.name.lower(), f"{size // KIBIBYTE:,} KiB"))
    table = "\n".join(f"| `{tag:02x}` | {name} | {lane} | {size} |" for tag, name, lane, size in rows)
    return f"""## Frames

| bytes | |
|---|---|
| 4 | length of what follows, big-endian: 1 for the tag, and the payload |
| 1 | tag |
| rest | payload |

| tag | payload | lane | largest payload |
|---|---|---|---|
{table}

Lanes are send queues: consensus is sent first, then blocks, then transactions. The order within a lane is kept.
Frames with an unknown tag are ignored. An empty frame, or one that is too large, ends the link.
"""


def _messages(known: dict[str, Described], top: str) -> str:
    """Render a table for each message that `top` can hold, recursively."""
    chosen: list[str] = []
    waiting = [field.type for field in known[top].fields]
    while waiting:
        name = waiting.pop(0).removeprefix("repeated ")
        if name in known and name not in chosen:
            chosen.append(name)
            waiting += [field.type for field in known[name].fields]
    numbers = ", ".join(f"`{field.name}` {field.number}" for field in known[top].fields)
    return f"`{top}` holds one of: {numbers}.\n\n" + "\n".join(_table(known[name]) for name in chosen)


def _table(message: Described) -> str:
    lines = [f"### {message.name}\n", *([f"{message.purpose}\n"] if message.purpose else [])]
    lines += ["| | field | type | at most | |", "|---|---|---|---|---|"]
    for field in message.fields:
        limit = LIMITS.get(f"{message.name}.{field.name}", "")
        lines.append(f"| {field.number} | `{field.name}` | {field.type} | {limit} | {field.meaning} |")
    return "\n".join(lines) + "\n"


def _order() -> str:
    limits = TransportLimits()
    return f"""Each side sends `Ping` every {limits.ping_interval // SECOND} s, and closes a link that was silent for
{limits.silence_timeout // SECOND} s. A peer that sends more than {limits.inbound_frames_per_second:,} frames or
{limits.inbound_bytes_per_second >> 20} MiB a second is read more slowly. Peers of one network, except validators, share
{limits.network_bytes_per_second >> 20} MiB a second.
"""


def _slow_links() -> str:
    rate, window = SLOWEST_BYTES_PER_SECOND * 8 // 1_000, pulls.WINDOW_BYTES >> 10
    return f"""## Slow links

A deadline measures silence, not duration, and nothing is requested again while its answer is arriving, within the
bounds below. The slowest supported link carries {rate} kbit/s for each connection.

Each connection has one progress clock. The link is *busy* once a frame has been arriving, or the send buffer has been
full, for {BUSY_AFTER // MILLISECOND} ms. Each further byte keeps the link busy for the time that the slowest link needs
for that byte, and at most for {BUSY_SILENCE // SECOND} s. In the simulator, a link is busy while its frames
wait or travel for more than {BUSY_NS // MILLISECOND} ms. TLS shows arriving bytes only in records of 16 KiB, so a
slow link may count as busy only after some seconds, and a request may be repeated meanwhile.

Sync takes a peer's quickest useful answer, up to {ROUND_TRIP_MAX // SECOND} s, as its *round trip*. That time counts
neither as transfer nor towards a deadline, for headers as for bodies. Sync asks a peer for the bodies that it would
transfer in {ANSWER_TIME // SECOND} s, judging by their gas and its last answer. It leaves out a peer whose round trip
exceeds four answers of another by over a second. A peer that has been slow is asked for bodies again once it owes no
answer, and a quick one ends its mark. A round trip is never revised upwards: if it grows by seconds during a catch-up,
that peer is asked for one block at a time until it reconnects.

Sync repeats a request only at a peer with room that would have answered twice by now; one of unknown speed gets it
at the bound below. Answers share the receiver's link, which can starve a connection, so no request for bodies
expires while any link is busy. A peer cuts a connection that starves for
{TransportLimits().silence_timeout // SECOND} s (`not-reading`); the receiver then reconnects and goes on.
A peer's speed is unknown until it has sent a body, so with fewer missing blocks than
peers, a slow peer can hold one until that bound.

A node *catches up* for 10 s after an answer with at least 16 new proven headers, while their sender claims over 32
blocks more than the node has. Meanwhile it requests no announced block or vote, and starts a fetch only on a stall
(RELAY-20 in [relay.md](relay.md)). Only a peer that has sent a full batch quickly takes over a request for headers; the
same holds for the first 4 s of any such request over a busy link. So a slow line carries little twice. In return, a
peer that stalls after its first answer can delay a follower's catch-up by about 10 s.

A node *offers* a transaction by an `IHAVE` with its size, instead of pushing it, if the transaction has more than
{pulls.LARGE_BYTES:,} bytes, if the link is busy, or after {window} KiB in one batch. The receiver requests it from one
peer by a `GRAFT`, a waiting block's transactions first. The receiver requests no more from a peer that owes
{window} KiB, and so bounds the sender's queue.
A promised transaction that waits is still pushed over an idle link, {window} KiB at a time.
The library's node pushes all entries.

A peer can offer a transaction and withhold it. So a request to a peer without a vote delays neither a block nor a
request to a validator. The receiver also asks each validator that owes it nothing else, until it has asked f + 1
validators. A burst at a single node therefore costs the other validators up to f further copies.

A peer can keep its link busy on purpose, so each wait also has a bound. Peers that are asked in turn add their waits.

| awaited | from a silent peer | from a peer whose link stays busy | then |
|---|---|---|---|
{_waits()}

A protocol's own timeouts do not wait, so a leader whose block is still arriving may lose its turn. The transactions
stay in the pools, and a later leader's block needs no second transfer. A vote cannot pass a frame that has begun to
leave, nor about 100 KiB in buffers; so small payments wait during a burst too. That figure holds on Linux, where
the node limits the kernel's unsent bytes by `TCP_NOTSENT_LOWAT`. On macOS the option only delays the signal that a
socket is writable, and Windows lacks it. There a vote can also wait behind the kernel's whole send buffer.
"""


def _waits() -> str:
    def s(nanoseconds: int) -> str:
        return f"{nanoseconds / SECOND:.3g} s"

    sync, gossip, answer = SyncLimits(), TopicLimits(), block_reassembly.ANSWER_TIMEOUT
    silent = (pulls.SILENT_TICKS + 1) * pulls.TICK
    offered = silent + time_to_carry(pulls.WINDOW_BYTES + MempoolLimits().transaction_bytes_max)
    announced = (gossip.graft_extensions + 1) * gossip.graft_delay
    block, others = s(block_reassembly.MOVING_MAX * answer), s(block_reassembly.UNHEARD_MAX * answer)
    overtaken = sync.unheard_ticks * sync.tick
    synced = f"{s(overtaken)}; {s(overtaken + MOVING_TIME_MAX + sync.deadline)} at first without a faster peer"
    answered = f"{others} once all validators among the holders are asked; {block} if all holders are asked and busy"
    awaited = f"{s(overtaken)}, at a node that lacks at most {AWAITED_MAX} blocks"
    cut, file = s(TransportLimits().silence_timeout), f"{SILENCE_SECONDS:g} s"
    file_rate = SLOWEST_BYTES_PER_SECOND // LINK_BYTES_PER_BYTE
    rows = (
        ("an offered transaction", s(silent), s(offered), "it counts as announced by its other holders"),
        ("an announced item", s(gossip.graft_delay), s(announced), "other announcers are asked"),
        ("a block's offered transactions", s(answer), f"{block} if all its holders are busy", "its holders are asked"),
        ("`BlockTransactions`", f"{s(answer)} at first", answered, "the next holder is asked"),
        ("a validator's block that sync needs too", "", awaited, "sync requests its body"),
        ("`Headers`, `Bodies`", f"{s(sync.deadline)} at first", synced, "another peer is asked"),
        ("room in a full send buffer", cut, f"{cut} for about 100 KiB", "the link is cut (`not-reading`)"),
        ("a genesis file or snapshot", file, f"{file} behind {file_rate:,} bytes a second", "the download fails"),
    )
    return "\n".join(f"| {' | '.join(row)} |" for row in rows)


def _without_genesis() -> str:
    limits = TransportLimits()
    return f"""## Peers without a genesis file

A new machine knows only the address of a node or tracker. It sends `GetGenesis` as its first frame, and gets a
`GenesisPart` (tag `{GENESIS_TAG:02x}`); then it asks for the next part, until it has `size` bytes. This connection
never becomes a link. It counts as a handshake, so the node closes it after {limits.handshake_timeout // SECOND} s; the
peer opens another one and goes on at the same offset. With the genesis hash that it has computed from the file, it then
links as any other peer.

- One request at a time: a second one before the answer has been read ends the connection (`genesis-flood`).
- A node sends all such peers together {GENESIS_BYTES_PER_SECOND >> 20} MiB/s at most. It delays answers for up to
  {WAIT_SECONDS_MAX:.0f} s, and refuses further ones with `Goodbye` `busy`.
- A tracker answers with its own id in `tracker`; its address is the one that was dialled.
- `Goodbye` `no-genesis`: the operator has switched it off (`network.share_genesis`).
- Nothing in the answer is proven, except the node's own id by TLS. Operators compare the genesis hash with one
  from another source.
"""


def _snapshots() -> str:
    headers = RETENTION.snapshot_headers
    return f"""## Snapshots

Every node announces its range of blocks by `first` and `final` in its `GenesisPart`. If `final` is not 0 and the
protocol has [terms](terms.md), the node also offers snapshots. A peer sends
`GetSnapshot` instead of a `Hello`, and gets a `SnapshotPart` (tag `{SNAPSHOT_TAG:02x}`). Connections, rate limit and
permissions are those of `GetGenesis`. No such message travels on a link, so none counts against a peer.

- `Goodbye` `no-snapshot`: the node makes none, or cannot write one now.
- A node writes a new one on request, once {snapshots.FRESH_BLOCKS} more blocks are final or a term has ended.
  It then pauses for {snapshots.PAUSE_SECONDS:.0f} s, or {snapshots.PAUSE_FACTOR} times as long as the write took.
- It keeps {snapshots.FILES_MAX} files at most. The older gives way after {snapshots.IDLE_SECONDS:.0f} s without a
  request, or at the age of {snapshots.FORCED_EVICTION_SECONDS / 60:.0f} minutes.

The file has the frames of a backup (`raclette/store/row_file.py`), with `kind` `snapshot` and `snapshot_format`
{snapshot.FORMAT} in its manifest. Its tables come in this order:

| table | rows | the receiver checks |
|---|---|---|
| `consensus` | term: border or reset, oldest first | each from genesis on (TERM-33); a reset must be known |
| `headers` | hash: header; the block's and up to {headers:,} below | parent hashes; every border is listed |
| `certificates` | hash: certificate; of the blocks that have a body | each by its term; the snapshot's block has one |
| `bodies` | hash: RLP list of transactions; the last 1 to {RETENTION.snapshot_blocks} blocks | the transactions root |
| `receipts` | hash: RLP list of consensus receipts; the same blocks | the receipts root |
| `state` | key: value | the state root; every slot has an account, and every account its code |

The receiver builds the trie and the indexes itself. It drops code that no account has.
"""


NODES = """A block travels as its header in a consensus message, and its body as short ids. The receiver takes the
transactions from its mempool and asks for the others with `GetBlockTransactions`. Transactions and blocks spread by
Plumtree: whole to a few peers, as ids to the others, and [only as ids](#slow-links) where they would queue up.
A node that lacks blocks asks for headers first, checks them, and
then asks for bodies. Headers, transactions and bodies are RLP, as in Ethereum.
"""
TRACKER = """A tracker keeps the peers' records, assigns neighbours to new peers, and announces joins and departures.
Peers also send `Announce` to each other, to pass on addresses; nodes that do not support this ignore it.

Nodes and the library's peers keep three invariants, with the default limits:

1. **Peers link if either can reach the other.** Under the policy `all`, two peers of one tracker link within 30 s if
   both have a free place, in any order of joining. The newcomer dials at once, and the other peer after a second or
   two. Under the other policies, a peer with fewer links than its policy gives keeps trying listed peers; if the
   tracker names no policy, a peer without any link does.
2. **An address that Raclette chose is valid now, for its reader.** At each connection to the tracker, a peer announces
   its own end of that connection, and sets `locate`. The tracker adds the other end as `seen_at`, or `127.0.0.1` for
   its own machine. Readers try both, and read loopback as the host at which they reach the tracker. A peer listens
   only on loopback if its tracker does. An address that the user has set is announced as it is, without `locate`.
3. **A peer without a link says so** within 30 s, with the cause and the remedy, while its tracker lists other peers.

There is no relay, hole punching or UPnP: peers that cannot reach each other need a third that both can reach.
"""


def _verbs() -> str:
    verbs = ", ".join(f"{verb.name} {verb.value}" for verb in Verb)
    topics = ", ".join(f"{topic.name.lower()} {topic.value}" for topic in Topic)
    return f"Verbs of an `Announcement`: {verbs}. Topics: {topics}.\n"


def _signatures() -> str:
    return f"""### Signatures

Ed25519 (RFC 8032) over the SHA-256 of these, one after the other: the length of the domain (two bytes) and the domain;
for each field its length (four bytes) and the field. Lengths and numbers are big-endian, a number has eight bytes, and
texts are UTF-8.

| message | domain | fields |
|---|---|---|
| `PeerRecord` | `{RECORD_DOMAIN}` | chain_id, node_id, name, account_key, host, port, sequence |
| `Leave` | `{LEAVE_DOMAIN}` | chain_id, node_id, sequence |
"""


# Examples: one for each kind of message.

SIGNER = Ed25519Signer(bytes(range(32)))
HASH = bytes(range(0xA0, 0xC0))


def examples() -> Iterator[tuple[str, int, bytes, Any]]:
    """Yield name, tag, payload and parsed message of each example."""
    chain = ChainIdentity(2026, HASH)
    hello = PeerHello(SIGNER.public_key, "10.0.0.1", 7045, "ann", Role.NODE, b"instance")
    for name, payload in (
        ("Hello", controls.encode_hello(hello, chain)),
        ("Ping", controls.encode_ping(7)),
        ("Pong", controls.encode_pong(7, 1_700_000_000_000_000_000)),
        ("Goodbye", controls.encode_goodbye("shutdown")),
        ("GetGenesis", controls.encode_get_genesis(0, 4096)),
        ("GetSnapshot", controls.encode_get_snapshot(HASH, 4096, 4096)),
    ):
        yield name, CONTROL_TAG, payload, wire_pb2.Control.FromString(payload)
    node = PeerAddress(SIGNER.public_key, "10.0.0.1", 7045)
    payload = encode_part(GenesisPart(chain, 700, 0, b"(the first bytes)", (node,)))
    yield "GenesisPart", GENESIS_TAG, payload, wire_pb2.GenesisPart.FromString(payload)
    payload = encode_snapshot_part(SnapshotPart(HASH, 4112, 4096, b"(the last bytes)"))
    yield "SnapshotPart", SNAPSHOT_TAG, payload, wire_pb2.SnapshotPart.FromString(payload)
    consensus, blocks, transactions = (tag_of(Service.NODE, lane) for lane in Lane)
    for name, tag, payload in (
        ("Status", blocks, wire.encode_status(wire.Status(HASH, 12, 13, 12))),
        ("EngineMessage", consensus, wire.encode_engine(b"(consensus message)", None, public=False)),
        ("PublicMessage", blocks, wire.encode_engine(b"(block)", HASH[:SHORT_ID_BYTES], public=True)),
        ("Transactions", transactions, wire.encode_transactions([b"(transaction)"])),
        ("Announcement", transactions, wire.encode_announcement(Verb.IHAVE, Topic.TRANSACTIONS, [HASH])),
        ("GetHeaders", blocks, wire.encode_get_headers(GetHeaders(1, (HASH,), 64, b""))),
        ("GetBodies", blocks, wire.encode_get_bodies(GetBodies(2, (HASH,)))),
        ("GetBlockTransactions", blocks, wire.encode_get_block_transactions(wire.GetBlockTransactions(HASH, (0, 3)))),
        ("BlockTransactions", blocks, wire.encode_block_transactions(HASH, [(3, b"(transaction)")])),
    ):
        yield name, tag, payload, node_pb2.Frame.FromString(payload)
    record = PeerRecord(2026, SIGNER.public_key, "ann", b"", "10.0.0.1", 7045, 1).signed(SIGNER)
    for name, body in (
        ("Join", {"join": wire_pb2.Join(record=record.to_wire())}),
        ("Resolve", {"resolve": wire_pb2.Resolve(question=1, name="ben")}),
        ("List", {"list": wire_pb2.List(question=2)}),
        ("Alive", {"alive": wire_pb2.Alive(nonce=9)}),
        ("Ack", {"ack": wire_pb2.Ack(ids=[HASH])}),
    ):
        payload = messages.encode(**body)
        yield name, tag_of(Service.TRACKER, Lane.BLOCKS), payload, wire_pb2.TrackerFrame.FromString(payload)


def _examples() -> str:
    lines = ["## Examples\n", "Whole frames inside TLS, and their decoded fields. Bytes are in hexadecimal.\n"]
    for name, tag, payload, parsed in examples():
        frame = (frame_head(tag, len(payload)) + payload).hex()
        wrapped = "\n".join(frame[start : start + 116] for start in range(0, len(frame), 116))
        lines.append(f"**{name}**\n\n```text\n{wrapped}\n\n{chr(10).join(_said(parsed))}\n```\n")
    return "\n".join(lines)


def _said(message: Any, depth: int = 0) -> Iterator[str]:
    """Yield a line for each field that is set."""
    for field, value in message.ListFields():
        for one in value if isinstance(value, Sequence) and not isinstance(value, str | bytes) else [value]:
            start = f"{'  ' * depth}{field.name}"
            if hasattr(one, "ListFields"):
                yield f"{start}:"
                yield from _said(one, depth + 1)
            else:
                yield f"{start}: {one.hex() if isinstance(one, bytes) else one}"
