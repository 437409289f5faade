"""Tests that chains, messages and voting records of earlier releases keep their meaning, and that they cover all kinds.

If a run fails, the change would split a network at its upgrade, or let a validator forget its votes. Keep the file.
"""

import pkgutil
import re
from collections import Counter
from functools import cache
from importlib import import_module
from typing import Literal, get_args, get_origin

import pytest
import stored_runs
from stored_runs import CHECKSUMS, FOLDER, SIGNERS, SUFFIX, VERIFIER, Replica, Writer, describe_message, plain, rows_of
from test_stored_chains import without_new_keys

from raclette.chain.block import Block
from raclette.engine.contract import VerifiesEvidence
from raclette.engine.message import is_closed, unwrapped
from raclette.node.database_check import CheckedChain, examine
from raclette.primitives.units import SECOND
from raclette.protocols import PROTOCOLS
from raclette.protocols.certified import Synced
from raclette.protocols.hotstuff.messages import Decision
from raclette.protocols.kit import Note
from raclette.protocols.mysticeti.messages import Ref
from raclette.protocols.terms import has_terms
from raclette.protocols.terms.messages import Closed, Reset

NAMES = sorted(path.name.removesuffix(SUFFIX) for path in FOLDER.glob("*" + SUFFIX) if not path.match("formats-*"))
ADD_ONE = "add a run: see 'Stored runs of protocols' in docs/project/testing.md"
# Parts of other messages, and messages without an encoding of their own.
NEVER_SENT = {Decision, Ref, Note, Closed, Reset, Synced}
# Mysticeti keeps no notes of the kit, and hybrid prunes its archive only after thousands of blocks.
# The record `sealed` needs a custom ledger; `stored_formats.py` has its sample.
UNSTORED_RECORDS = {"mysticeti": {b"kept/", b"sealed"}, "hybrid": {b"~archive/snail/first"}}

pytestmark = pytest.mark.slow
read = cache(stored_runs.read)


def runs_of(protocol):
    return [read(name) for name in NAMES if name.startswith(protocol + "-")]


def definitions_of(name):
    """Yield the top-level names and values of a protocol's modules, and of those of terms and kit if it uses them."""
    packages = [name]
    if has_terms(PROTOCOLS[name]):
        packages.append("terms")
    if PROTOCOLS[name].is_of_kit:
        packages.append("kit")
    for package in (import_module("raclette.protocols." + package) for package in packages):
        for module in pkgutil.iter_modules(package.__path__):
            if module.name not in ("lab", "example", "examples"):
                yield from vars(import_module(f"{package.__name__}.{module.name}")).items()


def message_classes(name):
    """Return the classes of a protocol's messages, without those that it imports from another protocol."""
    others = tuple(f"raclette.protocols.{other}." for other in PROTOCOLS if other != name)
    classes = {value for _, value in definitions_of(name) if isinstance(value, type)}
    messages = {each for each in classes if hasattr(each, "kind") and hasattr(each, "claims")}
    return {each for each in messages if not each.__module__.startswith(others)} - NEVER_SENT


def import_chain(genesis, sample):
    replica = Replica(genesis, index=-1)
    node, now = replica.node, sample["now"]
    replica.start(now)
    for frame in sample["frames"]:
        replica.receive(now, 0, frame)
    for row in sample["blocks"]:
        encoded, certificate = map(bytes.fromhex, row)
        block = Block.decode(encoded)
        node.engine.check_header(block.header, node.chain.head, node.chain.header, now)
        if node.engine.needs_certificate:
            claims = node.engine.check_certificate(block.header, certificate)
            assert claims
            assert all(map(VERIFIER.holds, claims)), f"block {block.number}"
        node.offer(now, block, certificate)
        assert node.chain.head == block.header
    if node.engine.needs_certificate:
        assert plain(node.chain.finalized) == sample["final"]


def replay_reception(genesis, sample):
    replica = Replica(genesis, sample["node"])
    replica.replay(sample["now"], sample["frames"])
    assert replica.faults == []
    assert plain(replica.node.chain.head) == sample["head"]
    stored = {tuple(map(bytes.fromhex, record)) for record in sample["records"]}
    if genesis["config"]["protocol"]["name"] != "mysticeti":
        assert stored <= replica.records
        return
    # A proposer chooses its transactions, and up to 0.25 it repeated final ones. So its own vertices may differ, but
    # each must still be stored, and all its votes are the same.
    kinds = [
        Counter(key if key.startswith(b"said/") else key.partition(b"/")[0] for key, _ in records)
        for records in (stored - replica.records, replica.records - stored)
    ]
    assert kinds[0] <= kinds[1]
    assert kinds[0].keys() <= {b"said/vertex", b"vertex", b"body"}
    assert kinds[0][b"vertex"] == kinds[0][b"said/vertex"] >= kinds[0][b"body"]


