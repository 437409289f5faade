"""Tests of serving the genesis file to new peers: content, resumption, rate limit and refusals."""

import contextlib
import io
import os
from pathlib import Path

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st
from live_stubs import CHAIN, address_of, transport_for, until
from test_transport_strangers import RawPeer, run

from raclette.exams.transport import Listener
from raclette.live.transport import bootstrap, genesis_source
from raclette.live.transport.bootstrap import Bootstrap, GenesisPart, decode_part, encode_part
from raclette.live.transport.contract import PeerAddress, Role
from raclette.live.transport.controls import decode_control, encode_get_genesis
from raclette.live.transport.frames import GENESIS_TAG, FrameReader
from raclette.live.transport.genesis_source import contact
from raclette.live.transport.limits import GENESIS_BYTES_PER_SECOND, GENESIS_PART_BYTES_MAX, GENESIS_PEERS_MAX
from raclette.live.transport.tls_transport import TlsTransport
from raclette.primitives.errors import PeerFault

SEED = b"n" * 32
BOOT = PeerAddress(b"b" * 32, "10.0.0.9", 7045)
TRACKER = PeerAddress(b"t" * 32, "10.0.0.8", 7044)


def write_genesis(folder: Path, size: int = 3 * GENESIS_PART_BYTES_MAX + 5) -> Path:
    """A file of random bytes: a node sends it without reading it."""
    file = folder / "genesis.json"
    file.write_bytes(os.urandom(size))
    return file


def bootstrap_of(transport: TlsTransport, file: Path, validators: tuple[bytes, ...] = ()) -> Bootstrap:
    return Bootstrap(file, CHAIN, lambda: validators, transport, [BOOT], str(TRACKER))


def test_node_sends_genesis_file_validators_configured_peers_and_tracker(tmp_path: Path) -> None:
    async def story() -> None:
        node, validator, follower = transport_for(1), transport_for(2), transport_for(3)
        for transport in (node, validator, follower):
            await transport.start(Listener())
        node.bootstrap = bootstrap_of(node, write_genesis(tmp_path), (validator.node_id,))
        for transport in (validator, follower):
            transport.want(address_of(node))
        await until(lambda: len(node.links()) == 2, "two links")
        source = await contact("127.0.0.1", node.port, SEED)
        assert (source.node, source.first.chain, source.first.tracker) == (address_of(node), CHAIN, TRACKER)
        assert source.first.peers == (BOOT, address_of(validator))
        file = io.BytesIO()
        steps: list[int] = []
        await source.save(file, steps.append)
        assert file.getvalue() == node.bootstrap._file.read_bytes()
        assert steps[-1] == len(file.getvalue())
        assert len(steps) == 4
        await until(lambda: node.counters.refusals["genesis-sent"] == 2, "both connections ended")
        await until(lambda: node.handshakes == 0, "and count as handshakes no more")
        for transport in (node, validator, follower):
            await transport.stop()

    run(story)


