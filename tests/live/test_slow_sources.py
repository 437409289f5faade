"""Tests of `join`'s downloads over slow links, from a node that ends each connection at its handshake's time limit."""

import asyncio
import io
from contextlib import asynccontextmanager, suppress
from types import SimpleNamespace

import pytest
from live_stubs import CHAIN
from slow_link import at_rate, now, run_without_waiting

from raclette.live.transport import genesis_source, snapshot_source
from raclette.live.transport.bootstrap import GenesisPart, SnapshotPart, encode_part, encode_snapshot_part
from raclette.live.transport.contract import PeerAddress
from raclette.live.transport.controls import GetGenesis, decode_control
from raclette.live.transport.frames import GENESIS_TAG, SNAPSHOT_TAG, FrameReader, frame_head
from raclette.live.transport.limits import TransportLimits
from raclette.primitives.errors import PeerFault
from raclette.primitives.slow_links import SLOWEST_BYTES_PER_SECOND as SLOWEST
from raclette.primitives.units import SECOND

pytestmark = pytest.mark.slow

NODE = PeerAddress(b"n" * 32, "127.0.0.1", 1)
FILE = bytes(1_000_000)
HANDSHAKE_S = 0.5


def answer_to(frame):
    ((_, payload),) = FrameReader(1_000).feed(frame)
    request = decode_control(payload)
    data = FILE[request.offset : request.offset + request.length]
    if isinstance(request, GetGenesis):
        tag, part = GENESIS_TAG, encode_part(GenesisPart(CHAIN, len(FILE), request.offset, data, ()))
    else:
        tag, part = SNAPSHOT_TAG, encode_snapshot_part(SnapshotPart(bytes(32), len(FILE), request.offset, data))
    return frame_head(tag, len(part)) + part


def serve(monkeypatch, rate, *, is_buffered=False):
    """Serve FILE at `rate()` bytes a second. If `is_buffered`, a part that has begun outlasts the time limit."""

    async def send(requests, reader):
        until = now() + TransportLimits().handshake_timeout / SECOND - HANDSHAKE_S
        with suppress(TimeoutError):
            async with asyncio.timeout_at(None if is_buffered else until):
                while now() < until:
                    async for piece in at_rate(answer_to(await requests.get()), rate()):
                        reader.feed_data(piece)
        reader.feed_eof()

    @asynccontextmanager
    async def connect(host, port, seed):
        await asyncio.sleep(HANDSHAKE_S)
        requests, reader = asyncio.Queue(), asyncio.StreamReader()
        extra = {"peername": [host], "sockname": [host], "ssl_object": SimpleNamespace(getpeercert=dict)}
        sending = asyncio.create_task(send(requests, reader))
        try:
            yield genesis_source._Connection(
                reader, SimpleNamespace(write=requests.put_nowait, get_extra_info=extra.get)
            )
        finally:
            sending.cancel()

    monkeypatch.setattr(genesis_source, "node_id_of", lambda _: NODE.node_id)
    for module in (genesis_source, snapshot_source):
        monkeypatch.setattr(module, "connect", connect)


async def genesis(folder, progress):
    file = io.BytesIO()
    await (await genesis_source.contact(NODE.host, NODE.port, bytes(32))).save(file, progress)
    return file.getvalue()


async def snapshot(folder, progress):
    download = snapshot_source.Download(NODE, bytes(32), folder, len(FILE), lambda done, size: progress(done))
    return (await download.run()).read_bytes()


@pytest.mark.parametrize("fetch", [genesis, snapshot])
@pytest.mark.parametrize("is_buffered", [False, True])
@pytest.mark.parametrize("rate", [SLOWEST, 15_000, 25_000, 60_000])
def test_download_crosses_a_slow_link(tmp_path, monkeypatch, fetch, is_buffered, rate):
    serve(monkeypatch, lambda: rate, is_buffered=is_buffered)
    assert run_without_waiting(fetch(tmp_path, lambda done: None)) == FILE


@pytest.mark.parametrize("fetch", [genesis, snapshot])
@pytest.mark.parametrize(("rate", "seconds"), [(2_000, 120), (0, 60)])
def test_trickling_or_silent_node_is_given_up(tmp_path, monkeypatch, fetch, rate, seconds):
    parts = []
    serve(monkeypatch, lambda: rate if parts else 1_000_000)

    async def story():
        with pytest.raises(PeerFault, match=r"too-slow|lost"):
            await fetch(tmp_path, lambda done: parts.append(now()))
        return now() - parts[0]

    assert run_without_waiting(story()) <= seconds
