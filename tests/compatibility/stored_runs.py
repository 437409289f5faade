"""Writer and reader of the runs in `protocols`. docs/project/testing.md says how to add one.

A file is compressed JSON: a genesis, a certified chain, the frames that one validator received at its beginning, and
snapshots. A snapshot has a node's database, what the node restores from it, and messages and evidence that it can read.
Databases list their rows by position in `rows`.
"""

import json
import lzma
from collections.abc import Mapping
from dataclasses import fields, is_dataclass
from enum import Enum
from hashlib import sha256
from pathlib import Path

from raclette.chain.block import Block
from raclette.chain.genesis import Genesis
from raclette.chain.header import Header
from raclette.engine.contract import optional_members
from raclette.node import host
from raclette.node.node import Node, NodeConfig
from raclette.primitives.signing import Ed25519Signer, Ed25519Verifier
from raclette.primitives.units import SECOND
from raclette.protocols.terms import Term, TermsEngine
from raclette.store.contract import Batch, Table
from raclette.store.memory import MemoryStore

FOLDER = Path(__file__).with_name("protocols")
CHECKSUMS = FOLDER / "SHA256SUMS"
SUFFIX = ".json.xz"
VERIFIER = Ed25519Verifier()
SIGNERS = [Ed25519Signer(sha256(b"cluster %d" % index).digest()) for index in range(7)]
ROUNDS = range(24)
# The name in the files of each field that the product has renamed since, by its class and new name.
FORMER_NAMES: dict[tuple[type, str], str] = {}


def read(name):
    return json.loads(lzma.decompress((FOLDER / (name + SUFFIX)).read_bytes()))


def write(name, stored):
    """Write a file and list its checksum. Raises FileExistsError instead of replacing a file."""
    data = lzma.compress(json.dumps(stored, indent=1).encode())
    with (FOLDER / (name + SUFFIX)).open("xb") as file:
        file.write(data)
    with CHECKSUMS.open("a") as file:
        file.write(f"{sha256(data).hexdigest()}  {name}{SUFFIX}\n")


def plain(value):
    """Return a value as JSON data, with the names of its fields. Blocks and terms appear as their hashes."""
    match value:
        case Enum():
            return value.name
        case None | int() | str():
            return value
        case bytes():
            return value.hex()
        case Header() | Block():
            return value.hash.hex()
        case Term():
            return value.id.hex()
        case Mapping():
            return plain(sorted(value.items()))
        case list() | tuple() if not hasattr(value, "_fields"):
            return list(map(plain, value))
    names = [field.name for field in fields(value)] if is_dataclass(value) else value._fields
    return {FORMER_NAMES.get((type(value), name), name): plain(getattr(value, name)) for name in names}


def describe_message(message):
    return {"kind": message.kind, "fields": plain(message), "claims": plain(message.claims())}


def rows_of(store):
    return [(table.value, key.hex(), value.hex()) for table in Table for key, value in store.scan(table)]


