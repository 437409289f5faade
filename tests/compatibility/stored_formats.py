"""Samples of what nodes share outside their engines' messages: frames, signed digests, rows and draws.

Their results are in `protocols/formats*`. Keep the inputs of a stored sample; add another one, and call `save_new`.
Fields are set by name, so that a new order shows.
"""

from dataclasses import replace
from functools import partial

from stored_runs import FOLDER, SIGNERS, SUFFIX, Replica, plain, read, write

from raclette.chain.compact import encode_short_ids
from raclette.chain.genesis import Genesis
from raclette.chain.header import Header
from raclette.chain.presets import sample_key
from raclette.chain.receipt import Receipt
from raclette.chain.results import Results
from raclette.chain.validator_registry import Member
from raclette.gossip.events import Topic, Verb
from raclette.ledgers.data import sign_entry
from raclette.live import wire_pb2 as link_schema
from raclette.live.tracker.records import PeerRecord, leave_digest
from raclette.live.transport import bootstrap, controls, frames
from raclette.live.transport.contract import ChainIdentity, PeerAddress, PeerHello, Role, Service
from raclette.live.transport.limits import TRANSPORT_VERSION
from raclette.live.transport.tls import PUBLIC_AUTHORITY_SEED
from raclette.node import wire
from raclette.node import wire_pb2 as node_schema
from raclette.node.host import Lane
from raclette.node.peers.scores import _Record
from raclette.primitives.hashing import sha256
from raclette.protocols.ballot.phases import leader_of
from raclette.protocols.ballot.weights import register_of
from raclette.protocols.committee import Committee
from raclette.protocols.mysticeti.sealed_branch import SealedBranch
from raclette.protocols.nakamoto.message import BlockAnnouncement
from raclette.protocols.nakamoto.message import encode as encode_block
from raclette.protocols.senate.lottery import make_ticket

A, B, C, D, E = (sha256(bytes([number])) for number in range(5))
GENESIS = {"config": {"chainId": 7, "protocol": "nakamoto", "ledger": "data"}}
RESULTS = Results((Receipt(True, 5), Receipt(False, 9, type=2)), {A: B, C: None})
HEADER = Header(
    parent_hash=A,
    number=11,
    timestamp=12,
    beneficiary=B[:20],
    state_root=B,
    transactions_root=C,
    receipts_root=D,
    difficulty=13,
    gas_limit=15,
    gas_used=14,
    extra_data=b"cheese",
    mix_hash=E,
    nonce=C[:8],
    base_fee=16,
)
CHAIN = ChainIdentity(chain_id=7, genesis_hash=A)


def node_frames(decode_transaction):
    """Yield the name, content and encoding of each frame between nodes of `GENESIS`."""
    raws = tuple(sign_entry(sample_key(0), chain_id=7, data=data) for data in (b"one", b"two"))
    first, second = map(decode_transaction, raws)
    status = partial(wire.Status, head_hash=A, height=9, weight=70_000, finalized=8)
    for name, content, encode in (
        ("silent status", status(first=3, silent=True), wire.encode_status),
        ("status", status(neighbours=wire.Neighbours(ids=frozenset({B, C}), all_but=True)), wire.encode_status),
        ("get headers", wire.GetHeaders(request=2, locator=(A, B), count=3, target=C), wire.encode_get_headers),
        ("headers", wire.Headers(request=4, items=((HEADER, b""),)), wire.encode_headers),
        ("get bodies", wire.GetBodies(request=5, hashes=(A, B)), wire.encode_get_bodies),
        ("bodies", wire.Bodies(request=6, items=((A, raws), (B, ()))), wire.encode_bodies),
        ("get results", wire.GetBodies(request=7, hashes=(), results_of=C), wire.encode_get_bodies),
        ("results", wire.Bodies(request=8, items=(), results=RESULTS.encode()), wire.encode_bodies),
        ("get missing", wire.GetBlockTransactions(block_hash=A, indexes=(2, 5)), wire.encode_get_block_transactions),
    ):
        yield name, content, encode(content)
    missing = wire.BlockTransactions(block_hash=A, transactions=((2, first), (5, second)))
    yield "missing", missing, wire.encode_block_transactions(A, [(2, first.raw), (5, second.raw)])
    yield "transactions", wire.Transactions((first, second)), wire.encode_transactions(raws)
    for verb in Verb:
        for topic in Topic:
            announced = wire.Announced(verb=verb, topic=topic, ids=(A, B))
            yield f"{verb.name} {topic.name}", announced, wire.encode_announcement(verb, topic, (A, B))
    offer = wire.Announced(verb=Verb.IHAVE, topic=Topic.TRANSACTIONS, ids=(A, B), sizes=(48_000, 0))
    yield "offer", offer, wire.encode_announcement(*offer)
    block, short_ids = BlockAnnouncement(HEADER), encode_short_ids((A, B))
    for name, public in (("direct block", False), ("public block", True)):
        content = wire.ConsensusMessage(message=block, short_ids=short_ids, public=public)
        yield name, content, wire.encode_engine(encode_block(block), short_ids, public=public)


