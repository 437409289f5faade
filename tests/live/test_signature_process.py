"""Tests of the child process that verifies fetched certificates: alone, in the scheduler, and under real nodes."""

import asyncio
import math
import re
import struct
import sys
from contextlib import closing
from types import SimpleNamespace

import psutil
import pytest
from soak.recorder import Recorder
from soak.recording import read
from soak.replay import replay
from waiting import until

from raclette.chain.genesis import Genesis
from raclette.cli.benchmarks.joining import _running
from raclette.cli.benchmarks.signed_chain import SignedChain, write_genesis
from raclette.deploy.ports import free_port
from raclette.live import signature_process
from raclette.live.frame_checks import FrameScheduler
from raclette.live.signature_process import SignatureProcess
from raclette.node import wire
from raclette.node.gate import BULK_HEADERS_MIN
from raclette.node.host import Lane
from raclette.node.node import NodeConfig
from raclette.node.sync import Headers
from raclette.primitives.signing import Claim, Ed25519Signer, Ed25519Verifier
from raclette.store.memory import MemoryStore
from raclette.system.usage import usable_cores

pytestmark = pytest.mark.slow

SIGNER = Ed25519Signer(bytes(32))
TRUE = Claim(SIGNER.public_key, bytes(32), SIGNER.sign(bytes(32)))
FALSE = TRUE._replace(digest=b"\x01" * 32)
BLOCKS, FORGED = 1_600, 1_200


def children(pid=None):
    found = (child.as_dict(["pid", "cmdline"]) for child in psutil.Process(pid).children())
    return [psutil.Process(one["pid"]) for one in found if signature_process.__name__ in (one["cmdline"] or ())]


def verify_once(claims):
    """Return the verdict of a new process, and its failures."""
    failures = []

    async def run():
        with closing(SignatureProcess(failures.append)) as process:
            return (await process.verify(claims))[0], failures

    return asyncio.run(run())


def forge(certificate):
    """Flip a bit of the last signature."""
    return certificate[:-10] + bytes([certificate[-10] ^ 1]) + certificate[-9:]


def signed_chain(folder, name, blocks):
    write_genesis(folder / "genesis.json", 2)
    built = SignedChain(folder / "genesis.json", folder / name, 2, every=100)
    built.extend(blocks)
    return closing(built)


def test_child_finds_a_false_claim_anywhere_and_ends_when_idle(monkeypatch):
    repeated, failures = [], []
    monkeypatch.setattr(Ed25519Verifier, "holds", lambda _, claim: repeated.append(claim))

    async def run():
        with closing(SignatureProcess(failures.append)) as process:
            for claims in ([FALSE, TRUE], [TRUE, FALSE, TRUE], [TRUE, FALSE]):
                assert not (await process.verify(claims))[0]
            assert len(children()) == 1
            monkeypatch.setattr(signature_process, "IDLE_S", 0)
            for _ in range(2):
                assert (await process.verify([TRUE] * 3))[0]
                await until(lambda: not children(), "the idle child's end")

    asyncio.run(run())
    assert (repeated, failures) == ([FALSE] * 3, [])


@pytest.mark.parametrize("last", [TRUE, FALSE])
@pytest.mark.parametrize("failure", ["missing", "killed", "stopped"])
def test_node_verifies_the_claims_if_the_child_fails(monkeypatch, tmp_path, failure, last):
    failures = []

    async def run():
        with closing(SignatureProcess(failures.append)) as process:
            if failure == "missing":
                monkeypatch.setattr(sys, "executable", str(tmp_path / "python"))
            else:
                await process.verify([TRUE])
                (child,) = children()
            if failure == "killed":
                child.kill()
            elif failure == "stopped":
                child.suspend()
                await until(lambda: child.status() == psutil.STATUS_STOPPED, "the child's stop")
                monkeypatch.setattr(signature_process, "ANSWER_S", 0.05)
            assert (await process.verify([TRUE, last]))[0] == (last is TRUE)
            assert (len(failures), process.is_free, children()) == (1, False, [])

    asyncio.run(run())


@pytest.mark.parametrize(
    "answer",
    [
        b"Hello, world",
        struct.pack(">Id", 3, 0),
        *(struct.pack(">Id", 2, seconds) for seconds in (math.nan, math.inf, -1)),
        struct.pack(">Id", 2, 0) * 2,
    ],
)
def test_impossible_answer_is_a_failure_of_the_child(monkeypatch, tmp_path, answer):
    (tmp_path / "answer").write_bytes(answer)
    (program := tmp_path / "python").write_text("#!/bin/sh\ncat answer >&0\nexec cat\n")
    program.chmod(0o700)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, "executable", str(program))
    holds, failures = verify_once([TRUE, FALSE])
    assert not holds
    assert [failure.partition(":")[0] for failure in failures] == ["impossible answer"]


