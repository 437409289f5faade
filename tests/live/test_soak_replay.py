"""Tests of the soak's recorder: a replay equals its recording, and fails if a setting or an input is different."""

import asyncio
import inspect
from dataclasses import fields, replace

import pytest
from soak.calls import INPUTS, READ_ONLY, describe
from soak.recorder import Recorder
from soak.recording import LENGTH_BYTES, pack, read, unpack, write
from soak.replay import Replayed, replay
from soak.replay_audit import audit_recordings

from raclette.chain.genesis import Genesis, even_alloc, sample_key
from raclette.chain.presets import SAMPLE_BALANCE
from raclette.chain.transaction import sign_transfer
from raclette.node.gate import NodeGate
from raclette.node.host import Connected, Delivered, NodeStarted, Transmit
from raclette.node.node import Node, NodeConfig
from raclette.primitives.errors import Refused
from raclette.primitives.hashing import sha256
from raclette.primitives.signing import Ed25519Signer, Ed25519Verifier
from raclette.primitives.units import SECOND
from raclette.store.contract import Batch, Store, Table
from raclette.store.memory import MemoryStore

SEED = sha256(b"recorded node")
SIGNER = Ed25519Signer(SEED)
GENESIS = Genesis(
    protocol="pbft",
    ledger="bank",
    protocol_parameters={"validators": ["0x" + SIGNER.public_key.hex()]},
    alloc=even_alloc(1, SAMPLE_BALANCE),
)
CONFIG = NodeConfig(GENESIS, SIGNER, bytes(20), verifier=Ed25519Verifier())
NOW = 1_000 * SECOND


def pay(node, nonce):
    raw = sign_transfer(sample_key(0), chain_id=GENESIS.chain_id, nonce=nonce, to=bytes(20), value=1)
    node.submit(NOW + nonce * SECOND, node.decode(raw))


@pytest.fixture
def recording(tmp_path):
    """Record a lone validator's second run: it hears a peer, makes block 2, and refuses a transfer."""
    store, path = MemoryStore(), tmp_path / "recording"
    earlier = Node(CONFIG, store)
    earlier.handle(NodeStarted(NOW))
    pay(earlier, 0)
    peer = Node(replace(CONFIG, signer=Ed25519Signer(bytes(32))), MemoryStore())
    peer.handle(NodeStarted(NOW))
    status = next(one for one in peer.handle(Connected(NOW, SIGNER.public_key)) if isinstance(one, Transmit))
    with path.open("wb") as file:
        node = Recorder(file, CONFIG, store).node
        node.handle(NodeStarted(NOW))
        node.handle(Connected(NOW, peer.node_id))
        parcel = node.gate.open(status.frame, Ed25519Verifier())
        store.write(Batch((Table.PEERS, b"the host's row", b"")))
        node.handle(Delivered(NOW, peer.node_id, parcel))
        pay(node, 1)
        with pytest.raises(Refused):
            pay(node, 0)
    assert node.chain.finalized.number == 2
    return path


@pytest.mark.parametrize(("part", "kind"), [("node", Node), ("gate", NodeGate), ("store", Store)])
def test_every_public_method_is_recorded_or_listed_as_read_only(part, kind):
    public = [name for name, _ in inspect.getmembers(kind) if not name.startswith("_")]
    assert sorted([*INPUTS[part], *READ_ONLY[part]]) == public


def test_replay_equals_the_recording(recording):
    _, *turns = read(recording)
    calls = ["node.handle", "node.handle", "gate.open", "store.write", "node.handle", "node.submit", "node.submit"]
    assert [turn.call for turn in turns] == calls
    assert replay(read(recording)) == Replayed(len(calls))


def test_recording_has_every_setting_and_no_private_key(recording):
    settings = unpack(next(read(recording)).settings, signer=bytes)
    assert list(settings) == [field.name for field in fields(NodeConfig)]
    assert settings["signer"] == SIGNER.public_key
    assert SEED not in recording.read_bytes()


@pytest.mark.parametrize("change", [{"beneficiary": b"\1" * 20}, {"active": False}])
def test_replay_fails_with_a_changed_setting(recording, change):
    start, *turns = read(recording)
    settings = unpack(start.settings, signer=lambda _: SIGNER) | change
    assert "differs in effect" in replay([start._replace(settings=pack(settings)), *turns]).problem


@pytest.mark.parametrize(("dropped", "differing"), [(2, 6), (3, 5), (6, 7)])
def test_replay_fails_with_a_dropped_input(recording, dropped, differing):
    start, *turns = read(recording)
    replayed = replay([start, *(turn for turn in turns if turn.number != dropped)])
    assert replayed.problem.startswith(f"turn {differing} differs")


def test_replay_of_a_cut_recording_ends_with_its_last_whole_turn(recording):
    entries = list(read(recording))
    ends = []
    with recording.open("wb") as file:
        for entry in entries:
            write(file, entry)
            ends.append(file.tell())
    data = recording.read_bytes()
    for extra in (0, 1, LENGTH_BYTES - 1, LENGTH_BYTES, LENGTH_BYTES + 1):
        recording.write_bytes(data[: ends[5] + extra])
        assert replay(read(recording)) == Replayed(5)
    recording.write_bytes(data[: ends[1] - 1])
    assert replay(read(recording)) == Replayed(0, "no turn was recorded")


def test_description_tells_long_frames_apart_and_sorts_sets():
    assert describe(bytes(100)) != describe(bytes(99) + b"\1")
    assert describe(frozenset({b"\3", b"\1", b"\2"})) == "{0x01, 0x02, 0x03}"


@pytest.mark.slow
def test_audit_names_recording_turn_input_and_effects(recording):
    start, *turns = read(recording)
    changed, missing = recording.with_name("changed"), recording.with_name("missing")
    with changed.open("wb") as file:
        for entry in (start, turns[0], turns[1]._replace(effects=["Flush()"])):
            write(file, entry)
    count, (difference, crash) = asyncio.run(audit_recordings([recording, changed, missing]))
    assert count == len(turns) + 1
    place, given, recorded, replayed = difference.splitlines()
    assert place == f"{changed}: turn 2 differs in effect 1"
    assert given.startswith(f"  input:    node.handle(Connected({NOW}, 0x")
    assert (recorded, replayed) == ("  recorded: Flush()", f"  replayed: {turns[1].effects[0]}")
    assert crash.startswith(f"{missing}: the replay exited with 1")


def test_audit_fails_without_a_recording():
    assert asyncio.run(audit_recordings([])) == (0, ["no node was recorded"])