class Replica:
    """A node with the key `SIGNERS[index]` on a database with these rows. Its timers run; its frames go nowhere."""

    def __init__(self, genesis, index, rows=()):
        store = MemoryStore()
        store.write(Batch(*((Table(table), bytes.fromhex(key), bytes.fromhex(value)) for table, key, value in rows)))
        beneficiary = sha256(SIGNERS[index].public_key).digest()[:20]
        self.node = Node(NodeConfig(Genesis.from_json(genesis), SIGNERS[index], beneficiary), store)
        self.faults = []
        # Every (key, value) that the engine's table has had after an event.
        self.records = set()
        self._timers = {}

    @property
    def engine(self):
        """The protocol's own engine, without the one that changes its validators."""
        return self.node.engine.inner if isinstance(self.node.engine, TermsEngine) else self.node.engine

    def start(self, now):
        self._handle(host.NodeStarted(now))
        for signer in SIGNERS:
            if signer.public_key != self.node.node_id:
                self._handle(host.Connected(now, signer.public_key))

    def run_until(self, now):
        while self._timers and min(self._timers.values()) < now:
            name = min(self._timers, key=self._timers.get)
            self._handle(host.Fired(self._timers.pop(name), name))

    def receive(self, now, sender, frame):
        self.run_until(now)
        parcel = self.node.gate.open(bytes.fromhex(frame), VERIFIER)
        self._handle(host.Delivered(now, SIGNERS[sender].public_key, parcel))

    def replay(self, start, frames):
        """Start the node, and give it each (time, sender, frame)."""
        self.start(start)
        for now, sender, frame in frames:
            self.receive(now, sender, frame)
        self.run_until(now + SECOND)

    def _handle(self, event):
        for effect in self.node.handle(event):
            match effect:
                case host.SetTimer(name, delay):
                    self._timers[name] = event.now + delay
                case host.CancelTimer(name):
                    self._timers.pop(name, None)
                case host.Noted("fault", detail):
                    self.faults.append(detail)
        self.records.update(self.node.store.scan(Table.CONSENSUS))

    def restart(self, now):
        """Start the node; return what it has restored from its database."""
        node = self.node
        reader = optional_members(node.engine).promise_reader
        records = node.store.scan(Table.CONSENSUS) if reader else ()
        restored = {
            "head": plain(node.chain.head),
            "final": plain(node.chain.finalized),
            "promises": plain([promise for record in records for promise in reader.in_record(*record)]),
            # Only engines with their own formats of records have it; the others store messages and blocks.
            "records": plain(getattr(self.engine, "_restored", None)),
            "approvals": plain(node.engine.offers(now)) if node.terms else None,
            "silence": plain(node.record.silence),
        }
        self.start(now)
        return restored | {"validators": plain(node.engine.validators()), "leaders": plain(self._leaders())}

    def _leaders(self):
        engine = self.engine
        match engine.name:
            case "pbft":
                leader = engine.core.committee.primary
            case "simplex":
                leader = engine.core.committee.leader
            case "hotstuff":
                leader = engine.leader
            case "mysticeti":
                leader = engine.leaders
            case "senate":
                leader = engine.core.work.senate.leader
            case _:
                return None
        return list(map(leader, ROUNDS))


class Writer:
    """A collector of samples for a new file, from nodes with the keys `SIGNERS`. Times are in nanoseconds."""

    def __init__(self, genesis):
        self._stored = {"genesis": genesis, "chains": [], "receptions": [], "snapshots": []}
        self._rows = {}

    def add_chain(self, chain, now, frames=()):
        """Record the blocks up to the head. `frames` are those that a node needs first, such as of a snail chain."""
        hashes = [chain.canonical(number).hash for number in range(1, chain.head.number + 1)]
        blocks = [(chain.block(block_hash).encoded, chain.certificate(block_hash)) for block_hash in hashes]
        sample = {"now": now, "frames": plain(frames), "blocks": plain(blocks), "final": plain(chain.finalized)}
        self._stored["chains"].append(sample)

    def add_reception(self, index, start, frames):
        """Record (time, sender, frame) of what a new validator received while no peer heard it, and its results."""
        replica = Replica(self._stored["genesis"], index)
        replica.replay(start, plain(frames))
        results = {"head": plain(replica.node.chain.head), "records": plain(sorted(replica.records))}
        self._stored["receptions"].append({"node": index, "now": start, "frames": plain(frames), **results})

    def add_snapshot(self, index, now, rows, payloads=(), evidence=()):
        """Record the `rows_of` a node's store, with encoded messages and evidence of its term or day."""
        replica = Replica(self._stored["genesis"], index, rows)
        restored = replica.restart(now)
        engine = replica.node.engine
        snapshot = {
            "node": index,
            "now": now,
            "rows": [self._rows.setdefault(row, len(self._rows)) for row in rows],
            "restored": restored,
            "messages": {payload.hex(): describe_message(engine.decode(payload)) for payload in payloads},
            "evidence": {proof.hex(): plain(engine.check_evidence(proof)) for proof in evidence},
        }
        self._stored["snapshots"].append(snapshot)

    def save(self, name, written_by):
        write(name, {"written_by": written_by, **self._stored, "rows": list(self._rows)})