def test_child_runs_no_startup_file_that_the_node_did_not(monkeypatch, tmp_path):
    (tmp_path / "sitecustomize.py").write_text("import os; os._exit(1)")
    monkeypatch.chdir(tmp_path)
    monkeypatch.syspath_prepend(tmp_path)  # as `python -m raclette` does
    assert verify_once([TRUE]) == (True, [])


def test_child_starts_although_the_search_path_has_a_path_object(monkeypatch, tmp_path):
    monkeypatch.setattr(sys, "path", [*sys.path, tmp_path])  # a user's ledger may add one; imports ignore it
    assert verify_once([TRUE]) == (True, [])


def test_scheduler_delivers_only_verified_headers_in_order_and_the_gate_replays(tmp_path):
    with signed_chain(tmp_path, "data", BULK_HEADERS_MIN) as built:
        headers = map(built.chain.canonical, range(1, BULK_HEADERS_MIN + 1))
        true = tuple((header, built.chain.certificate(header.hash)) for header in headers)
    false, seen = (*true[:-1], (true[-1][0], forge(true[-1][1]))), []

    async def run(gate):
        process = SignatureProcess(seen.append)
        scheduler = FrameScheduler(
            gate,
            Ed25519Verifier(),
            None,
            lambda peer, parcel: seen.append((peer, len(parcel.content.items))) or 0.0,
            lambda peer, reason, frame: seen.append((peer, reason)),
            SimpleNamespace(network=lambda peer: "", refuses=lambda peer, frame: ""),
            threads=0,
            signatures=process,
        )

        def receive(peer, *answers):
            for items in answers:
                scheduler.receive(peer, Lane.BLOCKS, wire.encode_headers(Headers(1, items)))

        with closing(scheduler):
            receive(b"first", false, false[-1:], true, true[:1])
            receive(b"second", false)  # while the child is busy
            await until(lambda: not scheduler.peers_with_backlog(), "all answers")
            receive(b"gone", false)
            while process.is_free:
                await asyncio.sleep(0)  # the scheduler's turn
            scheduler.forget(b"gone")
            await until(lambda: seen[-1][0] == b"gone", "the penalty")
        assert not children()

    config = NodeConfig(Genesis.from_json((tmp_path / "genesis.json").read_text()), SIGNER, bytes(20))
    with (tmp_path / "recording").open("wb") as file:
        asyncio.run(run(Recorder(file, config, MemoryStore()).node.gate))
    bad = "bad-signature"
    by_peer = sorted(seen, key=lambda entry: entry[0])
    assert by_peer == [*((b"first", one) for one in (bad, bad, len(true), 1)), (b"gone", bad), (b"second", bad)]
    assert replay(read(tmp_path / "recording")) == (6, "")


@pytest.mark.live
@pytest.mark.skipif(usable_cores() < 2, reason="a node with one core starts no child")
def test_real_node_bans_the_sender_of_a_forged_certificate_and_fetches_from_another(tmp_path):
    with signed_chain(tmp_path, "honest", BLOCKS), signed_chain(tmp_path, "forger", BLOCKS) as built:
        block_hash = built.chain.canonical(FORGED).hash
        built.chain.keep_certificate(block_hash, forge(built.chain.certificate(block_hash)))

    def running(name, port=0, peers=()):
        node = {"genesis": str(tmp_path / "genesis.json"), "data_dir": str(tmp_path / name), "active": False}
        return _running(tmp_path / name, {"node": node, "network": {"peers": list(peers)}}, port)

    async def run():
        port = free_port()
        async with running("new", port) as node:
            peers = [f"{(await node.client.call('raclette_status'))['nodeId']}@127.0.0.1:{port}"]
            async with running("forger", peers=peers):
                await until(lambda: "peer-dropped" in node.log.read_text(), "the ban", seconds=120)
            assert re.search(r"peer-dropped +ban_s=[1-9].*reason=bad-signature", node.log.read_text())
            assert int(await node.client.call("eth_blockNumber"), 16) < FORGED
            (child,) = children(node.pid)
            async with running("honest", peers=peers):
                await until(lambda: f"number={BLOCKS} " in node.log.read_text(), "the last block", seconds=120)
        assert not child.is_running()
        return node.log.read_text()

    log = asyncio.run(run())
    assert "signature-process-failed" not in log
    assert log.count("new-head") < BLOCKS // 2
    with signed_chain(tmp_path, "new", 0) as new, signed_chain(tmp_path, "honest", 0) as honest:
        assert new.chain.certificate(block_hash) == honest.chain.certificate(block_hash)
