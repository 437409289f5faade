"""Tests on the system calls of real nodes and their tracker: what a message promises is on disk before it leaves."""

import asyncio
import re
import struct
import time
from collections import Counter, defaultdict
from pathlib import Path

import pytest
import system_calls
import with_plaintext
from disk_model import Disk
from system_calls import Call, read_trace
from system_features import needs_ptrace
from waiting import PATIENCE_S, until

from raclette.chain.genesis import Genesis, sample_key
from raclette.chain.header import Header
from raclette.chain.transaction import sign_transfer
from raclette.deploy.local_network import LocalNetwork, LocalNode, NetworkPlan
from raclette.live.faucet.grants import request_id
from raclette.live.tracker import messages
from raclette.live.transport.contract import Service
from raclette.live.transport.frames import TAGS, FrameReader
from raclette.node import wire
from raclette.node.host import FRAME_BYTES_MAX
from raclette.primitives import rlp
from raclette.primitives.hashing import keccak256
from raclette.primitives.signing import Ed25519Signer
from raclette.protocols.pbft import codec, records
from raclette.protocols.pbft.statement import Statement, joined_items
from raclette.protocols.terms.record import approve
from raclette.store import synced, wal
from raclette.wallet.terms import TermReader

pytestmark = [pytest.mark.slow, pytest.mark.live, needs_ptrace]

SENDERS, TRANSFERS = 4, 12


def batches_in(log: bytes) -> list[bytes]:
    """Return the whole records of a write-ahead log of RocksDB."""
    batches, begun = [], b""
    for start in range(0, len(log), wal.BLOCK_BYTES):
        block = log[start : start + wal.BLOCK_BYTES]
        while len(block) >= wal.PIECE.size:
            _, length, kind = wal.PIECE.unpack_from(block)
            end = wal.PIECE.size + length
            begun, block = begun + block[wal.PIECE.size : end], block[end:]
            if kind in (1, 4):  # a whole record, or its last piece
                batches.append(begun)
                begun = b""
    return batches


class Audit:
    """A replay of one process's calls, which compares each promise with what a power cut would leave of its log."""

    def __init__(self, answers: dict[str, tuple[str, bytes]], node_ids: list[bytes]) -> None:
        """`answers` has, for a text in an RPC result, the kind of promise and bytes of its record."""
        self.checked = Counter[str]()
        self._answers, self._node_ids = answers, node_ids
        self._disk = Disk()
        self._links = defaultdict(lambda: FrameReader(FRAME_BYTES_MAX))

    def apply(self, call: Call) -> None:
        self._disk.apply(call)
        if call.path == with_plaintext.SINK:
            size = with_plaintext.NUMBER_BYTES
            for tag, frame in self._links[call.data[:size]].feed(call.data[size:]):
                service, _ = TAGS.get(tag, (None, None))
                if service is Service.NODE and (payload := wire.parse(frame).engine.payload):
                    self._check_vote(payload[0], payload[1:])
                elif service is Service.TRACKER and messages.parse(frame).HasField("joined"):
                    self._check_welcome(messages.parse(frame).joined)
        elif call.kind == "send":
            for text, (kind, record) in self._answers.items():
                if text.encode() in call.data:
                    self._expect(kind, re.escape(record))
        elif call.kind == "overwrite" and call.path.endswith(synced.FILE_NAME):
            self._check_note(call.data)

    def _durable(self) -> list[bytes]:
        logs = [path for path in self._disk.names if path.suffix == ".log"]
        return [batch for log in logs for batch in batches_in(self._disk.surviving(log))]

    def _expect(self, kind: str, pattern: bytes) -> None:
        is_durable = any(re.search(pattern, batch, re.DOTALL) for batch in self._durable())
        assert is_durable, f"{kind} left before its record was synced"
        self.checked[kind] += 1

    def _check_vote(self, kind: int, body: bytes) -> None:
        if kind == codec.PRE_PREPARE:
            view, header, _ = rlp.decode(body)
            name, key, statement = "proposal", records.VOTE, Statement.decode_short([view], Header.decode(header))
        elif kind in (codec.PREPARE, codec.COMMIT):
            name, key = ("prepare", records.VOTE) if kind == codec.PREPARE else ("commit", records.PREPARED)
            statement = Statement.decode(rlp.decode(body)[:3])
        else:
            return
        # A slot and lengths stand between key and statement.
        self._expect(name, key + b".{1,6}" + re.escape(joined_items(statement)))

    def _check_welcome(self, joined) -> None:
        """A welcome lists all other members, so the tracker must have one more on disk."""
        stored = sum(node_id in b"".join(self._durable()) for node_id in self._node_ids)
        assert stored > len(joined.neighbours), "welcome left before its record was synced"
        self.checked["welcome"] += 1

    def _check_note(self, note: bytes) -> None:
        opened, last = map(int, note.split()[3:5])
        ranges = [struct.unpack_from("<QI", batch) for batch in self._durable()]
        durable = max((first + count - 1 for first, count in ranges), default=opened)
        assert last <= durable, "the sync note names an operation that is not synced"
        self.checked["note"] += 1