@pytest.mark.slow
def test_genesis_download_resumes_in_a_new_connection(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """This is needed when a connection reaches the handshake time limit, or the node is busy."""

    async def story() -> None:
        node = transport_for(1)
        await node.start(Listener())
        node.bootstrap = bootstrap_of(node, write_genesis(tmp_path, 6 * GENESIS_PART_BYTES_MAX))
        asked: list[int] = []
        answer = node.bootstrap.answer

        def answer_twice(now: float, offset: int, count: int) -> tuple[float, bytes]:
            asked.append(offset)
            if len(asked) % 3 == 0:
                raise PeerFault("busy")
            return answer(now, offset, count)

        monkeypatch.setattr(node.bootstrap, "answer", answer_twice)
        file = io.BytesIO()
        await (await contact("127.0.0.1", node.port, SEED)).save(file)
        assert file.getvalue() == node.bootstrap._file.read_bytes()
        assert len(asked) > len(set(asked))
        await node.stop()

    run(story)


def test_node_closes_connection_that_asks_before_it_reads(tmp_path: Path) -> None:
    """So a stranger that reads nothing makes a node hold two parts at most."""

    async def story() -> None:
        node = transport_for(1)
        await node.start(Listener())
        node.bootstrap = bootstrap_of(node, write_genesis(tmp_path))
        stranger = await RawPeer.dial(node.port)
        for _ in range(50):
            stranger.say(encode_get_genesis(0, GENESIS_PART_BYTES_MAX))
        said, frames = [], FrameReader(2 * GENESIS_PART_BYTES_MAX)
        while data := await stranger.reader.read(1 << 16):
            said += [payload if tag == GENESIS_TAG else decode_control(payload) for tag, payload in frames.feed(data)]
        assert getattr(said[-1], "reason", "") == "genesis-flood"
        assert len(said) <= 3
        await node.stop()

    run(story)


def test_trackers_and_nodes_that_do_not_share_it_refuse(tmp_path: Path) -> None:
    async def story() -> None:
        tracker = TlsTransport(b"\x07" * 32, CHAIN, listen=("127.0.0.1", 0), role=Role.TRACKER)
        for transport, what in ((tracker, "tracker"), (transport_for(1), "node")):
            await transport.start(Listener())
            with pytest.raises(PeerFault, match=f"no-genesis: this {what} does not"):
                await contact("127.0.0.1", transport.port, SEED)
            await transport.stop()

    run(story)


def test_all_peers_without_genesis_share_one_rate_limit(tmp_path: Path) -> None:
    node = bootstrap_of(transport_for(1), write_genesis(tmp_path))
    waits: list[float] = []
    with contextlib.suppress(PeerFault):
        while True:
            waits.append(node.answer(100.0, 0, GENESIS_PART_BYTES_MAX)[0])
    with pytest.raises(PeerFault, match="busy"):
        node.answer(100.0, 0, 1)
    assert waits[0] == 0
    assert waits == sorted(waits)
    sent = (len(waits) - 1) * GENESIS_PART_BYTES_MAX
    assert sent <= GENESIS_BYTES_PER_SECOND * bootstrap.WAIT_SECONDS_MAX
    assert node.answer(100.0 + bootstrap.WAIT_SECONDS_MAX + 1, 0, 1)[0] == 0


def test_part_beyond_the_end_is_empty_and_large_requests_are_cut(tmp_path: Path) -> None:
    node = bootstrap_of(transport_for(1), write_genesis(tmp_path, GENESIS_PART_BYTES_MAX + 1))
    for offset, length in ((0, GENESIS_PART_BYTES_MAX), (GENESIS_PART_BYTES_MAX, 1), (1 << 63, 0)):
        part = decode_part(node.answer(0.0, offset, (1 << 32) - 1)[1])
        assert len(part.data) == length
        assert bool(part.peers) == (offset == 0)


@pytest.mark.slow
@settings(max_examples=200)
@given(st.binary(max_size=300))
def test_no_bytes_harm_the_decoder_of_genesis_parts(data: bytes) -> None:
    with contextlib.suppress(PeerFault):
        assert decode_part(data)


def test_parts_with_too_many_peers_are_refused() -> None:
    peers = (BOOT,) * (GENESIS_PEERS_MAX + 1)
    assert decode_part(encode_part(GenesisPart(CHAIN, 1, 0, b"x", peers[1:]))).peers == peers[1:]
    with pytest.raises(PeerFault, match="bad-genesis-part"):
        decode_part(encode_part(GenesisPart(CHAIN, 1, 0, b"x", peers)))


def download(file: Path) -> bytes:
    """Serve a file and fetch it. Raises PeerFault."""
    received = io.BytesIO()

    async def story() -> None:
        node = transport_for(1)
        await node.start(Listener())
        node.bootstrap = bootstrap_of(node, file)
        try:
            await (await contact("127.0.0.1", node.port, SEED)).save(received)
        finally:
            await node.stop()

    run(story)
    return received.getvalue()


@pytest.mark.slow
@pytest.mark.parametrize("item", [b"{},", b"[", b"1.5,", b'{"a":[]},'])
def test_download_refuses_a_file_of_tiny_values(tmp_path: Path, item: bytes) -> None:
    (tmp_path / "genesis.json").write_bytes(item * 400_000)
    with pytest.raises(PeerFault, match="too-dense"):
        download(tmp_path / "genesis.json")


@pytest.mark.slow
@pytest.mark.parametrize("item", [b'"%s":{"balance":1},' % (b"a" * 40), b'"0x1":"0x1",'])
def test_download_accepts_the_shortest_accounts_and_slots(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, item: bytes
) -> None:
    monkeypatch.setattr(genesis_source, "_ALLOWANCE", 0)
    (tmp_path / "genesis.json").write_bytes(item * 1_000)
    assert download(tmp_path / "genesis.json") == item * 1_000


@pytest.mark.slow
def test_download_gives_up_on_a_node_that_sends_single_bytes(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(genesis_source, "SILENCE_SECONDS", 0.2)
    monkeypatch.setattr(bootstrap, "GENESIS_PART_BYTES_MAX", 1)
    with pytest.raises(PeerFault, match="too-slow"):
        download(write_genesis(tmp_path))