def check_message(engine, payload, expected):
    message = engine.decode(payload)
    assert not is_closed(message)
    assert without_new_keys(describe_message(message), expected) == expected
    assert all(map(VERIFIER.holds, message.claims())), message.kind
    assert engine.encode(message) == payload, message.kind
    return message


def check_snapshot(stored, snapshot):
    """Restart a node from the snapshot, and check its samples; return the decoded messages."""
    replica = Replica(stored["genesis"], snapshot["node"], [stored["rows"][row] for row in snapshot["rows"]])
    node = replica.node
    if snapshot is stored["snapshots"][-1]:
        assert list(examine(CheckedChain(node.chain, node.store, node.engine))) == []
    assert without_new_keys(replica.restart(snapshot["now"]), snapshot["restored"]) == snapshot["restored"]
    samples = snapshot["messages"].items()
    messages = [check_message(node.engine, bytes.fromhex(payload), expected) for payload, expected in samples]
    for evidence, expected in snapshot["evidence"].items():
        claims = node.engine.check_evidence(bytes.fromhex(evidence))
        assert plain(claims) == expected
        assert all(map(VERIFIER.holds, claims))
    # The node's self-checks raise if it now signs or stores anything against its record.
    replica.run_until(snapshot["now"] + 3 * SECOND)
    return messages


@pytest.mark.parametrize("name", NAMES)
def test_new_node_imports_the_stored_chain_with_verified_certificates(name):
    for sample in read(name)["chains"]:
        import_chain(read(name)["genesis"], sample)


@pytest.mark.parametrize("name", NAMES)
def test_validator_makes_the_same_blocks_and_records_from_stored_frames(name):
    for sample in read(name)["receptions"]:
        replay_reception(read(name)["genesis"], sample)


@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_node_restores_the_same_promises_and_reads_every_kind_of_message(protocol):
    missing = message_classes(protocol)
    assert missing
    for stored in runs_of(protocol):
        for snapshot in stored["snapshots"]:
            for message in check_snapshot(stored, snapshot):
                inner, _ = unwrapped(message)
                missing.difference_update(type(message).__mro__, type(inner).__mro__)
    assert not missing, f"list it in NEVER_SENT if it has no encoding, or else {ADD_ONE}"


@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_protocol_has_a_stored_chain_and_evidence(protocol):
    runs = runs_of(protocol)
    assert any(stored["chains"] for stored in runs), ADD_ONE
    assert any(stored["receptions"] for stored in runs), ADD_ONE
    if isinstance(Replica(runs[0]["genesis"], 0).engine, VerifiesEvidence):
        assert any(snapshot["evidence"] for stored in runs for snapshot in stored["snapshots"]), ADD_ONE


@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_every_kind_of_record_is_in_a_stored_database(protocol):
    constants = {value for name, value in definitions_of(protocol) if isinstance(value, bytes) and name[0] != "_"}
    prefixes = {value for value in constants if re.fullmatch(rb"[a-z~/-]+", value)}
    rows = [row for stored in runs_of(protocol) for row in stored["rows"]]
    keys = [bytes.fromhex(key) for table, key, _ in rows if table == "consensus"]
    missing = {prefix for prefix in prefixes if not any(prefix in key for key in keys)}
    assert missing == UNSTORED_RECORDS.get(protocol, set()), ADD_ONE


@pytest.mark.parametrize("protocol", PROTOCOLS)
def test_every_choice_of_a_rule_is_in_a_stored_genesis(protocol):
    chosen = [stored["genesis"]["config"]["protocol"] for stored in runs_of(protocol)]
    for name, field in PROTOCOLS[protocol].parameters.model_fields.items():
        if get_origin(field.annotation) is Literal:
            values = {parameters.get(name, field.default) for parameters in chosen}
            assert values == set(get_args(field.annotation)), f"{name}: {ADD_ONE}"


def test_writer_saves_a_run_that_replays_and_replaces_no_file(tmp_path, monkeypatch):
    monkeypatch.setattr(stored_runs, "FOLDER", tmp_path)
    monkeypatch.setattr(stored_runs, "CHECKSUMS", tmp_path / CHECKSUMS.name)
    protocol = {"name": "pbft", "validators": [SIGNERS[0].public_key.hex()], "idle_interval_ms": 1_000}
    genesis = {"config": {"chainId": 7, "protocol": protocol, "ledger": "bank"}}
    replica, writer = Replica(genesis, 0), Writer(genesis)
    replica.start(0)
    replica.run_until(3 * SECOND)
    writer.add_chain(replica.node.chain, 3 * SECOND)
    writer.add_snapshot(0, 3 * SECOND, rows_of(replica.node.store))
    writer.save("pbft-alone", written_by="a test")
    stored = stored_runs.read("pbft-alone")
    assert stored["snapshots"][0]["restored"]["promises"]
    import_chain(genesis, *stored["chains"])
    check_snapshot(stored, *stored["snapshots"])
    with pytest.raises(FileExistsError):
        writer.save("pbft-alone", written_by="a test")