def control_frames():
    """Yield the name, content and encoding of each frame of the link itself."""
    for role in Role:
        hello = PeerHello(
            node_id=B, host="a.example", port=30, name="brie", role=role, instance=C[:8], software="0.17.0", rules=5
        )
        greeting = controls.Greeting(version=TRANSPORT_VERSION, chain=CHAIN, hello=hello)
        yield f"hello of {role.name}", greeting, controls.encode_hello(hello, CHAIN)
    greeting = greeting._replace(hello=replace(hello, rule_digest=A))
    yield "hello with a rule's digest", greeting, controls.encode_hello(greeting.hello, CHAIN)
    yield "ping", controls.Ping(nonce=2), controls.encode_ping(nonce=2)
    yield "pong", controls.Pong(nonce=3, time=4), controls.encode_pong(nonce=3, time=4)
    yield "goodbye", controls.Goodbye(reason="a", detail="b"), controls.encode_goodbye(reason="a", detail="b")
    yield "get genesis", controls.GetGenesis(offset=5, length=6), controls.encode_get_genesis(offset=5, count=6)
    request = controls.GetSnapshot(id=A, offset=7, length=8)
    yield "get snapshot", request, controls.encode_get_snapshot(A, offset=7, count=8)


def encodings():
    """Yield the name and bytes of each other format."""
    peer, tracker, node = (PeerAddress(node_id=node_id, host="a.example", port=30) for node_id in (B, C, D))
    genesis = bootstrap.GenesisPart(
        CHAIN,
        size=9,
        offset=2,
        data=b"{}",
        peers=(peer,),
        tracker=tracker,
        resets=(E,),
        first=3,
        final=4,
        nodes=(node,),
    )
    yield "genesis part", bootstrap.encode_part(genesis)
    yield "snapshot part", bootstrap.encode_snapshot_part(bootstrap.SnapshotPart(id=A, size=9, offset=2, data=b"rows"))
    yield "certified headers", wire.encode_headers(wire.Headers(request=4, items=((HEADER, b"certificate"),)))
    yield "vote frame", wire.encode_engine(A + B + C, None, public=False)
    yield "tags of the link", bytes([frames.CONTROL_TAG, frames.GENESIS_TAG, frames.SNAPSHOT_TAG])
    for service in Service:
        for lane in Lane:
            yield f"head of {service.name} {lane.name}", frames.frame_head(frames.tag_of(service, lane), 70_000)
    yield "TLS authority", PUBLIC_AUTHORITY_SEED
    record = PeerRecord(chain_id=7, node_id=A, name="brie", account_key=b"\2" + B, host="a.example", port=3, sequence=4)
    yield "peer record", record.signed(SIGNERS[0]).to_wire().SerializeToString()
    yield "leave", leave_digest(chain_id=7, node_id=A, sequence=4)
    yield "score", _Record(points=2, since=3, banned_until=4, bans=5).encode()
    yield "sealed branch", SealedBranch(floor=2, number=3, block_hash=A).encode()
    yield "genesis with defaults", Genesis(protocol="pbft", ledger="bank").digest


def draws():
    """Yield the name and result of each rule that needs more validators or rounds than a stored run has."""
    ids = [sha256(b"member %d" % number) for number in range(50)]
    members = [Member(node_id=node_id, account=node_id[-20:], stake=node_id[0] % 30) for node_id in sorted(ids)]
    for name, by_stake in (("rank", False), ("stake", True)):
        register = register_of(members, by_stake=by_stake)
        yield f"ballot's weights by {name}", register.weights
        yield f"ballot's leaders by {name}", [leader_of(register, A, number) for number in range(50)]
    tickets = [make_ticket(node_id, stake, sha256(node_id) + A) for stake, node_id in enumerate(ids[:12], 1)]
    yield "senate's lottery", [(ticket.surprisal, sum(map(ticket.beats, tickets))) for ticket in tickets]
    yield "quorums", [Committee(ids[:size], 7).quorum for size in range(1, 20)]
    for name, alternate in (("consecutive", False), ("alternating", True)):
        yield f"{name} turns", Committee(ids[:7], 7, (3, 1, 9, 2, 2, 5, 1), alternate=alternate).turns


def protobuf_fields():
    """Return the number and type of each field, also of the tracker's frames."""
    messages = [
        each for schema in (node_schema, link_schema) for each in schema.DESCRIPTOR.message_types_by_name.values()
    ]
    return {field.full_name: [field.number, field.type] for message in messages for field in message.fields}


def current_results():
    """Return what this code makes of each sample."""
    all_frames = (*node_frames(Replica(GENESIS, 0).node.decode), *control_frames())
    results = {name: encoded.hex() for name, _, encoded in all_frames}
    return results | {name: plain(value) for name, value in (*encodings(), *draws())} | protobuf_fields()


def stored_results():
    files = [read(path.name.removesuffix(SUFFIX)) for path in FOLDER.glob("formats*")]
    return {name: result for file in files for name, result in file["results"].items()}


def save_new(topic, written_by):
    """Store the results of the samples that no file has yet."""
    stored = stored_results()
    results = {name: result for name, result in current_results().items() if name not in stored}
    write("formats-" + topic, {"written_by": written_by, "results": results})