@pytest.fixture
def traced_network(tmp_path, monkeypatch):
    """Return two validators and a tracker, each of which leaves a file `trace` in its folder."""
    start = asyncio.create_subprocess_exec

    def start_traced(python, *words, **options):
        arguments = words[words.index("raclette") + 1 :]
        trace = Path(options["stdout"].name).with_name("trace")
        return start(python, system_calls.__file__, trace, python, with_plaintext.__file__, *arguments, **options)

    monkeypatch.setattr(asyncio, "create_subprocess_exec", start_traced)
    monkeypatch.setattr("raclette.deploy.local_network.STOP_TIMEOUT_S", PATIENCE_S)
    network = LocalNetwork(NetworkPlan(tmp_path, nodes=2, protocol="pbft", accounts=SENDERS, faucet=100))
    for process in (*network.nodes, network.tracker):
        process.forks = False
    return network


async def pay(node: LocalNode, chain_id: int, sender: int) -> dict[str, tuple[str, bytes]]:
    """Submit transfers, singly and as lists by turns, and wait for their blocks. Return the answers for `Audit`."""
    key, answers = sample_key(sender), {}
    for nonce in range(TRANSFERS):
        raw = sign_transfer(key, chain_id=chain_id, nonce=nonce, to=key.address, value=1)
        if nonce % 2:
            await node.client.call("raclette_sendRawTransactions", [f"0x{raw.hex()}"])
        else:
            await node.client.call("eth_sendRawTransaction", f"0x{raw.hex()}")
        answers[keccak256(raw).hex()] = "acknowledgement", raw

    async def is_included() -> bool:
        return await node.client.call("eth_getTransactionCount", f"0x{key.address.hex()}", "latest") == hex(TRANSFERS)

    await until(is_included, "the blocks of all transfers", every=0.05)
    return answers


async def ask_faucet(node: LocalNode) -> dict[str, tuple[str, bytes]]:
    address = sample_key(SENDERS).address
    grant = await node.client.call("raclette_faucet", f"0x{address.hex()}", "0x1")
    return {grant["hash"]: ("grant", request_id(address, ""))}


async def approve_weight(node: LocalNode, genesis: Genesis) -> dict[str, tuple[str, bytes]]:
    term = (await TermReader(genesis, node.folder).read(node.client)).terms.current
    record = term.successor(term.record.seats | {node.node_id: 2})
    approval = approve(record, Ed25519Signer(node.seed), int(time.time())).encode()
    return {await node.client.call("raclette_approve", f"0x{approval.hex()}"): ("approval", approval)}


def test_nodes_and_tracker_sync_their_log_before_a_promise_leaves(traced_network):
    network, answers = traced_network, {}

    async def run() -> None:
        async with network:
            # Several clients of each node, so that records are also written while a sync runs.
            payers = [pay(network.nodes[sender % 2], network.genesis.chain_id, sender) for sender in range(SENDERS)]
            for more in await asyncio.gather(*payers, ask_faucet(network.nodes[0])):
                answers.update(more)
            answers.update(await approve_weight(network.nodes[1], network.genesis))

    asyncio.run(run())
    checked = Counter[str]()
    for process in (*network.nodes, network.tracker):
        audit = Audit(answers, [node.node_id for node in network.nodes])
        for call in read_trace(process.folder / "trace"):
            audit.apply(call)
        checked += audit.checked
    assert set(checked) == {"proposal", "prepare", "commit", "acknowledgement", "grant", "approval", "welcome", "note"}
    assert checked["acknowledgement"] >= SENDERS * TRANSFERS
