"""Tests of the wallet's deadlines: a slow server is waited for, and a trickling or silent one is given up."""

import json

import httpx
import pytest
from slow_link import at_rate, now, run_without_waiting

from raclette.primitives.slow_links import SLOWEST_BYTES_PER_SECOND as SLOWEST
from raclette.wallet.client import TIMEOUT_S, RpcClient
from raclette.wallet.download import Downloader, NotFetched
from raclette.wallet.pins import Pins
from raclette.wallet.proven_client import ProvenClient
from raclette.wallet.rpc_errors import Unreachable

pytestmark = pytest.mark.slow

# It takes 400 seconds on the slowest link.
FILE = bytes(400 * SLOWEST)


def server(data, rate):
    return httpx.MockTransport(lambda request: httpx.Response(200, content=at_rate(data, rate)))


def download(rate, size):
    async def resolve(host, port):
        return ["127.0.0.1"]

    got = bytearray()
    downloader = Downloader(allows_private=True, resolve=resolve, transport=server(FILE, rate))
    return got, downloader.fetch("http://localhost/", size, got.extend)


async def fetch_genesis(folder, rate):
    size = 40 * SLOWEST
    answer = json.dumps({"id": 1, "result": {"size": size, "data": "0x" + "00" * size}}).encode()
    async with ProvenClient("127.0.0.1:1", Pins(folder), None, print) as client:
        client._http = httpx.AsyncClient(transport=server(answer, rate))
        assert await client.genesis_file() == bytes(size)


def seconds_until(error, said, work):
    async def story():
        began = now()
        with pytest.raises(error, match=said):
            await work
        return now() - began

    return run_without_waiting(story())


def test_download_crosses_the_slowest_link():
    got, work = download(SLOWEST, len(FILE))
    run_without_waiting(work)
    assert got == FILE


@pytest.mark.parametrize(
    ("rate", "size", "seconds"), [(SLOWEST // 2, len(FILE), 120), (0, len(FILE), 60), (SLOWEST, 10 * SLOWEST, 70)]
)
def test_trickling_silent_or_overlong_download_is_given_up(rate, size, seconds):
    assert seconds_until(NotFetched, "fell 60 s behind", download(rate, size)[1]) == pytest.approx(seconds, abs=1)


def test_genesis_for_proofs_crosses_the_slowest_link(tmp_path):
    run_without_waiting(fetch_genesis(tmp_path, SLOWEST))


@pytest.mark.parametrize(("rate", "seconds"), [(SLOWEST // 2, 60), (0, 30)])
def test_trickling_or_silent_node_is_given_up(tmp_path, rate, seconds):
    said = "30 s late even at .* `raclette wallet pin --genesis FILE`"
    assert seconds_until(Unreachable, said, fetch_genesis(tmp_path, rate)) == pytest.approx(seconds, abs=1)


def test_client_allows_for_the_upload_of_a_long_request():
    timeouts = {}

    def answer(request):
        timeouts.update(request.extensions["timeout"])
        return httpx.Response(200, json={"id": 1, "result": "0x"})

    async def story():
        async with RpcClient("http://node.example") as client:
            client._http = httpx.AsyncClient(transport=httpx.MockTransport(answer), timeout=TIMEOUT_S)
            await client.call("web3_sha3", "0" * 100 * SLOWEST)

    run_without_waiting(story())
    assert timeouts == pytest.approx({"write": 130, "read": 130, "connect": 30, "pool": 30}, abs=0.1)
